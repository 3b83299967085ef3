#include <inttypes.h>
#include <pthread.h>
#include <sys/statvfs.h>

#include "base/clock.h"
#include "base/prng.h"
#include "commands/files/commit/state.h"

/* ---- places ----------------------------------------------------------------------------------- */

static bool is_own_directory (const struct stat *status)
{
    errno = EACCES;
    return S_ISDIR (status->st_mode) && status->st_uid == geteuid ();
}

/* Recovery obeys a record, so no other user may be able to write one. */
bool redo_directory (int index, bool creates, char path[PATH_MAX])
{
    struct stat status;
    const char *state = getenv ("XDG_STATE_HOME"), *home = getenv ("HOME");
    if (index)
        pxi_format (path, PATH_MAX, "%s/tmp/" RULES_REDO "-%u", index == 1 ? "/var" : "",
                    (unsigned)geteuid ());
    else if (state && *state == '/')
        pxi_format (path, PATH_MAX, "%s/" RULES_REDO, state);
    else if (home && *home == '/' && stat (home, &status) == 0 && is_own_directory (&status))
        pxi_format (path, PATH_MAX, "%s/.local/state/" RULES_REDO, home);
    else
        return errno = ENOENT, false;
    return (lstat (path, &status) == 0 ||
            (creates && pxi_folder_make (path, S_IRWXU, S_IRWXU) && lstat (path, &status) == 0)) &&
           is_own_directory (&status) && !(status.st_mode & (S_IWGRP | S_IWOTH));
}

static void make_first_directory (void)
{
    char path[PATH_MAX];
    redo_directory (0, true, path);
}

void commit_prepare (void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once (&once, make_first_directory);
}

static redo_head identity;

static void read_identity (void)
{
    int fd = open ("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    memcpy (identity.magic, REDO_MAGIC, sizeof identity.magic);
    gethostname (identity.host, sizeof identity.host - 1);
    pxi_file_read (fd, identity.boot, sizeof identity.boot - 1);
    pxi_descriptor_close (fd);
}

void redo_identify (redo_head *head)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once (&once, read_identity);
    memcpy (head, &identity, offsetof (redo_head, flags));
}

bool redo_describe (const char *directory, redo_step *entry)
{
    struct stat status;
    struct statvfs disk;
    *entry = (redo_step){.kind = ENTRY_DIRECTORY};
    if (stat (directory, &status) != 0 || statvfs (directory, &disk) != 0)
        return errno == ENOENT || errno == ENOTDIR;
    entry->before.inode = status.st_ino;
    entry->offset = disk.f_fsid;
    return true;
}

