/* The file model of an attempt. It tracks which of the submitter's files a command has used and how it has changed
 * them, decides on aborts and locks, and writes the log that the submitter validates and commits.
 *
 * The model does no I/O and reads no clock. A *feeder* reports what the command does, and provides the rest through a
 * model_feeder. A virtual root reports each operation as it happens, with the functions of this header. Copy mode
 * reports the uses of its copies and their final states (copies.h). Both lead to the same facts, nodes and changes,
 * from which log.c writes the log. One thread at a time.
 *
 * An operation returns 0 or the errno of a local run. After an abort, no process of the command may see that errno. */
#ifndef PXI_COMMANDS_WORKER_MODEL_MODEL_H
#define PXI_COMMANDS_WORKER_MODEL_MODEL_H

#include <fcntl.h>
#include <limits.h>

#include "base/list.h"
#include "commands/policy/permissions.h"
#include "commands/protocol/place.h"
#include "commands/worker/model/listing_set.h"
#include "commands/worker/model/live.h"

#define NOWHERE UINT64_MAX /* as an offset */

typedef struct file_model file_model;
typedef struct node node;

/* ---- files ------------------------------------------------------------------------------------ */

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
    const text *copy_sums; /* if the command has used a copy, its checksums; otherwise NULL */
    fact_view view;
} fact;

/* An entry of a directory. */
typedef struct dentry {
    node *node;         /* NULL = missing */
    fact *fact;         /* on which the entry still depends; NULL = none */
    bool is_changed;    /* the command made or removed it */
    bool was_listed;    /* before that, so its change does not excuse it in the listing */
    bool is_disposable; /* that change stays on this host, also in later transactions */
    bool is_stale;      /* it is left from an earlier transaction */
    /* The number of a retired node for which the kernel may still have this name; 0 = none. */
    uint64_t cached;
} dentry;

typedef struct extent {
    uint64_t begin, end;
} extent;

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

/* An inode. */
struct node {
    pxi_list in_model;
    uint64_t number;             /* unique in the model, and ascending */
    uint64_t n_kernel;           /* references of the kernel */
    uint32_t n_open, n_mappable; /* open files, and those of them that are read and written */
    file_state state;            /* as the command sees it; n_links 0 = removed */
    uint32_t flags;              /* FILE_ */
    permissions permissions;
    provenance provenance;
    node *parent; /* with `leaf`, one of its names; NULL = none is known */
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
    bool is_closing;        /* a directory whose mode is left for the end of the log */
    bool stays;             /* in the next transaction */
    bool is_retired;        /* no name leads to it, and it is freed when the kernel forgets it */
    bool is_of_host, is_code;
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
    text sums;    /* as in RECORD_SAW; see content_is_summed () */
};

/* A step of the log. */
typedef struct change {
    record_kind kind;
    uint32_t flags, mode;
    node *node, *replaced, *parents[2];
    char *path, *old_path;
    uint64_t made_ns;
} change;

typedef struct lock_state {
    text holders;  /* an array of what locks.c keeps */
    text released; /* RECORD_LOCKs that are sent at `release_ns` */
    uint64_t release_ns;
    lock_outcome outcome; /* of the last request to the submitter */
    lock_request reply;
} lock_state;

/* ---- the feeder ------------------------------------------------------------------------------- */

typedef enum host_part { HOST_NONE, HOST_ABOVE, HOST_BELOW, HOST_ITSELF } host_part;

/* The purposes of a system call that the operations themselves do not show. */
typedef enum caller_action {
    CALLER_TRUNCATES,           /* the lookup is for an open () with O_TRUNC */
    CALLER_USES_OWN_DESCRIPTOR, /* the call is not about a standard stream */
    CALLER_MAKES_PARENTS,       /* the program is `mkdir -p` without other options */
    CALLER_IS_DENIED_ACL,       /* the lookup is for a read of an ACL, which will find none */
} caller_action;

typedef enum node_event {
    NODE_IS_COMMITTED, /* the submitter has its changes */
    NODE_IS_UNUSED,    /* nothing will read its content again */
    NODE_IS_FREED,
} node_event;

/* The model's only access to the outside, apart from the plan's `ask`. All functions are synchronous. One that fails
 * calls model_fail () or model_abort (), and returns EIO. */
