/* The data of a virtual root, for the files of this directory.
 *
 *     catalog.c   facts: what the submitter said about its paths, and which of them the command relied on
 *     blocks.c    the content of the submitter's files, in this host's cache
 *     packs.c     what other hosts have asked for before
 *     bytecode.c  Python's bytecode for the user's software
 *     bypass.c    large inputs that are not cached
 *     direct.c    the submitter's files on a shared file system
 *     tree.c      nodes and names: the file system as the command has changed it
 *     content.c   reading and writing regular files
 *     buffer.c    the latest writes, in memory
 *     appends.c   looks at the size of a file that is only appended to
 *     listings.c  directory listings, for worker/transaction.c
 *     caller.c    the program and the system call behind a request
 *     live.c      files that are published while the command runs
 *     streams.c   large outputs that are sent while they grow
 *     staging.c   large outputs that are written to a shared file system
 *     refresh.c   changes on the submitter while the command runs
 *     locks.c     file locks
 *     reservations.c  new directories that other commands may want, too
 *     groups.c    the groups of the files that the command writes
 *     filter.c    the seccomp filter
 *     acls.c      system calls on ACLs and owners
 *     xattrs.c    other extended attributes
 *     fuse.c      requests of the kernel
 *     writeback.c the dirty pages of mapped files
 *     proxy.c     a thread for calls that wait for this file system
 *     log.c       the read set and the changes, as records
 *     scratch.c   temporary files that local commands would share
 *     search.c    names that are missing from PATH
 *     binds.c     the host's own paths
 *     overlay.c   what the command misses in the host's system software
 *     mount.c     namespaces, the mount, and the start of a process in it
 *     reuse.c     the mount of a finished command, for the next one
 *     root.c      the life of a root
 *
 * Functions that serve the kernel return 0 or an errno. After an abort, no process of the command sees the errno. */
#ifndef PXI_COMMANDS_WORKER_ROOT_STATE_H
#define PXI_COMMANDS_WORKER_ROOT_STATE_H

#include <fcntl.h>
#include <limits.h>

#include "base/list.h"
#include "commands/policy/permissions.h"
#include "commands/support/table.h"
#include "commands/worker/misses.h"
#include "commands/worker/root/root.h"
#include "commands/worker/transaction.h"

#define NOWHERE UINT64_MAX /* as an offset */

typedef struct node node;
typedef struct reuse reuse;

/* The replies, by their numbers, between which something is known to have held on the submitter. */
typedef struct period {
    uint32_t since, until;
    uint64_t checked_ns; /* monotonic time of the latest one */
} period;

/* How a fact was used; see refresh.c. */
typedef struct fact_view {
    period known, listed;
    period siblings; /* when the states of all its names were last requested */
    uint32_t needed; /* the clock at its last use */
    uint32_t sent;   /* the number of replies when it was last in a heartbeat */
    uint32_t n_looks, n_opens, n_rounds;
    uint64_t n_writes;           /* of the view, when it was renewed */
    bool follows_new_write;      /* a use came after a later one */
    uint64_t first_ns, round_ns; /* when its first look, and its latest round of looks, began */
    bool is_volatile;            /* the kernel does not cache its name */
    bool is_pinned; /* the command has changed it, or uses it in a way that is not seen */
    bool follows_write, is_guarded; /* a use came after a write, or after a lock */
    bool is_outdated, is_replaced;  /* the submitter has another state, or even another inode */
    bool is_asked;                  /* in the present question */
    uint64_t outdated_ns;           /* when that was found, unless by a refresh */
    bool is_renewed, was_polled, was_read, was_missing; /* the command has seen an earlier state */
} fact_view;

enum { WATCHED_MAX = 16 };

