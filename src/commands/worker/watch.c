/* A waiting attempt has two periodic duties: heartbeats, and sending its live output. The attempt whose
 * timer expires performs them for all waiting attempts of its run, with one question each.
 *
 * A new attempt has its own timer, so short commands never wake each other. After its first tick, it relies on the
 * timer of the leader, or becomes the leader. A leader that has other work appoints a follower. */
#include "commands/worker/watch.h"

#include <stdlib.h>
#include <string.h>

#include <peerexec/ask.h>

#include "commands/protocol/detached.h"
#include "commands/worker/attempt.h"
#include "commands/worker/setup.h"

enum {
    BEATS_PER_VALIDATION = 2,
    PATHS_PER_BEAT = 4096, /* a larger read set waits longer, or its cost would be quadratic */
    /* A read set is deferred if the heartbeat has so many bytes for each beat that the set has waited. */
    DEFERRAL_BYTES = 64 << 10,
};
#define OUTPUT_POLL_NS (50 * PXI_MS)
#define QUIET_POLL_NS (250 * PXI_MS) /* for a command that has printed nothing for QUIET_NS */
#define QUIET_NS (500 * PXI_MS)

/* The lock protects these, and the `watch` and the virtual root of each attempt on the list. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pxi_list waiting = {&waiting, &waiting};
static work *leader;

static bool is_same_run (const work *a, const work *b)
{
    return a->plan->nonce == b->plan->nonce && a->plan->streams == b->plan->streams &&
           a->watch.beats == b->watch.beats;
}

static uint64_t due_ns (const work *of)
{
    uint64_t period_ns =
        of->watch.tick_ns - of->watch.printed_ns < QUIET_NS ? OUTPUT_POLL_NS : QUIET_POLL_NS;
    return pxi_min (of->plan->streams ? of->watch.tick_ns + period_ns : UINT64_MAX,
                    of->watch.beats ? of->watch.beat_ns + QUESTION_ALIVE_NS : UINT64_MAX);
}

/* ---- the duties, with the lock held ----------------------------------------------------------- */

/* Releases the lock while it asks. */
static void send_output (work *by, uint64_t now_ns)
{
    text question = {0};
    preview_sender *sender = &by->setup->previews;
    if (!preview_may_send (sender, now_ns))
        return;
    PXI_LIST_EACH_OF (work, one, watch.in_waiting, &waiting) {
        if (is_same_run (one, by) &&
            preview_add (sender, &one->watch.preview, one->watch.running, &question))
            one->watch.printed_ns = now_ns;
    }
    if (!question.size && !question.failed)
        return;
    sender->is_sending = true;
    pthread_mutex_unlock (&lock);
    const void *reply;
    const bool has_arrived =
        !question.failed &&
        px_task_ask (by->task, question.bytes, question.size, &reply, &(size_t){0}) == PX_OK;
    free (question.bytes);
    pthread_mutex_lock (&lock);
    preview_note_sent (sender, has_arrived, now_ns, pxi_clock_ns ());
}

/* Now and then the submitter validates the read set, so that a command sees changes, or stops early if it is bound to
 * conflict. */
static void add_heartbeat (work *of, text *to)
{
    text one = {0};
    attempt_begin_question (of, QUESTION_ALIVE, &one);
    uint64_t age = ++of->watch.n_beats - of->watch.validated_beat;
    if (of->root && age >= BEATS_PER_VALIDATION + vroot_count_paths (of->root) / PATHS_PER_BEAT &&
        to->size < age * DEFERRAL_BYTES) {
        vroot_add_reads (of->root, &one);
        of->watch.validated_beat = of->watch.n_beats;
    }
    if (!one.failed)
        block_add (to, one.bytes, one.size);
    free (one.bytes);
}

/* Releases the lock while it asks. */
static void beat (work *by, uint64_t now_ns)
{
    text beats = {0};
    record_reader reply;
    PXI_LIST_EACH_OF (work, one, watch.in_waiting, &waiting) {
        if (is_same_run (one, by)) {
            add_heartbeat (one, &beats);
            one->watch.beat_ns = now_ns;
        }
    }
    pthread_mutex_unlock (&lock);
    attempt_send_heartbeats (by, &beats, &reply);
    free (beats.bytes);
    pthread_mutex_lock (&lock);
    for (record check; record_next (&reply, &check);) {
        work *one = PXI_LIST_FIND (work, at, watch.in_waiting, &waiting,
                                   at->attempt == check.offset && at->root);
        if (one && vroot_take_check (one->root, &check))
            px_task_wake (one->task);
    }
}

