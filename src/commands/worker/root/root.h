/* A virtual root: the root directory of one remote command, or of one persistent worker. It is a FUSE file system in
 * namespaces of its own that shows the submitter's files at their real paths, beside the host's /usr, /etc and the
 * like. Reads and changes go into a log, which the submitter validates and commits. Only live files (--live) change
 * there before the command ends.
 *
 * The thread of the task serves the file system while it waits (vroot_serve ()). Whatever cannot be presented aborts
 * the command: its processes are killed before they see an error, and the log has only the cause. */
#ifndef PXI_COMMANDS_WORKER_ROOT_ROOT_H
#define PXI_COMMANDS_WORKER_ROOT_ROOT_H

#include <poll.h>
#include <sys/types.h>

#include "base/child.h"
#include <peerexec/task.h>

#include "commands/protocol/place.h"
#include "commands/protocol/records.h"
#include "commands/host/system.h"
#include "commands/worker/model/live.h"
#include "commands/worker/mounts.h"
#include "wire/reason.h"

typedef struct vroot vroot;

/* The origin of facts. The reply is valid until the next call. Return false if the submitter is lost. */
typedef bool vroot_ask_fn (void *context, const text *requests, record_reader *reply);

/* The large inputs that a job has read on this host so far; see bypass.c. */
typedef struct input_history {
    _Atomic uint64_t fetched_bytes;
    _Atomic bool is_fast, is_reused;
} input_history;

typedef struct vroot_plan {
    const command_place *place; /* valid during each call, like `context` */
    vroot_ask_fn *ask;          /* NULL = there is only a snapshot */
    void *context;
    px_task *task;        /* that asks */
    system_use system;    /* a persistent root keeps its first one */
    uint64_t key;         /* as in system_offer */
    uint32_t differences; /* parts of the fingerprint whose use is reported */
    text *used;           /* gets the paths of that use, each with a NUL byte; valid like `place` */
    bool keeps_software;  /* no command of the job borrows, as with --software host */
    bool is_persistent;   /* several transactions follow each other */
    bool is_once;         /* the command cannot run again, so only real conflicts may count */
    char *const *live;    /* patterns of absolute paths, valid like `place`; NULL = none */
    mounts *
        mounts; /* that this host shares under the user's own account, valid like `place`; NULL = none */
    input_history *inputs; /* valid like `place`; NULL = all inputs are cached */
} vroot_plan;

/* Return true if this host has libfuse3. Otherwise write what it lacks, with the cure. */
bool vroot_is_installed (px_reason *why);

typedef enum vroot_support { VROOT_SUPPORTED, VROOT_UNSUPPORTED, VROOT_UNKNOWN } vroot_support;

/* Try the namespaces and a FUSE mount in a child process. If that fails, write why. */
vroot_support vroot_probe (const command_place *place, px_reason *why);
/* Return true for a path that each host has for itself, and for one in the directories of --software host. */
bool vroot_is_hosts (const command_place *place, const char *path);
bool vroot_is_hosts_software (const command_place *place, const char *path);
/* Return true if the kernel has at least this version. */
bool root_has_linux (const char *version);
/* Return true if a process group, or the seccomp filter of `listener`, has processes left. Else clear *group. */
bool root_has_processes (pid_t *group, int listener);

/* NULL: errno says why. */
vroot *vroot_new (const vroot_plan *plan);
void vroot_free (vroot **of);
/* Give a persistent root the plan of its next transaction. */
void vroot_continue (vroot *of, const vroot_plan *plan);
/* Take the first facts, and fetch the hot files among them. `now_ns` is the time that new files get on the submitter;
 * 0 = not known. */
void vroot_learn (vroot *of, record_reader facts, int64_t now_ns);

/* Return true if a process would find nothing at an absolute path, and put that into the read set as its stat () would.
 * This is much cheaper than the kernel's requests. False: the path exists, or only the kernel can tell. */
bool vroot_lacks (vroot *of, const char *path);

typedef struct vroot_program {
    const int *streams; /* the three standard ones; -1 = /dev/null */
    int store;          /* as for driven_pass_store () */
    /* Executes the program, or returns an errno. It runs inside the root with all signals blocked, and may be in a
     * child of vfork (). */
    int (*execute) (void *context);
    void *context;
} vroot_program;

