#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/print.h"
#include "cli/output.h"
#include "commands/client/state.h"
#include "commands/protocol/driven.h"

/* ---- sending ---------------------------------------------------------------------------------- */

/* Replacement strings stay in the words, so paths that have any are not found. */
static bool open_common (struct run *in, px_peer *peer, char why[PX_WHY_SIZE])
{
    const fleet_plan *plan = &in->settings.fleet;
    const char *const script[] = {"/bin/sh", "-c", plan->words[0], NULL};
    bool is_script = plan->head.n_words == 1 && shell_is_needed (script[2], strlen (script[2]));
    const exports_names names = {is_script ? script : plan->words, NULL, in->settings.with.items,
                                 NULL};
    copies *to = &in->copies;
    if (!to->common_policy)
        to->common_policy = exports_for_command (in->sharing.exports, &names);
    if (to->common_policy)
        to->common = snapshot_new (
            &(snapshot_plan){to->common_policy, names.words, peer, .earlier = in->sharing.earlier},
            why);
    return to->common != NULL;
}

/* With --spool, a packet begins with names, each with a NUL byte. An empty one is the last. */
static void list_spooled (const char *spool, const inputs *packet, bool is_driven, text *to)
{
    driven_task head;
    const char *at = packet->block + COMMAND_PACKET_HEAD, *end = packet->block + packet->block_size;
    if (is_driven) {
        at = driven_read (packet->block, packet->block_size, &head);
        at += driven_size (&head);
    }
    for (; at < end && *at && memchr (at, 0, (size_t)(end - at)) && !strchr (at, '/');
         at += strlen (at) + 1) {
        text_put (to, spool);
        text_put (to, "/");
        text_push (to, at);
    }
}

bool copies_attach (struct run *in, struct command *sent, fleet_command *to)
{
    char why[PX_WHY_SIZE] = "out of memory";
    const fleet_plan *plan = &in->settings.fleet;
    const exports *job = in->sharing.exports;
    bool is_detached = plan->head.is_detached, is_server = plan->head.server;
    px_peer *peer = is_detached ? NULL : fleet_peer (in->fleet);
    snapshot_free (&sent->snapshot);
    if (!job || !(plan->head.must_copy || is_detached || in->copies.is_wanted) ||
        fleet_is_local_lane (in->fleet, sent->lane))
        return true;
    if (!in->copies.common && !open_common (in, peer, why))
        return output_complain ("files", why);
    to->common = is_detached ? NULL : snapshot_records (in->copies.common);
    if (*in->settings.spool_path && !sent->extra.size)
        list_spooled (in->settings.spool_path, to->inputs, plan->head.is_driven, &sent->extra);
    if (is_server && !sent->extra.size)
        return true;
    exports *own = is_server ? NULL : exports_for_command (job, &to->names);
    if (own || is_server)
        sent->snapshot = snapshot_new (&(snapshot_plan){own ? own : job, to->names.words, peer,
                                                        in->copies.common, .extra = &sent->extra},
                                       why);
    exports_free (&own);
    to->files = sent->snapshot ? snapshot_records (sent->snapshot) : NULL;
    return sent->snapshot || output_complain ("files", why);
}

bool copies_notice (struct run *in, const fleet_end *ended)
{
    const command_result *result = ended->result;
    const fleet_plan *plan = &in->settings.fleet;
    bool asks = result->flags & RESULT_WANTS_COPIES;
    if ((!asks && !(result->flags & RESULT_WAS_COPIED)) || in->copies.is_wanted ||
        plan->head.must_copy)
        return asks;
    in->copies.is_wanted = true;
    int size = asks && result->error_size < PX_WHY_SIZE ? (int)result->error_size : 0;
    report_hide (in->report);
    output_tell (
        "peer-run: warning: %s has no virtual root%s%.*s%s, and works in copy mode: commands "
        "get only the files that their words, inputs and --with name%s\n",
        result->peer, size ? " (" : "", size, ended->errors, size ? ")" : "",
        plan->head.server ? ", and no files are copied back" : "");
    return asks;
}

/* ---- committing ------------------------------------------------------------------------------- */

