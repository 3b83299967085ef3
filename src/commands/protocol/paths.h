/* Paths of the files of commands, from the directory of peer-run: "a/b", "../c". In the directory of a command, a file
 * has the same path. Functions of text, except for the last one. */
#ifndef PXI_COMMANDS_PROTOCOL_PATHS_H
#define PXI_COMMANDS_PROTOCOL_PATHS_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

/* Write the shortest path from the directory `home`, which is absolute, to what `path` names, seen from there. "." is
 * the directory itself. Symbolic links are not looked at. False: it is too long. */
bool path_shorten (const char *home, const char *path, char shortest[PATH_MAX]);
/* Return true if the path is as path_shorten () writes it. */
bool path_is_short (const char *path);
/* Return how many folders the path rises before it goes down. */
size_t path_rises (const char *path);
/* Return true for the path of a folder that has `home` in it, or is it. */
bool path_is_above (const char *path);
/* Return the last `n` folders of an absolute path, without a slash in front; all of them if there are not so many. */
const char *path_last (const char *path, size_t n);
/* Return true for an absolute path of what the kernel makes. */
bool path_is_of_kernel (const char *path);
/* The same, and for programs and libraries of the system. */
bool path_is_of_host (const char *path);

/* Return true if a folder has no entries. */
bool path_is_empty (const char *folder);

#endif
