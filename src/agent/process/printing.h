/* The way of what tasks print to the application that submitted their job. */
#ifndef PXI_AGENT_PROCESS_PRINTING_H
#define PXI_AGENT_PROCESS_PRINTING_H

#include <stdbool.h>

#include "agent/types.h"
#include "core/action.h"
#include "exec/port.h"
#include "wire/batch.h"

/* Take text of a job, printed here or, after n_hops peers, elsewhere. */
void pxi_printing_take (pxi_agent *agent, pxi_job_id id, const pxi_output *piece, uint32_t n_hops);
/* Take text that was printed here, in this run; 0 = not known. */
void pxi_printing_of_run (pxi_agent *agent, pxi_job_id id, uint64_t run, const pxi_output *piece);
/* Return true if no more text of the job's tasks should be read for now. */
bool pxi_printing_is_behind (pxi_agent *agent, pxi_job_id id);
/* A subtask is complete or given back: pass on the text of the attempt whose result is used. */
void pxi_printing_settle (pxi_agent *agent, pxi_agent_executor *executor,
                          const pxi_action *outcome);
/* A subtask is complete. If it has adopted a result of this peer, pass on the text of that. */
void pxi_printing_adopted (pxi_agent *agent, const pxi_action *complete);
/* Return whether the run is a retry inside a program that prints each line once. Its text cannot be taken back. */
bool pxi_printing_is_direct (const pxi_agent_run *run);
/* If a remote attempt that has printed wins against such a retry, let the retry finish and print in its place. Return
 * true if so: `completion` is then submitted by pxi_printing_run_ended (). */
bool pxi_printing_hold (pxi_agent *agent, pxi_agent_executor *executor, const pxi_action *outcome,
                        const pxi_command *completion);
void pxi_printing_run_ended (pxi_agent *agent, const pxi_agent_run *run, pxi_result result);
/* Before a message is sent: text leaves before the results of its job. */
void pxi_printing_sends (pxi_agent *agent, const pxi_action *action);
/* Pass on what tasks have printed. */
void pxi_printing_alarm (pxi_agent *agent, void *unused);
/* Take what the tasks of the job printed last, if no application has received it here. NULL: nothing. */
pxi_bytes *pxi_printing_last (const pxi_agent_job *job);
/* The job leaves this peer. */
void pxi_printing_end (pxi_agent *agent, pxi_agent_job *job);
/* Take text from another peer. Return false if it is malformed. */
bool pxi_printing_receives (pxi_agent *agent, uint64_t from, const pxi_bytes *body);

#endif
