/* A directory gets its name when it is complete. It is not synced, so its files are compared with those in the
 * bundle before a process first uses it.
 *
 * Each process that uses a folder has a shared lock on it, which the executors inherit. Only who has the folder alone
 * removes it.
 *
 * The user of tasks may not be allowed to reach the folder by its path, and then uses the descriptor. */
#include "module/files.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/child.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "base/number.h"
#include "module/bundle.h"

enum { FOLDER_MODE = 0755, FILE_MODE = 0444, PROGRAM_MODE = 0555, TRIES = 5, CHUNK_SIZE = 16384 };

/* ---- an open folder --------------------------------------------------------------------------- */

static int open_folder (const char *path)
{
    int fd = pxi_child_fd (open (path, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (fd >= 0)
        /* some file systems have no locks: there a folder may go while it is used */
        pxi_file_lock (fd, LOCK_SH);
    return fd;
}

static char *join (const char *folder, const char *name)
{
    char *path;
    return asprintf (&path, "%s/%s", folder, name) < 0 ? NULL : path;
}

static bool add (pxi_files *files, const char *folder, const char *name)
{
    char **paths = realloc (files->paths, (files->n + 1) * sizeof *paths);
    if (!paths)
        return false;
    files->paths = paths;
    paths[files->n] = join (folder, name);
    return paths[files->n] && ++files->n;
}

/* All paths have the same folder. */
static int by_name (const void *a, const void *b)
{
    const char *const *paths[] = {a, b};
    return strcmp (*paths[0], *paths[1]);
}

static bool list (pxi_files *files, const char *folder, const char *program)
{
    DIR *all = opendir (folder);
    bool listed = all != NULL;
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        const char *name = entry->d_name;
        if (listed && strcmp (name, ".") != 0 && strcmp (name, "..") != 0 &&
            strcmp (name, program) != 0)
            listed = add (files, folder, name);
    }
    if (files->n)
        qsort (files->paths, files->n, sizeof *files->paths, by_name);
    return listed;
}

/* Programs that tasks start inherit the descriptor if it is needed to reach the files. */
static void name_folder (int fd, char folder[PATH_MAX])
{
    char link[32];
    snprintf (link, sizeof link, "/proc/self/fd/%d", fd);
    if (realpath (link, folder) && access (folder, R_OK | X_OK) == 0)
        return;
    strcpy (folder, link);
    fcntl (fd, F_SETFD, 0);
}

/* Takes the descriptor. */
static pxi_files *files_new (int fd, const char *program)
{
    char folder[PATH_MAX];
    pxi_files *files = fd >= 0 ? calloc (1, sizeof *files) : NULL;
    if (!files) {
        pxi_descriptor_close (fd);
        return NULL; /* errno is that of the first failure */
    }
    name_folder (fd, folder);
    pthread_mutex_init (&files->lock, NULL);
    files->fd = fd;
    files->name_at = strlen (folder) + 1;
    files->program = join (folder, program);
    if (!files->program || !list (files, folder, program))
        pxi_files_free (&files);
    return files;
}

pxi_files *pxi_files_open (const char *program)
{
    const char *slash = strrchr (program, '/');
    char *folder = slash ? strndup (program, (size_t)(slash - program)) : NULL;
    pxi_files *files = folder ? files_new (open_folder (folder), slash + 1) : NULL;
    free (folder);
    return files;
}

void pxi_files_free (pxi_files **files_p)
{
    pxi_files *files = *files_p;
    if (!files)
        return;
    *files_p = NULL;
    close (files->fd);
    for (uint32_t i = 0; i < files->n; i++)
        free (files->paths[i]);
    pthread_mutex_destroy (&files->lock);
    free (files->paths);
    free (files->bundle);
    free (files->program);
    free (files);
}

const char *pxi_files_find (const pxi_files *files, const char *name)
{
    for (uint32_t i = 0; files && i < files->n; i++) {
        if (strcmp (files->paths[i] + files->name_at, name) == 0)
            return files->paths[i];
    }
    return NULL;
}

static bool add_digest (pxi_digesting *all, const char *path, const char *name)
{
    struct stat status;
    pxi_digest digest;
    int fd = open (path, O_RDONLY | O_CLOEXEC);
    bool is_read =
        fd >= 0 && fstat (fd, &status) == 0 && pxi_digest_open_file (fd, &digest) == PX_OK;
    pxi_descriptor_close (fd);
    if (!is_read)
        return false;
    const uint8_t is_program = (status.st_mode & S_IXUSR) != 0;
    pxi_digesting_add (all, name, strlen (name) + 1);
    pxi_digesting_add (all, &is_program, sizeof is_program);
    pxi_digesting_add (all, digest.bytes, sizeof digest.bytes);
    return true;
}

static bool digest_all (pxi_files *files)
{
    pxi_digesting *all = pxi_digesting_new ();
    bool is_read = all != NULL;
    for (uint32_t i = 0; i < files->n && is_read; i++)
        is_read = add_digest (all, files->paths[i], files->paths[i] + files->name_at);
    pxi_digesting_end (&all, &files->digest);
    return is_read;
}

bool pxi_files_digest (pxi_files *files, pxi_digest *digest)
{
    pthread_mutex_lock (&files->lock);
    files->has_digest = files->has_digest || digest_all (files);
    bool is_known = files->has_digest;
    *digest = files->digest;
    pthread_mutex_unlock (&files->lock);
    return is_known;
}

/* ---- unpacking -------------------------------------------------------------------------------- */

static bool is_unpacked (const pxi_bundle *bundle, uint32_t index)
{
    return !bundle->files[index].is_build || index == pxi_bundle_choose (bundle);
}

static bool is_whole (const pxi_bundle *bundle, int folder)
{
    bool is_there = folder >= 0;
    for (uint32_t i = 0; i < bundle->n && is_there; i++) {
        struct stat status;
        if (is_unpacked (bundle, i))
            is_there = fstatat (folder, bundle->files[i].name, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
                       S_ISREG (status.st_mode) &&
                       (uint64_t)status.st_size == bundle->files[i].size;
    }
    return is_there;
}

static bool has_bytes_of (const pxi_bundle *bundle, const pxi_bundled *file, int fd)
{
    char wanted[CHUNK_SIZE], found[CHUNK_SIZE];
    for (uint64_t at = 0; at < file->size; at += CHUNK_SIZE) {
        const size_t size = pxi_min (file->size - at, CHUNK_SIZE);
        if (!pxi_elf_read (&bundle->bytes, file->offset + at, wanted, size) ||
            pxi_file_read (fd, found, size) != (ssize_t)size || memcmp (wanted, found, size) != 0)
            return false;
    }
    return true;
}

/* Remove the files that differ from those in the bundle. XFS keeps the size of a file whose data is lost. */
static void remove_damaged (const pxi_bundle *bundle, int directory)
{
    for (uint32_t i = 0; directory >= 0 && i < bundle->n; i++) {
        const pxi_bundled *file = &bundle->files[i];
        const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
        const int fd = is_unpacked (bundle, i) ? openat (directory, file->name, flags) : -1;
        if (fd >= 0 && !has_bytes_of (bundle, file, fd))
            unlinkat (directory, file->name, 0);
        pxi_descriptor_close (fd);
    }
}

static bool unpack_file (const pxi_bundle *bundle, uint32_t index, int folder)
{
    const pxi_bundled *file = &bundle->files[index];
    int fd = openat (folder, file->name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC,
                     S_IRUSR | S_IWUSR);
    if (fd < 0)
        return false;
    bool written =
        pxi_file_copy (bundle->bytes.fd, (off_t)file->offset, (off_t)file->size, fd) &&
        fchmod (fd, file->is_build || file->is_executable ? PROGRAM_MODE : FILE_MODE) == 0;
    return close (fd) == 0 && written;
}

static void remove_folder (const char *path, int fd)
{
    DIR *all = opendir (path);
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));)
        unlinkat (fd, entry->d_name, 0);
    rmdir (path);
}

