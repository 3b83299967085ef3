/* Copy mode: a command runs in a private directory below TMPDIR, which holds the files of its snapshots
 * (commands/files/snapshot.h) at their absolute paths. Afterwards the differences become a log for the usual commit.
 *
 * A command may be observed (docs/design/commands.md). It then gets each file when it first uses it, and is aborted if
 * it uses a path outside that directory in a way that could change its result.
 *
 * One thread at a time. */
#ifndef PXI_COMMANDS_WORKER_COPY_COPY_H
#define PXI_COMMANDS_WORKER_COPY_COPY_H

#include <pthread.h>

#include <peerexec/task.h>

#include "commands/worker/root/root.h"

typedef struct copy_tree copy_tree;

/* Hold this for reading from fork to exec. Otherwise the child could inherit a program that another thread is still
 * unpacking, and starting that program would fail with ETXTBSY. */
extern pthread_rwlock_t copy_starts;

/* Make an empty private directory. That of an unobserved persistent worker gets no log, and its spooled files
 * expire. NULL: errno says why. */
copy_tree *copy_new (bool is_persistent);
/* Remove the directory. */
void copy_free (copy_tree **of);
/* Return the directory that stands for the submitter's /. */
const char *copy_root (const copy_tree *of);

/* Unpack a snapshot. A path that an earlier snapshot had is skipped, so the newest comes first. The bytes must stay
 * until copy_collect (). Return PX_OK or the task's error. PX_ESTALE: an offered file has changed, and copy_collect ()
 * reports a conflict. PX_EFULL: this host cannot store a file, and errno says why. */
px_err copy_unpack (copy_tree *into, px_task *task, const void *snapshot, size_t size);
/* Kill an observed command. Only the first cause counts, and the log has nothing else. */
void copy_abort (copy_tree *of, abort_cause cause, const char *path);
/* Return true after that, or after such a PX_ESTALE. `of` may be NULL. */
bool copy_is_aborted (const copy_tree *of);
/* Return true if the snapshots have a file or directory at this path. */
bool copy_has (const copy_tree *in, const char *path);
/* Return a word in which absolute paths that the command names lead into the private directory. The caller frees it.
 * NULL: out of memory. */
char *copy_redirect (const copy_tree *in, const char *word);
/* The same for the first word. An observed command gets the user's program, even if the snapshots lack it. */
char *copy_redirect_program (const copy_tree *in, const char *word);
/* Remove the private directory from the paths in an output file, unless it is binary. */
void copy_restore_paths (copy_tree *in, int fd);
/* Warn of such paths in the output of an observed command, if that has been printed already. */
void copy_check_streamed (copy_tree *in, int fd);
/* Write what the command has read and changed as a log. With `returns`, a list of absolute patterns, only
 * matching files are logged, and no removals. False: errno says why. */
bool copy_collect (copy_tree *from, char *const *returns, int log);

/* ---- observed commands ------------------------------------------------------------------------ */

/* The pointers are valid during each call, as in vroot_plan. */
typedef struct copy_plan {
    const command_place *place;
    const char *home; /* the user's HOME; "" = none */
    px_task *task;
    vroot_ask_fn *ask; /* NULL = there are only snapshots */
    void *context;
    int store;                            /* commands/worker/store.h; 0 = none */
    system_use system;                    /* no more than SYSTEM_ABORTS */
    bool may_retry;                       /* an aborted command runs on the submitter */
    bool is_once, is_detached, is_driven; /* as in command_plan */
} copy_plan;

/* Return true if this process can observe its children. That takes Linux 5.5, ptrace (), and no other seccomp
 * listener. */
bool copy_can_observe (void);
/* Begin an observed transaction, before its snapshots are unpacked. */
void copy_observe (copy_tree *of, const copy_plan *plan);
/* `of` may be NULL. */
bool copy_is_observed (const copy_tree *of);
/* Return a list of paths with colons, in which those in the user's home or start directory lead into the private
 * directory. With `takes_all`, so do all others but those of the system. As for copy_redirect (). */
char *copy_redirect_list (const copy_tree *in, const char *list, bool takes_all);

/* Fork. The child gets 0, with all signals blocked. It closes all descriptors of this process but `*socket`, calls
 * copy_enter (), and executes a program or calls copy_exit (). The parent then gets its pid, or -1, and in `*error` 0
 * or an errno. */
pid_t copy_fork (copy_tree *in, int *socket, int *error);
bool copy_enter (int socket);
_Noreturn void copy_exit (int socket, int error);
/* Return the descriptor to poll, and resume a paused call after the poll. `of` may be NULL. */
struct pollfd copy_pollfd (const copy_tree *of);
void copy_serve (copy_tree *of, const struct pollfd *polled);
/* Return true if processes are left after the first one was reaped. `of` may be NULL. */
bool copy_has_processes (copy_tree *of);

/* Examine the answer of a persistent worker for paths in the private directory. `in` may be NULL. */
void copy_check_answer (copy_tree *in, const void *bytes, size_t size);
/* Add the warnings to the note of a result, as FAULT_NONE has them. `of` may be NULL. */
void copy_note_warnings (const copy_tree *of, text *note);
/* Return the path at which a Python worker was aborted before it had started up; NULL = none. */
const char *copy_obstacle (const copy_tree *of);
/* Return true if a snapshot has a file that a persistent worker was told is missing. */
bool copy_is_outdated (const copy_tree *of);
/* Return true if a persistent worker needs no log. `of` may be NULL. */
bool copy_is_idle (const copy_tree *of);
/* End the transaction of a persistent worker. `written` has facts about the files that its commit wrote. */
void copy_rebase (copy_tree *of, record_reader written);

#endif
