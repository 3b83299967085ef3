/* The runs of a virtual executor, and the executor itself, from beginning to end. */
#include <stdlib.h>

#include "sim/virtual/state.h"

void pxi_virtual_take_up (pxi_virtual *executor, vrun *run)
{
    executor->n_new -= pxi_list_holds (&run->in_new);
    pxi_list_remove (&run->in_new);
}

void pxi_virtual_free_runs_over (pxi_virtual *executor)
{
    PXI_LIST_EACH_OF_SAFE (vrun, run, in_runs, &executor->over) {
        if (run->n_executing)
            continue;
        pxi_list_remove (&run->in_runs);
        free (run->orphans);
        free (run);
    }
}

uint64_t pxi_virtual_digest (const pxi_node *node)
{
    /* a request may have several shared inputs */
    return pxi_mix64 (node->state ^ node->shared.digest[0]) | 1;
}

void pxi_virtual_run_finished (pxi_virtual *executor, vrun *run, pxi_result result,
                               const pxi_payload *payload)
{
    PXI_ASSERT (!run->finished);
    run->finished = true;
    run->root = NULL;
    pxi_list_remove (&run->in_runs);
    pxi_virtual_take_up (executor, run);
    pxi_list_add_last (&executor->over, &run->in_runs);
    executor->n_runs--;
    uint64_t blob = payload ? executor->port->blob_new (executor->port->context, payload) : 0;
    pxi_request_name name;
    bool known = result == PXI_RESULT_OK && !payload->made.unsure &&
                 pxi_workload_request (executor->config.tree, &run->node, &name);
    const bool has_spare = run->has_spare && result == PXI_RESULT_OK && !payload->made.lost;
    pxi_virtual_notice (
        executor,
        (pxi_event){.kind = PXI_EV_FINISHED,
                    .run = run->id,
                    .result = result,
                    .run_ns = run->slot_ns,
                    .spare =
                        has_spare ? executor->port->blob_new (executor->port->context, payload) : 0,
                    .blob = blob,
                    .flag = result == PXI_RESULT_OK && run->node.stays && executor->config.names,
                    .copy = known ? executor->port->blob_new (executor->port->context, payload) : 0,
                    .digest = result == PXI_RESULT_CRASHED ? pxi_virtual_digest (&run->node) : 0,
                    .size_bytes = payload ? payload->size_bytes : 0});
}

void pxi_virtual_run_stopped (pxi_virtual *executor, vrun *run)
{
    pxi_payload nothing = {.cancelled = !run->cyclic,
                           .cyclic = run->cyclic,
                           .result = PXI_RESULT_FAILED,
                           .size_bytes = 8};
    pxi_virtual_run_finished (executor, run, PXI_RESULT_FAILED, &nothing);
}

vrun *pxi_virtual_run_find (const pxi_virtual *executor, uint64_t id)
{
    return PXI_LIST_FIND (vrun, run, in_runs, &executor->runs, run->id == id);
}

/* A task of a branch with a shared input begins with it, and with no other. */
static bool has_shared (const pxi_virtual *executor, const pxi_node *node, uint64_t blob)
{
    const pxi_payload *shared = executor->port->blob (executor->port->context, blob);
    if (!node->shared.size_bytes)
        return blob == 0;
    return shared && pxi_same_shared (&shared->shared, &node->shared);
}

void pxi_virtual_run (pxi_virtual *executor, const pxi_action *action)
{
    const uint64_t id = action->run;
    const pxi_payload *input = executor->port->blob (executor->port->context, action->attempt.blob);
    if (!input || pxi_virtual_run_find (executor, id)) {
        BROKEN (executor, "run %llu: %s", (unsigned long long)id,
                input ? "started twice" : "its input is not here");
        return;
    }
    if (!has_shared (executor, &input->node, action->attempt.shared_blob))
        BROKEN (executor, "run %llu begins without its shared input", (unsigned long long)id);
    vrun *run = pxi_sim_zeroed (1, sizeof *run);
    run->id = id;
    run->node = input->node;
    run->is_remote = !action->root;
    run->has_spare = action->peer && action->attempt.family;
    run->orphans = pxi_sim_zeroed (action->orphans.n + 1, sizeof *run->orphans);
    for (uint32_t i = 0; i < action->orphans.n; i++)
        run->orphans[run->n_orphans++] = action->orphans.items[i].key;
    pxi_list_add_last (&executor->runs, &run->in_runs);
    pxi_list_add_last (&executor->new_runs, &run->in_new);
    executor->n_runs++;
    executor->runs_received++;
    executor->n_new++;
    pxi_virtual_settle (executor, false);
}

