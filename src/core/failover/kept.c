/* Records of roots that outlive their peer: the root, which peer runs it, and results of its subtasks.
 *
 * core/failover/inherit.c decides what becomes of them, core/failover/heir.c tells other peers.
 *
 * Invariants: a peer that is known to run a root stays known (n_requests); while a root runs here, its run owns the
 * input, else the kept root does. */
#include <stdlib.h>
#include <string.h>

#include "core/failover/failover.h"
#include "core/members/view.h"
#include "core/need.h"
#include "core/state.h"

/* results of subtasks go to heirs together: each message costs as much as many */
#define KEEP_PAUSE_NS (50 * PXI_MS)

pxi_kept_root *pxi_kept_find (const pxi_core *core, pxi_job_id job)
{
    PXI_LIST_EACH_OF (pxi_kept_root, kept, in_core, &core->lasting->roots) {
        if (pxi_same_job (kept->job, job))
            return kept;
    }
    return NULL;
}

pxi_root_look pxi_core_root (const pxi_core *core, pxi_job_id job)
{
    const pxi_kept_root *kept = pxi_kept_find (core, job);
    const pxi_job_entry *entry = pxi_job_entry_find (&core->jobs, job);
    bool runs = entry && PXI_LIST_ENTRY (entry, pxi_job, by_id)->runs.root;
    bool ends = kept && (kept->handed_over || kept->over);
    return (pxi_root_look){.there = !ends && (runs || (kept && kept->has_root)),
                           .runs = runs && !ends && !(kept && kept->yields),
                           .tells_outcome = kept && kept->runs,
                           .is_unknown = kept && kept->unknown_ns && !kept->has_root,
                           .is_postponed = kept && pxi_mismatch_postpones (core, kept),
                           .n_finished = kept ? pxi_map_size (&kept->finished_by_name) : 0,
                           .n_heirs = kept ? pxi_heir_count (kept) : 0};
}

pxi_kept_root *pxi_kept_new (pxi_core *core, pxi_job_id job)
{
    pxi_kept_root *kept =
        core->lasting->n_roots < PXI_KEPT_ROOTS_MAX ? pxi_core_alloc (core, sizeof *kept) : NULL;
    if (!kept)
        return NULL;
    kept->job = job;
    kept->check_ns = pxi_job_is_periodic (job) ? 0 : core->now_ns + core->config.outcome_ns / 2;
    kept->ask = PXI_ASK_OF_ROOT | ++core->lasting->n_asks;
    pxi_list_init (&kept->finished);
    pxi_map_init (&kept->finished_by_name, PXI_FINISHED_MAX, core->config.seed);
    pxi_list_add_last (&core->lasting->roots, &kept->in_core);
    core->lasting->n_roots++;
    pxi_inherit_wake_within (core, core->handshake_ns);
    return kept;
}

bool pxi_kept_set_root (pxi_core *core, pxi_kept_root *kept, const pxi_attempt *spec,
                        const char *need, uint32_t n_copies)
{
    pxi_core_release (core, kept->need, PXI_NEED_SIZE);
    kept->need = need ? pxi_core_alloc (core, PXI_NEED_SIZE) : NULL;
    if (need && !kept->need)
        return false;
    if (need)
        memcpy (kept->need, need, strnlen (need, PXI_NEED_SIZE - 1));
    kept->spec = (pxi_attempt){.key = {1, 1}, /* it has no master that counts */
                               .job = kept->job,
                               .module = spec->module,
                               .task = spec->task,
                               .size_bytes = spec->size_bytes,
                               .blob = spec->blob,
                               .digest = spec->digest,
                               .verify_ppm = spec->verify_ppm,
                               .owner = spec->owner};
    kept->has_root = true;
    kept->n_copies = pxi_min (n_copies, PXI_COPIES_MAX);
    return true;
}

void pxi_kept_forget_results (pxi_core *core, pxi_kept_root *kept)
{
    PXI_LIST_EACH_OF_SAFE (pxi_finished, finished, in_root, &kept->finished) {
        pxi_list_remove (&finished->in_root);
        core->lasting->n_finished--;
        pxi_core_forget (core, finished->blob);
        pxi_core_release (core, finished, sizeof *finished);
    }
    pxi_map_fini (&kept->finished_by_name);
    pxi_map_init (&kept->finished_by_name, PXI_FINISHED_MAX, core->config.seed);
    kept->finished_bytes = 0;
}

