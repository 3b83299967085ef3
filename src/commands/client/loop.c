/* The loop of a run: start commands, wait for their ends, and end them early. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/client/state.h"
#include "cli/output.h"

#define MS UINT64_C (1000000)
#define LOOK_NS (100 * MS)    /* between two looks at how many hosts there are */
#define LIVE_NS (20 * MS)     /* between two looks at lines of --line-buffer */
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

uint64_t loop_first (const struct run *in)
{
    uint64_t first = UINT64_MAX;
    EACH_COMMAND (at, in)
    {
        if (at->item.number && at->item.number < first)
            first = at->item.number;
    }
    return first;
}

static void add_note (text *to, char kind, const char *note)
{
    text_add (to, &kind, 1);
    text_push (to, note);
}

/* Return true if a command must stay away from a host with an outage, which other commands keep trying. It may be the
 * cause itself, with files that are too large for that host. */
static bool avoids (const struct run *in, const struct command *sent, const verdict_host *host)
{
    bool has_fallback = in->local.slots && !in->settings.fleet.need;
    return (sent->has_moved && host->outage.is_long) ||
           (sent->n_wasted > 1 && has_fallback && host->transient[0]);
}

/* Without a command, each input is one, and names variables of its own. */
static void add_notes (struct run *in, const struct command *sent, text *to)
{
    const inputs *with = &sent->item.inputs;
    variables named = {0};
    uint64_t now_ns = in->verdicts.n ? px_now_ns () : 0;
    for (size_t i = 0; i < in->verdicts.n; i++) {
        if (verdicts_bar (&in->verdicts.hosts[i], now_ns) ||
            avoids (in, sent, &in->verdicts.hosts[i]))
            add_note (to, NOTE_BARRED, in->verdicts.hosts[i].name);
    }
    /* A lane may have only one host, and a driven command may be bound to its worker. */
    if (sent->was_limited && !sent->lane && !in->settings.fleet.head.is_driven &&
        fleet_hosts (in->fleet) > 1)
        add_note (to, NOTE_RETURNED, "");
    for (size_t i = 0; i < with->n && !in->shape.words[0]; i++)
        variables_put_named (&named, with->items[i]);
    for (size_t i = 0; i < named.n; i++)
        add_note (to, NOTE_VARIABLE, named.all[i]);
    in->origin.has_private |= named.n > 0;
    variables_free (&named);
}

/* A command whose files cannot be sent never starts, and the run ends. */
static void give_up (struct run *in, const struct command *unsent)
{
    if (in->settings.fleet.head.is_detached)
        return;
    control_return (in->control, unsent->item.number);
    control_halt_now (in->control);
}

static void look_for_hosts (struct run *in);

static uint64_t size_of_file (const char *path)
{
    struct stat status;
    return stat (path, &status) == 0 && S_ISREG (status.st_mode) ? (uint64_t)status.st_size : 0;
}

/* Return the bytes that another host would need for this command alone. */
static uint64_t size_of_inputs (const struct run *in, const fleet_command *of)
{
    char path[PATH_MAX];
    driven_task head = {0};
    driven_file file;
    const inputs *with = of->inputs;
    uint64_t size = with->block_size;
    for (const char *const *name = of->names.inputs; name && *name; name++)
        size += size_of_file (*name);
    const char *values =
        of->driven.n_files ? driven_read (with->block, with->block_size, &head) : NULL;
    for (size_t i = 0;
         i < head.n_files && driven_read_file (values + head.n_values * sizeof (px_data), i, &file);
         i++) {
        pxi_format (path, sizeof path, "%s/%s", in->settings.spool_path, file.name);
        size += file.is_reused ? 0 : size_of_file (path);
    }
    return size;
}

/* Keep a new command on this host if its files are not worth sending. A driven one is anchored here, since another lane
 * would have other workers. */
static void weigh (struct run *in, struct command *sent, fleet_command *command)
{
    const command_plan *plan = &in->settings.fleet.head;
    driven_task *driven = &command->driven;
    if (sent->has_started || !in->local.slots || in->is_alone || in->settings.fleet.need ||
        (plan->server && !plan->is_driven) || driven->n_values || driven->worker.peer)
        return;
    bool kept = payoff_until_ns (&in->payoff) != 0;
    sent->input_bytes = size_of_inputs (in, command);
    in->payoff.has_startup = plan->is_driven;
    bool keeps = payoff_keeps (&in->payoff, sent->input_bytes, px_now_ns ());
    if (keeps && plan->is_driven) {
        driven->worker.peer = in->local.id;
        driven->flags |= DRIVEN_IS_ANCHORED;
    } else if (keeps) {
        sent->lane = fleet_lane (in->fleet, NULL);
    }
    if (kept != (payoff_until_ns (&in->payoff) != 0))
        look_for_hosts (in);
}

