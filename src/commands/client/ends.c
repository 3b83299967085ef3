/* The ends of commands: which one counts, and what becomes of its files and its output. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/print.h"
#include "commands/protocol/causes.h"
#include "commands/protocol/programs.h"
#include "commands/client/state.h"
#include "cli/output.h"

#define LATE "ended by --timeout"
#define AGAIN_NS UINT64_C (60000000000) /* a command that has run for longer is not tried here */

/* ---- output ----------------------------------------------------------------------------------- */

void ends_print (struct run *in)
{
    report_hide (in->report);
    if (!printer_print (in->printer, in->settings.in_order ? loop_first (in) : UINT64_MAX))
        run_fail (in, "standard output");
}

/* Keep what a command has printed in files, or print it when it is its turn. It is also printed if a file cannot be
 * written. */
static void keep_output (struct run *in, const struct command *ended, fleet_end *end)
{
    uint32_t slot = end->result ? end->result->slot : 1;
    const template_values values = run_values (in, &ended->item, slot);
    bool has_files = in->results && end->result;
    if (has_files && results_add (in->results, &values, end)) {
        free (end->memory);
        return;
    }
    if (has_files)
        run_fail (in, in->settings.results);
    bool has_begun = live_trim (ended, end);
    if (!printer_add (in->printer, &values, end))
        exit (run_complain ("output", strerror (ENOMEM)));
    if (in->settings.heads && !has_begun)
        printer_head (in->printer, run_line (in, &ended->item, slot));
}

/* ":" = this one */
static const char *name_of_host (const struct run *in, const struct command *command,
                                 const command_result *result)
{
    return !result || command->is_here || fleet_is_here (in->fleet, result->peer) ? ":"
                                                                                  : result->peer;
}

static void write_log (struct run *in, const struct command *ended, const control_death *death,
                       const command_result *result)
{
    char *command = run_line (in, &ended->item, result ? result->slot : 1);
    const joblog_line line = {.number = ended->item.number,
                              .host = name_of_host (in, ended, result),
                              .start_ns = result ? result->start_ns : ended->start_ns,
                              .run_ns = result ? result->run_ns : px_now_ns () - ended->begun_ns,
                              .sent = ended->item.inputs.block_size,
                              .received = result ? result->output_size : 0,
                              .exit_code = death->exit_code,
                              .signal = death->signal,
                              .command = command};
    if (!joblog_add (in->log, &line))
        run_fail (in, in->settings.joblog);
    free (command);
}

/* ---- ends that count ---------------------------------------------------------------------------- */

static control_death death_of (const command_result *result)
{
    if (!result)
        return (control_death){0, SIGTERM, false}; /* cancelled with all others */
    if (result->err == PX_OK)
        return (control_death){result->exit_code, result->signal, false};
    return (control_death){EXIT_OTHER, 0, result->err == PX_ELOST};
}

/* Say why a command has failed, besides its exit code. */
static void tell_failure (struct run *in, const struct command *failed, uint32_t slot,
                          const char *why, size_t size)
{
    char *command = run_line (in, &failed->item, slot);
    report_hide (in->report);
    output_tell ("peer-run: command %llu (%s): %.*s\n", (unsigned long long)failed->item.number,
                 command, (int)size, why);
    free (command);
}

static void tell_conflict (struct run *in, const struct command *failed, uint32_t slot,
                           const writeback_fault *fault, const char *rejects)
{
    text why = {0};
    inplace_explain (fault, &why);
    text_add (&why, "; what came back is in ", strlen ("; what came back is in "));
    shell_print (&why, rejects + strlen (in->origin.home) + 1);
    if (!why.failed)
        tell_failure (in, failed, slot, why.bytes, why.size);
    free (why.bytes);
}

static bool take_no_file (const void *from, const px_file *file, const char *path, char *why)
{
    snprintf (why, PX_WHY_SIZE, "%.300s: the cluster has not kept it", path);
    return false;
}

/* Put the files of an end at their places, as transfer_end () does. */
static writeback_answer put_files (struct run *in, const struct command *command,
                                   const fleet_end *ended, writeback_fault *fault,
                                   const char *rejects)
{
    if (!command->is_kept)
        return transfer_end (in->transfer, &command->manifest, ended, fault, rejects);
    const writeback back = {.scope = {in->origin.home, &command->manifest, kept_shared (in->kept)},
                            .start_ns = ended->result->start_ns,
                            .take_file = take_no_file,
                            .rejects = rejects};
    writeback_answer answer = writeback_run (&back, ended->files, ended->result->files_size, fault);
    if (answer == WRITEBACK_FAILED)
        output_complain ("files", fault->why);
    return answer;
}

