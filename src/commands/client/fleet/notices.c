/* Prints or queues the coordinator's news about running attempts. The callbacks run on its threads. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/print.h"
#include "cli/output.h"
#include "commands/client/fleet/state.h"

enum { HEARTBEATS_MAX = 1 << 16 };

static void tell_resumed (void *context, uint64_t number, const char *peer, const char *before)
{
    const fleet *of = context;
    output_tell ("peer-run: %s %" PRIu64
                 " restarts on %s, with the --live files that it had sent back from %s\n",
                 of->plan.head.server ? "task" : "command", number,
                 fleet_is_here (of, peer) ? "this host" : peer, before);
}

/* If the main thread is blocked for long, further heartbeats are dropped. */
static void queue_heartbeat (fleet *of, fleet_heartbeat beat, const char *peer)
{
    beat.heard_ns = px_now_ns ();
    pxi_format (beat.peer, sizeof beat.peer, "%s", peer);
    pthread_mutex_lock (&of->lock);
    if (beat.is_claim || of->heartbeats.size < HEARTBEATS_MAX * sizeof beat)
        text_add (&of->heartbeats, (const char *)&beat, sizeof beat);
    pthread_mutex_unlock (&of->lock);
}

static void add_heartbeat (void *context, const question_head *head, const char *peer)
{
    const fleet_heartbeat beat = {head->serial, head->attempt, head->running,
                                  .run_ns = head->run_ns};
    queue_heartbeat (context, beat, peer);
}

static void tell_system (void *context, system_notice kind, const char *peer, const char *about)
{
    char line[PX_WHY_SIZE];
    fleet *of = context;
    pthread_mutex_lock (&of->lock); /* no other host gets /etc before the line is printed */
    if (system_explain (&of->news, kind, peer, about, line))
        output_tell ("peer-run: %s\n", line);
    pthread_mutex_unlock (&of->lock);
}

static void add_claim (void *context, uint64_t serial, uint64_t attempt, const char *peer,
                       const px_reason *no_root)
{
    fleet *of = context;
    if (no_root->code == PXI_WHY_LACKS_ROOT && !atomic_exchange (&of->has_announced, true))
        output_tell ("peer-run: warning: %s shares your directory but cannot use FUSE, so %s run "
                     "in place there: they write directly to your files, and the writes of a "
                     "failed run are not undone; to fix this on that host, %s\n",
                     peer, of->plan.head.server ? "tasks" : "commands", no_root->detail);
    queue_heartbeat (of, (fleet_heartbeat){.serial = serial, .attempt = attempt, .is_claim = true},
                     peer);
}

void notices_subscribe (const fleet *of, coordinator_plan *to)
{
    to->note_resumed = fleet_has_live_files (&of->plan) ? tell_resumed : NULL;
    to->note_heartbeat = add_heartbeat;
    to->note_claim = add_claim;
    to->note_system = tell_system;
}

text fleet_take_heartbeats (fleet *of)
{
    pthread_mutex_lock (&of->lock);
    const text taken = of->heartbeats;
    of->heartbeats = (text){0};
    pthread_mutex_unlock (&of->lock);
    return taken;
}

bool fleet_tell_versions (fleet *of)
{
    text line = {0};
    pthread_mutex_lock (&of->lock);
    system_explain_versions (&of->news, &line);
    pthread_mutex_unlock (&of->lock);
    if (line.size)
        output_tell ("peer-run: %s\n", line.bytes);
    free (line.bytes);
    return line.size;
}
