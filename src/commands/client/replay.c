/* Commit the logs that the coordinator does not: those of commands that ran on snapshots, or during --attach. */
#include <string.h>
#include <sys/mman.h>

#include "base/print.h"
#include "cli/output.h"
#include "commands/client/state.h"

/* Version 1 could write all files that a command got, which `named` adds to those of --with. */
static exports *policy_of (const struct run *in, exports_names names, text *named)
{
    for (const char *const *path = names.with; *path; path++)
        text_push (named, *path);
    const char **with = text_list (named);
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
                    commit_plan plan, coordinator_verdict *found)
{
    sharing_names memory;
    exports_names names = {0};
    commit_fault fault = {0};
    uint64_t entry;
    text converted = {0}, named = {0}, relaxed = {0};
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
    if (policy && (found->answer = commit_run (&plan, &fault)) != COMMIT_DONE)
        commit_explain (policy, &fault, &found->why);
    if (found->answer == COMMIT_CONFLICT)
        text_push (&command->extra, fault.path);
    exports_free (&policy);
    sharing_names_free (&memory);
    free (converted.bytes);
    free (named.bytes);
    free (relaxed.bytes);
}

/* After a conflict, the log does not tell whether the snapshot had the path. */
static void tell_again (struct run *in, const struct command *command,
                        const coordinator_verdict *found)
{
    reason why = found->why;
    if (why.code == ABORT_CHANGED)
        reason_word (&why, REASON_NOT_SENT_WITH_JOB, "");
    in->copies.has_told = true;
    report_hide (in->report);
    output_tell ("peer-run: detached command %llu must run again, and other commands may have to "
                 "as well: %s%s\n",
                 (unsigned long long)command->item.number, why.what, why.advice);
}

void replay_commit (struct run *in, struct command *command, fleet_end *ended)
{
    const command_result *result = ended->result;
    bool is_large = result->flags & RESULT_LARGE_FILES;
    if (ended->is_decided || !result->files_size || !in->sharing.exports ||
        !(in->kept || had_snapshot (command, ended)))
        return;
    ended->is_decided = true;
    ended->verdict = (coordinator_verdict){.answer = COMMIT_FAILED};
    reason_word (&ended->verdict.why, REASON_DAMAGED, "");
    upload *log = is_large ? coordinator_take_log (fleet_coordinator (in->fleet), ended->serial,
                                                   ended->files, &ended->verdict)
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