/* Start a process in a process group of its own, adopt it as `child`, and return its pid. Earlier processes lose the
 * root. *error is 0 or what `execute` has returned. -1: this host cannot make the root, and vroot_fault () says why. */
pid_t vroot_start (vroot *of, const vroot_program *program, pxi_child *child, int *error);
enum { VROOT_FDS = 2 };
/* Fill in the descriptors to poll, and serve the file system after the poll. `of` may be NULL. */
void vroot_list_fds (vroot *of, struct pollfd fds[VROOT_FDS]);
void vroot_serve (vroot *of, const struct pollfd fds[VROOT_FDS]);
uint64_t vroot_count_requests (const vroot *of);
/* Do what does not depend on a descriptor, such as trying a lock again. Call it after each vroot_serve (), and by the
 * monotonic time that vroot_due_ns () returns. `of` may be NULL. */
void vroot_tend (vroot *of);
uint64_t vroot_due_ns (const vroot *of);
/* Serve the file system until `fd` is readable. */
void vroot_await (vroot *of, int fd);
/* Return true if processes are left in the root, after the first one was reaped. */
bool vroot_has_processes (vroot *of);

/* Kill the command. Only the first cause counts. */
void vroot_abort (vroot *of, abort_cause cause, const char *path);
bool vroot_is_aborted (const vroot *of);
/* Return true if the command has the submitter's system software. `of` may be NULL. */
bool vroot_borrows (const vroot *of);
/* Return what is wrong with this host, such as a full disk; NULL = nothing. */
const px_reason *vroot_fault (const vroot *of);

/* Return the reason for an errno with which this host has failed to store or serve files. */
px_reason vroot_explain (int error);

typedef enum vroot_chunk { VROOT_NO_CHUNK, VROOT_CHUNK, VROOT_FIRST_CHUNK } vroot_chunk;

/* Return true if a large output may have grown enough for a QUESTION_STREAM. */
bool vroot_has_chunk (const vroot *of);
/* Then add its records. `returns` is as for vroot_write_log (). Await the reply to a first chunk. */
vroot_chunk vroot_add_chunk (vroot *of, char *const *returns, size_t size_max, text *to);
/* While `drains` is set, chunks also take the last bytes of each stream. */
void vroot_drain_streams (vroot *of, bool drains);
/* The submitter does not have this stream; 0 = it has none. */
void vroot_refuse_stream (vroot *of, uint64_t id);

/* Return true if live files may have changed since the last selection, or if a selected one was closed. */
bool vroot_has_live_changes (const vroot *of);
bool vroot_has_closed_live (const vroot *of);
/* Select the changes for the next publication. */
live_state vroot_select_live (vroot *of);
/* Write their log. One of the following two calls comes next, before the file system is served again. */
bool vroot_write_live_log (vroot *of, int fd);
void vroot_take_published (vroot *of, record_reader changed);
/* `refusal` is the submitter's RECORD_ABORT; NULL = try again later. */
void vroot_take_unpublished (vroot *of, const record *refusal);

/* Return the `next_pack` of a question. `of` may be NULL. */
uint64_t vroot_next_pack (const vroot *of);
/* Keep the bytecode that Python has written into the user's software. Call this before the log is written. */
void vroot_keep_bytecode (vroot *of);

/* Return the number of paths that the transaction knows, which bounds its read set. */
size_t vroot_count_paths (const vroot *of);
/* Add the read set so far, for a heartbeat. */
void vroot_add_reads (vroot *of, text *to);
/* Take the reply to that. Return true if the root's own thread has to be woken. */
bool vroot_take_check (vroot *of, const record *reply);
/* Return true if the log needs locks, or directories that other commands have reserved. `of` may be NULL. */
bool vroot_must_settle (const vroot *of);
/* Write the log to a file. With `returns`, a list of patterns of absolute paths, the only changes are the files that
 * match. False: errno says why. */
bool vroot_write_log (vroot *of, char *const *returns, int fd);
/* Add the paths of the command's scratch files to the note of its result, as FAULT_NONE has them. `of` may be NULL. */
void vroot_note_scratch (const vroot *of, text *note);
/* Return false if the log is sure to have only reads. */
bool vroot_has_changes (const vroot *of);
/* Return true if the log would be empty. */
bool vroot_is_idle (const vroot *of);
/* The log of a persistent root was committed: begin the next transaction. `written` has facts about the files that the
 * commit wrote. */
void vroot_rebase (vroot *of, record_reader written);

#endif
