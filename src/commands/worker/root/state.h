/* The data of a virtual root, for the files of this directory.
 *
 *     catalog.c   facts: what the submitter said about its paths, and which of them the command relied on
 *     blocks.c    the content of the submitter's files, in this host's cache
 *     tree.c      nodes and names: the file system as the command has changed it
 *     content.c   reading and writing regular files
 *     streams.c   large outputs that are sent while they grow
 *     locks.c     file locks among the processes of the command
 *     groups.c    the groups of the files that the command writes
 *     acls.c      system calls on ACLs
 *     fuse.c      requests of the kernel
 *     writeback.c the dirty pages of mapped files
 *     proxy.c     a thread for calls that wait for this file system
 *     log.c       the read set and the changes, as records
 *     scratch.c   temporary files that local commands would share
 *     mount.c     namespaces and mounts
 *     root.c      the life of a root
 *
 * Functions that serve the kernel return 0 or an errno. After an abort, no process of the command sees the errno. */
#ifndef PXI_COMMANDS_WORKER_ROOT_STATE_H
#define PXI_COMMANDS_WORKER_ROOT_STATE_H

#include <fcntl.h>
#include <limits.h>

#include "base/list.h"
#include "commands/protocol/permissions.h"
#include "commands/protocol/table.h"
#include "commands/worker/root/root.h"

#define NOWHERE UINT64_MAX /* as an offset */

/* One path of the submitter, which is its key in the catalog. It lasts for one transaction. */
typedef struct fact {
    bool is_known, is_used;
    file_state state;
    permissions permissions;
    uint32_t flags;    /* FILE_ */
    char *bytes;       /* the target of a link, or the content of a file; NULL = not known */
    text listing;      /* bytes NULL = not known */
    table listed;      /* the names of the listing; made at its first use */
    uint32_t n_misses; /* names in this directory that took a round trip */
    /* The kernel looks a name up once for each system call, until it may cache it. An open () that truncates or appends
     * takes its own lookup back. So 0 means that the command does not depend on what was there. */
    uint32_t n_lookups;
    uint32_t saw; /* SAW_ */
    bool is_listed;
} fact;

typedef struct node node;

/* An entry of a directory. */
typedef struct name {
    node *node;         /* NULL = missing */
    fact *fact;         /* on which the entry still depends; NULL = none */
    bool is_changed;    /* the command made or removed it */
    bool is_disposable; /* that change stays on this host, also in later transactions */
    bool is_stale;      /* it is left from an earlier transaction */
} name;

typedef struct extent {
    uint64_t begin, end;
} extent;

/* The part of a file that was sent ahead. */
typedef struct stream {
    uint64_t id; /* 0 = none */
    uint64_t begin, end;
    uint64_t n_written; /* bytes since the last chunk */
    pxi_list in_due;    /* zero unless a chunk may be ready */
    bool is_refused;
} stream;

/* The evidence for a file's group in this transaction; see groups.c. */
typedef struct provenance {
    uint32_t creator, remover; /* processes; 0 = none */
    const node *source;        /* what the creator had opened last; NULL = nothing */
    bool is_dated;             /* the creator gave it the source's mtime */
    bool is_assumed;           /* its group is only right if a chown () meant the source's */
    bool is_doubtful;          /* it may be a copy that lacks the ownership of its original */
} provenance;

enum { OPENED_MAX = 64 };

typedef struct opening {
    uint32_t pid;
    const node *file;
} opening;

