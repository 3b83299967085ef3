#include "commands/protocol/outputs.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/publish.h>

#include "base/descriptor.h"
#include "base/file.h"

static_assert (OUTPUTS * OUTPUTS_INSIDE_MAX < COMMAND_RESULT_MAX,
               "a result has room for both outputs and the files");

px_err outputs_gather (outputs_set *of, px_task *task, uint64_t inside_max, command_result *result)
{
    for (int i = 0; i < OUTPUTS; i++) {
        char path[32];
        struct stat status;
        if (of->large[i].size)
            continue;
        of->sizes[i] = fstat (of->fds[i], &status) == 0 ? (uint64_t)status.st_size : 0;
        if (of->sizes[i] <= inside_max)
            continue;
        snprintf (path, sizeof path, "/proc/self/fd/%d", of->fds[i]);
        px_err err = px_task_deliver_unhashed ? px_task_deliver_unhashed (task, path, &of->large[i])
                                              : px_task_deliver (task, path, &of->large[i]);
        if (err != PX_OK)
            return err;
        of->sizes[i] = sizeof of->large[i];
        result->flags |= RESULT_LARGE_OUTPUT << i;
    }
    result->output_size = of->sizes[0];
    result->error_size = of->sizes[1];
    result->files_size = of->sizes[2];
    return PX_OK;
}

bool outputs_read (const outputs_set *from, char *to)
{
    for (int i = 0; i < OUTPUTS; to += from->sizes[i++]) {
        if (from->large[i].size)
            memcpy (to, &from->large[i], sizeof from->large[i]);
        else if (from->sizes[i] &&
                 pxi_file_read_at (from->fds[i], to, from->sizes[i], 0) != (ssize_t)from->sizes[i])
            return false;
    }
    return true;
}

bool outputs_next (const char *at, const char *end, command_result *read)
{
    size_t left = (size_t)(end - at);
    if (left < sizeof *read)
        return false;
    memcpy (read, at, sizeof *read);
    const uint64_t sizes[OUTPUTS] = {read->output_size, read->error_size, read->files_size};
    for (int i = 0; i < OUTPUTS; i++) {
        if (sizes[i] > left ||
            ((read->flags & RESULT_LARGE_OUTPUT << i) && sizes[i] != sizeof (px_file)))
            return false;
    }
    read->is_unstarted = at[offsetof (command_result, is_unstarted)] != 0;
    read->was_ended = at[offsetof (command_result, was_ended)] != 0;
    read->is_like_here = at[offsetof (command_result, is_like_here)] != 0;
    return command_result_size (read) <= left;
}

/* The file has a name only until it is open. */
int outputs_take (px_job *job, const px_file *file)
{
    char path[PATH_MAX];
    const char *within = getenv ("TMPDIR");
    snprintf (path, sizeof path, "%s/peer-run-XXXXXX", within && *within ? within : "/tmp");
    int made = mkostemp (path, O_CLOEXEC);
    if (made < 0)
        return -1;
    px_err err = px_job_take_file (job, file, path, NULL);
    errno = err == PX_ESYSTEM ? ENOSPC : ESTALE;
    int fd = err == PX_OK ? open (path, O_RDONLY | O_CLOEXEC) : -1, error = errno;
    unlink (path);
    close (made);
    errno = error;
    return fd;
}

static bool take_into (px_job *job, const px_file *file, char *to)
{
    int fd = outputs_take (job, file);
    bool is_read = fd >= 0 && pxi_file_read_at (fd, to, file->size, 0) == (ssize_t)file->size;
    pxi_descriptor_close (fd);
    return is_read;
}

command_result *outputs_receive (px_job *job, const command_result *told, const char *more)
{
    const uint64_t sizes[3] = {told->output_size, told->error_size,
                               told->files_size + told->note_size};
    px_file large[2] = {{.size = sizes[0]}, {.size = sizes[1]}};
    for (int i = 0; i < 2; i++) {
        if (told->flags & RESULT_LARGE_OUTPUT << i)
            memcpy (&large[i], more + (i ? sizes[0] : 0), sizeof large[i]);
    }
    errno = EFBIG;
    command_result *result =
        (large[0].size | large[1].size) <= SIZE_MAX / 4
            ? malloc (sizeof *result + large[0].size + large[1].size + sizes[2])
            : NULL;
    if (!result)
        return NULL;
    *result = *told;
    result->output_size = large[0].size;
    result->error_size = large[1].size;
    char *to = (char *)(result + 1);
    for (int i = 0; i < 3; more += sizes[i++]) {
        bool is_large = i < 2 && (told->flags & RESULT_LARGE_OUTPUT << i);
        if (is_large && !take_into (job, &large[i], to)) {
            free (result);
            return NULL;
        }
        if (!is_large)
            memcpy (to, more, sizes[i]);
        to += i < 2 ? large[i].size : 0;
    }
    return result;
}