/* Another process may have been faster: then its folder is used. */
static bool unpack (const pxi_bundle *bundle, const char *path, const char *folder)
{
    char begun[PATH_MAX];
    snprintf (begun, sizeof begun, "%s.XXXXXX", path);
    int fd = mkdtemp (begun) ? open_folder (begun) : -1;
    bool written = fd >= 0 && fchmod (fd, FOLDER_MODE) == 0;
    for (uint32_t i = 0; i < bundle->n && written; i++)
        written = !is_unpacked (bundle, i) || unpack_file (bundle, i, fd);
    bool is_done =
        written && (rename (begun, folder) == 0 || errno == ENOTEMPTY || errno == EEXIST);
    int error = errno;
    if (fd >= 0) {
        remove_folder (begun, fd); /* it is gone if it has its name */
        close (fd);
    }
    errno = error;
    return is_done;
}

/* Another process may remove a folder between two steps of ours. */
static int open_unpacked (const pxi_bundle *bundle, const char *path, bool verifies)
{
    char folder[PATH_MAX];
    snprintf (folder, sizeof folder, "%.*s.files", PATH_MAX - 10, path);
    for (int i = 0; i < TRIES; i++) {
        int fd = open_folder (folder);
        if (verifies && i == 0)
            remove_damaged (bundle, fd);
        if (is_whole (bundle, fd))
            return fd;
        pxi_descriptor_close (fd);
        pxi_files_remove (path);
        if (!unpack (bundle, path, folder) && errno != ENOENT)
            return -1;
    }
    errno = EBUSY;
    return -1;
}

