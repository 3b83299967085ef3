/* Discarded attempts: find them, report them (policy/waste.h), and keep kinds of commands local that always abort
 * (policy/fallback.h).
 *
 * The library repeats lost and slow subtasks without notice. But each attempt sends a heartbeat every second, so those
 * that have run for longer are known. */
#include <string.h>

#include "base/number.h"
#include "base/print.h"
#include "cli/output.h"
#include "commands/client/state.h"
#include "commands/protocol/questions.h"
#include "core/limits.h"

#define SILENT_NS (2 * QUESTION_ALIVE_NS) /* after which an attempt may be lost */
#define LOST "the host was lost, or stopped responding"

static void tell (void *context, const char *line)
{
    const struct run *in = context;
    report_hide (in->report);
    output_tell ("peer-run: %s\n", line);
}

static waste *waste_of (struct run *in)
{
    in->waste.tell = tell;
    in->waste.context = in;
    return &in->waste;
}

static void add (struct run *in, const struct command *command, waste_loss loss)
{
    in->n_discarded += loss.cause != WASTE_TWIN;
    char subject[PX_WHY_SIZE];
    run_name (in, command, subject);
    loss.subject = subject;
    loss.host = fleet_is_here (in->fleet, loss.host) ? "this host" : loss.host;
    waste_add (waste_of (in), &loss, px_now_ns ());
}

/* ---- attempts with a result ------------------------------------------------------------------- */

/* The tasks of a persistent worker are one kind, unless its driver tells them apart. */
static const fallback_key *key_of (const struct run *in, const struct command *command,
                                   fallback_key *key)
{
    *key = (fallback_key){.program = command->call.kind};
    if (command->call.name || in->settings.fleet.head.server)
        return key;
    const template_values values = run_values (in, &command->item, 1);
    char **words = template_fill (in->template, &values);
    if (words)
        *key = fallback_key_of ((const char *const *)words);
    free (words);
    return key;
}

bool losses_keep_local (struct run *in, struct command *sent)
{
    fallback_key key;
    const fallback_place place =
        in->fallback.n ? fallback_choose (&in->fallback, key_of (in, sent, &key), px_now_ns ())
                       : FALLBACK_ANYWHERE;
    sent->is_probe = place == FALLBACK_PROBE;
    return place == FALLBACK_LOCAL;
}

void losses_note_commit (struct run *in, const struct command *command,
                         const command_result *result)
{
    fallback_key key;
    const bool was_remote = (result->flags & (RESULT_HAD_ROOT | RESULT_WAS_COPIED)) &&
                            !command->history.needs_temporary;
    in->sharing.n_remote += was_remote && !result->is_like_here;
    if (was_remote && in->fallback.n)
        fallback_note_success (&in->fallback, key_of (in, command, &key));
    else if (command->is_probe && !command->was_sent_home)
        fallback_note_missed_probe (&in->fallback, key_of (in, command, &key));
}

/* The reason why a detached command runs again is told by replay.c. */
void losses_note_rerun (struct run *in, struct command *command, const fleet_end *ended,
                        bool runs_locally)
{
    fallback_key key;
    const command_result *result = ended->result;
    const bool is_conflict = ended->verdict.answer == COMMIT_CONFLICT,
               borrows = ended->verdict.why.code == ABORT_BORROWS && !runs_locally;
    if (runs_locally && (!is_conflict || command->history.n_conflicts > 1))
        fallback_note_abort (&in->fallback, key_of (in, command, &key), result->run_ns,
                             px_now_ns ());
    if (runs_locally)
        in->last_abort = ended->verdict.why;
    if (!command->is_kept || result->run_ns >= WASTE_LONG_NS)
        add (in, command,
             (waste_loss){.cause = is_conflict ? WASTE_CONFLICT
                                   : borrows   ? WASTE_FAILURE
                                               : WASTE_ABORT,
                          .host = result->peer,
                          .why = ended->verdict.why.what,
                          .reason = &ended->verdict.why,
                          .runs_locally =
                              runs_locally && !*fleet_terms_of (in->fleet, command->home)->need,
                          .runs_in_place = command->history.was_sent_in_place && !is_conflict,
                          .run_ns = result->run_ns});
}