void pxi_kept_set_runner (pxi_core *core, pxi_kept_root *kept, uint64_t id)
{
    pxi_peer *before = kept->knows_runner ? pxi_view_find (core, kept->runner) : NULL;
    pxi_peer *after = pxi_view_find (core, id);
    if (after)
        after->n_requests++;
    if (before) {
        before->n_requests--;
        pxi_view_unref (core, before);
    }
    kept->runner = id;
    kept->knows_runner = after != NULL;
}

void pxi_kept_free (pxi_core *core, pxi_kept_root *kept)
{
    PXI_ASSERT (!kept->runs);
    pxi_kept_set_runner (core, kept, 0);
    pxi_heir_forget_all (core, kept);
    pxi_kept_forget_results (core, kept);
    pxi_map_fini (&kept->finished_by_name);
    if (kept->has_root)
        pxi_core_forget (core, kept->spec.blob);
    pxi_list_remove (&kept->in_core);
    core->lasting->n_roots--;
    pxi_core_release (core, kept->need, PXI_NEED_SIZE);
    pxi_core_release (core, kept, sizeof *kept);
}

void pxi_kept_free_all (pxi_core *core)
{
    for (pxi_kept_root *kept;
         (kept = PXI_LIST_FIRST (pxi_kept_root, in_core, &core->lasting->roots));) {
        PXI_CORE_FREE_ALL (&kept->finished, pxi_finished, in_root);
        pxi_map_fini (&kept->finished_by_name);
        pxi_list_remove (&kept->in_core);
        free (kept->need);
        free (kept);
    }
}

#define RECORD(core, kept, ...)                                                                    \
    pxi_kept_record (core, &(pxi_entry){.job = (kept)->job, .kind = __VA_ARGS__})
bool pxi_kept_record (pxi_core *core, const pxi_entry *what)
{
    pxi_entry *entry = core->config.has_journal ? pxi_core_scratch (core, sizeof *entry) : NULL;
    if (!entry)
        return false;
    *entry = *what;
    ACT (core, PXI_DO_RECORD, .entry = entry);
    return true;
}

void pxi_kept_write_root (pxi_core *core, pxi_kept_root *kept, uint64_t runner)
{
    char *need = kept->need ? pxi_core_scratch (core, PXI_NEED_SIZE) : NULL;
    if (need)
        memcpy (need, kept->need, PXI_NEED_SIZE); /* the root may go in this step */
    kept->is_written =
        (need || !kept->need) &&
        RECORD (core, kept, PXI_ENTRY_ROOT, .root = kept->spec, .need = need,
                .n_copies = kept->n_copies, .runner = runner,
                .limit_ns = pxi_start_limit_ns (core, kept), .waits = !kept->begun,
                .version = kept->stored_version ? kept->stored_version : core->config.protocol);
}

void pxi_kept_write_end (pxi_core *core, pxi_kept_root *kept)
{
    const pxi_request_name name = pxi_outcome_name (kept->job);
    pxi_known *outcome = kept->is_written ? pxi_known_here (core, &name) : NULL;
    if (outcome)
        outcome->written = kept->job;
    if (outcome)
        RECORD (core, kept, PXI_ENTRY_OUTCOME, .blob = outcome->blob,
                .size_bytes = outcome->size_bytes, .run_ns = outcome->run_ns,
                .limit_ns = pxi_max (pxi_above (outcome->until_ns, core->now_ns), 1));
    else if (kept->is_written)
        RECORD (core, kept, PXI_ENTRY_GONE);
    kept->is_written = false;
}

bool pxi_kept_is_written (const pxi_core *core, const pxi_request_name *outcome)
{
    PXI_LIST_EACH_OF (const pxi_kept_root, kept, in_core, &core->lasting->roots) {
        const pxi_request_name name = pxi_outcome_name (kept->job);
        if (kept->is_written && pxi_same_request (&name, outcome))
            return true;
    }
    return false;
}

/* Return false if there is no room for it, or if it is here already. */
static bool add (pxi_core *core, pxi_kept_root *kept, const pxi_finished *result)
{
    uint64_t key = pxi_request_key (&result->name);
    bool fits = kept->finished_bytes + result->size_bytes <= PXI_FINISHED_BYTES &&
                !pxi_map_get (&kept->finished_by_name, key, NULL);
    pxi_finished *finished = fits ? pxi_core_alloc (core, sizeof *finished) : NULL;
    if (!finished || !pxi_map_put_pointer (&kept->finished_by_name, key, finished)) {
        pxi_core_release (core, finished, sizeof *finished);
        pxi_core_forget (core, result->blob);
        return false;
    }
    *finished = *result;
    finished->number = pxi_map_size (&kept->finished_by_name);
    pxi_list_add_last (&kept->finished, &finished->in_root);
    kept->finished_bytes += result->size_bytes;
    core->lasting->n_finished++;
    return true;
}

