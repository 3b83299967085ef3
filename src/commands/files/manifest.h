/* The files that a command takes along, and what they were like here. */
#ifndef PXI_COMMANDS_FILES_MANIFEST_H
#define PXI_COMMANDS_FILES_MANIFEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <peerexec/file.h>

#include "base/digest.h"
#include "commands/protocol/shell.h"

/* How a command for a shell uses a file that stands behind > or >>. No such file is taken. */
typedef enum manifest_use {
    MANIFEST_READS, /* it may: this is a file as any other */
    MANIFEST_APPENDS,
    MANIFEST_REPLACES,
} manifest_use;

/* Numbers and times that tell a file from others, and from a later state of it. */
typedef struct manifest_state {
    uint64_t device, inode, size;
    int64_t mtime_ns, ctime_ns;
} manifest_state;

typedef struct manifest_item {
    char *path; /* as path_shorten () makes it */
    bool is_folder, is_named;
    bool is_whole;  /* a folder with all that is in it */
    bool is_link;   /* itself, and not what it leads to */
    bool is_recent; /* it had just changed: a later change may not show in its times */
    manifest_use use;
    manifest_state state;
    uint64_t taken_size; /* of what the command gets, */
    pxi_digest digest;   /* and its digest */
    px_file offered;     /* size 0 = it travels in the archive */
} manifest_item;

/* Large files travel by themselves. */
typedef struct manifest_carrier {
    void *context;
    /* as px_peer_offer () */
    px_err (*offer) (void *context, const char *path, px_file *file, char *why);
    void (*withdraw) (void *context, const px_file *file);
    size_t
        inside_max; /* bytes of an archive, beyond which files are offered; 0 = ARCHIVE_INSIDE_MAX */
} manifest_carrier;

typedef struct manifest {
    const char *home; /* the directory of peer-run */
    const manifest_carrier *carrier;
    manifest_item *items;
    size_t n;
    bool names_home; /* a word names `home` itself, which is taken without what is in it */
    text archive;    /* commands/protocol/archive.h */
    uint64_t key;    /* of the command: commands/files/history.h */
} manifest;

typedef enum manifest_answer {
    MANIFEST_ADDED, /* now or before */
    MANIFEST_NONE,  /* there is no such file or folder, or it is of a kind that does not transfer */
    MANIFEST_FAILED, /* `why` says it */
} manifest_answer;

/* Take what the user calls `name`: a file, or a folder with all that is in it. A folder above `home` is there anyway.
 * `before` (may be NULL) is what the command has besides. */
manifest_answer manifest_add (manifest *to, const manifest *before, const char *name,
                              char why[PX_WHY_SIZE]);
/* The same for a word that may name something else. A folder is taken without what is in it, since commands often write
 * into one. */
manifest_answer manifest_add_name (manifest *to, const manifest *before, const char *name,
                                   char why[PX_WHY_SIZE]);
/* Have a file of another folder travel by itself, under its name. */
manifest_answer manifest_offer (manifest *to, const char *folder, const char *name,
                                char why[PX_WHY_SIZE]);
/* Return the path of a folder that was taken so, although it has files. NULL = there is none. `before` is what the
 * command has besides, or NULL if that is not known yet. */
const char *manifest_find_emptied (const manifest *in, const manifest *before);
/* Note that the command only adds to the file of this name, or replaces it. */
manifest_answer manifest_note (manifest *to, const manifest *before, const char *name,
                               manifest_use use, char why[PX_WHY_SIZE]);
/* Take the folder alone in which the file of this name is, or would be. */
void manifest_add_folder_of (manifest *to, const manifest *before, const char *name);
/* NULL: it has none of this path. A file that was taken comes before a note of its use. */
const manifest_item *manifest_find (const manifest *in, const char *path);
manifest_state manifest_look (const struct stat *status);
/* Return true if the file is still in this state. */
bool manifest_is_same (const manifest_state *state, const struct stat *now);
/* Return true if an open file begins with the bytes that were taken. */
bool manifest_is_prefix (const manifest_item *item, int fd);
/* Withdraw what was offered, and forget all. */
void manifest_free (manifest *of);

#endif
