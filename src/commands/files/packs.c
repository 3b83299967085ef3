#include "commands/files/packs.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/files/grants.h"
#include "commands/files/rules.h"
#include "core/limits.h"

enum {
    PACK_BYTES = 900 << 10, /* a pack is closed at this size, so that it is one message */
    PACKS_MAX = 256,        /* beyond these limits, the oldest ones are dropped */
    KEPT_BYTES_MAX = 64 << 20,
    ENTRIES_MAX = 1 << 17,
    REFERRED_MAX = 32,
    WAIT_SHARE = 16,
    KEY_SIZE = PATH_MAX + 80,
};
#define WAIT_MIN_NS (2 * PXI_MS)
#define WAIT_MAX_NS PXI_SECOND
#define QUIET_NS PXI_SECOND /* without a new record, after which the collecting begins anew */
#define FRESH_NS (10 * PXI_SECOND) /* older metadata would cause needless conflicts */

typedef struct pack {
    text records;
    int64_t job; /* the start of the policy under which they were made */
    uint64_t opened_ns;
} pack;

/* The latest answer to a request. */
typedef struct entry {
    uint64_t pack, peer;
} entry;

struct packs {
    pthread_mutex_t lock;
    pack ring[PACKS_MAX];
    uint64_t first, n_closed, end; /* the indices of those that are kept; at most one is open */
    uint64_t size;                 /* of their records */
    uint64_t began_ns, added_ns, closes_ns;
    table entries;
};

packs *packs_new (void)
{
    return calloc (1, sizeof (packs)); /* zeros are PTHREAD_MUTEX_INITIALIZER */
}

static void drop_first (packs *in)
{
    PXI_ASSERT (in->first < in->end);
    pack *dropped = &in->ring[in->first++ % PACKS_MAX];
    in->size -= dropped->records.size;
    free (dropped->records.bytes);
}

void packs_free (packs *of)
{
    if (!of)
        return;
    while (of->first < of->end)
        drop_first (of);
    table_clear (&of->entries);
    free (of);
}

/* `kind` is that of the request. */
static const char *make_key (record_kind kind, bool is_digest, const record *of, char key[KEY_SIZE])
{
    const bool is_block = kind == RECORD_WANT_BLOCK;
    pxi_format (key, KEY_SIZE, "%d %d %" PRIx64 " %" PRIx64 "%s", kind, is_digest,
                is_block ? of->offset : 0, is_block ? (uint64_t)of->state.ctime_ns : 0, of->path);
    return key;
}

static uint64_t peer_of (const packs_visit *by)
{
    return pxi_mix_text (0, by->peer);
}

static bool is_fresh (const packs *in, const packs_visit *by, uint64_t index)
{
    const uint64_t opened_ns = in->ring[index % PACKS_MAX].opened_ns;
    return opened_ns >= by->submitted_ns && opened_ns + FRESH_NS > by->now_ns;
}

/* NULL: no pack that is kept has an answer which this command may use. */
static const entry *find (const packs *in, const packs_visit *by, record_kind kind, const char *key)
{
    const entry *found = table_find (&in->entries, key);
    return found && found->pack >= in->first &&
                   in->ring[found->pack % PACKS_MAX].job == by->command->job->start_ns &&
                   (kind == RECORD_WANT_BLOCK || is_fresh (in, by, found->pack))
               ? found
               : NULL;
}

/* ---- referring -------------------------------------------------------------------------------- */

/* A command that names a directory of the software may write there, unlike the others. */
static bool has_common_policy (const exports *command)
{
    TABLE_EACH (const uint32_t, rules, &command->rules) {
        const char *path = table_key (rules);
        if ((*rules & (RULE_NAMED | RULE_WITH)) &&
            (rules_judge (command->job, path, S_IFDIR) & IS_SOFTWARE) &&
            S_ISDIR (file_state_at (path).mode))
            return false;
    }
    return true;
}

/* The lock is held. An empty range: there is no referral. */
static pack_referral choose (packs *in, const packs_visit *by, record_reader requests)
{
    char key[KEY_SIZE];
    pack_referral made = {.first = UINT64_MAX};
    for (record want; record_next (&requests, &want);) {
        for (int i = 0; want.kind <= RECORD_WANT_BLOCK && i <= !!(want.flags & WANT_DIGEST); i++) {
            const entry *found = find (in, by, want.kind, make_key (want.kind, i, &want, key));
            if (!found || found->pack < by->next || found->peer == peer_of (by))
                continue;
            made.first = pxi_min (made.first, found->pack);
            made.end = pxi_max (pxi_max (made.end, found->pack + 1), in->n_closed);
        }
    }
    for (uint64_t i = made.first; i < made.end; i++) {
        if (i == made.first + REFERRED_MAX ||
            in->ring[i % PACKS_MAX].job != by->command->job->start_ns)
            made.end = i;
    }
    for (made.fresh = made.first; made.fresh < made.end && !is_fresh (in, by, made.fresh);)
        made.fresh++;
    made.wait_ns = made.end > in->n_closed ? pxi_above (in->closes_ns, by->now_ns) : 0;
    PXI_ASSERT (made.end <= in->end);
    return made;
}

