/* The submitter's side of the proof that a host shares a file system with it (worker/mounts.h).
 *
 * A mark is a file with a random name and a random content, which only the user can read. A host that sees the mark
 * shares its mount. A host that can tell its content also runs under the user's own account, so it can read the user's
 * files on that mount without asking. Marks are made only when a host seems to share a directory. Any thread. */
#ifndef PXI_COMMANDS_FILES_MARKS_H
#define PXI_COMMANDS_FILES_MARKS_H

#include <limits.h>
#include <pthread.h>

#include "commands/files/exports.h"
#include "commands/protocol/questions.h"

typedef struct mark {
    char path[PATH_MAX]; /* "" = none */
    int lock;
    uint64_t secret;
    char reach[PATH_MAX]; /* for exports_widen () */
} mark;

/* Zeros: none. */
typedef struct marks {
    pthread_mutex_t lock;
    mark all[MOUNT_PLACES];
} marks;

/* Add the reply to a QUESTION_MOUNTS. */
void marks_offer (marks *of, const exports *job, const file_state seen[MOUNT_PLACES], text *to);
/* Return the mark with this content; NULL = none. */
const mark *marks_find (marks *of, uint64_t proof);
void marks_remove (marks *of);

/* Add the reply to a QUESTION_PATHS. `arguments` are those of exports_names; `aborted_at` may be NULL. */
void marks_describe_named (const exports *command, const char *const *arguments,
                           const char *aborted_at, text *to);

#endif
