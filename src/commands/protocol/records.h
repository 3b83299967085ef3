/* Records: the one format in which a worker and the submitter talk about files. A worker requests files, the submitter
 * replies with facts, and a finished command returns a log of what it read and wrote. A snapshot is a list of facts.
 *
 * Both sides run the same module, so numbers are in host byte order. Logs of detached jobs are stored (see
 * docs/reference/compatibility.md): kinds and flags keep their values. */
#ifndef PXI_COMMANDS_PROTOCOL_RECORDS_H
#define PXI_COMMANDS_PROTOCOL_RECORDS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

#include "commands/support/text.h"
#include "commands/support/table.h"

enum {
    BLOCK_BYTES = 1 << 20, /* files are fetched and cached in blocks of this size */
    BLOCK_DIGEST_SIZE = 32,
    BLOCKS_REPLY_MAX = 8 << 20, /* bytes of blocks in one reply */
    BLOCKS_AHEAD_MAX = 32,      /* blocks of one request; their grants take no room in the reply */
};

/* The metadata of a name on the submitter. Symbolic links are never followed. */
typedef struct file_state {
    uint32_t mode; /* with the file type; 0 = the name is missing */
    uint32_t n_links;
    uint64_t device, inode, size;
    int64_t mtime_ns, ctime_ns; /* Unix time */
} file_state;

typedef enum record_kind {
    /* Requests of a worker. */
    RECORD_WANT_FILE,    /* flags: WANT_SIBLINGS, WANT_ALL_SIBLINGS */
    RECORD_WANT_LISTING, /* the names in a directory */
    RECORD_WANT_BLOCK,   /* at `offset` of the file in `state`. flags: WANT_DIGEST */

    /* Facts from the submitter. */
    RECORD_FILE, /* `state`, FILE_ flags, and the ownership in `offset`. bytes: a link's target */
    RECORD_LISTING, /* bytes: for each name except . and .., its d_type, the name and a NUL byte */
    RECORD_CONTENT, /* bytes: a whole file, after its RECORD_FILE */
    RECORD_OFFERED, /* bytes: a px_file with the content of a file, after its RECORD_FILE; only in copy mode */
    RECORD_BLOCK,  /* bytes: the block at `offset`. flags: one of BLOCK_, and then no block */
    RECORD_DIGEST, /* bytes: block_digest () of the block at `offset` */
    RECORD_SERVED, /* a path in a directory of the host that must show the submitter's file */
    RECORD_DISK,   /* bytes: a disk_state of the start directory */

    /* The log, part 1: the read set. A RECORD_SAW may have bytes: for each block of the file, the pxi_checksum () that
     * it must still have, or 0. */
    RECORD_SAW, /* `state` must still hold. flags: SAW_ */
    /* `offset` is listing_sum_for (). flags: SAW_STRICT, SAW_ONLY_DIRECTORIES. bytes: names that do not count, each
     * with a NUL byte. If `state.size` is not 0, only names with this listing_number () count. If the last string
     * begins with a slash, only names count that match one of its patterns, each of which stands between slashes. */
    RECORD_SAW_LISTING,
    /* The virtual root cannot present this path. flags: an abort_cause. `offset` is the errno with which the file
     * could not be written to a shared file system, or 0. */
    RECORD_ABORT,

    /* The log, part 2: changes in their order. A path is the one that the file had at that moment. */
    RECORD_WRITE, /* open a regular file. flags: WRITE_. A new file gets state.mode */
    RECORD_DATA, /* write the bytes at `offset` of the file of the last RECORD_WRITE; the path is "/" */
    RECORD_MKDIR,   /* with state.mode. flags: MKDIR_IF_MISSING */
    RECORD_SYMLINK, /* bytes: the target, with a NUL byte */
    RECORD_LINK,    /* bytes: the path of the existing file, with a NUL byte */
    RECORD_RENAME, /* bytes: the old path, with a NUL byte. The new path is replaced if it exists */
    RECORD_REMOVE, /* flags: REMOVE_DIRECTORY, REMOVE_IF_PRESENT */
    RECORD_SET,    /* flags: SET_, with the values in `state` */

    /* The dialogue of a running command. It may also send a RECORD_SAW, which gets a reply only if it has changed. */
    RECORD_CHANGED, /* the file now has `state`. flags: CHANGED_ONLY_CTIME */
    RECORD_TURN,    /* begins a reply. flags: TURN_ */
    RECORD_LOCK, /* bytes: a lock_request. flags: LOCK_. In the reply, `offset` is a lock_outcome */
    RECORD_RESERVATION, /* of a directory with `state`, and the ownership in `offset`. flags: RESERVATION_ */

    /* Shared file systems. */
    RECORD_MARK, /* a mark (files/marks.h) for the directory with `state`. flags: its mount_place */
    /* Request a directory for the output at this path. bytes: the highest shared directory above it, which has
     * `state`, with a NUL byte. */
    RECORD_WANT_STAGING,
    RECORD_STAGING, /* the reply */

    RECORD_GRANT, /* in place of a RECORD_BLOCK. bytes: a block_grant (files/grants.h) */

    /* System software (system.h). */
    /* Does this path exist? flags: WANT_NAMES, WANT_WARNING, WANT_LIBRARY. state.inode: the key of a system_offer if
     * the command restarts in that case; else 0. */
    RECORD_WANT_SYSTEM,
    RECORD_NOTICE, /* for the user. flags: a system_notice */

    /* The reply to WANT_RENEWAL. bytes: a RECORD_FILE for each sibling, with their checksum in state.inode. There are
     * no bytes if the request had that checksum. */
    RECORD_SIBLINGS,

    /* It begins a QUESTION_BEGIN. bytes: a system_offer, and a string with what the host lacks. In the reply, flags is
     * the system_use, `offset` has the parts of the fingerprint to report, and the path is what was missed before;
     * state.size is 1 if that was in an earlier run. */
    RECORD_SOFTWARE,
    RECORD_PACKS, /* it follows the RECORD_TURN of a reply. bytes: a pack_referral */
    RECORD_KINDS
} record_kind;