bool packs_refer (packs *in, const packs_visit *by, record_reader requests, text *reply, text *rest)
{
    pthread_mutex_lock (&in->lock);
    const pack_referral made = choose (in, by, requests);
    pthread_mutex_unlock (&in->lock);
    if (made.first >= made.end || !has_common_policy (by->command))
        return false;
    record_add (reply, &(record){RECORD_PACKS, .path = "/", .bytes = &made, .size = sizeof made});
    for (record want; record_next (&requests, &want);) {
        if (want.kind == RECORD_WANT_BLOCK)
            record_add (reply, &(record){RECORD_BLOCK, BLOCK_POSTPONED, .path = want.path});
        else if (want.kind > RECORD_WANT_BLOCK)
            record_add (rest, &want);
    }
    return true;
}

text packs_read (packs *in, uint64_t index)
{
    text copy = {0};
    pthread_mutex_lock (&in->lock);
    const text *records = &in->ring[index % PACKS_MAX].records;
    if (index >= in->first && index < in->end && records->size && !records->failed) {
        in->n_closed = pxi_max (in->n_closed, index + 1);
        text_add (&copy, records->bytes, records->size);
    }
    pthread_mutex_unlock (&in->lock);
    return copy;
}

/* ---- collecting ------------------------------------------------------------------------------- */

static pack *open_pack (packs *in, const packs_visit *by)
{
    pack *last = &in->ring[(in->end - 1) % PACKS_MAX];
    if (by->now_ns > in->added_ns + QUIET_NS)
        in->began_ns = by->now_ns;
    in->added_ns = by->now_ns;
    if (in->n_closed < in->end && by->now_ns < in->closes_ns && last->records.size < PACK_BYTES &&
        last->job == by->command->job->start_ns)
        return last;
    while (in->end - in->first == PACKS_MAX || in->size > KEPT_BYTES_MAX)
        drop_first (in);
    const uint64_t share_ns = pxi_above (by->now_ns, in->began_ns) / WAIT_SHARE;
    in->closes_ns = by->now_ns + pxi_min (pxi_max (share_ns, WAIT_MIN_NS), WAIT_MAX_NS);
    in->n_closed = in->end++;
    last = &in->ring[in->n_closed % PACKS_MAX];
    *last = (pack){.job = by->command->job->start_ns, .opened_ns = by->now_ns};
    return last;
}

/* Return the kind of request that a record answers for all commands; RECORD_KINDS = none. */
static record_kind classify (const exports *command, const record *told)
{
    const bool is_block =
        told->kind == RECORD_GRANT || told->kind == RECORD_DIGEST ||
        (told->kind == RECORD_BLOCK && !told->flags && told->size < GRANTED_BYTES_MIN);
    const record_kind kind = is_block                       ? RECORD_WANT_BLOCK
                             : told->kind == RECORD_LISTING ? RECORD_WANT_LISTING
                             : told->kind == RECORD_FILE && (told->flags & FILE_IS_SOFTWARE) &&
                                     !(told->flags & FILE_IS_INPUT)
                                 ? RECORD_WANT_FILE
                                 : RECORD_KINDS;
    const mode_t mode = kind == RECORD_WANT_LISTING ? S_IFDIR : told->state.mode;
    return kind != RECORD_KINDS && (rules_judge (command->job, told->path, mode) &
                                    rules_judge (command, told->path, mode) & IS_SOFTWARE)
               ? kind
               : RECORD_KINDS;
}

void packs_collect (packs *in, const packs_visit *by, record_reader reply)
{
    char key[KEY_SIZE];
    for (record told; record_next (&reply, &told);) {
        if (told.kind == RECORD_SIBLINGS)
            packs_collect (in, by, records_of (told.bytes, told.size));
        const record_kind kind = classify (by->command, &told);
        if (kind == RECORD_KINDS)
            continue;
        make_key (kind, told.kind == RECORD_DIGEST, &told, key);
        pthread_mutex_lock (&in->lock);
        if (in->entries.n == ENTRIES_MAX)
            table_clear (&in->entries);
        entry *added =
            find (in, by, kind, key) ? NULL : table_get (&in->entries, key, sizeof *added);
        if (added) {
            text *records = &open_pack (in, by)->records;
            in->size -= records->size;
            record_add (records, &told);
            in->size += records->size;
            *added = (entry){in->end - 1, peer_of (by)};
        }
        pthread_mutex_unlock (&in->lock);
    }
}
