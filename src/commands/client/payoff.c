#include "commands/client/payoff.h"

#include "base/number.h"

enum {
    LAST = 8,      /* commands that count for the means */
    TRY_PART = 32, /* of the time, which commands may take that are sent only to measure again */
    ASSUMED_NS_PER_MB = 10000000, /* Gigabit Ethernet */
    LEAST_NS_PER_MB = 2000000,    /* the submitter's CPU time: read, encrypt, send */
};
#define PATIENCE_NS                                                                                \
    UINT64_C (1000000000) /* for the first local command, while other hosts stay idle */

static uint64_t mean_with (uint64_t mean, uint64_t value, uint64_t n)
{
    n = pxi_min (n, LAST);
    return (mean * (n - 1) + value) / n;
}

uint64_t payoff_until_ns (const payoff *of)
{
    uint64_t wait_ns = of->n_local       ? of->move_ns
                       : of->has_startup ? PATIENCE_NS
                                         : pxi_min (of->move_ns, PATIENCE_NS);
    return of->move_ns ? of->ended_ns + wait_ns : 0;
}

/* Until a remote command has ended, the output is assumed to be as large as the input. */
bool payoff_keeps (payoff *by, uint64_t input_bytes, uint64_t now_ns)
{
    uint64_t bytes = input_bytes + (by->n_remote ? by->output_bytes : input_bytes);
    uint64_t move_ns = bytes / 1000 * (by->ns_per_mb ? by->ns_per_mb : ASSUMED_NS_PER_MB) / 1000;
    if (bytes < PAYOFF_LARGE || move_ns <= by->local_ns) {
        by->move_ns = 0;
        return false;
    }
    if (!by->move_ns)
        by->keeps_ns = by->ended_ns = now_ns;
    by->move_ns = move_ns;
    if (now_ns >= payoff_until_ns (by))
        return false; /* those that run here take longer than expected */
    if (now_ns - by->keeps_ns >= TRY_PART * move_ns) {
        by->keeps_ns = now_ns;
        return false;
    }
    by->n_kept += by->n_local > 0;
    return true;
}

void payoff_ran_here (payoff *of, uint32_t slot, uint64_t run_ns, uint64_t now_ns)
{
    const uint64_t bit = UINT64_C (1) << slot % 64;
    uint64_t *word = &of->started[slot % PAYOFF_SLOTS / 64];
    if (of->has_startup && !(*word & bit))
        *word |= bit;
    else
        of->local_ns = mean_with (of->local_ns, run_ns, ++of->n_local);
    of->ended_ns = now_ns;
}

/* A remote command fetches its input while it runs. Others also fetch programs, or are longer than those here, so the
 * fastest one counts. */
void payoff_ran_there (payoff *of, uint64_t run_ns, uint64_t input_bytes, uint64_t output_bytes,
                       uint32_t n_sharing)
{
    of->output_bytes = mean_with (of->output_bytes, output_bytes, ++of->n_remote);
    if (input_bytes < PAYOFF_LARGE || !of->n_local)
        return;
    uint64_t ns_per_mb =
        pxi_above (run_ns, of->local_ns) / pxi_max (n_sharing, 1) * 1000 / (input_bytes / 1000);
    ns_per_mb = pxi_max (ns_per_mb, LEAST_NS_PER_MB);
    of->ns_per_mb = of->ns_per_mb ? pxi_min (of->ns_per_mb, ns_per_mb) : ns_per_mb;
}