/* The command's view of the submitter in one transaction. */
typedef struct view {
    uint32_t n_replies, clock;
    uint32_t turn;         /* TURN_ flags of the last reply */
    uint64_t refreshed_ns; /* what was fetched before and not used is old */
    uint64_t poll_ns;      /* before which no lookup asks whether its name has changed */
    struct fact *watched[WATCHED_MAX];
    size_t n_displaced;
    const node *locking; /* the file whose lock causes the present refresh; NULL = none */
    uint64_t n_writes;   /* that other commands cannot see yet */
    uint64_t size_shown; /* the latest `size_shown` of any node */
    bool has_locked;
    bool is_guarded; /* the command has taken a lock, or created a name that may be one */
    bool is_refresh_due, is_refreshing, has_stale_pages;
} view;

/* One path of the submitter, which is its key in the catalog. It lasts for one transaction. */
typedef struct fact {
    bool is_known, is_used;
    file_state state;
    permissions permissions;
    uint32_t flags;        /* FILE_ */
    char *bytes;           /* the target of a link, or the content of a file; NULL = not known */
    text listing;          /* bytes NULL = not known */
    table listed;          /* the names of the listing; made at its first use */
    uint32_t n_misses;     /* names in this directory that took a round trip */
    uint32_t n_fetches;    /* small files in it that took one */
    uint32_t n_uses;       /* names in it that were first used since `siblings` came */
    text siblings;         /* the bytes of its last RECORD_SIBLINGS, */
    uint64_t siblings_sum; /* and their checksum */
    text offers;           /* RECORD_DIGESTs and RECORD_GRANTs for its blocks, from packs */
    size_t ahead;          /* the offset in `listing` at which read-ahead continues */
    /* The kernel looks a name up once for each system call, until it may cache it. An open () that truncates or appends
     * takes its own lookup back. So 0 means that the command does not depend on what was there. */
    uint32_t n_lookups;
    uint32_t saw;                                                        /* SAW_ */
    enum { SIZE_IS_UNSEEN, SIZE_IS_SETTLED, SIZE_IS_BINDING } size_look; /* see appends.c */
    first_line first_line;
    bool is_listed, was_read_ahead;
    bool is_live, has_live_names; /* it, or a name in it, was published, and is not validated */
    bool is_promised;             /* a directory that may be missing until a commit creates it */
    bool is_unsearchable;         /* a used directory has lost that permission, or become a link */
    node *file;                   /* that was made from it; NULL = none */
    fact_view view;
} fact;