/* Put files at their places that came back with a command whose end counts, or that has saved its work when it was told
 * to end. False: it has to run here, since it would have done something else. */
static bool take_files (struct run *in, const struct command *command, const fleet_end *ended,
                        control_death *death)
{
    char path[PATH_MAX];
    writeback_fault fault;
    const command_result *result = ended->result;
    bool has_run = result && result->err == PX_OK;
    if (in->here.fleet && !command->is_here && result && !has_run && !in->cancel_ns)
        return false; /* its files may have changed before they had travelled */
    if (!has_run || !result->files_size || command->is_here || command->was_attached)
        return true;
    bool has_saved = in->cancel_ns && result->was_ended && !result->signal;
    if (!has_saved && !control_counts (in->control, command->item.number, death))
        return true;
    const char *rejects = inplace_is_sure (&in->here) && !has_saved
                              ? NULL
                              : transfer_rejects (in->origin.home, command->item.number, path);
    writeback_answer answer = put_files (in, command, ended, &fault, rejects);
    if (answer == WRITEBACK_CONFLICT && !has_saved && run_open_fleet (in) &&
        inplace_open (&in->here, in->fleet, &fault, &command->item.inputs)) {
        if (rejects)
            transfer_remove_rejects (rejects);
        return false;
    }
    if (answer == WRITEBACK_CONFLICT && rejects)
        tell_conflict (in, command, result->slot, &fault, rejects);
    in->failed |= answer == WRITEBACK_FAILED;
    if (answer != WRITEBACK_DONE)
        *death = (control_death){.exit_code = EXIT_OTHER, .is_last = true};
    return true;
}

static void tell_memory (struct run *in, const struct command *killed, const command_result *result)
{
    char why[PX_WHY_SIZE];
    pxi_format (why, sizeof why, "memory limit: over %u MiB on %s%s, see --job-memory",
                result->memory_mib, result->peer,
                result->fault == FAULT_CROWDED ? " with other commands" : "");
    tell_failure (in, killed, result->slot, why, strlen (why));
}

/* This end counts: tell and log it, and keep the output. */
static void settle (struct run *in, struct command *command, fleet_end *ended,
                    const control_death *death)
{
    in->here.n += command->is_here;
    transfer_forget (ended);
    const command_result *result = ended->result;
    report_end (in->report, name_of_host (in, command, result), result ? result->run_ns : 0,
                death->exit_code || death->signal);
    if (in->log && !(command->was_attached && in->settings.appends))
        write_log (in, command, death, result);
    if (in->kept && result)
        kept_settle (in->kept, command, death->exit_code || death->signal);
    if (death->exit_code < 0)
        tell_failure (in, command, result ? result->slot : 1, LATE, strlen (LATE));
    if (result && (result->fault == FAULT_HUNGRY || result->fault == FAULT_CROWDED))
        tell_memory (in, command, result);
    if (!result || result->err == PX_OK) {
        keep_output (in, command, ended);
        return;
    }
    tell_failure (in, command, result->slot, ended->errors, result->error_size);
    free (ended->memory);
}

/* ---- whose failure it is ---------------------------------------------------------------------- */

/* Return what the host is at fault for, and write why. A program that it lacks counts if it can start here. */
static command_fault read_fault (const fleet_end *ended, char why[LIMITS_WHY_SIZE])
{
    command_fault fault = ended->result->fault;
    const char *at = ended->note, *end = at + ended->result->note_size;
    while (fault == FAULT_LACKS && at < end && at + strlen (at) + 1 < end) {
        const char *lack = at + strlen (at) + 1;
        if (program_can_start (&(program_search){environ, "", 0}, at, true, why)) {
            pxi_format (why, LIMITS_WHY_SIZE, COMMAND_LACKS "%s", lack);
            return FAULT_SURE;
        }
        at = lack + strlen (lack) + 1;
    }
    bool is_hosts = fault == FAULT_SURE || fault == FAULT_MAYBE;
    if (is_hosts && *ended->note)
        pxi_format (why, LIMITS_WHY_SIZE, "%s", ended->note);
    else
        causes_last_words (ended->result, why);
    return is_hosts ? fault : FAULT_NONE;
}

/* Start a command again in a lane. Its end stays, in case that no host fits the lane. */
static void start_in (struct command *command, int lane, const fleet_end *ended)
{
    command->lane = lane;
    command->before = *ended;
    command->manifest_before = command->manifest;
    command->was_kept = command->is_kept;
    command->manifest = (manifest){0};
}

