/* Each snapshot lists its libraries, but only a worker that does not know the list makes it read their files. */
#include "snapshot/system_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "module/scratch.h"

static bool has_system_path (const char *path)
{
    static const char *const places[] = {"/usr/", "/lib/",       "/lib64/",
                                         "/opt/", "/nix/store/", "/gnu/store/"};
    for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
        if (!strncmp (path, places[i], strlen (places[i])))
            return !strcmp (path + strlen (path) - strlen (".so"), ".so") ||
                   strstr (strrchr (path, '/'), ".so.");
    }
    return false;
}

/* In a user namespace, the files of root belong to the overflow user. */
static bool is_public (const struct stat *status, mode_t for_others)
{
    enum { OVERFLOW_USER = 65534 };
    return (status->st_uid == 0 || status->st_uid == OVERFLOW_USER) &&
           (status->st_mode & for_others);
}

static void sign (pxi_system_files *files, uint64_t word)
{
    files->signature = pxi_mix64 (files->signature + word + 1);
}

void pxi_system_files_add (pxi_system_files *files, pxi_extent pages, uint64_t offset,
                           uint64_t inode, const char *path)
{
    pxi_library *last = files->n ? &files->all[files->n - 1] : NULL;
    struct stat status;
    if (last && last->pages.end == pages.begin && !strcmp (last->path, path) &&
        last->offset + (pages.begin - last->pages.begin) == offset && last->name == inode) {
        last->pages.end = pages.end;
        sign (files, pages.end);
        return;
    }
    if (files->n == PXI_LIBRARIES_MAX || strlen (path) >= sizeof last->path ||
        !has_system_path (path) || stat (path, &status) != 0 || status.st_ino != inode ||
        !is_public (&status, S_IROTH))
        return;
    last = &files->all[files->n++];
    *last = (pxi_library){.pages = pages, .offset = offset, .name = inode};
    memcpy (last->path, path, strlen (path));
    const uint64_t words[] = {pages.begin,
                              pages.end,
                              offset,
                              inode,
                              (uint64_t)status.st_size,
                              (uint64_t)status.st_ctim.tv_sec,
                              (uint64_t)status.st_ctim.tv_nsec};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        sign (files, words[i]);
}

static bool is_reachable (const pxi_library *library)
{
    char path[sizeof library->path];
    struct stat status;
    memcpy (path, library->path, sizeof path);
    for (char *end; (end = strrchr (path, '/')) > path;) {
        *end = '\0';
        if (stat (path, &status) != 0 || !(status.st_mode & S_IXOTH))
            return false;
    }
    return true;
}

/* The program itself is never a library. */
void pxi_system_files_name (pxi_system_files *files, const pxi_page_key *key)
{
    struct stat program = {0};
    stat ("/proc/self/exe", &program);
    for (pxi_library *at = files->all; at < files->all + files->n && !files->has_names; at++) {
        const int fd = at->name != program.st_ino && is_reachable (at)
                           ? open (at->path, O_RDONLY | O_NONBLOCK)
                           : -1;
        at->name = pxi_library_name (key, fd);
        at->is_runtime = pxi_library_is_runtime (at->path);
        pxi_descriptor_close (fd);
    }
    files->has_names = true;
}
