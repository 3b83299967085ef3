/* Tasks may leave anything: folders that nobody may read, links that lead elsewhere. So each step begins at the
 * descriptor of a folder, no link is followed, and a folder is made accessible before it is opened. The depth is
 * limited by the number of descriptors that px_exec may have.
 *
 * A folder's name has a number for its host and a random one. Its owner holds a lock on a byte of the parent directory,
 * whose offset follows from the random number. The local kernel keeps such locks, also on NFS or Lustre, and they
 * outlast a task that removes the folder and makes it again. A folder of this host without a lock was left behind. */
#include "cli/scratch.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/prng.h"

#define FOLDER_STEM "peerexec-"
enum { TRIES_MAX = 100, PREFIX_SIZE = 32, NUMBER_DIGITS = 8 };

/* Hosts may share a TMPDIR, and do not see each other's locks. */
static void name_prefix (const char *stem, char prefix[PREFIX_SIZE])
{
    char host[HOST_NAME_MAX + 1] = "";
    uint64_t hash = 0;
    gethostname (host, sizeof host - 1);
    for (const char *at = host; *at; at++)
        hash = pxi_mix64 (hash + (unsigned char)*at);
    snprintf (prefix, PREFIX_SIZE, "%s%08" PRIx32, stem, (uint32_t)hash);
}

static struct flock byte_at (uint32_t number, short type)
{
    return (struct flock){.l_type = type, .l_start = number >> 1, .l_len = 1};
}

static bool make_folder (const char *path)
{
    return mkdir (path, S_IRWXU) == 0;
}

static bool make_file (const char *path)
{
    int fd = open (path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    pxi_descriptor_close (fd);
    return fd >= 0;
}

/* The lock comes first, so that no sweep finds the name without it. If there is no lock, the name is one that sweeps
 * leave alone. Return the descriptor with the lock; -1 = none. `path` becomes "" on failure. */
static int make_within (const char *within, const char *stem, bool (*make) (const char *path),
                        char path[PATH_MAX])
{
    char prefix[PREFIX_SIZE];
    int fd = open (within, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    name_prefix (stem, prefix);
    for (int i = 0; i < TRIES_MAX; i++) {
        uint32_t number = (uint32_t)pxi_mix64 (pxi_clock_ns () ^ (uint64_t)getpid () << 40);
        struct flock range = byte_at (number, F_RDLCK);
        bool is_locked = fd >= 0 && fcntl (fd, F_OFD_SETLK, &range) == 0;
        errno = ENAMETOOLONG;
        if (snprintf (path, PATH_MAX, "%s/%s%08" PRIx32, within, is_locked ? prefix : stem,
                      number) < PATH_MAX &&
            make (path))
            return fd;
        if (errno != EEXIST)
            break;
    }
    path[0] = 0;
    return pxi_descriptor_close (fd);
}

static const char *temporary (void)
{
    const char *within = getenv ("TMPDIR");
    return within && *within ? within : "/tmp";
}

int scratch_make (scratch *folder)
{
    int fd = make_within (temporary (), FOLDER_STEM, make_folder, folder->path);
    return folder->path[0] ? fd : make_within ("/tmp", FOLDER_STEM, make_folder, folder->path);
}

static DIR *open_folder (int parent, const char *name)
{
    fchmodat (parent, name, S_IRWXU, 0);
    int fd = openat (parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *folder = fd >= 0 ? fdopendir (fd) : NULL;
    if (fd >= 0 && !folder)
        close (fd);
    return folder;
}

static bool remove_folder (int parent, const char *name);

/* Return how many entries have gone. */
static size_t empty (int parent, const char *name)
{
    DIR *folder = open_folder (parent, name);
    size_t n = 0;
    if (!folder)
        return 0;
    for (const struct dirent *entry; (entry = readdir (folder));) {
        if (strcmp (entry->d_name, ".") && strcmp (entry->d_name, ".."))
            n += unlinkat (dirfd (folder), entry->d_name, 0) == 0 ||
                 remove_folder (dirfd (folder), entry->d_name);
    }
    closedir (folder);
    return n;
}

/* A folder that loses entries while it is read may not show all of them: it is read until it is empty. */
static bool remove_folder (int parent, const char *name)
{
    while (unlinkat (parent, name, AT_REMOVEDIR) != 0) {
        if (!empty (parent, name))
            return false;
    }
    return true;
}

/* A task may have removed the folder itself. */
void scratch_empty (const scratch *folder)
{
    if (!folder->path[0])
        return;
    while (empty (AT_FDCWD, folder->path))
        continue;
    mkdir (folder->path, S_IRWXU);
}

void scratch_remove (const scratch *folder)
{
    if (folder->path[0])
        remove_folder (AT_FDCWD, folder->path);
}

static bool is_left_behind (int parent, const char *name, const char *prefix, uid_t owner)
{
    struct stat status;
    if (strncmp (name, prefix, strlen (prefix)))
        return false;
    const char *digits = name + strlen (prefix);
    struct flock range = byte_at ((uint32_t)strtoul (digits, NULL, 16), F_WRLCK);
    return strlen (digits) == NUMBER_DIGITS &&
           fstatat (parent, name, &status, AT_SYMLINK_NOFOLLOW) == 0 && status.st_uid == owner &&
           fcntl (parent, F_OFD_GETLK, &range) == 0 && range.l_type == F_UNLCK;
}

void scratch_sweep_in (const char *within, const char *stem, const char *other_stem, uid_t owner)
{
    char prefix[PREFIX_SIZE], other[PREFIX_SIZE];
    name_prefix (stem, prefix);
    if (other_stem)
        name_prefix (other_stem, other);
    DIR *all = opendir (within);
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        if ((is_left_behind (dirfd (all), entry->d_name, prefix, owner) ||
             (other_stem && is_left_behind (dirfd (all), entry->d_name, other, owner))) &&
            unlinkat (dirfd (all), entry->d_name, 0) != 0)
            remove_folder (dirfd (all), entry->d_name);
    }
}

void scratch_sweep (uid_t owner)
{
    scratch_sweep_in (temporary (), FOLDER_STEM, NULL, owner);
    if (strcmp (temporary (), "/tmp"))
        scratch_sweep_in ("/tmp", FOLDER_STEM, NULL, owner);
}

int scratch_make_mark (const char *within, char path[PATH_MAX])
{
    scratch_sweep_in (within, SCRATCH_MARK_STEM, NULL, geteuid ());
    return make_within (within, SCRATCH_MARK_STEM, make_file, path);
}

int scratch_make_in (const char *within, const char *stem, scratch *directory)
{
    scratch_sweep_in (within, stem, NULL, geteuid ());
    return make_within (within, stem, make_folder, directory->path);
}