/* An inode. Its address is its number for the kernel. */
struct node {
    pxi_list in_root;
    uint64_t number;             /* names its file in the scratch directory */
    uint64_t n_kernel;           /* references of the kernel */
    uint32_t n_open, n_mappable; /* open files, and those of them that are read and written */
    file_state state;            /* as the command sees it; n_links 0 = removed */
    uint32_t flags;              /* FILE_ */
    permissions permissions;
    provenance provenance;
    node *parent; /* with `leaf`, one of its names; NULL = none is known */
    char *leaf;
    char *origin;           /* its path on the submitter; NULL = new */
    file_state base;        /* its state there */
    fact *fact;             /* of `origin`; NULL = new, or of an earlier transaction */
    fact *tentative;        /* whose last lookup an open () may take back */
    fact *overwritten;      /* a name that this file replaced without looking */
    char *target;           /* of a symbolic link */
    table names;            /* of a directory */
    uint32_t sets;          /* SET_MTIME or SET_WRITTEN, for the end of the log */
    bool is_new, is_needed; /* in this transaction; see log.c */
    bool stays;             /* in the next transaction */
    bool is_retired;        /* no name leads to it, and it is freed when the kernel forgets it */
    bool is_of_host, is_code;
    bool is_locked;              /* the command has locked it */
    bool is_read;                /* it was opened for more than appending */
    bool is_input, is_read_back; /* it was opened read-only before, or after, its first change */
    /* A regular file has its first `kept` bytes from the submitter, and the rest in its scratch file. */
    uint64_t kept;
    uint64_t cut,
        dirty; /* lowest size that it was truncated to, and lowest offset written; or NOWHERE */
    bool has_scratch, has_change, only_appends;
    text extents; /* an array of the bytes that were written */
    uint64_t gap; /* the largest between two extents that are merged */
    stream stream;
    text sums;                 /* of a racy file, as in RECORD_SAW */
    uint64_t fetched, n_ahead; /* the end of the last blocks that were fetched, and their number */
    bool skips_digests;        /* the cache had none of those blocks under another name */
};

/* A step of the log. */
typedef struct change {
    record_kind kind;
    uint32_t flags, mode;
    node *node, *replaced, *parents[2];
    char *path, *old_path;
} change;

struct vroot {
    vroot_plan plan;
    char scratch[PATH_MAX];
    int64_t skew_ns; /* the submitter's clock minus this host's */
    disk_state disk;
    text served; /* paths of RECORD_SERVED, each with a NUL byte */
    table facts, inodes, acls;
    uint32_t caller;            /* the process of the kernel's present request */
    opening opened[OPENED_MAX]; /* by pid: the file that it last opened for reading */
    uint64_t owner;             /* of all files so far, if there are any, and they are not mixed */
    bool serves_acls;           /* the seccomp filter reports calls on ACLs */
    bool has_owner, has_mixed_owners;
    pxi_list nodes, retired;
    node *top;
    uint64_t n_pruned;        /* n_nodes when the caches were last pruned */
    uint64_t n_nodes, device; /* of the start directory */
    text changes, locks;      /* arrays of `change`, and of what locks.c keeps */
    pxi_list listings;        /* of open directories */
    pxi_list due_streams;
    text dropped_streams; /* records for the submitter */
    uint64_t n_requests;  /* of the kernel */
    struct fuse_session *session;
    void *buffer;        /* for a request of the kernel */
    const node *written; /* last, whose scratch file is still open; NULL = none */
    int written_fd;
    int fuse, listener;  /* descriptors; -1 = none */
    int mount;           /* a descriptor of the top directory; -1 = none */
    _Atomic pid_t proxy; /* the thread of proxy.c; 0 = none */
    pid_t pid;           /* of the process group; 0 = none */
    bool has_synced;     /* the command asked for durability in this transaction */
    bool is_aborted;
    abort_cause cause;
    char path[PATH_MAX]; /* of the abort */
    char fault[PX_WHY_SIZE];
};

#define EACH_CHANGE(at, in)                                                                        \
    for (change *at = (void *)(in)->changes.bytes;                                                 \
         at && (char *)at < (in)->changes.bytes + (in)->changes.size; at++)

/* ---- root.c ----------------------------------------------------------------------------------- */

