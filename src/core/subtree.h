/* The subtree below a run: what it has cost so far, how far it is, and whether other peers work for it. */
#ifndef PXI_CORE_SUBTREE_H
#define PXI_CORE_SUBTREE_H

#include "core/state.h"

typedef struct pxi_subtree {
    uint64_t below_ns; /* slot time of all attempts below the run, used or not */
    uint64_t progress; /* finished subtasks, of the run itself and of its attempts in flight */
    bool waits;        /* some attempts are at other peers */
} pxi_subtree;

pxi_subtree pxi_subtree_of (const pxi_core *core, const pxi_run *run);
/* Return the report of a run for its master. */
pxi_report pxi_subtree_report (const pxi_core *core, pxi_run *run);
/* Return the slot time of a run that has ended after `run_ns` of its own, as far as its master is to count it. */
uint64_t pxi_subtree_spent_ns (const pxi_core *core, const pxi_run *run, uint64_t run_ns);
/* Return how much of that the run's master has probably counted and passed on. */
uint64_t pxi_subtree_told_ns (const pxi_run *run);
/* The run gets another master, which has been told `known_ns` of it before. */
void pxi_subtree_change_master (pxi_run *run, uint64_t known_ns);

/* Return the family of the subtasks that a remote attempt may have sent out; 0 = none could be adopted. */
uint64_t pxi_subtree_family (const pxi_core *core, const pxi_attempt_state *attempt);
/* Return whether the attempt is a speculative one, or lies below one. */
bool pxi_subtree_is_duplicate (const pxi_attempt_state *attempt);

void pxi_subtree_run_begins (pxi_core *core, pxi_run *run);
void pxi_subtree_run_ends (pxi_run *run);
/* Give a new subtask what it inherits from the run that it is below. */
void pxi_subtree_subtask_begins (pxi_core *core, pxi_subtask *subtask);
void pxi_subtree_attempt_begins (pxi_core *core, pxi_attempt_state *attempt);
/* Complete attempt->spent_ns by an estimate, because no result will tell it. */
void pxi_subtree_estimate (const pxi_core *core, pxi_attempt_state *attempt);
/* Charge attempt->spent_ns to the run above it. */
void pxi_subtree_attempt_ends (const pxi_core *core, pxi_attempt_state *attempt);

#endif