void losses_note_failure (struct run *in, const struct command *command,
                          const command_result *result, const char *why)
{
    if (result->run_ns)
        add (in, command,
             (waste_loss){.cause = WASTE_FAILURE,
                          .host = result->peer,
                          .why = why,
                          .run_ns = result->run_ns});
}

/* ---- attempts without a result ---------------------------------------------------------------- */

static bool is_open (const attempt_seen *of)
{
    return of->last.attempt && !of->is_told;
}

bool losses_has_host (const struct run *in, const char *peer)
{
    EACH_PATH (lost, in->lost_hosts) {
        if (!strcmp (lost, peer))
            return true;
    }
    return false;
}

static void lose (struct run *in, const struct command *command, attempt_seen *lost, bool is_twin)
{
    if (!losses_has_host (in, lost->last.peer))
        text_push (&in->lost_hosts, lost->last.peer);
    if (!is_twin || !in->settings.driver) /* a driver would show it as a warning */
        add (in, command,
             (waste_loss){.cause = is_twin ? WASTE_TWIN : WASTE_LOST,
                          .host = lost->last.peer,
                          .why = is_twin ? "another attempt finished first" : LOST,
                          .run_ns = lost->last.heard_ns - lost->first_ns + QUESTION_ALIVE_NS});
    lost->is_told = true;
    in->numbers.n_lost += !is_twin;
}

/* Return the record of a heartbeat's attempt. A new one replaces the attempt that has been silent longest. */
static attempt_seen *find (struct run *in, struct command *command, const fleet_heartbeat *beat)
{
    attempt_seen *oldest = command->attempts;
    EACH_ATTEMPT (at, command) {
        if (at->last.attempt == beat->attempt)
            return at;
        oldest = at->last.heard_ns < oldest->last.heard_ns ? at : oldest;
    }
    if (is_open (oldest))
        lose (in, command, oldest, false);
    *oldest = (attempt_seen){.first_ns = beat->heard_ns};
    return oldest;
}

/* ---- attempts in place ------------------------------------------------------------------------ */

/* The writes of an attempt in place stay, so every repetition is reported. */
static void tell_repeated (struct run *in, struct command *command, const char *peer)
{
    char subject[PX_WHY_SIZE];
    if (!command->in_place.attempt)
        return;
    run_name (in, command, subject);
    report_hide (in->report);
    output_tell (
        "peer-run: warning: %s is repeated on %s after it has run in place on %s; the first run "
        "wrote directly to your files and was not undone, so check those files\n",
        subject, fleet_is_here (in->fleet, peer) ? "this host" : peer, command->in_place.peer);
    command->in_place.attempt = 0;
}

/* The tasks of a persistent worker's piece have one claim. */
static void take_claim (struct run *in, const fleet_heartbeat *claim)
{
    const uint64_t n = in->settings.fleet.head.server ? COMMAND_BATCH_MAX : 1;
    EACH_COMMAND (at, in)
    {
        if (!at->is_away || at->serial / n != claim->serial / n ||
            at->in_place.attempt == claim->attempt)
            continue;
        tell_repeated (in, at, claim->peer);
        at->in_place = *claim;
        at->in_place.serial = at->serial;
    }
}

static void note_end_in_place (struct run *in, struct command *command,
                               const command_result *result)
{
    const bool is_own = command->in_place.serial == command->serial &&
                        !strcmp (command->in_place.peer, result->peer);
    if (result->err == PX_OK && !is_own)
        tell_repeated (in, command, result->peer);
    else if (result->err == PX_EAGAIN && is_own && !result->run_ns)
        command->in_place.attempt = 0; /* it has not started */
}

/* ---- all -------------------------------------------------------------------------------------- */

