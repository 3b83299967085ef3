/* Whether a loop is worth a snapshot, and how to cut it into subtasks. The core decides where these run. No I/O. */
#ifndef PXI_SNAPSHOT_PAYOFF_H
#define PXI_SNAPSHOT_PAYOFF_H

#include <stdbool.h>
#include <stdint.h>

#include "base/number.h"

/* Shortest rest of a loop for which pxi_payoff_pays () can be true. */
#define PXI_PAYOFF_MIN_NS 10e6

/* The account of one loop in the code. All 0 = it has never been sent. */
typedef struct pxi_payoff {
    bool is_sending;   /* its last long call was sent */
    bool has_gained;   /* a branch was clearly faster, and it has not had to rest since */
    unsigned n_losses; /* branches in a row that were slower than the local slots alone */
    double rest_ns;    /* for which its calls still stay local after those */
} pxi_payoff;

/* Return the cost of a snapshot: before any was taken, after one whose fork took `fork_ns`, after a loop has stayed
 * local for `loop_ns`, and in a sandbox. `before_ns` is the cost so far, or 0. */
double pxi_payoff_first_snapshot_ns (double resident_bytes);
double pxi_payoff_snapshot_ns (double before_ns, double fork_ns);
double pxi_payoff_faded_ns (double before_ns, double loop_ns);
double pxi_payoff_inner_snapshot_ns (double changed_bytes);
/* Return by how much a snapshot of that cost delays a loop that keeps all CPUs of the submitter busy. */
double pxi_payoff_delay_ns (double snapshot_ns, uint32_t n_processors);

/* Return whether the rest of a loop, which takes `left_ns` on the local slots, is worth a snapshot. */
bool pxi_payoff_pays (const pxi_payoff *payoff, double left_ns, double snapshot_ns);
/* Count a branch that has taken `took_ns`, and would have taken `alone_ns` on the local slots. */
void pxi_payoff_sent (pxi_payoff *payoff, double alone_ns, double took_ns);
/* Count a call that has run locally for `loop_ns`. */
void pxi_payoff_stayed (pxi_payoff *payoff, double loop_ns);
/* Return the time of a unit without a cluster, from its local time in a branch and in an earlier local call (or 0). */
double pxi_payoff_alone_ns (double branch_ns, double earlier_ns);

/* The budget of CPU time for sending pages. It grows with time, in which the process has used `used_ns` of its CPUs,
 * and with the work that a worker has done. */
#define PXI_PAYOFF_FIRST_BUDGET_NS 25e6
double pxi_payoff_refill (double budget_ns, uint32_t n_processors, double passed_ns,
                          double used_ns);
double pxi_payoff_earned_ns (double work_ns);
/* Return what a branch may spend before its first result, and the budget with which it starts. `earlier_remote_ns` is
 * the work that workers have done in the loop's previous branch. */
double pxi_payoff_advance_ns (double work_ns, double snapshot_ns, double earlier_remote_ns);
double pxi_payoff_opening_ns (double budget_ns, double advance_ns, bool is_only_branch);

/* The state of one call of a loop. */
typedef struct pxi_outlook {
    uint64_t n_left;        /* units that nobody has started */
    uint32_t slots, n_free; /* local ones, and those of them that run no unit */
    double unit_ns;         /* estimate; 0 = none */
    double elapsed_ns;      /* on the local slots, since the start or the last snapshot */
} pxi_outlook;

/* Return whether the rest of the loop could be worth a snapshot on some cluster. */
bool pxi_payoff_may_leave (const pxi_outlook *of);
/* Return whether the rest of such a loop should become a branch now. */
bool pxi_payoff_leaves (const pxi_payoff *payoff, const pxi_outlook *of, uint64_t cluster_slots,
                        double snapshot_ns);
/* Return the estimate for a unit of the rest; 0 = the loop has outlasted it, so it is not to be trusted. */
double pxi_payoff_unit_ns (const pxi_outlook *of);
/* Return whether no earlier call of a loop had about `n_items` items, so that their times say little about this call.
 * *sizes remembers the calls, and starts as 0. */
