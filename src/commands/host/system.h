/* A host's system software, and when a command borrows the submitter's instead. Parts of two distributions do not fit
 * together, so a command gets all of one or all of the other. */
#ifndef PXI_COMMANDS_HOST_SYSTEM_H
#define PXI_COMMANDS_HOST_SYSTEM_H

#include <stdbool.h>

#include <peerexec/peer.h>

#include "commands/host/fingerprint.h"
#include "commands/support/table.h"

/* The result if a command misses a name in the host's software that the submitter has. */
typedef enum system_use {
    SYSTEM_UNOBSERVED,
    SYSTEM_WARNS,
    SYSTEM_ABORTS,   /* the command runs locally */
    SYSTEM_RESTARTS, /* it starts again, with the submitter's software */
    SYSTEM_BORROWED, /* it has that software */
    SYSTEM_UNDECIDED /* it depends on whether the host lacks what an earlier command has missed */
} system_use;

/* The result if a host's fingerprint differs from the submitter's. */
typedef enum system_difference {
    DIFFERENCE_IGNORED,
    DIFFERENCE_REPORTED, /* the command may rely on the host's software */
    DIFFERENCE_BORROWS,  /* it could as well run on the submitter */
} system_difference;

/* The facts from which the submitter chooses the software of an attempt. */
typedef struct system_offer {
    fingerprint host;       /* zeros unless `use` is SYSTEM_RESTARTS */
    uint64_t key;           /* of the kind of command and of `host`, under which a miss is kept */
    uint64_t run;           /* as in command_plan */
    uint32_t use;           /* the system_use that the options and this host allow */
    uint32_t if_different;  /* a system_difference */
    uint32_t is_once;       /* the command cannot restart */
    uint32_t has_suspected; /* the host has the path of a SYSTEM_UNDECIDED */
} system_offer;

/* The flags of a RECORD_NOTICE, and news for the user. */
typedef enum system_notice {
    NOTICE_BORROWS,    /* what the host lacks */
    NOTICE_DIFFERS,    /* the same, because of this part of its fingerprint */
    NOTICE_MISSES,     /* the path, with SYSTEM_WARNS */
    NOTICE_UNOBSERVED, /* the host cannot observe this directory */
    NOTICE_HIDES,      /* a command that borrows has missed this path, which its host has */
    /* A command has used this program of the host, whose fingerprint_file () is state.inode, or this font. The user
     * hears the name of a program that differs, or SYSTEM_FONTS. */
    NOTICE_USES,
    NOTICES
} system_notice;

/* The notices of a run. Zeros: there were none. */
typedef struct system_news {
    unsigned n[NOTICES];
    table hosts, programs; /* of NOTICE_USES */
} system_news;

typedef void system_note_fn (void *context, system_notice kind, const char *peer,
                             const char *about);

#define SYSTEM_FONTS "the fonts"
#define SYSTEM_LOADER_CACHE "/etc/ld.so.cache"

/* These lists end with NULL. */
extern const char *const system_software[]; /* the directories in which misses are observed */
extern const char *const system_settings[]; /* those that are borrowed with them */
extern const char *const system_identity[]; /* the paths among those that stay the host's */

/* Return true if a path is in a list, or lies below an entry. */
bool system_has (const char *const *list, const char *path);
/* Add the paths in the loader's cache, which has them as strings in all versions of its format. */
void system_list_libraries (text *to);
/* Return true if `path` is the last place in which the dynamic loader looks for a library, and this host's
 * ld.so.cache has that library elsewhere. */
bool system_has_library (const char *path);
/* Choose the software of an attempt. `was_missed`: a command with the offer's key has missed a path. */
system_use system_choose (const system_offer *offer, bool is_different, bool was_missed);
/* Add a notice, and write its message. False: it has none, or the user has heard enough of its kind. */
bool system_explain (system_news *so_far, system_notice kind, const char *peer, const char *about,
                     char to[PX_WHY_SIZE]);
/* Add one warning about all NOTICE_USES, if there are any, and forget them. */
void system_explain_versions (system_news *of, text *to);

#endif
