/* The ends of commands: which one counts, and what becomes of its files and its output. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "base/print.h"
#include "commands/policy/causes.h"
#include "commands/host/programs.h"
#include "commands/client/state.h"
#include "cli/output.h"

#define LATE "ended by --timeout"

enum { CONFLICTS_SERIAL = 3 /* of one command, after which serialize_copies () applies */ };

/* ---- output ----------------------------------------------------------------------------------- */

void ends_print (struct run *in)
{
    report_hide (in->report);
    if (!printer_print (in->printer, in->settings.in_order ? run_first (in) : UINT64_MAX))
        run_fail (in, "standard output");
}

/* Remove the standard output of an end, and keep its standard error. */
static void drop_answer (fleet_end *of)
{
    ((command_result *)of->memory)->output_size = 0;
    of->output = of->errors;
}

/* Write the files of --results. False: the run has failed. */
static bool save_results (struct run *in, const struct command *ended, const fleet_end *end)
{
    const template_values values = run_values (in, &ended->item, end->result->slot);
    if (results_add (in->results, &values, end))
        return true;
    run_fail (in, in->settings.results);
    return false;
}

/* Print the output of a command when it is its turn. The answer of a persistent worker states that the work is done, so
 * a command whose changes were not committed has none. */
static void keep_output (struct run *in, const struct command *ended, fleet_end *end)
{
    uint32_t slot = end->result ? end->result->slot : 1;
    const template_values values = run_values (in, &ended->item, slot);
    bool is_committed = end->verdict.answer == COMMIT_DONE;
    bool has_begun = live_trim (ended, end);
    if (end->result && in->settings.from.lines && !is_committed)
        drop_answer (end);
    if (!printer_add (in->printer, &values, end))
        exit (run_complain ("output", strerror (ENOMEM)));
    if (in->settings.heads && !has_begun)
        printer_head (in->printer, run_line (in, &ended->item, slot));
}

