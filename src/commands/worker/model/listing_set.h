/* The listings that a command has seen, and which of them the commit validates. Times are monotonic, and never 0. */
#ifndef PXI_COMMANDS_WORKER_MODEL_LISTING_SET_H
#define PXI_COMMANDS_WORKER_MODEL_LISTING_SET_H

#include "commands/protocol/records.h"

/* Make the names of a listing the keys of a table, unless it has them. False: out of memory. */
bool listing_set_index_names (const text *listing, table *index);

/* The listings of one transaction, by the submitter's paths. Zeros = none. */
typedef struct listing_set {
    table directories;
    bool has_failed; /* out of memory, which fails the text of listing_set_add_reads () */
} listing_set;

typedef struct listing_use {
    const char *directory, *home; /* the listed directory, and the start directory */
    const text *names;            /* as in RECORD_LISTING */
    uint64_t now_ns;
    const char *patterns; /* see patterns.h; NULL = all names */
    bool may_be_import;   /* the caller is Python, and may be searching for modules */
    bool is_absolute;     /* it surely uses the absolute path, as such a search does */
    bool has_own_module;  /* the command has written one into the directory */
    bool is_binding;      /* the command has taken a lock, or is known to have finished a write */
} listing_use;

/* Return true if a listing counts as Python's search for modules. */
bool listing_set_is_import (const listing_use *use);
void listing_set_note (listing_set *in, const listing_use *use);
/* Return the patterns of all listings of a directory; NULL = all names. */
const text *listing_set_find_patterns (const listing_set *in, const char *directory);
/* Take the listings of one directory, or of all, out of the read set. */
void listing_set_forget (listing_set *in, const char *directory);
void listing_set_clear (listing_set *in);

/* A name at or below which the command has changed something. */
typedef struct name_use {
    const char *directory, *leaf;
    uint64_t made_ns;          /* when the command created the name, or first found it */
    bool is_directory, is_log; /* a log is a file that it only appends to */
} name_use;

/* Call these two before each listing_set_add_reads (). The first returns true if the read set must have the name as
 * missing. The second is for a name that the command has itself added or removed. */
bool listing_set_claim (listing_set *in, const name_use *use, bool is_once);
void listing_set_note_own (listing_set *in, const char *directory, const char *leaf);
/* Add the listings that must hold. `finished_ns`: when the first write was finished; UINT64_MAX = never. */
void listing_set_add_reads (listing_set *in, uint64_t finished_ns, bool only_claims, text *to);

#endif
