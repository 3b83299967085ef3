/* The number in force of a branch point, at one master for one job: the arithmetic (core/adapt.c has the reasons). */
#ifndef PXI_CORE_ADAPT_H
#define PXI_CORE_ADAPT_H

#include "core/state.h"

/* branch points of a job at one peer; those of others stay as they are */
enum { PXI_ADAPTS_MAX = 16 };

typedef struct pxi_adapt {
    uint64_t point;
    uint32_t number; /* in force, at least 1 */
    uint32_t peak;   /* the most that a branch has had away since the number fell last */
    uint32_t most;   /* replaces the number that the job has set; 0 = nothing does */
    bool has_fallen;
} pxi_adapt;

/* Something that was away has broken. `held`: the most that a branch still has away. */
void pxi_adapt_down (pxi_adapt *adapt, uint32_t held);
/* All that may be away was, and it paid. */
void pxi_adapt_up (pxi_adapt *adapt, uint32_t most);

void pxi_adapt_begin (pxi_core *core, pxi_branch *branch);
void pxi_adapt_held (const pxi_branch *branch); /* after one more attempt was sent */
/* Lower the number: an attempt was lost, handed back, or is so late that it is repeated. */
void pxi_adapt_broken (pxi_core *core, const pxi_branch *branch);
/* True if this result suggests a higher number: all attempts that the number allows were away, and it paid. */
bool pxi_adapt_pays (const pxi_core *core, const pxi_attempt_state *attempt, uint64_t run_ns);
/* Make room for `n` more attempts, for which slots were found, if the number may rise at once. */
void pxi_adapt_widen (pxi_core *core, const pxi_branch *branch, uint32_t n);
void pxi_adapt_paid (pxi_core *core, const pxi_branch *branch);
/* Handle PXI_EV_NUMBER. */
void pxi_adapt_replace (pxi_core *core, const pxi_event *event);

#endif
