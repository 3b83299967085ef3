/* Staging ahead of the commit. Commits run one at a time, so each one that syncs would wait for the disk alone. If the
 * queued ones are all staged first, they share one wait (sync.c).
 *
 * The result is used only if staging again would give the same. */
#include <stdatomic.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "base/disk.h"
#include "commands/files/commit/state.h"
#include "core/limits.h"

/* Later, the times of the staged files would be too old. */
#define VALID_NS PXI_SECOND

/* These bound the descriptors and the memory. A larger log is a batch by itself. */
enum { FILES_MAX = 4, LOG_BYTES_MAX = 1 << 20 };

struct commit_early {
    transaction staged;
    commit_plan plan; /* with a copy of the log, into which the steps point */
    commit_fault fault;
    uint64_t staged_ns;
    size_t n_descriptors;
    char log[];
};

/* All that are staged early hold about this fraction of the descriptors beyond those that any run needs. */
enum { DESCRIPTOR_SHARE = 16, DESCRIPTORS_NEEDED = 128 };

static atomic_size_t n_descriptors;

static bool has_descriptors (void)
{
    struct rlimit limit;
    return getrlimit (RLIMIT_NOFILE, &limit) == 0 &&
           n_descriptors < pxi_above (limit.rlim_cur, DESCRIPTORS_NEEDED) / DESCRIPTOR_SHARE;
}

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

/* A network file system has written a file when it is closed, so there is no wait to share. */
commit_early *commit_stage_early (const commit_plan *plan)
{
    commit_early *made = pays_off (plan->log, plan->size) && has_descriptors () &&
                                 !pxi_disk_is_networked (exports_directory (plan->command))
                             ? calloc (1, sizeof *made + plan->size)
                             : NULL;
    if (!made)
        return NULL;
    made->plan = (commit_plan){plan->command, memcpy (made->log, plan->log, plan->size), plan->size,
                               .sent_ns = plan->sent_ns};
    made->staged_ns = pxi_clock_ns ();
    transaction *in = &made->staged;
    if (transaction_begin (in, &made->plan, &made->fault) || transaction_stage (in)) {
        commit_drop_early (&made);
        return NULL;
    }
    cursor_close (&in->facts.at);
    made->n_descriptors = in->n_open + in->reserves.size / sizeof (int) + (*in->redo.path != '\0');
    n_descriptors += made->n_descriptors;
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
    n_descriptors -= (*of)->n_descriptors;
    free (*of);
    *of = NULL;
}

/* An append goes to the present end of its file. */
static bool is_model_current (transaction *in)
{
    TABLE_EACH (const node, at, &in->nodes) {
        file_state now;
        if (!at->is_new &&
            (!step_read_state (in, table_key (at), &now) || at->state.inode != now.inode ||
             !(at->is_appended ? at->state.mode == now.mode : file_state_holds (&at->state, &now))))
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
