/* Tasks that get large files, and deliver them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/branch.h>
#include <peerexec/file.h>
#include <peerexec/module.h>

#include "../../lib/unwatched.h"

enum { CHUNK = 1 << 16 };

/* Write the bytes of one file to another, each of them changed. */
static px_err change (int from, FILE *to)
{
    unsigned char chunk[CHUNK];
    ssize_t n;
    while ((n = read (from, chunk, sizeof chunk)) > 0) {
        for (ssize_t i = 0; i < n; i++)
            chunk[i] ^= 0xff;
        if (fwrite (chunk, 1, (size_t)n, to) != (size_t)n)
            return PX_ESYSTEM;
    }
    return n == 0 && fflush (to) == 0 ? PX_OK : PX_ESYSTEM;
}

static px_err deliver (px_task *task, int from)
{
    char path[] = "/tmp/parcel-XXXXXX";
    px_file file;
    int fd = mkstemp (path);
    FILE *to = fd >= 0 ? fdopen (fd, "w") : NULL;
    px_err err = to ? change (from, to) : PX_ESYSTEM;
    if (err == PX_OK)
        err = px_task_deliver (task, path, &file);
    if (to)
        fclose (to);
    unlink (path);
    return err == PX_OK ? px_task_return (task, &file, sizeof file) : err;
}

/* Get the file that the input names, and deliver it with all bits changed. */
static px_err mirror (px_task *task, const void *input, size_t input_size)
{
    px_file file;
    char path[PX_FILE_PATH_SIZE];
    int fd;
    if (input_size != sizeof file)
        return PX_EINVAL;
    memcpy (&file, input, sizeof file);
    px_err err = px_task_fetch (task, &file, &fd, path);
    if (err != PX_OK)
        return err;
    err = access (path, R_OK) == 0 ? deliver (task, fd) : PX_ESYSTEM;
    close (fd);
    return err;
}
PX_TASK (mirror)

static px_err mirror_shared (px_task *task, const void *input, size_t input_size)
{
    return mirror (task, input, input_size);
}
PX_TASK_SHARED (mirror_shared)

/* The same for one file, by a subtask whose result is shared. */
static px_err mirror_one (px_task *task, const void *input, size_t input_size)
{
    px_file file;
    px_err err =
        px_map (task, "parcels.one", mirror_shared, input, sizeof file, 1, &file, sizeof file);
    return err == PX_OK ? px_task_return (task, &file, sizeof file) : err;
}
PX_TASK (mirror_one)

/* The same for each file, by subtasks. The result has the files in their order. */
static px_err mirror_all (px_task *task, const void *input, size_t input_size)
{
    px_file *files;
    size_t n = input_size / sizeof *files;
    px_err err = px_task_result (task, n * sizeof *files, (void **)&files);
    return err == PX_OK
               ? px_map (task, "parcels.all", mirror, input, sizeof *files, n, files, sizeof *files)
               : err;
}
PX_TASK (mirror_all)
