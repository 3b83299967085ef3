/* The places that start each C++ call. An entry is written once, under the lock, before `n` counts it. */
#include "module/places.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"

typedef struct place {
    const char *file; /* only compared, since its library may have been unloaded */
    int line;
    char name[PXI_PLACE_NAME_SIZE];
} place;

typedef struct task_places {
    _Atomic uint32_t n;
    place all[PXI_PLACES_MAX];
} task_places;

struct pxi_places {
    pthread_mutex_t lock;
    task_places of[];
};

pxi_places *pxi_places_new (uint32_t n_tasks)
{
    pxi_places *places = calloc (1, sizeof *places + n_tasks * sizeof *places->of);
    if (places)
        pthread_mutex_init (&places->lock, NULL);
    return places;
}

void pxi_places_free (pxi_places **places_p)
{
    if (*places_p)
        pthread_mutex_destroy (&(*places_p)->lock);
    free (*places_p);
    *places_p = NULL;
}

static bool is_wanted (const task_places *own, const char *file, int line)
{
    const uint32_t n = atomic_load (&own->n);
    for (uint32_t i = 0; i < n; i++) {
        if (own->all[i].line == line && own->all[i].file == file)
            return false;
    }
    return n < PXI_PLACES_MAX;
}

void pxi_places_add (pxi_places *places, uint32_t task, const char *file, int line)
{
    task_places *own = &places->of[task];
    if (!is_wanted (own, file, line))
        return;
    pthread_mutex_lock (&places->lock);
    if (is_wanted (own, file, line)) {
        const char *slash = strrchr (file, '/');
        place *added = &own->all[atomic_load (&own->n)];
        added->file = file;
        added->line = line;
        pxi_format (added->name, sizeof added->name, "%s", slash ? slash + 1 : file);
        atomic_fetch_add (&own->n, 1);
    }
    pthread_mutex_unlock (&places->lock);
}

static int compare_places (const void *a, const void *b)
{
    const place *one = a, *other = b;
    const int order = strcmp (one->name, other->name);
    return order ? order : (one->line > other->line) - (one->line < other->line);
}

/* A line of a header has another address of its file's name in each file that includes it. */
void pxi_places_print (const pxi_places *places, uint32_t task, char text[PXI_PLACES_TEXT_SIZE])
{
    place sorted[PXI_PLACES_MAX];
    const uint32_t n = atomic_load (&places->of[task].n);
    pxi_printer to = {text, PXI_PLACES_TEXT_SIZE, 0};
    text[0] = 0;
    memcpy (sorted, places->of[task].all, n * sizeof *sorted);
    qsort (sorted, n, sizeof *sorted, compare_places);
    for (uint32_t i = 0; i < n; i++) {
        if (!i || compare_places (&sorted[i - 1], &sorted[i]))
            pxi_print (&to, "%s%s:%d", i ? ", " : "", sorted[i].name, sorted[i].line);
    }
}
