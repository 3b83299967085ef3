/* Which directory listings must still hold at the commit. Validating all of them would restart every command that lists
 * a directory in which others write, so these rules make a listing binding only in two cases:
 *
 * - It follows a finished write or a lock, so it may decide which command is the last one (as in refresh.c).
 *   A file that is still open, such as that of `> out`, is no finished write. Nor is a directory that is filled later.
 * - The command then *claims* a numbered name that the listing lacked, as when it takes the next run number. For a
 *   file, that name must still be missing. For a directory, so must all subdirectories with the same number.
 *
 * With weaker evidence, only the next name of a series is a claim, and only that name must be missing. That applies to
 * a file that the command appends to, to a listing that may be Python's search for modules, and to a command that
 * cannot start again. A listing for whose change the command has waited is not binding. Names that the command has
 * changed itself do not count, since they are validated like any file. Nor do names that match none of the patterns for
 * which it has listed the directory (patterns.h). */
#include "commands/worker/model/listing_set.h"

#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "commands/worker/model/state.h"

enum { PATTERNS_BYTES_MAX = 4096 /* each name is compared with them */ };

/* ---- listings --------------------------------------------------------------------------------- */

typedef struct sight {
    text names;
    table index;      /* of `names`; made at its first use */
    uint64_t seen_ns; /* 0 = there is no such listing */
    bool is_binding;
} sight;

/* OUTDATED is the latest listing between FIRST and LAST that differs from its successor. */
enum { FIRST, OUTDATED, LAST, FIRST_IMPORT, LAST_IMPORT, SIGHTS };

/* The listings of one directory. */
typedef struct shown {
    sight sights[SIGHTS];
    text patterns, later_patterns; /* of those that are no imports, and of all but the first */
    text all_patterns;
    uint32_t n_sights, n_imports;
    bool is_awaited;
    /* Until the read set is written: */
    table claimed;
    text own; /* names that do not count */
    bool has_claimed_directory;
    uint64_t number; /* of the claimed directories; 0 = they have several */
} shown;

static void drop_sight (sight *of)
{
    free (of->names.bytes);
    table_clear (&of->index);
    *of = (sight){0};
}

static void keep_sight (listing_set *in, sight *to, const listing_use *use, uint64_t seen_ns)
{
    drop_sight (to);
    *to = (sight){.seen_ns = seen_ns, .is_binding = use->is_binding};
    text_add (&to->names, use->names->size ? use->names->bytes : "", use->names->size);
    in->has_failed |= to->names.failed;
}

static void add_patterns (text *to, const char *added)
{
    PXI_ASSERT (*added == '/');
    if (to->size > PATTERNS_BYTES_MAX) {
        to->size = 0;
        text_put (to, LISTING_ALL);
    }
    if (!to->size || !strstr (to->bytes, added))
        text_put (to, added);
}

/* Return true if two listings differ in a name that matches. */
static bool differ (const text *patterns, const text *one, const text *other)
{
    const record saw = {.bytes = patterns->bytes,
                        .size = patterns->failed ? 0 : patterns->size + 1};
    uint64_t sums[2];
    if (one->size == other->size && (!one->size || !memcmp (one->bytes, other->bytes, one->size)))
        return false;
    return !listing_sum_for (&saw, one, sums) || !listing_sum_for (&saw, other, sums + 1) ||
           sums[0] != sums[1];
}

/* Only repeating a pattern is polling. A shell does not tell which one a listing is for, so all get an equal share. */
static bool is_polled (const shown *of, uint64_t now_ns)
{
    uint32_t n_patterns = 0;
    for (const char *at = of->patterns.bytes; at && (at = strchr (at, '*'));
         at = strchrnul (at, '/'))
        n_patterns++;
    const uint32_t n_rounds = 1 + (of->n_sights - 1) / pxi_max (n_patterns, 1);
    return refresh_is_polling (n_rounds, n_rounds, now_ns - of->sights[FIRST].seen_ns);
}

static bool has_modules (const listing_use *use)
{
    return use->has_own_module ||
           (use->names->size && memmem (use->names->bytes, use->names->size, ".py", sizeof ".py"));
}

bool listing_set_is_import (const listing_use *use)
{
    return use->may_be_import && (!strcmp (use->directory, use->home) || has_modules (use));
}

