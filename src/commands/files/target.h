/* Where a file that comes back has its place.
 *
 * A host can send any path. Files are only written into the directory of peer-run and into folders of files that the
 * command had, and no symbolic link is followed but those that the user has named. */
#ifndef PXI_COMMANDS_FILES_TARGET_H
#define PXI_COMMANDS_FILES_TARGET_H

#include <limits.h>
#include <stdbool.h>

#include "commands/files/manifest.h"

typedef struct target_scope {
    const char *home;             /* the directory of peer-run */
    const manifest *own, *shared; /* what the command had; NULL = nothing */
} target_scope;

typedef struct target {
    int folder; /* open; -1 = none */
    char name[NAME_MAX + 1];
} target;

/* NULL: the command had no file of this path. */
const manifest_item *target_item (const target_scope *in, const char *path);
/* Open the folder of a path. Without `made`, ENOENT says that it is not there. Else it is made, with those above, and
 * `made` gets their paths, each with a NUL byte. False: errno says why. */
bool target_open (const target_scope *in, const char *path, text *made, target *to);
/* If a link that the user has named is there, go to the file that it leads to: the link stays. */
bool target_follow (const target_scope *in, const char *path, target *to);
void target_close (target *of);
/* Remove the folders that target_open () has made, if nothing is in them. */
void target_undo (const target_scope *in, text *made);

#endif
