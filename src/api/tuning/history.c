/* No lock is ever waited for. On a file system without locks, a run that is recorded first still invalidates the runs
 * beside it, by the modification time. */
#include "api/tuning/history.h"

#include <fcntl.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "base/print.h"
#include "base/text.h"

enum { FORMAT = 1, FILE_SIZE_MAX = 1 << 20 };
#define RUN_FORM "{s:I, s:I, s:o}"

static struct timespec changed_at (int fd)
{
    struct stat status;
    return fstat (fd, &status) == 0 ? status.st_mtim : (struct timespec){0};
}

bool pxi_history_open (pxi_history *history, const char *profile_path)
{
    pxi_format (history->path, sizeof history->path, "%s.runs", profile_path);
    history->fd = open (history->path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC | O_NONBLOCK, 0644);
    if (history->fd < 0)
        return false;
    history->is_alone = pxi_file_lock (history->fd, LOCK_EX | LOCK_NB) != PXI_LOCK_BUSY;
    history->changed = changed_at (history->fd);
    pxi_file_lock (history->fd, LOCK_SH | LOCK_NB);
    if (!history->is_alone)
        futimens (history->fd, NULL);
    return true;
}

void pxi_history_close (pxi_history *history)
{
    history->fd = pxi_descriptor_close (history->fd);
}

static bool read_run (const pxi_history *history, json_t *line, pxi_steps *steps)
{
    json_int_t elapsed_ns, n_subtasks;
    json_t *numbers;
    if (json_unpack (line, RUN_FORM, "elapsed_ns", &elapsed_ns, "subtasks", &n_subtasks, "numbers",
                     &numbers) != 0 ||
        elapsed_ns <= 0 || n_subtasks <= 0 || steps->n_runs == PXI_STEPS_RUNS_MAX)
        return false;
    pxi_step_run run = {.elapsed_ns = (uint64_t)elapsed_ns, .n_subtasks = (uint64_t)n_subtasks};
    for (uint32_t i = 0; i < steps->n_points; i++) {
        const json_t *number = json_object_get (numbers, history->names[i]);
        const json_int_t value = number ? json_integer_value (number) : steps->high;
        if (value < 0 || (number && !json_is_integer (number)))
            return false;
        run.setting.values[i] = value < steps->high ? (uint32_t)value : steps->high;
    }
    steps->runs[steps->n_runs++] = run;
    return true;
}

static px_err read_lines (const pxi_history *history, char *text, pxi_steps *steps, char *why)
{
    px_err err = PX_OK;
    unsigned number = 0;
    for (char *line; err == PX_OK && (line = strsep (&text, "\n"));) {
        json_t *value = json_loads (line, 0, NULL);
        const json_int_t format = json_integer_value (json_object_get (value, "format"));
        if (++number == 1 && format > FORMAT)
            err = pxi_fail (PX_EVERSION, why, "line 1: a later release has written this file");
        else if (*line && (number == 1 ? format != FORMAT : !read_run (history, value, steps)))
            err = pxi_fail (PX_ECONFIG, why, "line %u: not a record of self-tuning", number);
        json_decref (value);
    }
    return err;
}

px_err pxi_history_read (const pxi_history *history, pxi_steps *steps, char *why)
{
    pxi_text text = {0};
    steps->n_runs = 0;
    px_err err = pxi_text_read (history->path, FILE_SIZE_MAX, &text, why);
    if (err == PX_OK)
        err = read_lines (history, text.bytes, steps, why);
    pxi_text_free (&text);
    return err;
}

bool pxi_history_claim (pxi_history *history)
{
    if (!history->is_alone || pxi_file_lock (history->fd, LOCK_EX | LOCK_NB) == PXI_LOCK_BUSY)
        return false;
    const struct timespec now = changed_at (history->fd);
    return now.tv_sec == history->changed.tv_sec && now.tv_nsec == history->changed.tv_nsec;
}

bool pxi_history_append (const pxi_history *history, const pxi_steps *steps)
{
    const pxi_step_run *run = &steps->runs[steps->n_runs - 1];
    json_t *numbers = json_object ();
    for (uint32_t i = 0; i < steps->n_points; i++) {
        if (run->setting.values[i] < steps->high)
            json_object_set_new (numbers, history->names[i], json_integer (run->setting.values[i]));
    }
    json_t *value = json_pack (RUN_FORM, "elapsed_ns", (json_int_t)run->elapsed_ns, "subtasks",
                               (json_int_t)run->n_subtasks, "numbers", numbers);
    char text[8192];
    const bool is_first = steps->n_runs == 1;
    size_t size =
        is_first ? (size_t)pxi_format (text, sizeof text, "{\"format\":%d}\n", FORMAT) : 0;
    const size_t added =
        value ? json_dumpb (value, text + size, sizeof text - size, JSON_COMPACT) : 0;
    json_decref (value);
    size += added;
    errno = ENOMEM;
    if (!added || size >= sizeof text || (is_first && ftruncate (history->fd, 0) != 0))
        return false;
    text[size++] = '\n';
    return pxi_file_write (history->fd, text, size);
}