enum {
    WANT_SIBLINGS = 1,     /* also the listing and all files of its directory, if that is small */
    WANT_ALL_SIBLINGS = 2, /* the same for up to state.size names; 0 = the submitter's limit */
    WANT_DIGEST = 4,       /* the digest is enough, since the block may be in the worker's cache */
    WANT_VERSION = 8,      /* the file is open, so the command reads on if it is replaced */
    WANT_GRANT = 16,       /* a grant is enough, since other hosts may have the block */
    WANT_IS_NEEDED = 32,   /* the worker's own: it waits for this block */
    WANT_NAMES = 64,       /* the listing of that directory */
    WANT_WARNING = 128,    /* if it exists, the user is warned */
    WANT_LIBRARY = 256,    /* see system_has_library () */
    WANT_RENEWAL =
        512, /* siblings come in a RECORD_SIBLINGS. state.inode: the checksum of the last one */
};

enum {
    /* The export policy. */
    FILE_READS = 1 << 0,     /* the content or the listing is exported */
    FILE_WRITES = 1 << 1,    /* this name may be changed, removed, or created if it is missing */
    FILE_TAKES_NEW = 1 << 2, /* a directory in which new names may be created */
    FILE_IS_HIDDEN = 1 << 3, /* not even its state is exported: a lookup aborts */
    /* The permissions of the submitting user, as access () reports them. */
    FILE_MAY_READ = 1 << 4,
    FILE_MAY_WRITE = 1 << 5,
    FILE_MAY_EXECUTE = 1 << 6,
    FILE_IS_OWNED = 1 << 7,   /* that user may change its mode and times */
    FILE_HAS_XATTRS = 1 << 8, /* other than security.* and ACLs */
    FILE_IS_CACHE =
        1 << 9, /* in __pycache__ or --spool: not validated, and changes may be dropped */
    FILE_IS_HOT = 1 << 10, /* earlier commands read its content: prefetch it */
    FILE_IS_NAMED =
        1 << 11, /* in a snapshot: copy mode redirects words that begin with this path */
    FILE_IS_INPUT = 1 << 12, /* of this command: other files are unlikely to have its content */
    FILE_IS_RACY = 1 << 13,  /* its content can change while its state holds (files/stamps.h) */
    FILE_HAS_ACL = 1 << 14,  /* the bytes of its RECORD_FILE are its ACLs (permissions.h) */
    /* It may be changed, but the changes stay on the worker. So do all new names in a directory that the command
     * makes with this flag. */
    FILE_IS_DISPOSABLE = 1 << 15,
    FILE_IS_SOFTWARE = 1 << 16, /* it is read-only for commands, and rarely changes */
    FILE_IS_RESERVED = 1 << 24, /* a directory that another command has made, but not committed */

