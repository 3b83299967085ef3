/* Paths as text: nothing here looks at the file system. */
#ifndef PXI_COMMANDS_HOST_PATHS_H
#define PXI_COMMANDS_HOST_PATHS_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

/* Write the shortest path from the directory `home`, which is absolute, to what `path` names, seen from there. "." is
 * the directory itself. Symbolic links are not looked at. False: it is too long. */
bool path_shorten (const char *home, const char *path, char shortest[PATH_MAX]);
/* Return true for an absolute path of what the kernel makes. */
bool path_is_of_kernel (const char *path);
/* The same, and for programs and libraries of the system. */
bool path_is_of_host (const char *path);
/* Write the directory that holds a canonical path. `parent` may be `path`. */
void path_parent (const char *path, char parent[PATH_MAX]);

#endif
