/* The loop of a run: start commands, wait for their ends, and end them early. It sleeps between events. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/idle.h>

#include "base/clock.h"
#include "base/fixed.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/client/state.h"
#include "commands/client/wakeup.h"
#include "cli/output.h"

#define MS UINT64_C (1000000)
#define REVIEW_NS (100 * MS)  /* after an event, so that one review covers many */
#define SEARCH_NS (1000 * MS) /* for the first other host to answer, */
#define SETTLE_NS (200 * MS)  /* and for each further one */
#define WAITS_NS (10000 * MS) /* until people hear that commands wait */
#define LIMIT_NS (4000 * MS)  /* a host that is over a limit says so more often */

/* ---- beginnings ------------------------------------------------------------------------------- */

/* Return the command with this number; 0 = a free place. */
static struct command *find (struct run *in, uint64_t number)
{
    struct command *found = in->commands;
    while (found->item.number != number)
        found++;
    in->n_used += found == in->commands + in->n_used;
    return found;
}

static void begin (struct run *in, struct command *begun, bool is_new)
{
    fleet_end kept;
    const template_values values = run_values (in, &begun->item, 1);
    begun->start_ns = pxi_clock_unix_ns ();
    begun->begun_ns = px_now_ns ();
    control_begin (in->control, begun->item.number, begun->begun_ns);
    report_begin (in->report, &values);
    if (is_new)
        numbers_hold (in, begun);
    begun->is_kept = is_new && in->kept && kept_take (in->kept, begun, &kept);
    begun->is_held = begun->is_early = begun->is_kept && in->sharing.is_ordered;
    if (begun->is_held)
        begun->held = kept;
    if (begun->is_kept) {
        if (!begun->is_held)
            ends_take (in, begun, &kept);
        return;
    }
    if (in->settings.verbose && !begun->is_announced) {
        char *line = run_line (in, &begun->item, 1); /* the slot is not known before it has ended */
        report_hide (in->report);
        output_tell_lines ("%s\n", line);
        free (line);
    }
    begun->is_announced = true;
    if (in->kept && in->sharing.exports)
        kept_prepare_rerun (in->kept);
    if (run_open_fleet (in))
        send_command (in, begun);
}

/* ---- waiting ---------------------------------------------------------------------------------- */

static bool reserves_resources (const struct run *in)
{
    const command_plan *plan = &in->settings.fleet.head;
    bool reserves = plan->cpus > 1 || plan->memory || plan->needs_gpu;
    EACH_COMMAND (at, in)
    reserves |= at->resources.cpus > 1 || at->resources.memory || at->resources.gpus;
    return reserves;
}

/* A command that no host starts has no time limit, since --timeout counts from its start. So say why it waits. */
static void tell_waits (struct run *in)
{
    uint64_t now_ns = px_now_ns ();
    bool is_limited = in->limited_ns && now_ns - in->limited_ns < LIMIT_NS;
    if (in->started_ns == UINT64_MAX)
        return;
    if (run_first (in) == UINT64_MAX) {
        in->started_ns = 0;
        return;
    }
    if (!in->started_ns || (!is_limited && fleet_runs (in->fleet)))
        in->started_ns = now_ns;
    if (now_ns - in->started_ns < WAITS_NS + (is_limited ? 0 : pxi_fixed_patience_ns ()))
        return;
    char why[2 * PX_WHY_SIZE];
    snprintf (why, sizeof why, "%s", in->limit);
    if (!is_limited && in->fleet) {
        px_job_why (fleet_job (in->fleet), why, sizeof why);
        if (reserves_resources (in))
            pxi_format (
                why + strlen (why), sizeof why - strlen (why),
                "; they start once the resources that --cpus, --memory or --gpu requests are free");
        fleet_name_paused (in->fleet, why, sizeof why);
    }
    in->started_ns = in->settings.driver ? now_ns : UINT64_MAX;
    report_hide (in->report);
    if (in->settings.driver)
        driver_notify (in, DRIVER_WAITING, 0, why, strlen (why));
    else
        output_tell ("peer-run: commands wait: %s\n", why);
}

static bool is_broken (void *policy, const char *peer)
{
    return rerun_has_given_up (rerun_find (policy, peer, false));
}

/* Hosts that have helped before would be waited for much longer. */
static void look_for_any (struct run *in)
{
    size_t i = 0;
    while (i < in->policy.n && !rerun_has_given_up (&in->policy.hosts[i]))
        i++;
    if (i == in->policy.n || fleet_has_hosts (in->fleet, is_broken, &in->policy))
        return;
    bool has_moved = false;
    EACH_COMMAND (at, in)
    has_moved = has_moved || (at->item.number && at->history.has_moved);
    if (!has_moved)
        return;
    in->has_no_hosts = in->failed = true;
    output_tell (
        "peer-run: no reachable host can run the commands; the messages about each host say why\n");
}

static void give_order (struct run *in)
{
    if (in->fleet)
        fleet_order (in->fleet, &in->order);
}

/* A time limit in per cent also holds for commands that were handed out before it was known. */
static void tell_timeout (struct run *in)
{
    uint64_t limit_ns = in->limits.timeout_percent ? control_timeout (in->control) : 0;
    uint64_t limit_ms = limit_ns / MS + 1, told_ms = in->order.timeout_ms;
    if (!limit_ns || limit_ms > UINT32_MAX ||
        (20 * limit_ms > 19 * told_ms && 20 * limit_ms < 21 * told_ms))
        return;
    in->order.timeout_ms = (uint32_t)limit_ms;
    give_order (in);
}

static bool is_over (const struct run *in)
{
    return in->has_no_hosts || (in->fleet && fleet_is_over (in->fleet));
}

