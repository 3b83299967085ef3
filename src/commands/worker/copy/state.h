/* The state of copy mode, which keeps the copies and feeds what happens to them to a file model (model/copies.h).
 *
 *     calls.c         the seccomp filter, and what each system call uses
 *     copy.c          the private directory: unpacking snapshots, and redirecting absolute paths
 *     fetch.c         facts about the submitter's files, and copies on demand
 *     host.c          paths outside the private directory
 *     interpreters.c  the files that the kernel opens to run a program
 *     observer.c      the start of a command, and its paused calls
 *     request.c       the paths in a paused call
 *     scan.c          the final scan of the private directory
 *     status.c        the fields of stat () that a copy cannot have
 *     tracer.c        signals that interrupt paused calls, with restarts.c
 *
 * Commands that are not observed need only copy.c and scan.c. */
#ifndef PXI_COMMANDS_WORKER_COPY_STATE_H
#define PXI_COMMANDS_WORKER_COPY_STATE_H

#include <string.h>

#include "cli/scratch.h"
#include "commands/host/paths.h"
#include "commands/protocol/protocol.h"
#include "commands/worker/copy/copy.h"
#include "commands/worker/model/copies.h"

enum { FULL_SIZE = 2 * PATH_MAX, LINKS_MAX = 40 };

/* The parts of the snapshots about a path that the model does not keep. */
typedef struct parcel {
    /* RECORD_CONTENT or RECORD_OFFERED; path NULL = none. For an unobserved command, it has the unpacked bytes. */
    record content;
    /* A private mapping of the first page, with one byte changed. Truncation discards such a page, so it tells
     * appending from rewriting. */
    volatile char *witness;
    uint64_t spooled_ns; /* when a task last named it; 0 = it is no spooled file */
    bool is_named;
} parcel;

typedef struct tracer_memory tracer_memory;

/* The observer's side of a tracer. */
typedef struct tracer {
    tracer_memory *shared; /* NULL = there is no tracer */
    pid_t pid;
    int socket;
    bool has_released; /* some threads of the command may be untraced */
} tracer;

struct copy_tree {
    copy_model files; /* first, for tree_of_model () */
    scratch root;
    size_t root_size;
    table parcels; /* by the submitter's path */
    text mappings; /* of fetched files, and witnesses */
    bool is_persistent;
    uid_t user; /* of new files */

    /* Only for observed commands: */
    copy_plan plan;
    tracer tracer;
    int listener;       /* -1 = none */
    pid_t pid;          /* of the process group; 0 = none */
    table absent;       /* of bool: further paths that the submitter must lack; true = a guess */
    table own;          /* of host.c: what the command has created on this host */
    table warnings;     /* by COMMAND_WARNS_ and path */
    uint64_t n_fetched; /* bytes since the last eviction */
    bool is_outdated;   /* a guess has turned out wrong */
    bool has_spooled;   /* the program has used the directory of --spool, so it has started up */
};

static inline copy_tree *tree_of_model (const file_model *model)
{
    return (copy_tree *)(uintptr_t)model;
}

static inline bool is_within (const char *path, const char *directory)
{
    size_t size = strlen (directory);
    return size > 1 && !strncmp (path, directory, size) && (!path[size] || path[size] == '/');
}

/* ---- copy.c ----------------------------------------------------------------------------------- */

/* Begin with no directory and no files. */
void copy_init (copy_tree *made);
char *copy_full_path (const copy_tree *in, const char *path, char full[FULL_SIZE]);
/* Return the state of a name on this host, without following a link. Zeros = it is missing. */
file_state copy_state_of (const char *full);
struct timespec copy_time_of (int64_t ns);
bool copy_set_time (const char *full, int64_t mtime_ns);
/* Call these before and after this host adds or removes a name. Its directory then keeps its modification time. */
int64_t copy_begin_naming (const copy_tree *in, const char *path);
void copy_end_naming (const copy_tree *in, const char *path, int64_t mtime_ns, int n_directories);
/* Unpack a name. A regular file without content is left out, and that of an observed command is sparse. */
bool copy_put (copy_tree *in, const char *path, const fact *file, const record *content,
               int source);
