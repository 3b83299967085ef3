#include "commands/support/table.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"

/* The item follows, then the key. */
typedef struct table_entry {
    struct table_entry *next, *in_bucket;
    const char *key;
    uint64_t hash;
} entry;

static uint64_t hash_of (const char *key)
{
    uint64_t hash = 0;
    while (*key)
        hash = (hash ^ (uint8_t)*key++) * UINT64_C (0x100000001b3);
    return pxi_mix64 (hash);
}

void *table_find (const table *in, const char *key)
{
    uint64_t hash = hash_of (key);
    entry *at = in->n ? in->buckets[hash & (in->n_buckets - 1)] : NULL;
    while (at && (at->hash != hash || strcmp (at->key, key)))
        at = at->in_bucket;
    return at ? at + 1 : NULL;
}

static void put_in_bucket (table *in, entry *put)
{
    entry **bucket = &in->buckets[put->hash & (in->n_buckets - 1)];
    put->in_bucket = *bucket;
    *bucket = put;
}

/* Without memory for more buckets, the old ones serve on. */
static void grow (table *grown)
{
    size_t n = grown->n_buckets ? 4 * grown->n_buckets : 8;
    entry **buckets = calloc (n, sizeof *buckets);
    if (!buckets)
        return;
    free (grown->buckets);
    grown->buckets = buckets;
    grown->n_buckets = n;
    for (entry *at = grown->first; at; at = at->next)
        put_in_bucket (grown, at);
}

void *table_get (table *in, const char *key, size_t size)
{
    void *found = table_find (in, key);
    if (found)
        return found;
    if (in->n >= in->n_buckets)
        grow (in);
    entry *made = in->buckets ? calloc (1, sizeof *made + size + strlen (key) + 1) : NULL;
    if (!made)
        return NULL;
    made->key = strcpy ((char *)(made + 1) + size, key);
    made->hash = hash_of (key);
    put_in_bucket (in, made);
    *(in->last ? &in->last->next : &in->first) = made;
    in->last = made;
    in->n++;
    return made + 1;
}

const char *table_key (const void *item)
{
    return ((const entry *)item - 1)->key;
}

void *table_next (const table *in, const void *item)
{
    entry *next = item ? ((const entry *)item - 1)->next : in->first;
    return next ? next + 1 : NULL;
}

void table_clear (table *of)
{
    for (entry *at = of->first, *next; at; at = next) {
        next = at->next;
        free (at);
    }
    free (of->buckets);
    *of = (table){0};
}
