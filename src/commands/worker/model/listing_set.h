/* The transaction rules that a virtual root and copy mode share. A mode reports how a command uses files, and these
 * rules decide what the commit validates. They do no I/O and read no clock. Times are monotonic, and never 0. */
#ifndef PXI_COMMANDS_WORKER_MODEL_LISTING_SET_H
#define PXI_COMMANDS_WORKER_MODEL_LISTING_SET_H

#include "commands/protocol/records.h"

/* Return true for a socket, FIFO or device, whose use aborts a command. */
bool transaction_is_special (mode_t mode);
/* Return FILE_IS_OWNED and the FILE_MAY_ flags of a file whose mode the command has chosen. */
uint32_t transaction_rights_of (mode_t mode, bool is_root);
/* Describe the first bytes that a command appends to an empty file. Size 0 = they may be a header. */
first_line transaction_first_line (const char *bytes, size_t size);
/* Return true if so many looks at a name, in so many rounds over this time, are polling. */
bool transaction_is_polling (uint32_t n_looks, uint32_t n_rounds, uint64_t age_ns);
/* Make the names of a listing the keys of a table, unless it has them. False: out of memory. */
bool transaction_index_names (const text *listing, table *index);

/* The listings of one transaction, by the submitter's paths. Zeros = none. */
typedef struct listing_set {
    table directories;
    bool has_failed; /* out of memory, which fails the text of transaction_add_listings () */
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
bool transaction_is_import (const listing_use *use);
void transaction_note_listing (listing_set *in, const listing_use *use);
/* Return the patterns of all listings of a directory; NULL = all names. */
const text *transaction_find_patterns (const listing_set *in, const char *directory);
/* Take the listings of one directory, or of all, out of the read set. */
void transaction_forget_listings (listing_set *in, const char *directory);
void transaction_clear_listings (listing_set *in);

/* A name at or below which the command has changed something. */
typedef struct name_use {
    const char *directory, *leaf;
    uint64_t made_ns;          /* when the command created the name, or first found it */
    bool is_directory, is_log; /* a log is a file that it only appends to */
} name_use;

/* Call these two before each transaction_add_listings (). The first returns true if the read set must have the name as
 * missing. The second is for a name that the command has itself added or removed. */
bool transaction_claim (listing_set *in, const name_use *use, bool is_once);
void transaction_note_own (listing_set *in, const char *directory, const char *leaf);
/* Add the listings that must hold. `finished_ns`: when the first write was finished; UINT64_MAX = never. */
void transaction_add_listings (listing_set *in, uint64_t finished_ns, bool only_claims, text *to);

#endif
