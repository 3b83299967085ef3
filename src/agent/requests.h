/* Results that subtasks of several jobs share: what executors ask for, and what the core answers. */
#ifndef PXI_AGENT_REQUESTS_H
#define PXI_AGENT_REQUESTS_H

#include "agent/types.h"
#include "base/list.h"
#include "base/map.h"
#include "core/action.h"
#include "core/event.h"
#include "exec/port.h"

/* Set in digest[1] of names that only one job uses. */
#define PXI_REQUEST_PASSES UINT64_C (1)

/* A subtask that has asked for the result of a request, and that the core has not ended. */
typedef struct pxi_agent_ask {
    uint64_t subtask;
    pxi_request_name name;
    pxi_request_name lasting; /* by which other jobs know it; all 0 = by the same */
    uint32_t task;
    uint64_t version, shared; /* as in pxi_note_request */
    bool from_disk;           /* the result */
    uint64_t run;
    pxi_request_name parent; /* this, run and step: as in pxi_asked */
    char step[PXI_REQUEST_STEP_SIZE];
    pxi_list in_executor;
} pxi_agent_ask;

typedef struct pxi_requests {
    pxi_map asks; /* pxi_agent_ask by subtask */
    /* requests that the core has not heard of yet, all of one job */
    pxi_asked pending[PXI_REQUESTS_MAX];
    uint32_t n_pending;
    pxi_job_id job;
    /* computed again, and not told to other peers yet. They are due when their job asks for nothing more */
    pxi_request_note replaced[PXI_REQUESTS_MAX];
    uint32_t n_replaced;
    bool replaced_are_due;
} pxi_requests;

void pxi_requests_ask (pxi_agent *agent, pxi_agent_executor *executor,
                       const pxi_note_request *request);
void pxi_requests_settled (pxi_agent *agent, pxi_agent_executor *executor,
                           pxi_note_settled *settled);
/* Tell the core what subtasks have asked for. Questions that it hears of together share messages. */
void pxi_requests_flush (pxi_agent *agent);
/* Go on with a subtask's request after the store has looked for its result. `found`: the core knows the result now. */
void pxi_requests_recalled (pxi_agent *agent, uint64_t subtask, bool found);
void pxi_requests_answer (pxi_agent *agent, const pxi_action *action);
/* Return the request that the subtask was told to compute; all 0 = it has not asked. */
pxi_request_name pxi_requests_name (const pxi_agent *agent, uint64_t subtask);
/* Return the request that needs what is below this subtask, or if it is 0 below this run. */
pxi_request_name pxi_requests_parent (const pxi_agent *agent, uint64_t subtask, uint64_t run);
/* The executor is gone: so are all that have asked. */
void pxi_requests_lost (pxi_agent *agent, pxi_agent_executor *executor);

#endif
