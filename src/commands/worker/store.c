/* The store is a directory in the executor's TMPDIR, which is emptied after each job. The page cache keeps it in
 * memory as far as there is room.
 *
 * New pages cost more than copying into old ones. So the last file that was dropped stays as SPARE, and a worker
 * overwrites it if it can get an exclusive lock. Every mapping of a value holds a shared lock, the peer's too. */
#include "commands/worker/store.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/module.h>

#include "base/child.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/worker/setup.h"

#define SPARE "spare"

enum { SPARE_SIZE_MAX = 256 << 20 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects `directory` */
static int directory;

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
    if (!of->plan->is_driven || !px_task_publish)
        return 0;
    pthread_mutex_lock (&lock);
    /* An executor that is reused has emptied its TMPDIR after the last job. */
    if (directory && fstat (directory, &status) == 0 && !status.st_nlink) {
        close (directory);
        directory = 0;
    }
    int fd = directory = directory ? directory : open_directory (of);
    pthread_mutex_unlock (&lock);
    return fd;
}

/* A value gets its name when it is complete. */
static px_err fetch_into (px_task *task, int store, const px_data *value)
{
    static atomic_uint n_begun;
    char name[DRIVEN_NAME_SIZE], part[64];
    if (faccessat (store, driven_name (value->id, name), F_OK, 0) == 0)
        return PX_OK;
    pxi_format (part, sizeof part, "%s-%d-%u", name, (int)getpid (), n_begun++);
    int fd = openat (store, part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0)
        return px_task_fail (task, "cannot create a file for it: %s", strerror (errno));
    px_err err = px_data_write (task, value, 1, fd);
    if ((close (fd) != 0 || err != PX_OK || renameat (store, part, store, name) != 0) &&
        err == PX_OK)
        err = px_task_fail (task, "cannot write it: %s", strerror (errno));
    if (err != PX_OK)
        unlinkat (store, part, 0);
    return err;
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

/* The root of a job at the submitter. */
static px_err fetch (px_task *task, const void *input, size_t input_size)
{
    const px_data *value = input;
    const char *path = (const char *)(value + 1);
    if (input_size <= sizeof *value || path[input_size - sizeof *value - 1])
        return px_task_fail (task, "want a px_data and a path");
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
        if (value.size > SPARE_SIZE_MAX || renameat (of->store, name, of->store, SPARE) != 0)
            unlinkat (of->store, name, 0);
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
