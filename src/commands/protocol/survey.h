/* How commands would see the user's files on a host, for `peer-bench cluster`. The root `command.survey` passes its
 * input to one subtask, which the job's need places on that host, and returns the answer. */
#ifndef PXI_COMMANDS_PROTOCOL_SURVEY_H
#define PXI_COMMANDS_PROTOCOL_SURVEY_H

#include <limits.h>

#include "commands/protocol/place.h"
#include "wire/reason.h"

#define COMMAND_SURVEY_TASK "command.survey"

/* The fields of command_place that decide. */
typedef struct survey_question {
    place_process from;
    char home[PATH_MAX], mark[PATH_MAX];
} survey_question;

typedef enum survey_mode {
    SURVEY_UNKNOWN, /* a transient fault */
    SURVEY_IN_PLACE,
    SURVEY_ROOT,
    SURVEY_SHARED,
    SURVEY_COPY,
    SURVEY_MODES
} survey_mode;

typedef struct survey_answer {
    uint32_t mode; /* survey_mode */
    px_reason why; /* the host has no virtual root; none = it has one, or needs none */
} survey_answer;

#endif
