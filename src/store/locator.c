/* The roots are tried in this order: $CACHE_DIRECTORY, $XDG_CACHE_HOME/peerexec, ~/.cache/peerexec, and peerexec-UID in
 * the temporary directories. tools/peer-up/bootstrap.sh repeats the order, since it runs before a host has peerexec. */
#include "store/locator.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/disk.h"
#include "base/error.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/print.h"

enum {
    ENTRY_NAME_MAX = 128, /* room for the name of an entry in a path */
    ROOT_MODE = 0755,
    FREE_MIN = 64 << 20,
    N_NAMED = 3,
    N_TEMPORARY = 4,
    N_ON_DISK = 3, /* the first temporary directories: the last one is memory */
};

static const struct {
    const char *name;
    mode_t mode;
    bool is_local; /* it avoids a network file system, which is slow and shared with other hosts */
    bool is_executed; /* it contains code */
} KINDS[] = {
    [PXI_CACHE_PROGRAMS] = {"programs", 0711, true, true},
    [PXI_CACHE_FILES] = {"files", 0711, true, false},
    [PXI_CACHE_BLOCKS] = {"blocks", 0711, true, false},
    [PXI_CACHE_OPENCL] = {"opencl", 0700, false, true},
    [PXI_CACHE_RECALL] = {"recall-1", 0700, false, false},
    [PXI_CACHE_PACKED] = {"packed", 0700, false, false},
    [PXI_CACHE_BUNDLES] = {"bundles", 0755, false, true},
    [PXI_CACHE_SOFTWARE] = {"software", 0711, false, true},
    [PXI_CACHE_COMMANDS] = {"commands", 0711, false, false},
    [PXI_CACHE_ATTACHED] = {"attached", 0711, false, false},
    [PXI_CACHE_ACCOUNTS] = {"accounts", 0711, false, false},
    [PXI_CACHE_JOB_IDS] = {"job-ids-1", 0700, false, false},
    [PXI_CACHE_JOURNALED] = {"programs", 0711, false, true},
};

const char *pxi_cache_name (pxi_cache_kind kind)
{
    return KINDS[kind].name;
}

/* ---- roots ------------------------------------------------------------------------------------ */

static bool join (const char *parent, const char *rest, char path[PATH_MAX])
{
    return parent && parent[0] == '/' &&
           pxi_format (path, PATH_MAX, "%s%s", parent, rest) < PATH_MAX;
}

static bool name_root (int index, char root[PATH_MAX])
{
    static const char *const variables[N_NAMED] = {"CACHE_DIRECTORY", "XDG_CACHE_HOME", "HOME"};
    static const char *const below[N_NAMED] = {"", "/peerexec", "/.cache/peerexec"};
    return join (getenv (variables[index]), below[index], root);
}

static bool name_temporary (int index, char path[PATH_MAX])
{
    const char *const parents[N_TEMPORARY] = {getenv ("TMPDIR"), "/tmp", "/var/tmp", "/dev/shm"};
    char own[64];
    pxi_format (own, sizeof own, "/peerexec-%u", (unsigned)geteuid ());
    return join (parents[index], own, path);
}

bool pxi_cache_main_root (char root[PATH_MAX])
{
    for (int i = 0; i < N_NAMED; i++) {
        if (name_root (i, root))
            return true;
    }
    return false;
}

void pxi_cache_temporary_root (char root[PATH_MAX])
{
    if (!name_temporary (0, root))
        name_temporary (1, root);
}

void pxi_cache_root (const pxi_cache *cache, char root[PATH_MAX])
{
    const char *slash = strrchr (cache->folder, '/');
    pxi_format (root, PATH_MAX, "%.*s", slash ? (int)(slash - cache->folder) : 0, cache->folder);
}

/* ---- opening ---------------------------------------------------------------------------------- */

static bool is_own_directory (const struct stat *status)
{
    return S_ISDIR (status->st_mode) && status->st_uid == geteuid ();
}

/* Return true if this user can write there, and nobody else: the entries decide which code runs as this user. A
 * private directory that was created with the user's umask is made private. */
static bool is_safe (const char *path, mode_t mode)
{
    struct stat status;
    errno = EACCES;
    if (stat (path, &status) != 0 || !is_own_directory (&status))
        return false;
    if (status.st_mode & (S_IWGRP | S_IWOTH) && (mode != S_IRWXU || chmod (path, mode) != 0))
        return false;
    return access (path, R_OK | W_OK | X_OK) == 0;
}

static bool try_root (pxi_cache *cache, const char *root)
{
    const mode_t mode = KINDS[cache->kind].mode;
    errno = ENAMETOOLONG;
    if (pxi_format (cache->folder, PATH_MAX, "%s/%s", root, KINDS[cache->kind].name) <
            PATH_MAX - ENTRY_NAME_MAX &&
        (is_safe (cache->folder, mode) ||
         (pxi_folder_make (cache->folder, mode, ROOT_MODE) && is_safe (cache->folder, mode))))
        return true;
    cache->folder[0] = '\0';
    return false;
}

