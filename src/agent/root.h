/* A job as its application sees it: shared by the application's threads and the loop, which brings
 * its outcome. Counted: it outlives the peer if the application keeps its handle. */
#ifndef PXI_AGENT_ROOT_H
#define PXI_AGENT_ROOT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include <peerexec/job.h>

#include "agent/compare.h"
#include "agent/process/outputs.h"
#include "agent/spec.h"
#include "agent/types.h"
#include "base/bytes.h"
#include "base/list.h"
#include "base/map.h"
#include "core/message.h"
#include "core/need.h"
#include "exec/port.h"
#include "module/load.h"
#include "wire/batch.h"
#include "wire/chain.h"
#include "wire/reason.h"

enum { PXI_TRACE_MAX = 65536 /* records kept of one traced job (6 MiB); the rest is counted */ };

/* Bytes on their way between an application and the root task of its job. */
typedef struct pxi_talked {
    pxi_pieces to_task, from_task;
    uint64_t n_to_task;   /* bytes that the application has told and the task has not heard */
    uint64_t n_from_task; /* and the other way round */
    /* bytes that the application has heard, of which the task does not know yet */
    uint64_t n_heard;
    size_t n_refused; /* bytes of the last piece that found no room; 0 = it did */
    bool ended, is_end_sent;
    bool posted;      /* the loop will look at this */
    pxi_bytes *heard; /* the piece that the application has now */
} pxi_talked;

/* Ends the trial of a branch number in a job that falls too far behind the best known speed (api/tuning/self.c). */
typedef struct pxi_fallback {
    uint64_t point;    /* pxi_point_id () of the branch point; 0 = nothing is tried */
    uint32_t number;   /* best known branch number, which is restored */
    double subtask_ns; /* elapsed time per subtask with that number */
    /* The job may fall behind by the larger of two times: `allowed_ns`, or `base_ns` plus `share` of what its known
     * subtasks take at the best speed. */
    double allowed_ns, base_ns, share;
} pxi_fallback;

typedef struct pxi_root {
    atomic_uint references;
    /* Fixed before it is submitted. */
    pxi_job_id id;
    const pxi_module *module; /* the peer's: gone when it is closed */
    char module_name[PXI_NAME_SIZE], task_name[PXI_NAME_SIZE];
    uint32_t task;
    pxi_bytes *input, *spec;
    pxi_job_label label;
    uint64_t part_of; /* number of the job of px_job_options.part_of; 0 = none */
    uint64_t timeout_ns, started_ns;
    uint32_t n_wanted;  /* peers that must be able to run it */
    bool refusals_last; /* see pxi_job_bystanders */
    uint32_t n_copies;  /* peers that go on with it if this one is lost */
    uint64_t start_ns;  /* Unix time; 0 = at once */
    bool is_periodic;   /* then start_ns is a whole second */
    /* for which it does not begin here, as another peer is to go on with it; 0 = it begins */
    uint64_t leave_ns;
    uint64_t secret;   /* for who may cancel it from elsewhere; 0 = nobody */
    bool is_attached;  /* the job was submitted by another application */
    bool names_series; /* it was attached by the id of its series */
    /* Only the loop uses these. */
    pxi_fallback fallback;
    uint64_t inherited_ns; /* time of its first heir; 0 = none yet */
    bool is_cancelled;     /* elsewhere, as far as this peer could */
    /* the peer that runs it, and when that was heard last; 0 = not known */
    uint64_t runner, runner_ns;
    /* Answers of peers about its outcome (agent/failover/retention.c); 0 = none. */
    uint64_t held_ns;            /* time when one last said that it holds the outcome */
    uint32_t fate;               /* pxi_outcome_fate: why one no longer has it */
    uint64_t fate_peer, fate_ns; /* that peer, and the time of the first such answer */
    char need[PXI_NEED_SIZE];    /* of hosts: core/need.h; "" = none */
    bool is_only_absent;         /* all that its user has asked for is that this peer stays free */
    bool talks;                  /* with its application: agent/talk.c */
    size_t talk_size_max;        /* of one piece for the task */
    uint64_t talk_run;           /* that hears it; 0 = the task has not begun */
    px_output_fn *output;        /* NULL: nobody wants to know what its tasks print */
    void *output_context;
    void *question_context; /* NULL: its tasks may not ask */
    uint64_t output_left;   /* bytes that it may still get */
    atomic_uint idle_cause; /* of px_job_note_idle () */
    bool trace;
    char **task_names; /* for the trace: a copy; NULL without */
    uint32_t n_task_names;

    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* Under lock. */
    pxi_agent *agent; /* NULL: the peer is closed */
    bool done;
    px_outcome outcome;
    pxi_bytes *value;
    pxi_chain chain;
    px_failure own_failure; /* where there is no chain */
    char message[PX_WHY_SIZE], full_name[PXI_FULL_NAME_SIZE], peer_name[PXI_NAME_SIZE];
    px_job_progress progress;
    uint32_t n_heirs;                    /* other peers that can go on with it */
    bool is_checked;                     /* by pxi_durability_check () */
    struct pxi_description *description; /* of px_job_report (); NULL = none */
    _Atomic uint64_t n_discarded;        /* of px_job_report () */
    char why[PX_WHY_SIZE];               /* for px_job_why (), */
    uint64_t why_ns;                     /* and when the loop has written it */
    pxi_unused *bystanders;
    uint32_t n_bystanders;
    pxi_compared compared;
    pxi_outputs outputs; /* for the output function */
    bool passing;        /* a thread is calling it */
    pxi_talked talked;
    int fd; /* for px_job_fd (); -1 = nobody has asked */
    /* files of tasks that the application has not taken: agent/transfer/files.h */
    struct pxi_delivery *deliveries;
    uint64_t done_ns;
    pxi_traced *traced;
    uint32_t n_traced, traced_capacity;
    uint64_t n_left_out;
    pxi_map unpaired;    /* attempts with one record; the value says whether the other is awaited */
    uint32_t n_awaited;  /* records that should still arrive */
    bool has_own_record; /* a run of the root task is recorded */
    bool trace_written;  /* just now: not to be touched */
    bool trace_over;     /* nobody will ask for it any more */
} pxi_root;

