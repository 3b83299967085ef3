/* The cache has a folder for each unit, named by its key and its size. A job holds a shared lock on the folder while it
 * uses the unit. A job that fills or removes the folder holds the lock alone. */
#include "commands/worker/install.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/protocol/unit.h"
#include "commands/worker/setup.h"
#include "cli/scratch.h"
#include "store/cache.h"

#define CACHE_BYTES (UINT64_C (4) << 30) /* of units that no job uses */
#define NEW "new"                        /* has a unit until it is whole */
#define NO_LOCKS "its cache has no file locks: give peerd a local disk by XDG_CACHE_HOME"
enum { LOOK_MS = 20 /* between two looks at a unit that another job gets */, MIB_SHIFT = 20 };

struct installed {
    unit unit; /* its path is its own */
    char folder[PATH_MAX];
    int fd; /* of the folder, locked; -1 = the unit is not there yet */
};

/* ---- the cache -------------------------------------------------------------------------------- */

static void remove_all (const char *folder, const char *name)
{
    scratch removed = {""};
    pxi_format (removed.path, sizeof removed.path, "%s/%s", folder, name);
    scratch_remove (&removed);
}

/* Return the bytes of all units that no job uses, and open the one that was used first, locked. */
static uint64_t find_oldest (const pxi_cache *cache, char name[NAME_MAX + 1], int *oldest)
{
    uint64_t all = 0;
    time_t least = 0;
    DIR *folder = opendir (cache->folder);
    for (const struct dirent *next; (next = pxi_folder_next (&folder));) {
        struct stat status;
        const char *size = strchr (next->d_name, '-');
        int fd = openat (dirfd (folder), next->d_name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        bool is_unused = size && fd >= 0 &&
                         pxi_file_lock (fd, LOCK_EX | LOCK_NB) == PXI_LOCK_DONE &&
                         fstat (fd, &status) == 0;
        all += is_unused ? strtoull (size + 1, NULL, 10) : 0;
        if (!is_unused || (*oldest >= 0 && status.st_mtime >= least)) {
            pxi_descriptor_close (fd);
            continue;
        }
        pxi_descriptor_close (*oldest);
        *oldest = fd;
        least = status.st_mtime;
        strcpy (name, next->d_name);
    }
    return all;
}

/* A unit first loses its name, so that nobody finds a part of it. */
static void make_room (const pxi_cache *cache)
{
    for (bool is_full = true; is_full;) {
        char name[NAME_MAX + 1], path[PATH_MAX];
        int oldest = -1;
        is_full = find_oldest (cache, name, &oldest) > CACHE_BYTES;
        if (is_full) {
            renameat (oldest, UNIT_NAME, oldest, NEW);
            remove_all (cache->folder, name);
            pxi_format (path, sizeof path, "%s/%s", cache->folder, name);
            is_full = access (path, F_OK) != 0;
        }
        pxi_descriptor_close (oldest);
    }
}

static bool has_unit (int folder)
{
    return faccessat (folder, UNIT_NAME, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
}

/* Return the unit's folder with a shared lock if it has the unit, else with an exclusive one. -1: errno says why;
 * ENOLCK = the file system has no locks. */
static int lock_folder (const installed *wanted, px_task *task)
{
    while (!px_task_cancelled (task)) {
        struct stat status;
        if (mkdir (wanted->folder, S_IRWXU) != 0 && errno != EEXIST)
            return -1;
        int fd = open (wanted->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd < 0 && errno != ENOENT)
            return -1;
        bool is_whole = has_unit (fd);
        pxi_lock_result lock = fd < 0
                                   ? PXI_LOCK_BUSY /* another job has just removed it */
                                   : pxi_file_lock (fd, (is_whole ? LOCK_SH : LOCK_EX) | LOCK_NB);
        if (lock == PXI_LOCK_DONE && fstat (fd, &status) == 0 && status.st_nlink &&
            has_unit (fd) == is_whole)
            return fd;
        pxi_descriptor_close (fd);
        if (lock == PXI_LOCK_UNAVAILABLE) {
            rmdir (wanted->folder);
            return errno = ENOLCK, -1;
        }
        poll (NULL, 0, LOOK_MS);
    }
    errno = ECANCELED;
    return -1;
}

/* The unit gets its name when all of it is on the disk. False: errno says why. */
static bool unpack (const installed *wanted, int folder, int archive)
{
    remove_all (wanted->folder, NEW);
    int fresh =
        mkdirat (folder, NEW, S_IRWXU) == 0 ? openat (folder, NEW, O_RDONLY | O_CLOEXEC) : -1;
    bool is_whole = fresh >= 0 && unit_unpack (archive, fresh) && syncfs (fresh) == 0 &&
                    renameat (fresh, UNIT_NAME, folder, UNIT_NAME) == 0 &&
                    pxi_file_lock (folder, LOCK_SH) == PXI_LOCK_DONE;
    int error = errno;
    pxi_descriptor_close (fresh);
    remove_all (wanted->folder, NEW);
    errno = error;
    return is_whole;
}

/* ---- one unit --------------------------------------------------------------------------------- */

static install_answer cannot (const unit *lacking, const char *cause, char *why)
{
    pxi_format (why, PX_WHY_SIZE, COMMAND_LACKS "your %s: %s", lacking->path, cause);
    return INSTALL_CANNOT;
}

static install_answer fetch (installed *wanted, work *of, int folder, char *why)
{
    char large[80];
    const char *note = NULL, *fault = NULL;
    px_file file;
    int archive;
    pxi_format (large, sizeof large, "its %" PRIu64 " MiB are more than --software allows",
                (wanted->unit.size >> MIB_SHIFT) + 1);
    if (wanted->unit.size > of->plan->software_max)
        return cannot (&wanted->unit, large, why);
    if (of->plan->is_detached)
        return cannot (&wanted->unit, "no software travels with --detach", why);
    while ((note = work_note (of, (char[]){NOTE_UNIT, 0}, note)) &&
           !unit_read_note (note, &wanted->unit, &file, &fault))
        continue;
    if (!note) {
        text_push (&of->note, wanted->unit.key);
        return INSTALL_WANTS;
    }
    if (fault)
        return cannot (&wanted->unit, fault, why);
    px_err err = px_task_fetch (of->task, &file, &archive, NULL);
    if (err != PX_OK)
        return cannot (&wanted->unit, err == PX_ESYSTEM ? strerror (ENOSPC) : px_err_text (err),
                       why);
    bool is_whole = unpack (wanted, folder, archive);
    pxi_descriptor_close (archive);
    return is_whole ? INSTALL_DONE : cannot (&wanted->unit, strerror (errno), why);
}

static install_answer get (installed *wanted, work *of, char *why)
{
    char fault[PX_WHY_SIZE];
    pxi_cache cache;
    if (pxi_cache_open_folder (&cache, NULL, "software", fault) != PX_OK)
        return cannot (&wanted->unit, fault, why);
    pxi_format (wanted->folder, sizeof wanted->folder, "%s/%s-%" PRIu64, cache.folder,
                wanted->unit.key, wanted->unit.size);
    int folder = lock_folder (wanted, of->task);
    if (folder < 0)
        return cannot (&wanted->unit, errno == ENOLCK ? NO_LOCKS : strerror (errno), why);
    if (!has_unit (folder))
        make_room (&cache);
    install_answer answer = has_unit (folder) ? INSTALL_DONE : fetch (wanted, of, folder, why);
    if (answer == INSTALL_DONE) {
        futimens (folder, NULL);
        wanted->fd = folder;
    } else {
        remove_all (wanted->folder, "");
        close (folder);
    }
    return answer;
}

/* ---- all units -------------------------------------------------------------------------------- */

static bool is_here (const unit *wanted, const work *of)
{
    unit own;
    const char *boot = of->setup->host.boot;
    if (*boot && !strncmp (boot, of->place.from.host.boot, sizeof of->setup->host.boot) &&
        unit_identity (wanted->path) == wanted->identity)
        return true;
    return unit_look (wanted->path, &own) && !strcmp (own.key, wanted->key);
}

/* False: out of memory. */
static bool find_lacking (installation *in, const work *of)
{
    in->units = calloc (text_count (of->place.software) + 1, sizeof *in->units);
    for (const char *const *string = of->place.software; in->units && *string; string++) {
        installed *next = &in->units[in->n];
        next->fd = -1;
        if (!unit_read (*string, &next->unit) || is_here (&next->unit, of))
            continue;
        if (!(next->unit.path = strdup (next->unit.path)))
            return false;
        in->n++;
    }
    return in->units != NULL;
}

/* Units are sorted by their paths, so one that lies in another one comes later. */
static bool mount_all (const void *context)
{
    const installation *in = context;
    char source[PATH_MAX];
    bool is_whole = true;
    for (size_t i = 0; in && is_whole && i < in->n; i++) {
        pxi_format (source, sizeof source, "%s/" UNIT_NAME, in->units[i].folder);
        is_whole = view_mount (in->units[i].unit.path, source);
    }
    return is_whole;
}

/* `with` NULL: see whether this host allows views, before anything travels. */
static bool open_view (installation *in, const installation *with, char *why)
{
    char cause[LIMITS_WHY_SIZE];
    view_close (&in->view);
    int error = view_open (&in->view, mount_all, with);
    pxi_format (cause, sizeof cause, "no mount namespace for it: %s", strerror (error));
    if (error)
        cannot (&in->units[0].unit, cause, why);
    return !error;
}

static install_answer install (installation *in, work *of, char *why)
{
    install_answer answer = INSTALL_DONE;
    if (!in->units && !find_lacking (in, of)) {
        pxi_format (why, PX_WHY_SIZE, "%s", strerror (ENOMEM));
        return INSTALL_CANNOT;
    }
    if (!in->n)
        return INSTALL_DONE;
    if (!in->view.mounts && !open_view (in, NULL, why))
        return INSTALL_CANNOT;
    for (size_t i = 0; i < in->n && answer != INSTALL_CANNOT; i++) {
        install_answer next = in->units[i].fd < 0 ? get (&in->units[i], of, why) : INSTALL_DONE;
        answer = next > answer ? next : answer;
    }
    return answer == INSTALL_DONE && !open_view (in, in, why) ? INSTALL_CANNOT : answer;
}

install_answer install_all (installation *in, work *of, char why[PX_WHY_SIZE])
{
    if (!*of->place.software || of->result.is_like_here)
        return INSTALL_DONE;
    pthread_mutex_lock (&in->lock);
    install_answer answer = in->is_done ? INSTALL_DONE : install (in, of, why);
    in->is_done = answer == INSTALL_DONE;
    of->view = in->view;
    pthread_mutex_unlock (&in->lock);
    return answer;
}

void install_end (installation *of)
{
    view_close (&of->view);
    for (size_t i = 0; i < of->n; i++) {
        pxi_descriptor_close (of->units[i].fd);
        free ((void *)(uintptr_t)of->units[i].unit.path);
    }
    free (of->units);
    pthread_mutex_destroy (&of->lock);
}
