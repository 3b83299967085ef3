/* The output of failed tasks. It can hold secrets, so it is never part of `struct cluster`: it is requested separately,
 * and peers send it only over trusted links. */
#include "common/http/cluster.h"

/* A final description beats a running one. Then the later one counts, and then the one with details. */
static uint64_t rank (const json_t *description)
{
    const json_t *error;
    bool has_detail = false;
    for (size_t i = 0; (error = json_array_get (json_object_get (description, "errors"), i)); i++)
        has_detail |= *text_of (error, "detail") != '\0';
    return (number_of (description, "ended") ? UINT64_C (1) << 63 : 0) |
           number_of (description, "failed") << 1 | has_detail;
}

void errors_take (void *by_id, const char *address, const json_t *answer)
{
    json_t *all = json_object_get (answer, "descriptions");
    for (void *at = json_object_iter (all); at; at = json_object_iter_next (all, at)) {
        const char *id = json_object_iter_key (at);
        if (rank (json_object_iter_value (at)) >= rank (json_object_get (by_id, id)))
            json_object_set (by_id, id, json_object_iter_value (at));
    }
}
