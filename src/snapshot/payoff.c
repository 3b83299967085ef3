/* A snapshot costs the submitter CPU time whether or not a remote host then helps, and so do the pages that workers
 * fetch. The first cost is measured, and the second has a budget, so that both stay a small part of the loop. A loop
 * that is slower with the cluster all the same stays local for longer and longer times. */
#include "snapshot/payoff.h"

#define FIXED_NS 5e5
#define FORK_NS_PER_BYTE 0.015 /* until it is measured */
#define INNER_FIXED_NS 2e6     /* to start a sandbox */
#define INNER_NS_PER_BYTE 0.8
#define LOSS_RATIO 1.07
#define GAIN_RATIO 0.85
#define SLOWED_RATIO_MAX 2.5 /* by which serving workers can slow down local items */
#define PLAIN_NS 2e4         /* sharing a loop costs a few microseconds */
#define BUSY_PLAIN_NS 1e6
#define UNEVEN_NS 5e8 /* a branch of this length costs about 1 % if it finds no slot */
/* Parts of the CPU time that sending may take: of all time, of a branch's expected work, and of workers' work. */
#define STEADY_PART 0.01
#define ADVANCE_PART 0.03
#define EARNED_PART 0.75
/* A worker earns nothing before it has the pages of a whole chunk, so a short branch may risk a larger part. */
#define SHORT_ADVANCE_PART 0.3
#define SHORT_ADVANCE_NS 5e7
#define EARLIER_PART 0.25 /* of what workers have done in the loop's previous branch */
#define SAVED_MAX_NS 5e7  /* of the budget from idle times, which say nothing about the next loop */