static void take_heartbeats (struct run *in)
{
    text all = fleet_take_heartbeats (in->fleet);
    for (size_t i = 0; i < all.size / sizeof (fleet_heartbeat); i++) {
        const fleet_heartbeat *beat = (const fleet_heartbeat *)(void *)all.bytes + i;
        if (beat->is_claim) {
            take_claim (in, beat);
            continue;
        }
        EACH_COMMAND (at, in)
        {
            if (!at->is_away || at->serial != beat->serial)
                continue;
            find (in, at, beat)->last = *beat;
            if (fleet_is_here (in->fleet, beat->peer))
                numbers_note_local (in, at);
        }
    }
    free (all.bytes);
}

/* The hosts of peer-up are waited for during a network pause, so only a later attempt proves a loss. */
static bool is_gone (const struct run *in, struct command *command, const attempt_seen *attempt)
{
    const px_peer_other *known = fleet_find (in->fleet, attempt->last.peer);
    bool is_given_up = !in->settings.fleet.is_managed;
    EACH_ATTEMPT (at, command)
        is_given_up |= at->first_ns > attempt->last.heard_ns;
    const uint64_t silent_ns = px_now_ns () - attempt->last.heard_ns;
    return !known || (known->unresponsive && is_given_up &&
                      silent_ns >= pxi_above (known->detect_ns, PXI_DETECT_NS));
}

/* The heartbeats of a batch belong to its first command, and name the one that runs. */
static void add_running (struct run *in, struct command *of, const fleet_heartbeat *beat, text *to)
{
    for (struct command *at = in->commands;
         of->serial != beat->running && at < in->commands + in->n_used; at++)
        of = at->is_away && at->serial == beat->running ? at : of;
    if (!beat->run_ns || !driver_is_counted (in, &of->item))
        return;
    if (of->call.name && !*of->input)
        driver_notify (in, DRIVER_RUNNING, of->item.number, NULL, 0);
    const px_running unit = {
        in->driver.reports && of->call.name ? of->call.number : of->item.number,
        beat->run_ns + px_now_ns () - beat->heard_ns, beat->peer, run_input (in, of)};
    text_add (to, (const char *)&unit, sizeof unit);
}

/* Silence alone means nothing here: the attempt may be sending its files. */
void losses_look (struct run *in)
{
    text running = {0};
    take_heartbeats (in);
    const uint64_t now_ns = px_now_ns ();
    EACH_COMMAND (command, in)
    {
        EACH_ATTEMPT (at, command) {
            if (is_open (at) && now_ns - at->last.heard_ns >= SILENT_NS &&
                is_gone (in, command, at))
                lose (in, command, at, false);
            if (is_open (at))
                add_running (in, command, &at->last, &running);
        }
    }
    px_job_report_running (fleet_job (in->fleet), (const void *)running.bytes,
                           running.size / sizeof (px_running));
    free (running.bytes);
}

/* A command that fails since its host is lost has a message of its own. */
void losses_note_end (struct run *in, struct command *command, const command_result *result)
{
    const attempt_seen *winner = NULL;
    take_heartbeats (in);
    if (result)
        note_end_in_place (in, command, result);
    EACH_ATTEMPT (at, command) {
        if (result && !strcmp (at->last.peer, result->peer) &&
            (!winner || at->last.heard_ns > winner->last.heard_ns))
            winner = at;
    }
    EACH_ATTEMPT (at, command) {
        if (is_open (at) && at != winner && result && result->err == PX_OK && !in->cancel_ns)
            lose (in, command, at, px_now_ns () - at->last.heard_ns < SILENT_NS);
    }
    memset (command->attempts, 0, sizeof command->attempts);
}

void losses_finish (struct run *in)
{
    if (in->n_sent_home)
        waste_tell_local (waste_of (in), in->n_sent_home,
                          in->settings.fleet.head.server ? "task" : "command", in->last_abort.what);
    waste_finish (waste_of (in));
}
