/* Subtasks of a repeated run that adopt orphans, as in exec/orphans.c. */
#include "sim/virtual/state.h"

/* Return the name of a subtask by its input; all 0 = it has none. */
pxi_request_name pxi_virtual_name (const pxi_virtual *executor, const vsubtask *subtask)
{
    const pxi_node node = pxi_virtual_node_of (executor, subtask);
    if (node.n_items || pxi_virtual_waits_in_core (executor, subtask) ||
        pxi_workload_shares (executor->config.tree) ||
        pxi_workload_is_once (executor->config.tree, &node))
        return (pxi_request_name){{0, 0}};
    return (pxi_request_name){{pxi_mix64 (node.state) | 1, node.depth}};
}

static bool take_key (vrun *run, uint64_t key)
{
    for (uint32_t i = 0; i < run->n_orphans; i++) {
        if (run->orphans[i] == key) {
            run->orphans[i] = run->orphans[--run->n_orphans];
            return true;
        }
    }
    return false;
}

uint32_t pxi_virtual_adopt (pxi_virtual *executor, vbranch *branch)
{
    vrun *run = branch->owner->run;
    uint32_t n = 0;
    for (uint32_t i = 0; i < branch->n_subtasks && run->n_orphans; i++) {
        vsubtask *subtask = &branch->subtasks[i];
        if (subtask->state != WAITING ||
            !take_key (run, pxi_virtual_name (executor, subtask).digest[0]))
            continue;
        pxi_virtual_hand_to_core (executor, subtask);
        n++;
    }
    return n;
}
