/* Which directory listings must still hold at the commit. Validating all of them would restart every command that lists
 * a directory in which others write, so a listing is binding only in these cases:
 *
 * - It follows a finished write or a lock, so it may decide which command is the last one (as reads do in refresh.c).
 *   A file that is still open, such as that of `> out`, is no finished write. Nor is a directory that is filled later.
 * - The command then *claims* a numbered name that the listing lacked, as when it takes the next run number. For a
 *   file, that name must still be missing. For a directory, so must all subdirectories with the same number.
 *
 * With weaker evidence, only the next name of a series is a claim, and only that name must be missing. That applies to
 * a file that the command appends to, to a listing that may be Python's search for modules, and to a command that
 * cannot start again. A listing for whose change the command has waited is not binding. Names that the command has
 * changed itself do not count, since they are validated like any file. Nor do names that match none of the patterns for
 * which it has listed the directory (worker/patterns.h). */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>

#include "base/clock.h"
#include "base/number.h"
#include "commands/worker/patterns.h"
#include "commands/worker/root/state.h"

typedef struct sight {
    text names;
    uint64_t seen_ns;
    bool follows_lock;
} sight;

/* The listings of one directory that the command has got. The key in in->shown is its path on the submitter. */
struct shown {
    node *directory;
    sight first, last;
    sight outdated;                /* the latest one between them that differs from its successor */
    text patterns, later_patterns; /* of all of them, and of all but the first */
    sight first_import, last_import; /* those that may be Python's search for modules */
    uint32_t n_sights, n_imports;
    bool is_awaited;
    /* While the read set is written: */
    table known, latest; /* the names of the first and the last listing */
    table claimed;       /* numbered names that the first one lacks */
    bool has_claimed_directory;
    uint64_t number; /* of the claimed directories; 0 = they have several */
};

static bool has_script (const text *listing)
{
    return listing->size && memmem (listing->bytes, listing->size, ".py", sizeof ".py");
}

/* Python examines each directory of sys.path by its absolute path, and then lists it. */
bool listings_is_import (const vroot *in, const node *directory)
{
    if (!directory->origin || directory->has_unseen_change || !caller_is (in, "@(python|pypy)*"))
        return false;
    if (in->n_mappable || !(directory->flags & FILE_TAKES_NEW))
        return true;
    const system_call call = caller_read_call (in);
    return call.number != SYS_openat || caller_read_byte (in, call.arguments[1]) == '/';
}

/* A listing that was prefetched before the command saw a newer file could lack names that are older than that file. */
void listings_prepare (vroot *in, const node *directory)
{
    fact *known = directory->origin ? table_find (&in->facts, directory->origin) : NULL;
    if (known && known->view.listed.since < in->view.clock)
        known->view.listed.checked_ns = 0;
}

static void copy_sight (sight *to, const text *names, bool follows_lock)
{
    to->names.size = 0;
    text_add (&to->names, names->size ? names->bytes : "", names->size);
    to->seen_ns = pxi_clock_ns ();
    to->follows_lock = follows_lock;
}

/* Return true if two listings differ in a name that matches. */
static bool differ (const text *patterns, const text *one, const text *other)
{
    const record saw = {.bytes = patterns->bytes,
                        .size = patterns->failed ? 0 : patterns->size + 1};
    uint64_t sums[2];
    return !listing_sum_for (&saw, one, sums) || !listing_sum_for (&saw, other, sums + 1) ||
           sums[0] != sums[1];
}

/* Only repeating a pattern is polling. A shell does not tell which one a listing is for, so all get an equal share. */
static bool is_polling (const shown *of)
{
    uint32_t n_patterns = 0;
    for (const char *at = of->patterns.bytes; at && (at = strchr (at, '*'));
         at = strchrnul (at, '/'))
        n_patterns++;
    const uint32_t n_rounds = 1 + (of->n_sights - 1) / pxi_max (n_patterns, 1);
    return refresh_is_polling (n_rounds, n_rounds, of->first.seen_ns);
}

int listings_show (vroot *in, node *directory, bool may_be_import)
{
    const fact *known = directory->origin ? table_find (&in->facts, directory->origin) : NULL;
    if (!known || (directory->flags & FILE_IS_UNVALIDATED))
        return 0;
    const bool is_home = !strcmp (directory->origin, in->plan.place->home),
               has_modules = may_be_import && has_script (&known->listing),
               is_import = has_modules || (may_be_import && is_home);
    if (is_import && !(directory->flags & FILE_TAKES_NEW))
        return 0;
    shown *of = table_get (&in->shown, directory->origin, sizeof *of);
    if (!of)
        return root_fail (in);
    directory->shown = of;
    of->directory = directory;
    errno = ENOMEM;
    if (is_import) {
        /* A script in the start directory lists it once for its imports. */
        if (!of->n_imports++ && is_home && has_modules)
            return 0;
        sight *kept = of->first_import.seen_ns ? &of->last_import : &of->first_import;
        copy_sight (kept, &known->listing, false);
        return kept->names.failed ? root_fail (in) : 0;
    }
    const bool is_first = !of->n_sights++;
    if (of->last.seen_ns && differ (&of->later_patterns, &of->last.names, &known->listing)) {
        free (of->outdated.names.bytes);
        of->outdated = of->last;
        of->last = (sight){0};
    }
    patterns_add (&of->patterns, (pid_t)in->caller);
    if (!is_first)
        patterns_add (&of->later_patterns, (pid_t)in->caller);
    copy_sight (is_first ? &of->first : &of->last, &known->listing, in->view.has_locked);
    if (!is_first && is_polling (of) && differ (&of->patterns, &of->first.names, &of->last.names)) {
        const uint64_t first_ns = of->first.seen_ns;
        copy_sight (&of->first, &known->listing, in->view.has_locked);
        of->first.seen_ns = first_ns;
        of->is_awaited = true;
    }
    return of->first.names.failed || of->last.names.failed ? root_fail (in) : 0;
}

