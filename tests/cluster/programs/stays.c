/* Results that stay, for data.py. The root makes some, waits for a file, and has each read by a subtask and by itself.
 * Each task leaves a line with the name of its host in a file. */
#include <errno.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "../../lib/unwatched.h"

PX_MODULE ("stays", "1")

enum { FOLDER_SIZE = 256, PATH_SIZE = 512, N_MAX = 64, WORK_MS = 30 };

typedef struct plan {
    uint32_t number, n;
    uint64_t n_words;
    char how[32]; /* words: file, impure, once, stale, here, nested, shared, cancel */
    char folder[FOLDER_SIZE];
} plan;

static uint64_t word_at (const plan *of, uint64_t at)
{
    return (at + 1) * UINT64_C (0x9e3779b97f4a7c15) + of->number;
}

static px_err mark (px_task *task, const plan *of, const char *what)
{
    char path[PATH_SIZE];
    snprintf (path, sizeof path, "%s/%s.%u", of->folder, what, of->number);
    FILE *file = fopen (path, "a");
    if (!file)
        return px_task_fail (task, "%s: %s", path, strerror (errno));
    fprintf (file, "%s\n", px_task_peer_name (task));
    fclose (file);
    nanosleep (&(struct timespec){0, WORK_MS * 1000000L}, NULL);
    return PX_OK;
}

static px_err wait_for (px_task *task, const plan *of, const char *name)
{
    char path[PATH_SIZE];
    snprintf (path, sizeof path, "%s/%s", of->folder, name);
    while (access (path, F_OK) != 0)
        PX_TRY (px_task_sleep (task, 5000000));
    return PX_OK;
}

static px_err return_file (px_task *task, const plan *of)
{
    char path[PATH_SIZE];
    snprintf (path, sizeof path, "%s/file.XXXXXX", of->folder);
    int fd = mkstemp (path);
    FILE *file = fd < 0 ? NULL : fdopen (fd, "wb");
    if (!file)
        return px_task_fail (task, "%s: %s", path, strerror (errno));
    for (uint64_t i = 0; i < of->n_words; i++)
        fwrite (&(uint64_t){word_at (of, i)}, sizeof i, 1, file);
    fclose (file);
    return px_task_return_file (task, path);
}

static px_err make (px_task *task, const void *input, size_t input_size)
{
    const plan *of = input;
    void *room;
    PX_TRY (mark (task, of, "make"));
    if (strstr (of->how, "file"))
        return return_file (task, of);
    PX_TRY (px_task_result (task, of->n_words * sizeof (uint64_t), &room));
    for (uint64_t i = 0; i < of->n_words; i++)
        ((uint64_t *)room)[i] = word_at (of, i);
    if (strstr (of->how, "impure"))
        *(uint64_t *)room = px_task_peer_id (task);
    return PX_OK;
}
PX_TASK (make)

static px_err compare (px_task *task, const plan *of, const px_data *part, const uint64_t *words)
{
    for (uint64_t i = 0; i < part->size / sizeof i; i++) {
        if (words[i] != word_at (of, part->offset / sizeof i + i))
            return px_task_fail (task, "word %llu of data %u is wrong", (unsigned long long)i,
                                 of->number);
    }
    return PX_OK;
}

static px_err copy (px_task *task, const plan *of, const px_data *part)
{
    uint64_t *words = malloc (part->size + 1);
    px_err err = words ? px_data_copy (task, part, 1, words) : PX_ENOMEM;
    err = err == PX_OK ? compare (task, of, part, words) : err;
    free (words);
    return err;
}

/* It is given all of a result but its first word. */
static px_err use (px_task *task, const void *input, size_t input_size)
{
    plan of = *(const plan *)input;
    size_t n;
    const void *bytes;
    const px_data *given = px_task_data (task, &n);
    if (n != 1 || input_size != sizeof of)
        return px_task_fail (task, "%zu data, and %zu bytes", n, input_size);
    if (strstr (of.how, "nested")) {
        px_branch below;
        of.how[0] = 0;
        PX_TRY (px_branch_open (task, "stays.below", NULL, &below));
        PX_TRY (px_branch_add_data (below, use, &of, sizeof of, given, 1));
        return px_branch_join (below);
    }
    px_data first = px_data_part (*given, 0, given->size < 800 ? given->size : 800);
    PX_TRY (px_data_read (task, &first, &bytes, NULL));
    if ((uintptr_t)bytes % 16)
        return px_task_fail (task, "not aligned");
    PX_TRY (compare (task, &of, &first, bytes));
    px_data_release (task, bytes);
    PX_TRY (copy (task, &of, given));
    return mark (task, &of, "use");
}
PX_TASK_SHARED (use)

static px_err make_all (px_task *task, plan of, px_branch *branch, px_data *made)
{
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.stay = 1;
    options.once = strstr (of.how, "once") != NULL;
    options.number = strstr (of.how, "here") ? 0 : options.number;
    PX_TRY (px_branch_open (task, "stays.make", &options, branch));
    for (of.number = 0; of.number < of.n; of.number++)
        PX_TRY (px_branch_add (*branch, make, &of, sizeof of));
    if (strstr (of.how, "cancel"))
        px_branch_cancel (*branch);
    PX_TRY (px_branch_join (*branch));
    for (uint32_t i = 0; i < of.n; i++) {
        PX_TRY (px_branch_data (*branch, i, &made[i]));
        made[i] = px_data_part (made[i], sizeof (uint64_t), made[i].size - sizeof (uint64_t));
    }
    return PX_OK;
}

static px_err both (px_task *task, const void *input, size_t input_size)
{
    plan of = *(const plan *)input;
    px_branch first, second;
    px_data made[N_MAX];
    PX_TRY (make_all (task, of, &first, made));
    PX_TRY (mark (task, &of, "made"));
    PX_TRY (wait_for (task, &of, "go"));
    if (strstr (of.how, "stale"))
        px_branch_close (first);
    PX_TRY (px_branch_open (task, "stays.use", NULL, &second));
    for (of.number = 0; of.number < of.n; of.number++)
        PX_TRY (px_branch_add_data (second, use, &of, sizeof of, &made[of.number], 1));
    PX_TRY (px_branch_join (second));
    for (of.number = 0; of.number < of.n; of.number++)
        PX_TRY (copy (task, &of, &made[of.number]));
    return px_task_return (task, "right", strlen ("right"));
}
PX_TASK_SHARED (both)

static px_err all (px_task *task, const void *input, size_t input_size)
{
    char text[PATH_SIZE];
    plan of = {0};
    unsigned long long n_words;
    px_branch one;
    px_outcome outcome;
    snprintf (text, sizeof text, "%.*s", (int)input_size, (const char *)input);
    if (sscanf (text, "%u %llu %31s %255s", &of.n, &n_words, of.how, of.folder) != 4 ||
        of.n > N_MAX)
        return px_task_fail (task, "want COUNT WORDS HOW FOLDER, got '%s'", text);
    of.n_words = n_words;
    if (!strstr (of.how, "shared"))
        return both (task, &of, sizeof of);
    PX_TRY (px_branch_open (task, "stays.all", NULL, &one));
    PX_TRY (px_branch_add (one, both, &of, sizeof of));
    PX_TRY (px_branch_join (one));
    PX_TRY (px_branch_result (one, 0, &outcome));
    return px_task_return (task, outcome.bytes, outcome.bytes_size);
}
PX_TASK (all)
