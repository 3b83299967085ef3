/* Jobs that this peer works for, and their runs: for the core's actions. */
#ifndef PXI_AGENT_JOBS_H
#define PXI_AGENT_JOBS_H

#include "agent/alarm.h"
#include "base/bytes.h"
#include "base/list.h"
#include "core/action.h"
#include "core/core.h"
#include "exec/port.h"
#include "core/job.h"
#include "module/load.h"

enum { PXI_MASTERS_MAX = 4 /* of a job: text of its tasks goes to them before their results */ };

typedef struct pxi_agent_run {
    uint64_t id;
    const pxi_module *module;
    pxi_agent_executor *executor; /* NULL: it runs on a device */
    pxi_agent_device *device;
    void *slot_data; /* its slot in the device's memory; NULL = none yet */
    uint32_t slot;
    bool has_own_source;             /* it names the source of its kernel */
    uint64_t result_at, result_size; /* in that slot */
    uint64_t n_items, kernel_ns;     /* that its kernel computes, and its measured time */
    struct pxi_device_fetch *fetch;  /* of the data that it names; NULL = none */
    pxi_attempt attempt;
    uint64_t master; /* 0 = a root or redo of this peer */
    uint64_t begun_ns;
    uint64_t digest;  /* of its input, if it has crashed its process; 0 = it has not */
    uint32_t culprit; /* the task in it that crashed the process */
    /* of a retry in this process that prints in place of a remote attempt which won (agent/process/printing.h) */
    pxi_command *completion;     /* the winner's outcome, held until this run ends; NULL = none */
    uint64_t below;              /* the run that the subtask belongs to */
    struct pxi_spare_text *text; /* copy of what it has printed; NULL = none */
    bool lacks_text;             /* that copy is not complete */
    bool root, stopped;
    bool talks;   /* with its application, so it cannot be repeated */
    bool bound;   /* its result is for its job only */
    bool is_file; /* its result stays, and is on disk */
    uint64_t sum; /* of a result that stays; 0 = not known */
    uint64_t
        n_counted; /* subtasks that it has done here and that agent->subtasks_run has counted */
    bool device_failed, device_banned, device_refused, first; /* on a device: see PXI_EV_FINISHED */
    pxi_agent_alarm stop;
    struct { /* that waits for signs of a shutdown (agent/process/shutdown.h) */
        bool is_held;
        uint64_t run_ns;
        pxi_outcome outcome;
        pxi_agent_alarm alarm;
    } failure;
    pxi_list in_executor; /* or in a list of its device */
} pxi_agent_run;

typedef struct pxi_agent_job {
    union {
        pxi_job_id id;       /* the first field of by_id */
        pxi_job_entry by_id; /* in agent->jobs */
    };
    pxi_list in_agent;
    const pxi_module *module;
    pxi_bytes *spec;
    char user[PX_USER_SIZE]; /* as in `spec`; "" = it names none */
    int32_t priority;
    uint32_t n_suspended; /* tasks, as the core said last */
    /* one of them, if each slot has its own. NULL: none yet, or the last one died */
    pxi_agent_executor *executor;
    uint64_t root_executor; /* number of the one that has begun its root task; 0 = none has */
    uint64_t opened_ns;
    uint64_t n_runs_begun;
    uint64_t n_done, n_known; /* subtasks, as the root said last */
    uint64_t advanced_ns;     /* when n_done has last risen */
    uint32_t slots;           /* as the core said last, if has_slots */
    uint64_t extra_for;       /* root for which that is an extra slot; 0 = none */
    bool has_slots;
    bool has_broadcast;       /* some of its subtasks here have large broadcast data */
    bool has_resources;       /* some of its subtasks here have stated any */
    bool prints_once;         /* PXI_SPEC_PRINTS_ONCE */
    uint32_t active, surplus; /* as its executors said last */
    pxi_root *root;           /* NULL: of another peer, or done */
    struct pxi_start *start;  /* NULL: its root is not here, or does not wait for a start time */
    pxi_agent_alarm timeout;
    px_err ended_as; /* why this peer has ended it; PX_OK = it has not, or it was cancelled */
    char *ended_why; /* the message for ended_as; NULL = none */
    uint64_t
        helped_ns; /* last time that another host worked for a job that needs some; UINT64_MAX = logged */
    uint64_t redone;
    uint64_t n_lost;       /* attempts, with those of its parts */
    uint64_t announce_ns;  /* when the daemons are told of it again; 0 = they were not yet */
    pxi_overhead reported; /* part of the core's overhead that outcomes of runs already carry */
    /* tasks with a kernel whose ranges were open here: a bit for each index modulo 64 */
    uint64_t range_tasks;
    uint64_t first_range_ns;             /* time when the first of these ranges was opened */
    uint64_t masters[PXI_MASTERS_MAX];   /* peers that have sent runs, the latest first */
    struct pxi_description *description; /* of px_task_report (); NULL = none */
    struct pxi_tracing *tracing;         /* NULL: not traced */
    struct pxi_printing *printing;       /* NULL: no text for other peers */
    struct pxi_last *last;               /* NULL: no text that is sent with the outcome */
    struct pxi_unsettled *unsettled;     /* NULL: no text of attempts has come */
} pxi_agent_job;

