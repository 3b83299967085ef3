#include "commands/policy/fallback.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/number.h"
#include "base/prng.h"
#include "commands/policy/describe.h"
#include "commands/host/programs.h"
#include "commands/template/shell.h"

enum {
    DOUBLINGS_MAX = 5, /* of the pause */
    VARIANTS_MAX = 3,  /* paused kinds of one program, from which on they are widened */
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

static uint64_t programs_of (const char *const *words)
{
    uint64_t kind = 0;
    const char *script = program_script (words);
    if (script)
        return fallback_kind_of_script (script);
    while (*words && add_program (&kind, *words))
        words++;
    return kind;
}

static void add_words (fallback_key *to, const char *string)
{
    uint64_t hash = 0;
    do {
        const unsigned char byte = (unsigned char)*string;
        if (byte > 127 || isalpha (byte))
            hash = pxi_mix64 (hash ^ byte);
        else if (hash) {
            for (int i = 0; i < 2; i++, hash >>= 16)
                to->words[hash / 64 % FALLBACK_SET_SIZE] |= UINT64_C (1) << hash % 64;
            hash = 0;
        }
    } while (*string++);
}

fallback_key fallback_key_of (const char *const *words)
{
    fallback_key key = {.program = programs_of (words)};
    for (; *words; words++)
        add_words (&key, *words);
    return key;
}

static bool includes (const fallback_key *kind, const fallback_key *command)
{
    uint64_t missing = 0;
    for (int i = 0; i < FALLBACK_SET_SIZE; i++)
        missing |= kind->words[i] & ~command->words[i];
    return kind->program == command->program && !missing;
}

/* Keep the words that a command has, too, and return their number of bits. */
static int widen (fallback_key *kind, const fallback_key *command)
{
    int n = 0;
    for (int i = 0; i < FALLBACK_SET_SIZE; i++) {
        kind->words[i] &= command->words[i];
        n += __builtin_popcountll (kind->words[i]);
    }
    return n;
}

/* ---- decisions -------------------------------------------------------------------------------- */

/* A kind that has paused comes first. */
static fallback_kind *find (fallback *in, const fallback_key *command)
{
    fallback_kind *found = NULL;
    for (fallback_kind *at = in->kinds; at < in->kinds + in->n; at++) {
        if (includes (&at->key, command) && (!found || at->n_aborts > found->n_aborts))
            found = at;
    }
    return found;
}

/* Successes are outdated after many aborts in a row. */
static bool includes_good (const fallback *in, const fallback_key *kind)
{
    const size_t n = in->n_aborts < FALLBACK_GOOD_MAX ? pxi_min (in->n_good, FALLBACK_GOOD_MAX) : 0;
    for (size_t i = 0; i < n; i++) {
        if (includes (kind, &in->good[i]))
            return true;
    }
    return false;
}

/* Widen the most similar kind of the same program so that it includes a command. NULL: none may be widened. */
static fallback_kind *join (fallback *in, const fallback_key *command)
{
    fallback_kind *best = NULL;
    int n_paused = 0, n_best = -1;
    for (const fallback_kind *at = in->kinds; at < in->kinds + in->n; at++)
        n_paused += at->key.program == command->program && at->n_pauses;
    for (fallback_kind *at = in->kinds; at < in->kinds + in->n; at++) {
        fallback_key wider = at->key;
        const int n = widen (&wider, command);
        if (wider.program == command->program && n > n_best &&
            (!at->n_pauses || n_paused >= VARIANTS_MAX) && !includes_good (in, &wider)) {
            best = at;
            n_best = n;
        }
    }
    if (best)
        widen (&best->key, command);
    return best;
}

static fallback_kind *add (fallback *to, const fallback_key *command)
{
    fallback_kind *place = to->kinds;
    for (size_t i = 1; i < to->n; i++)
        place = to->kinds[i].aborted_ns < place->aborted_ns ? &to->kinds[i] : place;
    if (to->n < FALLBACK_KINDS_MAX)
        place = &to->kinds[to->n++];
    *place = (fallback_kind){.key = *command};
    return place;
}

/* A probe that outlives the last aborted attempt will probably succeed, but may take hours. So further ones follow. */
fallback_place fallback_choose (fallback *by, const fallback_key *command, uint64_t now_ns)
{
    fallback_kind *known = find (by, command);
    if (!known || !known->n_pauses)
        return FALLBACK_ANYWHERE;
    if (now_ns < known->until_ns)
        return FALLBACK_LOCAL;
    known->until_ns = now_ns + pxi_max (FALLBACK_PAUSE_NS, 2 * known->wasted_ns);
    known->n_probes++;
    return FALLBACK_PROBE;
}

/* Commands that were sent before a pause began do not double it. */
void fallback_note_abort (fallback *in, const fallback_key *command, uint64_t run_ns,
                          uint64_t now_ns)
{
    fallback_kind *known = find (in, command);
    if (!known && !(known = join (in, command)))
        known = add (in, command);
    in->n_aborts += in->n_aborts < FALLBACK_GOOD_MAX;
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

void fallback_note_success (fallback *in, const fallback_key *command)
{
    for (fallback_kind *known; (known = find (in, command));)
        *known = in->kinds[--in->n];
    in->n_aborts = 0;
    if (!includes_good (in, command))
        in->good[in->n_good++ % FALLBACK_GOOD_MAX] = *command;
}

void fallback_note_missed_probe (fallback *in, const fallback_key *command)
{
    fallback_kind *known = find (in, command);
    if (known && known->n_probes) {
        known->n_probes--;
        known->until_ns = 0;
    }
}
