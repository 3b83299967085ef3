#include "commands/worker/spooled.h"

#include <stdlib.h>

#include "base/descriptor.h"
#include "base/print.h"

typedef struct offer {
    uint64_t piece;
    px_data data;
} offer;

spooled_offers spooled_begin (px_task *task, const void *input, size_t input_size)
{
    spooled_offers made = {.task = task};
    const command_plan *plan = input;
    if (input_size < sizeof *plan || !plan->is_driven)
        return made;
    command_place place = {0};
    const char *at = (const char *)(plan + 1), *end = (const char *)input + input_size;
    const char **words = text_strings (&at, end, plan->n_words);
    if (words && place_read (at, (size_t)(end - at), &place) && *place.spool)
        made.spool = place.spool;
    place_free (&place);
    free (words);
    return made;
}

static void publish (spooled_offers *of, uint64_t piece, driven_file *file)
{
    char path[PATH_MAX];
    pxi_format (path, sizeof path, "%s/%s", of->spool, file->name);
    int fd = open (path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    offer made = {piece, {0}};
    if (fd >= 0 && !of->published.failed && px_task_publish (of->task, fd, &made.data) == PX_OK)
        text_add (&of->published, (const char *)&made, sizeof made);
    pxi_descriptor_close (fd);
    file->data = made.data;
}

void *spooled_offer (spooled_offers *of, const void *piece, size_t size)
{
    driven_task head;
    driven_file file;
    const uint64_t index = of->n_pieces++;
    const char *values = work_read_driven (piece, size, &head);
    char *copy = head.n_files && of->spool ? malloc (size) : NULL;
    if (!copy)
        return NULL;
    memcpy (copy, piece, size);
    char *files = copy + (values - (const char *)piece) + head.n_values * sizeof (px_data);
    for (size_t i = 0; i < head.n_files && driven_read_file (files, i, &file); i++) {
        publish (of, index, &file);
        memcpy (files + i * sizeof file, &file, sizeof file);
    }
    return copy;
}

void spooled_withdraw (spooled_offers *of, uint64_t index)
{
    offer *all = (void *)of->published.bytes;
    size_t n_left = 0;
    for (size_t i = 0; i < of->published.size / sizeof *all; i++) {
        if (all[i].piece == index)
            px_task_unpublish (of->task, &all[i].data);
        else
            all[n_left++] = all[i];
    }
    of->published.size = n_left * sizeof *all;
}

/* The remaining files are withdrawn when the job ends. */
void spooled_end (spooled_offers *of)
{
    free (of->published.bytes);
    of->published = (text){0};
}
