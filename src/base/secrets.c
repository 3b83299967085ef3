/* Libraries copy keys to places that nobody can list, and free them without wiping. So secrets are found by content. A
 * hash set has every 8 consecutive bytes of each secret, and any 15 bytes of a copy include an aligned word of the set.
 * The set belongs to the process, as its memory does, and is itself excluded from snapshots and core dumps. */
#include "base/secrets.h"

#include <fnmatch.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>

enum { SET_BITS = 14, SET_SIZE = 1 << SET_BITS, WORD = sizeof (uint64_t) };

static pthread_once_t once = PTHREAD_ONCE_INIT;
static _Atomic uint64_t *_Atomic set; /* 0 = an empty place */
/* After the set comes a bit for each hash that occurs in it. These stay in the CPU's cache, unlike the set. */
#define HASHES(places) ((places) + SET_SIZE)
static atomic_uint n_words;
static atomic_bool is_incomplete;

static void make_set (void)
{
    const size_t size = (size_t)SET_SIZE * WORD + SET_SIZE / CHAR_BIT;
    void *memory = mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory != MAP_FAILED && madvise (memory, size, MADV_DONTDUMP) == 0)
        set = memory;
}

static uint64_t word_at (const void *bytes, size_t offset)
{
    uint64_t word;
    memcpy (&word, (const char *)bytes + offset, WORD);
    return word;
}

static size_t hash_of (uint64_t word)
{
    return word * UINT64_C (0x9e3779b97f4a7c15) >> (64 - SET_BITS);
}

/* Return the place that has the word, or the empty one where it belongs. */
static _Atomic uint64_t *find (_Atomic uint64_t *places, uint64_t word)
{
    size_t at = hash_of (word);
    for (uint64_t held; (held = places[at]) && held != word;)
        at = (at + 1) % SET_SIZE;
    return &places[at];
}

void pxi_secret_add (const void *bytes, size_t size)
{
    pthread_once (&once, make_set);
    for (size_t at = 0; at + WORD <= size;) {
        if (!set || n_words > SET_SIZE / 2) {
            is_incomplete = true;
            return;
        }
        uint64_t word = word_at (bytes, at), held = 0;
        HASHES (set)[hash_of (word) / 64] |= UINT64_C (1) << hash_of (word) % 64;
        n_words += atomic_compare_exchange_strong (find (set, word), &held, word);
        at += !held || held == word;
    }
}

bool pxi_secrets_are_known (void)
{
    return !is_incomplete;
}

bool pxi_secrets_occur (const void *bytes, size_t size)
{
    _Atomic uint64_t *places = set;
    for (size_t at = 0; places && at + WORD <= size; at += WORD) {
        const size_t hash = hash_of (word_at (bytes, at));
        if (HASHES (places)[hash / 64] >> hash % 64 & 1 && *find (places, word_at (bytes, at)))
            return true;
    }
    return false;
}

void pxi_secrets_omit (void *to, const void *from, size_t size)
{
    _Atomic uint64_t *places = set;
    memcpy (to, from, size);
    for (size_t at = 0; places && at + WORD <= size; at += WORD) {
        if (!*find (places, word_at (from, at)))
            continue;
        for (size_t near = at ? at - WORD + 1 : 0; near < at + WORD && near + WORD <= size;
             near++) {
            if (*find (places, word_at (from, near)))
                memset ((char *)to + near, 0, WORD);
        }
    }
}

/* A URL may have a password between its user and its host. */
bool pxi_variable_is_secret (const char *variable)
{
    for (const char *at = variable; (at = strstr (at, "://"));) {
        at += strlen ("://");
        const char *host = memchr (at, '@', strcspn (at, "/ "));
        if (host && memchr (at, ':', (size_t)(host - at)))
            return true;
    }
    /* One extended pattern is much slower, which each call of peer-cc would pay for all its variables. */
    static const char *const patterns[] = {
        "*SECRET*", "*PASSWORD*", "*PASSWD*", "*PASSPHRASE*", "*CREDENTIAL*", "*TOKEN", "*TOKEN_*",
        "*KEY",     "*KEY_*",     "PASS",     "*_PASS",       "PAT",          "*_PAT",  "AUTH",
        "*_AUTH",   "*_PWD",      NULL};
    char name[NAME_MAX + 1];
    const size_t size = strcspn (variable, "=");
    *(char *)mempcpy (name, variable, size < NAME_MAX ? size : NAME_MAX) = '\0';
    const char *const *pattern = patterns;
    while (*pattern && fnmatch (*pattern, name, FNM_CASEFOLD) != 0)
        pattern++;
    return *pattern != NULL;
}
