/* A call on another host, from its job to its result. */
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "commands/cc/state.h"
#include "commands/policy/causes.h"
#include "commands/protocol/outputs.h"
#include "commands/protocol/unused.h"

enum { STARTS_MAX = 3 /* of one call on other hosts */ };

static void leave_out (dispatcher *by, const char *host, const char *why, bool is_transient)
{
    char line[PX_WHY_SIZE];
    if (hosts_leave_out (by->hosts, host, why, is_transient, line))
        text_push (&by->lines, line);
}

/* From here on, no result of another host counts. */
static void give_up (dispatcher *by, client *call)
{
    request_end (&by->maker, &call->sent);
    call->away_ns = 0;
    call->host[0] = '\0';
}

void away_cancel (dispatcher *by, client *call)
{
    if (call->away_ns)
        px_job_cancel (call->job);
    if (call->away_ns && call->is_probe)
        fallback_note_missed_probe (&by->kinds, &call->key);
    give_up (by, call);
}

void away_send (dispatcher *by, client *call)
{
    char why[PX_WHY_SIZE] = "";
    const text *input = &call->sent.bytes;
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.need = by->hosts->need;
    options.why = why;
    options.part_of = by->build;
    options.question_context = by->maker.coordinator;
    live_output_clear (&call->early);
    call->stays = true; /* it leaves once */
    call->n_starts++;
    const char *obstacle = request_make (&by->maker, &call->asked, &call->request, &call->sent);
    if (!obstacle && px_job_submit (by->hosts->peer, COMMAND_CALL_TASK, input->bytes, input->size,
                                    &options, &call->job) == PX_OK)
        call->away_ns = px_now_ns ();
    else if (obstacle || *why)
        answers_tell_stay (by, call, obstacle ? obstacle : why);
    if (!call->away_ns)
        give_up (by, call);
}

/* A host that lacks a program of one recipe still gets the others, and one of another version gets all once it is
 * upgraded. */
static void take_bystanders (dispatcher *by, client *call)
{
    size_t n;
    pxi_unused *all = unused_list (call->job, &n);
    for (const pxi_unused *at = all; at < all + n; at++) {
        char line[PX_WHY_SIZE];
        const char *host = at->peer.peer_name,
                   *why = pxi_unused_is_spared (at) ? NULL : pxi_unused_explain (&at->peer);
        const bool differs = at->peer.cause == PX_BYSTANDER_OLDER;
        if (differs || (call->kind && why && at->reason.code == PX_REASON_LACKS)) {
            pxi_format (line, sizeof line, "%s is not used%s: %s", host,
                        differs ? "" : " for some commands", why);
            if (answers_is_news (by, why))
                text_push (&by->lines, line);
        } else if (at->peer.cause != PX_BYSTANDER_SILENT) {
            if (why || at->peer.cause == PX_BYSTANDER_UNFIT)
                leave_out (by, host, why, false);
        } else if (hosts_note_silence (by->hosts, host)) {
            pxi_format (line, sizeof line, "%s is not used for now: %s", host, why);
            text_push (&by->lines, line);
        }
    }
    free (all);
}

/* Return the result of a job with both outputs, if it is whole. The caller frees it. */
static command_result *result_of (dispatcher *by, const px_outcome *outcome)
{
    command_result head;
    const char *at = outcome->bytes;
    return outcome->code == PX_OK && at && outputs_next (at, at + outcome->bytes_size, &head) &&
                   (!head.err || (head.flags & RESULT_HOST_PAUSES)) &&
                   !(head.flags & RESULT_IS_RECEIPT)
               ? coordinator_receive (by->maker.coordinator, &head, at + sizeof head)
               : NULL;
}

static void note_abort (dispatcher *by, const client *call, uint64_t run_ns)
{
    if (call->kind)
        fallback_note_abort (&by->kinds, &call->key, run_ns, px_now_ns ());
}

static void discard (dispatcher *by, client *call, const command_result *result, waste_cause cause,
                     const char *why, const reason *whole)
{
    char host[PX_NAME_SIZE_MAX + 1];
    pxi_format (host, sizeof host, "%.*s", PX_NAME_SIZE_MAX, result->peer);
    if (result->run_ns)
        answers_tell_discarded (by, call,
                                (waste_loss){.cause = cause,
                                             .host = host,
                                             .why = why,
                                             .reason = whole,
                                             .runs_locally = call->stays,
                                             .run_ns = result->run_ns});
}

/* A compiler is cheap to repeat, and output that has been printed cannot be taken back. */
static bool can_start (void *context, rerun_place place)
{
    const client *call = context;
    return place == RERUN_HERE || (place == RERUN_ANYWHERE && call->kind && !call->has_printed);
}

static rerun_place judge (dispatcher *by, client *call, const command_result *result,
                          rerun_discard discard)
{
    const rerun_case ended = {result,         discard, result->fault, "", .can_start = can_start,
                              .context = call};
    const rerun_place place =
        rerun_judge (&by->hosts->policy, &call->history, &ended, px_now_ns ());
    call->stays = place != RERUN_ANYWHERE;
    return place;
}

