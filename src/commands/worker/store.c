/* The store is a directory in the executor's TMPDIR, which is emptied after each job. The page cache keeps it in
 * memory as far as there is room.
 *
 * New pages cost more than copying into old ones. So the last value that was dropped stays as SPARE, and a worker
 * overwrites it if it can get an exclusive lock. Every mapping of a value holds a shared lock, the peer's too. In the
 * same way, each slot has a spare for the files that it fetches, and all slots have one for broadcast data. */
#include "commands/worker/store.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <peerexec/module.h>

#include "base/child.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/list.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/worker/setup.h"
#include "commands/worker/wait.h"

#define SPARE "spare"

enum {
    SPARE_SIZE_MAX = 256 << 20,
    FREE_MIN = 256 << 20,
    NAME_SIZE = 64,
    KEPT_MAX = 1024,
    ON_TRIAL_MAX = 32 << 20
};
#define KEPT_BYTES_MAX (UINT64_C (4) << 30)

/* A file that a task is fetching, or a file of --spool that tasks have named. */
typedef struct entry {
    pxi_list in_list;
    char name[NAME_SIZE];
    uint64_t size; /* 0 = it is not here */
    uint32_t n_users;
    bool is_reused;
} entry;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static pxi_list waiters = {&waiters, &waiters}; /* tasks that wait for the end of a fetch */
static int directory;
static pxi_list fetching = {&fetching, &fetching};
static pxi_list kept = {&kept, &kept}; /* the least recently used one first */
static uint64_t n_kept, kept_bytes;

static entry *find (pxi_list *in, const char *name)
{
    return PXI_LIST_FIND (entry, one, in_list, in, !strcmp (one->name, name));
}

/* Make a file the spare. On ext4, a rename that replaces another file would start writing this one to the disk. */
static void retire (int store, const char *name, uint64_t size, const char *spare)
{
    if (size <= SPARE_SIZE_MAX)
        unlinkat (store, spare, 0);
    if (size > SPARE_SIZE_MAX || renameat (store, name, store, spare) != 0)
        unlinkat (store, name, 0);
}

/* The lock is held. */
static void remove_entry (entry *removed, const char *spare)
{
    retire (directory, removed->name, removed->size, spare);
    pxi_list_remove (&removed->in_list);
    n_kept--;
    kept_bytes -= removed->size;
    free (removed);
}

/* Remove files that no task uses, until no more than so many bytes are left. Files that only one task has used may
 * never be needed again, so they get little room. The lock is held. */
static void evict (uint64_t bytes_max, const char *spare)
{
    uint64_t on_trial = 0;
    PXI_LIST_EACH_OF (entry, one, in_list, &kept)
        on_trial += one->n_users || one->is_reused ? 0 : one->size;
    PXI_LIST_EACH_OF_SAFE (entry, oldest, in_list, &kept) {
        const bool is_due = kept_bytes > bytes_max || n_kept >= KEPT_MAX;
        if (oldest->n_users || !(is_due || (!oldest->is_reused && on_trial > ON_TRIAL_MAX)))
            continue;
        on_trial -= oldest->is_reused ? 0 : oldest->size;
        remove_entry (oldest, spare);
    }
}

