#include "commands/worker/workspace.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands/protocol/paths.h"
#include "commands/protocol/template.h"
#include "commands/worker/mirror.h"
#include "commands/worker/standin.h"

/* Return the input with a backslash in front of each byte that means something in a pattern. */
static char *quote (const char *input)
{
    text quoted = {0};
    text_add (&quoted, "", 0);
    for (; *input; input++) {
        text_add (&quoted, "\\", strchr ("*?[\\", *input) != NULL);
        text_add (&quoted, input, 1);
    }
    return text_end (&quoted);
}

/* Return the pattern of a path as path_shorten () makes it. NULL: out of memory, or it is no pattern. */
static char *fill_pattern (const char *pattern, const template_values *values, const char *home)
{
    char why[PX_WHY_SIZE], path[PATH_MAX];
    template *from = template_text (pattern, values->n_inputs, why);
    char *filled = from ? template_fill_text (from, values) : NULL;
    char *shortest = filled && path_shorten (home, filled, path) ? strdup (path) : NULL;
    free (filled);
    template_free (&from);
    return shortest;
}

/* Return the patterns of files that one command gives back, NULL last. Its inputs stand for themselves in them,
 * whatever their bytes are. NULL: out of memory, or something is no pattern. */
static char **fill_patterns (const char *const *patterns, const template_values *values,
                             const char *home)
{
    size_t n = text_count (patterns), i = 0;
    char **filled = calloc (n + 1, sizeof *filled),
         **inputs = calloc (values->n_inputs + 1, sizeof *inputs);
    bool is_whole = filled && inputs;
    for (; is_whole && n && i < values->n_inputs; i++)
        is_whole = (inputs[i] = quote (values->inputs[i])) != NULL;
    template_values quoted = *values;
    quoted.inputs = inputs;
    for (i = 0; is_whole && i < n; i++) {
        filled[i] = fill_pattern (patterns[i], &quoted, home);
        is_whole = filled[i] != NULL;
    }
    text_free_all (inputs);
    if (is_whole)
        return filled;
    text_free_all (filled);
    return NULL;
}

px_err workspace_open (workspace *made, work *of)
{
    command_place *place = &of->place;
    const command_request *request = of->request;
    *made = (workspace){.files = {0}};
    if (request->files_size > of->size - sizeof *request)
        return px_task_fail (of->task, "want a command_request with its files");
    if (of->plan->is_mirrored) {
        made->mirror = &of->view;
        return mirror_open (of);
    }
    if (!*place->home)
        return PX_OK;
    const directory_plan plan = {
        .home = place->home,
        .files = {place->files, (const char *)request + of->size - request->files_size},
        .sizes = {place->files_size, request->files_size},
        .is_whole = standins_are_wanted (of)};
    px_err err = directory_open (&made->own, of->task, &plan);
    made->own.inside_max = of->plan->is_detached ? COMMAND_RESULT_MAX : ARCHIVE_INSIDE_MAX;
    place->folder = err == PX_OK ? made->own.folder : "";
    return err;
}

px_err workspace_gather (workspace *from, const work *of)
{
    px_task *task = of->task;
    template_values values = {.number = of->request->number, .slot = of->result.slot};
    if (from->mirror && !mirror_collect (of, &from->files))
        return px_task_fail (task, "the files of a command cannot be read: %s", strerror (errno));
    if (!from->own.folder)
        return PX_OK;
    char **inputs = work_inputs (of, &values.n_inputs);
    values.inputs = inputs;
    char **patterns = inputs ? fill_patterns (of->place.returns, &values, of->place.home) : NULL;
    errno = ENOMEM;
    bool is_whole = patterns && directory_collect (&from->own, patterns, &from->files);
    int error = errno;
    text_free_all (patterns);
    free (inputs);
    if (from->own.err != PX_OK)
        return from->own.err;
    return is_whole
               ? PX_OK
               : px_task_fail (task, "the files of a command cannot be read: %s", strerror (error));
}

void workspace_close (workspace *of)
{
    if (of->mirror)
        view_close (of->mirror);
    directory_close (&of->own);
    free (of->files.bytes);
}

/* The directory of all programs with --server, of the one job that this process has at a time. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static directory all;
static uint64_t n_answers;
static bool is_told;

px_err workspace_share (px_task *task, command_place *place)
{
    px_err err = PX_OK;
    if (!*place->home)
        return PX_OK;
    const directory_plan plan = {
        .home = place->home, .files = {place->files, ""}, .sizes = {place->files_size, 0}};
    pthread_mutex_lock (&lock);
    /* this process may have had another job before */
    if (!all.folder || access (all.root, F_OK) != 0) {
        directory_close (&all);
        err = directory_open (&all, task, &plan);
        n_answers = 0;
        is_told = false;
    }
    place->folder = err == PX_OK ? all.folder : "";
    pthread_mutex_unlock (&lock);
    return err;
}

/* Write the name of a file that is new or has changed. What Python keeps of its modules is no loss. */
static bool find_written (char name[NAME_MAX + 1])
{
    static char nothing[] = "", *const patterns[] = {nothing, NULL};
    text unused = {0};
    all.added.size = 0;
    bool is_read = directory_collect (&all, patterns, &unused);
    free (unused.bytes);
    snprintf (name, NAME_MAX + 1, "a file");
    for (size_t at = 0; is_read && at < all.added.size; at += strlen (all.added.bytes + at) + 1) {
        const char *path = all.added.bytes + at;
        if (strstr (path, "/__pycache__"))
            continue;
        snprintf (name, NAME_MAX + 1, "%s", strrchr (path, '/') + 1);
        return true;
    }
    return is_read && all.is_changed;
}

bool workspace_find_lost (char name[NAME_MAX + 1])
{
    pthread_mutex_lock (&lock);
    n_answers++;
    bool looks = all.folder && !is_told && !(n_answers & (n_answers - 1)); /* less and less often */
    is_told = is_told || (looks && find_written (name));
    bool is_found = looks && is_told;
    pthread_mutex_unlock (&lock);
    return is_found;
}