/* Return the checksum of a file's content; 0 = it cannot be read. */
uint64_t copy_sum (const char *full);
/* Remove the private directory from the paths in the output at `path`, after its first `kept` bytes. */
void copy_restore_output (copy_tree *in, const char *path, int fd, uint64_t kept);
void copy_unmap_all (copy_tree *in);

/* ---- fetch.c: paths are the submitter's ------------------------------------------------------- */

/* Take a record of a snapshot, whose bytes stay until the transaction ends. False: out of memory. */
bool fetch_learn (copy_tree *in, const record *told);
/* Return the fact of a path; NULL = it is not known. */
const fact *fetch_fact (copy_tree *in, const char *path);
/* Give a name in the private directory the state that it has on the submitter, unless the command has changed it.
 * NULL: the command is aborted. */
item *fetch_name (copy_tree *in, const char *path, uint32_t uses);
/* Fetch what a system call needs besides, and note the use. */
void fetch_use (copy_tree *in, item *of, uint32_t uses);
/* Note that a process lists a directory. */
void fetch_note_listing (copy_tree *in, item *directory, pid_t caller);

/* ---- host.c: paths are this host's ------------------------------------------------------------ */

/* Return true for a path of the host's system, or of its software. */
bool host_is_system (const copy_tree *in, const char *path);
/* Write the host's own file that may stand in for one that the submitter lacks or withholds. False: there is none. */
bool host_find_substitute (const copy_tree *in, const char *path, bool is_missing,
                           char found[PATH_MAX]);
/* Return true for a path that no submitter ever exports, and that each host therefore has for itself. */
bool host_has_keys_at (const char *path);
/* Return true for what the command has created, and all below that. */
bool host_is_own (const copy_tree *in, const char *path);
/* Allow a use of a canonical path outside the private directory, or abort. `status` is NULL if it is missing. */
void host_use (copy_tree *in, const char *path, const struct stat *status, uint32_t uses);
/* Note that a path in the host's system directories is missing. */
void host_miss_software (copy_tree *in, const char *path);
/* Return true if a path that this host lacks is a regular file of the user, of which the command may get a copy. */
bool host_lacks_file (copy_tree *in, const char *path);
/* Look for outputs that the command has left outside the private directory. */
void host_find_outputs (copy_tree *in);
/* Have the commit check that the submitter lacks a path, or add nothing and return its fact. */
const fact *host_expect_missing (copy_tree *in, const char *path);
void host_warn (copy_tree *in, char kind, const char *path);

/* ---- interpreters.c --------------------------------------------------------------------------- */

/* Write the path of a script's interpreter, or of a program's dynamic loader. False: it has none. */
bool interpreters_find (const char *program, char path[PATH_MAX]);

/* ---- status.c --------------------------------------------------------------------------------- */

/* Turn the status of a copy into that of its original. False: the file is the command's own. */
bool status_correct (const item *of, struct stat *status);
/* Carry the corrections over to the result of statx (). */
void status_extend (const struct stat *corrected, struct statx *extended);

/* ---- tracer.c --------------------------------------------------------------------------------- */

/* Let a tracer attach to the calling child. */
void tracer_allow (void);
/* Start tracing a child that has one thread. Return 0 or an errno. In either case, call tracer_end () later. */
int tracer_start (tracer *made, pid_t command);
/* End the tracer, which kills all processes that it still traces. */
void tracer_end (tracer *of);
/* Prepare a paused call that can itself wait until a signal interrupts it. False: the call must first be restarted. */
bool tracer_lets_wait (tracer *of, pid_t thread);
/* Stop tracing a thread, so that the command can trace it. False: that is not safe, or not possible. */
bool tracer_release (tracer *of, pid_t thread);
/* Return true if a thread may set the action for a signal. */
bool tracer_allows_handler (const tracer *of, pid_t thread, uint64_t signal);
/* Return true if a signal may have had an effect on a call that it would not have in a local run. */
bool tracer_has_failed (const tracer *of);

#endif
