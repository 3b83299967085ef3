/* Handles a program that has not answered. One that has answered before and then exits is replaced. A task fails if its
 * program prints too early, exits without an answer, or answers twice. If the task is cancelled, or its time is up, the
 * program is ended, since it would answer later. */
#include <errno.h>
#include <string.h>
#include <sysexits.h>

#include "commands/worker/blame.h"
#include "commands/worker/launch.h"
#include "commands/worker/server/state.h"
#include "wire/text.h"

enum {
    LINES_MAX_SHOWN = 200,
    EXIT_NO_ANSWER = 1, /* of a program that exits as if all were well */
};

/* Report output of the program that was no answer, up to the end of the line. */
static void say_printed (const worker_slot *in, const char *name, const char *why, size_t from)
{
    char line[LINES_MAX_SHOWN + 1];
    const char *at = in->answer + from;
    const char *newline = memchr (at, '\n', in->size - from);
    pxi_text_clean (line, LINES_MAX_SHOWN, at, newline ? (size_t)(newline - at) : in->size - from);
    program_report (in, "%s: %s: \"%s\"\n", name, why, line);
}

/* A Python worker has not started, so no function of the user is at fault. Return true if copy mode may be. */
static bool blame_copy_mode (const exchange *of, command_result *result)
{
    const copy_tree *copy = of->slot->copy;
    if (!copy || !of->work->plan->is_driven || result->is_like_here)
        return false;
    const char *obstacle = copy_obstacle (copy);
    if (!obstacle && copy_is_aborted (copy))
        return false;
    if (obstacle)
        program_report (of->slot,
                        "Python cannot start in copy mode on that host, because it uses %s\n",
                        obstacle);
    else
        program_report (
            of->slot,
            "%s does not start in copy mode on that host; the host needs FUSE to mount your "
            "files\n",
            of->work->words[0]);
    result->fault = FAULT_SURE;
    result->signal = 0;
    result->exit_code = EX_UNAVAILABLE;
    return true;
}

static driven_restart explain_end (const work *of, end_kind how)
{
    return work_is_aborted (of)   ? program_explain_discard (of)
           : how == END_CANCELLED ? DRIVEN_RESTART_UNWANTED
           : how == END_LATE      ? DRIVEN_RESTART_TIMEOUT
                                  : DRIVEN_RESTART_CRASH;
}

/* The program has not answered: report why the task has failed, and end the program. */
static void give_up (exchange *of, end_kind how, command_result *result)
{
    worker_slot *in = of->slot;
    pxi_child_death death;
    char name[NAME_MAX_SHOWN];
    memcpy (name, in->program->name, sizeof name);
    const bool is_unstarted =
        how == END_SILENT && !in->program->n_answers && exchange_unread (of) == of->sent;
    const pid_t pid = in->program->child.pid;
    in->restart = explain_end (of->work, how);
    program_end (of, how == END_SILENT || how == END_UNREAD, &death);
    of->work->gate.has_finished = false;
    if (how == END_SILENT)
        blame_memory (of->work, result, pid, of->mark, &death);
    result->signal = how == END_SILENT ? death.signal : 0;
    result->exit_code = how == END_LATE                    ? -1
                        : how != END_SILENT || !death.code ? EXIT_NO_ANSWER
                                                           : death.code;
    if (result->exit_code == EX_UNAVAILABLE && !result->is_like_here)
        result->fault = FAULT_SURE; /* its last line says why */
    if (is_unstarted && !result->fault && blame_copy_mode (of, result))
        return;
    if (result->signal)
        result->exit_code = 0;
    else if (how == END_SILENT && !death.code)
        program_report (
            in, "%s: exited without an answer; a persistent worker must print one for each task\n",
            name);
    else if (how == END_MORE)
        say_printed (in, name, "printed more than one answer to a task", exchange_answer_size (of));
    else if (how == END_EARLY)
        say_printed (in, name,
                     "must print only answers to standard output, but printed this before it had "
                     "read its task",
                     0);
}

/* A program may end after any answer, so a message that it has not read is the next
 * one's. */
end_kind retry_exchange (exchange *of, command_result *result)
{
    end_kind how;
    do {
        int error = program_prepare (of);
        of->has_host_fault = error == LAUNCH_HOST_FAULT;
        if (error) {
            result->exit_code = error == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_STARTED;
            if (error > 0)
                blame_copy_mode (of, result);
            return END_SILENT;
        }
        how = exchange_run (of, result);
        /* of a program that ended before it read the message */
        result->exit_code = result->signal = 0;
        if (how == END_ANSWERED)
            of->slot->program->n_answers++;
        else
            give_up (of, how, result);
    } while (how == END_UNREAD && !copy_is_aborted (of->slot->copy));
    return how;
}
