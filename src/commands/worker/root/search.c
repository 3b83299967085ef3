/* The search of PATH for a command's program mostly finds that names are missing. The tree can answer that without the
 * kernel, whose requests each cost two context switches. */
#include <errno.h>
#include <string.h>

#include "base/print.h"
#include "commands/worker/root/state.h"

/* A symbolic link of the host may lead to the submitter's files, and so may a path that the submitter serves. */
static bool host_lacks (vroot *in, char *path)
{
    struct stat status;
    EACH_PATH (at, in->model.served) {
        if (!strncmp (path, at, strlen (at)))
            return false;
    }
    for (char *end = path; *end;) {
        end = strchrnul (end + 1, '/');
        const char kept = *end;
        *end = '\0';
        const int error = lstat (path, &status) == 0 ? 0 : errno;
        if (error || !S_ISDIR (status.st_mode))
            return error == ENOENT && overlay_note_miss (in, path);
        *end = kept;
    }
    return false;
}

bool vroot_lacks (vroot *of, const char *path)
{
    char copy[PATH_MAX], *rest = copy + 1;
    if (*path != '/' || strstr (path, "//") || strstr (path, "/./") || strstr (path, "/../") ||
        pxi_format (copy, sizeof copy, "%s", path) >= PATH_MAX || of->plan.is_persistent)
        return false;
    if (!strncmp (path, "/usr/", strlen ("/usr/")) && !vroot_borrows (of))
        return host_lacks (of, copy);
    bool is_final;
    for (node *at = of->model.top; rest;) {
        if (at != of->model.top && (at->is_of_host || !S_ISDIR (at->state.mode)))
            return false;
        const char *leaf = strsep (&rest, "/");
        const dentry *cached = table_find (&at->names, leaf); /* as the kernel would have it */
        if (cached && cached->node)
            at = cached->node;
        else if (tree_lookup (&of->model, at, leaf, &at, &is_final))
            return false;
        if (!at)
            return true;
    }
    return false;
}
