/* Names of data in the inputs of subtasks, and results that stay. The core places such subtasks, and each one runs as a
 * run of its own, also on this host. So only the root of a run is given data, or has a result that stays. */
#include "exec/data.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "exec/task.h"

/* ---- names ----------------------------------------------------------------------------------- */

static bool is_valid (const px_data *data)
{
    return data->mark == PXI_DATA_MARK && pxi_data_is_within_result (data);
}

px_err pxi_data_check (px_task *task, const px_data *data, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (data && is_valid (&data[i]))
            continue;
        px_task_fail_at (task, "", 0,
                         "data reference %zu of %zu is empty, or its range is outside the result "
                         "that it refers to",
                         i, n);
        return PX_EINVAL;
    }
    return PX_OK;
}

bool pxi_data_set_input (pxi_item *item, const px_data *data, size_t n, const void *input,
                         size_t size)
{
    if (!n)
        return pxi_item_set_input (item, input, size);
    item->input_bytes = pxi_bytes_new (n * sizeof *data + size);
    px_data *names = pxi_bytes_data (item->input_bytes);
    if (!names)
        return false;
    memcpy (names, data, n * sizeof *data);
    if (size)
        memcpy (names + n, input, size);
    item->input = names + n;
    item->input_size = size;
    return true;
}

const px_data *px_task_data_given (px_task *task, size_t *n)
{
    *n = task->item->owner ? 0 : pxi_item_n_data (task->item);
    return *n ? pxi_item_data (task->item) : NULL;
}

/* ---- results --------------------------------------------------------------------------------- */

static px_err fail_file (px_task *task, const char *path, const char *why)
{
    px_task_fail_at (task, "", 0, "%s: %s", path, why);
    return PX_ESYSTEM;
}

static px_err read_result (px_task *task, const char *path, int fd, size_t size)
{
    void *room;
    px_err err = px_task_result (task, size, &room);
    if (err != PX_OK)
        return err;
    ssize_t n = pxi_file_read_at (fd, room, size, 0);
    return n == (ssize_t)size
               ? PX_OK
               : fail_file (task, path,
                            n < 0 ? strerror (errno) : "it was truncated while it was being read");
}

/* The agent maps a file that stays, so nobody may be able to shorten it. */
static px_err take_file (px_task *task, const char *path, int fd, bool *stays)
{
    struct stat status;
    if (fstat (fd, &status) != 0)
        return fail_file (task, path, strerror (errno));
    if (!S_ISREG (status.st_mode))
        return fail_file (task, path, "not a regular file");
    *stays = !task->item->owner && task->fiber->run->stays &&
             (uint64_t)status.st_size > task->fiber->pool->config.result_size_max;
    if (*stays && status.st_nlink > 1)
        return fail_file (task, path,
                          "the file cannot be used as a result, because it could be changed "
                          "through its other hard links: use a copy of it");
    px_err err = read_result (task, path, fd, *stays ? 0 : (size_t)status.st_size);
    return err == PX_OK && unlink (path) != 0 ? fail_file (task, path, strerror (errno)) : err;
}

px_err px_task_result_file (px_task *task, const char *path)
{
    bool stays = false;
    if (!task || !path)
        return PX_EINVAL;
    int fd = pxi_standard_avoid (open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOFOLLOW));
    if (fd < 0)
        return fail_file (task, path, errno == ELOOP ? "not a regular file" : strerror (errno));
    px_err err = take_file (task, path, fd, &stays);
    if (err != PX_OK || !stays) {
        close (fd);
        return err;
    }
    pxi_pool_run *run = task->fiber->run;
    if (run->result_fd)
        close (run->result_fd);
    run->result_fd = fd;
    return PX_OK;
}

/* The checksum is made here, as it would keep the agent's loop for long. */
void pxi_data_finish (const pxi_item *root, pxi_note_finished *finished)
{
    pxi_pool_run *run = root->run;
    if (root->code != PX_OK)
        return;
    if (!run->result_fd || root->result_size) {
        finished->sum = pxi_checksum (
            root->result ? pxi_bytes_data (root->result) : root->inline_result, root->result_size);
        return;
    }
    finished->sum = pxi_checksum_file (run->result_fd);
    finished->fd = run->result_fd;
    run->result_fd = 0;
}
