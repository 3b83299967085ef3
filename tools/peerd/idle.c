#include "peerd/idle.h"

#include "cli/say.h"

#define LOOK_NS UINT64_C (500000000)

static struct {
    struct loop *loop; /* NULL = it has ended */
    struct loop_source timer;
    struct background question; /* the main thread must not wait for the peer's loop */
    px_stats stats;
    uint64_t limit_ns, since_ns, n_run;
} idle;

static void ask (void *loop)
{
    px_peer *peer = hold_take (loop);
    idle.stats.size = sizeof idle.stats;
    if (peer)
        px_peer_stats (peer, &idle.stats);
    hold_give (loop);
}

static void answered (void *unused)
{
    const px_stats *stats = &idle.stats;
    if (stats->slots_used || stats->attempts_here || stats->attempts_away || stats->waiting ||
        stats->subtasks_run != idle.n_run)
        idle.since_ns = px_now_ns ();
    idle.n_run = stats->subtasks_run;
    if (!idle.loop || px_now_ns () - idle.since_ns < idle.limit_ns)
        return;
    say_log (NULL, PX_LOG_NOTICE, "peerd", "has been idle for the time of --idle-exit");
    loop_end (idle.loop);
}

static void step (struct loop_source *timer)
{
    timer->due_ns = px_deadline_ns (LOOK_NS);
    if (!idle.question.is_busy)
        background_start (&idle.question, idle.loop);
}

void idle_begin (struct loop *loop, uint64_t limit_ns)
{
    if (!limit_ns)
        return;
    idle.loop = loop;
    idle.limit_ns = limit_ns;
    idle.since_ns = px_now_ns ();
    idle.question = (struct background){.work = ask, .finished = answered, .context = loop};
    idle.timer = (struct loop_source){.fd = -1, .due_ns = px_deadline_ns (LOOK_NS), .step = step};
    loop_add (loop, &idle.timer);
}

void idle_end (struct loop *loop)
{
    idle.loop = NULL;
    loop_remove (loop, &idle.timer);
}
