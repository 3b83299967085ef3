/* A task that appends a text to a file of px_task_cache_file (), and prints the earlier contents or the error:
 *
 *     cached_file NAME SIZE_BYTES TEXT */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

PX_MODULE ("cached_file", "1")

typedef struct order {
    char name[64], text[64];
    uint64_t size_bytes;
} order;

static px_err append (px_task *task, const void *input, size_t input_size)
{
    const order *of = input;
    char earlier[256];
    int fd = -1;
    if (px_task_cache_file (NULL, of->name, 0, &fd) != PX_EINVAL ||
        px_task_cache_file (task, NULL, 0, &fd) != PX_EINVAL ||
        px_task_cache_file (task, of->name, 0, NULL) != PX_EINVAL)
        return px_task_fail (task, "a null pointer was accepted");
    const px_err err = px_task_cache_file (task, of->name, of->size_bytes, &fd);
    if (err == PX_ESYSTEM && fd == -1)
        return px_task_return (task, "PX_ESYSTEM", strlen ("PX_ESYSTEM"));
    PX_TRY (err);
    const ssize_t size = read (fd, earlier, sizeof earlier);
    if (size < 0 || write (fd, of->text, strlen (of->text)) < 0 || close (fd) != 0)
        return px_task_fail (task, "the file cannot be read and written");
    return px_task_return (task, earlier, (size_t)size);
}
PX_TASK (append)

static int run (px_peer *peer, int argc, char **argv)
{
    order one = {0};
    px_outcome outcome;
    px_job *job;
    if (argc != 4)
        return 2;
    snprintf (one.name, sizeof one.name, "%s", argv[1]);
    snprintf (one.text, sizeof one.text, "%s", argv[3]);
    one.size_bytes = strtoull (argv[2], NULL, 10);
    if (px_job_submit (peer, "cached_file.append", &one, sizeof one, NULL, &job) != PX_OK ||
        px_job_wait (job, PX_FOREVER, &outcome) != PX_OK || outcome.code != PX_OK)
        return 1;
    printf ("%.*s", (int)outcome.bytes_size, (const char *)outcome.bytes);
    px_job_free (&job);
    return 0;
}

int main (int argc, char **argv)
{
    return px_main (argc, argv, &px_module_v1, run);
}
