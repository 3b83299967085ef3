/* A host's system software, and when a command borrows the submitter's instead. Parts of two distributions do not fit
 * together, so a command gets all of one or all of the other. */
#ifndef PXI_COMMANDS_PROTOCOL_SYSTEM_H
#define PXI_COMMANDS_PROTOCOL_SYSTEM_H

#include <stdbool.h>

#include <peerexec/peer.h>

/* The result if a command misses a name in the host's software that the submitter has. */
typedef enum system_use {
    SYSTEM_UNOBSERVED,
    SYSTEM_WARNS,
    SYSTEM_ABORTS,   /* the command runs locally */
    SYSTEM_RESTARTS, /* it starts again, with the submitter's software */
    SYSTEM_BORROWED, /* it has that software */
} system_use;

/* The flags of a RECORD_NOTICE. */
typedef enum system_notice {
    NOTICE_BORROWS,    /* bytes: what the host lacks */
    NOTICE_MISSES,     /* the path, with SYSTEM_WARNS */
    NOTICE_UNOBSERVED, /* the host cannot observe this directory */
    NOTICES
} system_notice;

/* These lists end with NULL. */
extern const char *const system_software[]; /* the directories in which misses are observed */
extern const char *const system_settings[]; /* those that are borrowed with them */
extern const char *const system_identity[]; /* the paths among those that stay the host's */

/* Return true if a path is in a list, or lies below an entry. */
bool system_has (const char *const *list, const char *path);
/* Return true if `path` is the last place in which the dynamic loader looks for a library, and this host's
 * ld.so.cache has that library elsewhere. */
bool system_has_library (const char *path);
/* Write and return the warning for a NOTICE_UNOBSERVED. */
char *system_explain_unobserved (const char *peer, const char *directory, char to[PX_WHY_SIZE]);

#endif
