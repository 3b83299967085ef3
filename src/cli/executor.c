#include "cli/executor.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* The running program's directory, with what to add to it. */
static bool beside (const char *relative, int mode, char path[PATH_MAX])
{
    char self[PATH_MAX];
    ssize_t length = readlink ("/proc/self/exe", self, sizeof self - 1);
    if (length <= 0)
        return false;
    self[length] = 0;
    char *slash = strrchr (self, '/');
    if (slash)
        *slash = 0;
    if (snprintf (path, PATH_MAX, "%s/%s", self, relative) >= PATH_MAX)
        return false;
    return access (path, mode) == 0;
}

static bool find (const char *name, int mode, char path[PATH_MAX])
{
    static const char *const folders[] = {"", "../examples/", "../libexec/peerexec/"};
    char relative[NAME_MAX];
    for (size_t i = 0; i < sizeof folders / sizeof *folders; i++) {
        snprintf (relative, sizeof relative, "%s%s", folders[i], name);
        if (beside (relative, mode, path))
            return true;
    }
    return beside (name, mode, path); /* for its path */
}

bool executor_find (char path[PATH_MAX])
{
    return find ("px_exec", X_OK, path);
}

bool device_helper_find (char path[PATH_MAX])
{
    return find ("px_device", X_OK, path);
}

bool module_find (const char *name, char path[PATH_MAX])
{
    return find (name, R_OK, path);
}

bool sibling_find (const char *name, char path[PATH_MAX])
{
    return beside (name, X_OK, path);
}
