/* One call of a loop that other threads or hosts may help with, in the program's own process. */
#ifndef PXI_SNAPSHOT_CALL_H
#define PXI_SNAPSHOT_CALL_H

#include "core/limits.h"
#include "snapshot/code/traps.h"
#include "snapshot/locals.h"
#include "snapshot/overlap.h"
#include "snapshot/run.h"
#include "snapshot/site.h"
#include "snapshot/slot.h"
#include "snapshot/team.h"
#include "snapshot/ticker.h"

#define PXI_REPORTED_NS PXI_SECOND /* a loop that stays local for longer is worth an explanation */

struct pxi_loops {
    pxi_team *team;
    pxi_ticker ticker;
    pxi_sites sites;
    pxi_traps_cache traps;
    pthread_mutex_t starting;   /* held while the job is submitted */
    _Atomic double snapshot_ns; /* measured cost of a snapshot; 0 = none was taken */
    _Atomic double chunk_ns;    /* mean time of the last outermost branch's subtasks */
    atomic_bool is_warm;        /* a worker has returned a result */
    _Atomic double first_snapshots_ns, first_serving_ns; /* until then, as in pxi_start */
    atomic_uint n_rounds;                                /* of all loops */
    atomic_uint n_task_helpers; /* threads that use the idle slots of tasks */
    atomic_uint explained;      /* a bit for each pxi_stay_cause */
};

/* The other hosts that could run chunks. */
typedef struct pxi_remotes {
    px_peer_other *all; /* the caller frees it */
    size_t n;
    uint64_t slots;
} pxi_remotes;

/* The measurements of an outermost call and all its inner loops. */
typedef struct pxi_judge {
    /* From any thread. A sample clears the first two. */
    _Atomic uint64_t overhead_ns; /* slot time for snapshots and results */
    _Atomic uint64_t remote_ns;   /* work in results */
    _Atomic uint32_t n_awaiting;  /* callers that are waiting for workers now */
    /* The ticker's. */
    pxi_tick tick;
    pid_t thread;        /* of the caller */
    double output_bytes; /* of its loop, whose declarations are gone after a longjmp () */
    uint64_t began_ns, sampled_ns;
    uint64_t served_ns; /* pxi_survey.served_ns in the last sample */
    bool is_serving;    /* workers; the next fields count from the start of that */
    pxi_thread_times first;
    double serving_ns, delay_ns; /* for each slot */
} pxi_judge;

/* While members claim units, the ticker owns the fields that are not atomic, and otherwise the caller does. */
typedef struct pxi_call {
    pxi_loop *loop;
    pxi_loops *loops;
    pxi_loop_hosts hosts;
    pxi_site *site;
    struct pxi_call *outer;     /* the nearest enclosing one; NULL = none */
    struct pxi_call *outermost; /* of its nest; may be itself */
    bool nests;                 /* its items' loops may run in parallel */
    uint32_t slots;             /* local threads that may run its items */
    /* In an outermost call whose items need OpenMP's threads. */
    pxi_crew *crew;          /* NULL = it does not run in a region */
    uint32_t n_unused_slots; /* for lack of such threads */
    double unit_ns;
    atomic_uint n_granted_helpers; /* in the outermost loop of a task with CPUs of its own */
    bool may_leave;
    /* why other threads cannot have its caller's thread-local variables; NULL = none */
    const char *locals_obstacle;
    const pxi_local_pieces *locals; /* NULL = its items inherit none */
    /* For its inner loops, in any thread. */
    atomic_bool will_leave; /* its unclaimed units can go to other hosts while its items run */
    _Atomic double expected_unit_ns; /* 0 = unknown */
    uint64_t first_ns;               /* when it began */
    pxi_listed_loop listing;
    pxi_tick tick;
    _Atomic uint32_t n_running, n_members; /* threads in its items, now and at most */
    /* unfinished chunks of its round that can run at once; 0 = there is no round */
    _Atomic size_t width;
    _Atomic uint64_t inner_ns;    /* of long inner loops */
    _Atomic uint64_t brief_ns;    /* work of inner loops that only local threads could share */
    _Atomic uint64_t stayed_ns;   /* of long inner loops that could have left, but have not */
    atomic_bool has_remote_inner; /* inner items have run on other hosts */
    /* The rounds so far. */
    struct pxi_round *_Atomic round; /* that is open; NULL = none is */
    struct pxi_round *last; /* the same, or the one that has ended; NULL = there was none */
    uint32_t n_rounds, n_stopped;
    uint64_t n_remote_items;
    _Atomic uint64_t n_counted; /* items that monitors know of */
    /* The team's work since the last round. */
    uint64_t began_ns, elapsed_ns, check_ns, n_before;
    /* The current run of the team. */
    uint64_t first_batch;
    bool has_others, is_brief, has_tried;
    atomic_bool is_paused;
    _Atomic uint64_t batch_ns; /* time of a long batch that has ended a run; 0 = none */
    pxi_judge judge;           /* of an outermost call */
} pxi_call;

/* ---- call.c ---- */
/* Run the rest of the loop. */
void pxi_call_run (pxi_call *call);
/* In the caller's thread: as pxi_team_wait (), and count the thread as idle meanwhile. */
void pxi_call_wait (const pxi_call *call, uint64_t epoch, uint64_t deadline_ns);

/* ---- leave.c ---- */
pxi_remotes pxi_remotes_find (pxi_agent *agent);
/* Return the time by which a snapshot is expected to delay a loop. */
double pxi_loops_snapshot_ns (const pxi_loops *loops);
/* Return whether the rest should become a branch. With `is_free`, none of its items is running. */
bool pxi_call_should_leave (pxi_call *call, bool is_free);
/* Start a round, and set call->round unless that fails. */
void pxi_call_leave (pxi_call *call, bool is_free);
/* End that round, when no other thread works for it. */
void pxi_call_return (pxi_call *call);
/* Keep the loop local, and warn with the reason of its last round. */
void pxi_call_give_up (pxi_call *call);

/* ---- judge.c ---- */
/* Start and stop measuring a call, if it is the outermost one of a nest. */
void pxi_judge_begin (pxi_call *call);
void pxi_judge_end (pxi_call *call);
/* Return whether the nest of a call has lost too much time to other hosts. */
bool pxi_judge_keeps_local (const pxi_call *call);
/* In the caller's thread, when its round has no work for it: wait as pxi_call_wait () does, or find it work. */
void pxi_judge_await (pxi_call *call, uint64_t epoch, uint64_t deadline_ns);
/* Note the work of an inner loop that has ended. */
void pxi_judge_note_work (const pxi_loop *inner, double work_ns);
/* Count the time since `began_ns`, in which this thread has worked for a branch instead of running items. */
void pxi_judge_charge (const pxi_call *call, uint64_t began_ns);

/* ---- review.c ---- */
void pxi_call_warn (const pxi_call *call, const char *format, ...)
    __attribute__ ((format (printf, 2, 3)));
/* Account for a call that has ended, and explain why slots have done little or nothing for it. */
void pxi_call_review (pxi_call *call);
/* In any thread: explain why the nest of an outermost call rests, if that is worth a warning. */
void pxi_call_explain_loss (const pxi_call *call, const pxi_balance *balance);

#endif
