/* The tasks of commands/protocol/survey.h. They make the checks of setup.c, but run no command. */
#include "commands/protocol/survey.h"

#include <peerexec/peerexec.h>

#include "commands/worker/attempt.h"

/* Return true if the directory of the submitter is here too, as the mark and its inode prove. */
static bool shares_home (const command_place *of)
{
    struct stat home, mark;
    return *of->home && *of->mark && stat (of->home, &home) == 0 && stat (of->mark, &mark) == 0 &&
           home.st_dev == mark.st_dev && home.st_ino == of->from.inode;
}

static survey_mode find_mode (const command_place *place, px_reason *why)
{
    place_host here;
    place_host_read (&here);
    if (place_host_is (&here, &place->from.host))
        return SURVEY_IN_PLACE;
    const vroot_support support = attempt_probe_root (&(command_plan){0}, place, why);
    return support == VROOT_SUPPORTED ? SURVEY_ROOT
           : support == VROOT_UNKNOWN ? SURVEY_UNKNOWN
           : shares_home (place)      ? SURVEY_SHARED
                                      : SURVEY_COPY;
}

static px_err survey_host (px_task *task, const void *input, size_t input_size)
{
    const survey_question *asked = input;
    survey_answer answer = {0};
    if (input_size != sizeof *asked || asked->home[PATH_MAX - 1] || asked->mark[PATH_MAX - 1])
        return px_task_fail (
            task, "malformed request: expected a survey_question; please report this as a bug");
    const command_place place = {.from = asked->from, .home = asked->home, .mark = asked->mark};
    answer.mode = find_mode (&place, &answer.why);
    return px_task_return (task, &answer, sizeof answer);
}
PX_TASK (survey_host)

static px_err survey (px_task *task, const void *input, size_t input_size)
{
    px_branch one;
    px_outcome outcome;
    uint64_t index;
    PX_TRY (px_branch_open (task, "command.survey", NULL, &one));
    PX_TRY (px_branch_add (one, survey_host, input, input_size));
    PX_TRY (px_branch_next (one, &index, &outcome));
    return outcome.code == PX_OK ? px_task_return (task, outcome.bytes, outcome.bytes_size)
                                 : outcome.code;
}
PX_TASK (survey)
