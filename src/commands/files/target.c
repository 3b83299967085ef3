#include "commands/files/target.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "commands/protocol/paths.h"

const manifest_item *target_item (const target_scope *in, const char *path)
{
    const manifest_item *own = manifest_find (in->own, path),
                        *shared = manifest_find (in->shared, path);
    /* if both have a file, a host has put that of all commands there first */
    return !own || (shared && !shared->use && !shared->is_folder) ? shared : own;
}

/* Write the folder of a path; that of "a" is ".", and that of ".." is "../..". Return the last name. */
static const char *folder_of (const char *path, char folder[PATH_MAX])
{
    const char *slash = strrchr (path, '/'), *name = slash ? slash + 1 : path;
    int size = slash ? (int)(slash - path) : 0;
    snprintf (folder, PATH_MAX, "%.*s", size ? size : 1, size ? path : ".");
    return name;
}

/* Return true if the manifest has the folder, or a file that lies in it. */
static bool has_folder (const manifest *in, const char *folder)
{
    size_t size = strlen (folder);
    for (size_t i = 0; in && i < in->n; i++) {
        const manifest_item *item = &in->items[i];
        if (!strncmp (item->path, folder, size) &&
            (item->path[size] == '/' ? !strchr (item->path + size + 1, '/')
                                     : !item->path[size] && item->is_folder))
            return true;
    }
    return false;
}

/* Below the nearest folder that the user has named, there may be no symbolic links. -1: errno says why. */
static int open_folder (const target_scope *in, const char *folder, text *made)
{
    char full[2 * PATH_MAX], above[PATH_MAX];
    if (!strcmp (folder, ".") || has_folder (in->own, folder) || has_folder (in->shared, folder)) {
        snprintf (full, sizeof full, "%s/%s", in->home, folder);
        int fd = open (full, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd >= 0 || errno != ENOENT || !strcmp (folder, "."))
            return fd;
    }
    if (path_is_above (folder)) {
        errno = EPERM;
        return -1;
    }
    const char *name = folder_of (folder, above);
    int parent = open_folder (in, above, made);
    if (parent < 0)
        return -1;
    if (made && mkdirat (parent, name, 0777) == 0)
        text_add (made, folder, strlen (folder) + 1);
    int fd = openat (parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    pxi_descriptor_close (parent);
    return fd;
}

bool target_open (const target_scope *in, const char *path, text *made, target *to)
{
    char folder[PATH_MAX];
    const char *name = folder_of (path, folder);
    *to = (target){.folder = -1};
    errno = EPERM;
    if (path_is_above (path))
        return false;
    errno = ENAMETOOLONG;
    if (strlen (name) > NAME_MAX)
        return false;
    strcpy (to->name, name);
    to->folder = open_folder (in, folder, made);
    return to->folder >= 0;
}

void target_close (target *of)
{
    of->folder = pxi_descriptor_close (of->folder);
}

bool target_follow (const target_scope *in, const char *path, target *to)
{
    struct stat status;
    char full[2 * PATH_MAX], real[PATH_MAX];
    const manifest_item *item = target_item (in, path);
    snprintf (full, sizeof full, "%s/%s", in->home, path);
    if (!item || item->is_link ||
        fstatat (to->folder, to->name, &status, AT_SYMLINK_NOFOLLOW) != 0 ||
        !S_ISLNK (status.st_mode) || !realpath (full, real))
        return true;
    char *slash = strrchr (real, '/');
    *slash = '\0';
    target_close (to);
    to->folder = open (*real ? real : "/", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    snprintf (to->name, sizeof to->name, "%s", slash + 1);
    return to->folder >= 0;
}

void target_undo (const target_scope *in, text *made)
{
    char full[2 * PATH_MAX];
    for (const char *path; (path = text_pop (made));) {
        snprintf (full, sizeof full, "%s/%s", in->home, path);
        rmdir (full);
    }
}
