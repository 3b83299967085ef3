/* A virtual executor: what exec/port.h promises, in virtual time.
 *
 * It runs one job's tasks at one peer: threads that execute bursts of a task's time, join by running
 * their own subtasks newest first, wait without holding a slot, and hand the oldest subtasks over when
 * asked. It checks what it is told: an outcome for a subtask that is not away, one that comes twice, a
 * run that ends twice are broken contracts, told through `broken`. No threads, no clock. */
#ifndef PXI_SIM_VIRTUAL_VIRTUAL_H
#define PXI_SIM_VIRTUAL_VIRTUAL_H

#include "base/print.h"
#include "core/action.h"
#include "core/event.h"
#include "sim/alarm.h"
#include "sim/workload.h"

/* How a result came about. Two results of a pure task have the same `print` if the same kind of processor has made
 * both. */
typedef struct pxi_made {
    uint64_t print;
    uint32_t processors; /* kinds that took part, a bit each */
    bool unsure;         /* a task below crashed, so another evaluation may give another result */
    bool lost; /* a task below starts at most once and was lost, or could not read its data */
} pxi_made;

/* The room that a payload counts against (sim/data.c). */
typedef enum pxi_room { PXI_ROOM_NONE, PXI_ROOM_MEMORY, PXI_ROOM_DISK } pxi_room;

/* Names of data that the subtasks of one job were given, at all peers. It only grows. */
typedef struct pxi_names {
    px_data *all;
    uint32_t n, capacity;
} pxi_names;

/* A payload, which a blob stands for: the input of a task (node), an outcome (hash, result), a shared input (shared),
 * or bytes of a data (hash, offset). */
typedef struct pxi_payload {
    pxi_node node;
    pxi_shared_name shared;
    uint64_t hash;
    pxi_result result;
    uint32_t size_bytes, offset;
    uint8_t room; /* pxi_room */
    pxi_made made;
    bool cyclic;    /* it fails, since a request waits for itself */
    bool cancelled; /* what a stopped run leaves: must never become anybody's outcome */
    bool ended;     /* the outcome of a job that was cancelled or crashed */
} pxi_payload;

typedef struct pxi_virtual pxi_virtual;

/* Events in the evaluation of a request. LOST: it was cancelled, failed, or ended with its executor. */
typedef enum pxi_evaluation {
    PXI_EVALUATION_BEGUN,
    PXI_EVALUATION_DONE,
    PXI_EVALUATION_LOST
} pxi_evaluation;

/* A thread's stretch of execution. The world keeps its alarm and ends it with pxi_virtual_burst_end (). */
typedef struct pxi_burst {
    pxi_alarm alarm;
    pxi_virtual *executor;
    void *peer;         /* for the world, as the next two */
    uint64_t frozen_ns; /* how long its peer had stood still when it was last set */
    uint64_t from_ns;   /* its peer's own time when it began */
    uint64_t began_ns;  /* the world's time when it began */
    uint64_t length_ns; /* of work, at speed 1 */
    uint64_t work;      /* which work of the job: the same one whenever it is done again */
    pxi_list in_executor;
    uint64_t left_ns; /* not 0: it is suspended, and from_ns is minus the time that it has run */
    bool cancelled;   /* nobody wants it any more */
    uint16_t cpus;    /* that its task has stated */
} pxi_burst;

/* Functions of the peer that a virtual executor calls. */
typedef struct pxi_virtual_port {
    void *context;
    /* To the core, in order. Arrays in event->taken, data and requests are the receiver's to free (). A FINISHED
     * has `flag` if its result stays. */
    void (*notice) (void *context, const pxi_event *event);
    void (*burst) (void *context, pxi_burst *burst);
    void (*burst_drop) (void *context, pxi_burst *burst);   /* its alarm must not fire any more */
    void (*burst_cancel) (void *context, pxi_burst *burst); /* it may end earlier */
    uint64_t (*blob_new) (void *context, const pxi_payload *payload);
    const pxi_payload *(*blob) (void *context, uint64_t blob); /* NULL = no such blob */
    uint64_t (*now_ns) (void *context);
    /* The task at `state` is about to run: true = it takes the executor with it. */
    bool (*crashes) (void *context, uint64_t state);
    void (*evaluation) (void *context, const pxi_request_name *name, pxi_evaluation what);
    /* a task begins that must never begin again */
    void (*starts_once) (void *context, uint64_t state);
    void (*broken) (void *context, const char *format, ...) __attribute__ ((format (printf, 2, 3)));
} pxi_virtual_port;

typedef struct pxi_virtual_config {
    pxi_job_id job;
    const pxi_tree *tree;
    uint64_t module;
    uint64_t peer;
    uint32_t processor;  /* its kind */
    bool devices;        /* of the peer: its slots wait for the word whether they take chunks */
    bool has_one_worker; /* as in pxi_world_peer */
    uint32_t slots;      /* threads at most */
    pxi_names *names;    /* NULL = its peer knows neither data nor resources */
    uint64_t *next_id;   /* of subtasks and branches; the peer's */
    const pxi_virtual_port *port;
} pxi_virtual_config;

