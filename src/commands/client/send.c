/* How many commands are handed to the fleet, and with which lane, files and notes. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/number.h"
#include "base/print.h"
#include "commands/client/state.h"
#include "commands/protocol/label.h"
#include "commands/policy/describe.h"

/* Failures that wait for a long trial must not keep other commands from their hosts. */
static uint32_t count_waiting (const struct run *in)
{
    uint32_t n = 0;
    bool is_long = false;
    for (size_t i = 0; i < in->policy.n; i++)
        is_long |= in->policy.hosts[i].n_trials && rerun_bars (&in->policy.hosts[i], px_now_ns ());
    EACH_COMMAND (at, in)
    n += is_long && at->is_held;
    return n;
}

/* Further hosts may have joined. Some commands wait there already, but not with --halt and --delay, because they would
 * start too late. Short ones travel together, unless each has to be started or given back by itself. */
void send_resize (struct run *in)
{
    const struct settings *settings = &in->settings;
    uint32_t cpus = (uint32_t)pxi_max (settings->fleet.head.cpus, 1);
    in->hosts.slots = fleet_slots (in->fleet, 1);
    in->hosts.hosts = fleet_hosts (in->fleet);
    uint64_t keeps_ns = payoff_until_ns (&in->payoff);
    bool keeps = px_now_ns () < keeps_ns; /* then more commands would only queue up here */
    bool may_wait = !settings->halt && !settings->delay && (!keeps || in->payoff.n_local);
    in->local = fleet_local (in->fleet);
    in->n_remote_slots = pxi_above (in->hosts.slots, in->local.slots);
    uint32_t used = keeps ? pxi_max (in->local.slots / cpus, 1) : fleet_slots (in->fleet, cpus);
    bool are_alone = !may_wait || settings->fleet.head.once || settings->load || settings->memory;
    /* A driver has batches and a window of its own. */
    const bool has_driver = settings->driver != 0;
    fleet_batch (in->fleet,
                 are_alone || has_driver || in->numbers.may_limit ? 1 : window_batch (&in->window));
    uint32_t allowed = !may_wait ? used
                       : has_driver && !keeps
                           ? RUNNING_MAX
                           : window_size (&in->window, used, RUNNING_MAX) + count_waiting (in);
    control_allow (in->control, allowed);
    control_throttle (in->control, in->is_serial ? 1 : keeps ? allowed : 0);
    in->review_ns = keeps ? keeps_ns : in->review_ns > px_now_ns () ? in->review_ns : PX_FOREVER;
}

static void add_note (text *to, char kind, const char *note)
{
    text_add (to, &kind, 1);
    text_push (to, note);
}

/* Return true if this host surely can run the command. */
static bool fits_here (const struct run *in, const struct command *sent)
{
    return in->local.slots && !in->settings.fleet.head.isolates &&
           !*fleet_terms_of (in->fleet, sent->home)->need && !sent->resources.memory &&
           !sent->resources.gpus && !in->settings.fleet.head.needs_gpu;
}

/* Return true if a command must stay away from a host with an outage, which other commands keep trying. It may be the
 * cause itself, with files that are too large for that host. */
static bool avoids (const struct run *in, const struct command *sent, const rerun_host *host)
{
    return (sent->history.has_moved && host->outage.is_long) ||
           (sent->n_wasted > 1 && fits_here (in, sent) && host->transient[0]);
}

/* Without a command, each input is one, and names variables of its own. */
static void add_notes (struct run *in, const struct command *sent, text *to)
{
    const inputs *with = &sent->item.inputs;
    variables named = {0};
    uint64_t now_ns = in->policy.n ? px_now_ns () : 0;
    for (size_t i = 0; i < in->policy.n; i++) {
        if (rerun_bars (&in->policy.hosts[i], now_ns) || avoids (in, sent, &in->policy.hosts[i]))
            add_note (to, NOTE_BARRED, in->policy.hosts[i].name);
    }
    /* A lane may have only one host, and a driven command may be bound to its worker. */
    if (sent->was_limited && !sent->lane && !sent->home && !in->settings.fleet.head.is_driven &&
        fleet_hosts (in->fleet) > 1)
        add_note (to, NOTE_RETURNED, "");
    for (size_t i = 0; i < with->n && !in->shape.words[0]; i++)
        variables_put_named (&named, with->items[i]);
    for (size_t i = 0; i < named.n; i++)
        add_note (to, NOTE_VARIABLE, named.all[i]);
    in->origin.has_private |= named.n > 0;
    variables_free (&named);
}

static void add_resources (const px_resources *of, text *notes)
{
    char note[64];
    if (!of->cpus && !of->gpus && !of->memory)
        return;
    pxi_format (note, sizeof note, "%u %u %" PRIu64, of->cpus, of->gpus, of->memory);
    add_note (notes, NOTE_RESOURCES, note);
    pxi_format (note, sizeof note, "OMP_NUM_THREADS=%u", of->cpus);
    if (of->cpus && !getenv ("OMP_NUM_THREADS"))
        add_note (notes, NOTE_VARIABLE, note);
}

/* A command whose files cannot be sent never starts, and the run ends. */
static void give_up (struct run *in, const struct command *unsent)
{
    if (in->settings.fleet.head.is_detached)
        return;
    control_return (in->control, unsent->item.number);
    control_halt_now (in->control);
}

static uint64_t size_of_file (const char *path)
{
    struct stat status;
    return stat (path, &status) == 0 && S_ISREG (status.st_mode) ? (uint64_t)status.st_size : 0;
}

