/* Whether a loop is worth a snapshot, and how to cut it into subtasks. The core decides where these run. No I/O. */
#ifndef PXI_SNAPSHOT_PAYOFF_H
#define PXI_SNAPSHOT_PAYOFF_H

#include <stdbool.h>
#include <stdint.h>

/* Shortest rest of a loop for which pxi_payoff_pays () can be true. */
#define PXI_PAYOFF_MIN_NS 10e6

/* The account of one process. All 0 = it has sent nothing. */
typedef struct pxi_payoff {
    double changed_bytes; /* between its last two snapshots */
    double missed_ns;     /* time of the loops that only the first transfer has kept local */
    bool has_sent;
} pxi_payoff;

/* Return whether the rest of a loop, which takes `left_ns` on the local slots, is worth a snapshot of `state_bytes`. */
bool pxi_payoff_pays (const pxi_payoff *payoff, double left_ns, uint32_t slots, double state_bytes);
/* Count a loop that has run locally for `loop_ns` although other hosts were there. */
void pxi_payoff_missed (pxi_payoff *payoff, double loop_ns, double state_bytes);

/* Return whether a loop of unknown cost has so few units that timing the first ones would waste much of the cluster. */
bool pxi_payoff_is_few (uint64_t n_units, uint64_t cluster_slots);
/* Return the units of a subtask. `unit_ns` is 0 if it is unknown. */
uint64_t pxi_payoff_grain (uint64_t n_units, double unit_ns, double unit_bytes,
                           uint64_t cluster_slots);

#endif