/* Abort at a node, or at a name in it if `leaf` is not NULL. Return EIO. */
int root_abort_at (vroot *in, abort_cause cause, const node *at, const char *leaf);
int root_abort_path (vroot *in, abort_cause cause, const char *path);
/* Abort because of errno on this host. Return EIO. */
int root_fail (vroot *in);
/* Drop the mount, and all that its processes had open. The files stay. */
void root_forget_processes (vroot *in);
/* Return true if the kernel has at least this version. */
bool root_has_linux (const char *version);
int64_t root_now_ns (const vroot *in);
/* Ask the submitter. False: the command was aborted. */
bool root_ask (vroot *in, const text *requests, record_reader *reply);

/* ---- catalog.c -------------------------------------------------------------------------------- */

void catalog_learn (vroot *in, record_reader facts);
/* Return the fact of a name in a directory of the submitter. Unless it is known, it has the state and flags of
 * `assumed`, or is fetched if that is NULL. NULL: the command was aborted. */
fact *catalog_find (vroot *in, const char *directory, const char *leaf, const node *assumed);
/* Return the fact of a directory with its listing, which joins the read set. NULL: the command was aborted. */
fact *catalog_list (vroot *in, const node *directory);
void catalog_clear (vroot *in);

/* ---- blocks.c --------------------------------------------------------------------------------- */

/* Read bytes of a file as the submitter has it. */
int blocks_read (vroot *in, node *file, char *to, size_t size, uint64_t offset);
/* Set the checksum that the block at `offset` of a racy file must have at the commit. */
void blocks_set_sum (vroot *in, node *file, uint64_t offset, uint64_t sum);
void blocks_prefetch (vroot *in);
/* Remove the blocks of the inputs that the command has changed or removed: nothing will read them again. */
void blocks_drop_consumed (vroot *in);

/* ---- tree.c ----------------------------------------------------------------------------------- */

bool tree_open (vroot *in);
void tree_close (vroot *in);
/* Write the path of a node, or of a name in it. False: it has none, or the path is too long. */
bool tree_path (const vroot *in, node *of, const char *leaf, char path[PATH_MAX]);
/* Find a name. `is_final` says whether the kernel may cache the answer. */
int tree_lookup (vroot *in, node *parent, const char *leaf, node **found, bool *is_final);
/* Create a file of any type. `flags` are those of open (), or O_EXCL. */
int tree_make (vroot *in, node *parent, const char *leaf, mode_t mode, const char *target,
               int flags, node **made);
int tree_link (vroot *in, node *old, node *parent, const char *leaf);
int tree_remove (vroot *in, node *parent, const char *leaf);
int tree_rename (vroot *in, node *parent, const char *leaf, node *new_parent, const char *new_leaf,
                 bool replaces);
int tree_set_mode (vroot *in, node *of, mode_t mode);
/* `mtime_ns` NULL = now. */
int tree_set_time (vroot *in, node *of, const int64_t *mtime_ns);
/* Add the names of a directory as in RECORD_LISTING. */
int tree_list (vroot *in, node *directory, text *to);
/* Note that the command depends on what the submitter has in place of this node. */
void tree_observe (node *of, uint32_t saw);
/* Add a change of a node at one of its names to the log. */
int tree_change (vroot *in, node *of, record_kind kind, uint32_t flags);
/* Return true if an earlier transaction left a file open, so that it is in this read set without a lookup. */
bool tree_is_held (const node *of);
void tree_forget (node *of, uint64_t n);

/* ---- content.c -------------------------------------------------------------------------------- */

/* Return the descriptor of a node's scratch file, or -1 after an abort. */
int content_scratch (vroot *in, node *of);
void content_drop (vroot *in, node *of);
/* Remove the empty scratch directories of the nodes after in->n_pruned. */
void content_prune (const vroot *in);
int content_open (vroot *in, node *file, int flags);
/* Read up to *size bytes, and set *size to their number. */
int content_read (vroot *in, node *file, char *to, size_t *size, uint64_t offset);
typedef enum write_kind {
    WRITING_BYTES,
    WRITING_AT_END,
    WRITING_PAGES /* of a mapping */
} write_kind;
int content_write (vroot *in, node *file, const char *bytes, size_t size, uint64_t offset,
                   write_kind kind);