typedef struct model_feeder {
    size_t node_size;          /* of the feeder's struct that begins with a node */
    uint64_t (*now_ns) (void); /* monotonic, and never 0 */
    uint64_t (*unix_ns) (void);
    /* Kill the command, after an abort. */
    void (*stop) (file_model *in);

    /* Return the patterns of the caller's listing, as patterns_find () does. */
    const char *(*find_patterns) (pid_t caller, text *room);

    /* The rest is NULL in a feeder of copies. */

    /* Read a range of a file. The first `kept` bytes are the submitter's, and holes read as zeros. */
    int (*read) (file_model *in, node *file, char *to, size_t size, uint64_t offset);
    /* Store bytes after the first `kept` ones. The node still has its old size, as for `truncate`. */
    int (*write) (file_model *in, node *file, const char *bytes, size_t size, uint64_t offset);
    void (*truncate) (file_model *in, node *file, uint64_t size);
    /* Store the submitter's bytes from `offset` up to `kept` as if they had been written. */
    int (*copy_up) (file_model *in, node *file, uint64_t offset);
    void (*release) (file_model *in, node *of, node_event event);
    /* Make the command see the new content of the nodes with `has_stale_pages`. This may report operations. */
    void (*drop_pages) (file_model *in);
    /* Apply a lock among the command's own processes, without waiting. Each owner has a handle for each file, which
     * begins as -1. `asked` NULL frees the handle. */
    int (*lock) (file_model *in, node *file, int *handle, lock_request *asked);

    /* Return true if the name of the caller's executable matches an extended pattern of fnmatch (). */
    bool (*caller_is) (const file_model *in, const char *pattern);
    bool (*caller_does) (const file_model *in, caller_action action);

    /* Return whether a path shows the host's own file, or lies above or below such a path. */
    host_part (*host_part) (const file_model *in, const char *path);
    /* Describe what the host shows at a path that is HOST_ITSELF. False: it shows nothing. */
    bool (*examine_host) (const file_model *in, const char *path, file_state *state,
                          char target[PATH_MAX]);
    /* Note the first use of a missing name, for which the host may supply a file, or of a listing. */
    void (*note_absence) (file_model *in, fact *of, bool is_listing);
    /* Learn the packs of the last reply's referral. False: there is none. */
    bool (*follow_packs) (file_model *in);
} model_feeder;

/* The pointers are valid during each call. */
typedef struct model_plan {
    const command_place *place;
    /* The origin of facts; NULL = there is only a snapshot. The reply is valid until the next call. False: the
     * submitter is lost. */
    bool (*ask) (void *context, const text *requests, record_reader *reply);
    void *context;
    char *const *live;     /* patterns of absolute paths; NULL = none */
    bool is_persistent;    /* several transactions follow each other */
    bool is_once;          /* the command cannot run again, so only real conflicts may count */
    bool has_copies;       /* it works on copies, which show no later change on the submitter */
    bool has_old_listings; /* they come from a snapshot that may be older than the command */
} model_plan;

struct file_model {
    const model_feeder *feeder;
    model_plan plan;
    int64_t skew_ns; /* the submitter's clock minus this host's */
    disk_state disk;
    text served; /* paths of RECORD_SERVED, each with a NUL byte */
    table facts, inodes, acls;
    listing_set shown;
    uint32_t caller;            /* the process behind the present operation */
    opening opened[OPENED_MAX]; /* by pid: the file that it last opened for reading */
    uint64_t owner;             /* of all files so far, if there are any, and they are not mixed */
    bool serves_acls;           /* the feeder sees calls on ACLs */
    bool has_owner, has_mixed_owners;
    pxi_list nodes, retired;
    node *top;
    uint64_t n_nodes;
    uint64_t n_pruned; /* n_nodes when the kernel's caches were last pruned */
    text changes;      /* an array */
    view view;
    pack_referral referral; /* the latest one; `first` is `end` once it was followed */
    lock_state locks;
    uint32_t n_reservations;
    bool must_settle; /* the commit needs locks, or directories that others have reserved */
    struct {
        bool has_changed, has_closed; /* any file, or a selected one, since the last selection */
        bool has_new_paths;           /* among the selected changes */
    } live;
    bool has_synced; /* the command asked for durability in this transaction */
    bool is_aborted;
    bool was_overwriting; /* the abort was at an open () that truncates a hidden file */
    abort_cause cause;
    int error;           /* as in RECORD_ABORT */
    int failure;         /* the errno with which this host has caused the abort; 0 = it has not */
    char path[PATH_MAX]; /* of the abort */
};

/* ---- model.c ---------------------------------------------------------------------------------- */

/* Begin with an empty plan and no files. */
void model_init (file_model *made, const model_feeder *feeder);
void model_fini (file_model *of);
/* Abort the command. Only the first cause counts. Return EIO. */
int model_abort (file_model *in, abort_cause cause, const char *path);
/* The same at a node, or at a name in it if `leaf` is not NULL. */
int model_abort_at (file_model *in, abort_cause cause, const node *at, const char *leaf);
/* The same because of errno on this host. */
int model_fail (file_model *in);
/* Ask the submitter. False: the command was aborted. */
bool model_ask (file_model *in, const text *requests, record_reader *reply);
/* Return the submitter's Unix time. */
int64_t model_stamp_ns (const file_model *in);
/* Note that all processes of the command have ended, with their open files and locks. */
void model_forget_processes (file_model *in);
/* Assert the invariants of all nodes and changes. */
void model_check (const file_model *in);