void pxi_virtual_expect (pxi_virtual *executor, const pxi_action *run, bool keeps)
{
    executor->elsewhere |= run->elsewhere;
    if (run->root && (run->begun || run->repeats))
        executor->again = run->run;
    if (!keeps)
        return;
    executor->kept_root = run->run;
    executor->repeats = run->repeats;
}

void pxi_virtual_refuse (pxi_virtual *executor, uint64_t id, pxi_result result)
{
    executor->runs_received++;
    pxi_virtual_settle (executor, false);
    pxi_virtual_notice (executor,
                        (pxi_event){.kind = PXI_EV_FINISHED, .run = id, .result = result});
}

void pxi_virtual_stop (pxi_virtual *executor, uint64_t id)
{
    vrun *run = pxi_virtual_run_find (executor, id);
    if (!run || run->stopped) {
        if (run && !run->cyclic)
            BROKEN (executor, "run %llu stopped twice", (unsigned long long)id);
        return; /* finished, and the core has not heard of it yet */
    }
    run->stopped = true;
    if (run->root)
        pxi_virtual_frame_cancel (executor, run->root);
    if (!run->n_executing)
        pxi_virtual_run_stopped (executor, run);
    pxi_virtual_settle (executor, false);
}

void pxi_virtual_return (pxi_virtual *executor, uint64_t id)
{
    vrun *run = pxi_virtual_run_find (executor, id);
    if (!run || !pxi_list_holds (&run->in_new))
        return;
    pxi_virtual_run_finished (executor, run, PXI_RESULT_RETURNED, NULL);
    pxi_virtual_settle (executor, false);
}

void pxi_virtual_fail_cyclic (pxi_virtual *executor, vrun *run)
{
    if (run->stopped)
        return;
    run->cyclic = true;
    pxi_virtual_stop (executor, run->id);
}

pxi_virtual *pxi_virtual_new (const pxi_virtual_config *config)
{
    pxi_virtual *executor = calloc (1, sizeof *executor);
    if (!executor)
        return NULL;
    executor->config = *config;
    executor->port = config->port;
    executor->best = UINT64_MAX;
    PXI_LISTS_INIT (&executor->runs, &executor->new_runs, &executor->ready, &executor->executing,
                    &executor->over, &executor->open, &executor->takeable, &executor->all_away,
                    &executor->ranges);
    pxi_map *maps[] = {&executor->asking, &executor->answered, &executor->away, &executor->branches,
                       &executor->cancelled};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_init (maps[i], AWAY_MAX, 1);
    return executor;
}

static void drop_bursts (pxi_virtual *executor)
{
    for (pxi_list *link; (link = pxi_list_first (&executor->executing));) {
        struct frame *frame = PXI_LIST_ENTRY (link, struct frame, in_executing);
        if (!frame->reads)
            executor->port->burst_drop (executor->port->context, &frame->burst);
        pxi_virtual_burst_over (executor, frame);
        if (frame->cancelled)
            pxi_virtual_frame_free (frame);
    }
}

static void drop_runs (pxi_virtual *executor, uint64_t culprit)
{
    for (pxi_list *link; (link = pxi_list_first (&executor->runs));) {
        vrun *run = PXI_LIST_ENTRY (link, vrun, in_runs);
        if (run->root)
            pxi_virtual_frame_cancel (executor, run->root);
        bool did_it = run->id == culprit;
        pxi_virtual_run_finished (executor, run, did_it ? PXI_RESULT_CRASHED : PXI_RESULT_LOST,
                                  NULL);
    }
    pxi_virtual_free_runs_over (executor);
}

/* End the process. Its threads are gone before the core hears anything else, so that the core may give their slots to
 * others. */
void pxi_virtual_die (pxi_virtual *executor, uint64_t culprit)
{
    drop_bursts (executor);
    if (executor->reported_surplus)
        pxi_virtual_notice (executor, (pxi_event){.kind = PXI_EV_SURPLUS, .count = 0});
    executor->reported_surplus = false;
    executor->reported_executing = executor->reported_wanted = 0;
    executor->reported_runs = executor->runs_received;
    pxi_virtual_notice (executor,
                        (pxi_event){.kind = PXI_EV_ACTIVE, .runs = executor->runs_received});
    drop_runs (executor, culprit);
    PXI_ASSERT (!executor->n_branches);
    executor->hint = NULL;
}

void pxi_virtual_free (pxi_virtual **executor_p)
{
    pxi_virtual *executor = *executor_p;
    if (!executor)
        return;
    *executor_p = NULL;
    executor->silent = true;
    drop_bursts (executor);
    drop_runs (executor, 0);
    pxi_map_fini (&executor->asking);
    pxi_map_fini (&executor->answered);
    pxi_map_fini (&executor->away);
    pxi_map_fini (&executor->branches);
    pxi_map_fini (&executor->cancelled);
    free (executor);
}
