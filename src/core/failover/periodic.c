/* Periodic jobs. Each occurrence is an ordinary job with copies and a start time, and has the next one as its
 * successor.
 *
 * Every peer that has the root derives the successor when it hears the outcome. The outcome names the next start,
 * and that determines the successor's id. So all of them derive the same job, whatever their clocks say, and it runs
 * once like any job with heirs. Occurrences cannot overlap, and no single peer is needed between two of them. */
#include <string.h>

#include "core/failover/failover.h"
#include "core/need.h"
#include "core/state.h"

uint64_t pxi_core_series_root (const pxi_core *core, pxi_job_id series)
{
    const pxi_kept_root *found =
        PXI_LIST_FIND (const pxi_kept_root, kept, in_core, &core->lasting->roots,
                       pxi_job_precedes (series, kept->job) && kept->has_root);
    return found ? found->spec.blob : 0;
}

void pxi_periodic_ended (pxi_core *core, const pxi_kept_root *kept, uint64_t outcome)
{
    if (!pxi_job_is_periodic (kept->job) || !kept->has_root ||
        pxi_core_is_cancelled (core, kept->job))
        return;
    pxi_entry *entry = pxi_core_scratch (core, sizeof *entry);
    char *need = kept->need ? pxi_core_scratch (core, PXI_NEED_SIZE) : NULL;
    if (!entry || (kept->need && !need))
        return; /* the other peers with the root go on */
    *entry = (pxi_entry){.kind = PXI_ENTRY_ROOT,
                         .job = kept->job,
                         .root = kept->spec,
                         .need = need ? memcpy (need, kept->need, PXI_NEED_SIZE) : NULL,
                         .n_copies = kept->n_copies,
                         .runner = kept->runs && !kept->over ? core->self.id : kept->runner,
                         .version = kept->stored_version,
                         .blob = outcome};
    ACT (core, PXI_DO_RECUR, .job = kept->job, .entry = entry);
}

/* The peer that ran the last occurrence asks the home at once, and so it runs the next one if it is still there. */
void pxi_periodic_keep (pxi_core *core, const pxi_event *event)
{
    const pxi_entry *next = event->entry;
    if (!next) { /* it was cancelled; journals up to release 0.4.0 have no tombstones */
        if (!pxi_core_is_cancelled (core, event->job))
            pxi_cancelled_announce (core, event->job);
        return;
    }
    pxi_kept_root *found = pxi_kept_find (core, next->job), *kept = NULL;
    if (!(found && found->has_root) && !pxi_core_outcome (core, next->job))
        kept = found ? found : pxi_kept_new (core, next->job);
    if (!kept || !pxi_kept_set_root (core, kept, &next->root, next->need, next->n_copies)) {
        pxi_core_forget (core, next->root.blob);
        if (kept && !found)
            pxi_kept_free (core, kept);
        return;
    }
    SAY (core, "periodic job has ended -> its next occurrence is kept");
    kept->stored_version = next->version; /* the series may have gone on at any host */
    kept->refused_ns = next->version ? core->lasting->refused_ns : 0;
    pxi_start_set_limit (core, kept, next->limit_ns);
    pxi_kept_write_root (core, kept, next->runner);
    if (core->draining) {
        kept->asks_from_ns = UINT64_MAX;
    } else if (next->runner == core->self.id) {
        pxi_inherit_wake_within (core, 0);
    } else {
        pxi_kept_set_runner (core, kept, next->runner);
        kept->runner_ns = core->now_ns;
        kept->asks_from_ns = core->now_ns + core->config.detect_ns / 2;
    }
}
