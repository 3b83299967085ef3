/* Blocks of large inputs that bypass the cache, and stay in memory only until the command has read them.
 *
 * Most jobs read each input once. Over a fast link, caching a block then costs a third as much as fetching it, and
 * displaces files that are used again. So a host caches the first inputs of a job, and further ones only if it has seen
 * an input being used twice. The inputs that it has cached provide that evidence when the job is run again. */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/prng.h"
#include "commands/worker/root/state.h"

enum {
    FIRST_BYTES = 128 << 20,    /* of the inputs of a job, which are always cached */
    FAST_BYTES_PER_MS = 150000, /* more than gigabit Ethernet carries */
    HELD_IN_PROCESS_MAX = 64,
    SEEN_MAX = 1 << 12,
};

static atomic_uint n_held;

/* A block that is fetched again may have changed meanwhile, which only a command that can be repeated survives. */
static input_history *history_for (const vroot *in, const node *file)
{
    const bool may_bypass = (file->flags & (FILE_IS_INPUT | FILE_IS_RACY)) == FILE_IS_INPUT &&
                            file->base.size >= BLOCK_BYTES && !in->plan.is_once &&
                            !in->plan.is_persistent;
    return may_bypass ? in->plan.inputs : NULL;
}

bool bypass_applies (const vroot *in, const node *file)
{
    const input_history *job = history_for (in, file);
    return job && job->is_fast && !job->is_reused && job->fetched_bytes >= FIRST_BYTES;
}

/* Half of the free places are left for the other files that the command may be reading. */
uint64_t bypass_count_room (const vroot *in)
{
    uint64_t n_free = 0;
    for (size_t i = 0; i < HELD_MAX; i++)
        n_free += !in->held[i].bytes;
    return pxi_max (n_free / 2, 1);
}

void bypass_note_fetch (const vroot *in, const node *file, uint64_t size, uint64_t took_ns)
{
    input_history *job = history_for (in, file);
    if (!job)
        return;
    job->fetched_bytes += size;
    if (size >= BLOCK_BYTES && size * PXI_MS >= FAST_BYTES_PER_MS * took_ns)
        job->is_fast = true;
}

void bypass_note_hit (const vroot *in, const node *file)
{
    input_history *job = backing_of (file)->fetched ? NULL : history_for (in, file);
    if (job)
        job->is_reused = true;
}

/* Return whether the block has probably bypassed the cache before. A wrong guess only costs time. */
static bool was_seen (const record *wanted)
{
    static _Atomic uint32_t seen[SEEN_MAX];
    const uint64_t hash = pxi_mix64 (wanted->state.inode ^
                                     pxi_mix64 (wanted->offset ^ (uint64_t)wanted->state.ctime_ns));
    return atomic_exchange (&seen[hash % SEEN_MAX], (uint32_t)(hash >> 32)) == hash >> 32;
}

static void release (held_block *of)
{
    n_held -= of->bytes != NULL;
    free (of->bytes);
    *of = (held_block){0};
}

bool bypass_hold (vroot *in, const record *wanted, const record *told)
{
    held_block *to = in->held;
    while (to < in->held + HELD_MAX && to->bytes)
        to++;
    if (was_seen (wanted))
        in->plan.inputs->is_reused = true;
    if (in->plan.inputs->is_reused || to == in->held + HELD_MAX || n_held >= HELD_IN_PROCESS_MAX ||
        !(to->bytes = malloc (told->size)))
        return false;
    n_held++;
    memcpy (to->bytes, told->bytes, told->size);
    to->file = wanted->state;
    to->offset = wanted->offset;
    to->size = to->n_unread = told->size;
    return true;
}

held_block *bypass_find (vroot *in, const file_state *file, uint64_t offset)
{
    for (held_block *at = in->held; at < in->held + HELD_MAX; at++) {
        if (at->bytes && at->offset == offset && file_state_holds (&at->file, file))
            return at;
    }
    return NULL;
}

/* The kernel keeps what it has read in its page cache. */
void bypass_read (held_block *from, char *to, size_t size, uint64_t within)
{
    memcpy (to, from->bytes + within, size);
    from->n_unread = pxi_above (from->n_unread, size);
    if (!from->n_unread)
        release (from);
}

void bypass_release (vroot *in)
{
    for (size_t i = 0; i < HELD_MAX; i++)
        release (&in->held[i]);
}
