/* The output of failed tasks, and the input of running ones. They can hold secrets, so they are never part of `struct
 * cluster`: they are requested separately, and peers send them only over trusted links. */
#include <string.h>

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

/* Workers repeat what the peer of the root has told them earlier, so that peer counts most. */
void running_take (void *by_id, const char *address, const json_t *answer)
{
    const json_t *job;
    for (size_t i = 0; (job = json_array_get (json_object_get (answer, "roster"), i)); i++) {
        json_t *description = json_object_get (job, "description");
        if (!strcmp (text_of (job, "has"), "runs") ||
            (json_object_get (description, "longest") &&
             !json_object_get (by_id, text_of (job, "id"))))
            json_object_set (by_id, text_of (job, "id"), description);
    }
}