void listing_set_note (listing_set *in, const listing_use *use)
{
    const char *patterns = use->patterns ? use->patterns : LISTING_ALL;
    shown *of = table_get (&in->directories, use->directory, sizeof *of);
    in->has_failed |= !of;
    if (!of)
        return;
    sight *first = &of->sights[FIRST], *last = &of->sights[LAST];
    PXI_ASSERT (use->now_ns > 0);
    PXI_ASSERT (use->now_ns >= first->seen_ns);
    PXI_ASSERT (!of->n_sights == !first->seen_ns);
    add_patterns (&of->all_patterns, patterns);
    if (listing_set_is_import (use)) {
        /* A script in the start directory lists it once for its imports. */
        const bool is_home = !strcmp (use->directory, use->home);
        const int which = of->sights[FIRST_IMPORT].seen_ns ? LAST_IMPORT : FIRST_IMPORT;
        if (of->n_imports++ || !use->is_absolute || !is_home || !has_modules (use))
            keep_sight (in, &of->sights[which], use, use->now_ns);
        return;
    }
    add_patterns (&of->patterns, patterns);
    if (!of->n_sights++) {
        keep_sight (in, first, use, use->now_ns);
        return;
    }
    if (last->seen_ns && differ (&of->later_patterns, &last->names, use->names)) {
        drop_sight (&of->sights[OUTDATED]);
        of->sights[OUTDATED] = *last;
        *last = (sight){0};
    }
    add_patterns (&of->later_patterns, patterns);
    keep_sight (in, last, use, use->now_ns);
    if (is_polled (of, use->now_ns) && differ (&of->patterns, &first->names, use->names)) {
        keep_sight (in, first, use, first->seen_ns);
        of->is_awaited = true;
    }
}

const text *listing_set_find_patterns (const listing_set *in, const char *directory)
{
    const shown *of = table_find (&in->directories, directory);
    return of ? &of->all_patterns : NULL;
}

void listing_set_forget (listing_set *in, const char *directory)
{
    shown *of = table_find (&in->directories, directory);
    if (!of)
        return;
    PXI_ASSERT (!of->claimed.n);
    for (int i = 0; i < SIGHTS; i++)
        drop_sight (&of->sights[i]);
    free (of->patterns.bytes);
    free (of->later_patterns.bytes);
    free (of->all_patterns.bytes);
    free (of->own.bytes);
    *of = (shown){0};
}

void listing_set_clear (listing_set *in)
{
    TABLE_EACH (const shown, at, &in->directories)
        listing_set_forget (in, table_key (at));
    table_clear (&in->directories);
    in->has_failed = false;
}

/* ---- the read set ----------------------------------------------------------------------------- */

bool listing_set_index_names (const text *listing, table *index)
{
    size_t at = index->n ? listing->size : 0;
    while (at < listing->size && table_get (index, listing->bytes + at + 1, 0))
        at += strlen (listing->bytes + at + 1) + 2;
    return at >= listing->size;
}

static bool precedes (const sight *seen, const name_use *use)
{
    return seen->seen_ns && seen->seen_ns <= use->made_ns;
}

bool listing_set_claim (listing_set *in, const name_use *use, bool is_once)
{
    shown *of = table_find (&in->directories, use->directory);
    const uint64_t number = listing_number (use->leaf);
    if (!of || !number || table_find (&of->claimed, use->leaf))
        return false;
    const bool is_import = !precedes (&of->sights[FIRST], use),
               is_weak = is_import || is_once || use->is_log;
    sight *first = &of->sights[is_import ? FIRST_IMPORT : FIRST],
          *last = &of->sights[is_import ? LAST_IMPORT : LAST];
    in->has_failed |= !listing_set_index_names (&first->names, &first->index) ||
                      !listing_set_index_names (&last->names, &last->index);
    if (!precedes (first, use) || table_find (&first->index, use->leaf) ||
        (is_weak && !listing_is_next (&first->index, use->leaf) &&
         !listing_is_next (&last->index, use->leaf)))
        return false;
    in->has_failed |= !table_get (&of->claimed, use->leaf, 0);
    if (is_weak || !use->is_directory)
        return true;
    of->number = !of->has_claimed_directory || of->number == number ? number : 0;
    of->has_claimed_directory = true;
    return false;
}

void listing_set_note_own (listing_set *in, const char *directory, const char *leaf)
{
    shown *of = table_find (&in->directories, directory);
    if (of && !table_find (&of->claimed, leaf))
        text_push (&of->own, leaf);
}

static void add_sight (const shown *of, int which, uint32_t flags, text *to)
{
    PXI_ASSERT (of->sights[which].seen_ns);
    record saw = {RECORD_SAW_LISTING, SAW_STRICT | flags, .path = table_key (of),
                  .bytes = of->own.bytes, .size = of->own.size};
    saw.state.size = flags & SAW_ONLY_DIRECTORIES ? of->number : 0;
    to->failed |= of->own.failed;
    listing_add_record (to, saw, which == FIRST ? &of->patterns : &of->later_patterns,
                        &of->sights[which].names);
}

/* The patterns of the first listing include the later ones, so a repetition needs no record of its own. */
void listing_set_add_reads (listing_set *in, uint64_t finished_ns, bool only_claims, text *to)
{
    TABLE_EACH (shown, at, &in->directories) {
        const sight *added = NULL;
        if (at->has_claimed_directory)
            add_sight (at, FIRST, SAW_ONLY_DIRECTORIES, to);
        for (int i = FIRST; i <= LAST && !only_claims && !at->is_awaited; i++) {
            const sight *seen = &at->sights[i];
            if ((!seen->is_binding && seen->seen_ns <= finished_ns) ||
                (added && !differ (&at->later_patterns, &added->names, &seen->names)))
                continue;
            add_sight (at, i, 0, to);
            added = seen;
        }
        table_clear (&at->claimed);
        at->own.size = 0;
        at->has_claimed_directory = false;
    }
    to->failed |= in->has_failed;
}
