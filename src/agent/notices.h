/* Notices of executors, as events of the core. */
#ifndef PXI_AGENT_NOTICES_H
#define PXI_AGENT_NOTICES_H

#include "agent/types.h"
#include "base/list.h"
#include "core/action.h"
#include "core/event.h"
#include "exec/port.h"
#include "module/load.h"

/* Subtasks that the core has asked an executor for. */
typedef struct pxi_agent_take {
    pxi_cmd_take wanted; /* count: of those that have not been asked for yet */
    uint32_t asked;      /* subtasks that the next answer may have */
    uint32_t n_held;
    pxi_taken *held; /* of earlier answers: the core hears of all at once */
    pxi_list in_executor;
} pxi_agent_take;

void pxi_notices_take (pxi_agent *agent, uint64_t executor, pxi_notice *notice);
/* Ask the executor for as many subtasks of the take as one answer can have. */
void pxi_notices_want (pxi_agent_executor *executor, pxi_agent_take *take);
/* Tell the core that a run has ended, and free the run. */
void pxi_notices_finish_run (pxi_agent *agent, pxi_agent_run *run, pxi_result result,
                             uint64_t run_ns, pxi_outcome *outcome);
/* Return a failure that this agent reports as a chain; NULL when out of memory. */
pxi_bytes *pxi_notices_failure (pxi_agent *agent, const pxi_module *module, uint32_t task,
                                uint32_t attempt, px_err code, const char *message);
/* Return such a chain for a subtask that is not started again (core/retry.c), or that needs what its host lacks
 * (px_task_cannot ()): it says which peer had the subtask. Takes what that peer has said of it. */
pxi_bytes *pxi_notices_lost (pxi_agent *agent, const pxi_module *module, const pxi_action *action,
                             pxi_bytes *said);
/* Keep the first thing that a peer has said of a subtask that it gives back, for pxi_bystanders_look (). */
void pxi_notices_returned (pxi_agent *agent, const pxi_module *module, uint64_t peer,
                           const pxi_bytes *said);
/* Return the chain of a result, with the failures of an earlier crash as its notes. `chain` is taken. */
pxi_bytes *pxi_notices_survived (pxi_bytes *chain, const pxi_bytes *crash);
/* Tell the core what the executors of a job have said last about their threads. */
void pxi_notices_tell_active (pxi_agent *agent, pxi_agent_job *job);

#endif
