#include "commands/protocol/system.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"

const char *const system_software[] = {"/usr",   "/bin",   "/sbin",   "/lib",
                                       "/lib32", "/lib64", "/libx32", NULL};

const char *const system_settings[] = {"/etc",
                                       "/var/cache/fontconfig",
                                       "/var/lib/ca-certificates",
                                       "/var/lib/ghostscript",
                                       "/var/lib/texmf",
                                       NULL};

/* Name resolution, accounts, disks and GPUs. */
const char *const system_identity[] = {
    "/etc/hosts",    "/etc/hostname", "/etc/resolv.conf", "/etc/nsswitch.conf", "/etc/host.conf",
    "/etc/gai.conf", "/etc/networks", "/etc/machine-id",  "/etc/passwd",        "/etc/group",
    "/etc/fstab",    "/etc/ssh",      "/etc/OpenCL",      "/etc/vulkan",        NULL};

bool system_has (const char *const *list, const char *path)
{
    for (; *list; list++) {
        const size_t size = strlen (*list);
        if (!strncmp (path, *list, size) && (!path[size] || path[size] == '/'))
            return true;
    }
    return false;
}

bool system_has_library (const char *path)
{
    char *string = NULL;
    size_t room = 0;
    bool has_it = false;
    FILE *cache = fnmatch ("/usr/lib?(64)/lib*.so*", path, FNM_EXTMATCH | FNM_PATHNAME) == 0
                      ? fopen ("/etc/ld.so.cache", "re")
                      : NULL;
    while (cache && !has_it && getdelim (&string, &room, '\0', cache) > 0)
        has_it = *string == '/' && !strcmp (strrchr (string, '/'), strrchr (path, '/'));
    if (cache)
        fclose (cache);
    free (string);
    return has_it;
}

char *system_explain_unobserved (const char *peer, const char *directory, char to[PX_WHY_SIZE])
{
    pxi_format (to, PX_WHY_SIZE,
                "warning: %s cannot detect files that are missing from its %s, since %s; install "
                "the same files on that host",
                peer, directory,
                strcmp (directory, "/usr") ? "commands may write there"
                                           : "that needs overlayfs and Linux 5.11");
    return to;
}
