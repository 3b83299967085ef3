/* The data of a virtual root, for the files of this directory. A root feeds the kernel's requests to a file model
 * (worker/model/), and stores the bytes that the model refers to.
 *
 *     fuse.c        requests of the kernel
 *     acls.c        system calls on ACLs and owners
 *     filter.c      the seccomp filter that reports them
 *     caller.c      the program and the system call behind a request
 *     lock_queue.c  requests for locks that have to wait
 *     search.c      names that are missing from PATH
 *     writeback.c   the dirty pages of mapped files
 *     proxy.c       a thread for calls that wait for this file system
 *
 *     blocks.c      the content of the submitter's files, in this host's cache
 *     packs.c       what other hosts have asked for before
 *     bytecode.c    Python's bytecode for the user's software
 *     bypass.c      large inputs that are not cached
 *     direct.c      the submitter's files on a shared file system
 *     storage.c     the scratch files, which have what the command writes
 *     buffer.c      the latest writes, in memory
 *     streams.c     large outputs that are sent while they grow
 *     staging.c     large outputs that are written to a shared file system
 *     log_file.c    the model's log with those bytes, as a file
 *
 *     binds.c       the host's own paths
 *     overlay.c     what the command misses in the host's system software
 *     mount.c       namespaces, the mount, and the start of a process in it
 *     reuse.c       the mount of a finished command, for the next one
 *     root.c        the life of a root
 *
 * Functions that serve the kernel return 0 or an errno. After an abort, no process of the command sees the errno. */
#ifndef PXI_COMMANDS_WORKER_ROOT_STATE_H
#define PXI_COMMANDS_WORKER_ROOT_STATE_H

#include "commands/worker/misses.h"
#include "commands/worker/model/model.h"
#include "commands/worker/root/root.h"

typedef struct reuse reuse;

/* The part of a file that was sent ahead. */
typedef struct stream {
    uint64_t id; /* 0 = none */
    uint64_t begin, end;
    uint64_t n_written; /* bytes since the last chunk */
    pxi_list in_due;    /* zero unless a chunk may be ready */
    bool is_refused;
} stream;

/* The file on a shared file system that has a node's content in place of its scratch file. */
typedef struct staged_file {
    char *path; /* NULL = none */
    int fd;     /* 0 = it is closed */
    bool is_tried, is_handed_over;
} staged_file;

/* Bytes of a file that are newer than those of its scratch file. */
typedef struct write_buffer {
    node *file; /* NULL = it is empty */
    char *bytes;
    uint64_t begin; /* their offset in the file */
    size_t size, room;
} write_buffer;

/* A block that bypasses the cache. */
typedef struct held_block {
    char *bytes; /* NULL = none */
    file_state file;
    uint64_t offset, size, n_unread;
} held_block;

enum { HELD_MAX = 2 * BLOCKS_REPLY_MAX / BLOCK_BYTES };

/* How a root waits for the next request after a small write; see fuse.c. */
typedef struct spinning {
    uint32_t n_skips, backoff; /* writes until the next attempt, and after its failure */
} spinning;

/* A node with the places where this host keeps its content. The kernel knows it by reuse_id (), which is usually its
 * address. */
typedef struct backing {
    node node;
    uint32_t fixed_id; /* see reuse.c; 0 = none */
    bool is_lower;     /* an item of in->lower, which the model does not know */
    stream stream;
    staged_file staged;
    int direct;                /* a descriptor of `origin` on this host's own mount; 0 = none */
    bool is_unshared;          /* there is no such file */
    uint64_t fetched, n_ahead; /* the end of the last fetch, and the blocks of the next one */
    bool skips_digests;        /* the cache had none of those blocks under another name */
} backing;

/* A request of the kernel for a lock. */
typedef struct lock_call {
    void *request;
    node *file;
    lock_request asked;
    bool waits;
    uint64_t since_ns, retry_ns;
} lock_call;