/* Version 1 could write all files that a command got, which `named` adds to those of --with. */
static exports *policy_of (const struct run *in, exports_names names, text *named)
{
    size_t n = 0;
    for (const char *const *path = names.with; *path; path++)
        text_push (named, *path);
    for (size_t i = 0; i < named->size; i++)
        n += !named->bytes[i];
    const char *at = named->size ? named->bytes : "",
               **with = named->failed ? NULL : text_strings (&at, at + named->size, n);
    names.with = with;
    exports *made = with ? exports_for_command (in->sharing.exports, &names) : NULL;
    free (with);
    return made;
}

static bool had_snapshot (const struct command *command, const fleet_end *ended)
{
    return command->is_kept || ended->result->flags & RESULT_WAS_COPIED;
}

static void commit (struct run *in, struct command *command, const fleet_end *ended,
                    commit_plan plan, desk_verdict *found)
{
    sharing_names memory;
    exports_names names = {0};
    commit_fault fault = {0};
    uint64_t entry;
    text converted = {0}, named = {0}, relaxed = {0}, why = {0};
    const template_values values = run_values (in, &command->item, 1);
    bool is_converted =
        command->is_kept && kept_convert (in->kept, command->item.number, &converted, &named);
    if (is_converted)
        plan = (commit_plan){NULL, converted.bytes, converted.size, .is_ordered = plan.is_ordered};
    exports *policy =
        sharing_name (&in->sharing, in->template, &values, &memory, &names) && !converted.failed
            ? policy_of (in, names, &named)
            : NULL;
    plan.command = policy;
    if (policy && ended->result->flags & RESULT_HAD_ROOT)
        recall_learn (in->sharing.earlier, policy, plan.log, plan.size);
    if (policy && had_snapshot (command, ended) &&
        snapshot_relax (policy, names.words, plan.log, plan.size, &relaxed)) {
        if (plan.is_consumed)
            madvise ((void *)(uintptr_t)plan.log, plan.size, MADV_REMOVE);
        plan = (commit_plan){policy, relaxed.bytes, relaxed.size, .is_ordered = plan.is_ordered};
    }
    if (in->kept)
        plan.receipt = kept_receipt (in->kept, command, ended->result, &entry);
    if (policy && (found->answer = commit_run (&plan, &fault)) != COMMIT_DONE) {
        found->cause = fault.cause;
        commit_explain (policy, &fault, true, &why);
        pxi_format (found->why, sizeof found->why, "%s", why.size ? why.bytes : "");
    }
    if (found->answer == COMMIT_CONFLICT)
        text_push (&command->extra, fault.path);
    exports_free (&policy);
    sharing_names_free (&memory);
    free (converted.bytes);
    free (named.bytes);
    free (relaxed.bytes);
    free (why.bytes);
}

/* After a conflict, the log does not tell whether the snapshot had the path. */
static void tell_again (struct run *in, const struct command *command, const desk_verdict *found)
{
    const char *why = found->why, *changed = strstr (why, ", which changed while");
    in->copies.has_told = true;
    report_hide (in->report);
    output_tell ("peer-run: detached command %llu runs again, and others may: %.*s%s\n",
                 (unsigned long long)command->item.number,
                 (int)(changed ? (size_t)(changed - why) : strlen (why)), why,
                 changed ? ", which has changed or was not in the snapshot" : "");
}

void copies_commit (struct run *in, struct command *command, fleet_end *ended)
{
    const command_result *result = ended->result;
    bool is_large = result->flags & RESULT_LARGE_FILES;
    if (ended->is_decided || !result->files_size || !in->sharing.exports ||
        !(in->kept || had_snapshot (command, ended)))
        return;
    ended->is_decided = true;
    ended->verdict =
        (desk_verdict){.answer = COMMIT_FAILED,
                       .why = "its files cannot be read: they are damaged, or memory ran out"};
    upload *log = is_large ? desk_take_log (fleet_desk (in->fleet), ended->serial, ended->files,
                                            ended->job, &ended->verdict)
                           : NULL;
    if (!is_large || log)
        commit (in, command, ended,
                (commit_plan){.log = log ? log->bytes : ended->files,
                              .size = log ? log->size : result->files_size,
                              .is_ordered = in->sharing.is_ordered,
                              .is_consumed = is_large},
                &ended->verdict);
    upload_free (&log);
    commit_answer answer = ended->verdict.answer;
    if (command->is_kept && !in->copies.has_told &&
        (answer == COMMIT_CONFLICT || answer == COMMIT_ABORT))
        tell_again (in, command, &ended->verdict);
}

void copies_close (copies *of)
{
    snapshot_free (&of->common);
    exports_free (&of->common_policy);
}