enum {
    FORK_FACTOR = 3, /* page tables are copied, listed and freed */
    /* Loop time for each unit of a snapshot's cost. They differ, so that noise does not change the decision. */
    START_FACTOR = 20,
    KEEP_FACTOR = 10,
    GAINED_FACTOR = 3,
    COPY_FACTOR = 10, /* the same for copying thread-local variables */
    FADING_FACTOR = 2000,
    LOSSES_MIN = 3, /* the first branches fill the caches of workers */
    REST_FACTOR = 16,
    DOUBLINGS_MAX = 6,
    RECURSION_SLACK = 4, /* chunks for each slot, since subtrees differ */
    UNTIMED_DEPTHS = 4,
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

/* ---- costs ------------------------------------------------------------------------------------ */

double pxi_payoff_first_snapshot_ns (double resident_bytes)
{
    return pxi_payoff_snapshot_ns (0, resident_bytes * FORK_NS_PER_BYTE);
}

double pxi_payoff_snapshot_ns (double before_ns, double fork_ns)
{
    const double now_ns = FIXED_NS + FORK_FACTOR * fork_ns;
    return before_ns > 0 ? least (now_ns, (3 * before_ns + now_ns) / 4) : now_ns;
}

/* Only the fork stops all threads. The snapshot's child does the rest on one CPU. */
double pxi_payoff_delay_ns (double snapshot_ns, uint32_t n_processors)
{
    return snapshot_ns * (1 + (FORK_FACTOR - 1) / most (n_processors, 1)) / FORK_FACTOR;
}

/* Only a snapshot measures the cost, which falls if the program frees memory. */
double pxi_payoff_faded_ns (double before_ns, double loop_ns)
{
    return most (before_ns - loop_ns / FADING_FACTOR, 0);
}

double pxi_payoff_inner_snapshot_ns (double changed_bytes)
{
    return INNER_FIXED_NS + changed_bytes * INNER_NS_PER_BYTE;
}

bool pxi_payoff_pays (const pxi_payoff *payoff, double left_ns, double snapshot_ns)
{
    const int factor = payoff->has_gained   ? GAINED_FACTOR
                       : payoff->is_sending ? KEEP_FACTOR
                                            : START_FACTOR;
    return left_ns >= PXI_PAYOFF_MIN_NS && left_ns >= payoff->rest_ns &&
           left_ns >= factor * snapshot_ns;
}

void pxi_payoff_sent (pxi_payoff *payoff, double alone_ns, double took_ns)
{
    const unsigned n_losses = took_ns > LOSS_RATIO * alone_ns ? payoff->n_losses + 1 : 0;
    *payoff = (pxi_payoff){.is_sending = true,
                           .has_gained = took_ns < GAIN_RATIO * alone_ns ||
                                         (payoff->has_gained && n_losses < LOSSES_MIN),
                           .n_losses = n_losses};
    if (payoff->n_losses >= LOSSES_MIN)
        payoff->rest_ns =
            took_ns * (REST_FACTOR << pxi_min (payoff->n_losses - LOSSES_MIN, DOUBLINGS_MAX));
}

void pxi_payoff_stayed (pxi_payoff *payoff, double loop_ns)
{
    payoff->is_sending = false;
    payoff->rest_ns = most (payoff->rest_ns - loop_ns, 0);
}

/* If the items have really become slower, the loop stays local for a while, and is measured again. */
double pxi_payoff_alone_ns (double branch_ns, double earlier_ns)
{
    return branch_ns < SLOWED_RATIO_MAX * earlier_ns ? least (branch_ns, earlier_ns) : branch_ns;
}

/* The budget pays for all sending. So the process's idle CPU time counts twice, to return what sending has used of
 * it. */
double pxi_payoff_refill (double budget_ns, uint32_t n_processors, double passed_ns, double used_ns)
{
    const double all_ns = passed_ns * n_processors;
    const double idle_ns = all_ns - used_ns > passed_ns / 2 ? all_ns - used_ns : 0;
    return most (budget_ns, least (budget_ns + STEADY_PART * all_ns + 2 * idle_ns, SAVED_MAX_NS));
}

double pxi_payoff_advance_ns (double work_ns, double snapshot_ns, double earlier_remote_ns)
{
    const double risked_ns =
        most (ADVANCE_PART * work_ns, least (SHORT_ADVANCE_PART * work_ns, SHORT_ADVANCE_NS));
    return most (risked_ns - snapshot_ns, 0) + EARLIER_PART * least (earlier_remote_ns, work_ns);
}

/* A debt could keep pages from workers for ever, and the earnings of one loop could slow down another. */
double pxi_payoff_opening_ns (double budget_ns, double advance_ns, bool is_only_branch)
{
    return most (is_only_branch ? least (budget_ns, PXI_PAYOFF_FIRST_BUDGET_NS) : budget_ns,
                 advance_ns);
}

double pxi_payoff_earned_ns (double work_ns)
{
    return EARNED_PART * work_ns;
}

/* ---- calls ------------------------------------------------------------------------------------ */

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
                        double snapshot_ns)
{
    return is_unknown (of) ? of->n_left < FEW_PER_SLOT * cluster_slots
                           : pxi_payoff_pays (payoff, left_ns (of), snapshot_ns);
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

/* A plain loop measures nothing, so one interrupted measurement must not make a loop plain. */
uint64_t pxi_payoff_locals_ns (uint64_t before_ns, uint64_t took_ns, uint64_t size_bytes)
{
    return pxi_min (took_ns, 2 * before_ns + size_bytes);
}

bool pxi_payoff_is_plain (double loop_ns, double locals_ns, bool has_idle_threads)
{
    return loop_ns > 0 &&
           loop_ns < (has_idle_threads ? PLAIN_NS : BUSY_PLAIN_NS) + COPY_FACTOR * locals_ns;
}

/* Without any estimate, a deep recursion of tiny items would take a snapshot at each level. */
bool pxi_payoff_may_nest (const pxi_outlook *of, double outer_ns, uint32_t depth)
{
    return !is_unknown (of) ||
           (outer_ns > 0 ? outer_ns >= START_FACTOR * INNER_FIXED_NS : depth < UNTIMED_DEPTHS);
}

/* Nobody knows how many siblings have ended, so a long loop lets its probes find out. */
bool pxi_payoff_has_idle_slots (const pxi_outlook *of, double share, double n_siblings,
                                bool is_recursive)
{
    return share > 1 &&
           (share * (is_recursive ? RECURSION_SLACK : 1) > n_siblings || left_ns (of) >= UNEVEN_NS);
}

bool pxi_payoff_is_brief (double work_ns)
{
    return work_ns >= PLAIN_NS && work_ns < START_FACTOR * INNER_FIXED_NS;
}

/* A worker needs the time of a whole chunk. The running chunks are half done on average. */
bool pxi_payoff_keeps_tail (uint64_t n_waiting, uint32_t n_running, uint32_t slots, double brief_ns,
                            double elapsed_ns)
{
    return 2 * brief_ns > elapsed_ns * slots && 2 * n_waiting + n_running < 2 * (uint64_t)slots;
}

pxi_stay_cause pxi_payoff_stay_cause (const pxi_payoff *payoff, uint64_t n_units, uint32_t slots,
                                      double loop_ns, double snapshot_ns)
{
    if (n_units <= slots)
        return PXI_STAY_FEW;
    if (payoff->rest_ns > 0)
        return PXI_STAY_SLOWER;
    return pxi_payoff_pays (payoff, loop_ns, snapshot_ns) ? PXI_STAY_LATE : PXI_STAY_SHORT;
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

/* Chunks that are much shorter than a worker's wait for pages balance little, and the submitter pays for each one.
 * Workers that cannot help each other need more chunks, by which their ranges adapt. The grain only doubles, so that
 * the ranges keep their bounds. */
uint64_t pxi_payoff_coarsen (uint64_t grain, uint64_t n_units, double unit_bytes,
                             uint64_t cluster_slots, double move_cost, double start_cost)
{
    const double most_part = 1 / (CHUNKS_PER_SLOT_MIN * (double)cluster_slots);
    const double limit =
        (double)n_units * least (most (move_cost, start_cost / 2),
                                 2 * move_cost > most_part ? most_part / 2 : most_part);
    while (2 * (double)grain <= limit && 2 * (double)grain * unit_bytes <= CHUNK_BYTES_MAX)
        grain *= 2;
    return grain;
}

/* Only a guess or an option leads to subtasks below CHUNK_MIN_NS, so their estimate is worth little. */
bool pxi_payoff_is_like_last (double last_ns, double chunk_ns)
{
    return 2 * chunk_ns >= CHUNK_MIN_NS && chunk_ns < ALIKE_FACTOR * last_ns &&
           last_ns < ALIKE_FACTOR * chunk_ns;
}