    FILE_IS_UNVALIDATED = FILE_IS_CACHE | FILE_IS_DISPOSABLE,
    FILE_IS_CHANGEABLE = FILE_WRITES | FILE_IS_UNVALIDATED,
};

enum {
    BLOCK_CHANGED = 1,    /* the file no longer has the requested state */
    BLOCK_REFUSED = 2,    /* it is not exported, or cannot be read */
    BLOCK_TOO_NEW = 3,    /* a further change might not show in its ctime yet: ask again shortly */
    BLOCK_POSTPONED = 4,  /* the reply is full: ask again */
    BLOCK_UNREDEEMED = 5, /* its grant was of no use: ask for the block itself */
};

enum {
    SAW_CONTENT = 1,   /* the command read the file */
    SAW_EMPTINESS = 2, /* it only appended: the file must still be empty or missing, or still not */
    SAW_LOCKED = 4,    /* it held a lock of fcntl () */
    SAW_FLOCKED = 8,   /* it held a lock of flock () */
    SAW_STRICT = 16,   /* it relied on the exact listing, as rmdir () does */
    SAW_EXCLUSIVE = 32, /* one of those locks was exclusive */
    SAW_IDENTITY = 64,  /* the name only has to be the same inode, if it had one */
    /* The name was missing, and the command may have used it as a lock. The commit does the same. */
    SAW_TAKEN = 1 << 8,           /* it created the name exclusively, */
    SAW_TAKEN_DIRECTORY = 1 << 9, /* as a directory, */
    SAW_TAKEN_LOCKED = 1 << 10,   /* or as a file that it locked */
    /* Only -j 1 validates this record: the state is known to have held at a time that fits the command's other
     * accesses. */
    SAW_IS_SETTLED = 1 << 11,
    /* Checksums cover all that it read, and `offset` is the ownership. For a symbolic link, `offset` is half the
     * checksum of its target. */
    SAW_IS_SUMMED = 1 << 12,
    SAW_IS_STAMPED = 1 << 13,   /* the checksums need no comparison while the ctime is the same */
    SAW_IS_REREAD = 1 << 14,    /* the command has also read an earlier version */
    SAW_IS_PUBLISHED = 1 << 20, /* a live file, as the command has left it */
    SAW_ONLY_DIRECTORIES = 1 << 21, /* of a listing: other names do not count */
    SAW_SIZE = 1 << 22,             /* with SAW_EMPTINESS: -j 1 validates the exact size */
};

#define LISTING_ALL "/*/" /* as the patterns of a RECORD_SAW_LISTING */

/* The optional bytes of a SAW_EMPTINESS: the file may have stopped being empty, unless it begins with the line that the
 * command appended first. Size 0 = it appended nothing. */
typedef struct first_line {
    uint64_t size, sum; /* pxi_checksum () */
} first_line;

enum { FIRST_LINE_MAX = 4096 };
enum { CHANGED_ONLY_CTIME = 1 };

