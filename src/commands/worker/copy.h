/* Copy mode: a command runs in a private directory below TMPDIR, which holds the files of its snapshots
 * (commands/files/snapshot.h) at their absolute paths. Afterwards the differences become a log for the usual commit.
 *
 * Peers of release 0.2.0 run this code, so it calls only library functions that they have. One thread at a time. */
#ifndef PXI_COMMANDS_WORKER_COPY_H
#define PXI_COMMANDS_WORKER_COPY_H

#include <pthread.h>

#include <peerexec/task.h>

#include "commands/protocol/records.h"

typedef struct copy_tree copy_tree;

/* Hold this for reading from fork to exec. Otherwise the child could inherit a program that another thread is still
 * unpacking, and starting that program would fail with ETXTBSY. */
extern pthread_rwlock_t copy_starts;

/* Make an empty private directory. That of a persistent worker gets no log, and its spooled files expire.
 * NULL: errno says why. */
copy_tree *copy_new (bool is_persistent);
/* Remove the directory. */
void copy_free (copy_tree **of);
/* Return the directory that stands for the submitter's /. */
const char *copy_root (const copy_tree *of);

/* Unpack a snapshot. A path that an earlier snapshot had is skipped, so the newest comes first. The bytes must stay
 * until copy_collect (). Return PX_OK or the task's error. PX_ESTALE: an offered file has changed, and copy_collect ()
 * reports a conflict. PX_EFULL: this host cannot store a file, and errno says why. */
px_err copy_unpack (copy_tree *into, px_task *task, const void *snapshot, size_t size);
/* Return true after such a PX_ESTALE. `of` may be NULL. */
bool copy_is_stale (const copy_tree *of);
/* Return true if the snapshots have a file or directory at this path. */
bool copy_has (const copy_tree *in, const char *path);
/* Return a word in which absolute paths that the command names lead into the private directory. The caller frees it.
 * NULL: out of memory. */
char *copy_redirect (const copy_tree *in, const char *word);
/* Remove the private directory from the paths in an output file, unless it is binary. */
void copy_restore_paths (const copy_tree *in, int fd);
/* Write what the command has read and changed as a log. With `returns`, a list of absolute patterns, only
 * matching files are logged, and no removals. False: errno says why. */
bool copy_collect (copy_tree *from, char *const *returns, int log);

#endif
