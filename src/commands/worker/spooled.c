#include "commands/worker/spooled.h"

#include <stdlib.h>

#include "base/descriptor.h"
#include "base/print.h"

typedef struct offer {
    uint64_t piece;
    driven_file file;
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

static const offer *find (const offer *all, size_t n, const char *name)
{
    for (size_t i = n; i-- > 0;) {
        if (!strcmp (all[i].file.name, name))
            return &all[i];
    }
    return NULL;
}

/* All pieces that name a file get the same reference, so their hosts can fetch it from each other. */
static void publish (spooled_offers *of, uint64_t piece, driven_file *file)
{
    char path[PATH_MAX];
    const offer *before =
        find ((void *)of->published.bytes, of->published.size / sizeof *before, file->name);
    pxi_format (path, sizeof path, "%s/%s", of->spool, file->name);
    int fd = before ? -1 : open (path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    file->data = before ? before->file.data : (px_data){0};
    if (before ||
        (fd >= 0 && !of->published.failed && px_task_publish (of->task, fd, &file->data) == PX_OK))
        text_add (&of->published, (const char *)&(offer){piece, *file}, sizeof (offer));
    pxi_descriptor_close (fd);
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
    const size_t n = of->published.size / sizeof *all;
    size_t n_left = 0;
    for (size_t i = 0; i < n; i++) {
        if (all[i].piece != index)
            all[n_left++] = all[i];
        else if (!of->published.failed && !find (all, n_left, all[i].file.name) &&
                 !find (all + i + 1, n - i - 1, all[i].file.name))
            px_task_unpublish (of->task, &all[i].file.data);
    }
    of->published.size = n_left * sizeof *all;
}

/* The remaining files are withdrawn when the job ends. */
void spooled_end (spooled_offers *of)
{
    free (of->published.bytes);
    of->published = (text){0};
}