/* An entry of a directory. */
typedef struct name {
    node *node;         /* NULL = missing */
    fact *fact;         /* on which the entry still depends; NULL = none */
    bool is_changed;    /* the command made or removed it */
    bool is_disposable; /* that change stays on this host, also in later transactions */
    bool is_stale;      /* it is left from an earlier transaction */
    /* The number of a retired node for which the kernel may still have this name; 0 = none. */
    uint64_t cached;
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

/* An inode. The kernel knows it by reuse_id (), which is usually its address. */
struct node {
    pxi_list in_root;
    uint64_t number;             /* names its file in the scratch directory */
    uint64_t n_kernel;           /* references of the kernel */
    uint32_t n_open, n_mappable; /* open files, and those of them that are read and written */
    file_state state;            /* as the command sees it; n_links 0 = removed */
    uint32_t flags;              /* FILE_ */
    permissions permissions;
    provenance provenance;
    uint32_t fixed_id; /* see reuse.c; 0 = none */
    node *parent;      /* with `leaf`, one of its names; NULL = none is known */
    char *leaf;
    char *origin;      /* its path on the submitter; NULL = new */
    file_state base;   /* its state there */
    fact *fact;        /* of `origin`; NULL = new, or of an earlier transaction */
    fact *tentative;   /* whose last lookup an open () may take back */
    fact *overwritten; /* a name that this file replaced without looking */
    char *target;      /* of a symbolic link */
    int64_t atime_ns;  /* that the command has set, if `has_atime`; it is not committed */
    bool has_atime;
    text xattrs;            /* see xattrs.c */
    table names;            /* of a directory */
    uint32_t sets;          /* the SET_ flags of its time, for the end of the log */
    bool is_new, is_needed; /* in this transaction; see log.c */
    bool stays;             /* in the next transaction */
    bool is_retired;        /* no name leads to it, and it is freed when the kernel forgets it */
    bool is_of_host, is_code;
    bool is_lower;               /* an item of in->lower, in no list */
    bool was_rewritten;          /* see WRITE_REWRITES */
    bool is_locked;              /* the command has locked it */
    bool is_read;                /* it was opened for more than appending */
    bool is_input;               /* it was opened read-only before its first change */
    bool is_read_back;           /* it was opened for reading after that, and was not empty */
    bool was_written_under_lock; /* the command held any lock at that change */
    bool is_untested;            /* it was created without O_EXCL, and without a look at the name */
    bool is_exclusive;           /* it was created so that no other command can create it, too */
    bool is_replacement;         /* it was renamed over a file that the submitter has */
    bool is_lock_file;       /* and locked while it was empty, so others may have created it, too */
    bool is_reserved;        /* a new directory whose name the submitter has reserved */
    bool is_selected;        /* for the next publication of live files */
    bool has_live_link;      /* at that selection, it had several names, and one was live */
    bool is_published;       /* a regular file that was in one, */
    uint64_t published_size; /* with this size */
    bool is_consulted;       /* and was read since */
    bool has_stale_pages;    /* in the kernel */
    bool is_abandoned;       /* see tree_abandon () */
    uint32_t locks;          /* the SAW_ flags of its locks in this transaction */
    char *lock_path;         /* by which the submitter has locked it; NULL = none */
    /* appends.c's own: */
    bool is_lock_target;        /* the program flock has opened it, which counts as no look */
    bool was_opened_under_lock; /* for appending, the last time */
    uint32_t appender;          /* the thread that has last written since then; 0 = none */
    uint64_t size_shown; /* n_nodes when its size may have been used under a lock name; 0 = never */
    /* For listings.c: */
    bool has_unseen_change; /* its names have changed since the kernel last got its attributes */
    uint64_t made_ns;       /* when it got its name, by a lookup or a change */
    uint64_t closed_ns;     /* when it was first closed after a change; 0 = not yet */
    /* A regular file has its first `kept` bytes from the submitter, and the rest in its scratch file. */
    uint64_t kept;
    uint64_t cut,
        dirty; /* lowest size that it was truncated to, and lowest offset written; or NOWHERE */
    bool has_scratch, has_change, only_appends;
    text extents; /* an array of the bytes that were written */
    uint64_t gap; /* the largest between two extents that are merged */
    stream stream;
    staged_file staged;
    int direct;                /* a descriptor of `origin` on this host's own mount; 0 = none */
    bool is_unshared;          /* there is no such file */
    text sums;                 /* as in RECORD_SAW; see blocks_are_summed () */
    uint64_t fetched, n_ahead; /* the end of the last fetch, and the blocks of the next one */
    bool skips_digests;        /* the cache had none of those blocks under another name */
};

/* A step of the log. */
typedef struct change {
    record_kind kind;
    uint32_t flags, mode;
    node *node, *replaced, *parents[2];
    char *path, *old_path;
    uint64_t made_ns;
} change;

/* A request of the kernel for a lock. */
typedef struct lock_call {
    void *request;
    node *file;
    lock_request asked;
    bool waits;
    uint64_t since_ns, retry_ns;
} lock_call;

typedef struct lock_state {
    text holders, waiting; /* arrays of what locks.c keeps, and of lock_call */
    text released;         /* RECORD_LOCKs that are sent at `release_ns` */
    uint64_t release_ns;
    lock_outcome outcome; /* of the last request to the submitter */
    lock_request reply;
} lock_state;

struct vroot {
    vroot_plan plan;
    char scratch[PATH_MAX];
    bool has_scratch; /* that directory exists; its name is not final before */
    int64_t skew_ns;  /* the submitter's clock minus this host's */
    disk_state disk;
    text served; /* paths of RECORD_SERVED, each with a NUL byte */
    system_use system;
    text writable;     /* the host's paths that commands may write, each with a NUL byte */
    size_t unobserved; /* 1 + the offset there of a path in which misses go unnoticed; 0 = none */
    text drivers; /* the host's GPU drivers, if the command borrows; each path with a NUL byte */
    text watched; /* the host's directories in which used names are reported, in the same form */
    table lower;  /* the nodes of overlay.c, by the host's paths; they last as long as the mount */
    table facts, inodes, acls;
    listing_set shown;
    table
        staging; /* the directory for the staged files of this transaction, by device; "" = none */
    uint32_t caller;            /* the process of the kernel's present request */
    opening opened[OPENED_MAX]; /* by pid: the file that it last opened for reading */
    uint64_t owner;             /* of all files so far, if there are any, and they are not mixed */
    bool serves_acls;           /* the seccomp filter reports calls on ACLs */
    bool has_owner, has_mixed_owners;
    pxi_list nodes, retired;
    node *top;
    uint64_t n_pruned;        /* n_nodes when the caches were last pruned */
    uint64_t n_nodes, device; /* of the start directory */
    text changes;             /* an array */
    view view;
    pack_referral referral; /* the latest one; `first` is `end` once it was followed */
    lock_state locks;
    uint32_t unanswered; /* the thread whose call on an ACL was last left to the kernel */
    uint32_t n_mappable; /* of all nodes */
    uint32_t n_reservations;
    bool must_settle;  /* the commit needs locks, or directories that others have reserved */
    pxi_list listings; /* of open directories */
    pxi_list due_streams;
    bool is_draining;     /* the command has ended, so streams get their last bytes, too */
    text dropped_streams; /* records for the submitter */
    uint64_t n_requests;  /* of the kernel */
    struct {
        bool has_changed, has_closed; /* any file, or a selected one, since the last selection */
        bool has_new_paths;           /* among the selected changes */
    } live;
    text closings; /* see fuse.c */
    reuse *reuse;  /* NULL = the mount ends with this command */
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
    bool has_synced;     /* the command asked for durability in this transaction */
    bool is_aborted;
    bool was_overwriting; /* the abort was at an open () that truncates a hidden file */
    abort_cause cause;
    int error;           /* as in RECORD_ABORT */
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
/* Call this before using in->scratch. False: errno says why. */
bool root_make_scratch (vroot *in);
/* Drop the mount of a root that has no files, and free it. */
void root_destroy (vroot *emptied);
int64_t root_now_ns (const vroot *in);
/* Ask the submitter. False: the command was aborted. */
bool root_ask (vroot *in, const text *requests, record_reader *reply);

/* ---- catalog.c -------------------------------------------------------------------------------- */

void catalog_learn (vroot *in, record_reader facts);
void catalog_learn_one (vroot *in, const record *told);
/* Return the fact of a name in a directory of the submitter. Unless it is known, it has the state and flags of
 * `assumed`, or is fetched if that is NULL. NULL: the command was aborted. */
fact *catalog_find (vroot *in, const char *directory, const char *leaf, const node *assumed);
/* Abort the command because the submitter does not show the state of a path. */
void catalog_abort_hidden (vroot *in, const char *path);
/* Return the fact of a directory with its listing, which joins the read set. NULL: the command was aborted. */
fact *catalog_list (vroot *in, const node *directory);
enum { AHEAD_FILES_MAX = 15 };
/* Note that a file is about to be fetched, and choose other files of its directory to fetch with it. Return their
 * number. */
size_t catalog_read_ahead (vroot *in, const node *file, const fact *chosen[AHEAD_FILES_MAX]);
/* Send one request to the submitter, and learn the reply. */
void catalog_fetch (vroot *in, record_kind kind, uint32_t flags, const char *path);
/* Take a directory for empty as long as the submitter lacks it. */
void catalog_promise (vroot *in, fact *directory);
/* Have the next use of a fact fetch it again. No node may refer to it. */
void catalog_forget (fact *of);
void catalog_clear (vroot *in);

/* ---- refresh.c -------------------------------------------------------------------------------- */

/* Note that the present reply has the state of a fact, or its listing, or a RECORD_CHANGED for it. */
void refresh_stamp (vroot *in, fact *of, bool is_same);
void refresh_stamp_listing (const vroot *in, fact *of);
void refresh_learn_change (const vroot *in, fact *of, const record *told);
/* Return true if an unused state or a listing must be fetched again: because of its age, or for any reason. */
bool refresh_has_expired (const vroot *in, const fact *of, const period *known);
bool refresh_is_old (const vroot *in, const fact *of, const period *known);
/* Make an entry stale if the command should see its new state. */
void refresh_before_lookup (vroot *in, name *entry);
/* Note a lookup. Return true if the kernel must not cache it. */
bool refresh_use (vroot *in, fact *of);
/* Note that the command sees something from this period. */
void refresh_advance (vroot *in, const period *used);
/* Note any open (), and the last close (). */
void refresh_open (vroot *in, const node *file);
void refresh_close (vroot *in, const node *file);
/* From now on a fact must hold at the commit. It may be NULL. */
void refresh_pin (vroot *in, fact *of);
/* The same for the fact of a file or name that the command changes. `flags` are its FILE_ flags. */
void refresh_note_write (vroot *in, fact *of, uint32_t flags);
/* Pin the fact of a node that the command changes, or of a directory in which it uses names. */
void refresh_pin_node (vroot *in, const node *of);
/* Send requests, free them, and learn the reply. */
void refresh_ask (vroot *in, text *requests);
/* The same, and find all changes of the used facts that have one of these FILE_ flags. */
void refresh_run (vroot *in, uint32_t flags, text *requests);
/* Find out whether one fact has changed. */
void refresh_check (vroot *in, fact *of);
/* Do what cannot be done during a request of the kernel. */
void refresh_tend (vroot *in);
/* Call this before the log is written. It may abort the command. */
void refresh_conclude (vroot *in);
/* Return the RECORD_SAW of a fact. */
record refresh_describe (const fact *of);
bool refresh_is_settled (const vroot *in, const fact *of);
/* Return true if the command has waited for this state, which may therefore change again. `has_mutex`: it may have used
 * a name as a lock. */
bool refresh_is_awaited (const vroot *in, const fact *of, bool has_mutex);
/* Return true if a read of a fact at this moment would be settled, were there no writes. This may ask the submitter. */
bool refresh_holds_now (vroot *in, fact *of);
/* Return true if a heartbeat should carry a fact, and note that it does. */
bool refresh_is_checked (const vroot *in, fact *of);

/* ---- reservations.c --------------------------------------------------------------------------- */

/* Return true if it does not matter whether another command makes this directory, too. */
bool reservations_can_share (const vroot *in, const name *entry);
enum { RESERVED = -1 };
/* Reserve the name of a directory that will be like this node. Return RESERVED, an errno, or 0 if there is no need. */
int reservations_make (vroot *in, const node *parent, name *entry, const char *path,
                       const node *like);
void reservations_end (vroot *in, const char *path);
/* Tell the submitter which reservations of others the commit needs. */
void reservations_conclude (vroot *in);

/* ---- blocks.c --------------------------------------------------------------------------------- */

/* Read bytes of a file as the submitter has it. */
int blocks_read (vroot *in, node *file, char *to, size_t size, uint64_t offset);
/* Set the checksum that the block at `offset` of a racy file must have at the commit. */
void blocks_set_sum (vroot *in, node *file, uint64_t offset, uint64_t sum);
/* Return true if each block that is read from a file gets a checksum. */
bool blocks_are_summed (const node *file);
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
/* The changes of a node were committed. */
void tree_forget_changes (node *of);
/* Detach a node whose name has another file on the submitter by now. It stays readable, but any other use
 * is a conflict. */
void tree_abandon (node *of);
void tree_forget (node *of, uint64_t n);

/* ---- content.c -------------------------------------------------------------------------------- */

/* Return the descriptor of a node's scratch file, which then has all that was written, or -1 after an abort. */
int content_scratch (vroot *in, node *of);
/* Note that the last descriptor of a file was closed. */
void content_close (vroot *in, node *file);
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
/* Fetch the rest of a file that is open but has no known name, before the submitter removes it. */
void content_keep_if_unnamed (vroot *in, node *file);
void content_add_extent (node *file, uint64_t begin, uint64_t end);
/* Sort and merge the extents of a file, and return their number. */
size_t content_merge_extents (node *file);
/* Update the checksums of a file whose changes were committed, before it gets its new base. */
void content_renew_sums (vroot *in, node *file);

/* ---- buffer.c --------------------------------------------------------------------------------- */

/* Return false if the bytes do not fit, or do not continue those in the buffer. */
bool buffer_add (vroot *in, node *file, const char *bytes, size_t size, uint64_t offset);
/* Return the bytes of a range; NULL = the buffer does not have all of them. */
const char *buffer_find (const write_buffer *in, const node *file, uint64_t offset, uint64_t size);
/* Discard its content, and give up its memory. */
void buffer_release (write_buffer *of);

/* ---- appends.c -------------------------------------------------------------------------------- */

/* Return true if an open () with these flags is that of the program flock, which only locks the file. */
bool appends_is_for_lock (const vroot *in, int flags);
void appends_note_open (const vroot *in, node *file);
/* Note that the command may see the size of a file, perhaps as the result of lseek (). */
void appends_note_look (vroot *in, node *file, bool is_seek);
/* Return true if each look at the size of a file must be noted, so that the kernel must not cache it. */
bool appends_is_watched (const node *file);
/* Call these before each write, and after each removal. */
void appends_note_write (vroot *in, node *file, const char *bytes, size_t size);
void appends_note_removal (vroot *in, const node *removed);
/* Relax the RECORD_SAW of a fact if the looks at its size allow that. */
void appends_describe (const vroot *in, const fact *of, record *saw);

/* ---- listings.c ------------------------------------------------------------------------------- */

/* Return true if the present opendir () may belong to Python's search for a module. */
bool listings_is_import (const vroot *in, const node *directory);
/* Call these before and after tree_list (), if the command gets the names. */
void listings_prepare (vroot *in, const node *directory);
int listings_show (vroot *in, node *directory, bool may_be_import);
void listings_add_reads (vroot *in, bool is_heartbeat, text *to);
/* Add the record of any listed directory, which -j 1 validates. */
void listings_add_fact (const vroot *in, const fact *of, text *to);

/* ---- caller.c --------------------------------------------------------------------------------- */

typedef struct system_call {
    long number; /* -1 = not known */
    uint64_t arguments[3];
} system_call;

/* Return true if the name of the caller's executable matches an extended pattern of fnmatch (). */
bool caller_is (const vroot *in, const char *pattern);
system_call caller_read_call (const vroot *in);
/* Return a byte of the caller's memory, or -1. Call it only while in->n_mappable is 0, because munmap () locks that
 * memory while it waits for this file system. */
int caller_read_byte (const vroot *in, uint64_t address);

/* ---- live.c ----------------------------------------------------------------------------------- */

/* Note that the command reads a file. Abort it if it has published the file, and another process has changed it. */
void live_note_read (vroot *in, node *file);

/* ---- streams.c -------------------------------------------------------------------------------- */

void streams_note_write (vroot *in, node *file, size_t size);
/* Give up the stream of a file, so that the log has its bytes. */
void streams_drop (vroot *in, node *file);
/* The changes of a file were committed. */
void streams_forget (node *file);

/* ---- log.c ------------------------------------------------------------------------------------ */

/* Return true if the log has the changes of a node. */
bool log_is_kept (const node *of);
/* Return true if the command opened a file to overwrite it or to append, and its state is not in the read set. */
bool log_is_blind (const node *file);
/* Return true if a path, or a directory above it, matches one of the patterns. */
bool log_matches (char *const *patterns, const char *path);

/* ---- scratch.c -------------------------------------------------------------------------------- */

/* Return true if the present lookup is for an open () with O_TRUNC. */
bool scratch_is_truncating (const vroot *in);

/* ---- groups.c --------------------------------------------------------------------------------- */

/* Note that the caller has looked up, opened for reading, or created a file, or has set its mtime or mode. */
void groups_see (vroot *in, const node *file);
void groups_open (vroot *in, node *file);
void groups_create (vroot *in, node *made);
void groups_set_time (const vroot *in, node *file);
void groups_set_mode (node *file);
/* Serve a chown () to the ids that all files seem to have. */
int groups_chown (vroot *in, node *file, bool sets_group);
/* Answer a chown () with other ids; -1 = unchanged. It fails as it would locally, or else aborts. */
int groups_refuse_chown (vroot *in, const node *file, uint32_t user, uint32_t group);
/* Return true if a file ends up with the ownership that a local run gives it. */
bool groups_are_sure (const node *file);

/* ---- xattrs.c --------------------------------------------------------------------------------- */

int xattrs_get (vroot *in, const node *of, const char *key, text *value);
int xattrs_list (vroot *in, const node *of, text *keys);
int xattrs_set (vroot *in, node *of, const char *key, const char *value, size_t size, int flags);
int xattrs_remove (vroot *in, node *of, const char *key);

/* ---- filter.c --------------------------------------------------------------------------------- */

struct pxi_seccomp_question;

/* Install the seccomp filter in the calling child, and return its listener; -1 = there is none. */
int filter_install (const place_process *from);
/* Turn a reported call of a 32-bit program into the equivalent native call. */
void filter_translate (struct pxi_seccomp_question *asked);

/* ---- acls.c ----------------------------------------------------------------------------------- */

/* Answer the system call that waits at in->listener. */
void acls_serve (vroot *in);
/* Note the first file with an ACL. The command is aborted if the kernel is about to deny that ACL. */
void acls_note_first (vroot *in, const char *path);

/* ---- writeback.c ------------------------------------------------------------------------------ */

/* Return the node that the proxy thread looks up; NULL = none. */
node *writeback_find (const vroot *in, const char *leaf);
/* Return true if the kernel may have dirty pages of a file. */
bool writeback_is_due (const node *of);
void writeback_run (vroot *in);
/* Have the kernel drop the cached pages and attributes of the nodes with `has_stale_pages`. */
void writeback_drop_pages (vroot *in);

/* ---- proxy.c ---------------------------------------------------------------------------------- */

/* Return 0 or an errno. `mount` is the top directory, and no other descriptor is valid. */
typedef int proxy_fn (void *context, int mount);
/* Make a call in another thread, and serve the file system until it returns. False: the command was aborted. */
bool proxy_run (vroot *in, proxy_fn *call, void *context);

/* ---- locks.c ---------------------------------------------------------------------------------- */

enum { LOCKS_WAITS = -1 };
/* As fcntl () or flock (). With LOCKS_WAITS, fuse_answer_lock () follows. */
int locks_call (vroot *in, const lock_call *call);
/* Serve the requests that wait, and send releases. Not during a request of the kernel. */
void locks_tend (vroot *in);
/* Return the monotonic time at which locks_tend () has work; UINT64_MAX = never. */
uint64_t locks_due_ns (const vroot *in);
void locks_refuse_all (vroot *in);
void locks_learn (vroot *in, const record *told);
/* Return the path at which the submitter locks a file; NULL = its locks are this command's own. */
const char *locks_path (const vroot *in, const node *file);
/* Return true if the command holds an exclusive lock that other commands may use to guard this file. */
bool locks_may_guard (const vroot *in, const node *file);
/* Call one of these before the log is written: that of a command that goes on to its commit, or of an aborted one. */
void locks_conclude (vroot *in);
void locks_abandon (vroot *in);
/* Note that the submitter has released all locks after a commit. */
void locks_rebase (vroot *in);
#define LOCKS_ANY_OWNER UINT64_MAX
/* Release the locks of an owner; `file` NULL = all locks. */
void locks_release (vroot *in, const node *file, uint64_t owner);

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

typedef enum host_part { HOST_NONE, HOST_ABOVE, HOST_BELOW, HOST_ITSELF } host_part;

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
