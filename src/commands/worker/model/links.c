/* Hard links among copies. New ones go into the log. The names of a file on the submitter get separate copies,
 * so an observed command is aborted where that could change its result. */
#include "commands/worker/model/copies.h"

static bool is_original (const item *of)
{
    return of->put.mode && of->now.mode && !of->is_gone && of->put.inode == of->now.inode;
}

static bool is_modified (const item *of)
{
    return of->now.mode != of->put.mode || of->now.size != of->put.size ||
           of->now.mtime_ns != of->put.mtime_ns;
}

/* Return the first item that was registered for a file, which may be `of`. */
static item *first_name (copy_model *in, table *files, const file_state *state, item *of)
{
    char key[FILE_KEY_SIZE];
    item **first = table_get (files, file_state_key (state, key), sizeof (item *));
    if (!first) {
        model_fail (&in->model);
        return of;
    }
    return *first ? *first : (*first = of);
}

/* The other names of a file would miss a change to this one, or lose their link to it. Programs such as tar and du
 * also notice links among files that they only read. */
static void check_old_links (copy_model *in)
{
    table files = {0};
    TABLE_EACH (item, at, &in->items) {
        if (!S_ISREG (at->sent.mode) || at->sent.n_links < 2 || !at->original_uses ||
            at->is_dropped)
            continue;
        const item *other = first_name (in, &files, &at->sent, at);
        const bool is_lost =
            !is_original (at) && at->original_uses & (USES_OF_WRITERS | USE_SET | USE_MOVE);
        const bool is_split = other != at && ((in->may_retry && at->flags & FILE_WRITES) ||
                                              (is_original (at) && is_modified (at)) ||
                                              (is_original (other) && is_modified (other)));
        if (is_lost || is_split)
            model_abort (&in->model, ABORT_HARD_LINK, table_key (at));
    }
    table_clear (&files);
}

/* The log links to the name that a file has kept, or else to its first one. */
static void find_new_links (copy_model *in)
{
    table files = {0};
    for (int is_new = 0; is_new < 2; is_new++) {
        TABLE_EACH (item, at, &in->items) {
            if (!S_ISREG (at->now.mode) || at->now.n_links < 2 || !at->is_wanted ||
                is_new == is_original (at))
                continue;
            item *first = first_name (in, &files, &at->now, at);
            at->linked_to = first == at ? NULL : first;
        }
    }
    table_clear (&files);
}

void links_examine (copy_model *in)
{
    check_old_links (in);
    if (in->is_changed || !in->is_observed)
        find_new_links (in);
}
