/* Opens and closes a fleet. fleet/state.h lists its parts. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/print.h"
#include "cli/cluster.h"
#include "cli/output.h"
#include "commands/client/fleet/state.h"
#include "commands/client/wakeup.h"

static bool begin (fleet *made)
{
    char why[PX_WHY_SIZE] = "";
    fleet_plan *plan = &made->plan;
    made->lanes[0].in = made;
    made->lanes[0].terms = (fleet_terms){.priority = plan->terms.priority, .once = plan->head.once};
    lanes_add_need (&made->lanes[0].terms, plan->need);
    if (plan->head.has_driver && plan->not_here)
        pxi_format (made->reserve, sizeof made->reserve, "local-%d", (int)getpid ());
    pthread_mutex_init (&made->lock, NULL);
    if (plan->head.is_detached)
        watch_block (
            &made->watch,
            "peer-run: cancelling the job on all hosts; a second signal exits immediately");
    if (!peers_open (made, plan) ||
        (plan->prepare && !plan->prepare (plan->context, made->submitter, plan)))
        return false;
    coordinator_plan answers = {.peer = made->submitter,
                                .finish = results_take_finished,
                                .context = made,
                                .job = plan->exports,
                                .own_peer = made->local_peer ? px_peer_name (made->local_peer)
                                                             : made->reserve,
                                .claims_max = made->local_peer ? fleet_local_slots (plan) : 0,
                                .is_ordered = plan->is_ordered,
                                .is_persistent = plan->head.server != COMMAND_ENDS,
                                .has_driver = plan->head.is_driven,
                                .wake = wakeup_ring};
    notices_subscribe (made, &answers);
    made->has_tickets = !plan->head.is_detached && (plan->exports || !plan->head.server);
    if ((made->has_tickets || plan->head.streams) &&
        !(made->coordinator = coordinator_open (&answers)))
        return output_complain ("threads", strerror (errno));
    plan_complete (made);
    return plan->head.is_detached || lanes_open (made, made->lanes[0].terms, why) == 0 ||
           output_complain ("command", why);
}

fleet *fleet_open (const fleet_plan *plan)
{
    fleet *made = calloc (1, sizeof *made);
    if (!made) {
        output_complain ("hosts", strerror (errno));
        return NULL;
    }
    made->plan = *plan;
    made->plan.key = cluster_key (plan->key, plan->cluster, plan->join);
    made->plan.key = cluster_local_key (made->plan.key, plan->transport, plan->n_local);
    if (!begin (made))
        fleet_close (&made);
    return made;
}

void fleet_close (fleet **of)
{
    fleet *closed = *of;
    if (!closed)
        return;
    *of = NULL;
    fleet_cancel (closed);
    EACH_LANE (at, closed)
        lanes_stop (at);
    coordinator_close (&closed->coordinator);
    closed->has_tickets = false;
    EACH_LANE (at, closed)
        lanes_close (at);
    px_peer_close (&closed->local_peer, 0);
    px_peer_close (&closed->submitter, 0);
    local_end (&closed->local);
    fleet_tell_versions (closed);
    pthread_mutex_destroy (&closed->lock);
    free (closed->heartbeats.bytes);
    free (closed->waiting.bytes);
    free (closed->input.bytes);
    free (closed->collected.bytes);
    free (closed);
}

coordinator *fleet_coordinator (const fleet *of)
{
    return of->coordinator;
}

px_peer *fleet_peer (const fleet *of)
{
    return of->submitter;
}

bool fleet_is_over (const fleet *of)
{
    return of->is_over;
}
