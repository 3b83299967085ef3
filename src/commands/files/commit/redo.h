/* The redo record of a commit: a file that lists its steps and its progress. The committing process holds a lock on it,
 * so a record that can be locked belongs to a commit that has ended without removing it.
 *
 *     file    redo_head, then entries
 *     entry   redo_step, a path with its NUL byte, then n_bytes bytes
 *
 * This is a stored format (docs/reference/compatibility.md): the structs and constants keep their layout and values.
 * Numbers are little-endian, as on all supported hosts. */
#ifndef PXI_COMMANDS_FILES_COMMIT_REDO_H
#define PXI_COMMANDS_FILES_COMMIT_REDO_H

#include <assert.h>
#include <limits.h>

#include "commands/protocol/records.h"

#define REDO_MAGIC "peerexec redo 1\n"
#define STAMP_ANY UINT64_MAX

enum { REDO_DIRECTORIES = 3, REDO_ID_SIZE = 17 };

/* A version of a file. Unlike the device number and the ctime, it survives a reboot and a rename. */
typedef struct stamp {
    uint64_t inode; /* 0 = missing; STAMP_ANY = a directory */
    uint64_t size;  /* STAMP_ANY = only the inode is known */
    int64_t mtime_ns;
} stamp;

typedef enum step_kind {
    STEP_NONE,
    STEP_HOLD, /* create an empty file or directory until the commit ends */
    STEP_MKDIR,
    STEP_PLACE, /* give a staged file its name */
    STEP_LINK,
    STEP_RENAME,
    STEP_REMOVE,
    STEP_APPEND,
    STEP_PATCH, /* write `size` staged bytes at `offset`. The old bytes follow them in the staged file */
    STEP_SET,
    /* Entries that are not steps. */
    ENTRY_DIRECTORY, /* of the job; `before` has its inode, and `offset` the id of its file system */
    ENTRY_AREA, /* a directory with staged files, named by the indexes of their steps; or one such file */
    ENTRY_INPUT, /* a file of the user that the command read, in the version `before` */
    ENTRY_KINDS
} step_kind;

enum {
    STEP_IS_EARLY = 1 << 0,
    STEP_IS_OPTIONAL = 1 << 1,  /* it changes a cache, so it may fail */
    STEP_IS_EXCLUSIVE = 1 << 2, /* its name must be missing */
    STEP_IS_TESTED = 1 << 3,    /* the command saw that its name was missing */
    STEP_APPENDS = 1 << 4,      /* a STEP_PLACE that appends if the file has appeared */
    STEP_RESIZES = 1 << 5,      /* the file ends with the patch */
    STEP_IS_WHOLE = 1 << 6,     /* the patch keeps nothing of the old content */
    STEP_IS_INLINE = 1 << 7,    /* the staged content is in the entry */
    STEP_LOCKS = 1 << 8,        /* the new file is locked until the commit ends */
};

typedef struct redo_step {
    uint32_t kind, flags;       /* step_kind, and STEP_ flags */
    uint32_t sets, mode, group; /* SET_ flags and their values; the mode includes the file type */
    uint32_t n_bytes;
    union {
        int64_t mtime_ns; /* of a STEP_SET */
        int64_t
            ctime_ns; /* of the file that a STEP_PLACE replaces; 0 = other steps may change it */
    };
    uint64_t offset, size, old_size; /* of the staged content */
    stamp before, after;             /* the file that has the step's name */
} redo_step;

enum {
    REDO_IS_COMMITTED = 1,
    REDO_IS_DURABLE = 2,  /* the commit syncs */
    REDO_IS_REPORTED = 4, /* the user knows that recovery is impossible */
};

typedef struct redo_head {
    char magic[16];
    char host[72], boot[40]; /* host name and boot id */
    uint64_t flags;          /* REDO_ */
    uint64_t n_done;         /* steps; the next one may have begun */
    uint64_t n_synced;       /* the same, for steps that survive a power failure */
    uint64_t
        append_end; /* 1 + the size of the file when that step began to append; 0 = it has not */
    uint64_t size;  /* of the entries at the commit point, */
    uint8_t digest[BLOCK_DIGEST_SIZE]; /* and their checksum */
} redo_head;

static_assert (sizeof (redo_step) == 104 && sizeof (redo_head) == 200, "a stored format");

/* Zeros: no record. */
typedef struct redo {
    redo_head head;
    text entries;
    size_t n_saved; /* bytes of entries in the file */
    int fd, i_directory;
    char id[REDO_ID_SIZE], path[PATH_MAX]; /* path "" = there is no file */
} redo;

/* Write one of the directories for records, in the order of preference. False: it is not usable. */
bool redo_directory (int index, bool creates, char path[PATH_MAX]);
/* Set the magic, the host name and the boot id. */
void redo_identify (redo_head *head);
/* Describe a directory as ENTRY_DIRECTORY does. */
bool redo_describe (const char *directory, redo_step *entry);
bool redo_sync_directory (const char *path);

/* Choose the id of a record and add its first entry, unless it has them. */
bool redo_begin (redo *made, const char *directory);
void redo_add (redo *to, const redo_step *entry, const char *path, const void *bytes);
/* Write the new entries. If the disk is full, the record moves to the next directory. */
bool redo_save (redo *of);
/* Write the head, if the record has a file. */
bool redo_mark (redo *of, bool syncs);

/* Lock and read a record. False with EWOULDBLOCK: it is in use. The magic is zeros if it was never written. */
bool redo_load (redo *made, const char *path);
/* Read the entry at *at, an offset. False: there is none, or it is malformed. */
bool redo_next (const redo *of, size_t *at, redo_step *entry, const char **path,
                const char **bytes);
/* Return true if the entries have the checksum of the head. */
bool redo_is_intact (const redo *of);
void redo_close (redo *of);

#endif
