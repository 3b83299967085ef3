/* The directories that a command has listed, and the names that it has changed in them, for listing_set.c. */
#include <stdlib.h>

#include "base/number.h"
#include "commands/worker/model/state.h"

/* A listing that was prefetched before the command saw a newer file could lack names that are older than that file. */
static void prepare (file_model *in, const node *directory)
{
    fact *known = directory->origin ? table_find (&in->facts, directory->origin) : NULL;
    if (known && known->view.listed.since < in->view.clock)
        known->view.listed.checked_ns = 0;
}

static void show (file_model *in, node *directory, bool may_be_import)
{
    fact *known = directory->origin ? table_find (&in->facts, directory->origin) : NULL;
    if (!known || (directory->flags & FILE_IS_UNVALIDATED))
        return;
    text patterns = {0};
    listing_use use = {directory->origin, in->plan.place->home, &known->listing,
                       in->feeder->now_ns (), .is_binding = in->view.has_locked};
    use.may_be_import = use.is_absolute = may_be_import;
    const bool is_import = listing_set_is_import (&use);
    if (is_import && !(directory->flags & FILE_TAKES_NEW))
        return;
    /* A pack may be older than a file that the command has waited for. */
    if (!is_import && in->referral.end && (directory->flags & FILE_IS_SOFTWARE))
        known->saw |= SAW_STRICT;
    use.patterns = is_import ? NULL : in->feeder->find_patterns ((pid_t)in->caller, &patterns);
    listing_set_note (&in->shown, &use);
    free (patterns.bytes);
}

int listings_read (file_model *in, node *directory, bool may_be_import, text *to)
{
    if (!may_be_import)
        prepare (in, directory);
    const int error = tree_list (in, directory, to);
    if (!error)
        show (in, directory, may_be_import);
    return error;
}

/* Find the claims among the names that lead to a changed node. A file that is not blind is in the read set anyway. */
static void add_claims (file_model *in, node *changed, text *to)
{
    char path[PATH_MAX];
    for (node *at = changed; at->parent; at = at->parent) {
        const name_use use = {at->parent->origin, at->leaf, at->made_ns, S_ISDIR (at->state.mode),
                              !S_ISDIR (at->state.mode) && at->only_appends};
        if (use.directory &&
            (use.is_directory || use.is_log || in->plan.has_copies || log_is_blind (at)) &&
            listing_set_claim (&in->shown, &use, in->plan.is_once) &&
            tree_path (in, at, NULL, path))
            record_add (to, &(record){RECORD_SAW, .path = path});
    }
}

/* Return when the command last added a name to a new directory, or below it. */
static uint64_t find_last_name (const node *of)
{
    uint64_t last_ns = of->made_ns;
    TABLE_EACH (const dentry, at, &of->names) {
        if (at->node && at->node->parent == of)
            last_ns = pxi_max (last_ns, find_last_name (at->node));
    }
    return last_ns;
}

/* Return when a change was finished, or 0. */
static uint64_t find_end (const change *step)
{
    return step->kind == RECORD_WRITE   ? step->node->closed_ns
           : step->kind == RECORD_MKDIR ? pxi_max (step->made_ns, find_last_name (step->node))
                                        : step->made_ns;
}

/* A heartbeat has only the claims, since the command may be about to poll the other listings. */
void listings_add_reads (file_model *in, bool is_heartbeat, text *to)
{
    uint64_t finished_ns = UINT64_MAX;
    if (!in->shown.directories.n && !in->shown.has_failed)
        return;
    EACH_CHANGE (at, in) {
        if (!log_is_kept (at->node) || (at->node->flags & FILE_IS_CACHE))
            continue;
        add_claims (in, at->node, to);
        const uint64_t at_ns = at->made_ns < finished_ns ? find_end (at) : 0;
        if (at_ns && at_ns < finished_ns)
            finished_ns = at_ns;
    }
    PXI_LIST_EACH_OF (const node, directory, in_model, &in->nodes) {
        TABLE_EACH (const dentry, at, &directory->names) {
            if (at->is_changed && !at->was_listed && directory->origin)
                listing_set_note_own (&in->shown, directory->origin, table_key (at));
        }
    }
    listing_set_add_reads (&in->shown, finished_ns, is_heartbeat || in->plan.is_once, to);
}

/* A virtual root does not note a search for modules in a directory that takes no new names. */
void listings_add_fact (const file_model *in, const fact *of, text *to)
{
    const bool is_exact = of->saw & SAW_STRICT;
    const record saw = {RECORD_SAW_LISTING, is_exact || in->plan.has_old_listings ? SAW_STRICT : 0,
                        .path = table_key (of)};
    const bool is_narrow = !is_exact && (in->plan.has_copies || (of->flags & FILE_TAKES_NEW));
    listing_add_record (
        to, saw, is_narrow ? listing_set_find_patterns (&in->shown, saw.path) : NULL, &of->listing);
}