void loop_send (struct run *in, struct command *sent)
{
    text notes = {0};
    fleet_command command = {.number = sent->item.number,
                             .inputs = &sent->item.inputs,
                             .timeout_ns = control_timeout (in->control)};
    sharing_names names;
    const template_values values = run_values (in, &sent->item, 1);
    if (!sharing_name (&in->sharing, in->template, &values, &names, &command.names))
        exit (run_complain ("inputs", strerror (ENOMEM)));
    if (in->settings.fleet.head.is_driven)
        driven_read (command.inputs->block, command.inputs->block_size, &command.driven);
    const driven_worker *worker = &command.driven.worker;
    if (worker->peer && !sent->lane && fleet_has_lane (in->fleet, worker->lane))
        sent->lane = worker->lane;
    else if (!sent->lane && sharing_stays_local (&in->sharing))
        sent->was_sent_home = (sent->lane = fleet_lane (in->fleet, NULL)) != 0;
    else if (!sent->lane)
        weigh (in, sent, &command);
    /* If no host fits the lane, the end before is committed after all. */
    if (sent->has_started &&
        !(sent->before.result && !sent->was_kept && sent->before.serial == sent->serial))
        fleet_forget (in->fleet, sent->serial);
    add_notes (in, sent, &notes);
    command.notes = &notes;
    command.lane = sent->lane;
    if (copies_attach (in, sent, &command)) {
        sent->serial = fleet_begin (in->fleet, &command);
        sent->is_away = sent->has_started = true;
    } else {
        in->failed = true;
        give_up (in, sent);
    }
    if (sent->snapshot) { /* its offers stay */
        text *records = snapshot_records (sent->snapshot);
        free (records->bytes);
        *records = (text){0};
    }
    sharing_names_free (&names);
    free (notes.bytes);
}

static void begin (struct run *in, struct command *begun, bool is_new)
{
    fleet_end kept;
    const template_values values = run_values (in, &begun->item, 1);
    begun->start_ns = pxi_clock_unix_ns ();
    begun->begun_ns = px_now_ns ();
    control_begin (in->control, begun->item.number, begun->begun_ns);
    report_begin (in->report, &values);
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
        loop_send (in, begun);
}

/* ---- waiting ---------------------------------------------------------------------------------- */

/* A command that no host starts has no time limit, since --timeout counts from its start. So say why it waits. */
static void tell_waits (struct run *in)
{
    uint64_t now_ns = px_now_ns ();
    bool is_limited = in->limited_ns && now_ns - in->limited_ns < LIMIT_NS;
    if (in->started_ns == UINT64_MAX)
        return;
    if (!in->started_ns || loop_first (in) == UINT64_MAX || (!is_limited && fleet_runs (in->fleet)))
        in->started_ns = now_ns;
    if (now_ns - in->started_ns < WAITS_NS)
        return;
    in->started_ns = UINT64_MAX;
    report_hide (in->report);
    output_tell ("peer-run: commands wait: %s\n",
                 is_limited ? in->limit
                            : "hosts that can run them are busy, paused by their owners, or lost");
}

static bool is_given_up (const verdict_host *host)
{
    return host->is_broken || host->outage.is_long;
}

static bool is_broken (const void *context, const char *peer)
{
    const verdicts *known = context;
    size_t i = 0;
    while (i < known->n && strcmp (known->hosts[i].name, peer))
        i++;
    return i < known->n && is_given_up (&known->hosts[i]);
}

/* Hosts that have helped before would be waited for much longer. */
static void look_for_any (struct run *in)
{
    size_t i = 0;
    while (i < in->verdicts.n && !is_given_up (&in->verdicts.hosts[i]))
        i++;
    if (i == in->verdicts.n || fleet_has_hosts (in->fleet, is_broken, &in->verdicts))
        return;
    bool has_moved = false;
    EACH_COMMAND (at, in)
    has_moved = has_moved || (at->item.number && at->has_moved);
    if (!has_moved)
        return;
    in->has_no_hosts = in->failed = true;
    output_tell ("peer-run: no host in reach can run the commands\n");
}