/* Take stock of hosts, run times and waiting commands. */
static void review (struct run *in, uint64_t now_ns)
{
    uint32_t n_before = in->hosts.hosts;
    fleet_look (in->fleet);
    send_resize (in);
    if (!in->hosts.is_settled && in->hosts.hosts > pxi_max (n_before, in->local.slots != 0))
        in->settled_ns = now_ns + SETTLE_NS;
    in->hosts.is_settled = now_ns >= in->settled_ns;
    if (!in->hosts.is_settled)
        in->review_ns = pxi_min (in->review_ns, in->settled_ns);
    if (now_ns - in->reviewed_ns > WAITS_NS / 2 && in->started_ns != UINT64_MAX)
        in->started_ns = 0; /* this process was suspended, which is no wait for hosts */
    in->reviewed_ns = now_ns;
    numbers_review (in);
    look_for_any (in);
    losses_look (in);
    if (in->settings.driver)
        helpers_report_early (in);
    tell_waits (in);
    tell_timeout (in);
    idle_review (in, now_ns);
    run_report (in, NULL, NULL, NULL);
}

/* Sleep until an event, or at most until this time. Return true if a descriptor is readable. */
static bool sleep_until (struct run *in, uint64_t until_ns)
{
    if (run_first (in) != UINT64_MAX)
        in->review_ns = pxi_min (in->review_ns, in->reviewed_ns + COORDINATOR_TICK_NS);
    until_ns = pxi_min (until_ns, pxi_min (in->review_ns, in->driver.kill_ns));
    until_ns = pxi_min (until_ns, pxi_min (fleet_flush (in->fleet), stopping_due_ns (in)));
    const uint64_t began_ns = px_now_ns ();
    const bool is_readable = wakeup_wait (until_ns);
    in->idle.slept_ns += px_now_ns () - began_ns;
    return is_readable;
}

static void expect_review (struct run *in)
{
    in->review_ns = pxi_min (in->review_ns, in->reviewed_ns + REVIEW_NS);
}

/* Handle one event. */
static void wait_for_end (struct run *in, uint64_t until_ns)
{
    fleet_end ended;
    bool is_whole, is_readable = false, prints = false;
    uint64_t n_commands = run_count (in, &is_whole), now_ns = px_now_ns ();
    if (!run_open_fleet (in))
        return;
    until_ns = pxi_min (until_ns,
                        report_show (in->report, n_commands, queue_skipped (in->queue), is_whole));
    until_ns =
        pxi_min (until_ns, fleet_turn (in->fleet, control_halts (in->control) ? 0 : in->turn));
    if (now_ns >= in->review_ns || fleet_has_changed (in->fleet)) {
        review (in, now_ns);
    } else if (fleet_take (in->fleet, &ended)) {
        ends_take_next (in, &ended);
        expect_review (in);
        prints = in->settings.in_order;
    } else if (!is_over (in)) {
        is_readable = sleep_until (in, until_ns);
    }
    if (is_over (in))
        ends_take_all (in);
    if (in->settings.fleet.head.streams && (live_hear (in) || prints || in->sharing.is_ordered))
        live_print (in);
    if (in->settings.driver)
        driver_serve (in, is_readable);
}

/* ---- the loop --------------------------------------------------------------------------------- */

static void start_next (struct run *in)
{
    struct command *next = find (in, 0);
    const bool reads =
        !in->settings.driver && numbers_admit (in, &(numbers_request){0}, &next->tokens);
    queue_answer answer = in->settings.driver ? driver_next (in, next)
                          : reads             ? run_next_item (in, &next->item)
                                              : QUEUE_LATER;
    in->lacks_input = reads && answer == QUEUE_LATER;
    if (answer == QUEUE_ITEM) {
        begin (in, next, true);
        expect_review (in);
        return;
    }
    next->item = (queue_item){0};
    if (answer == QUEUE_LATER)
        wait_for_end (in, PX_FOREVER);
    else
        control_no_more (in->control);
}

/* The window cannot tell how many commands fit into memory, CPUs or GPUs, so after --halt some may still be queued. */
static void withdraw_queued (struct run *in)
{
    const command_plan *plan = &in->settings.fleet.head;
    const bool is_paced = plan->learns && !(in->is_alone && plan->fixes_local_slots);
    if (!control_halts (in->control) || in->order.stop ||
        !(plan->memory || plan->needs_gpu || is_paced))
        return;
    in->order.stop = COMMAND_START_NONE;
    give_order (in);
}

static control_step next_step (struct run *in)
{
    if (loop_interrupted)
        control_halt_now (in->control);
    ends_take_due (in);
    withdraw_queued (in);
    stopping_look (in);
    return control_next (in->control, px_now_ns ());
}

void loop_run (struct run *in)
{
    control_step step;
    in->loop_ns = px_now_ns ();
    in->is_alone = fleet_is_alone (&in->settings.fleet);
    in->settled_ns = in->is_alone || !in->settings.driver ? 0 : in->loop_ns + SEARCH_NS;
    if (in->fleet)
        review (in, in->loop_ns);
    wakeup_ring (NULL); /* the driver gets its first notice */
    stopping_expect_signals (in);
    while ((step = next_step (in)).act != CONTROL_DONE && !is_over (in)) {
        if (step.act == CONTROL_START)
            start_next (in);
        else if (step.act == CONTROL_AGAIN)
            begin (in, find (in, step.number), false);
        else if (step.act == CONTROL_WAIT)
            wait_for_end (in, step.until_ns ? step.until_ns : PX_FOREVER);
        else
            stopping_begin (in);
    }
    in->settings.in_order = false; /* commands that were to be repeated hold nothing back */
    ends_print (in);
    run_report (in, NULL, NULL, NULL);
}