static void tick (work *by, uint64_t now_ns)
{
    bool beats = false;
    PXI_LIST_EACH_OF (work, one, watch.in_waiting, &waiting) {
        if (!is_same_run (one, by))
            continue;
        one->watch.tick_ns = now_ns;
        one->watch.has_ticked = true;
        beats |= one->watch.beats && now_ns >= one->watch.beat_ns + QUESTION_ALIVE_NS;
    }
    if (by->plan->streams)
        send_output (by, now_ns);
    if (beats)
        beat (by, now_ns);
}

/* ---- the timer, with the lock held ------------------------------------------------------------ */

static void resign (const work *of)
{
    if (leader != of)
        return;
    leader = NULL;
    PXI_LIST_EACH_OF (work, one, watch.in_waiting, &waiting) {
        if (one != of && one->watch.follows && (!leader || due_ns (one) < due_ns (leader)))
            leader = one;
    }
    if (leader)
        px_task_wake (leader->task);
}

/* Join the list, and return when this attempt's own timer expires. A cancelled task can neither ask nor be woken. */
static uint64_t enter (work *of)
{
    uint64_t now_ns = pxi_clock_ns ();
    if (!of->watch.tick_ns)
        of->watch.tick_ns = of->watch.beat_ns = of->watch.printed_ns = now_ns;
    if (of->err)
        resign (of);
    of->watch.beats = attempt_has_heartbeats (of);
    of->watch.follows = false;
    pxi_list_add_last (&waiting, &of->watch.in_waiting);
    if (of->watch.is_cancelled)
        return UINT64_MAX;
    if (now_ns >= due_ns (of))
        tick (of, now_ns);
    if (of->watch.has_ticked && !of->err) {
        leader = leader ? leader : of;
        of->watch.follows =
            leader != of && is_same_run (leader, of) && due_ns (leader) <= due_ns (of);
    }
    return of->watch.follows ? UINT64_MAX : due_ns (of);
}

/* ---- without the lock ------------------------------------------------------------------------- */

bool watch_poll (work *of, struct pollfd *fds, nfds_t n, uint64_t until_ns)
{
    struct pollfd all[VROOT_FDS + 4 + DRAIN_PIPES], *pipes = all + VROOT_FDS + n;
    const int n_pipes = of->drain ? of->drain->n : 0;
    const nfds_t n_all = VROOT_FDS + n + (nfds_t)n_pipes;
    bool is_ready = false;
    for (int i = 0; i < n_pipes; i++)
        pipes[i] = (struct pollfd){.fd = of->drain->from[i], .events = POLLIN};
    vroot_list_fds (of->root, all);
    if (of->copy) /* then there is no virtual root */
        all[0] = copy_pollfd (of->copy);
    for (nfds_t i = 0; i < n; i++)
        all[VROOT_FDS + i] = (struct pollfd){.fd = fds[i].fd, .events = fds[i].events};
    pthread_mutex_lock (&lock);
    until_ns = pxi_min (until_ns, enter (of));
    until_ns = pxi_min (until_ns, vroot_due_ns (of->root));
    pthread_mutex_unlock (&lock);
    if (of->watch.is_cancelled)
        pxi_poll_until (all, n_all, until_ns);
    else if (wait_poll (of->task, all, n_all, until_ns) == PX_ECANCELLED)
        of->watch.is_cancelled = true;
    for (nfds_t i = 0; i < n; i++)
        is_ready |= (fds[i].revents = all[VROOT_FDS + i].revents) != 0;
    pthread_mutex_lock (&lock);
    pxi_list_remove (&of->watch.in_waiting);
    if (is_ready || all[0].revents || all[1].revents || of->watch.is_cancelled)
        resign (of);
    pthread_mutex_unlock (&lock);
    for (int i = 0; i < n_pipes; i++) {
        if (pipes[i].revents)
            drain_read_one (of->drain, i);
    }
    if (of->copy)
        copy_serve (of->copy, all);
    vroot_serve (of->root, all);
    vroot_tend (of->root);
    return is_ready;
}

void watch_resign (work *of)
{
    if (!of->watch.has_ticked)
        return;
    pthread_mutex_lock (&lock);
    resign (of);
    pthread_mutex_unlock (&lock);
}
