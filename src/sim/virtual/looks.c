/* The state of a virtual executor, as the checkers read it. */
#include "sim/virtual/state.h"

void pxi_virtual_read (const pxi_virtual *executor, pxi_virtual_look *look)
{
    *look = (pxi_virtual_look){
        .executing = executor->n_executing,
        .allowed = executor->allowed,
        .runs = executor->n_runs,
        .away = pxi_map_size (&executor->away),
        .waiting = executor->n_waiting,
        .takeable = executor->n_takeable,
        .branches = executor->n_branches,
    };
}

uint64_t pxi_virtual_waiting_sizes (const pxi_virtual *executor)
{
    uint64_t sizes = pxi_virtual_find_open (executor, false) ? pxi_workload_size_bit (0) : 0;
    PXI_LIST_EACH_OF (const vsubtask, subtask, in_away, &executor->all_away)
        sizes |= subtask->size_bit;
    return sizes;
}

void pxi_virtual_each_waiting (const pxi_virtual *executor, pxi_virtual_on_waiting *visit,
                               void *context)
{
    const vbranch *takeable = PXI_LIST_FIRST (vbranch, in_takeable, &executor->takeable);
    if (executor->n_new || !pxi_list_is_empty (&executor->ready) ||
        pxi_virtual_find_open (executor, false))
        visit (context, &(pxi_waiting){.may_stay = true});
    if (takeable)
        visit (context, &(pxi_waiting){.since_ns = takeable->opened_ns, .may_leave = true});
    PXI_LIST_EACH_OF (const vsubtask, subtask, in_away, &executor->all_away) {
        const vbranch *branch = subtask->branch;
        if (subtask->stated.cpus && !subtask->n_named)
            visit (context, &(pxi_waiting){.subtask = subtask->id,
                                           .since_ns = branch->opened_ns,
                                           .size = subtask->stated,
                                           .may_stay = pxi_virtual_runs_here (executor, branch),
                                           .may_leave = branch->number && !branch->capped});
    }
}

bool pxi_virtual_runs (const pxi_virtual *executor, uint64_t id)
{
    const vrun *run = pxi_virtual_run_find (executor, id);
    return run && !run->stopped;
}

bool pxi_virtual_number (const pxi_virtual *executor, uint64_t id, uint32_t *number)
{
    const vbranch *branch = pxi_map_pointer (&executor->branches, id);
    uint32_t most = executor->config.tree->number_most;
    if (branch)
        *number = branch->number > most ? branch->number : most;
    return branch != NULL;
}

void pxi_virtual_print_away (const pxi_virtual *executor, uint32_t max, pxi_printer *to)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (vsubtask, subtask, in_away, &executor->all_away) {
        if (n++ == max)
            break;
        pxi_print (to, " s%llu of b%llu", (unsigned long long)subtask->id,
                   (unsigned long long)subtask->branch->id);
    }
}
