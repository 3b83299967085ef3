#include "commands/worker/mounts.h"

#include <fcntl.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/disk.h"
#include "base/file.h"
#include "base/print.h"

/* ---- pairs of devices ------------------------------------------------------------------------- */

/* `own` NULL = any device of this host. */
static bool is_known (mounts *of, const uint64_t *own, uint64_t submitters)
{
    bool is_found = false;
    pthread_mutex_lock (&of->lock);
    for (size_t i = 0; i < of->n && !is_found; i++)
        is_found = of->devices[i].submitters == submitters && (!own || of->devices[i].own == *own);
    pthread_mutex_unlock (&of->lock);
    return is_found;
}

static void add_pair (mounts *to, uint64_t own, uint64_t submitters)
{
    if (is_known (to, &own, submitters))
        return;
    pthread_mutex_lock (&to->lock);
    if (to->n < MOUNTS_MAX) {
        to->devices[to->n].own = own;
        to->devices[to->n++].submitters = submitters;
    }
    pthread_mutex_unlock (&to->lock);
}

/* Local disks that were cloned from one image have equal inode numbers and times, too. */
static bool is_same_inode (mounts *of, const char *path, const file_state *own,
                           const file_state *state)
{
    if (!own->mode || own->inode != state->inode || ((own->mode ^ state->mode) & S_IFMT))
        return false;
    if (is_known (of, &own->device, state->device))
        return true;
    const bool is_shared = (of->is_same_kernel && own->device == state->device) ||
                           (own->ctime_ns == state->ctime_ns && pxi_disk_is_networked (path));
    if (is_shared)
        add_pair (of, own->device, state->device);
    return is_shared;
}

bool mounts_has_device (mounts *of, uint64_t device)
{
    return is_known (of, NULL, device);
}

/* ---- files and directories -------------------------------------------------------------------- */

/* NFS caches attributes, but revalidates them in open (). */
bool mounts_has_directory (mounts *of, const char *path, const file_state *state)
{
    struct stat status;
    file_state own = file_state_at (path);
    if (own.inode != state->inode || is_same_inode (of, path, &own, state))
        return own.mode && own.inode == state->inode;
    int fd = open (path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    own = fd >= 0 && fstat (fd, &status) == 0 ? file_state_of (&status) : (file_state){0};
    pxi_descriptor_close (fd);
    return is_same_inode (of, path, &own, state);
}

bool mounts_has_file (mounts *of, const char *path, const file_state *own, const file_state *state)
{
    return own->size == state->size && own->mtime_ns == state->mtime_ns &&
           own->ctime_ns == state->ctime_ns && is_same_inode (of, path, own, state);
}

bool mounts_have_all (mounts *of, record_reader reply, record *unshared)
{
    while (record_next (&reply, unshared)) {
        const char *required = unshared->bytes;
        if (unshared->kind != RECORD_FILE)
            continue;
        if (!unshared->size)
            mounts_has_directory (of, unshared->path, &unshared->state);
        else if (required[unshared->size - 1] ||
                 !mounts_has_directory (of, required, &unshared->state))
            return false;
    }
    return true;
}

/* ---- marks ------------------------------------------------------------------------------------ */

bool mounts_look (const command_place *place, file_state seen[MOUNT_PLACES])
{
    char parent[PATH_MAX + 4];
    pxi_format (parent, sizeof parent, "%s/..", place->home);
    seen[MOUNT_HOME] = file_state_at (place->user_home);
    seen[MOUNT_PARENT] = file_state_at (parent);
    seen[MOUNT_START] = file_state_at (place->home);
    return seen[MOUNT_START].inode == place->from.inode ||
           (seen[MOUNT_HOME].mode && seen[MOUNT_HOME].inode == place->from.home_inode);
}

static uint64_t read_secret (const char *path)
{
    uint64_t secret = 0;
    int fd = open (path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    const bool is_whole = pxi_file_read (fd, &secret, sizeof secret) == sizeof secret;
    pxi_descriptor_close (fd);
    return is_whole ? secret : 0;
}

void mounts_learn (mounts *to, const command_place *place, const file_state seen[MOUNT_PLACES],
                   record_reader reply)
{
    place_host here;
    record told;
    place_host_read (&here);
    to->is_same_kernel =
        *here.boot && !strncmp (here.boot, place->from.host.boot, sizeof here.boot);
    for (record_reader from = reply; record_next (&from, &told);) {
        const file_state own =
            told.kind == RECORD_MARK ? file_state_at (told.path) : (file_state){0};
        if (!own.mode || told.flags >= MOUNT_PLACES || own.device != seen[told.flags].device)
            continue;
        add_pair (to, own.device, told.state.device);
        to->has_home |= told.flags == MOUNT_HOME;
        if (!to->proof && here.user == place->from.host.user)
            to->proof = read_secret (told.path);
    }
    to->has_start = seen[MOUNT_START].inode == place->from.inode && place->home[1] &&
                    mounts_have_all (to, reply, &told);
}
