/* File locks of remote commands. Each lock owner of a command has an open file description here, so this host's kernel
 * decides between all remote commands and all local processes. No call waits: the worker asks again. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/disk.h"
#include "base/file.h"
#include "commands/files/leases/state.h"
#include "commands/host/locks.h"

static locked_file *files_of (const lease *of)
{
    return (void *)of->files.bytes;
}

static lock_holder *holders_of (const lease *of)
{
    return (void *)of->holders.bytes;
}

static size_t n_holders_of (const lease *of)
{
    return of->holders.size / sizeof (lock_holder);
}

static bool is_same_file (const file_state *one, const file_state *other)
{
    return one->device == other->device && one->inode == other->inode;
}

/* ---- descriptors ------------------------------------------------------------------------------ */

/* A child process that is just being forked has the descriptor, too, so closing it is not enough. */
static void remove_holder (leases *all, lease *of, lock_holder *removed)
{
    pxi_file_lock (removed->fd, LOCK_UN);
    fcntl (removed->fd, F_OFD_SETLK, &(struct flock){.l_type = F_UNLCK});
    pxi_descriptor_close (removed->fd);
    all->n_fds--;
    of->holders.size -= sizeof *removed;
    *removed = holders_of (of)[n_holders_of (of)];
}

const char *locks_drop (leases *all, lease *of)
{
    const char *path = n_holders_of (of) ? files_of (of)[holders_of (of)->file].path : NULL;
    while (n_holders_of (of))
        remove_holder (all, of, holders_of (of));
    return path;
}

/* Open a file for locking. NULL with ENOENT: it is missing, and with ESTALE: another file has its name.
 *
 * A program cannot be started while it is open for writing, so a local flock () gets a read-only descriptor. NFS turns
 * flock () into a lock of fcntl (), whose exclusive form needs a writable one. */
static lock_holder *add_holder (leases *all, lease *of, cursor *at, size_t index, uint64_t owner)
{
    locked_file *file = &files_of (of)[index];
    struct stat status;
    if (!leases_have_room (all))
        return errno = EMFILE, NULL;
    int fd = file->is_whole && !pxi_disk_is_networked (file->path)
                 ? -1
                 : cursor_open (at, file->path, O_RDWR, 0);
    fd = fd < 0 ? cursor_open (at, file->path, O_RDONLY, 0) : fd;
    if (fd < 0)
        return NULL;
    const file_state now = fstat (fd, &status) == 0 ? file_state_of (&status) : (file_state){0};
    bool is_right = file->state.inode ? is_same_file (&file->state, &now) : S_ISREG (now.mode);
    if (is_right)
        text_add (&of->holders, (const char *)&(lock_holder){index, owner, fd},
                  sizeof (lock_holder));
    if (!is_right || of->holders.failed) {
        pxi_descriptor_close (fd);
        return errno = is_right ? ENOMEM : ESTALE, NULL;
    }
    all->n_fds++;
    file->state = now;
    return &holders_of (of)[n_holders_of (of) - 1];
}

/* Return the index of a locked file. SIZE_MAX: out of memory. A file that was missing at its first lock keeps its
 * entry once it is published, since two entries would block each other at the commit. */
static size_t find_file (lease *of, const record *request, bool is_whole)
{
    size_t n = of->files.size / sizeof (locked_file);
    for (size_t i = 0; i < n; i++) {
        locked_file *at = &files_of (of)[i];
        if (at->is_whole != is_whole || strcmp (at->path, request->path) != 0)
            continue;
        if (!at->state.inode)
            at->state = request->state;
        if (!request->state.inode || is_same_file (&at->state, &request->state))
            return i;
    }
    const locked_file made = {
        .path = strdup (request->path), .state = request->state, .is_whole = is_whole};
    if (made.path)
        text_add (&of->files, (const char *)&made, sizeof made);
    if (made.path && !of->files.failed)
        return n;
    free (made.path);
    return SIZE_MAX;
}

static lock_holder *find_holder (const lease *of, size_t file, uint64_t owner)
{
    for (size_t i = 0; i < n_holders_of (of); i++) {
        if (holders_of (of)[i].file == file && holders_of (of)[i].owner == owner)
            return &holders_of (of)[i];
    }
    return NULL;
}

/* ---- requests --------------------------------------------------------------------------------- */

static lock_outcome apply (int fd, lock_request *asked)
{
    int error = lock_request_apply (fd, asked);
    if (error)
        return error == EAGAIN || error == EACCES ? LOCK_IS_BUSY : LOCK_IS_IMPOSSIBLE;
    return asked->is_test && asked->type != F_UNLCK ? LOCK_IS_BUSY : LOCK_IS_GRANTED;
}

/* Return true if a busy lock may be one that a local run would not meet: that of another attempt of the same command,
 * or of a commit. A program that gives up at a busy lock must not see it. */
static bool is_artificial (const leases *all, const lease *of, const file_state *file)
{
    return PXI_LIST_FIND (const lease, at, in_all, &all->all,
                          at != of && (at->serial == of->serial || at->is_settled) &&
                              leases_hold (at, file)) != NULL;
}