static bool may_start_again (const struct run *in, const struct command *command,
                             const command_result *result)
{
    return (!in->settings.fleet.head.once || result->is_unstarted) && !command->was_attached &&
           !control_halts (in->control);
}

/* Return true if a command that was killed for --job-memory starts again: alone it fits, or another host allows
 * more. */
static bool move_hungry (struct run *in, struct command *command, fleet_end *ended)
{
    char need[48];
    const command_result *result = ended->result;
    if (!may_start_again (in, command, result) || !run_open_fleet (in))
        return false;
    snprintf (need, sizeof need, "memory>%uM", result->memory_mib);
    int lane = result->fault == FAULT_HUNGRY ? fleet_lane (in->fleet, need) : 0;
    if (result->fault == FAULT_HUNGRY && !lane)
        return false;
    if (lane)
        start_in (command, lane, ended);
    else
        free (ended->memory);
    control_return (in->control, command->item.number);
    return true;
}

/* Return the lane of this host if the command may be tried there; else 0. */
static int lane_for_trial (struct run *in, const struct command *command,
                           const command_result *result, command_fault fault)
{
    const struct settings *settings = &in->settings;
    bool is_try = fault != FAULT_MAYBE; /* the fault of a host is none */
    if (settings->fleet.head.once || settings->fleet.not_here || settings->from.lines ||
        fault == FAULT_SURE || !may_start_again (in, command, result) || result->exit_code < 0 ||
        !command_status (result->exit_code, result->signal))
        return 0;
    if (is_try && (result->run_ns > AGAIN_NS ||
                   (settings->has_tries &&
                    (command->is_kept || !control_has_tries (in->control, command->item.number)))))
        return 0;
    return run_open_fleet (in) ? fleet_lane (in->fleet, NULL) : 0;
}

/* Return true if the end of a command on another host does not count, or not yet. */
static bool doubt (struct run *in, struct command *command, fleet_end *ended)
{
    char why[LIMITS_WHY_SIZE];
    const command_result *result = ended->result;
    if (result->fault == FAULT_HUNGRY || result->fault == FAULT_CROWDED)
        return move_hungry (in, command, ended);
    if (result->is_like_here || result->was_ended)
        return false;
    verdict_host *host = verdicts_host (&in->verdicts, result->peer);
    if (host && !result->fault && *ended->note)
        pxi_format (host->differs, sizeof host->differs, "%s", ended->note);
    verdict_case judged = {.host = result->peer,
                           .status = command_status (result->exit_code, result->signal),
                           .fault = read_fault (ended, why),
                           .why = why,
                           .may_move = may_start_again (in, command, result)};
    int lane = lane_for_trial (in, command, result, judged.fault);
    judged.may_try = lane != 0;
    verdict found = verdicts_judge (&in->verdicts, &judged, px_now_ns ());
    if (found == VERDICT_WAIT) {
        command->held = *ended;
        command->is_held = true;
    } else if (found == VERDICT_MOVE) {
        command->has_moved = true;
        control_return (in->control, command->item.number);
        free (ended->memory);
    } else if (found != VERDICT_FINAL) {
        command->is_trial = found == VERDICT_TRIAL;
        start_in (command, lane, ended);
        (judged.fault ? control_redo : control_retry) (in->control, command->item.number);
    }
    return found != VERDICT_FINAL;
}

/* ---- all ends --------------------------------------------------------------------------------- */

/* The command has not started, since its host is over a limit, has no room for it, or wants software. */
static void take_back (struct run *in, const struct command *command, fleet_end *unstarted)
{
    char why[LIMITS_WHY_SIZE];
    const char *host = name_of_host (in, command, unstarted->result);
    snprintf (why, sizeof why, "%.*s", (int)unstarted->result->error_size, unstarted->errors);
    if (unstarted->result->note_size)
        software_offer (&in->software, fleet_peer (in->fleet), unstarted->note,
                        unstarted->result->note_size);
    if (*why) {
        report_limit (in->report, host, why);
        snprintf (in->limit, sizeof in->limit, "%.*s: %s", PX_NAME_SIZE_MAX,
                  strcmp (host, ":") ? host : "this host", why);
        in->limited_ns = px_now_ns ();
    }
    in->started_ns = !*why && in->started_ns != UINT64_MAX ? 0 : in->started_ns;
    control_return (in->control, command->item.number);
    free (unstarted->memory);
}