struct vroot {
    file_model model; /* first, for root_of_model () */
    vroot_plan plan;
    char scratch[PATH_MAX];
    bool has_scratch; /* that directory exists; its name is not final before */
    system_use system;
    text writable;     /* the host's paths that commands may write, each with a NUL byte */
    size_t unobserved; /* 1 + the offset there of a path in which misses go unnoticed; 0 = none */
    text drivers; /* the host's GPU drivers, if the command borrows; each path with a NUL byte */
    text watched; /* the host's directories in which used names are reported, in the same form */
    table lower;  /* the nodes of overlay.c, by the host's paths; they last as long as the mount */
    /* The directory for the staged files of this transaction, by device; "" = none. */
    table staging;
    uint64_t device;     /* of the start directory */
    text waiting_locks;  /* an array of lock_call */
    uint32_t unanswered; /* the thread whose call on an ACL was last left to the kernel */
    uint32_t n_mappable; /* of all nodes */
    pxi_list listings;   /* of open directories */
    pxi_list due_streams;
    bool is_draining;     /* the command has ended, so streams get their last bytes, too */
    text dropped_streams; /* records for the submitter */
    uint64_t n_requests;  /* of the kernel */
    text closings;        /* see fuse.c */
    reuse *reuse;         /* NULL = the mount ends with this command */
    struct fuse_session *session;
    void *buffer;        /* for a request of the kernel */
    const node *written; /* last, whose scratch file is still open; NULL = none */
    int written_fd;
    write_buffer unwritten;
    held_block held[HELD_MAX];
    spinning spinning;
    int fuse, listener;  /* descriptors; -1 = none */
    int mount;           /* a descriptor of the top directory; -1 = none */
    _Atomic pid_t proxy; /* the thread of proxy.c; 0 = none */
    pid_t pid;           /* of the process group; 0 = none */
    px_reason fault;
};

static inline vroot *root_of_model (const file_model *model)
{
    return (vroot *)(uintptr_t)model;
}

static inline backing *backing_of (const node *of)
{
    return (backing *)(uintptr_t)of;
}

/* ---- root.c ----------------------------------------------------------------------------------- */

/* Drop the mount, and all that its processes had open. The files stay. */
void root_forget_processes (vroot *in);
/* Call this before using in->scratch. False: errno says why. */
bool root_make_scratch (vroot *in);
/* Drop the mount of a root that has no files, and free it. */
void root_destroy (vroot *emptied);

/* ---- blocks.c --------------------------------------------------------------------------------- */

/* Read bytes of a file as the submitter has it. */
int blocks_read (vroot *in, node *file, char *to, size_t size, uint64_t offset);
void blocks_prefetch (vroot *in);
/* Remove the blocks of the inputs that the command has changed or removed: nothing will read them again. */
void blocks_drop_consumed (vroot *in);
/* Cache a block that was not requested, and write its digest. False: it cannot be kept. */
bool blocks_put (vroot *in, const record *block, bool replaces, uint8_t digest[BLOCK_DIGEST_SIZE]);
/* Return the only block that is cached under a state, whatever its size is. Empty = there is none. */
text blocks_get (vroot *in, file_state key);

/* ---- packs.c ---------------------------------------------------------------------------------- */

/* Fetch the packs of the last reply's referral. False: there is none. */
bool packs_follow (vroot *in);
/* Add the reply to a RECORD_WANT_BLOCK, if a pack had it. */
bool packs_answer (vroot *in, const record *wanted, text *reply);

/* ---- bytecode.c ------------------------------------------------------------------------------- */

/* Turn the fact of a missing name into that of a file or directory, if this host has kept bytecode for it. */
void bytecode_supply (vroot *in, fact *missing);

/* ---- bypass.c --------------------------------------------------------------------------------- */

/* Return true if the next blocks of a file should not be cached. */
bool bypass_applies (const vroot *in, const node *file);
/* Return how many of them to fetch at once, which is at least one. */
uint64_t bypass_count_room (const vroot *in);
/* Note that bytes of a file were fetched, or that a block of it was in the cache. */
void bypass_note_fetch (const vroot *in, const node *file, uint64_t size, uint64_t took_ns);
void bypass_note_hit (const vroot *in, const node *file);
/* Keep a block of such a file in memory. False: it has to be cached after all. */
bool bypass_hold (vroot *in, const record *wanted, const record *told);
/* NULL = the block is not in memory. */
held_block *bypass_find (vroot *in, const file_state *file, uint64_t offset);
/* Copy from a block, and free it once all its bytes were read. */
void bypass_read (held_block *from, char *to, size_t size, uint64_t within);
void bypass_release (vroot *in);

/* ---- direct.c --------------------------------------------------------------------------------- */

/* Read bytes of a file as the submitter has it. False: this host does not have that version. */
bool direct_read (vroot *in, node *file, char *to, size_t size, uint64_t offset);
/* Return true if a file is on a device that this host shares. */
bool direct_is_likely (const vroot *in, const file_state *state);
void direct_close (node *file);

/* ---- staging.c -------------------------------------------------------------------------------- */