/* Return a job with one reference, the caller's. NULL: out of memory. */
pxi_root *pxi_root_new (const pxi_module *module, uint32_t task, bool trace);
/* Do the same for a job that was submitted elsewhere. */
pxi_root *pxi_root_new_attached (pxi_job_id id, uint64_t secret);
pxi_root *pxi_root_acquire (pxi_root *root);
/* NULL is fine. */
void pxi_root_release (pxi_root *root);

/* The outcome, once: later ones are dropped. Takes the outcome's references. `message` says what
 * happened where there is no chain; it may be NULL for PX_OK. */
void pxi_root_finish (pxi_root *root, pxi_outcome *outcome, const char *peer_name,
                      const char *message);
/* As px_job_fd (). */
px_err pxi_root_fd (pxi_root *root, int *fd);
/* Wake the threads that wait for the job, and make its descriptor say whether a call would find something. Call it with
 * the lock, after either has changed. */
void pxi_root_changed (pxi_root *root);
bool pxi_root_is_done (pxi_root *root);
/* PX_ETIMEOUT, or PX_OK and *outcome is filled. deadline_ns: 0 = poll. Calls the output function. */
px_err pxi_root_wait (pxi_root *root, uint64_t deadline_ns, px_outcome *outcome);
/* Wait until another peer can go on with the job. PX_OK, PX_ETIMEOUT, PX_ESTATE it has ended. */
px_err pxi_root_wait_heir (pxi_root *root, uint64_t deadline_ns);
/* talk.c: as px_job_tell (), px_job_tell_end () and px_job_hear (). */
px_err pxi_root_tell (pxi_root *root, const void *bytes, size_t size, uint64_t deadline_ns);
px_err pxi_root_tell_end (pxi_root *root);
px_err pxi_root_hear (pxi_root *root, uint64_t deadline_ns, const void **bytes, size_t *size);
void pxi_talked_fini (pxi_talked *talked);
/* The root task begins: pass on what the application has said so far. */
void pxi_talk_begins (pxi_agent *agent, pxi_root *root, const pxi_agent_run *run);
void pxi_talk_told (pxi_agent *agent, const pxi_agent_executor *executor, pxi_note_told *told);
/* Keep text for the output function. False: there is none, and will be none. */
bool pxi_root_print (pxi_root *root, const pxi_output *piece);
/* Pass on the text that was kept for an attached root, which is done. */
void pxi_root_printed (pxi_root *root, px_output_fn *output, void *context);
/* The job has left the agent: nothing of it comes any more. */
void pxi_root_let_go (pxi_root *root);
size_t pxi_root_shares (pxi_root *root, px_job_share *shares, size_t n_max);
/* Keep who does not help, until the job has ended. Takes the array, which free () frees. */
void pxi_root_set_bystanders (pxi_root *root, pxi_unused *bystanders, uint32_t n, uint32_t n_there);
/* Copy the peers that a finished job did not use, and their reasons. Either array may be NULL. */
size_t pxi_root_bystanders (pxi_root *root, px_bystander *bystanders, px_reason *reasons,
                            size_t n_max);
size_t pxi_root_print_bystanders (pxi_root *root, char *text, size_t size);
size_t pxi_root_requests (pxi_root *root, px_job_request *requests, size_t n_max);
size_t pxi_root_points (pxi_root *root, px_job_point *points, size_t n_max);
/* Any thread, also when it is done. */
void pxi_root_trace_add (pxi_root *root, const pxi_traced *record);
void pxi_root_trace_left_out (pxi_root *root, uint64_t n);
/* Waits a moment for what was cancelled last. PX_ESTATE not traced; PX_ESYSTEM; PX_ENOMEM. */
px_err pxi_root_trace_write (pxi_root *root, const char *path);
/* Nobody will ask for it: its memory is freed, and what still comes is dropped. */
void pxi_root_trace_end (pxi_root *root);

#endif