pxi_virtual *pxi_virtual_new (const pxi_virtual_config *config);
/* Tells nothing to anybody: its peer is gone, or the job is closed. */
void pxi_virtual_free (pxi_virtual **executor_p);

/* Commands, as in exec/port.h. */
void pxi_virtual_run (pxi_virtual *executor, const pxi_action *action);
/* Before this run: its subtasks may have to run at other peers, and a root that has run before opens no branch whose
 * subtasks start at most once. `keeps`: it is the root of a job with copies, and the core keeps results of its
 * subtasks; if the root is repeated, the core is asked for them first. */
void pxi_virtual_expect (pxi_virtual *executor, const pxi_action *run, bool keeps);
/* One that is not to be started: it crashed here too often, or there is no executor. */
void pxi_virtual_refuse (pxi_virtual *executor, uint64_t run, pxi_result result);
void pxi_virtual_stop (pxi_virtual *executor, uint64_t run);
/* PXI_DO_STOP with `flag`. */
void pxi_virtual_return (pxi_virtual *executor, uint64_t run);
void pxi_virtual_take (pxi_virtual *executor, const pxi_action *take);
void pxi_virtual_give_back (pxi_virtual *executor, uint64_t subtask, uint32_t attempts,
                            uint32_t crashes);
/* Carry out PXI_DO_RANGE. */
void pxi_virtual_range (pxi_virtual *executor, const pxi_action *action);
void pxi_virtual_cap (pxi_virtual *executor, uint64_t branch, bool on);
/* `payload` NULL: only `result` is known. */
void pxi_virtual_complete (pxi_virtual *executor, const pxi_action *complete,
                           const pxi_payload *payload);
/* `known` is the outcome of a subtask that asked for it; NULL = the subtask is to be run. */
void pxi_virtual_answer (pxi_virtual *executor, const pxi_action *answer, const pxi_payload *known);
/* PXI_DO_READ. `bytes` NULL = there are none. */
void pxi_virtual_data (pxi_virtual *executor, const pxi_action *read, const pxi_payload *bytes);
void pxi_virtual_slots (pxi_virtual *executor, uint32_t count, uint64_t extra_for);

/* Return a number in place of the digest of an input's bytes. */
uint64_t pxi_virtual_digest (const pxi_node *node);

void pxi_virtual_burst_end (pxi_virtual *executor, pxi_burst *burst);
/* The process dies. `culprit`: the run that did it (0 = none): CRASHED, the others LOST. It may be used
 * again afterwards, as a new process. */
void pxi_virtual_die (pxi_virtual *executor, uint64_t culprit);
/* The core has heard every notice so far: what comes for a closed branch from now on is wrong. */
void pxi_virtual_heard (pxi_virtual *executor);

/* A search knows a way of this length. */
void pxi_virtual_hear (pxi_virtual *executor, uint64_t best);
/* UINT64_MAX: it knows none, or is no search. */
uint64_t pxi_virtual_best (const pxi_virtual *executor);

/* ---- for checkers ----------------------------------------------------------------------------- */

typedef struct pxi_virtual_look {
    uint32_t executing, allowed;
    uint32_t runs, away, waiting, branches; /* away: handed over, no outcome yet */
    uint32_t takeable;                      /* of those that wait */
} pxi_virtual_look;

void pxi_virtual_read (const pxi_virtual *executor, pxi_virtual_look *look);
/* Return the sizes of the leaves that the core has, and size 0 if ordinary subtasks could run here. */
uint64_t pxi_virtual_waiting_sizes (const pxi_virtual *executor);

/* A task that needs nothing but resources to start. */
typedef struct pxi_waiting {
    uint64_t subtask;   /* which the core has, and may have sent; 0 = the executor has the task */
    uint64_t since_ns;  /* time when its branch was opened */
    pxi_resources size; /* no CPUs: an ordinary one */
    bool may_stay, may_leave;
} pxi_waiting;

typedef void pxi_virtual_on_waiting (void *context, const pxi_waiting *task);
/* Visit the subtasks with resources that have no outcome, and one of each kind of the other tasks that wait. */
void pxi_virtual_each_waiting (const pxi_virtual *executor, pxi_virtual_on_waiting *visit,
                               void *context);
/* False: no such run, or it was told to stop. */
bool pxi_virtual_runs (const pxi_virtual *executor, uint64_t run);
/* The most that the number may be of a branch of which something is away; false: no such branch. */
bool pxi_virtual_number (const pxi_virtual *executor, uint64_t branch, uint32_t *number);
/* Print at most `max` subtasks that are away and undelivered, with their branches. */
void pxi_virtual_print_away (const pxi_virtual *executor, uint32_t max, pxi_printer *to);

#endif