/* Stage a file that is about to reach `end` bytes, if that is possible and worth it. */
void staging_begin (vroot *in, node *file, uint64_t end);
/* Return the descriptor of a staged file, which the node owns. -1: the command was aborted. */
int staging_open (vroot *in, node *file);
void staging_close (vroot *in, node *file);
/* Abort because of errno in the scratch file or the staged file of a node. Return EIO. */
int staging_fail (vroot *in, const node *file);
/* Add the RECORD_DATA of a staged file to the log. The node's content is gone after that. */
void staging_hand_over (vroot *in, node *file, text *log);
/* Copy the content of a staged file back to its scratch file. */
void staging_copy_back (vroot *in, node *file);
/* Give up the staged file of a node, if it has one. */
void staging_drop (node *file);

/* ---- storage.c -------------------------------------------------------------------------------- */

/* Return a new descriptor of a node's scratch file, which then has all that was written, or -1 after an abort. */
int storage_open (vroot *in, node *of);
/* Note that the last descriptor of a file was closed. */
void storage_close (vroot *in, node *file);
/* Remove the empty scratch directories of the nodes after the model's `n_pruned`. */
void storage_prune (const vroot *in);
/* These are the functions of a model_feeder with the same names. */
int storage_read (file_model *model, node *file, char *to, size_t size, uint64_t offset);
int storage_write (file_model *model, node *file, const char *bytes, size_t size, uint64_t offset);
void storage_truncate (file_model *model, node *file, uint64_t size);
int storage_copy_up (file_model *model, node *file, uint64_t offset);
void storage_release (file_model *model, node *of, node_event event);
int storage_lock (file_model *model, node *file, int *handle, lock_request *asked);

/* ---- buffer.c --------------------------------------------------------------------------------- */

/* Return false if the bytes do not fit, or do not continue those in the buffer. */
bool buffer_add (vroot *in, node *file, const char *bytes, size_t size, uint64_t offset);
/* Return the bytes of a range; NULL = the buffer does not have all of them. */
const char *buffer_find (const write_buffer *in, const node *file, uint64_t offset, uint64_t size);
/* Discard its content, and give up its memory. */
void buffer_release (write_buffer *of);

/* ---- caller.c --------------------------------------------------------------------------------- */

/* These are the functions of a model_feeder with the same names. */
bool caller_is (const file_model *model, const char *pattern);
bool caller_does (const file_model *model, caller_action action);
/* Return true if the present opendir () may belong to Python's search for a module. */
bool caller_is_importing (const vroot *in, const node *directory);

/* ---- streams.c -------------------------------------------------------------------------------- */

void streams_note_write (vroot *in, node *file, size_t size);
/* Give up the stream of a file, so that the log has its bytes. */
void streams_drop (vroot *in, node *file);
/* The changes of a file were committed. */
void streams_forget (node *file);

/* ---- filter.c --------------------------------------------------------------------------------- */

struct pxi_seccomp_question;

/* Install the seccomp filter in the calling child, and return its listener; -1 = there is none. */
int filter_install (const place_process *from);
/* Turn a reported call of a 32-bit program into the equivalent native call. */
void filter_translate (struct pxi_seccomp_question *asked);

/* ---- acls.c ----------------------------------------------------------------------------------- */

/* Answer the system call that waits at in->listener. */
void acls_serve (vroot *in);

/* ---- writeback.c ------------------------------------------------------------------------------ */

/* Return the node that the proxy thread looks up; NULL = none. */
node *writeback_find (const vroot *in, const char *leaf);
void writeback_run (vroot *in);
/* Have the kernel drop the cached pages and attributes of the nodes with `has_stale_pages`. */
void writeback_drop_pages (file_model *model);

/* ---- proxy.c ---------------------------------------------------------------------------------- */

/* Return 0 or an errno. `mount` is the top directory, and no other descriptor is valid. */
typedef int proxy_fn (void *context, int mount);
/* Make a call in another thread, and serve the file system until it returns. False: the command was aborted. */
bool proxy_run (vroot *in, proxy_fn *call, void *context);

/* ---- lock_queue.c ----------------------------------------------------------------------------- */

/* Serve fcntl () or flock (). With LOCKS_WAITS, fuse_answer_lock () follows. */
int lock_queue_add (vroot *in, const lock_call *call);
/* Serve the requests that wait, and send releases. Not during a request of the kernel. */
void lock_queue_tend (vroot *in);
/* Return the monotonic time at which lock_queue_tend () has work; UINT64_MAX = never. */
uint64_t lock_queue_due_ns (const vroot *in);
void lock_queue_refuse_all (vroot *in);

/* ---- fuse.c ----------------------------------------------------------------------------------- */

