/* A pause is useless if the workers wait for a link, or are lost. So the part of the pauses that serving has not used
 * is limited to a small part of the loop. A host with a CPU quota, or with other programs, never gets a whole CPU for
 * each slot, so a pause is compared with what the process gets while all slots run. */
#include "snapshot/yield.h"

#include "base/number.h"

#define PAUSE_MIN_NS UINT64_C (2000000)
#define PAUSE_MAX_NS UINT64_C (50000000)
enum {
    LOST_PART = 32,
    WAITING_MIN = 2,
    SLEEPING_PART = 64, /* of a CPU; items that use less leave it to others anyway */
};

static void count (pxi_yield *yield, const pxi_yield_facts *facts)
{
    const uint64_t passed_ns = facts->now_ns - yield->last.now_ns;
    const uint64_t used_ns = pxi_above (facts->cpu_ns, yield->last.cpu_ns);
    if (yield->until_ns) {
        /* Without questions, other threads of the program have used the CPU. */
        const double used =
            facts->n_turns == yield->last.n_turns
                ? 0
                : (double)used_ns * (double)yield->run_ns / (double)yield->run_cpu_ns;
        const double lost_ns = yield->lost_ns + ((double)passed_ns - used) * facts->slots;
        yield->lost_ns = lost_ns > 0 ? lost_ns : 0;
    } else if (yield->last.now_ns) {
        yield->n_runs++;
        yield->run_ns += passed_ns;
        yield->run_cpu_ns += used_ns;
    }
}

/* In a time step, all workers ask at once, and the first local chunk would delay each of them. */
pxi_yield pxi_yield_after (const pxi_yield *last)
{
    if (!last->has_had_queue)
        return (pxi_yield){0};
    return (pxi_yield){.n_runs = last->n_runs / 2,
                       .run_ns = last->run_ns / 2,
                       .run_cpu_ns = last->run_cpu_ns / 2,
                       .expects_queue = true};
}

static bool are_waiting (pxi_yield *yield, const pxi_yield_facts *facts)
{
    const uint64_t n_turns = yield->last.now_ns ? facts->n_turns - yield->last.n_turns : 0;
    yield->has_had_queue |= facts->has_queue;
    yield->expects_queue &= n_turns < WAITING_MIN && yield->lost_ns * LOST_PART < facts->work_ns;
    return yield->expects_queue || facts->has_queue || facts->n_stalled >= WAITING_MIN ||
           n_turns >= WAITING_MIN;
}

/* A pause lasts about as long as the time between two chunks, so that both see the same number of questions. */
uint64_t pxi_yield_until_ns (pxi_yield *yield, const pxi_yield_facts *facts)
{
    if (facts->now_ns < yield->until_ns)
        return yield->until_ns;
    count (yield, facts);
    const bool pauses = are_waiting (yield, facts) &&
                        yield->run_cpu_ns > yield->run_ns / SLEEPING_PART &&
                        yield->lost_ns * LOST_PART < facts->work_ns + 2 * facts->remote_ns;
    const uint64_t length_ns = yield->run_ns / pxi_max (yield->n_runs, 1);
    yield->last = *facts;
    yield->until_ns =
        pauses ? facts->now_ns + pxi_min (pxi_max (length_ns, PAUSE_MIN_NS), PAUSE_MAX_NS) : 0;
    return yield->until_ns;
}
