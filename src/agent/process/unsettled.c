/* An attempt may be lost, or lose a race, after it has printed. So its master keeps the text until it uses the result.
 * Text that comes after the outcome stays until the job leaves. */
#include "agent/process/unsettled.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/map.h"

#define SIZE_MAX_ALL (UINT64_C (48) << 20) /* so that all of it fits the queue of an application */

typedef struct unsettled_attempt {
    struct unsettled_attempt *older; /* of the same subtask */
    pxi_list in_all;
    uint64_t worker;
    uint32_t number;
    pxi_outputs text;
} unsettled_attempt;

struct pxi_unsettled {
    pxi_map newest; /* attempt, by subtask */
    pxi_list attempts;
    uint64_t size; /* bytes in memory */
};

static unsettled_attempt *attempt_for (pxi_unsettled *all, uint64_t worker, pxi_key key)
{
    unsettled_attempt *newest = pxi_map_pointer (&all->newest, key.subtask), *found = newest;
    while (found && (found->worker != worker || found->number != key.attempt))
        found = found->older;
    if (found)
        return found;
    found = malloc (sizeof *found);
    if (!found || !pxi_map_put_pointer (&all->newest, key.subtask, found)) {
        free (found);
        return NULL;
    }
    *found = (unsettled_attempt){.older = newest, .worker = worker, .number = key.attempt};
    pxi_outputs_init (&found->text, UINT64_MAX);
    pxi_list_add_last (&all->attempts, &found->in_all);
    all->size += sizeof *found;
    return found;
}

bool pxi_unsettled_add (pxi_unsettled **all_p, uint64_t worker, const pxi_output *piece)
{
    if (!*all_p && (*all_p = calloc (1, sizeof **all_p))) {
        pxi_map_init (&(*all_p)->newest, SIZE_MAX_ALL / sizeof (unsettled_attempt) + 1,
                      pxi_system_seed ());
        pxi_list_init (&(*all_p)->attempts);
    }
    pxi_unsettled *all = *all_p;
    unsettled_attempt *to =
        all && all->size < SIZE_MAX_ALL ? attempt_for (all, worker, piece->key) : NULL;
    if (!to)
        return false;
    all->size -= to->text.size;
    pxi_outputs_add (&to->text, piece);
    all->size += to->text.size;
    return true;
}

bool pxi_unsettled_has (const pxi_unsettled *all, uint64_t subtask)
{
    return all && pxi_map_pointer (&all->newest, subtask);
}

static void forget (pxi_unsettled *all, unsettled_attempt *attempt)
{
    all->size -= sizeof *attempt + attempt->text.size;
    pxi_outputs_fini (&attempt->text);
    pxi_list_remove (&attempt->in_all);
    free (attempt);
}

void pxi_unsettled_take (pxi_unsettled *all, uint64_t subtask, uint64_t worker, pxi_outputs *to)
{
    bool is_moved = false;
    pxi_outputs_init (to, UINT64_MAX);
    unsettled_attempt *older = all ? pxi_map_remove_pointer (&all->newest, subtask) : NULL;
    for (unsettled_attempt *attempt; (attempt = older);) {
        older = attempt->older;
        if (attempt->worker == worker && !is_moved) {
            all->size -= attempt->text.size;
            pxi_outputs_move (to, &attempt->text);
            is_moved = true;
        }
        forget (all, attempt);
    }
}

void pxi_unsettled_free (pxi_unsettled **all_p)
{
    pxi_unsettled *all = *all_p;
    if (!all)
        return;
    PXI_LIST_EACH_OF_SAFE (unsettled_attempt, attempt, in_all, &all->attempts)
        forget (all, attempt);
    pxi_map_fini (&all->newest);
    free (all);
    *all_p = NULL;
}