/* Return true if the files of a result are on this host now. The log of an abort changes nothing. */
static bool commit (dispatcher *by, client *call, const command_result *result)
{
    coordinator_verdict verdict;
    const char *log = (const char *)(result + 1) + result->output_size + result->error_size;
    coordinator_commit (by->maker.coordinator, call->sent.serial, log, result->files_size,
                        result->flags & RESULT_LARGE_FILES, &verdict);
    if (verdict.answer == COMMIT_DONE)
        return true;
    char why[2 * REASON_SIZE];
    pxi_format (why, sizeof why, "%s%s", verdict.why.what, verdict.why.advice);
    if (verdict.answer == COMMIT_FAILED && verdict.extent != COMMIT_UNCHANGED && call->kind) {
        answers_fail (by, call, why); /* a second run would repeat some of its changes */
        return false;
    }
    if (verdict.answer == COMMIT_ABORT && !call->kind)
        answers_tell_stay (by, call, why);
    if (judge (by, call, result,
               verdict.answer == COMMIT_CONFLICT   ? DISCARD_CONFLICT
               : verdict.why.code == ABORT_BORROWS ? DISCARD_SOFTWARE
                                                   : DISCARD_ABORT) == RERUN_HERE)
        note_abort (by, call, result->run_ns);
    discard (by, call, result, verdict.answer == COMMIT_CONFLICT ? WASTE_CONFLICT : WASTE_ABORT,
             verdict.why.what, &verdict.why);
    return false;
}

static void take_result (dispatcher *by, client *call, const command_result *result)
{
    char host[sizeof call->failed_at];
    size_t size = sizeof *result + result->output_size + result->error_size;
    const char *log = (const char *)result + size;
    bool has_log = call->sent.serial != 0, is_aborted = result->flags & RESULT_IS_ABORTED;
    answers_flush (by); /* this client may be the last one */
    pxi_format (host, sizeof host, "%.*s", PX_NAME_SIZE_MAX, result->peer);
    if (result->flags & RESULT_HOST_PAUSES) {
        causes_last_words (result, call->failure);
        leave_out (by, host, call->failure, true);
        discard (by, call, result, WASTE_FAILURE, call->failure, NULL);
    } else if (has_log && !(result->flags & (RESULT_LARGE_FILES | RESULT_HAS_BORROWED)) &&
               request_has_escaped (&by->maker, &call->sent, log, result->files_size)) {
        call->stays = call->n_starts >= STARTS_MAX || call->has_printed;
        if (call->stays)
            answers_tell_stay (by, call,
                               "it includes headers that are symbolic links to system files");
    } else if ((result->fault || !is_aborted) && judge (by, call, result, DISCARD_NONE)) {
        text_add (&call->errors, log - result->error_size, result->error_size);
        strcpy (call->failed_at, host);
        call->failed_ns = result->run_ns;
        causes_last_words (result, call->failure);
        discard (by, call, result, WASTE_FAILURE, "it failed on that host", NULL);
    } else if ((!has_log || commit (by, call, result)) && !is_aborted) {
        if (call->kind) {
            fallback_note_success (&by->kinds, &call->key);
            answers_tell_withheld (by, call);
        }
        answers_complete (by, call, result, host);
    }
}

void away_discard (dispatcher *by, client *call, waste_cause cause, const char *why)
{
    if (call->host[0])
        answers_tell_discarded (by, call,
                                (waste_loss){.cause = cause,
                                             .host = call->host,
                                             .why = why,
                                             .run_ns = px_now_ns () - call->started_ns});
}

void away_stage (dispatcher *by, const client *call, const px_outcome *outcome)
{
    command_result head;
    const char *at = outcome->bytes;
    if (call->away_ns && outcome->code == PX_OK && at &&
        outputs_next (at, at + outcome->bytes_size, &head))
        coordinator_stage (by->maker.coordinator, call->sent.serial, &head, at + sizeof head);
}

void away_take_job (dispatcher *by, client *call, const px_outcome *outcome)
{
    command_result *result = call->away_ns ? result_of (by, outcome) : NULL;
    take_bystanders (by, call);
    if (result)
        take_result (by, call, result);
    else if (call->away_ns && call->host[0])
        away_discard (by, call, WASTE_LOST, "its result was lost");
    else if (call->away_ns)
        note_abort (by, call, 0);
    free (result);
    give_up (by, call);
    px_job_free (&call->job);
}

/* The library starts a command again by itself if its host is lost. */
void away_watch (dispatcher *by, client *call)
{
    const coordinator_progress progress =
        coordinator_progress_of (by->maker.coordinator, call->sent.serial);
    if (!strcmp (progress.peer, call->host))
        return;
    away_discard (by, call, WASTE_LOST, AWAY_LOST);
    strcpy (call->host, progress.peer);
    call->started_ns = px_now_ns ();
}

void away_take_output (dispatcher *by)
{
    const text chunks = coordinator_take_output (by->maker.coordinator);
    const char *at = chunks.size ? chunks.bytes : "", *end = at + chunks.size;
    live_chunk chunk;
    for (const char *bytes; (bytes = live_output_next (&at, end, &chunk));) {
        EACH_CLIENT (call, by) {
            if (call->away_ns && call->sent.serial && call->sent.serial == chunk.serial)
                live_output_add (&call->early, &chunk, bytes);
        }
    }
    free (chunks.bytes);
}

void away_blame (dispatcher *by, client *call)
{
    char why[PX_WHY_SIZE];
    pxi_format (why, sizeof why, "commands fail on that host, but succeed locally: %s",
                call->failure);
    note_abort (by, call, call->failed_ns);
    if (rerun_blame (&by->hosts->policy, call->failed_at, call->kind))
        leave_out (by, call->failed_at, why, false);
}
