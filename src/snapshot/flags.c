/* Notices that remote items wait for a flag that a signal handler or another thread has set since the snapshot.
 *
 * Such a flag can be anywhere, among much other memory that changes. So the loop's caller, while it has nothing else to
 * do, tries the oldest remote chunk in a copy of the program (trial.h). If the chunk ends there, but not in a
 * copy of the snapshot, a change has made the difference, and the round stops. */
#include "snapshot/round.h"

#include <signal.h>

#include "base/cgroup.h"
#include "base/clock.h"

#define AWAY_MIN_NS PXI_SECOND /* a shorter chunk is simply awaited */
#define GAP_NS (500 * PXI_MS)  /* between two short trials */
#define POLL_NS (20 * PXI_MS)
#define SHORT_NS (40 * PXI_MS)
#define LONG_NS (16 * PXI_SECOND) /* beyond this, long trials grow more slowly than the wait */
#define CONTROL_MIN_NS (300 * PXI_MS)
enum { GAP_PER_FORK = 20, CONTROL_RATIO = 2, BYTES_PER_NS = 8 };

static void start (pxi_round *round, pxi_chunk_trial *trial, size_t index, uint64_t limit_ns)
{
    const pxi_chunk_units *chunk = &round->chunks.all[index];
    const pxi_trial units = {chunk->begin, chunk->end,
                             pxi_min (limit_ns, pxi_memory_left () / BYTES_PER_NS)};
    trial->index = index;
    trial->child = units.limit_ns >= POLL_NS ? pxi_trial_start (round->call->loop, units) : 0;
    trial->began_ns = pxi_clock_ns ();
}

/* Short trials see a flag soon. A long one is for items that compute before they test it. It starts whenever the wait
 * has doubled, and covers a local chunk once the remote one has taken twice as long. */
static void start_trials (pxi_round *round)
{
    pxi_flag_watch *watch = &round->watch;
    size_t index = 0;
    const uint64_t away_ns = pxi_round_away_ns (round, &index);
    const uint64_t local_ns = round->local_ns / pxi_max (round->n_local, 1) * round->grain;
    watch->due_ns = pxi_clock_ns () + pxi_max (GAP_NS, GAP_PER_FORK * round->fork_ns);
    if (away_ns < AWAY_MIN_NS)
        return;
    if (!watch->brief.child)
        start (round, &watch->brief, index, SHORT_NS);
    const bool is_late = local_ns && away_ns >= 2 * local_ns && watch->long_away_ns < 2 * local_ns;
    if (watch->thorough.child || (away_ns < 2 * watch->long_away_ns && !is_late))
        return;
    watch->long_away_ns = away_ns;
    start (round, &watch->thorough, index,
           pxi_max (pxi_min (away_ns / 4, LONG_NS + away_ns / 16),
                    away_ns >= 2 * local_ns ? local_ns * 3 / 2 : 0));
}

/* Start the same trial in the snapshot if this one has ended. */
static void poll_trial (pxi_round *round, pxi_chunk_trial *trial)
{
    pxi_flag_watch *watch = &round->watch;
    const pxi_trial_state state = pxi_trial_poll (trial->child, false);
    trial->child = state == PXI_TRIAL_RUNS ? trial->child : 0;
    if (state != PXI_TRIAL_ENDED || watch->compared)
        return;
    const pxi_chunk_units *chunk = &round->chunks.all[trial->index];
    const uint64_t limit_ns = CONTROL_RATIO * (pxi_clock_ns () - trial->began_ns) + CONTROL_MIN_NS;
    watch->compared = chunk;
    pxi_snapshot_try (round->snapshot, (pxi_trial){chunk->begin, chunk->end, limit_ns});
}

static void poll_snapshot (pxi_round *round)
{
    pxi_flag_watch *watch = &round->watch;
    const pxi_trial_state state = pxi_snapshot_try (round->snapshot, (pxi_trial){0});
    if (state == PXI_TRIAL_TIMED_OUT)
        pxi_round_stop (round, PXI_ROUND_FAILED, "another host",
                        pxi_loop_stop (round->call->loop, watch->compared, PXI_STOP_FLAG, 0));
    watch->compared = state == PXI_TRIAL_RUNS ? watch->compared : NULL;
}

uint64_t pxi_round_watch_flags (pxi_round *round)
{
    pxi_flag_watch *watch = &round->watch;
    watch->due_ns = watch->due_ns ? watch->due_ns : round->began_ns + AWAY_MIN_NS;
    poll_trial (round, &watch->brief);
    poll_trial (round, &watch->thorough);
    if (watch->compared)
        poll_snapshot (round);
    else if (pxi_clock_ns () >= watch->due_ns)
        start_trials (round);
    return watch->brief.child || watch->thorough.child || watch->compared
               ? pxi_clock_ns () + POLL_NS
               : watch->due_ns;
}

static void end_trial (const pxi_chunk_trial *trial)
{
    if (trial->child)
        kill (trial->child, SIGKILL);
    pxi_trial_poll (trial->child, true);
}

/* A trial in the snapshot ends with that. */
void pxi_round_end_watch (pxi_round *round)
{
    end_trial (&round->watch.brief);
    end_trial (&round->watch.thorough);
}
