#include "commands/worker/work.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/branch.h>

#include "base/number.h"
#include "base/print.h"
#include "commands/host/paths.h"
#include "commands/template/template.h"
#include "commands/worker/setup.h"

const char *work_read_driven (const void *piece, size_t size, driven_task *head)
{
    command_head first = {0};
    memcpy (&first, piece, pxi_min (size, sizeof first));
    size_t front = pxi_min (size, sizeof first + first.notes_size + sizeof (command_request));
    return driven_read ((const char *)piece + front, size - front, head);
}

px_resources work_read_needs (const command_plan *plan, const void *piece, size_t size)
{
    command_head head = {0};
    driven_task driven = {0};
    px_resources needs = {(uint32_t)plan->cpus, plan->needs_gpu, plan->memory};
    memcpy (&head, piece, pxi_min (size, sizeof head));
    const char *notes = (const char *)piece + pxi_min (size, sizeof head);
    const size_t n = pxi_min (head.notes_size, pxi_above (size, sizeof head));
    for (size_t at = 0; at < n && !notes[n - 1]; at += strlen (notes + at) + 1) {
        if (notes[at] == NOTE_RESOURCES)
            sscanf (notes + at + 1, "%" SCNu32 " %" SCNu32 " %" SCNu64, &needs.cpus, &needs.gpus,
                    &needs.memory);
    }
    if (plan->is_driven)
        work_read_driven (piece, size, &driven);
    needs.cpus += !needs.cpus;
    if (driven.flags & (DRIVEN_DROPS | DRIVEN_RELEASES | DRIVEN_EXITS))
        return (px_resources){.cpus = 1};
    return needs;
}

void work_read_estimate (const char *notes, size_t size, estimate *read)
{
    for (size_t at = 0; at < size && !notes[size - 1]; at += strlen (notes + at) + 1) {
        if (notes[at] == NOTE_ESTIMATE)
            sscanf (notes + at + 1, ESTIMATE_FORMAT, &read->kind, &read->flags, &read->usual_mib,
                    &read->high_mib, &read->cpus, &read->run_ms, &read->patience_ms);
    }
}

bool work_open (work *made, px_task *task, const void *piece, size_t size)
{
    size_t shared_size;
    const command_head *head = piece;
    *made = (work){.task = task, .plan = px_task_shared (task, &shared_size)};
    if (!made->plan || shared_size < sizeof *made->plan ||
        size < sizeof *head + sizeof *made->request || head->notes_size % 8 ||
        head->notes_size > size - sizeof *head - sizeof *made->request)
        return false;
    const char *at = (const char *)(made->plan + 1), *end = (const char *)made->plan + shared_size;
    made->notes = (const char *)(head + 1);
    made->notes_end = made->notes + head->notes_size;
    made->request = (const void *)made->notes_end;
    made->size = size - sizeof *head - head->notes_size;
    if (made->plan->is_driven)
        work_read_driven (piece, size, &made->driven);
    made->needs = work_read_needs (made->plan, piece, size);
    made->words = text_strings (&at, end, made->plan->n_words);
    return made->words && (!head->notes_size || !made->notes_end[-1]) &&
           place_read (at, (size_t)(end - at), &made->place);
}

void work_close (work *of)
{
    free (of->unshared);
    free (of->spool_variable);
    setup_release (of->setup);
    place_free (&of->place);
    free (of->words);
    free (of->environment);
    free (of->note.bytes);
    free (of->gpu_variable.bytes);
}

const char *work_note (const work *of, const char *kinds, const char *after)
{
    const char *at = after ? after + strlen (after) + 1 : of->notes;
    while (at < of->notes_end && !(*at && strchr (kinds, *at)))
        at += strlen (at) + 1;
    return at < of->notes_end ? at + 1 : NULL;
}

/* Behind the request are the inputs, the block for standard input, and the files. */
char **work_inputs (const work *of, size_t *n)
{
    const command_request *request = of->request;
    size_t size = of->size - sizeof *request;
    if (request->files_size > size || request->block_size > size - request->files_size)
        return NULL;
    const char *at = (const char *)(request + 1),
               *end = at + size - request->files_size - request->block_size;
    const text all = {(char *)(uintptr_t)at, (size_t)(end - at), .failed = at < end && end[-1]};
    const char **inputs = text_list (&all);
    *n = text_count (inputs);
    return (char **)(uintptr_t)inputs;
}

