#include "commands/host/paths.h"

#include <string.h>
#include <unistd.h>

#include "commands/host/system.h"

void path_parent (const char *path, char parent[PATH_MAX])
{
    size_t size = (size_t)(strrchr (path, '/') - path);
    memmove (parent, path, size + 1);
    parent[size ? size : 1] = '\0';
}

/* Return the size of the first name, and go to it over slashes. 0 = there is none. */
static size_t next_name (const char **at)
{
    *at += strspn (*at, "/");
    return strcspn (*at, "/");
}

static bool is_name (const char *at, size_t size, const char *name)
{
    return strlen (name) == size && !memcmp (at, name, size);
}

/* Go on from an absolute path, in which each name has a slash in front, and "/" is "". */
static bool follow (char from[PATH_MAX], const char *path)
{
    size_t length = strlen (from);
    for (size_t size; (size = next_name (&path)); path += size) {
        if (is_name (path, size, "."))
            continue;
        if (is_name (path, size, "..")) {
            char *slash = strrchr (from, '/');
            length = slash ? (size_t)(slash - from) : 0;
        } else {
            if (length + 1 + size >= PATH_MAX)
                return false;
            from[length] = '/';
            memcpy (from + length + 1, path, size);
            length += 1 + size;
        }
        from[length] = '\0';
    }
    return true;
}

/* Return how many bytes both paths have in common, up to the end of a name. */
static size_t common_size (const char *a, const char *b)
{
    size_t at = 0, common = 0;
    for (; a[at] == b[at] && a[at]; at++) {
        if (a[at] == '/')
            common = at;
    }
    bool ends = (!a[at] || a[at] == '/') && (!b[at] || b[at] == '/');
    return ends ? at : common;
}

bool path_shorten (const char *home, const char *path, char shortest[PATH_MAX])
{
    char from[PATH_MAX] = "", to[PATH_MAX] = "";
    if (!follow (from, home) || (*path != '/' && !follow (to, home)) || !follow (to, path))
        return false;
    size_t common = common_size (from, to), size = 0;
    for (const char *up = from + common; *up; up++) {
        if (*up != '/')
            continue;
        if (size + 3 >= PATH_MAX)
            return false;
        memcpy (shortest + size, "../", 3);
        size += 3;
    }
    const char *down = to[common] ? to + common + 1 : "";
    if (size + strlen (down) >= PATH_MAX)
        return false;
    strcpy (shortest + size, down);
    if (!*down && size)
        shortest[size - 1] = '\0'; /* the last slash */
    else if (!*down)
        strcpy (shortest, ".");
    return true;
}

bool path_is_of_kernel (const char *path)
{
    static const char *const folders[] = {"/dev", "/proc", "/sys", NULL};
    return system_has (folders, path);
}

bool path_is_of_host (const char *path)
{
    return path_is_of_kernel (path) || system_has (system_software, path);
}
