/* Facts about the submitter's files under an export policy, as records: the parts from which replies and snapshots are
 * made. Private to this directory. */
#ifndef PXI_COMMANDS_FILES_FACTS_H
#define PXI_COMMANDS_FILES_FACTS_H

#include "commands/files/cursor.h"
#include "commands/files/exports.h"
#include "commands/files/recall.h"
#include "commands/files/stamps.h"
#include "commands/support/table.h"

/* ---- the policy ------------------------------------------------------------------------------- */

enum {
    NAMED_BY_WORD = 1,
    NAMED_BY_INPUT = 2,
    NAMED_BY_WITH = 4,
    NAMED_BY_RETURN = 8,
    NAMED_BY_ARGUMENT = 16
};

/* Return the paths that a command names, whether they exist or not. A key is a path as the user spelled it, absolute
 * or relative to the start directory, with ~, variables and globs expanded. An item is a uint32_t of NAMED_BY_ flags.
 * Words that name the host's own files, such as /bin/sh, are left out. */
const table *exports_named (const exports *command);
/* Return the canonical path of the start directory. */
const char *exports_directory (const exports *of);
/* Return the canonical path of the project. NULL: the start directory is too wide to be one, as $HOME is. */
const char *exports_project (const exports *of);
/* Return true for a canonical path in a directory that each host has for itself: /usr, /etc, /proc and the like. */
bool exports_is_system (const char *path);

/* Add the paths that later commands are likely to read, as RECORD_SAW (with SAW_CONTENT) and RECORD_SAW_LISTING. */
void recall_list (recall *of, text *to);

/* ---- facts ------------------------------------------------------------------------------------ */

/* Set `command` and `to`, and leave the rest zero. One thread at a time. */
typedef struct facts {
    const exports *command;
    text *to;
    table added; /* of fact, by canonical path */
    cursor at;
    stamps disk;
    /* When the command was submitted, by pxi_clock_ns (). It may get what was examined since then for other commands,
     * unless that is writable. 0 = everything is examined now. */
    uint64_t submitted_ns;
    table *directories;    /* that were found to be no symbolic links; NULL = none are noted */
    bool is_prefetching;   /* attributes that NFS has cached are good enough */
    char target[PATH_MAX]; /* of the last symbolic link that facts_look () found */
} facts;

typedef struct fact {
    file_state state;
    uint32_t flags; /* FILE_ */
    uint64_t owner; /* as in permissions.h */
    bool is_listed, has_content, has_siblings;
} fact;

void facts_close (facts *of);

/* Return the present state of a canonical path, and add nothing. */
fact facts_look (facts *of, const char *path);
/* The same with fewer system calls, and of the flags only FILE_IS_HIDDEN, FILE_READS and FILE_IS_UNVALIDATED. */
fact facts_state (facts *of, const char *path);
/* Return true if a regular file contains credentials, as far as the IS_ flags of `verdict` ask for an examination. */
bool facts_has_credentials (facts *of, const char *path, uint32_t verdict, uint64_t size);
/* Append the listing of a canonical path to `listing`, in the format of RECORD_LISTING, and return the number of its
 * names. -1: it is not exported, cannot be read, or has more than `names_max` names. */
long facts_list (facts *of, const char *path, size_t names_max, text *listing);
/* Open an exported regular file that still has the state `then`. -1: `why` is one of BLOCK_. */
int facts_open (facts *of, const char *path, const file_state *then, uint32_t *why);
/* Append `size` bytes from `offset` of such a file to `to`. Return 0, or one of BLOCK_ and append nothing. */
uint32_t facts_read (facts *of, const char *path, const file_state *then, uint64_t offset,
                     uint64_t size, text *to);
/* Return true if a file has the checksums of a RECORD_SAW, or the record has none. */
bool facts_content_holds (facts *of, const record *saw);
/* Add a RECORD_FILE with further flags. A symbolic link must be the last one that facts_look () found. */
void facts_write (facts *of, const char *path, const fact *file, uint32_t flags);

/* The following calls add each record only once, and return items of `added`, whose canonical path is table_key (). */

/* Add the RECORD_FILE of a canonical path alone. `hot` is 0 or FILE_IS_HOT. NULL: out of memory. */
fact *facts_add_entry (facts *of, const char *path, uint32_t hot);
/* The same, after its ancestors. NULL also if one of those is no directory. */
fact *facts_add_file (facts *of, const char *path, uint32_t hot);
/* Add a path as a user spells it, with all directories and symbolic links on its way, and return what it leads to.
 * NULL: the way ends early. */
fact *facts_add_path (facts *of, const char *spelled);
/* Add the RECORD_LISTING of a directory. `listing` may be NULL, or gets a copy. Return false as facts_list () fails. */
bool facts_add_listing (facts *of, fact *directory, size_t names_max, text *listing);
/* Add the RECORD_FILE of a regular file again, and its RECORD_CONTENT. Return 0, or one of BLOCK_ and add nothing. */
uint32_t facts_add_content (facts *of, fact *file);
/* Add RECORD_DISK, each RECORD_SERVED, and the facts of those paths, the start directory and temporary directories. */
void facts_add_places (facts *of);

#endif