/* ":" = this one */
static const char *name_of_host (const struct run *in, const struct command *command,
                                 const command_result *result)
{
    return !result || fleet_is_here (in->fleet, result->peer) ? ":" : result->peer;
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

static bool is_once (const struct run *in, const struct command *command)
{
    return in->settings.fleet.head.once ||
           (command->home && fleet_terms_of (in->fleet, command->home)->once);
}

static control_death death_of (const command_result *result)
{
    if (!result)
        return (control_death){0, SIGTERM, false}; /* cancelled with all others */
    if (result->err == PX_OK)
        return (control_death){result->exit_code, result->signal, false};
    return (control_death){EXIT_OTHER, 0, result->err == PX_ELOST || result->err == PX_ENOBODY};
}

/* Say why a command has failed, besides its exit code. */
static void tell_failure (struct run *in, const struct command *failed, uint32_t slot,
                          const char *why, size_t size)
{
    char *command = run_line (in, &failed->item, slot);
    report_hide (in->report);
    if (failed->call.name)
        output_tell ("peer-run: a call of '%s': %.*s\n", failed->call.name, (int)size, why);
    else
        output_tell (*command ? "peer-run: command %llu (%s): %.*s\n"
                              : "peer-run: command %llu%s: %.*s\n",
                     (unsigned long long)failed->item.number, command, (int)size, why);
    free (command);
}

/* A command whose end the policy judges. */
typedef struct judging {
    struct run *in;
    struct command *command;
    fleet_end *ended;
    int lane; /* of the place that was asked for last */
} judging;

static bool can_start (void *context, rerun_place place)
{
    char need[48];
    judging *of = context;
    struct run *in = of->in;
    pxi_format (need, sizeof need, "memory>%uM", of->ended->result->memory_mib);
    if (!run_open_fleet (in))
        return false;
    of->lane = place == RERUN_HERE       ? run_lane (in, of->command, NULL)
               : place == RERUN_LARGER   ? run_lane (in, of->command, need)
               : place == RERUN_IN_PLACE ? fleet_shared_lane (in->fleet, of->command->home)
               : place == RERUN_ISOLATED && !in->is_alone ? run_fallback_lane (in, of->command)
                                                          : 0;
    return of->lane || place == RERUN_ANYWHERE;
}

static rerun_place judge (judging *of, rerun_case ended)
{
    ended.result = of->ended->result;
    ended.is_once = is_once (of->in, of->command);
    ended.can_start = can_start;
    ended.context = of;
    return rerun_judge (&of->in->policy, &of->command->history, &ended, px_now_ns ());
}

/* A command that starts again in a lane keeps its end, in case that no host fits the lane. */
static void restart (const judging *of, void (*count_as) (control *, uint64_t))
{
    struct command *command = of->command;
    if (of->lane) {
        command->lane = of->lane;
        command->before = *of->ended;
        command->was_kept = command->is_kept;
    } else {
        free (of->ended->memory);
    }
    count_as (of->in->control, command->item.number);
}

/* Copy mode cannot tell whether a command has read a file that it leaves behind, so each commit of a scratch file
 * conflicts with all running commands. With --isolate, no run in place can end that. */
static void serialize_copies (struct run *in, const struct command *command, const fleet_end *ended)
{
    if (in->is_serial || !in->settings.fleet.head.isolates ||
        command->history.n_conflicts < CONFLICTS_SERIAL ||
        !(ended->result->flags & RESULT_WAS_COPIED))
        return;
    in->is_serial = true;
    send_resize (in);
    report_hide (in->report);
    output_tell ("peer-run: warning: commands in copy mode keep changing the same files, so they "
                 "now run one at a time: %s; make the command delete its scratch files, or name "
                 "its output files with --return\n",
                 ended->verdict.why.what);
}

/* Return true if a command runs again after a conflict or an abort. */
static bool run_again (struct run *in, struct command *command, fleet_end *ended)
{
    judging own = {in, command, ended, 0};
    uint32_t n_here = 0;
    EACH_COMMAND (at, in)
    n_here += at->was_sent_home;
    const rerun_place place = judge (
        &own, (rerun_case){.discard = ended->verdict.answer == COMMIT_CONFLICT   ? DISCARD_CONFLICT
                                      : ended->verdict.why.code == ABORT_BORROWS ? DISCARD_SOFTWARE
                                      : ended->verdict.is_temporary              ? DISCARD_TEMPORARY
                                                                                 : DISCARD_ABORT,
                           .is_here_idle = n_here < in->local.slots,
                           .n_rivals = in->is_serial ? in->n_used : 0});
    if (!place)
        return false;
    if (ended->verdict.why.code == ABORT_BORROWS && (ended->result->flags & RESULT_HAS_BORROWED))
        recall_forget_inherited (in->sharing.earlier);
    const bool is_local = place == RERUN_HERE || place == RERUN_ISOLATED;
    serialize_copies (in, command, ended);
    losses_note_rerun (in, command, ended, is_local);
    command->was_sent_home = is_local || command->history.needs_temporary;
    restart (&own, control_redo);
    return true;
}

/* Say why a command does not run again locally. An option is named only if the user has typed it. */
static const char *explain_no_rerun (const struct run *in, const struct command *failed)
{
    const fleet_plan *plan = &in->settings.fleet;
    if (is_once (in, failed))
        return plan->head.once ? "; without --once, it would run again locally"
                               : "; it may start only once, so it does not run again locally";
    if (plan->head.isolates && !plan->not_here)
        return "; without --isolate, it would run locally on your real files";
    if (plan->is_left_out)
        return plan->is_managed
                   ? "; it would run locally if this host (':') were among the listed hosts"
                   : "; it would run locally, but the cluster file says not to run commands on "
                     "this host";
    if (plan->not_here)
        return "; without --not-here, it would run locally";
    return in->cancel_ns ? "" : "; it would run locally if this host met its requirements";
}

static void tell_uncommitted (struct run *in, const struct command *failed, const fleet_end *ended)
{
    char why[2 * PX_WHY_SIZE];
    pxi_printer to = {why, sizeof why, 0};
    const reason *cause = &ended->verdict.why;
    if (ended->verdict.answer == COMMIT_FAILED) {
        pxi_print (&to, "%s%s", cause->what, cause->advice);
    } else { /* many commands may fail alike, so each advice is given once */
        const char *advice = explain_no_rerun (in, failed);
        const bool is_new = waste_take_advice (&in->waste, cause);
        pxi_print (&to, "%s%s%s", cause->what, is_new ? cause->advice : "",
                   is_new || advice != in->no_rerun_advice ? advice : "");
        in->no_rerun_advice = advice;
    }
    if (ended->verdict.extent == COMMIT_UNCHANGED && ended->result->run_ns >= WASTE_LONG_NS)
        pxi_print (&to, "; discarded %.0f s of work", (double)ended->result->run_ns / 1e9);
    tell_failure (in, failed, ended->result->slot, why, strlen (why));
}

static void commit_files (struct run *in, struct command *command, fleet_end *ended)
{
    if (ended->result->files_size && !ended->is_decided)
        stopping_expect_commit ();
    replay_commit (in, command, ended);
    fleet_commit (in->fleet, ended);
}

/* Return true if the host or its memory limit has failed the command. Other faults are only suspicions. */
static bool is_hosts_fault (const command_result *of)
{
    return of->fault == FAULT_SURE || of->fault == FAULT_HUNGRY || of->fault == FAULT_CROWDED;
}

/* Discarded attempts count too, since local commands that use the file make remote ones conflict. With -j 1, a local
 * command runs only while no other one is committed. */
static void warn_of_scratch (struct run *in, const struct command *command, const fleet_end *ended)
{
    const fleet_plan *plan = &in->settings.fleet;
    if (!ended->result->note_size || ended->result->fault ||
        ended->result->flags & RESULT_WAS_COPIED || plan->not_here || plan->head.isolates ||
        in->sharing.is_ordered)
        return;
    const char *path = sharing_find_scratch (&in->sharing, command->item.number, ended->note,
                                             ended->result->note_size);
    if (!path)
        return;
    const size_t n = strlen (in->origin.home);
    const bool is_sure = *path != *COMMAND_OVERWRITTEN;
    path += !is_sure;
    path += !strncmp (path, in->origin.home, n) && path[n] == '/' ? n + 1 : 0;
    report_hide (in->report);
    output_tell (
        "peer-run: warning: several %s %s '%s'%s. Those that run on this host share that file, and "
        "may produce wrong results%s; use a different file name in each, or add --isolate\n",
        command->call.name ? "calls" : "commands", is_sure ? "use" : "overwrite", path,
        is_sure ? " as a scratch file" : "", is_sure ? "" : " if they read it back");
}

/* Commit the files of a command, also if it has failed or was interrupted: in place they would be there, too. Return
 * false if it runs again instead. */
static bool take_files (struct run *in, struct command *command, fleet_end *ended,
                        control_death *death)
{
    const command_result *result = ended->result;
    if (!result || result->err != PX_OK || command->was_attached)
        return true;
    commit_files (in, command, ended);
    commit_answer answer = ended->verdict.answer;
    if (answer == COMMIT_DONE) {
        if (driver_is_counted (in, &command->item))
            losses_note_commit (in, command, result);
        return true;
    }
    if (answer != COMMIT_FAILED && !in->cancel_ns && !is_hosts_fault (result) &&
        run_again (in, command, ended))
        return false;
    if (!is_hosts_fault (result))
        tell_uncommitted (in, command, ended);
    in->failed |= answer == COMMIT_FAILED;
    *death = (control_death){.exit_code = EXIT_OTHER, .is_last = true};
    return true;
}

/* Outputs may wait long for their turn, and need less memory without the log, which comes after them. */
static void forget_files (fleet_end *of)
{
    size_t size = of->result ? (size_t)(of->files - (char *)of->memory) : 0;
    char *smaller = size && of->result->files_size ? realloc (of->memory, size) : NULL;
    if (!smaller)
        return;
    of->memory = smaller;
    of->result = (const command_result *)(void *)smaller;
    of->output = smaller + sizeof *of->result;
    of->errors = of->output + of->result->output_size;
    of->files = smaller + size;
}

static void tell_memory (struct run *in, const struct command *killed, const command_result *result)
{
    char why[PX_WHY_SIZE];
    const char *beside = result->fault == FAULT_CROWDED ? ", together with other commands" : "";
    if (result->flags & RESULT_RAN_OUT)
        pxi_format (why, sizeof why,
                    "killed because %s ran out of memory%s; use less memory, or add a host with "
                    "more than %u MiB",
                    result->peer, beside, result->memory_mib);
    else
        pxi_format (why, sizeof why,
                    "killed at the memory limit: over %u MiB on %s%s; use less memory, or raise "
                    "--job-memory of the peerd on that host",
                    result->memory_mib, result->peer, beside);
    tell_failure (in, killed, result->slot, why, strlen (why));
}

/* This end counts: tell and log it, and keep the output. */
static void settle (struct run *in, struct command *command, fleet_end *ended,
                    const control_death *death)
{
    in->n_sent_home += command->was_sent_home;
    if (ended->accesses && in->settings.driver)
        driver_report_files (in, command, ended);
    forget_files (ended);
    const command_result *result = ended->result;
    const bool is_counted = driver_is_counted (in, &command->item);
    if (is_counted) {
        report_end (in->report, name_of_host (in, command, result), result ? result->run_ns : 0,
                    death->exit_code || death->signal);
        run_report (in, command, ended, death);
    }
    /* --resume skips what the job log lists, so the files of --results come first. An output that is not saved is
     * printed, and its command is not logged unless it must not run twice. */
    bool has_files =
        in->results && result && result->err == PX_OK && ended->verdict.answer == COMMIT_DONE;
    bool is_saved = has_files && save_results (in, command, ended);
    bool is_finished = !has_files || is_saved || in->settings.fleet.head.once;
    /* A driver learns from the exit code that the whole run has failed. */
    bool is_logged = result ? is_finished : !in->settings.fleet.head.is_driven;
    if (in->log && is_logged && is_counted && !(command->was_attached && in->settings.appends))
        write_log (in, command, death, result);
    if (in->kept && result && ended->verdict.answer == COMMIT_DONE)
        kept_settle (in->kept, command, death->exit_code || death->signal);
    if (death->exit_code < 0)
        tell_failure (in, command, result ? result->slot : 1, LATE, strlen (LATE));
    if (result && (result->fault == FAULT_HUNGRY || result->fault == FAULT_CROWDED))
        tell_memory (in, command, result);
    if (result && in->settings.driver) {
        live_trim (command, ended);
        driver_complete (in, command, ended, death);
        free (ended->memory);
        return;
    }
    if (!is_saved && (!result || result->err == PX_OK)) {
        keep_output (in, command, ended);
        return;
    }
    if (!is_saved)
        tell_failure (in, command, result->slot, ended->errors, result->error_size);
    free (ended->memory);
}

/* ---- whose failure it is ---------------------------------------------------------------------- */

/* Return what the host is at fault for, and write why. A program that it lacks counts if it can start here. */
static command_fault read_fault (const fleet_end *ended, char why[LIMITS_WHY_SIZE])
{
    char real[PATH_MAX];
    command_fault fault = ended->result->fault;
    const char *at = ended->note, *end = at + ended->result->note_size;
    while (fault == FAULT_LACKS && at < end && at + strlen (at) + 1 < end) {
        const char *lack = at + strlen (at) + 1;
        const program_search here = {environ, ""};
        if (program_can_start (&here, at, true, why) &&
            (!(ended->result->flags & RESULT_HAD_ROOT) || program_is_of_host (&here, at, real))) {
            const px_reason lacked = pxi_reason_of (PX_REASON_LACKS, lack);
            pxi_reason_word (&lacked, why, LIMITS_WHY_SIZE);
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

static void note_pause (struct run *in, const char *host, const char *why)
{
    if (!rerun_pause (&in->policy, host, why, px_now_ns ()))
        return;
    report_hide (in->report);
    output_tell ("peer-run: warning: %s is paused, and will be tried again: %s\n", host, why);
}

/* Return true if a command that was killed for memory starts again. */
static bool move_hungry (judging *of, rerun_case judged)
{
    const command_result *result = of->ended->result;
    judged.fault = result->fault;
    judged.is_unwanted = judged.is_unwanted || !learning_note_kill (of->in, of->command, result);
    if (!judge (of, judged))
        return false;
    losses_note_failure (of->in, of->command, result, "it was over the host's memory limit");
    restart (of, control_return);
    return true;
}

/* Return true if the end of a command on another host does not count, or not yet. A failure says nothing about the host
 * if the files that the command read have changed. One of the --retries leaves its files, as it would in place. */
static bool doubt (struct run *in, struct command *command, fleet_end *ended)
{
    char why[LIMITS_WHY_SIZE];
    const command_result *result = ended->result;
    const bool has_tries = in->settings.has_tries, has_failed = result->exit_code || result->signal;
    judging own = {in, command, ended, 0};
    rerun_case judged = {.why = why,
                         .is_unwanted = command->was_attached || control_halts (in->control),
                         .has_no_trial = in->settings.from.lines,
                         .has_no_tries =
                             has_tries && (command->is_kept ||
                                           !control_has_tries (in->control, command->item.number))};
    if (result->fault == FAULT_HUNGRY || result->fault == FAULT_CROWDED)
        return move_hungry (&own, judged);
    if (result->is_like_here || result->was_ended)
        return false;
    judged.fault = read_fault (ended, why);
    if (has_failed && has_tries && !judged.fault && !command->was_attached)
        commit_files (in, command, ended);
    else if (has_failed && (result->flags & RESULT_HAD_ROOT) && !command->is_kept)
        fleet_validate (in->fleet, ended);
    if (((result->flags & RESULT_IS_ABORTED) || ended->verdict.answer != COMMIT_DONE) &&
        !is_hosts_fault (result))
        return false;
    rerun_host *host = rerun_find (&in->policy, result->peer, true);
    if (host && !result->fault && *ended->note)
        pxi_format (host->differs, sizeof host->differs, "%s", ended->note);
    if (result->flags & RESULT_HOST_PAUSES)
        note_pause (in, result->peer, why);
    const rerun_place place = judge (&own, judged);
    if (place == RERUN_WAIT) {
        command->held = *ended;
        command->is_held = true;
    } else if (place) {
        if (judged.fault || !has_tries)
            losses_note_failure (in, command, result,
                                 judged.fault ? why
                                              : "it failed on that host, and may succeed locally");
        restart (&own, place == RERUN_ANYWHERE ? control_return
                       : judged.fault          ? control_redo
                                               : control_retry);
    }
    return place != RERUN_NEVER;
}

/* ---- all ends --------------------------------------------------------------------------------- */

/* The command has not started, since its host is over a limit or has no room for it, or since it is not its turn.
 * After a transient fault of the host, it may have run without effect. */
static void take_back (struct run *in, struct command *command, fleet_end *unstarted)
{
    char why[LIMITS_WHY_SIZE];
    const char *host = name_of_host (in, command, unstarted->result);
    snprintf (why, sizeof why, "%.*s", (int)unstarted->result->error_size, unstarted->errors);
    if (unstarted->result->flags & RESULT_HOST_PAUSES) {
        note_pause (in, unstarted->result->peer, why);
        command->history.has_moved = true;
        losses_note_failure (in, command, unstarted->result, why);
        command->n_wasted += unstarted->result->run_ns != 0;
    } else if (!copies_notice (in, unstarted) && *why) {
        report_limit (in->report, host, why);
        snprintf (in->limit, sizeof in->limit, "%.*s: %s", PX_NAME_SIZE_MAX,
                  strcmp (host, ":") ? host : "this host", why);
        in->limited_ns = px_now_ns ();
        command->was_limited = !command->lane;
    }
    command->n_returns++;
    in->started_ns = !*why && in->started_ns != UINT64_MAX ? 0 : in->started_ns;
    control_return (in->control, command->item.number);
    free (unstarted->memory);
}

/* The start in a lane has ended with this status; -1 = it did not start. Return true if it was a trial. */
static bool leave_lane (struct run *in, struct command *command, int status)
{
    const command_result *before = command->before.result;
    bool was_trial = before && command->history.is_trial;
    if (was_trial)
        rerun_tried (&in->policy, before, status);
    command->history.is_trial = false;
    command->lane = 0;
    return was_trial;
}

static void count (struct run *in, struct command *command, fleet_end *ended)
{
    control_death death = death_of (ended->result);
    death.is_last |= command->is_kept; /* the cluster has made its tries */
    death.is_last |= command->is_cancelled;
    if (!take_files (in, command, ended, &death))
        return;
    advice_take_end (in, &command->item, ended->result);
    in->limited_ns = 0;
    in->started_ns = in->started_ns == UINT64_MAX ? UINT64_MAX : 0;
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
    numbers_release (in, command, run_ns);
    if (command->has_started) /* a kept end has no serial number of this run */
        fleet_forget (in->fleet, command->serial);
    run_forget (command);
    ends_print (in);
}

static void release_all (struct run *in)
{
    EACH_COMMAND (at, in)
    {
        fleet_end ended = at->held;
        if (!at->is_held || at->is_early)
            continue;
        at->is_held = false;
        ends_take (in, at, &ended);
    }
}

void ends_take (struct run *in, struct command *command, fleet_end *ended)
{
    const command_result *result = ended->result;
    if (result && result->err != PX_OK)
        stopping_tell_discarded (in, command, result->err == PX_EAGAIN);
    if (result && result->err == PX_EAGAIN) {
        take_back (in, command, ended);
        return;
    }
    bool has_run = result && result->err == PX_OK;
    command->has_run |= has_run;
    if (has_run) {
        copies_notice (in, ended);
        warn_of_scratch (in, command, ended);
    }
    bool was_trial = leave_lane (
        in, command,
        has_run && !in->cancel_ns ? command_status (result->exit_code, result->signal) : -1);
    if (command->before.result && !command->was_kept)
        fleet_forget (in->fleet, command->before.serial);
    free (command->before.memory);
    command->before = (fleet_end){0};
    command->is_announced = command->history.has_moved = command->was_limited = false;
    if (!has_run || in->cancel_ns || !doubt (in, command, ended))
        count (in, command, ended);
    if (was_trial)
        release_all (in);
}

/* Fail a command whose own options match no host. */
static void take_unplaced (struct run *in, struct command *command)
{
    command_result *result = calloc (1, sizeof *result + PX_WHY_SIZE);
    if (!result)
        exit (run_complain ("output", strerror (ENOMEM)));
    char *why = (char *)(result + 1);
    fleet_explain (in->fleet, command->home, why, PX_WHY_SIZE);
    result->err = PX_ENOBODY;
    result->error_size = strlen (why);
    result->serial = command->serial;
    const fleet_end ended = fleet_end_of (result);
    ends_take_next (in, &ended);
}

/* A command cannot start in its lane, so it has the end that it had before. */
static void fall_back (struct run *in, struct command *at)
{
    fleet_end before = at->before;
    leave_lane (in, at, -1);
    at->was_sent_home = false;
    if (!before.result) { /* it went there without a remote attempt */
        if (at->is_away)
            control_return (in->control, at->item.number);
        at->is_away = false;
        return;
    }
    at->is_away = false;
    at->before = (fleet_end){0};
    at->is_kept = at->was_kept;
    if (!at->is_kept) {
        fleet_forget (in->fleet, at->serial);
        at->serial = before.serial;
    }
    control_revive (in->control, at->item.number);
    ends_take (in, at, &before);
}

/* No host fits a lane. */
static void take_refused (struct run *in, int lane)
{
    EACH_COMMAND (at, in)
    {
        if (at->is_away && !at->lane && at->home == lane)
            take_unplaced (in, at);
        else if (at->item.number && at->lane == lane && !at->is_held)
            fall_back (in, at);
    }
    release_all (in);
}

/* Learn what commands cost here and on other hosts. */
static void measure (struct run *in, const struct command *of, const fleet_end *ended)
{
    const command_result *result = ended->result;
    px_file log = {.size = result->files_size};
    uint32_t n_away = 0;
    if (fleet_is_here (in->fleet, result->peer)) {
        payoff_ran_here (&in->payoff, result->slot, result->run_ns, px_now_ns ());
        return;
    }
    if (result->flags & RESULT_LARGE_FILES && result->files_size == sizeof log)
        memcpy (&log, ended->files, sizeof log);
    for (uint32_t i = 0; of->input_bytes >= PAYOFF_LARGE && i < in->n_used; i++)
        n_away += in->commands[i].is_away && !in->commands[i].lane;
    payoff_ran_there (&in->payoff, result->run_ns, of->input_bytes, log.size + result->output_size,
                      pxi_min (n_away, in->n_remote_slots));
}

/* A host that runs tasks in place has returned one, since one of its paths is not shared. */
static void take_for_abort (fleet_end *of)
{
    command_result *result = of->memory;
    result->err = PX_OK;
    result->exit_code = EXIT_ABORTED;
    result->slot = 1;
    of->is_decided = true;
    of->verdict = (coordinator_verdict){.answer = COMMIT_ABORT};
    pxi_format (of->verdict.why.shown, sizeof of->verdict.why.shown, "%.200s", of->note);
    reason_word (&of->verdict.why, REASON_UNSHARED, result->peer);
    result->note_size = 0;
    of->note = "";
}

/* A worker was not ready for a driver's request. That says nothing about the host, and is not counted. */
static void take_declined (struct run *in, struct command *command, fleet_end *ended)
{
    live_trim (command, ended);
    driver_complete (in, command, ended, &(control_death){0});
    in->driver.n_requests--;
    free (ended->memory);
    control_drop (in->control, command->item.number);
    numbers_release (in, command, 0);
    run_forget (command);
}

void ends_take_next (struct run *in, const fleet_end *ended)
{
    fleet_end next = *ended;
    struct command *command = NULL;
    if (ended->refused_lane) {
        take_refused (in, ended->refused_lane);
        return;
    }
    EACH_COMMAND (at, in)
    {
        if (at->is_away && at->serial == ended->serial)
            command = at;
    }
    if (!command) {
        free (next.memory);
        return;
    }
    if (in->settings.fleet.head.is_driven && next.result && next.verdict.answer == COMMIT_DONE &&
        driven_is_declined (next.output, next.result->output_size)) {
        take_declined (in, command, &next);
        return;
    }
    losses_note_end (in, command, next.result);
    const bool is_unshared = next.result && (next.result->flags & RESULT_IS_UNSHARED);
    if (is_unshared && !command->before.result) {
        take_for_abort (&next);
    } else if (is_unshared || (next.result && next.result->err == PX_ENOBODY && command->lane)) {
        free (next.memory);
        command->is_unfit = true;
        fall_back (in, command);
        release_all (in);
        return;
    }
    if (next.result && next.result->err == PX_OK && !in->is_alone)
        measure (in, command, &next);
    if (next.result && !(next.result->flags & RESULT_IS_ABORTED))
        learning_note_end (in, command, next.result);
    command->is_away = false;
    command->is_held = command->is_early = in->sharing.is_ordered;
    if (command->is_held)
        command->held = next;
    else
        ends_take (in, command, &next);
}

/* Return true if an end was taken. After --halt or an interrupt, a serial loop would not have started the later
 * commands. One that was given back starts again when the turn has moved on. */
static bool take_due (struct run *in)
{
    uint64_t before = in->turn;
    bool halts = control_halts (in->control), has_taken = false;
    in->turn = halts ? in->turn : run_first (in);
    EACH_COMMAND (at, in)
    {
        fleet_end ended = at->held;
        bool is_due = at->item.number == in->turn;
        if (!at->is_early ||
            (!is_due && !halts && (in->turn == before || ended.result->err != PX_EAGAIN)))
            continue;
        at->is_held = at->is_early = false;
        has_taken = true;
        if (is_due || !halts) {
            ends_take (in, at, &ended);
        } else {
            control_return (in->control, at->item.number);
            free (ended.memory);
        }
    }
    return has_taken;
}

static bool is_any_away (struct run *in)
{
    EACH_COMMAND (at, in)
    {
        if (at->is_away)
            return true;
    }
    return false;
}

void ends_take_due (struct run *in)
{
    while (in->sharing.is_ordered && take_due (in))
        continue;
    if (control_halts (in->control) && !is_any_away (in))
        release_all (in); /* a trial that was given back does not start again */
}

void ends_take_all (struct run *in)
{
    in->failed |= !in->cancel_ns;
    in->cancel_ns = in->cancel_ns ? in->cancel_ns : px_now_ns (); /* nothing runs again */
    control_no_more (in->control);
    EACH_COMMAND (at, in)
    {
        fleet_end ended = at->is_held ? at->held : (fleet_end){0};
        bool is_dropped = at->is_early || !(at->is_held || at->is_away);
        if (at->is_away)
            stopping_tell_discarded (in, at, false);
        at->is_held = at->is_early = at->is_away = false;
        if (at->item.number && !in->has_no_hosts && !is_dropped)
            count (in, at, &ended);
        else
            free (ended.memory);
    }
}