/* Anybody can create a name in a temporary directory, so the root must be this user's, too. */
static bool try_temporary (pxi_cache *cache, const char *root)
{
    struct stat status;
    if (!pxi_folder_make (root, ROOT_MODE, ROOT_MODE) || lstat (root, &status) != 0)
        return false;
    errno = EACCES;
    return is_own_directory (&status) && try_root (cache, root);
}

static bool is_local_and_executable (const char *root)
{
    char parent[PATH_MAX];
    struct statvfs disk;
    pxi_format (parent, sizeof parent, "%.*s", (int)(strrchr (root, '/') - root), root);
    return statvfs (parent, &disk) == 0 && !(disk.f_flag & ST_NOEXEC) &&
           !pxi_disk_is_networked (parent);
}

static bool try_local (pxi_cache *cache)
{
    char root[PATH_MAX];
    if (!KINDS[cache->kind].is_local || name_root (0, root) || !pxi_cache_main_root (root) ||
        !pxi_disk_is_networked (root))
        return false;
    for (int i = 0; i < N_ON_DISK; i++) {
        if (name_temporary (i, root) && is_local_and_executable (root) &&
            try_temporary (cache, root))
            return true;
    }
    return false;
}

px_err pxi_cache_open (pxi_cache *cache, pxi_cache_kind kind, char *why)
{
    char root[PATH_MAX];
    cache->kind = kind;
    cache->folder[0] = '\0';
    if (try_local (cache))
        return PX_OK;
    for (int i = 0; i < N_NAMED; i++) {
        if (name_root (i, root) && try_root (cache, root))
            return PX_OK;
    }
    for (int i = 0; i < 2; i++) { /* $TMPDIR and /tmp */
        if (name_temporary (i, root) && try_temporary (cache, root))
            return PX_OK;
    }
    return pxi_fail (PX_ESYSTEM, why,
                     "cannot create a cache directory for %s: %s; make HOME or /tmp writable, or "
                     "set CACHE_DIRECTORY",
                     KINDS[kind].name, strerror (errno));
}

/* Other processes use the entries, too, so the absolute path is kept. */
px_err pxi_cache_open_in (pxi_cache *cache, const char *root, pxi_cache_kind kind, char *why)
{
    char current[PATH_MAX] = "", whole[2 * PATH_MAX];
    cache->kind = kind;
    cache->folder[0] = '\0';
    if (root[0] == '/' || getcwd (current, sizeof current)) {
        pxi_format (whole, sizeof whole, "%s%s%s", current, *current ? "/" : "", root);
        if (try_root (cache, whole))
            return PX_OK;
    }
    return pxi_fail (PX_ESYSTEM, why, "cannot create a cache directory for %s in %s: %s",
                     KINDS[kind].name, root, strerror (errno));
}

/* Only a write reveals a quota. */
bool pxi_cache_is_usable (const pxi_cache *cache)
{
    static const char block[4096];
    char probe[PATH_MAX];
    struct statvfs disk;
    if (statvfs (cache->folder, &disk) != 0 ||
        (KINDS[cache->kind].is_executed && disk.f_flag & ST_NOEXEC) ||
        (disk.f_blocks && (uint64_t)disk.f_bavail * disk.f_frsize < FREE_MIN) ||
        !join (cache->folder, "/.begun-XXXXXX", probe))
        return false;
    const int fd = pxi_standard_avoid (mkostemp (probe, O_CLOEXEC));
    const bool has_room = pxi_file_close (fd, fd >= 0 && pxi_file_write (fd, block, sizeof block));
    if (fd >= 0)
        unlink (probe);
    return has_room;
}

bool pxi_cache_open_spare (pxi_cache *cache, pxi_cache_kind kind)
{
    char root[PATH_MAX];
    cache->kind = kind;
    for (int i = 0; i < N_TEMPORARY; i++) {
        if (name_temporary (i, root) && try_temporary (cache, root) && pxi_cache_is_usable (cache))
            return true;
    }
    cache->folder[0] = '\0';
    return false;
}

/* ---- listing ---------------------------------------------------------------------------------- */

typedef struct listing {
    char (*roots)[PATH_MAX];
    struct stat seen[PXI_CACHE_ROOTS_MAX];
    size_t n;
} listing;

_Static_assert(N_NAMED + N_TEMPORARY <= PXI_CACHE_ROOTS_MAX, "every candidate fits");

static void add_root (listing *to, const char *path, bool is_temporary)
{
    struct stat *status = &to->seen[to->n];
    if (is_temporary ? lstat (path, status) != 0 || !is_own_directory (status)
                     : stat (path, status) != 0 || !S_ISDIR (status->st_mode))
        return;
    for (size_t i = 0; i < to->n; i++) {
        if (to->seen[i].st_dev == status->st_dev && to->seen[i].st_ino == status->st_ino)
            return;
    }
    strcpy (to->roots[to->n++], path);
}

size_t pxi_cache_list_roots (char roots[PXI_CACHE_ROOTS_MAX][PATH_MAX])
{
    char path[PATH_MAX];
    listing all = {.roots = roots};
    for (int i = 0; i < N_NAMED; i++) {
        if (name_root (i, path))
            add_root (&all, path, false);
    }
    for (int i = 0; i < N_TEMPORARY; i++) {
        if (name_temporary (i, path))
            add_root (&all, path, true);
    }
    return all.n;
}