enum {
    TURN_IS_ORDERED = 1, /* -j 1 */
    TURN_IS_AHEAD = 2,   /* and an earlier command has not been committed yet */
    TURN_IS_STRICT = 4,  /* any change of what the command uses is a conflict, as for compilers */
    TURN_ALLOWS_DIRECT = 8, /* in the reply to QUESTION_BEGIN: see questions.h */
};

/* The arguments of fcntl () or flock (). In the reply to a test, the lock that is in the way. */
typedef struct lock_request {
    uint64_t owner;
    int64_t start, length;
    uint32_t type; /* F_RDLCK, F_WRLCK or F_UNLCK */
    uint16_t is_whole, is_test;
} lock_request;

enum {
    LOCK_RELEASES = 1, /* the request only weakens a lock, and gets no reply */
    LOCK_ABANDONS = 2, /* the attempt is aborted: release all its locks */
};

typedef enum lock_outcome {
    LOCK_IS_GRANTED,
    LOCK_IS_BUSY,
    LOCK_IS_DELAYED, /* ask again, even for a program that does not wait */
    LOCK_IS_STALE,   /* the file was removed or replaced */
    LOCK_IS_IMPOSSIBLE,
} lock_outcome;

enum {
    RESERVATION_BEGINS, /* if another command has the name, the reply has its RECORD_FILE */
    RESERVATION_ENDS,   /* for this path, and all paths below it */
    RESERVATION_AWAITS, /* the command has seen this reservation, so its commit needs the directory */
};

enum {
    /* A flag of any change: it would be on the disk after a local run. The command has called fsync () or the like, or
     * it began to write more than WRITEBACK_NS before its end. */
    CHANGE_IS_SYNCED = 1 << 30
};

#define WRITEBACK_NS                                                                               \
    UINT64_C (30000000000) /* the age at which Linux writes dirty data to the disk */

enum {
    WRITE_CREATES = 1,   /* the file is created if it is missing */
    WRITE_EXCLUSIVE = 2, /* it must be missing */
    WRITE_APPENDS = 4,   /* data goes to its present end, whatever the offset is */
    WRITE_TRUNCATES = 8, /* it is first cut to `offset` bytes, and in the end has state.size */
    WRITE_IS_BLIND =
        16, /* it is not in the read set. If it exists, it must have state.mode and state.n_links */
    /* The content takes the place of other content, which may be the command's own. A local file system would start
     * its writeback. */
    WRITE_REWRITES = 32,
};

/* The record has no bytes. It stands for the state.size bytes of the stream state.inode (QUESTION_STREAM). */
enum { DATA_IS_STREAMED = 1 };
/* The same for the staged file at the record's path (files/staging.h). */
enum { DATA_IS_STAGED = 2, DATA_IS_ELSEWHERE = DATA_IS_STREAMED | DATA_IS_STAGED };
enum { MKDIR_IF_MISSING = 1 };
enum { REMOVE_DIRECTORY = 1, REMOVE_IF_PRESENT = 2 };

enum {
    SET_MODE = 1,
    SET_MTIME = 2,   /* the command chose this time */
    SET_WRITTEN = 4, /* the time of its last write, which files/commit/times.c moves */
    SET_GROUP = 8,   /* the group id is in `offset` */
    /* With SET_WRITTEN: the command has only created the file. If another one has done so first, its time stays. */
    SET_CREATED = 16,
};

typedef enum abort_cause {
    ABORT_NOT_EXPORTED,
    ABORT_NOT_WRITABLE,
    ABORT_SPECIAL,     /* a socket, FIFO or device */
    ABORT_LOCK,        /* a lock that the submitter cannot take or keep */
    ABORT_OWNER,       /* an owner, group or ACL that cannot be reproduced */
    ABORT_UNSUPPORTED, /* extended attributes, and other operations that are not implemented */
    ABORT_BACKGROUND,  /* a process outlived the command */
    ABORT_NOT_IN_SNAPSHOT,
    ABORT_CHANGED, /* a file changed while the command ran: a conflict, so it may run anywhere again */
    ABORT_SHARED_LIVE,  /* another process has changed a published live file: the command fails */
    ABORT_HOST_PATH,    /* in copy mode, a path outside the private directory */
    ABORT_PRIVATE_PATH, /* an output has the path of that directory */
    ABORT_UNOBSERVABLE, /* a system call or a process that the observer cannot follow */
    ABORT_HARD_LINK,    /* the names of one file have separate copies */
    ABORT_LACKS,        /* the host's system software lacks this path */
    ABORT_BORROWS,      /* the same, and the next attempt on that host gets the submitter's */
    ABORT_OTHER_MOUNT,  /* a rename or link between two mounts of one file system */
    ABORT_CAUSES
} abort_cause;

