/* Notices that remote items wait for a flag that a signal handler or another thread has set since the snapshot.
 *
 * Such a flag can be anywhere, among much other memory that changes. So the loop's caller, while it has nothing else to
 * do, tries the oldest remote chunk in a copy of the program (trial.h). If the chunk ends at once there, but not in a
 * copy of the snapshot, a change has made the difference, and the round stops. */
#include "snapshot/round.h"

#include <signal.h>

#include "base/cgroup.h"
#include "base/clock.h"

#define AWAY_MIN_NS PXI_SECOND /* a shorter chunk is simply awaited */
#define GAP_NS (500 * PXI_MS)  /* between two trials */
#define POLL_NS (10 * PXI_MS)
#define LIMIT_MIN_NS (20 * PXI_MS)
#define CONTROL_MIN_NS (300 * PXI_MS)
enum {
    DOUBLINGS_MAX = 7,
    AWAY_PER_LIMIT = 8,
    GAP_PER_FORK = 20,
    CONTROL_RATIO = 8,
    BYTES_PER_NS = 8
};

/* Most trials are short, so that a flag is seen soon. Every second one is longer, for items that test it rarely. */
static uint64_t limit_ns (uint64_t n_trials, uint64_t away_ns)
{
    const uint64_t wanted_ns = LIMIT_MIN_NS
                               << pxi_min ((uint64_t)__builtin_ctzll (n_trials), DOUBLINGS_MAX);
    return pxi_min (pxi_min (wanted_ns, away_ns / AWAY_PER_LIMIT),
                    pxi_memory_left () / BYTES_PER_NS);
}

static void start_trial (pxi_round *round)
{
    pxi_flag_watch *watch = &round->watch;
    const uint64_t away_ns = pxi_round_away_ns (round, &watch->index);
    if (away_ns < AWAY_MIN_NS)
        return;
    const pxi_chunk_units *chunk = &round->chunks.all[watch->index];
    const pxi_trial trial = {chunk->begin, chunk->end, limit_ns (++watch->n_trials, away_ns)};
    watch->child = trial.limit_ns >= POLL_NS ? pxi_trial_start (round->call->loop, trial) : 0;
    watch->began_ns = pxi_clock_ns ();
}

static void compare_with_snapshot (pxi_round *round)
{
    const pxi_flag_watch *watch = &round->watch;
    const pxi_chunk_units *chunk = &round->chunks.all[watch->index];
    const uint64_t took_ns = pxi_clock_ns () - watch->began_ns;
    const pxi_trial control = {chunk->begin, chunk->end,
                               pxi_max (CONTROL_RATIO * took_ns, CONTROL_MIN_NS)};
    if (pxi_snapshot_try (round->snapshot, control) == PXI_TRIAL_TIMED_OUT)
        pxi_round_stop (round, PXI_ROUND_FAILED, "another host",
                        pxi_loop_stop (round->call->loop, chunk, PXI_STOP_FLAG, 0));
}

uint64_t pxi_round_watch_flags (pxi_round *round)
{
    pxi_flag_watch *watch = &round->watch;
    watch->due_ns = watch->due_ns ? watch->due_ns : round->began_ns + AWAY_MIN_NS;
    if (pxi_clock_ns () < watch->due_ns)
        return watch->due_ns;
    if (!watch->child)
        start_trial (round);
    const pxi_trial_state state = pxi_trial_poll (watch->child, false);
    if (state == PXI_TRIAL_ENDED)
        compare_with_snapshot (round);
    watch->child = state == PXI_TRIAL_RUNS ? watch->child : 0;
    return watch->due_ns =
               pxi_clock_ns () +
               (watch->child ? POLL_NS : pxi_max (GAP_NS, GAP_PER_FORK * round->fork_ns));
}

void pxi_round_end_watch (pxi_round *round)
{
    if (round->watch.child)
        kill (round->watch.child, SIGKILL);
    pxi_trial_poll (round->watch.child, true);
}