/* ---- the read set ----------------------------------------------------------------------------- */

static void add_names (table *to, const text *all, text *log)
{
    for (size_t at = to->n ? all->size : 0; at < all->size; at += strlen (all->bytes + at + 1) + 2)
        log->failed |= !table_get (to, all->bytes + at + 1, 0);
}

/* Return true if a node has a numbered name that an earlier listing lacks. */
static bool is_unlisted (shown *in, const node *made, text *to)
{
    const sight *basis = in->n_sights ? &in->first : &in->first_import;
    if (!basis->seen_ns || made->made_ns < basis->seen_ns || !listing_number (made->leaf))
        return false;
    add_names (&in->known, &basis->names, to);
    add_names (&in->latest, in->n_sights ? &in->last.names : &in->last_import.names, to);
    return !table_find (&in->known, made->leaf);
}

/* Find the claims among the names that lead to a changed node. */
static void add_claims (const vroot *in, const change *step, text *to)
{
    char path[PATH_MAX];
    for (node *at = step->node; at->parent; at = at->parent) {
        shown *above = at->parent->shown;
        const bool is_directory = S_ISDIR (at->state.mode);
        if (!above || (!is_directory && !at->only_appends && !log_is_blind (at)) ||
            !is_unlisted (above, at, to) || table_find (&above->claimed, at->leaf))
            continue;
        const bool is_weak =
            !above->n_sights || in->plan.is_once || (!is_directory && at->only_appends);
        if (is_weak && !listing_is_next (&above->known, at->leaf) &&
            !listing_is_next (&above->latest, at->leaf))
            continue;
        to->failed |= !table_get (&above->claimed, at->leaf, 0);
        if (is_directory && !is_weak) {
            const uint64_t number = listing_number (at->leaf);
            above->number = !above->has_claimed_directory || above->number == number ? number : 0;
            above->has_claimed_directory = true;
        } else if (tree_path (in, at, NULL, path)) {
            record_add (to, &(record){RECORD_SAW, .path = path});
        }
    }
}

static void add_sight (const shown *of, const sight *seen, uint32_t flags, text *to)
{
    text own = {0};
    TABLE_EACH (const name, at, &of->directory->names) {
        if (at->is_changed && !table_find (&of->claimed, table_key (at)))
            text_push (&own, table_key (at));
    }
    record saw = {RECORD_SAW_LISTING, SAW_STRICT | flags, .path = table_key (of),
                  .bytes = own.bytes, .size = own.size};
    saw.state.size = flags & SAW_ONLY_DIRECTORIES ? of->number : 0;
    to->failed |= own.failed;
    listing_add_record (to, saw, seen == &of->first ? &of->patterns : &of->later_patterns,
                        &seen->names);
    free (own.bytes);
}

/* Return when the command last added a name to a new directory, or below it. */
static uint64_t find_last_name (const node *of)
{
    uint64_t last_ns = of->made_ns;
    TABLE_EACH (const name, at, &of->names) {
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
void listings_add_reads (vroot *in, bool is_heartbeat, text *to)
{
    uint64_t finished_ns = UINT64_MAX;
    if (!in->shown.n)
        return;
    EACH_CHANGE (at, in) {
        if (!log_is_kept (at->node) || (at->node->flags & FILE_IS_CACHE))
            continue;
        add_claims (in, at, to);
        const uint64_t at_ns = at->made_ns < finished_ns ? find_end (at) : 0;
        if (at_ns && at_ns < finished_ns)
            finished_ns = at_ns;
    }
    TABLE_EACH (shown, at, &in->shown) {
        const sight *const all[] = {&at->first, &at->outdated, &at->last};
        if (at->has_claimed_directory)
            add_sight (at, &at->first, SAW_ONLY_DIRECTORIES, to);
        for (int i = 0; i < 3 && !is_heartbeat && !at->is_awaited && !in->plan.is_once; i++) {
            if (all[i]->follows_lock || all[i]->seen_ns > finished_ns)
                add_sight (at, all[i], 0, to);
        }
        table_clear (&at->known);
        table_clear (&at->latest);
        table_clear (&at->claimed);
        at->has_claimed_directory = false;
    }
}

/* A search for modules is not noted in a directory that takes no new names. */
void listings_add_fact (const vroot *in, const fact *of, text *to)
{
    const shown *seen = table_find (&in->shown, table_key (of));
    const record saw = {RECORD_SAW_LISTING, of->saw & SAW_STRICT, .path = table_key (of)};
    const bool is_narrow = seen && !seen->n_imports && !saw.flags && (of->flags & FILE_TAKES_NEW);
    listing_add_record (to, saw, is_narrow ? &seen->patterns : NULL, &of->listing);
}

void listings_forget (shown *of)
{
    free (of->first.names.bytes);
    free (of->last.names.bytes);
    free (of->outdated.names.bytes);
    free (of->patterns.bytes);
    free (of->later_patterns.bytes);
    free (of->first_import.names.bytes);
    free (of->last_import.names.bytes);
    if (of->directory)
        of->directory->shown = NULL;
    *of = (shown){0};
}

void listings_clear (vroot *in)
{
    TABLE_EACH (shown, at, &in->shown)
        listings_forget (at);
    table_clear (&in->shown);
}