/* ---- catalog.c -------------------------------------------------------------------------------- */

void catalog_learn (file_model *in, record_reader facts);
void catalog_learn_one (file_model *in, const record *told);
/* Return true if the listing of a directory is known, and lacks this name. */
bool catalog_is_unlisted (fact *directory, const char *leaf);
/* Forget all facts. No node may refer to one. */
void catalog_clear (file_model *in);
/* Abort the command because the submitter does not show the state of a path. */
void catalog_abort_hidden (file_model *in, const char *path);
enum { AHEAD_FILES_MAX = 15 };
/* Note that a file is about to be fetched, and choose other files of its directory to fetch with it. Return their
 * number. */
size_t catalog_read_ahead (file_model *in, const node *file, const fact *chosen[AHEAD_FILES_MAX]);

/* ---- refresh.c -------------------------------------------------------------------------------- */

/* Send requests, free them, and learn the reply. */
void refresh_ask (file_model *in, text *requests);
/* Find out whether one fact has changed. */
void refresh_check (file_model *in, fact *of);
/* Show the command what has changed on the submitter. Not during an operation. */
void refresh_tend (file_model *in);
/* Take the reply to a heartbeat. Return true if the feeder has to call refresh_tend (), or to end the command. */
bool refresh_take_check (file_model *in, const record *reply);
/* Return the RECORD_SAW of a fact. */
record refresh_describe (const fact *of);

/* ---- tree.c ----------------------------------------------------------------------------------- */

/* Return true for a socket, FIFO or device, whose use aborts a command. */
bool tree_is_special (mode_t mode);
/* Make the top directory. False: the command was aborted. */
bool tree_open (file_model *in);
/* Write the path of a node, or of a name in it. False: it has none, or the path is too long. */
bool tree_path (const file_model *in, node *of, const char *leaf, char path[PATH_MAX]);
/* Find a name. `is_final` says whether the kernel may cache the answer. */
int tree_lookup (file_model *in, node *parent, const char *leaf, node **found, bool *is_final);
/* Create a file of any type. `flags` are those of open (), or O_EXCL. */
int tree_make (file_model *in, node *parent, const char *leaf, mode_t mode, const char *target,
               int flags, node **made);
int tree_link (file_model *in, node *old, node *parent, const char *leaf);
int tree_remove (file_model *in, node *parent, const char *leaf);
int tree_rename (file_model *in, node *parent, const char *leaf, node *new_parent,
                 const char *new_leaf, bool replaces);
int tree_set_mode (file_model *in, node *of, mode_t mode);
/* `mtime_ns` NULL = now. */
int tree_set_time (file_model *in, node *of, const int64_t *mtime_ns);
/* Add the names of a directory as in RECORD_LISTING. */
int tree_list (file_model *in, node *directory, text *to);
/* Note that the command depends on what the submitter has in place of this node. */
void tree_observe (node *of, uint32_t saw);
/* Give up `n` of the kernel's references. */
void tree_forget (file_model *in, node *of, uint64_t n);
/* Begin the next transaction after a commit. `written` has facts about the files that the commit wrote. */
void tree_rebase (file_model *in, record_reader written);

/* ---- content.c -------------------------------------------------------------------------------- */

/* Check an open () of an existing file, or create a file. content_note_opened () follows a success. */
int content_open (file_model *in, node *file, int flags);
int content_create (file_model *in, node *parent, const char *leaf, mode_t mode, int flags,
                    node **made);
/* Count an open file. Return true if it can be mapped for writing, which content_close () needs to know. */
bool content_note_opened (node *file, int flags);
void content_close (file_model *in, node *file, bool is_mappable);
/* Return true if the kernel may have dirty pages of a file. */
bool content_may_be_dirty (const node *of);
/* Read up to *size bytes, and set *size to their number. */
int content_read (file_model *in, node *file, char *to, size_t *size, uint64_t offset);
typedef enum write_kind {
    WRITING_BYTES,
    WRITING_AT_END,
    WRITING_PAGES /* of a mapping */
} write_kind;
int content_write (file_model *in, node *file, const char *bytes, size_t size, uint64_t offset,
                   write_kind kind);
/* Overwrite a range with zeros, as far as the file reaches. */
int content_zero (file_model *in, node *file, uint64_t offset, uint64_t end);
int content_resize (file_model *in, node *file, uint64_t size);
void content_add_extent (node *file, uint64_t begin, uint64_t end);
/* Sort and merge the extents of a file, and return their number. */
size_t content_merge_extents (node *file);
/* Return true if each block that is read from a file needs a checksum. */
bool content_is_summed (const node *file);
/* Set the checksum that the block at `offset` of a file must have at the commit. */
void content_set_sum (file_model *in, node *file, uint64_t offset, uint64_t sum);

