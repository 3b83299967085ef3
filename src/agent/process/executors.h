/* Executors of jobs, in this process or in one of their own. */
#ifndef PXI_AGENT_PROCESS_EXECUTORS_H
#define PXI_AGENT_PROCESS_EXECUTORS_H

#include "agent/alarm.h"
#include "base/best.h"
#include "base/list.h"
#include "core/message.h"
#include "exec/port.h"
#include "module/load.h"

/* Bits of subtask and branch ids. The bits above them are the number of the executor that has made the id. */
enum { PXI_ID_BITS = 40 };

/* An executor of one job, and what the core is owed from it. */
typedef struct pxi_agent_executor {
    pxi_agent *agent;
    uint64_t number; /* its ids are number << PXI_ID_BITS + 1, + 2, ... */
    pxi_job_id job_id;
    const pxi_module *module;
    pxi_agent_job *job; /* NULL: resting or closing, the core has nothing of it any more */
    bool resting;
    bool has_published;  /* the core may hold files of its tasks */
    bool quick;          /* its last run took a few microseconds */
    bool computes_again; /* its job replaces results of earlier ones */
    pxi_agent_alarm rest;
    uint64_t rest_ns; /* how long its job asks it to rest; 0 = as any other */
    uint64_t rest_until_ns;
    pxi_executor *port;
    pxi_agent_process *process; /* NULL: in this process */
    bool prints_once;           /* of its job */
    bool is_slot;               /* it has one thread, and its job may have further executors */
    uint64_t n_runs;            /* that it was given; counts on while it rests */
    pxi_note_active active;     /* as it said last */
    uint32_t surplus;
    uint32_t n_waiting;      /* subtasks, by its last notice of any kind; `surplus` may be older */
    pxi_note_surplus range;  /* its last report; n_items 0 = it has no range for devices */
    uint64_t values_key;     /* of the variables that travel with its job; 0 = there are none */
    pxi_bests bests;         /* of tasks in this process; a process has its own table */
    pxi_board board;         /* the same for their job's bulletin */
    struct pxi_sheet *sheet; /* in which it tells of its work; NULL = nothing */
    pxi_list runs, takes, branches, asks;
    pxi_list in_agent;
} pxi_agent_executor;

/* Start an executor for a job. PX_EAGAIN = that is possible as soon as the runs of an earlier job have ended. */
px_err pxi_executors_new (pxi_agent *agent, pxi_agent_job *job, pxi_agent_executor **made,
                          char *why);
/* Return the executor that the job's next run goes to; NULL = a further one has to start. */
pxi_agent_executor *pxi_executors_for_run (const pxi_agent_job *job);
/* Return the job's executor in which most subtasks wait; NULL = it has none. */
pxi_agent_executor *pxi_executors_for_take (const pxi_agent_job *job);
/* Return the executor whose range the core is told of; NULL = the job has no range for devices. */
pxi_agent_executor *pxi_executors_with_range (const pxi_agent *agent, const pxi_agent_job *job);
/* Tell the executors of a job how many slots they may use. */
void pxi_executors_allow (const pxi_agent_job *job);
/* Part an executor from its job. */
void pxi_executors_leave (pxi_agent_executor *executor);
/* Return the executor of a subtask or branch; NULL = it is gone. */
pxi_agent_executor *pxi_executors_of (const pxi_agent *agent, uint64_t id);
void pxi_executors_submit (pxi_agent_executor *executor, pxi_command command);
/* Wake the executor's waiting tasks after a change of the memory that they share with the agent. NULL is ignored. */
void pxi_executors_wake (pxi_agent_executor *executor);
/* The job has nothing left here: keep its executor a while, or close it at once. */
void pxi_executors_rest (pxi_agent_executor *executor);
/* Return the executor that rests for this job, in use again; NULL = none. */
pxi_agent_executor *pxi_executors_resume (pxi_agent *agent, pxi_agent_job *job);
/* Let a resting executor rest longer while its job goes on, or close it. */
void pxi_executors_alarm (pxi_agent *agent, void *executor);
void pxi_executors_close (pxi_agent_executor *executor);
/* Free an executor that has said its last word. */
void pxi_executors_free (pxi_agent_executor *executor);
/* A link has closed: an idle peerd returns its free memory. Results that were still queued on that link have outlived
 * their executor, at whose end the heap is trimmed. */
void pxi_executors_trim (pxi_agent *agent);

/* Add a job's best values and its bulletin to a message that is about to be sent. The last arguments are room for
 * them. */
void pxi_best_tell (pxi_agent *agent, pxi_message *message, pxi_best values[PXI_BESTS_MAX],
                    pxi_bulletin *bulletin);
/* Pass those of a received message on to tasks here. */
void pxi_best_hear (pxi_agent *agent, const pxi_message *message);

#endif