static lock_outcome acquire (leases *all, lease *of, const lease_client *by, facts *with,
                             size_t index, lock_request *asked)
{
    locked_file *file = &files_of (of)[index];
    const fact now = facts_state (with, file->path);
    if (!now.state.mode || !(now.flags & FILE_READS))
        return file->state.inode || (now.flags & FILE_IS_HIDDEN) || now.state.mode
                   ? LOCK_IS_STALE
                   : LOCK_IS_GRANTED;
    if (!S_ISREG (now.state.mode) && !S_ISDIR (now.state.mode))
        return LOCK_IS_STALE;
    if (by->is_ahead)
        return LOCK_IS_GRANTED; /* it must not delay the commands before it; its commit locks */
    if (by->has_claimant)
        return LOCK_IS_DELAYED;
    lock_holder *own = find_holder (of, index, asked->owner), *made = NULL;
    if (!own && !(own = made = add_holder (all, of, &with->at, index, asked->owner)))
        return errno == ENOENT || errno == ESTALE ? LOCK_IS_STALE : LOCK_IS_IMPOSSIBLE;
    lock_outcome outcome = apply (own->fd, asked);
    if (made && (outcome || asked->is_test))
        remove_holder (all, of, made);
    return outcome == LOCK_IS_BUSY && is_artificial (all, of, &file->state) ? LOCK_IS_DELAYED
                                                                            : outcome;
}

static void unlock (leases *all, lease *of, size_t index, lock_request *asked)
{
    lock_holder *own = find_holder (of, index, asked->owner);
    if (own && (asked->is_whole || (!asked->start && !asked->length)))
        remove_holder (all, of, own);
    else if (own)
        apply (own->fd, asked);
}

void locks_serve (leases *all, lease *of, const lease_client *by, facts *with,
                  const record *request)
{
    lock_request asked;
    memcpy (&asked, request->bytes, sizeof asked);
    if (request->flags & LOCK_ABANDONS) {
        locks_drop (all, of);
        for (size_t i = 0; i < of->files.size / sizeof (locked_file); i++)
            files_of (of)[i].was_granted = false;
        return;
    }
    size_t index = find_file (of, request, asked.is_whole);
    with->to->failed |= index == SIZE_MAX;
    if (index == SIZE_MAX || of->lost)
        return;
    if (asked.type == F_UNLCK || (request->flags & LOCK_RELEASES)) {
        lock_holder *own = find_holder (of, index, asked.owner);
        if (asked.type == F_UNLCK)
            unlock (all, of, index, &asked);
        else if (own)
            apply (own->fd, &asked);
        return;
    }
    locked_file *file = &files_of (of)[index];
    lock_outcome outcome = acquire (all, of, by, with, index, &asked);
    if (outcome == LOCK_IS_GRANTED && !asked.is_test) {
        file->was_granted = true;
        file->is_exclusive |= asked.type == F_WRLCK;
    }
    record_add (with->to, &(record){.kind = RECORD_LOCK,
                                    .offset = outcome,
                                    .path = request->path,
                                    .bytes = &asked,
                                    .size = sizeof asked});
}

/* ---- commits ---------------------------------------------------------------------------------- */

/* NFS has only one kind of lock. If the command has used both on a file, two descriptors would block each other for
 * ever, so one takes both. Return that of the other kind, or -1. */
static int share_with_twin (const lease *of, const locked_file *file, lock_request *whole)
{
    for (size_t i = 0; i < n_holders_of (of); i++) {
        const locked_file *twin = &files_of (of)[holders_of (of)[i].file];
        if (twin->is_whole != file->is_whole && is_same_file (&twin->state, &file->state) &&
            pxi_disk_is_networked (file->path)) {
            whole->type = twin->is_exclusive ? F_WRLCK : whole->type;
            return holders_of (of)[i].fd;
        }
    }
    return -1;
}

/* A descriptor that still has a lock is reused, so that no other process gets in between. A file that cannot be opened
 * is left to the commit. */
static bool retake (leases *all, lease *of, cursor *at, size_t index)
{
    const locked_file *file = &files_of (of)[index];
    int fd = -1;
    for (size_t i = n_holders_of (of); i--;) {
        lock_holder *one = &holders_of (of)[i];
        if (one->file == index && fd >= 0)
            remove_holder (all, of, one);
        else if (one->file == index)
            fd = one->fd;
    }
    lock_request whole = {.type = file->is_exclusive ? F_WRLCK : F_RDLCK,
                          .is_whole = file->is_whole};
    fd = fd < 0 && file->was_granted ? share_with_twin (of, file, &whole) : fd;
    const lock_holder *made =
        fd < 0 && file->was_granted ? add_holder (all, of, at, index, 0) : NULL;
    return (fd < 0 && !made) || apply (made ? made->fd : fd, &whole) == LOCK_IS_GRANTED;
}

bool locks_retake (leases *all, lease *of)
{
    cursor at = {0};
    bool has_all = true;
    for (size_t i = 0; has_all && i < of->files.size / sizeof (locked_file); i++)
        has_all = retake (all, of, &at, i);
    cursor_close (&at);
    if (!has_all)
        locks_drop (all, of);
    return has_all;
}
