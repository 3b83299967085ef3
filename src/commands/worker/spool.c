/* The folder has links to the files of the peer, which keeps each one as long as it is open here. */
#include "commands/worker/spool.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/list.h"
#include "base/print.h"

#define UNUSED_NS UINT64_C (10000000000)

typedef struct held {
    pxi_list in_all;
    px_file file;
    int fd;
    uint64_t used_ns;
    char link[];
} held;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static pxi_list all = {&all, &all};

static bool is_users (const work *of, bool is_like_here)
{
    return is_like_here || !*of->place.home;
}

void spool_folder (const work *of, bool is_like_here, char folder[PATH_MAX])
{
    const char *within = getenv ("TMPDIR");
    if (is_users (of, is_like_here))
        pxi_format (folder, PATH_MAX, "%s", of->place.spool);
    else
        pxi_format (folder, PATH_MAX, "%s/spool-%llx", within && *within ? within : "/tmp",
                    (unsigned long long)of->plan->nonce);
}

/* Return true if the link leads to this file. Files that no task has named for a while go; a program that still runs
 * keeps its link, as the peer may keep the file. */
static bool is_held (const char *link, const px_file *file)
{
    bool is_found = false;
    uint64_t now_ns = pxi_clock_ns ();
    pthread_mutex_lock (&lock);
    PXI_LIST_EACH_OF_SAFE (held, at, in_all, &all) {
        bool is_named = !strcmp (at->link, link),
             is_same = is_named && !memcmp (&at->file, file, sizeof *file);
        at->used_ns = is_same ? now_ns : at->used_ns;
        is_found |= is_same;
        if (is_same || (!is_named && now_ns - at->used_ns < UNUSED_NS))
            continue;
        pxi_list_remove (&at->in_all);
        pxi_descriptor_close (at->fd);
        free (at);
    }
    pthread_mutex_unlock (&lock);
    return is_found;
}

/* Another slot may be doing the same. */
static px_err hold (px_task *task, const char *link, const px_file *file)
{
    char path[PX_FILE_PATH_SIZE], beside[PATH_MAX];
    held *made = malloc (sizeof *made + strlen (link) + 1);
    px_err err = made ? px_task_fetch (task, file, &made->fd, path) : PX_ENOMEM;
    pxi_format (beside, sizeof beside, "%s~%d", link, (int)gettid ());
    if (err == PX_OK && (symlink (path, beside) != 0 || rename (beside, link) != 0)) {
        pxi_descriptor_close (made->fd);
        err = px_task_cannot (task, "no link can be made for --spool: %s", strerror (errno));
    }
    if (err != PX_OK) {
        free (made);
        return err;
    }
    made->file = *file;
    made->used_ns = pxi_clock_ns ();
    strcpy (made->link, link);
    pthread_mutex_lock (&lock);
    pxi_list_add_last (&all, &made->in_all);
    pthread_mutex_unlock (&lock);
    return PX_OK;
}

px_err spool_fetch (const work *of, const char *files, size_t size)
{
    char folder[PATH_MAX], link[PATH_MAX];
    archive_entry entry;
    px_file file;
    px_err err = PX_OK;
    if (!size || is_users (of, of->result.is_like_here))
        return PX_OK;
    spool_folder (of, false, folder);
    for (const char *end = files + size; err == PX_OK && archive_next (&files, end, &entry);) {
        if (entry.size != sizeof file || strchr (entry.path, '/'))
            return px_task_fail (of->task, "want a name and a px_file");
        memcpy (&file, entry.bytes, sizeof file);
        pxi_format (link, sizeof link, "%s/%s", folder, entry.path);
        if (is_held (link, &file))
            continue;
        mkdir (folder, S_IRWXU);
        err = hold (of->task, link, &file);
    }
    return err;
}