/* ---- appends.c -------------------------------------------------------------------------------- */

/* Note that the command may see the size of a file, perhaps as the result of lseek (). */
void appends_note_look (file_model *in, node *file, bool is_seek);
/* Return true if each look at the size of a file must be noted, so that the kernel must not cache it. */
bool appends_is_watched (const node *file);
/* Describe the first bytes that a command appends to an empty file. Size 0 = they may be a header. */
first_line appends_first_line (const char *bytes, size_t size);

/* ---- listings.c ------------------------------------------------------------------------------- */

/* Add the names of a directory as tree_list () does, and note that the command gets them. `may_be_import`: the
 * listing may belong to Python's search for a module. */
int listings_read (file_model *in, node *directory, bool may_be_import, text *to);

/* ---- rights.c --------------------------------------------------------------------------------- */

/* Return FILE_IS_OWNED and the FILE_MAY_ flags of a file whose mode the command has chosen. */
uint32_t rights_of_mode (mode_t mode, bool is_root);

/* ---- groups.c --------------------------------------------------------------------------------- */

/* Serve a chown () to the ids that all files seem to have. */
int groups_chown (file_model *in, node *file, bool sets_group);
/* Answer a chown () with other ids; -1 = unchanged. It fails as it would locally, or else aborts. */
int groups_refuse_chown (file_model *in, const node *file, uint32_t user, uint32_t group);

/* ---- xattrs.c --------------------------------------------------------------------------------- */

int xattrs_get (file_model *in, const node *of, const char *key, text *value);
int xattrs_list (file_model *in, const node *of, text *keys);
int xattrs_set (file_model *in, node *of, const char *key, const char *value, size_t size,
                int flags);
int xattrs_remove (file_model *in, node *of, const char *key);

/* ---- locks.c ---------------------------------------------------------------------------------- */

enum { LOCKS_WAITS = -1 };
/* Take or test a lock. LOCKS_WAITS: try again later. A test leaves the lock that is in the way in `asked`. */
int locks_try (file_model *in, node *file, lock_request *asked, bool waits);
/* Note how long a request has waited. Abort the command if that may be a deadlock. */
void locks_note_wait (file_model *in, const node *file, const lock_request *asked,
                      uint64_t waited_ns);
/* Serve a request with F_UNLCK. */
void locks_unlock (file_model *in, node *file, lock_request asked);
#define LOCKS_ANY_OWNER UINT64_MAX
/* Release the locks of an owner; `file` NULL = all locks. */
void locks_release (file_model *in, const node *file, uint64_t owner);
/* Send the releases that are due. Not during an operation. */
void locks_tend (file_model *in);
/* Return the monotonic time at which locks_tend () has work; UINT64_MAX = never. */
uint64_t locks_due_ns (const file_model *in);

/* ---- live.c ----------------------------------------------------------------------------------- */

/* Select the changes for the next publication of live files. */
live_state live_select (file_model *in);
/* Take the outcome of that publication: the facts of the changed files, or else the submitter's RECORD_ABORT.
 * `refusal` NULL = try again later. */
void live_take_published (file_model *in, record_reader changed);
void live_take_unpublished (file_model *in, const record *refusal);
/* Note that the command reads a file. Abort it if it has published the file, and another process has changed it. */
void live_note_read (file_model *in, node *file);

/* ---- log.c ------------------------------------------------------------------------------------ */

/* The receiver of a log. */
typedef struct log_sink {
    text records;
    /* Add the RECORD_DATAs for the extents of a file. This may write `records` out, and empty them. */
    void (*add_content) (struct log_sink *to, node *file);
} log_sink;

/* Add the read set so far, for a heartbeat. */
void log_add_heartbeat (file_model *in, text *to);
/* End the operations of a transaction. This may ask the submitter, and abort the command. */
void log_conclude (file_model *in);
/* Then add its log. With `returns`, a list of patterns of absolute paths, the only changes are the files that match.
 * If the command is aborted afterwards, discard that log. */
void log_add_all (file_model *in, char *const *returns, log_sink *to);
/* Add the log of an aborted command, and give up its locks. */
void log_add_abort (file_model *in, text *to);
/* Add the log of the selected live files. */
void log_add_live (file_model *in, log_sink *to);
/* Return true if the log would be empty. */
bool log_is_empty (const file_model *in);
/* Return true if a path, or a directory above it, matches one of the patterns. */
bool log_matches (char *const *patterns, const char *path);

/* ---- scratch.c -------------------------------------------------------------------------------- */

/* Add the paths of the command's scratch files to the note of its result, as FAULT_NONE has them. */
void scratch_add_note (const file_model *in, text *note);

#endif