/* A directory may be gone or unreadable, and some file systems cannot sync one. */
bool redo_sync_directory (const char *path)
{
    int fd = open (path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_synced = fd < 0 ? errno == ENOENT || errno == ENOTDIR || errno == EACCES
                            : fsync (fd) == 0 || errno == EINVAL;
    pxi_descriptor_close (fd);
    return is_synced;
}

/* A record that was removed before this lock belongs to nobody. */
static bool lock (int fd, int how, struct stat *status)
{
    return fd >= 0 && pxi_file_lock (fd, how) == PXI_LOCK_DONE && fstat (fd, status) == 0 &&
           (errno = EWOULDBLOCK, status->st_nlink);
}

/* ---- writing ---------------------------------------------------------------------------------- */

bool redo_begin (redo *made, const char *directory)
{
    redo_step first;
    if (*made->id)
        return true;
    if (!redo_describe (directory, &first))
        return false;
    redo_identify (&made->head);
    pxi_format (made->id, sizeof made->id, "%016" PRIx64,
                pxi_mix64 (pxi_clock_unix_ns ()) ^ pxi_mix64 ((uint64_t)getpid ()));
    redo_add (made, &first, directory, NULL);
    return true;
}

void redo_add (redo *to, const redo_step *entry, const char *path, const void *bytes)
{
    text_add (&to->entries, (const char *)entry, sizeof *entry);
    text_push (&to->entries, path);
    text_add (&to->entries, entry->n_bytes ? bytes : "", entry->n_bytes);
}

static bool write_entries (const redo *of, int fd, size_t from)
{
    return pxi_file_write_at (fd, of->entries.bytes + from, of->entries.size - from,
                              (off_t)(sizeof of->head + from));
}

/* Write the whole record to a new file. Recovery removes an empty record that it finds before it is locked. */
static bool move_to (redo *of, int index)
{
    char directory[PATH_MAX], path[PATH_MAX];
    struct stat status;
    int fd = -1;
    bool is_locked;
    if (!redo_directory (index, true, directory))
        return false;
    pxi_format (path, sizeof path, "%s/%s", directory, of->id);
    do {
        pxi_descriptor_close (fd);
        fd = open (path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    } while (!(is_locked = lock (fd, LOCK_EX, &status)) && fd >= 0 && errno == EWOULDBLOCK);
    if (!is_locked || !pxi_file_write_at (fd, &of->head, sizeof of->head, 0) ||
        !write_entries (of, fd, 0) || (*of->path && unlink (of->path) != 0)) {
        int error = errno;
        if (fd >= 0)
            unlink (path);
        pxi_descriptor_close (fd);
        return errno = error, false;
    }
    pxi_descriptor_close (*of->path ? of->fd : -1);
    of->fd = fd;
    strcpy (of->path, path);
    return true;
}

bool redo_save (redo *of)
{
    if (of->entries.failed)
        return errno = ENOMEM, false;
    errno = ENOSPC; /* if an earlier call has used up the directories */
    bool is_saved = *of->path && write_entries (of, of->fd, of->n_saved);
    while (!is_saved && of->i_directory < REDO_DIRECTORIES)
        is_saved = move_to (of, of->i_directory++);
    of->n_saved = is_saved ? of->entries.size : of->n_saved;
    return is_saved;
}

bool redo_mark (redo *of, bool syncs)
{
    if (!*of->path)
        return true;
    if ((of->head.flags & REDO_IS_COMMITTED) && !of->head.size) {
        of->head.size = of->n_saved;
        block_digest (of->entries.bytes, of->n_saved, of->head.digest);
    }
    return pxi_file_write_at (of->fd, &of->head, sizeof of->head, 0) &&
           (!syncs || fdatasync (of->fd) == 0);
}

/* ---- reading ---------------------------------------------------------------------------------- */

bool redo_load (redo *made, const char *path)
{
    struct stat status;
    pxi_format (made->path, sizeof made->path, "%s", path);
    pxi_format (made->id, sizeof made->id, "%s", strrchr (path, '/') + 1);
    made->fd = open (path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    if (!lock (made->fd, LOCK_EX | LOCK_NB, &status))
        return false;
    size_t size = pxi_above ((uint64_t)status.st_size, sizeof made->head);
    made->entries = (text){.bytes = calloc (1, size + 1), .size = size, .room = size + 1};
    made->n_saved = size;
    return made->entries.bytes && pxi_file_read (made->fd, &made->head, sizeof made->head) >= 0 &&
           pxi_file_read (made->fd, made->entries.bytes, size) >= 0;
}

bool redo_next (const redo *of, size_t *at, redo_step *entry, const char **path, const char **bytes)
{
    if (of->entries.size - *at <= sizeof *entry)
        return false;
    memcpy (entry, of->entries.bytes + *at, sizeof *entry);
    *path = of->entries.bytes + *at + sizeof *entry;
    *bytes = *path + strlen (*path) + 1;
    *at = (size_t)(*bytes - of->entries.bytes) + entry->n_bytes;
    bool has_two = entry->kind == STEP_LINK || entry->kind == STEP_RENAME;
    return *at <= of->entries.size && entry->kind < ENTRY_KINDS && record_path_is_valid (*path) &&
           (!has_two || (entry->n_bytes && record_path_is_valid (*bytes)));
}

bool redo_is_intact (const redo *of)
{
    uint8_t digest[BLOCK_DIGEST_SIZE];
    block_digest (of->entries.bytes, pxi_min (of->head.size, of->entries.size), digest);
    return !memcmp (digest, of->head.digest, sizeof digest);
}

void redo_close (redo *of)
{
    pxi_descriptor_close (*of->path ? of->fd : -1);
    free (of->entries.bytes);
}