/* Failures that wait for a long trial must not keep other commands from their hosts. */
static uint32_t count_waiting (const struct run *in)
{
    uint32_t n = 0;
    bool is_long = false;
    for (size_t i = 0; i < in->verdicts.n; i++)
        is_long |=
            in->verdicts.hosts[i].n_trials && verdicts_bar (&in->verdicts.hosts[i], px_now_ns ());
    EACH_COMMAND (at, in)
    n += is_long && at->is_held;
    return n;
}

/* Further hosts may have joined. Some commands wait there already, but not with --halt and --delay, because they would
 * start too late. Short ones travel together, unless each has to be started or given back by itself. */
static void look_for_hosts (struct run *in)
{
    const struct settings *settings = &in->settings;
    uint32_t slots = fleet_slots (in->fleet);
    uint64_t keeps_ns = payoff_until_ns (&in->payoff);
    bool keeps = px_now_ns () < keeps_ns; /* then more commands would only queue up here */
    bool may_wait = !settings->halt && !settings->delay && (!keeps || in->payoff.n_local);
    in->local = fleet_local (in->fleet);
    in->n_remote_slots = pxi_above (slots, in->local.slots);
    uint32_t used = keeps ? in->local.slots : slots;
    bool are_alone = !may_wait || settings->fleet.head.once || settings->load || settings->memory;
    bool is_driven = settings->fleet.head.is_driven; /* with batches and a window of its own */
    fleet_batch (in->fleet, are_alone || is_driven ? 1 : window_batch (&in->window));
    uint32_t allowed = !may_wait ? used
                       : is_driven && !keeps
                           ? RUNNING_MAX
                           : window_size (&in->window, used, RUNNING_MAX) + count_waiting (in);
    control_allow (in->control, allowed);
    control_throttle (in->control, keeps ? allowed : 0);
    driver_look (in, slots);
    in->look_ns = pxi_min (px_deadline_ns (LOOK_NS), keeps ? keeps_ns : UINT64_MAX);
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

static void wait_for_end (struct run *in, uint64_t until_ns)
{
    fleet_end ended;
    bool is_whole, is_live = in->settings.fleet.head.streams;
    uint64_t n_commands = queue_count (in->queue, &is_whole);
    if (!run_open_fleet (in))
        return;
    report_show (in->report, n_commands, queue_skipped (in->queue), is_whole);
    if (px_now_ns () >= in->look_ns) {
        look_for_hosts (in);
        look_for_any (in);
        tell_waits (in);
        tell_timeout (in);
    }
    uint64_t look_ns = is_live ? px_deadline_ns (LIVE_NS) : in->look_ns;
    until_ns = until_ns && until_ns < look_ns ? until_ns : look_ns;
    fleet_turn (in->fleet, control_halts (in->control) ? 0 : in->turn);
    /* Persistent workers may answer many thousand tasks a second. */
    bool prints = is_live && px_now_ns () >= in->live_ns;
    if (prints)
        fleet_hear_output (in->fleet);
    if (fleet_wait (in->fleet, until_ns, &ended))
        ends_take_next (in, &ended);
    else if (is_over (in))
        ends_take_all (in);
    if (prints) {
        live_print (in);
        in->live_ns = in->settings.fleet.head.server ? px_deadline_ns (LIVE_NS) : 0;
    }
}

/* ---- the loop --------------------------------------------------------------------------------- */

static void start_next (struct run *in)
{
    struct command *next = find (in, 0);
    queue_answer answer = run_next_item (in, &next->item);
    if (answer == QUEUE_ITEM) {
        begin (in, next, true);
        return;
    }
    next->item = (queue_item){0};
    if (answer == QUEUE_LATER)
        wait_for_end (in, 0);
    else
        control_no_more (in->control);
}

static control_step next_step (struct run *in)
{
    if (loop_interrupted)
        control_halt_now (in->control);
    ends_take_due (in);
    stopping_look (in);
    return control_next (in->control, px_now_ns ());
}

void loop_run (struct run *in)
{
    control_step step;
    in->loop_ns = px_now_ns ();
    in->is_alone = fleet_is_alone (&in->settings.fleet);
    if (in->fleet)
        look_for_hosts (in);
    stopping_expect_signals (in);
    while ((step = next_step (in)).act != CONTROL_DONE && !is_over (in)) {
        if (step.act == CONTROL_START)
            start_next (in);
        else if (step.act == CONTROL_AGAIN)
            begin (in, find (in, step.number), false);
        else if (step.act == CONTROL_WAIT)
            wait_for_end (in, step.until_ns);
        else
            stopping_begin (in);
    }
    in->settings.in_order = false; /* commands that were to be repeated hold nothing back */
    ends_print (in);
}