void pxi_kept_add_result (pxi_core *core, pxi_kept_root *kept, const pxi_finished *result)
{
    if (!add (core, kept, result))
        return;
    if (kept->is_written)
        RECORD (core, kept, PXI_ENTRY_RESULT, .name = result->name, .blob = result->blob,
                .size_bytes = result->size_bytes, .run_ns = result->run_ns);
    if (kept->runs)
        pxi_inherit_wake_within (core, KEEP_PAUSE_NS);
}

void pxi_kept_keep (pxi_core *core, const pxi_event *event)
{
    pxi_kept_root *kept = pxi_kept_find (core, event->job);
    if (kept && kept->runs && !kept->over)
        pxi_kept_add_result (core, kept,
                             &(pxi_finished){.name = event->requests[0].name,
                                             .blob = event->blob,
                                             .size_bytes = event->size_bytes,
                                             .run_ns = event->run_ns});
    else
        pxi_core_forget (core, event->blob);
}

void pxi_kept_recall (pxi_core *core, const pxi_event *event)
{
    const pxi_kept_root *kept = pxi_kept_find (core, event->job);
    uint32_t n_known = 0;
    for (uint32_t i = 0; i < event->n_requests; i++) {
        const pxi_finished *known =
            kept ? pxi_request_entry (&kept->finished_by_name, &event->requests[i].name) : NULL;
        ACT (core, PXI_DO_ANSWER, .job = event->job, .subtask = event->requests[i].subtask,
             .blob = known ? known->blob : 0, .size_bytes = known ? known->size_bytes : 0);
        n_known += known != NULL;
    }
    SAY (core, "repeated root has %u subtasks -> %u are known", event->n_requests, n_known);
}

/* Peers that start together find each other first. So the peer that ran the root counts as heard now. */
static void restore_root (pxi_core *core, const pxi_entry *entry)
{
    pxi_kept_root *kept = pxi_kept_find (core, entry->job) ? NULL : pxi_kept_new (core, entry->job);
    if (!kept || !pxi_kept_set_root (core, kept, &entry->root, entry->need, entry->n_copies)) {
        pxi_core_forget (core, entry->root.blob);
        if (kept)
            pxi_kept_free (core, kept);
        return;
    }
    SAY (core, "journal has the root of a job -> heir");
    kept->begun = !entry->waits;
    pxi_start_set_limit (core, kept, entry->limit_ns);
    kept->runner = entry->runner == core->self.id ? 0 : entry->runner;
    kept->runner_ns = core->now_ns;
    kept->asks_from_ns = core->now_ns + core->config.detect_ns / 2;
    kept->stored_version = entry->version;
    kept->is_written = true;
    kept->check_ns = 0;
}

static void restore_result (pxi_core *core, const pxi_entry *entry)
{
    pxi_kept_root *kept = pxi_kept_find (core, entry->job);
    const pxi_finished result = {.name = entry->name,
                                 .blob = entry->blob,
                                 .size_bytes = entry->size_bytes,
                                 .run_ns = entry->run_ns};
    if (kept && kept->has_root)
        add (core, kept, &result);
    else
        pxi_core_forget (core, entry->blob);
}

static void restore_outcome (pxi_core *core, const pxi_entry *entry)
{
    const pxi_known outcome = {.name = pxi_outcome_name (entry->job),
                               .blob = entry->blob,
                               .size_bytes = entry->size_bytes,
                               .run_ns = entry->run_ns,
                               .written = entry->job,
                               .until_ns = entry->limit_ns ? core->now_ns + entry->limit_ns : 0};
    if (pxi_known_keep (core, &outcome))
        pxi_request_replaced (core, &outcome.name);
}

void pxi_kept_restore (pxi_core *core, const pxi_event *event)
{
    const pxi_entry *entry = event->entry;
    if (entry->kind == PXI_ENTRY_ROOT)
        restore_root (core, entry);
    else if (entry->kind == PXI_ENTRY_RESULT)
        restore_result (core, entry);
    else if (entry->kind == PXI_ENTRY_OUTCOME)
        restore_outcome (core, entry);
    else if (entry->kind == PXI_ENTRY_CANCELLED)
        pxi_cancelled_restore (core, entry);
}