static px_err open_bundle (const char *path, bool verifies, pxi_files **files_p, char *why)
{
    pxi_bundle bundle;
    px_err err = pxi_bundle_open (path, &bundle);
    if (err == PX_ENOMEM)
        return pxi_fail (err, why, "%s", px_err_text (err));
    if (err != PX_OK)
        return pxi_fail (err, why,
                         "the program and its files were damaged in transfer, or come from a newer "
                         "release of peerexec: try again, or upgrade this host");
    pxi_files *files = files_new (open_unpacked (&bundle, path, verifies), bundle.files[0].name);
    if (files && !(files->bundle = strdup (path)))
        pxi_files_free (&files);
    if (files)
        *files_p = files;
    else
        err = pxi_fail (errno == ENOMEM ? PX_ENOMEM : PX_ESYSTEM, why,
                        "cannot unpack the files of a program next to %s: %s", path,
                        strerror (errno));
    pxi_bundle_close (&bundle);
    return err;
}

px_err pxi_files_unpack (const char *path, pxi_files **files_p, char *why)
{
    return open_bundle (path, true, files_p, why);
}

px_err pxi_files_reopen (const char *path, pxi_files **files_p, char *why)
{
    return open_bundle (path, false, files_p, why);
}

/* ---- removing --------------------------------------------------------------------------------- */

static bool remove_unused (const char *folder)
{
    int fd = open (folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return true;
    bool is_used = pxi_file_lock (fd, LOCK_EX | LOCK_NB) == PXI_LOCK_BUSY;
    if (!is_used)
        remove_folder (folder, fd);
    close (fd);
    return !is_used;
}

/* Also what was begun by processes that have ended. */
bool pxi_files_remove (const char *path)
{
    const char *slash = strrchr (path, '/'), *name = slash ? slash + 1 : path;
    char begins[PATH_MAX], folder[PATH_MAX];
    bool is_free = true;
    snprintf (begins, sizeof begins, "%s.", name);
    snprintf (folder, sizeof folder, "%.*s", (int)(name - path), path);
    DIR *all = opendir (slash ? folder : ".");
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        char found[PATH_MAX];
        if (strncmp (entry->d_name, begins, strlen (begins)) != 0)
            continue;
        snprintf (found, sizeof found, "%.*s%s", (int)(name - path), path, entry->d_name);
        is_free &= remove_unused (found);
    }
    return is_free;
}
