/* Opens and frees the sources, and chooses how the inputs of a command are read: as a block, a packet or a batch. */
#include "commands/input/sources.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "commands/input/columns.h"
#include "commands/input/state.h"

static bool has_file (const sources *all, const char *what, char *why)
{
    return (all->n_sources == 1 && all->sources[0].file) ||
           inputs_fail (why, "%s must come from a single file, or from standard input", what);
}

/* Prepare a source that is not read line by line. */
static bool prepare_blocks (sources *all, const sources_plan *plan, char *why)
{
    if (plan->packets)
        return has_file (all, "the input of --packets", why);
    if (!plan->block_size)
        return true;
    if (!has_file (all, "the input of --pipe", why))
        return false;
    all->blocks = blocks_new (fileno (all->sources[0].file), plan->block_size, plan->block_lines);
    if (all->blocks && plan->record_lines)
        blocks_keep_records (all->blocks, plan->record_lines);
    return all->blocks || inputs_fail (why, "%s", strerror (errno));
}

sources *sources_new (const sources_plan *plan, char why[PX_WHY_SIZE])
{
    sources *all = calloc (1, sizeof *all);
    if (!all) {
        inputs_fail (why, "%s", strerror (errno));
        return NULL;
    }
    all->plan = *plan;
    all->held_size_max = inputs_size_max ();
    if (plan->take > SOURCES_TAKE_MAX)
        inputs_fail (why, "a command can take at most %d inputs", SOURCES_TAKE_MAX);
    else if (arguments_add_sources (all, plan, why) && prepare_blocks (all, plan, why) &&
             header_detect_dialects (all, why) && (!plan->header || header_read_names (all, why)))
        return all;
    sources_free (&all);
    return NULL;
}

size_t sources_n_sources (const sources *all)
{
    return sources_is_table (all) ? COLUMNS_MAX : all->n_sources;
}

const inputs *sources_names (const sources *all)
{
    return &all->names;
}

size_t sources_n_inputs (const sources *all)
{
    if (sources_is_table (all))
        return COLUMNS_MAX;
    return all->blocks ? 0 : all->plan.take * all->n_sources;
}

static sources_answer next_block (sources *all, inputs *next, char *why)
{
    const char *cause;
    next->block = blocks_next (all->blocks, &next->block_size, &cause);
    if (cause)
        inputs_fail (why, "%s: %s", all->sources[0].name, cause);
    return next->block ? SOURCES_MORE : cause ? SOURCES_FAILED : SOURCES_END;
}

sources_answer sources_next (sources *all, inputs *next, char why[PX_WHY_SIZE])
{
    *next = (inputs){0};
    const sources_answer answer = all->blocks ? next_block (all, next, why)
                                  : all->plan.packets
                                      ? reader_next_packet (&all->sources[0], next, why)
                                      : batches_next (all, next, why);
    if (answer != SOURCES_MORE || !sources_is_table (all) || rows_split (all, next, why))
        return answer;
    inputs_free (next);
    return SOURCES_FAILED;
}

void sources_free (sources **all)
{
    if (!*all)
        return;
    for (size_t i = 0; i < (*all)->n_sources; i++)
        reader_close (&(*all)->sources[i]);
    for (size_t i = 0; i < SOURCES_MAX; i++) {
        group *of = &(*all)->groups[i];
        inputs_free_items (of->tuples, of->n_tuples * of->n_sources);
        free (of->tuples);
    }
    blocks_free (&(*all)->blocks);
    inputs_free (&(*all)->names);
    inputs_free (&(*all)->lookahead);
    inputs_free (&(*all)->loaded);
    free ((*all)->order);
    free (*all);
    *all = NULL;
}
