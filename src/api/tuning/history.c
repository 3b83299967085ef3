/* No lock is ever waited for. On a file system without locks, a run that is recorded first still invalidates the runs
 * beside it, by the modification time. */
#include "api/tuning/history.h"

#include <fcntl.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/tuning/walk.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "base/print.h"
#include "base/text.h"

enum { FORMAT = 2, FILE_SIZE_MAX = 1 << 20 };
#define HEAD_FORM "{s:i, s:s, s:I, s:o, s:o}"
#define RUN_FORM "{s:I, s:I, s:o}"

static const char *const PHASES[PXI_STEPS_PHASES] = {"search", "confirm", "watch", "recheck"};

static struct timespec changed_at (int fd)
{
    struct stat status;
    return fstat (fd, &status) == 0 ? status.st_mtim : (struct timespec){0};
}

bool pxi_history_open (pxi_history *history, const char *profile_path)
{
    pxi_format (history->path, sizeof history->path, "%s.runs", profile_path);
    history->fd = open (history->path, O_RDWR | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0644);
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

/* ---- reading ---------------------------------------------------------------------------------- */

static bool read_setting (const pxi_history *history, const pxi_steps *steps, const json_t *numbers,
                          pxi_step_setting *setting)
{
    *setting = (pxi_step_setting){{0}};
    for (uint32_t i = 0; i < steps->n_points; i++) {
        const json_t *number = json_object_get (numbers, history->names[i]);
        const json_int_t value = number ? json_integer_value (number) : steps->high;
        if (value < 0 || (number && !json_is_integer (number)))
            return false;
        setting->values[i] = value < steps->high ? (uint32_t)value : steps->high;
    }
    return true;
}

static bool read_head (const pxi_history *history, json_t *line, pxi_steps *steps)
{
    int format;
    const char *phase;
    json_int_t round;
    json_t *saved, *other;
    if (json_unpack (line, HEAD_FORM, "format", &format, "phase", &phase, "round", &round, "saved",
                     &saved, "other", &other) != 0 ||
        format != FORMAT || round < 0 || round > UINT32_MAX)
        return false;
    steps->round = (uint32_t)round;
    while (steps->phase < PXI_STEPS_PHASES && strcmp (phase, PHASES[steps->phase]) != 0)
        steps->phase++;
    return steps->phase < PXI_STEPS_PHASES && read_setting (history, steps, saved, &steps->saved) &&
           read_setting (history, steps, other, &steps->other);
}

static bool read_run (const pxi_history *history, json_t *line, pxi_steps *steps)
{
    json_int_t elapsed_ns, n_subtasks;
    json_t *numbers;
    if (json_unpack (line, RUN_FORM, "elapsed_ns", &elapsed_ns, "subtasks", &n_subtasks, "numbers",
                     &numbers) != 0 ||
        elapsed_ns <= 0 || n_subtasks <= 0 || steps->n_runs == PXI_STEPS_RUNS_MAX)
        return false;
    pxi_step_run *run = &steps->runs[steps->n_runs++];
    *run = (pxi_step_run){.elapsed_ns = (uint64_t)elapsed_ns, .n_subtasks = (uint64_t)n_subtasks};
    return read_setting (history, steps, numbers, &run->setting);
}

static px_err read_lines (const pxi_history *history, char *text, pxi_steps *steps,
                          json_int_t *format, char *why)
{
    px_err err = PX_OK;
    unsigned number = 0;
    for (char *line; err == PX_OK && (line = strsep (&text, "\n"));) {
        json_t *value = json_loads (line, 0, NULL);
        if (++number == 1)
            *format = json_integer_value (json_object_get (value, "format"));
        if (*format > FORMAT)
            err = pxi_fail (PX_EVERSION, why,
                            "line 1: this file was written by a later release of peerexec");
        else if (*line && !(number == 1 ? *format == 1 || read_head (history, value, steps)
                                        : read_run (history, value, steps)))
            err = pxi_fail (PX_ECONFIG, why, "line %u: not a valid self-tuning record", number);
        json_decref (value);
    }
    return err;
}

static bool has_run (const pxi_steps *steps, const pxi_step_setting *setting)
{
    for (uint32_t i = 0; i < steps->n_runs; i++) {
        if (pxi_walk_is_same (&steps->runs[i].setting, setting))
            return true;
    }
    return false;
}

/* Format 1 does not name the profile's setting, but has saved only settings that were run. */
px_err pxi_history_read (const pxi_history *history, pxi_steps *steps, char *why)
{
    const pxi_step_setting saved = steps->saved;
    pxi_text text = {0};
    json_int_t format = 0;
    pxi_steps_restart (steps);
    px_err err = pxi_text_read (history->path, FILE_SIZE_MAX, &text, why);
    if (err == PX_OK)
        err = read_lines (history, text.bytes, steps, &format, why);
    pxi_text_free (&text);
    const bool belongs =
        format == 1 ? has_run (steps, &saved) : pxi_walk_is_same (&steps->saved, &saved);
    steps->saved = saved;
    if (err != PX_OK || !belongs || !pxi_steps_are_valid (steps))
        pxi_steps_restart (steps);
    return err;
}

/* ---- writing ---------------------------------------------------------------------------------- */

bool pxi_history_claim (pxi_history *history)
{
    if (!history->is_alone || pxi_file_lock (history->fd, LOCK_EX | LOCK_NB) == PXI_LOCK_BUSY)
        return false;
    const struct timespec now = changed_at (history->fd);
    return now.tv_sec == history->changed.tv_sec && now.tv_nsec == history->changed.tv_nsec;
}

static json_t *json_setting (const pxi_history *history, const pxi_steps *steps,
                             const pxi_step_setting *setting)
{
    json_t *numbers = json_object ();
    for (uint32_t i = 0; i < steps->n_points; i++) {
        if (setting->values[i] < steps->high)
            json_object_set_new (numbers, history->names[i], json_integer (setting->values[i]));
    }
    return numbers;
}

/* Takes the value. */
static bool print_line (pxi_printer *to, json_t *value)
{
    char *line = value ? json_dumps (value, JSON_COMPACT) : NULL;
    const bool has_line = line != NULL;
    if (has_line)
        pxi_print (to, "%s\n", line);
    free (line);
    json_decref (value);
    return has_line;
}

/* The file is overwritten in place, because it carries the lock. If a run is killed in between, the search starts again
 * from the profile. */
bool pxi_history_write (const pxi_history *history, const pxi_steps *steps)
{
    char *text = malloc (FILE_SIZE_MAX);
    if (!text)
        return false;
    pxi_printer to = {text, FILE_SIZE_MAX, 0};
    bool is_printed =
        print_line (&to, json_pack (HEAD_FORM, "format", FORMAT, "phase", PHASES[steps->phase],
                                    "round", (json_int_t)steps->round, "saved",
                                    json_setting (history, steps, &steps->saved), "other",
                                    json_setting (history, steps, &steps->other)));
    for (uint32_t i = 0; is_printed && i < steps->n_runs; i++) {
        const pxi_step_run *run = &steps->runs[i];
        is_printed =
            print_line (&to, json_pack (RUN_FORM, "elapsed_ns", (json_int_t)run->elapsed_ns,
                                        "subtasks", (json_int_t)run->n_subtasks, "numbers",
                                        json_setting (history, steps, &run->setting)));
    }
    errno = ENOMEM;
    const bool is_written = is_printed && to.needed < FILE_SIZE_MAX &&
                            lseek (history->fd, 0, SEEK_SET) == 0 &&
                            pxi_file_write (history->fd, text, to.needed) &&
                            ftruncate (history->fd, (off_t)to.needed) == 0;
    free (text);
    return is_written;
}
