#include "commands/protocol/fallback.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/number.h"
#include "base/prng.h"
#include "commands/protocol/describe.h"
#include "commands/protocol/programs.h"

enum {
    DOUBLINGS_MAX = 5, /* of the pause */
    WASTE_PART = 4,    /* a pause is so many times as long as the attempt that was discarded */
};

/* ---- kinds ------------------------------------------------------------------------------------ */

/* Add a word in the place of a program to a kind. Return true if a later word is the real program or script. Digits do
 * not count, so generated scripts such as job17.sh are one kind. */
static bool add_program (uint64_t *kind, const char *word)
{
    const char *slash = strrchr (word, '/'), *name = slash ? slash + 1 : word;
    if (*word == '-' || strchr (word, '=') || !word[strspn (word, "0123456789")])
        return true;
    if (strpbrk (word, " \t\n()")) /* code for an interpreter, which may contain the input */
        return false;
    for (const char *at = name; *at; at++)
        *kind = isdigit ((unsigned char)*at) ? *kind : pxi_mix64 (*kind ^ (unsigned char)*at);
    *kind = pxi_mix64 (*kind + 1);
    return describe_is_launcher (name);
}

uint64_t fallback_kind_of_script (const char *script)
{
    uint64_t kind = 0;
    text word = {0};
    split_word where;
    bool follows = false, is_launched = false;
    const char *document = strstr (script, "<<");
    const size_t end = document ? (size_t)(document - script) : strlen (script);
    for (size_t at = 0; at < end && split_next (script, &at, &word, &where);) {
        if (program_is_word (script, &word, &where, &follows) || is_launched)
            is_launched = add_program (&kind, word.bytes);
    }
    free (word.bytes);
    return kind;
}

uint64_t fallback_kind_of_words (const char *const *words)
{
    uint64_t kind = 0;
    const char *script = program_script (words);
    if (script)
        return fallback_kind_of_script (script);
    while (*words && add_program (&kind, *words))
        words++;
    return kind;
}

/* ---- decisions -------------------------------------------------------------------------------- */

static fallback_kind *find (fallback *in, uint64_t kind)
{
    for (size_t i = 0; i < in->n; i++) {
        if (in->kinds[i].id == kind)
            return &in->kinds[i];
    }
    return NULL;
}

static fallback_kind *add (fallback *to, uint64_t kind)
{
    fallback_kind *place = to->kinds;
    for (size_t i = 1; i < to->n; i++)
        place = to->kinds[i].aborted_ns < place->aborted_ns ? &to->kinds[i] : place;
    if (to->n < FALLBACK_KINDS_MAX)
        place = &to->kinds[to->n++];
    *place = (fallback_kind){.id = kind};
    return place;
}

/* A probe that outlives the last aborted attempt will probably succeed, but may take hours. So further ones follow. */
fallback_place fallback_choose (fallback *by, uint64_t kind, uint64_t now_ns)
{
    fallback_kind *known = find (by, kind);
    if (!known || !known->n_pauses)
        return FALLBACK_ANYWHERE;
    if (now_ns < known->until_ns)
        return FALLBACK_LOCAL;
    known->until_ns = now_ns + pxi_max (FALLBACK_PAUSE_NS, 2 * known->wasted_ns);
    known->n_probes++;
    return FALLBACK_PROBE;
}

/* Commands that were sent before a pause began do not double it. */
void fallback_note_abort (fallback *in, uint64_t kind, uint64_t run_ns, uint64_t now_ns)
{
    fallback_kind *known = find (in, kind);
    if (!known)
        known = add (in, kind);
    known->aborted_ns = now_ns;
    known->wasted_ns = pxi_min (run_ns, UINT64_MAX / 4 / WASTE_PART);
    known->n_aborts += known->n_aborts < FALLBACK_ABORTS;
    if (known->n_aborts < FALLBACK_ABORTS)
        return;
    known->n_pauses += !known->n_pauses || known->n_probes;
    known->n_probes = 0;
    const uint64_t pause_ns = FALLBACK_PAUSE_NS << pxi_min (known->n_pauses - 1, DOUBLINGS_MAX);
    known->until_ns = now_ns + pxi_max (pause_ns, WASTE_PART * known->wasted_ns);
}

void fallback_note_success (fallback *in, uint64_t kind)
{
    fallback_kind *known = find (in, kind);
    if (known)
        *known = in->kinds[--in->n];
}

void fallback_note_missed_probe (fallback *in, uint64_t kind)
{
    fallback_kind *known = find (in, kind);
    if (known && known->n_probes) {
        known->n_probes--;
        known->until_ns = 0;
    }
}
