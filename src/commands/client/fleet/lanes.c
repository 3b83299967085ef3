/* Finds the lane for a set of terms, and opens or closes lanes as needed. */
#include <string.h>

#include "base/print.h"
#include "commands/client/fleet/state.h"

enum {
    HOMES_MAX = 64, /* so that lanes are left for reruns */
    LANES_KEPT = 8, /* beyond which unused ones are closed, with their workers */
};

void lanes_stop (lane *of)
{
    px_job_cancel (of->job);
    if (of->has_thread)
        pthread_join (of->thread, NULL);
    of->has_thread = false;
}

/* The next lane in this place has the same serial numbers, so no end or ticket may be left. */
void lanes_close (lane *closed)
{
    fleet *of = closed->in;
    const int index = (int)(closed - of->lanes);
    lanes_stop (closed);
    for (uint64_t i = 0; of->has_tickets && of->plan.head.server && i < closed->n_sent; i++)
        coordinator_remove (of->coordinator,
                            (uint64_t)index << COMMAND_LANE_SHIFT | i * COMMAND_BATCH_MAX);
    px_job_free (&closed->job);
    results_drop_lane (of, index);
}

int lanes_open (fleet *of, fleet_terms terms, char *why)
{
    int index = 0, error = 0;
    while (index < LANES_MAX && of->lanes[index].job)
        index++;
    if (index == LANES_MAX)
        return FLEET_FULL;
    lane *made = &of->lanes[index];
    px_job_options options = PX_JOB_OPTIONS_INIT;
    command_plan head = of->plan.head;
    options.talks = 1;
    *made = (lane){.in = of, .terms = terms};
    head.once = terms.once;
    head.has_fallback &= !terms.once;
    head.modes = terms.is_shared ? MODES_SHARED : head.modes;
    head.has_need |= *terms.need != '\0';
    if (terms.has_own_need)
        head.if_different = DIFFERENCE_IGNORED;
    head.isolates &= !terms.is_local; /* a driver asks for that to share files with the command */
    if (terms.is_local && *of->reserve)
        strcpy (head.own_peer, of->reserve);
    if (!of->input.failed)
        memcpy (of->input.bytes, &head, sizeof head);
    *why = '\0';
    px_err err = jobs_submit (made, &options, &of->input, why);
    if (err != PX_OK && !*why)
        pxi_format (why, PX_WHY_SIZE, "%s", px_err_text (err));
    if (err != PX_OK)
        return FLEET_REFUSED;
    of->n_lanes += index == of->n_lanes;
    error = pthread_create (&made->thread, NULL, results_receive, made);
    made->has_thread = !error;
    if (memcmp (&of->orders, &(command_orders){0}, sizeof of->orders))
        requests_send_orders (made);
    if (!error)
        return index;
    lanes_close (made);
    pxi_format (why, PX_WHY_SIZE, "cannot start a thread: %s", strerror (error));
    return FLEET_REFUSED;
}

static bool has_terms (const lane *of, const fleet_terms *terms)
{
    return of->terms.priority == terms->priority && of->terms.once == terms->once &&
           of->terms.is_local == terms->is_local && of->terms.is_isolated == terms->is_isolated &&
           of->terms.is_shared == terms->is_shared && !strcmp (of->terms.need, terms->need);
}

void lanes_add_need (fleet_terms *to, const char *need)
{
    size_t size = strlen (to->need);
    if (need && *need)
        pxi_format (to->need + size, sizeof to->need - size, "%s%s", size ? " " : "", need);
}

/* Close unused lanes, and return true if there is room for another. Those with state go only if they have to. */
static bool make_room (fleet *of, bool (*is_used) (const void *context, int lane),
                       const void *context)
{
    int n = 0;
    EACH_LANE (at, of)
        n++;
    for (int is_urgent = 0; is_urgent < 2; is_urgent++) {
        for (int i = 1; i < of->n_lanes && n >= (is_urgent ? HOMES_MAX : LANES_KEPT); i++) {
            if (of->lanes[i].job && (is_urgent || !of->lanes[i].has_state) &&
                !is_used (context, i)) {
                lanes_close (&of->lanes[i]);
                n--;
            }
        }
    }
    return n < HOMES_MAX;
}

/* A constraint that no host has matched gets a new lane, since hosts may have joined. */
int fleet_home (fleet *of, const driver_request *options, const char *need,
                bool (*is_used) (const void *context, int lane), const void *context,
                char why[PX_WHY_SIZE])
{
    if (!options->flags && !*need)
        return 0;
    fleet_terms terms = of->lanes[0].terms;
    terms.priority = options->flags & DRIVER_HAS_PRIORITY ? options->priority : terms.priority;
    terms.once |= (options->flags & DRIVER_ONCE) != 0;
    terms.is_local = options->flags & DRIVER_LOCAL;
    if (terms.is_local)
        *terms.need = '\0';
    lanes_add_need (&terms, need);
    terms.has_own_need = *need;
    EACH_LANE (at, of) {
        if (has_terms (at, &terms) && !at->is_refused)
            return (int)(at - of->lanes);
    }
    if (terms.is_local && !of->local_peer && !peers_open_reserve (of)) {
        pxi_format (why, PX_WHY_SIZE, "cannot start a peer on this host to run the command");
        return FLEET_REFUSED;
    }
    return make_room (of, is_used, context) ? lanes_open (of, terms, why) : FLEET_FULL;
}

static int find_lane (fleet *of, const fleet_terms *terms)
{
    char why[PX_WHY_SIZE];
    EACH_LANE (at, of) {
        if (has_terms (at, terms))
            return at->is_over ? 0 : (int)(at - of->lanes);
    }
    int index = lanes_open (of, *terms, why);
    return index < 0 ? 0 : index;
}

int fleet_lane (fleet *of, int home, const char *need)
{
    fleet_terms terms = of->lanes[home].terms;
    if (!need && (!of->local_peer || of->plan.not_here || of->plan.head.isolates || terms.is_local))
        return 0;
    terms.is_local |= !need;
    lanes_add_need (&terms, need);
    return find_lane (of, &terms);
}

int fleet_isolated_lane (fleet *of, int home)
{
    fleet_terms terms = of->lanes[home].terms;
    if (!of->local_peer || of->plan.not_here || !of->plan.head.isolates || terms.is_local)
        return 0;
    terms.is_isolated = true;
    return find_lane (of, &terms);
}

int fleet_shared_lane (fleet *of, int home)
{
    fleet_terms terms = of->lanes[home].terms;
    terms.is_shared = true;
    return find_lane (of, &terms);
}

const fleet_terms *fleet_terms_of (const fleet *of, int index)
{
    return &of->lanes[index].terms;
}

bool fleet_has_lane (fleet *of, int index)
{
    return index < of->n_lanes && of->lanes[index].job && !of->lanes[index].is_over;
}

bool fleet_is_local_lane (const fleet *of, int index)
{
    return of->lanes[index].terms.is_local;
}
