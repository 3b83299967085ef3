#include "common/printed.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "cli/output.h"
#include "wire/text.h"

struct printed_file {
    struct printed_file *next;
    int fd;
    char path[];
};

static void show (struct printed *printed, const px_output *output)
{
    size_t size;
    char *text = pxi_show (output, printed->program, &size);
    if (text && printed->progress)
        fputs ("\r\033[K", stderr);
    if (text && fwrite (text, 1, size, stderr) != size)
        printed->failed = true;
    free (text);
}

/* NULL: out of memory. Names come from other peers. */
static char *path_of (const struct printed *printed, const px_output *output)
{
    const char *peer = output->peer[0] ? output->peer : "unknown";
    char *path = NULL;
    if (asprintf (&path, "%s/%s%s%s.%s", printed->directory, output->task,
                  output->task[0] ? "@" : "", peer, output->stream == 2 ? "err" : "out") < 0)
        return NULL;
    for (char *at = path + strlen (printed->directory) + 1; (at = strchr (at, '/'));)
        *at = '_';
    return path;
}

/* Return the open file. One of an earlier run is replaced. NULL: errno says why. */
static struct printed_file *find (struct printed *printed, const char *path)
{
    struct printed_file *file = printed->files;
    while (file && strcmp (file->path, path) != 0)
        file = file->next;
    if (file)
        return file;
    int fd = open (path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
    if (fd < 0)
        return NULL;
    file = malloc (sizeof *file + strlen (path) + 1);
    if (!file) {
        close (fd);
        return NULL;
    }
    strcpy (file->path, path);
    file->fd = fd;
    file->next = printed->files;
    printed->files = file;
    return file;
}

static void save (struct printed *printed, const px_output *output)
{
    char *path = path_of (printed, output);
    const struct printed_file *file = path ? find (printed, path) : NULL;
    if (!file || !pxi_file_write (file->fd, output->text, output->text_size)) {
        output_tell ("%s: %s: %s; further output of tasks is not saved\n", printed->program,
                     path ? path : printed->directory, strerror (errno));
        printed->failed = true;
    } else if (output->left_out) {
        output_tell ("%s: %" PRIu64
                     " bytes of the tasks' output were dropped, and are missing in %s\n",
                     printed->program, output->left_out, printed->directory);
    }
    free (path);
}

bool printed_begin (const struct printed *printed)
{
    struct stat status;
    if (!printed->directory || mkdir (printed->directory, 0777) == 0)
        return true;
    if (errno != EEXIST || stat (printed->directory, &status) != 0)
        return false;
    errno = ENOTDIR;
    return S_ISDIR (status.st_mode) && access (printed->directory, W_OK) == 0;
}

void printed_take (void *context, const px_output *output)
{
    struct printed *printed = context;
    if (!printed->directory)
        show (printed, output);
    else if (!printed->failed)
        save (printed, output);
}

void printed_end (struct printed *printed)
{
    for (struct printed_file *file; (file = printed->files);) {
        printed->files = file->next;
        if (close (file->fd) != 0 && !printed->failed) {
            output_tell ("%s: %s: %s\n", printed->program, file->path, strerror (errno));
            printed->failed = true;
        }
        free (file);
    }
}

enum { DIFFERENCES_MAX = 64 };

bool verified_print (px_job *job, const char *program, bool quiet)
{
    px_job_verified verified = {.size = sizeof verified};
    px_job_verified_read (job, &verified);
    bool differs = verified.impure || verified.failed;
    size_t size = quiet && !differs ? 0 : px_job_verified_print (job, NULL, 0);
    char *text = size ? malloc (size + 1) : NULL, *rest = text;
    if (text)
        px_job_verified_print (job, text, size + 1);
    for (char *line; (line = strsep (&rest, "\n"));)
        output_tell ("%s: %s\n", program, line);
    free (text);
    return verified.impure > 0;
}

static json_t *json_difference (const px_difference *one)
{
    return json_pack ("{s:s, s:s, s:b, s:I, s:[{s:s, s:s, s:I}, {s:s, s:s, s:I}]}", "task",
                      one->task, "input", one->input, "failed", one->failed, "at",
                      (json_int_t)one->at, "results", "peer", one->peers[0], "result",
                      one->results[0], "size", (json_int_t)one->sizes[0], "peer", one->peers[1],
                      "result", one->results[1], "size", (json_int_t)one->sizes[1]);
}

json_t *verified_json (px_job *job)
{
    px_job_verified verified = {.size = sizeof verified};
    px_difference *differences = malloc (DIFFERENCES_MAX * sizeof *differences);
    size_t n = differences ? px_job_differences (job, differences, DIFFERENCES_MAX) : 0;
    json_t *array = json_array ();
    px_job_verified_read (job, &verified);
    for (size_t i = 0; i < n && i < DIFFERENCES_MAX; i++)
        json_array_append_new (array, json_difference (&differences[i]));
    free (differences);
    return json_pack ("{s:I, s:I, s:I, s:I, s:I, s:I, s:o}", "alike", (json_int_t)verified.alike,
                      "impure", (json_int_t)verified.impure, "failed", (json_int_t)verified.failed,
                      "exempt", (json_int_t)verified.exempt, "alone", (json_int_t)verified.alone,
                      "late", (json_int_t)verified.late, "differences", array);
}