typedef struct disk_state {
    uint64_t block_size, n_blocks, n_free, n_available, n_files, n_free_files;
} disk_state;

typedef struct block_grant {
    uint64_t size;
    uint64_t checksum; /* of the block of a racy file; else 0 */
    uint8_t mac[16];
} block_grant;

/* The packs (files/packs.h) that a host should fetch before it repeats its requests for files. */
typedef struct pack_referral {
    uint64_t first, end;
    uint64_t fresh;   /* the first one whose metadata the command may use */
    uint64_t wait_ns; /* until the last one is complete */
} pack_referral;

typedef struct record {
    record_kind kind;
    uint32_t flags;
    uint64_t offset;
    file_state state;
    const char *path; /* as record_path_is_valid () wants it */
    const void *bytes;
    uint64_t size;
} record;

/* The records that are left to read. After the last one, `at` equals `end`; otherwise the bytes are malformed. */
typedef struct record_reader {
    const char *at, *end;
} record_reader;

static inline record_reader records_of (const void *bytes, size_t size)
{
    return (record_reader){bytes, size ? (const char *)bytes + size : bytes};
}

void record_add (text *to, const record *added);
/* Add all of a record but its bytes, which the caller writes next. */
void record_add_head (text *to, const record *added);
/* Read the next record, whose path and bytes point into the input. Paths, link targets, listings and the sizes of fixed
 * structs are checked. Return false at the end, or at a malformed record. */
bool record_next (record_reader *from, record *read);
/* Return true for an absolute path below PATH_MAX without empty, dot or dot-dot components. */
bool record_path_is_valid (const char *path);

file_state file_state_of (const struct stat *status);
/* Return the state of the file that a path leads to, through symbolic links. Zeros = there is none. */
file_state file_state_at (const char *path);
enum { FILE_KEY_SIZE = 40 };
/* Fill and return a table key that all hard links of a file share. */
const char *file_state_key (const file_state *state, char key[FILE_KEY_SIZE]);
/* Return true if a name is as it was. A directory only has to be a directory with the same mode. */
bool file_state_holds (const file_state *then, const file_state *now);
/* Return the granularity of the file system that has made a time stamp, or more. */
int64_t file_tick_ns (int64_t stamp_ns);
/* Return true if a further change of a file might not show in its ctime yet. `now_ns` is its file system's time. */
bool file_state_is_too_new (const file_state *state, int64_t now_ns);
/* Return a checksum of the names in a listing that does not depend on their order. */
uint64_t listing_sum (const char *listing, size_t size);
/* Write the same for the names that count in a RECORD_SAW_LISTING. False: out of memory, or its bytes are malformed. */
bool listing_sum_for (const record *saw, const text *listing, uint64_t *sum);
/* Add a RECORD_SAW_LISTING, with the patterns after its bytes and with its checksum. `patterns` NULL or empty = all. */
void listing_add_record (text *to, record saw, const text *patterns, const text *listing);
/* Return 1 plus the first number in a name, or 0 if it has no digit. */
uint64_t listing_number (const char *name);
/* Return true if a name could be the next of a series: one of its numbers is 0 or 1, or the name with that number less
 * one is among the keys of `listed`. */
bool listing_is_next (const table *listed, const char *name);
/* Compute the BLAKE2b digest by which a block is cached. */
void block_digest (const void *bytes, size_t size, uint8_t digest[BLOCK_DIGEST_SIZE]);

#endif
