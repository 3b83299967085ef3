/* Groups combinations into the inputs of one command: a fixed number with -N, or as many as fit with -X. */
#include "commands/input/state.h"

#include <string.h>

enum { FILL_SIZE = 120000 }; /* bytes of a command of -X, which a shell may get as one word */

void sources_spread (sources *all, uint32_t n_slots)
{
    all->n_spread = n_slots;
}

/* Return the bytes that a combination of the lookahead needs in a command. A shell gets four bytes for each quote. */
static size_t fill_size (const sources *all, size_t first)
{
    size_t size = 0;
    for (size_t i = first; i < first + all->n_sources; i++) {
        size += all->plan.fill_context + strlen ("'' ");
        for (const char *at = all->lookahead.items[i]; *at; at++)
            size += *at == '\'' ? 4 : 1;
    }
    return size * all->plan.fill_places;
}

/* Read enough inputs for a command in each slot. If the inputs end first, the commands share them evenly. */
static sources_answer read_ahead (sources *all, char *why)
{
    inputs *lookahead = &all->lookahead;
    size_t size = 0, n_slots = all->n_spread ? all->n_spread : 1;
    inputs_free (lookahead);
    all->n_consumed = 0;
    sources_answer answer = SOURCES_MORE;
    while (size < n_slots * FILL_SIZE && (answer = sequence_advance (all, why)) == SOURCES_MORE) {
        if (!sequence_add_current (all, lookahead, why))
            return SOURCES_FAILED;
        size += fill_size (all, lookahead->n - all->n_sources);
    }
    all->spread_take = (lookahead->n / all->n_sources + n_slots - 1) / n_slots;
    return answer == SOURCES_END && lookahead->n ? SOURCES_MORE : answer;
}

static sources_answer next_filled (sources *all, inputs *next, char *why)
{
    sources_answer answer =
        all->n_consumed < all->lookahead.n ? SOURCES_MORE : read_ahead (all, why);
    size_t most = all->spread_take < all->plan.take ? all->spread_take : all->plan.take, size = 0;
    for (size_t n = 0; answer == SOURCES_MORE && n < most && all->n_consumed < all->lookahead.n;
         n++) {
        size += fill_size (all, all->n_consumed);
        if (n && size > FILL_SIZE)
            break;
        for (size_t i = 0; i < all->n_sources && answer == SOURCES_MORE; i++)
            answer = inputs_add (next, all->lookahead.items[all->n_consumed++], why)
                         ? answer
                         : SOURCES_FAILED;
    }
    if (answer == SOURCES_FAILED)
        inputs_free (next);
    return answer;
}

/* Fail if an input has a newline, because a persistent worker reads one line for each task. */
static bool are_lines (const inputs *read, char *why)
{
    for (size_t i = 0; i < read->n; i++) {
        if (strchr (read->items[i], '\n'))
            return inputs_fail (
                why, "an input contains a newline, but a persistent worker reads one line "
                     "for each task: use --packets");
    }
    return true;
}

sources_answer batches_next (sources *all, inputs *next, char *why)
{
    sources_answer answer = SOURCES_MORE;
    if (!all->plan.take)
        return sequence_advance (all, why);
    if (all->plan.fill_places)
        return next_filled (all, next, why);
    for (uint32_t i = 0; i < all->plan.take && answer == SOURCES_MORE; i++) {
        answer = sequence_advance (all, why);
        if (answer == SOURCES_MORE &&
            (!sequence_add_current (all, next, why) || (all->plan.lines && !are_lines (next, why))))
            answer = SOURCES_FAILED;
    }
    if (answer == SOURCES_END && next->n)
        return SOURCES_MORE;
    if (answer == SOURCES_FAILED)
        inputs_free (next);
    return answer;
}
