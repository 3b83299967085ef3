/* The resolver may block for half a minute, so each lookup has a thread of its own, which nobody waits for. The lock
 * decides who frees the lookup: its owner if the resolver has answered by then, the thread otherwise. */
#include "net/lookup.h"

#include <stdlib.h>
#include <string.h>

#include "base/thread.h"

struct pxi_lookup {
    pthread_mutex_t lock;
    bool is_done, is_abandoned; /* under the lock */
    void (*done) (void *context);
    void *context;
    pxi_resolved result;
    char text[];
};

static void destroy (pxi_lookup *lookup)
{
    pthread_mutex_destroy (&lookup->lock);
    free (lookup);
}

static void *resolve (void *argument)
{
    pxi_lookup *lookup = argument;
    pxi_resolved *result = &lookup->result;
    result->err = pxi_address_parse_all (lookup->text, result->addresses, PXI_ADDRESSES_MAX,
                                         &result->n, result->why);
    pthread_mutex_lock (&lookup->lock);
    lookup->is_done = true;
    const bool is_abandoned = lookup->is_abandoned;
    if (!is_abandoned && lookup->done)
        lookup->done (lookup->context);
    pthread_mutex_unlock (&lookup->lock);
    if (is_abandoned)
        destroy (lookup);
    return NULL;
}

pxi_lookup *pxi_lookup_new (const char *text, void (*done) (void *context), void *context)
{
    const size_t size = strlen (text) + 1;
    pxi_lookup *lookup = calloc (1, sizeof *lookup + size);
    if (!lookup)
        return NULL;
    pthread_mutex_init (&lookup->lock, NULL);
    lookup->done = done;
    lookup->context = context;
    memcpy (lookup->text, text, size);
    if (pxi_background_start (NULL, resolve, lookup) != 0) {
        destroy (lookup);
        return NULL;
    }
    return lookup;
}

const pxi_resolved *pxi_lookup_result (pxi_lookup *lookup)
{
    pthread_mutex_lock (&lookup->lock);
    const bool is_done = lookup->is_done;
    pthread_mutex_unlock (&lookup->lock);
    return is_done ? &lookup->result : NULL;
}

void pxi_lookup_free (pxi_lookup **lookup_p)
{
    pxi_lookup *lookup = *lookup_p;
    *lookup_p = NULL;
    if (!lookup)
        return;
    pthread_mutex_lock (&lookup->lock);
    const bool is_done = lookup->is_done;
    lookup->is_abandoned = true;
    pthread_mutex_unlock (&lookup->lock);
    if (is_done)
        destroy (lookup);
}
