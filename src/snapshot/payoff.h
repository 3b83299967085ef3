/* Whether a loop is worth a snapshot, and how to cut it into subtasks. The core decides where these run. No I/O. */
#ifndef PXI_SNAPSHOT_PAYOFF_H
#define PXI_SNAPSHOT_PAYOFF_H

#include <stdbool.h>
#include <stdint.h>

#include "base/number.h"

/* Shortest rest of a loop for which pxi_payoff_pays () can be true. */
#define PXI_PAYOFF_MIN_NS 10e6

/* The account of one process. All 0 = it has sent nothing. */
typedef struct pxi_payoff {
    double changed_bytes; /* between its last two snapshots */
    double missed_ns;     /* time of the loops that only the first transfer has kept local */
    double chunk_ns;      /* mean time of the last branch's subtasks */
    bool has_sent;
} pxi_payoff;

/* Return whether the rest of a loop, which takes `left_ns` on the local slots, is worth a snapshot of `state_bytes`. */
bool pxi_payoff_pays (const pxi_payoff *payoff, double left_ns, uint32_t slots, double state_bytes);
/* Count a loop that has run locally for `loop_ns` although other hosts were there. */
void pxi_payoff_missed (pxi_payoff *payoff, double loop_ns, double state_bytes);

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
                        double state_bytes);
/* Return the estimate for a unit of the rest; 0 = the loop has outlasted it, so it is not to be trusted. */
double pxi_payoff_unit_ns (const pxi_outlook *of);
/* Return whether no earlier call of a loop had about `n_items` items, so that their times say little about this call.
 * *sizes remembers the calls, and starts as 0. */
bool pxi_payoff_is_new_size (uint64_t *sizes, uint64_t n_items);

/* Why a long loop has stayed local although there are other hosts. */
typedef enum pxi_stay_cause {
    PXI_STAY_FEW,   /* the local slots could start all its units at once */
    PXI_STAY_SHORT, /* for the size of its snapshot */
    PXI_STAY_LATE,  /* its last units had started before its length or the other hosts were known */
    PXI_STAY_BATCH, /* most of its time was one batch of units that were expected to be short */
} pxi_stay_cause;

/* Return the cause for a loop that has taken no snapshot. */
pxi_stay_cause pxi_payoff_stay_cause (const pxi_payoff *payoff, uint64_t n_units, uint32_t slots,
                                      double loop_ns, double state_bytes);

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
/* Return whether subtasks that are expected to take `chunk_ns` are like those of the last branch. If not, the core's
 * measurements would mislead it: after short subtasks, it keeps most local, and sends the rest in batches. */
bool pxi_payoff_is_like_last (const pxi_payoff *payoff, double chunk_ns);

#endif
