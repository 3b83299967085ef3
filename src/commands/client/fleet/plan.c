/* Completes the command_plan from the options and from the hosts that were found. */
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/utsname.h>

#include "base/capacity.h"
#include "base/clock.h"
#include "base/print.h"
#include "commands/client/fleet/state.h"
#include "commands/policy/modes.h"

/* Peers that the user has started for this run, or names by addresses of loopback, may stand in for other hosts. */
static bool has_stand_ins (const fleet_plan *plan)
{
    bool stand_in = plan->n_local || plan->join;
    for (const char *const *address = plan->join; address && *address; address++) {
        const char *host = strstr (*address, "://") ? strstr (*address, "://") + 3 : *address;
        stand_in = stand_in && (!strncmp (host, "127.", 4) || !strncmp (host, "localhost", 9) ||
                                !strncmp (host, "[::1]", 5) || !strncmp (*address, "ipc:", 4));
    }
    return stand_in;
}

/* The slots of this process are those of this host, so its peerd runs no commands, unless only that may match --need. 
 * Stand-ins count as long as there are no other hosts. */
static bool spares_host (fleet *of, const fleet_plan *plan)
{
    return !plan->has_only_listed && (plan->not_here || (of->local_peer && !plan->need)) &&
           (!has_stand_ins (plan) || hosts_know_other (of));
}

/* With --spool, the packets name the files that a task needs. */
static uint32_t modes_of (const fleet_plan *plan, bool has_spool)
{
    if (plan->lends)
        return MODES_ROOT;
    return modes_allow ((mode_options){.copies = plan->copies,
                                       .is_bound = plan->not_here || plan->need ||
                                                   plan->head.is_detached || has_spool,
                                       .is_managed = plan->is_managed,
                                       .has_live = fleet_has_live_files (plan)});
}

/* The constraint that --memory adds comes after any that the user has typed. */
static system_difference choose_difference (const fleet *of, const fleet_plan *plan)
{
    const bool has_typed_need = plan->need && (!plan->head.memory || strchr (plan->need, ' '));
    if (has_typed_need || plan->head.same_programs)
        return DIFFERENCE_IGNORED;
    return of->local_peer && plan->head.memory <= pxi_capacity_memory_bytes ()
               ? DIFFERENCE_BORROWS
               : DIFFERENCE_REPORTED;
}

void plan_complete (fleet *of)
{
    const fleet_plan *plan = &of->plan;
    command_plan head = plan->head;
    head.spares_host = spares_host (of, plan);
    head.has_coordinator = of->coordinator && plan->exports;
    head.modes = modes_of (plan, plan->place->spool && *plan->place->spool);
    head.has_fallback = of->local_peer && !head.once && !head.isolates;
    head.has_need = plan->need != NULL;
    head.system = !head.has_coordinator   ? SYSTEM_UNOBSERVED
                  : plan->place->software ? SYSTEM_WARNS
                  : plan->lends           ? SYSTEM_BORROWED
                                          : SYSTEM_RESTARTS;
    head.if_different = choose_difference (of, plan);
    struct utsname own = {0};
    uname (&own);
    pxi_format (head.machine, sizeof head.machine, "%s", own.machine);
    snprintf (head.own_peer, sizeof head.own_peer, "%s",
              of->local_peer ? px_peer_name (of->local_peer) : "");
    if (getrandom (&head.nonce, sizeof head.nonce, GRND_NONBLOCK) != sizeof head.nonce)
        head.nonce = pxi_clock_unix_ns ();
    head.run = head.nonce;
    of->plan.head = head;
    text_add (&of->input, (const char *)&head, sizeof head);
    for (size_t i = 0; i < head.n_words; i++)
        text_push (&of->input, plan->words[i]);
    place_add (&of->input, plan->place);
}