bool pxi_payoff_is_new_size (uint64_t *sizes, uint64_t n_items);

/* Return the cost of passing thread-local variables to an inner loop, after that has once more taken `took_ns`. */
uint64_t pxi_payoff_locals_ns (uint64_t before_ns, uint64_t took_ns, uint64_t size_bytes);
/* Return whether an inner loop that takes `loop_ns` (0 = unknown) is too short to offer to other threads. */
bool pxi_payoff_is_plain (double loop_ns, double locals_ns, bool has_idle_threads);
/* Return false for an inner loop that is not timed yet, if its outer chunk is short, or deep and untimed too. */
bool pxi_payoff_may_nest (const pxi_outlook *of, double outer_ns, uint32_t depth);
/* Return whether an inner loop would probably find idle slots. The next two arguments are as in pxi_loop_chunk. */
bool pxi_payoff_has_idle_slots (const pxi_outlook *of, double share, double n_siblings,
                                bool is_recursive);
/* Return whether local threads can share an inner loop of this much work, but a worker would run it serially. */
bool pxi_payoff_is_brief (double work_ns);
/* Return whether the local threads would finish the waiting chunks of an outer loop before a worker could finish one.
 * `brief_ns` is the work of such inner loops in the `elapsed_ns` since the outer loop began. */
bool pxi_payoff_keeps_tail (uint64_t n_waiting, uint32_t n_running, uint32_t slots, double brief_ns,
                            double elapsed_ns);

/* Why a long loop has stayed local although there are other hosts. */
typedef enum pxi_stay_cause {
    PXI_STAY_FEW,   /* the local slots could start all its units at once */
    PXI_STAY_SHORT, /* for the cost of a snapshot */
    PXI_STAY_LATE,  /* its last units had started before its length or the other hosts were known */
    PXI_STAY_BATCH, /* most of its time was one batch of units that were expected to be short */
    PXI_STAY_SLOWER,   /* its last branches were slower than the local slots alone */
    PXI_STAY_FETCHING, /* workers were still waiting for pages at its end */
    PXI_STAY_INNER,    /* it has few units, and most of its inner loops have stayed */
    PXI_STAY_SERIAL,   /* its inner loops were not allowed to run in parallel */
    PXI_STAY_OPENMP,   /* its items need OpenMP's threads, and there are fewer than slots */
    PXI_STAY_LOCALS,   /* other threads could not have its caller's thread-local variables */
} pxi_stay_cause;

/* Return the cause for a loop that has taken no snapshot. */
pxi_stay_cause pxi_payoff_stay_cause (const pxi_payoff *payoff, uint64_t n_units, uint32_t slots,
                                      double loop_ns, double snapshot_ns);

/* Return how many of the `n_left` units of a range a thread claims at once, if `batch` of them are known to be short.
 * Later units may be long, and no other host can take them once they are claimed. So a claim leaves most of its range
 * if there are other hosts. */
static inline uint64_t pxi_payoff_claim (uint64_t n_left, uint64_t batch, uint32_t n_sharing,
                                         bool has_others)
{
    const uint64_t share =
        has_others ? n_left / 8 + 1 : pxi_max (n_left / n_sharing, batch / 32 + 1);
    return pxi_min (pxi_min (batch, share), n_left);
}

/* Return the units of a subtask. `unit_ns` is 0 if it is unknown. */
uint64_t pxi_payoff_grain (uint64_t n_units, double unit_ns, double unit_bytes,
                           uint64_t cluster_slots);
/* Return the grain for a loop with the waits of pxi_homes, as parts of its work_ns. */
uint64_t pxi_payoff_coarsen (uint64_t grain, uint64_t n_units, double unit_bytes,
                             uint64_t cluster_slots, double move_cost, double start_cost);
/* Return whether subtasks that are expected to take `chunk_ns` are like those of the last branch. If not, the core's
 * measurements would mislead it: after short subtasks, it keeps most local, and sends the rest in batches. */
bool pxi_payoff_is_like_last (double last_ns, double chunk_ns);

#endif
