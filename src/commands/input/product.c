/* The Cartesian product of the groups of sources. The groups count like the digits of a number: the last group
 * advances, and when it ends, it restarts and the group before it advances. */
#include "commands/input/state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

static bool reserve (group *in, char *why)
{
    if (in->n_tuples < in->capacity)
        return true;
    size_t capacity = 2 * in->capacity + 1;
    char **tuples = reallocarray (in->tuples, capacity * in->n_sources, sizeof *tuples);
    if (!tuples)
        return inputs_fail (why, "%s", strerror (errno));
    in->tuples = tuples;
    in->capacity = capacity;
    return true;
}

/* Read an input of --link. A source that has ended begins again, as long as another one has not ended. */
static sources_answer read_cyclic (sources *all, source *from, char **input, char *why)
{
    sources_answer answer = from->n_repeated ? SOURCES_END : reader_next (all, from, input, why);
    if (answer == SOURCES_MORE && !inputs_add (&from->seen, *input, why)) {
        free (*input);
        return SOURCES_FAILED;
    }
    if (answer != SOURCES_END || !from->seen.n)
        return answer;
    const char *again = from->seen.items[from->n_repeated++ % from->seen.n];
    size_t n_ended = 0;
    for (size_t i = 0; i < all->n_sources; i++)
        n_ended += all->sources[i].n_repeated > 0;
    if (n_ended == all->n_sources)
        return SOURCES_END;
    *input = strdup (again);
    return *input || inputs_fail (why, "%s", strerror (errno)) ? SOURCES_MORE : SOURCES_FAILED;
}

/* Read an input from each source of the group. The group ends with the shortest. */
static sources_answer read_group (sources *all, group *in, char *why)
{
    if (in == all->groups && in->n_tuples)
        inputs_free_items (in->tuples, in->n_tuples-- * in->n_sources);
    if (!reserve (in, why))
        return SOURCES_FAILED;
    char **items = in->tuples + in->n_tuples * in->n_sources;
    for (size_t i = 0; i < in->n_sources; i++) {
        sources_answer answer =
            (all->plan.link ? read_cyclic : reader_next) (all, &in->sources[i], &items[i], why);
        if (answer == SOURCES_MORE)
            continue;
        inputs_free_items (items, i);
        in->ended = true;
        return answer;
    }
    in->at = in->n_tuples++;
    return SOURCES_MORE;
}

static sources_answer advance_group (sources *all, group *in, char *why)
{
    if (in->at + 1 < in->n_tuples) {
        in->at++;
        return SOURCES_MORE;
    }
    return in->ended ? SOURCES_END : read_group (all, in, why);
}

static sources_answer begin (sources *all, char *why)
{
    sources_answer answer = SOURCES_MORE;
    all->begun = true;
    for (size_t i = 0; i < all->n_groups && answer == SOURCES_MORE; i++)
        answer = read_group (all, &all->groups[i], why);
    if (answer != SOURCES_MORE) /* without an input of one group there is no combination */
        all->n_groups = 0;
    return answer;
}

sources_answer product_advance (sources *all, char *why)
{
    if (!all->begun)
        return begin (all, why);
    for (size_t i = all->n_groups; i--;) {
        sources_answer answer = advance_group (all, &all->groups[i], why);
        if (answer != SOURCES_END)
            return answer;
        all->groups[i].at = 0;
    }
    all->n_groups = 0;
    return SOURCES_END;
}

bool product_add_current (const sources *all, inputs *to, char *why)
{
    for (size_t i = 0; i < all->n_groups; i++) {
        const group *from = &all->groups[i];
        PXI_ASSERT (from->at < from->n_tuples);
        for (size_t k = 0; k < from->n_sources; k++) {
            if (!inputs_add (to, from->tuples[from->at * from->n_sources + k], why))
                return false;
        }
    }
    return true;
}