/* Begin to serve in->fuse. False: out of memory. */
bool fuse_begin (vroot *in);
/* Answer one request. False: none waits. */
bool fuse_serve (vroot *in);
void fuse_serve_pending (vroot *in);
/* Answer one request, and the next ones as long as they are small writes in quick succession. */
void fuse_serve_burst (vroot *in);
/* Answer the requests that had to wait for others. Not during a request of the kernel. */
void fuse_tend (vroot *in);
void fuse_end (vroot *in);
/* Return true if the process that waits for a lock has got a signal. */
bool fuse_is_interrupted (const lock_call *call);
void fuse_answer_lock (const lock_call *call, int error);
/* Return the inode number that the command sees. */
uint64_t fuse_inode (const vroot *in, const node *of);
/* Have the kernel drop the attributes that it has cached. */
void fuse_invalidate (vroot *in, const node *of);
/* The same, and the pages. The node must not be open: the kernel would wait for the answers to its reads. */
void fuse_invalidate_all (vroot *in, const node *of);

/* ---- reuse.c ---------------------------------------------------------------------------------- */

/* The descriptors of a reusable mount. */
typedef enum reuse_fd {
    REUSE_NAMESPACE,
    REUSE_MOUNTS,   /* /proc/self/mounts, which reports changes */
    REUSE_SETTINGS, /* of fspick () */
    REUSE_FIRST_HELD, /* names that the kernel keeps, since almost every command needs them; optional */
    REUSE_FDS = REUSE_FIRST_HELD + 4
} reuse_fd;

/* Convert between a node, or NULL, and the id that the kernel has for it. */
uint64_t reuse_id (const node *of);
node *reuse_node (const vroot *in, uint64_t id);
/* Call these in order while a new mount is made. `key` stands for all that the mount depends on, except lookups. */
void reuse_begin (vroot *in, uint64_t key);
void reuse_note_lookup (vroot *in, uint64_t parent, const char *leaf, int error, node *found);
void reuse_keep (vroot *in, reuse_fd which, int fd);
void reuse_end_recording (vroot *in);
/* After a command, have the kernel forget it. False: the mount cannot be reused. */
bool reuse_prepare (vroot *in);
/* Then hand over the root, once its files are freed. */
void reuse_offer (vroot *emptied);
/* Return such a root; NULL = none. */
vroot *reuse_take (void);
/* Connect its mount with the new tree, and return its mount namespace. -1: a new mount is needed. */
int reuse_resume (vroot *in, uint64_t key);
/* Then have the mount's own thread make a call. This does not wait. */
void reuse_call (vroot *in, void (*call) (void *context), void *context);
void reuse_end (vroot *in);

/* ---- binds.c ---------------------------------------------------------------------------------- */

/* Return whether this path shows the host's own file, or lies above or below such a path. */
host_part mount_host_part (const vroot *in, const char *path);
/* Abort the command if the submitter serves too many paths below the host's. */
void binds_limit (vroot *in);
/* Make all bind mounts. The current directory is the file system's root. False: errno says why.
 * *is_observed is false if overlay.c has failed to cover some directory. */
bool binds_make (const vroot *in, bool *is_observed);
/* Bind one path of the host, unless it is missing or a symbolic link. */
bool binds_add_host (const char *path);
/* Get the status of what the host shows at a path that is HOST_ITSELF. False: it shows nothing. */
bool binds_examine (const vroot *in, const char *path, struct stat *status);
/* Return a checksum of the submitting process, and of all that binds_make () takes from it and from this host. */
uint64_t binds_key (const vroot *in);

/* ---- overlay.c -------------------------------------------------------------------------------- */

bool overlay_is_observing (const vroot *in);
/* Note that the command misses a path of the host's software. False: it was aborted. */
bool overlay_note_miss (vroot *in, const char *path);
/* Return true if a lookup is for overlay_lookup (). */
bool overlay_has_name (const vroot *in, const node *parent, const char *leaf);
int overlay_lookup (vroot *in, const node *parent, const char *leaf, node **found);
int overlay_list (vroot *in, const node *directory, text *to);
/* Mount the host's software, as binds_make () does with other paths. */
bool overlay_mount_all (const vroot *in, bool *is_whole);
void overlay_tell_unobserved (vroot *in);
/* Note that a borrowed path is missing, or that a directory has this listing. The host may have more. */
void overlay_note_hidden (vroot *in, const char *path, const text *listing);
/* Put the host's writable mounts into in->writable. Then, once the submitter can be asked, choose among them. */
void overlay_find_writable (vroot *in);
void overlay_choose_writable (vroot *in);
void overlay_find_watched (vroot *in);

/* ---- mount.c ---------------------------------------------------------------------------------- */

/* Have the kernel forget the nodes that no process uses. False: it forgets them only when memory is short. */
bool mount_prune (vroot *in);

#endif