/* Return NULL if this peer does not work for the job. */
pxi_agent_job *pxi_jobs_find (pxi_agent *agent, pxi_job_id id);
/* Return true if `part` is the job itself, or was submitted here as a part of it (px_job_options.part_of). */
bool pxi_jobs_is_within (const pxi_agent_job *part, const pxi_agent_job *job);
/* Submit a job, a pxi_root, to the core. Takes the reference. */
void pxi_jobs_submit (pxi_agent *agent, void *root);
void pxi_jobs_cancel (pxi_agent *agent, pxi_root *root, px_err code, const char *message);
/* End a job for a reason of this peer, whether its application is here or not. */
void pxi_jobs_end (pxi_agent *agent, pxi_agent_job *job, px_err code, const char *message);
void pxi_jobs_cancel_all (pxi_agent *agent);
/* The application has left the job alone. */
void pxi_jobs_detach (pxi_agent *agent, const pxi_root *root);
/* The root of this job is about to end. Note which peers did not help, while the core still knows the job. */
void pxi_jobs_look_around (pxi_agent *agent, pxi_job_id id);

/* Actions of the core. */
void pxi_jobs_run (pxi_agent *agent, const pxi_action *action);
void pxi_jobs_stop (pxi_agent *agent, const pxi_action *action);
void pxi_jobs_take (pxi_agent *agent, const pxi_action *action);
void pxi_jobs_give_back (pxi_agent *agent, const pxi_action *action);
void pxi_jobs_range (pxi_agent *agent, const pxi_action *action);
void pxi_jobs_cap (pxi_agent *agent, const pxi_action *action);
void pxi_jobs_complete (pxi_agent *agent, const pxi_action *action);
void pxi_jobs_slots (pxi_agent *agent, const pxi_action *action);
void pxi_jobs_close (pxi_agent *agent, const pxi_action *action);

/* Make a run that is in no list yet. Return NULL if out of memory. */
pxi_agent_run *pxi_jobs_run_new (pxi_agent *agent, const pxi_module *module,
                                 const pxi_action *action);
/* Return the digest of an input of the job; 0 = the core does not need it, as nothing of the job has crashed here. */
uint64_t pxi_jobs_digest (const pxi_agent *agent, pxi_job_id job, const pxi_bytes *input);

/* The time of the job is over. */
void pxi_jobs_timeout (pxi_agent *agent, void *job);
/* A run was stopped and has not ended. */
void pxi_jobs_overdue (pxi_agent *agent, void *run);

/* Close every executor: the end. */
void pxi_jobs_close_all (pxi_agent *agent);
void pxi_jobs_fini (pxi_agent *agent);

#endif
