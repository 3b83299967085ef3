/* Staging ahead of the commit. Commits run one at a time, so each one that syncs would wait for the disk alone. If the
 * queued ones are all staged first, they share one wait (sync.c).
 *
 * The result is used only if staging again would give the same. */
#include "base/clock.h"
#include "commands/files/commit/state.h"
#include "core/limits.h"

/* Later, the staged times would be too old, and a process may have opened a file that is to be replaced. */
#define VALID_NS PXI_SECOND

/* These bound the descriptors and the memory. A larger log is a batch by itself. */
enum { FILES_MAX = 4, LOG_BYTES_MAX = 1 << 20 };

struct commit_early {
    transaction staged;
    commit_plan plan; /* with a copy of the log, into which the steps point */
    commit_fault fault;
    uint64_t staged_ns;
    char log[];
};

static bool pays_off (const void *log, size_t size)
{
    size_t n_files = 0;
    bool may_sync = false;
    record read;
    for (record_reader from = records_of (log, size); record_next (&from, &read);) {
        n_files += read.kind == RECORD_WRITE;
        may_sync |=
            read.kind == RECORD_REMOVE ||
            (read.kind == RECORD_WRITE && (read.flags & (WRITE_REWRITES | CHANGE_IS_SYNCED)));
    }
    return may_sync && n_files && n_files <= FILES_MAX && size <= LOG_BYTES_MAX;
}

commit_early *commit_stage_early (const exports *command, const void *log, size_t size)
{
    commit_early *made = pays_off (log, size) ? malloc (sizeof *made + size) : NULL;
    if (!made)
        return NULL;
    made->plan =
        (commit_plan){.command = command, .log = memcpy (made->log, log, size), .size = size};
    made->staged_ns = pxi_clock_ns ();
    if (transaction_begin (&made->staged, &made->plan, &made->fault) ||
        transaction_stage (&made->staged))
        commit_drop_early (&made);
    else
        cursor_close (&made->staged.facts.at);
    return made;
}

void commit_drop_early (commit_early **of)
{
    if (!*of)
        return;
    publish_end (&(*of)->staged, true);
    early_free (of);
}

void early_free (commit_early **of)
{
    transaction_free (&(*of)->staged);
    free (*of);
    *of = NULL;
}

static bool is_model_current (transaction *in)
{
    TABLE_EACH (const node, at, &in->nodes) {
        file_state now;
        if (!at->is_new && (!step_read_state (in, table_key (at), &now) ||
                            !file_state_holds (&at->state, &now) || at->state.inode != now.inode))
            return false;
    }
    return true;
}

transaction *early_resume (commit_early *of, const commit_plan *plan, commit_fault *fault)
{
    transaction *in = &of->staged;
    if (plan->command != of->plan.command || plan->size != of->plan.size || plan->receipt.path ||
        plan->is_ordered || memcmp (plan->log, of->log, plan->size) != 0 ||
        pxi_clock_ns () - of->staged_ns > VALID_NS || !is_model_current (in) ||
        (in->times.clocks.n && times_find_limit (in) != in->times.limit_ns))
        return NULL;
    *fault = of->fault;
    in->plan = plan;
    in->fault = fault;
    return in;
}
