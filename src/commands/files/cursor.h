/* A cursor opens directories without following any symbolic link. It keeps the last chain of directories open, so that
 * neighbouring paths cost one system call each. Paths are as record_path_is_valid () wants them. */
#ifndef PXI_COMMANDS_FILES_CURSOR_H
#define PXI_COMMANDS_FILES_CURSOR_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/stat.h>

enum { CURSOR_OPEN_MAX = 12 };

/* Zeros: nothing is open. */
typedef struct cursor {
    char path[PATH_MAX];
    struct cursor_level {
        int fd;
        size_t size; /* of its path */
        bool is_examined, is_read_only, is_foreign_sticky;
    } open[CURSOR_OPEN_MAX];
    size_t n;
} cursor;

/* Return the directory that holds a path, and set `name` to the last component. The descriptor is valid until the next
 * call. -1: errno says why, and is ELOOP for a symbolic link on the way. */
int cursor_parent (cursor *at, const char *path, const char **name);
/* As open (), with O_NOFOLLOW, O_NONBLOCK, O_NOCTTY and O_CLOEXEC. */
int cursor_open (cursor *at, const char *path, int flags, mode_t mode);
/* Return true if the directory of the last cursor_parent () forbids changes to an entry, because it is mounted
 * read-only or is sticky. `is_foreign`: the entry exists and belongs to another user. */
bool cursor_forbids (cursor *at, bool is_foreign);
/* Close all directories. The cursor may be used again. */
void cursor_close (cursor *at);

#endif