/* Return the bytes that another host would need for this command alone, or with `is_whole` for all that it names. */
static uint64_t size_of_inputs (const struct run *in, const fleet_command *of, bool is_whole)
{
    char path[PATH_MAX];
    driven_task head = {0};
    driven_file file;
    const inputs *with = of->inputs;
    uint64_t size = with->block_size;
    for (size_t i = 0; i < with->n; i++)
        size += size_of_file (with->items[i]);
    for (const char *const *name = of->names.arguments; is_whole && name && *name; name++)
        size += size_of_file (*name);
    const char *values =
        of->driven.n_files ? driven_read (with->block, with->block_size, &head) : NULL;
    for (size_t i = 0;
         i < head.n_files && driven_read_file (values + head.n_values * sizeof (px_data), i, &file);
         i++) {
        pxi_format (path, sizeof path, "%s/%s", in->settings.spool_path, file.name);
        size += file.is_reused && !is_whole ? 0 : size_of_file (path);
    }
    return size;
}

/* Have a command run on this host. A driven one is anchored here, since another lane would have other workers. */
static void keep_here (struct run *in, struct command *sent, driven_task *driven)
{
    char need[PX_NAME_SIZE_MAX + 8];
    if (in->settings.fleet.head.is_driven) {
        driven->worker.peer = in->local.id;
        driven->worker.lane = (uint8_t)sent->home;
        driven->flags |= DRIVEN_IS_ANCHORED;
        return;
    }
    pxi_format (need, sizeof need, "name=%s", in->local.name);
    sent->lane = run_lane (in, sent, in->settings.fleet.head.isolates ? need : NULL);
}

/* Keep a new command on this host if its files are not worth sending. */
static void weigh (struct run *in, struct command *sent, fleet_command *command)
{
    const command_plan *plan = &in->settings.fleet.head;
    driven_task *driven = &command->driven;
    if (sent->has_started || in->is_alone || !fits_here (in, sent) ||
        (plan->server && !plan->is_driven) || driven->n_values || driven->worker.peer)
        return;
    bool kept = payoff_until_ns (&in->payoff) != 0;
    sent->input_bytes = size_of_inputs (in, command, false);
    in->payoff.has_startup = plan->is_driven;
    bool keeps = payoff_keeps (&in->payoff, sent->input_bytes, px_now_ns ());
    if (keeps)
        keep_here (in, sent, driven);
    if (kept != (payoff_until_ns (&in->payoff) != 0))
        send_resize (in);
}

/* An isolated command that only this host can run may use all temporary files, as it could in place. This comes after
 * the snapshot, since copy mode uses the host's temporary directories anyway. */
static void add_temporary (const struct run *in, struct command *sent, sharing_names *names,
                           fleet_command *to)
{
    sent->history.needs_temporary = fleet_terms_of (in->fleet, to->lane)->is_isolated;
    to->is_private =
        sent->history.needs_temporary || (in->is_alone && in->settings.fleet.head.isolates &&
                                          !fleet_is_local_lane (in->fleet, to->lane));
    if (to->is_private && !sharing_name_temporary (names, &to->names))
        exit (run_complain ("inputs", strerror (ENOMEM)));
}

void send_command (struct run *in, struct command *sent)
{
    text notes = {0};
    fleet_command command = {.number = sent->item.number,
                             .inputs = &sent->item.inputs,
                             .timeout_ns = control_timeout (in->control),
                             .is_repeated = sent->has_started};
    sharing_names names;
    const template_values values = run_values (in, &sent->item, 1);
    if (!sharing_name (&in->sharing, in->template, &values, &names, &command.names))
        exit (run_complain ("inputs", strerror (ENOMEM)));
    command.names.arguments = sent->call.paths;
    if (in->settings.fleet.head.is_driven)
        driven_read (command.inputs->block, command.inputs->block_size, &command.driven);
    if (sent->has_run) /* the driver would send it again without the history of its reruns */
        command.driven.flags &= (uint16_t)~DRIVEN_NEEDS_READY;
    const driven_worker *worker = &command.driven.worker;
    if (worker->peer && !sent->lane && !sent->is_unfit && fleet_has_lane (in->fleet, worker->lane))
        sent->lane = worker->lane == sent->home ? 0 : worker->lane;
    else if (!sent->lane && (sent->history.needs_temporary || losses_keep_local (in, sent)))
        sent->was_sent_home = (sent->lane = run_fallback_lane (in, sent)) != 0;
    else if (!sent->lane && sent->tokens.is_pinned)
        keep_here (in, sent, &command.driven);
    else if (!sent->lane && !sent->is_probe)
        weigh (in, sent, &command);
    /* If no host fits the lane, the end before is committed after all. */
    if (sent->has_started &&
        !(sent->before.result && !sent->was_kept && sent->before.serial == sent->serial))
        fleet_forget (in->fleet, sent->serial);
    if (!in->sharing.exports && !in->settings.fleet.head.is_detached &&
        driver_is_counted (in, &sent->item))
        label_add (&notes, sent->call.name ? 0 : command.number, sent->input,
                   strlen (run_input (in, sent)));
    add_notes (in, sent, &notes);
    command.notes = &notes;
    command.lane = sent->lane ? sent->lane : sent->home;
    if (fleet_terms_of (in->fleet, command.lane)->is_shared && *sent->before.verdict.why.path)
        command.aborted_at = sent->before.verdict.why.path;
    add_resources (&sent->resources, &notes);
    if (in->settings.fleet.head.learns && !sent->has_started)
        sent->size_bytes = size_of_inputs (in, &command, true);
    learning_expect (in, sent, &command);
    if (copies_attach (in, sent, &command)) {
        add_temporary (in, sent, &names, &command);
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