/* Overwrite a range with zeros, as far as the file reaches. */
int content_zero (vroot *in, node *file, uint64_t offset, uint64_t end);
int content_resize (vroot *in, node *file, uint64_t size);
void content_add_extent (node *file, uint64_t begin, uint64_t end);
/* Sort and merge the extents of a file, and return their number. */
size_t content_merge_extents (node *file);
/* Update the checksums of a file whose changes were committed, before it gets its new base. */
void content_renew_sums (vroot *in, node *file);

/* ---- streams.c -------------------------------------------------------------------------------- */

void streams_note_write (vroot *in, node *file, size_t size);
/* Give up the stream of a file, so that the log has its bytes. */
void streams_drop (vroot *in, node *file);
/* The changes of a file were committed. */
void streams_forget (node *file);

/* ---- log.c ------------------------------------------------------------------------------------ */

/* Return true if a path, or a directory above it, matches one of the patterns. */
bool log_matches (char *const *patterns, const char *path);

/* ---- groups.c --------------------------------------------------------------------------------- */

/* Note that the caller has looked up, opened for reading, or created a file, or has set its mtime or mode. */
void groups_see (vroot *in, const node *file);
void groups_open (vroot *in, node *file);
void groups_create (vroot *in, node *made);
void groups_set_time (const vroot *in, node *file);
void groups_set_mode (node *file);
/* Serve a chown () to the ids that all files seem to have. */
int groups_chown (vroot *in, node *file, bool sets_group);
/* Return true if a file ends up with the ownership that a local run gives it. */
bool groups_are_sure (const node *file);

/* ---- acls.c ----------------------------------------------------------------------------------- */

/* Answer the system call that waits at in->listener. */
void acls_serve (vroot *in);

/* ---- writeback.c ------------------------------------------------------------------------------ */

/* Return the node that the proxy thread looks up; NULL = none. */
node *writeback_find (const vroot *in, const char *leaf);
/* Return true if the kernel may have dirty pages of a file. */
bool writeback_is_due (const node *of);
void writeback_run (vroot *in);

/* ---- proxy.c ---------------------------------------------------------------------------------- */

/* Return 0 or an errno. `mount` is the top directory, and no other descriptor is valid. */
typedef int proxy_fn (void *context, int mount);
/* Make a call in another thread, and serve the file system until it returns. False: the command was aborted. */
bool proxy_run (vroot *in, proxy_fn *call, void *context);

/* ---- locks.c ---------------------------------------------------------------------------------- */

typedef enum lock_call { LOCK_TEST, LOCK_TRY, LOCK_WAIT } lock_call;

/* As fcntl (), or with `is_whole` as flock (). */
int locks_call (vroot *in, node *file, uint64_t owner, bool is_whole, lock_call call,
                struct flock *range);
#define LOCKS_ANY_OWNER UINT64_MAX
/* Release the locks of an owner; `file` NULL = all locks. */
void locks_release (vroot *in, const node *file, uint64_t owner);

/* ---- fuse.c ----------------------------------------------------------------------------------- */

/* Begin to serve in->fuse. False: out of memory. */
bool fuse_begin (vroot *in);
/* Answer one request. False: none waits. */
bool fuse_serve (vroot *in);
void fuse_end (vroot *in);
/* Return the inode number that the command sees. */
uint64_t fuse_inode (const vroot *in, const node *of);
/* Have the kernel drop the attributes that it has cached. */
void fuse_invalidate (vroot *in, const node *of);

/* ---- mount.c ---------------------------------------------------------------------------------- */

typedef enum host_part { HOST_NONE, HOST_ABOVE, HOST_BELOW, HOST_ITSELF } host_part;

/* Return whether this path shows the host's own file, or lies above or below such a path. */
host_part mount_host_part (const vroot *in, const char *path);
/* Have the kernel forget the nodes that no process uses. If that fails, it forgets them when memory is short. */
void mount_prune (vroot *in);

#endif