/* The start in a lane has ended with this status; -1 = it did not start. Return true if it was a trial. */
static bool leave_lane (struct run *in, struct command *command, int status)
{
    const command_result *before = command->before.result;
    bool was_trial = command->is_trial;
    if (was_trial)
        verdicts_tried (&in->verdicts, before->peer,
                        command_status (before->exit_code, before->signal), status);
    command->is_trial = false;
    command->lane = 0;
    return was_trial;
}

static void forget_before (struct command *command)
{
    free (command->before.memory);
    manifest_free (&command->manifest_before);
    command->before = (fleet_end){0};
}

void ends_forget (struct command *command)
{
    if (command->is_held)
        free (command->held.memory);
    forget_before (command);
    inputs_free (&command->item.inputs);
    manifest_free (&command->manifest);
    free (command->live.bytes[0].bytes);
    free (command->live.bytes[1].bytes);
    *command = (struct command){0};
}

static void count (struct run *in, struct command *command, fleet_end *ended)
{
    control_death death = death_of (ended->result);
    death.is_last |= command->is_kept; /* the cluster has made its tries */
    if (!take_files (in, command, ended, &death)) {
        control_redo (in->control, command->item.number);
        free (ended->memory);
        return;
    }
    in->limited_ns = 0;
    uint64_t run_ns = ended->result ? ended->result->run_ns : 0;
    control_end_kind kind =
        control_end (in->control, command->item.number, &death, command->begun_ns + run_ns);
    if (ended->result)
        window_add (&in->window, run_ns,
                    command->item.inputs.block_size + ended->result->output_size +
                        ended->result->files_size);
    if (kind == CONTROL_FINAL)
        settle (in, command, ended, &death);
    else
        free (ended->memory);
    if (kind == CONTROL_REPEATS)
        return;
    ends_forget (command);
    ends_print (in);
}

static void release_all (struct run *in)
{
    EACH_COMMAND (at, in)
    {
        fleet_end ended = at->held;
        if (!at->is_held)
            continue;
        at->is_held = false;
        ends_take (in, at, &ended);
    }
}

void ends_take (struct run *in, struct command *command, fleet_end *ended)
{
    const command_result *result = ended->result;
    if (result && result->err == PX_EAGAIN) {
        take_back (in, command, ended);
        return;
    }
    /* the command that runs here can be writing to the same files */
    if (in->runs_here && !command->is_here && result && result->files_size) {
        command->held = *ended;
        command->is_held = true;
        return;
    }
    bool has_run = result && result->err == PX_OK;
    bool was_trial = leave_lane (
        in, command,
        has_run && !in->cancel_ns ? command_status (result->exit_code, result->signal) : -1);
    forget_before (command);
    command->is_announced = command->has_moved = false;
    if (!has_run || command->is_here || in->cancel_ns || !doubt (in, command, ended))
        count (in, command, ended);
    if (was_trial)
        release_all (in);
}

/* No host fits a lane. Its commands have the ends that they had before. */
static void take_refused (struct run *in, int lane)
{
    EACH_COMMAND (at, in)
    {
        if (!at->item.number || at->lane != lane || at->is_here || at->is_held)
            continue;
        fleet_end before = at->before;
        leave_lane (in, at, -1);
        manifest_free (&at->manifest);
        at->manifest = at->manifest_before;
        at->manifest_before = (manifest){0};
        at->before = (fleet_end){0};
        at->is_kept = at->was_kept;
        control_revive (in->control, at->item.number);
        ends_take (in, at, &before);
    }
    release_all (in);
}

void ends_take_next (struct run *in, const fleet_end *ended, bool is_here)
{
    fleet_end next = *ended;
    struct command *command = NULL;
    if (ended->refused_lane) {
        take_refused (in, ended->refused_lane);
        return;
    }
    EACH_COMMAND (at, in)
    {
        if (at->item.number && at->serial == ended->serial && at->is_here == is_here &&
            !at->is_kept)
            command = at;
    }
    if (command == in->runs_here)
        in->runs_here = NULL;
    if (command)
        ends_take (in, command, &next);
    else
        free (next.memory);
    if (is_here)
        release_all (in);
}

void ends_take_all (struct run *in)
{
    in->failed |= !in->cancel_ns;
    in->runs_here = NULL;
    control_no_more (in->control);
    EACH_COMMAND (at, in)
    {
        fleet_end ended = at->is_held ? at->held : (fleet_end){0};
        at->is_held = false;
        if (at->item.number && !in->has_no_hosts)
            count (in, at, &ended);
        else
            free (ended.memory);
    }
}