char **work_words (const work *of)
{
    char why[PX_WHY_SIZE];
    const command_plan *plan = of->plan;
    if (plan->is_call) {
        char **words = calloc (plan->n_words + 1, sizeof *words);
        return words ? memcpy (words, of->words, plan->n_words * sizeof *words) : NULL;
    }
    template_values values = {
        .number = of->request->number, .slot = of->result.slot, .repeats = plan->repeats};
    char **inputs = plan->server ? NULL : work_inputs (of, &values.n_inputs);
    template *from = plan->server ? template_new_server (of->words, plan->n_words, why)
                     : inputs     ? template_new (of->words, plan->n_words, plan->n_inputs, why)
                                  : NULL;
    values.inputs = inputs;
    char **words = from ? template_fill (from, &values) : NULL;
    template_free (&from);
    free (inputs);
    return words;
}

char *work_directory (const work *of)
{
    char why[PX_WHY_SIZE];
    template_values values = {.number = of->request->number, .slot = of->result.slot};
    char **inputs = of->plan->server ? NULL : work_inputs (of, &values.n_inputs);
    template *from = template_text (of->place.workdir, of->plan->n_inputs, why);
    values.inputs = inputs;
    char *directory =
        from && (inputs || of->plan->server) ? template_fill_text (from, &values) : NULL;
    template_free (&from);
    free (inputs);
    return directory;
}

/* Return the text with a backslash in front of each byte that has a meaning in a pattern. */
static char *quote (const char *plain)
{
    text quoted = {0};
    text_add (&quoted, "", 0);
    for (; *plain; plain++) {
        text_add (&quoted, "\\", strchr ("*?[\\", *plain) != NULL);
        text_add (&quoted, plain, 1);
    }
    return text_end (&quoted);
}

static char *fill_pattern (const work *of, const char *pattern, const template_values *values)
{
    char why[PX_WHY_SIZE], path[PATH_MAX] = "/", *whole = NULL, *home = quote (of->place.home);
    template *from = template_text (pattern, of->plan->n_inputs, why);
    char *filled = from && home ? template_fill_text (from, values) : NULL;
    if (filled && asprintf (&whole, "%s/%s", *filled == '/' ? "" : home, filled) < 0)
        whole = NULL;
    char shortest[PATH_MAX];
    bool is_filled = whole && path_shorten ("/", whole, shortest) &&
                     pxi_format (path, sizeof path, "/%s", shortest) < PATH_MAX;
    template_free (&from);
    free (filled);
    free (whole);
    free (home);
    return is_filled ? strdup (path) : NULL;
}

/* Inputs stand for themselves in the patterns, whatever their bytes are. */
char **work_patterns (const work *of, const char *const *given)
{
    template_values values = {.number = of->request->number, .slot = of->result.slot};
    char **inputs = of->plan->server ? NULL : work_inputs (of, &values.n_inputs);
    char **quoted = calloc (values.n_inputs + 1, sizeof *quoted);
    char **patterns = calloc (text_count (given) + 1, sizeof *patterns);
    bool is_whole = quoted && patterns && (inputs || of->plan->server);
    for (size_t i = 0; is_whole && i < values.n_inputs; i++)
        is_whole = (quoted[i] = quote (inputs[i])) != NULL;
    values.inputs = quoted;
    for (size_t i = 0; is_whole && given[i]; i++)
        is_whole = (patterns[i] = fill_pattern (of, given[i], &values)) != NULL;
    text_free_all (quoted);
    free (inputs);
    if (!is_whole)
        text_free_all (patterns);
    return is_whole ? patterns : NULL;
}

px_err work_unpack (work *of, const command_request *request, const char *end)
{
    return copy_unpack (of->copy, of->task, end - request->files_size, request->files_size);
}

uint64_t work_deadline_ns (const work *of, const command_request *request, uint64_t start_ns)
{
    uint64_t ordered_ns = work_orders (of).timeout_ms * UINT64_C (1000000);
    uint64_t limit_ns = ordered_ns ? ordered_ns : request->timeout_ns;
    return limit_ns ? start_ns + of->suspension.total_ns + limit_ns : UINT64_MAX;
}
