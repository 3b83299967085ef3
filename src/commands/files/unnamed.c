#include "commands/files/unnamed.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/print.h"
#include "commands/files/rules.h"

int unnamed_open_unlinked (const char *directory)
{
    char path[PATH_MAX + 32];
    pxi_format (path, sizeof path, "%s/.peer-run-XXXXXX", directory);
    int fd = mkostemp (path, O_CLOEXEC);
    return fd >= 0 && unlink (path) != 0 ? pxi_descriptor_close (fd) : fd;
}

/* NFS has no O_TMPFILE, and lists an unlinked file until it is closed, which would disturb commands and commits. So
 * such a file is made in the highest directory of that file system that takes it. */
int unnamed_open (const char *directory, dev_t device, bool *is_linkable)
{
    char parent[PATH_MAX];
    struct stat status;
    int fd = open (directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    *is_linkable = fd >= 0;
    if (fd >= 0)
        return fd;
    path_parent (directory, parent);
    if (directory[1] && stat (parent, &status) == 0 && status.st_dev == device)
        fd = unnamed_open (parent, device, &(bool){false});
    return fd >= 0 ? fd : unnamed_open_unlinked (directory);
}

dev_t unnamed_find_directory (const exports *command, const char *path, char directory[PATH_MAX])
{
    cursor at = {0};
    const char *name;
    struct stat status = {0};
    strcpy (directory, path);
    while (directory[1] && cursor_parent (&at, directory, &name) < 0)
        path_parent (directory, directory);
    cursor_close (&at);
    if (directory[1] && (rules_judge (command, directory, 0) & (ALLOWS_WRITE | ALLOWS_CREATE)))
        path_parent (directory, directory);
    else
        strcpy (directory, exports_directory (command));
    return stat (directory, &status) == 0 ? status.st_dev : 0;
}
