/* A view: the files of this host as commands see them, with other things at some absolute paths. It is a mount
 * namespace, within a user namespace unless this process is root. Nothing of it is seen outside, or is left on a disk.
 *
 * A folder of the host that is to have a further entry is shadowed: a file system in memory takes its place, with all
 * that was in the folder mounted into it. */
#ifndef PXI_COMMANDS_WORKER_VIEW_H
#define PXI_COMMANDS_WORKER_VIEW_H

#include <stdbool.h>

#include "commands/protocol/archive.h"

/* Descriptors; 0 = none. With zeros, it is the view of this process. */
typedef struct view {
    int users, mounts, root;
} view;

/* Make a view. `fill` is called in a child process, which has that view. Return 0 or an errno. */
int view_open (view *made, bool (*fill) (const void *context), const void *context);
void view_close (view *of);
/* Have a child of vfork () see the view. False: errno says why. */
bool view_enter (const view *of);

/* Only `fill` calls the following ones. Paths are absolute. False: errno says why. */

/* Show what lies at `source` at this path, too, where nobody can change it. */
bool view_mount (const char *path, const char *source);
/* Have a folder of the host be empty, if there is one. */
bool view_cover (const char *path);
/* Put a file or a symbolic link at this path, or a folder if there is none. */
bool view_put (const char *path, const archive_entry *entry);

#endif
