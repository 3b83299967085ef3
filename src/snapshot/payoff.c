/* A snapshot costs the submitter CPU time whether or not a remote host then helps. The rules keep that cost a small
 * part of the loop. The first transfer is paid for by all loops together, as in the ski rental problem. */
#include "snapshot/payoff.h"

/* CPU time of the submitter, rounded up from measurements on one core of an EPYC. */
#define FIXED_NS 2e6
#define SCAN_NS_PER_BYTE 0.3
#define SEND_NS_PER_BYTE 1.0

enum {
    EACH_FACTOR = 5,     /* loop time for each unit of a snapshot's recurring cost */
    FIRST_FACTOR = 3,    /* and of the first transfer, */
    SLOTS_AT_FACTOR = 5, /* which matters less with more local slots than this */
    FEW_PER_SLOT = 16,
    ALIKE_FACTOR = 4,
    CHUNKS_PER_SLOT = 32,    /* the last chunk then delays the loop by under 2 % on average */
    CHUNKS_PER_SLOT_MIN = 4, /* in case the estimate is far too low */
    CHUNKS_USUAL = 256,      /* for hosts that join later */
    CHUNKS_MAX = 1 << 16,
    CHUNK_BYTES_MAX = 8 << 20,
};
#define CHUNK_MIN_NS 1e6
#define CHUNK_CHEAP_NS 3e7 /* the messages of such a chunk cost about 3 % */
#define CHUNK_MAX_NS 2e9

static double least (double a, double b)
{
    return a < b ? a : b;
}

static double most (double a, double b)
{
    return a > b ? a : b;
}

static bool pays_each_time (const pxi_payoff *payoff, double loop_ns, double state_bytes)
{
    return loop_ns >= EACH_FACTOR * (FIXED_NS + state_bytes * SCAN_NS_PER_BYTE +
                                     payoff->changed_bytes * SEND_NS_PER_BYTE);
}

bool pxi_payoff_pays (const pxi_payoff *payoff, double left_ns, uint32_t slots, double state_bytes)
{
    const double earned_ns =
        (left_ns + payoff->missed_ns) * most (1, (double)slots / SLOTS_AT_FACTOR);
    return pays_each_time (payoff, left_ns, state_bytes) &&
           (payoff->has_sent || earned_ns >= FIRST_FACTOR * state_bytes * SEND_NS_PER_BYTE);
}

/* Only a snapshot measures the changes, so an old measurement fades. */
void pxi_payoff_missed (pxi_payoff *payoff, double loop_ns, double state_bytes)
{
    if (pays_each_time (payoff, loop_ns, state_bytes))
        payoff->missed_ns += loop_ns;
    else
        payoff->changed_bytes -= payoff->changed_bytes / 16;
}

static double estimated_ns (const pxi_outlook *of)
{
    return of->unit_ns * (double)of->n_left / of->slots;
}

/* Any estimate can be wrong, because items differ. A loop is therefore expected to last at least as long again, and
 * leaves at the latest when a snapshot at its start would have paid. */
static double left_ns (const pxi_outlook *of)
{
    return most (estimated_ns (of), of->elapsed_ns);
}

static bool is_unknown (const pxi_outlook *of)
{
    return !(of->unit_ns > 0) && !(of->elapsed_ns > 0);
}

bool pxi_payoff_may_leave (const pxi_outlook *of)
{
    return of->n_left > of->n_free && (is_unknown (of) || left_ns (of) >= PXI_PAYOFF_MIN_NS);
}

/* Timing the first of few units would waste much of the cluster. */
bool pxi_payoff_leaves (const pxi_payoff *payoff, const pxi_outlook *of, uint64_t cluster_slots,
                        double state_bytes)
{
    return is_unknown (of) ? of->n_left < FEW_PER_SLOT * cluster_slots
                           : pxi_payoff_pays (payoff, left_ns (of), of->slots, state_bytes);
}

double pxi_payoff_unit_ns (const pxi_outlook *of)
{
    return estimated_ns (of) >= of->elapsed_ns ? of->unit_ns : 0;
}

/* There is a bit for each power of two. A loop whose size varies thus takes only a few needless snapshots. */
bool pxi_payoff_is_new_size (uint64_t *sizes, uint64_t n_items)
{
    const uint64_t before = *sizes;
    *sizes |= UINT64_C (1) << (63 - __builtin_clzll (n_items | 1));
    return *sizes != before;
}

pxi_stay_cause pxi_payoff_stay_cause (const pxi_payoff *payoff, uint64_t n_units, uint32_t slots,
                                      double loop_ns, double state_bytes)
{
    if (n_units <= slots)
        return PXI_STAY_FEW;
    return pxi_payoff_pays (payoff, loop_ns, slots, state_bytes) ? PXI_STAY_LATE : PXI_STAY_SHORT;
}

uint64_t pxi_payoff_grain (uint64_t n_units, double unit_ns, double unit_bytes,
                           uint64_t cluster_slots)
{
    const double n = (double)n_units, slots = (double)cluster_slots;
    double grain = n / most (CHUNKS_USUAL, CHUNKS_PER_SLOT * slots);
    if (unit_ns > 0) {
        const double cheap = least (CHUNK_CHEAP_NS / unit_ns, n / (FEW_PER_SLOT * slots));
        grain = least (most (grain, most (cheap, CHUNK_MIN_NS / unit_ns)), CHUNK_MAX_NS / unit_ns);
    }
    if (unit_bytes > 0)
        grain = least (grain, CHUNK_BYTES_MAX / unit_bytes);
    return pxi_max ((uint64_t)least (grain, n / (CHUNKS_PER_SLOT_MIN * slots)),
                    n_units / CHUNKS_MAX + 1);
}

/* Only a guess or an option leads to subtasks below CHUNK_MIN_NS, so their estimate is worth little. */
bool pxi_payoff_is_like_last (const pxi_payoff *payoff, double chunk_ns)
{
    return 2 * chunk_ns >= CHUNK_MIN_NS && chunk_ns < ALIKE_FACTOR * payoff->chunk_ns &&
           payoff->chunk_ns < ALIKE_FACTOR * chunk_ns;
}
