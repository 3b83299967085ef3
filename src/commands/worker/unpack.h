/* Files of commands on their way from a archive to the disk.
 *
 * A large file is copied once on each host, and all commands that name it get links to that copy. A command that writes
 * into it is seen by the others of its host, as here; so later ones get a new copy. */
#ifndef PXI_COMMANDS_WORKER_UNPACK_H
#define PXI_COMMANDS_WORKER_UNPACK_H

#include <pthread.h>
#include <stdbool.h>
#include <peerexec/file.h>

#include "commands/protocol/archive.h"

typedef struct unpacker {
    px_task *task;  /* large files come for it */
    bool is_shared; /* all commands have these files */
    px_err err;     /* of a large file that has not come, which the task has told; PX_OK = none */
} unpacker;

/* Put an entry at `path`, where nothing may be. `copy` becomes the path of the copy that it is a link to, which the
 * caller frees, or stays NULL. False: see `err`, then errno. */
bool unpack_put (unpacker *by, const char *path, const archive_entry *from, char **copy);

/* Put a file of its own in place of such a link. False: errno says why. */
bool unpack_part (const char *path, const archive_entry *from, const char *copy);

/* Copy a file to a path where none may be. False: errno says why. */
bool unpack_copy (const char *from, const char *to);

/* To be locked for reading while a program is started. A file that is open for writing cannot be started, and each
 * process that has just begun has all our files open. */
extern pthread_rwlock_t unpack_starts;

#endif
