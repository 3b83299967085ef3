#include "commands/host/system.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/print.h"
#include "wire/text.h"

const char *const system_software[] = {"/usr",   "/bin",   "/sbin",   "/lib",
                                       "/lib32", "/lib64", "/libx32", NULL};

const char *const system_settings[] = {"/etc",
                                       "/var/cache/fontconfig",
                                       "/var/lib/aspell",
                                       "/var/lib/ca-certificates",
                                       "/var/lib/ghostscript",
                                       "/var/lib/texmf",
                                       NULL};

/* Name resolution, accounts, disks and GPUs. */
const char *const system_identity[] = {
    "/etc/hosts",     "/etc/hostname", "/etc/resolv.conf", "/etc/nsswitch.conf",
    "/etc/host.conf", "/etc/gai.conf", "/etc/networks",    "/etc/machine-id",
    "/etc/passwd",    "/etc/group",    "/etc/fstab",       "/etc/ssh",
    "/etc/OpenCL",    "/etc/vulkan",   "/usr/lib/wsl",     NULL};

bool system_has (const char *const *list, const char *path)
{
    for (; *list; list++) {
        const size_t size = strlen (*list);
        if (!strncmp (path, *list, size) && (!path[size] || path[size] == '/'))
            return true;
    }
    return false;
}

void system_list_libraries (text *to)
{
    char *string = NULL;
    size_t room = 0;
    FILE *cache = fopen (SYSTEM_LOADER_CACHE, "re");
    while (cache && getdelim (&string, &room, '\0', cache) > 0) {
        if (*string == '/' && strstr (string, ".so") && strlen (string) < PATH_MAX)
            text_push (to, string);
    }
    if (cache)
        fclose (cache);
    free (string);
}

bool system_has_library (const char *path)
{
    text all = {0};
    bool has_it = false;
    if (fnmatch ("/usr/lib?(64)/lib*.so*", path, FNM_EXTMATCH | FNM_PATHNAME) == 0)
        system_list_libraries (&all);
    for (const char *at; (at = text_pop (&all));)
        has_it |= !strcmp (strrchr (at, '/'), strrchr (path, '/'));
    free (all.bytes);
    return has_it;
}

system_use system_choose (const system_offer *offer, bool is_different, bool was_missed)
{
    if (offer->use != SYSTEM_RESTARTS)
        return offer->use < SYSTEM_UNDECIDED ? (system_use)offer->use : SYSTEM_WARNS;
    if (is_different && offer->if_different == DIFFERENCE_BORROWS)
        return SYSTEM_BORROWED;
    if (was_missed && !offer->has_suspected)
        return SYSTEM_UNDECIDED;
    return offer->is_once ? SYSTEM_WARNS : SYSTEM_RESTARTS;
}

bool system_explain (system_news *so_far, system_notice kind, const char *peer, const char *about,
                     char to[PX_WHY_SIZE])
{
    enum { PATHS_MAX = 3 };
    char clean[PX_WHY_SIZE];
    const bool borrows = kind == NOTICE_BORROWS || kind == NOTICE_DIFFERS;
    PXI_ASSERT (kind < NOTICES);
    pxi_text_clean (clean, sizeof clean - 1, about, strlen (about));
    if (kind == NOTICE_USES) {
        table_get (&so_far->hosts, peer, 0);
        table_get (&so_far->programs, clean, 0);
        return false;
    }
    if (so_far->n[borrows ? NOTICE_BORROWS : kind]++ >=
        (kind == NOTICE_MISSES || kind == NOTICE_HIDES ? PATHS_MAX : 1))
        return false;
    if (borrows)
        pxi_format (to, PX_WHY_SIZE,
                    "%s %s %s, so it uses this host's system software; to use each host's own, add "
                    "--software host",
                    peer, kind == NOTICE_BORROWS ? "lacks" : "has other", clean);
    else if (kind == NOTICE_MISSES)
        pxi_format (to, PX_WHY_SIZE,
                    "warning: a command on %s does not find %s, which this host has, so its result "
                    "may differ; install that file's package on %s",
                    peer, clean, peer);
    else if (kind == NOTICE_HIDES)
        pxi_format (to, PX_WHY_SIZE,
                    "warning: a command on %s does not find that host's %s, since it uses this "
                    "host's system software; if it needs that file, add --software host",
                    peer, clean);
    else
        pxi_format (to, PX_WHY_SIZE,
                    "warning: %s cannot detect files that are missing from its %s, since %s; "
                    "install the same files on that host",
                    peer, clean,
                    strcmp (clean, "/usr") ? "commands may write there"
                                           : "that needs overlayfs and Linux 5.11");
    return true;
}

static void move_keys (table *from, const char *before, text *to)
{
    TABLE_EACH (const char, item, from) {
        text_put (to, before);
        text_put (to, table_key (item));
        before = ", ";
    }
    table_clear (from);
}

void system_explain_versions (system_news *of, text *to)
{
    move_keys (&of->hosts, "warning: commands on ", to);
    move_keys (&of->programs,
               of->programs.n > 1 ? " used other versions of " : " used another version of ", to);
    if (to->size)
        text_put (to, ", so their results may differ from local ones; to use this host's software, "
                      "add --software mine");
}