static int open_directory (const work *of)
{
    char path[PATH_MAX];
    const char *within = getenv ("TMPDIR");
    pxi_format (path, sizeof path, "%s/values-XXXXXX", within && *within ? within : "/tmp");
    const char *chosen = of->setup->is_own && *of->place.spool ? of->place.spool : mkdtemp (path);
    int fd = chosen ? pxi_child_fd (open (chosen, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) : -1;
    return fd > 0 ? fd : 0;
}

int store_open (const work *of)
{
    struct stat status;
    if (!of->plan->is_driven)
        return 0;
    pthread_mutex_lock (&lock);
    /* An executor that is reused has emptied its TMPDIR after the last job. */
    if (directory && fstat (directory, &status) == 0 && !status.st_nlink) {
        evict (0, SPARE);
        close (directory);
        directory = 0;
    }
    int fd = directory = directory ? directory : open_directory (of);
    pthread_mutex_unlock (&lock);
    return fd;
}

/* Open the spare under a new name if nothing maps it, or else a new file. `spare` may be NULL. */
static int open_part (int store, const char *spare, const char *part)
{
    int fd = spare && renameat (store, spare, store, part) == 0
                 ? openat (store, part, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
                 : -1;
    if (fd >= 0 && pxi_file_lock (fd, LOCK_EX | LOCK_NB) == PXI_LOCK_DONE)
        return fd;
    pxi_descriptor_close (fd);
    unlinkat (store, part, 0);
    return openat (store, part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
}

/* A file gets its name when it is complete. */
static px_err write_file (px_task *task, int store, const px_data *value, const char *name,
                          const char *spare)
{
    static atomic_uint n_begun;
    char part[NAME_SIZE];
    pxi_format (part, sizeof part, "part-%d-%u", (int)getpid (), n_begun++);
    int fd = open_part (store, spare, part);
    if (fd < 0)
        return px_task_fail (task, "cannot create a file for the fetched data: %s",
                             strerror (errno));
    px_err err = px_data_write (task, value, 1, fd);
    if ((!pxi_file_close (fd, err == PX_OK && ftruncate (fd, (off_t)value->size) == 0) ||
         renameat (store, part, store, name) != 0) &&
        err == PX_OK)
        err = px_task_fail (task, "cannot write the fetched data to a file: %s", strerror (errno));
    if (err != PX_OK)
        unlinkat (store, part, 0);
    return err;
}

/* If another task is fetching the same file, wait for that, so that it crosses the link once. */
static px_err fetch_as (px_task *task, int store, const px_data *value, const char *name,
                        const char *spare)
{
    entry own;
    pxi_format (own.name, sizeof own.name, "%s", name);
    pthread_mutex_lock (&lock);
    while (find (&fetching, name)) {
        if (!wait_on (&waiters, &lock, task, UINT64_MAX)) {
            pthread_mutex_unlock (&lock);
            return PX_ECANCELLED;
        }
    }
    pxi_list_add_last (&fetching, &own.in_list);
    pthread_mutex_unlock (&lock);
    px_err err = faccessat (store, name, F_OK, 0) == 0
                     ? PX_OK
                     : write_file (task, store, value, name, spare);
    pthread_mutex_lock (&lock);
    pxi_list_remove (&own.in_list);
    wait_notify (&waiters);
    pthread_mutex_unlock (&lock);
    return err;
}

static px_err fetch_into (px_task *task, int store, const px_data *value)
{
    char name[DRIVEN_NAME_SIZE];
    return fetch_as (task, store, value, driven_name (value->id, name), NULL);
}

void store_fetch (const work *of, const char *values, size_t n)
{
    px_data value;
    for (size_t i = 0; of->store && i < n; i++) {
        memcpy (&value, values + i * sizeof value, sizeof value);
        if (fetch_into (of->task, of->store, &value) != PX_OK)
            return;
    }
}

/* ---- files of --spool ------------------------------------------------------------------------- */

static void name_file (const work *of, const driven_file *file, char name[NAME_SIZE],
                       char spare[NAME_SIZE])
{
    pxi_format (name, NAME_SIZE, DRIVEN_FILE_PREFIX "%s", file->name);
    pxi_format (spare, NAME_SIZE, SPARE "-%u", file->is_reused ? 0 : of->result.slot);
}

/* Return the entry of a file, which is now the most recently used one. NULL = none. The lock is held. */
static entry *renew (const char *name, bool is_reused)
{
    entry *found = find (&kept, name);
    if (found) {
        pxi_list_remove (&found->in_list);
        pxi_list_add_last (&kept, &found->in_list);
        found->is_reused |= is_reused;
    }
    return found;
}

/* Reused files take at most a quarter of the room that there is, unless running tasks need more. */
static bool make_room (int store, uint64_t size, const char *spare)
{
    struct statvfs disk;
    uint64_t room = fstatvfs (store, &disk) == 0 ? disk.f_bavail * disk.f_frsize : 0;
    pthread_mutex_lock (&lock);
    room = pxi_above (room + kept_bytes, FREE_MIN);
    evict (pxi_above (pxi_min (room / 4, KEPT_BYTES_MAX), size), spare);
    bool fits = kept_bytes + size <= room;
    pthread_mutex_unlock (&lock);
    return fits;
}

/* Keep the file from being evicted, whether or not it is here yet. */
static void pin (const char *name, const driven_file *file)
{
    entry *found = renew (name, true);
    if (!found && (found = calloc (1, sizeof *found))) {
        pxi_format (found->name, sizeof found->name, "%s", name);
        found->is_reused = file->is_reused;
        n_kept++;
        pxi_list_add_last (&kept, &found->in_list);
    }
    if (found)
        found->n_users++;
}

/* Set the size of a file that is here, unless that is 0. Return whether the file is here. */
static bool note_size (const char *name, uint64_t size)
{
    pthread_mutex_lock (&lock);
    entry *found = find (&kept, name);
    if (found && !found->size)
        kept_bytes += found->size = size;
    const bool is_here = found && found->size;
    pthread_mutex_unlock (&lock);
    return is_here;
}

void store_fetch_files (const work *of, const char *files, size_t n)
{
    driven_file file;
    char name[NAME_SIZE], spare[NAME_SIZE];
    pthread_mutex_lock (&lock);
    for (size_t i = 0; of->store && i < n && driven_read_file (files, i, &file); i++) {
        name_file (of, &file, name, spare);
        pin (name, &file);
    }
    pthread_mutex_unlock (&lock);
    for (size_t i = 0; of->store && i < n && driven_read_file (files, i, &file); i++) {
        name_file (of, &file, name, spare);
        if (!file.data.size || note_size (name, 0) || !make_room (of->store, file.data.size, spare))
            continue;
        if (fetch_as (of->task, of->store, &file.data, name, spare) != PX_OK)
            return;
        note_size (name, file.data.size);
    }
}

void store_release_files (const work *of, const char *files, size_t n)
{
    driven_file file;
    char name[NAME_SIZE], spare[NAME_SIZE];
    pthread_mutex_lock (&lock);
    for (size_t i = 0; of->store && i < n && driven_read_file (files, i, &file); i++) {
        name_file (of, &file, name, spare);
        entry *found = renew (name, false);
        if (found && found->n_users)
            found->n_users--;
    }
    pthread_mutex_unlock (&lock);
}

void store_remove_files (const work *of, const char *files, size_t n)
{
    driven_file file;
    char name[NAME_SIZE], spare[NAME_SIZE];
    pthread_mutex_lock (&lock);
    for (size_t i = 0; of->store && i < n && driven_read_file (files, i, &file); i++) {
        name_file (of, &file, name, spare);
        entry *found = find (&kept, name);
        if (found && found->n_users)
            found->is_reused = false;
        else if (found)
            remove_entry (found, spare);
    }
    pthread_mutex_unlock (&lock);
}

/* ---- values ----------------------------------------------------------------------------------- */

/* The root of a job at the submitter. */
static px_err fetch (px_task *task, const void *input, size_t input_size)
{
    const px_data *value = input;
    const char *path = (const char *)(value + 1);
    if (input_size <= sizeof *value || path[input_size - sizeof *value - 1])
        return px_task_fail (
            task, "malformed request: expected a px_data and a path; please report this as a bug");
    int store = open (path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    px_err err = store < 0 ? px_task_fail (task, "%s: %s", path, strerror (errno))
                           : fetch_into (task, store, value);
    pxi_descriptor_close (store);
    return err;
}
PX_TASK (fetch)

void store_drop (const work *of, const char *values, size_t n)
{
    px_data value;
    char name[DRIVEN_NAME_SIZE];
    for (size_t i = 0; of->store && i < n; i++) {
        memcpy (&value, values + i * sizeof value, sizeof value);
        px_task_unpublish (of->task, &value);
        driven_name (value.id, name);
        retire (of->store, name, value.size, SPARE);
    }
}

void store_publish (const work *of, px_data *value)
{
    char written[DRIVEN_NAME_SIZE], name[DRIVEN_NAME_SIZE];
    *value = (px_data){.id = value->id};
    if (!of->store)
        return;
    int fd = openat (of->store, driven_name (value->id, written),
                     O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    bool is_published = fd >= 0 && pxi_file_lock (fd, LOCK_SH | LOCK_NB) != PXI_LOCK_BUSY &&
                        px_task_publish (of->task, fd, value) == PX_OK;
    pxi_descriptor_close (fd);
    if (is_published &&
        renameat (of->store, written, of->store, driven_name (value->id, name)) == 0)
        return;
    px_task_unpublish (of->task, value);
    unlinkat (of->store, written, 0);
    value->size = 0;
}
