/* The holder: results that stay here for their owners.
 *
 * A result is kept in memory while there is room (config.data_bytes_max), then on the driver's disk. If both are full,
 * it travels to its master like any other. Results of our own subtasks have nowhere to go, and are kept in any case.
 *
 * At each interval of handshakes, the holder lists some of an owner's results, in turn. The owner answers with those
 * that it no longer wants, so a lost DROP wastes room only for a round. If the owner does not answer for twice the
 * time of detection, all of its results go. So no peer counts references, and nothing is left for ever.
 *
 * Published files (peerexec/publish.h) are held like this peer's own results, but have no recipe.
 *
 * Invariants: held_bytes is the size of the results in memory; an owner has results, and keeps its peer (n_data). */
#include <stdlib.h>

#include "core/data/state.h"
#include "core/members/handshake.h"
#include "core/members/view.h"

enum {
    LISTED_MAX = 64,         /* in one HOLD: it fits a datagram */
    PUBLISHED_MAX = 1 << 15, /* each is a memory mapping, of which Linux allows twice as many */
};

typedef struct pxi_owner {
    pxi_list in_core, held;
    pxi_peer *peer; /* NULL = this one */
    uint64_t incarnation, answered_ns;
} pxi_owner;

const pxi_held *pxi_hold_find (const pxi_core *core, uint64_t id, uint64_t sum)
{
    const pxi_held *held = pxi_map_pointer (&core->data->held, id);
    return held && (held->bytes.sum == sum || PXI_MUTANT (DATA_ANY_BYTES)) ? held : NULL;
}

/* ---- dropping ------------------------------------------------------------------------------- */

static void free_if_empty (pxi_core *core, pxi_owner *owner)
{
    pxi_peer *peer = owner->peer;
    if (!pxi_list_is_empty (&owner->held))
        return;
    pxi_list_remove (&owner->in_core);
    pxi_core_release (core, owner, sizeof *owner);
    if (!peer)
        return;
    peer->n_data--;
    pxi_view_unref (core, peer);
}

static void held_free (pxi_core *core, pxi_held *held)
{
    core->data->held_bytes -= held->in_memory ? held->bytes.size_bytes : 0;
    core->data->n_published -= held->publisher != 0;
    core->stats.data_bytes -= held->bytes.size_bytes;
    pxi_core_forget (core, held->bytes.blob);
    pxi_map_remove (&core->data->held, held->id, NULL);
    pxi_list_remove (&held->in_owner);
    pxi_core_release (core, held, sizeof *held);
}

static void drop (pxi_core *core, pxi_held *held)
{
    pxi_owner *owner = held->owner;
    held_free (core, held);
    free_if_empty (core, owner);
}

void pxi_hold_drop (pxi_core *core, const pxi_peer_record *owner, pxi_key key)
{
    pxi_held *held = pxi_map_pointer (&core->data->held, pxi_data_id (owner, key.subtask));
    if (held && pxi_same_key (held->key, key))
        drop (core, held);
}

void pxi_hold_free_all (pxi_core *core)
{
    PXI_LIST_EACH_OF (pxi_owner, owner, in_core, &core->data->owners)
        PXI_CORE_FREE_ALL (&owner->held, pxi_held, in_owner);
    PXI_CORE_FREE_ALL (&core->data->owners, pxi_owner, in_core);
}

/* ---- owners --------------------------------------------------------------------------------- */

static pxi_owner *find_owner (const pxi_core *core, const pxi_peer *peer)
{
    return PXI_LIST_FIND (pxi_owner, owner, in_core, &core->data->owners,
                          owner->peer == peer &&
                              (!peer || owner->incarnation == peer->record.incarnation));
}

static void list_some (pxi_core *core, pxi_owner *owner)
{
    pxi_key *keys = pxi_core_scratch (core, LISTED_MAX * sizeof *keys);
    const pxi_list *last = pxi_list_last (&owner->held);
    uint32_t n = 0;
    if (!keys)
        return;
    for (pxi_list *link = NULL; n < LISTED_MAX && link != last;) {
        link = pxi_list_first (&owner->held);
        keys[n++] = PXI_LIST_ENTRY (link, pxi_held, in_owner)->key;
        pxi_list_remove (link);
        pxi_list_add_last (&owner->held, link);
    }
    SEND (core, owner->peer, PXI_DATA, .data = {.word = PXI_DATA_HOLD, .keys = keys, .n_keys = n});
}

static bool is_lost (const pxi_core *core, const pxi_owner *owner)
{
    uint64_t since_ns = pxi_max (owner->answered_ns, owner->peer->arriving_ns);
    return (owner->incarnation != owner->peer->record.incarnation ||
            pxi_silent_ns (core, since_ns) >= 2 * pxi_detection_ns (core, owner->peer)) &&
           !PXI_MUTANT (DATA_HELD_FOREVER);
}

static void tick (pxi_core *core, void *unused)
{
    PXI_LIST_EACH_OF_SAFE (pxi_owner, owner, in_core, &core->data->owners) {
        if (!owner->peer)
            continue;
        if (!is_lost (core, owner)) {
            list_some (core, owner);
            pxi_timer_set (core, &core->data->hold_timer, tick, core,
                           core->now_ns + core->handshake_ns);
            continue;
        }
        SAY (core, "%s is lost -> its data dropped", pxi_core_name (owner->peer));
        PXI_LIST_EACH_OF_SAFE (pxi_held, held, in_owner, &owner->held)
            held_free (core, held);
        free_if_empty (core, owner);
    }
}

void pxi_hold_answered (pxi_core *core, const pxi_peer *from, const pxi_data_message *message)
{
    pxi_owner *owner = find_owner (core, from);
    if (owner)
        owner->answered_ns = core->now_ns;
    for (uint32_t i = 0; i < message->n_keys; i++)
        pxi_hold_drop (core, &from->record, message->keys[i]);
}

/* NULL = out of memory. */
static pxi_owner *ensure_owner (pxi_core *core, pxi_peer *peer)
{
    pxi_owner *owner = find_owner (core, peer);
    if (owner || !(owner = pxi_core_alloc (core, sizeof *owner)))
        return owner;
    owner->peer = peer;
    pxi_list_init (&owner->held);
    pxi_list_add_last (&core->data->owners, &owner->in_core);
    if (!peer)
        return owner;
    peer->n_data++;
    owner->incarnation = peer->record.incarnation;
    owner->answered_ns = core->now_ns;
    if (!pxi_timer_is_set (&core->data->hold_timer))
        pxi_timer_set (core, &core->data->hold_timer, tick, core,
                       core->now_ns + core->handshake_ns);
    return owner;
}

/* ---- keeping -------------------------------------------------------------------------------- */

bool pxi_core_has_room (const pxi_core *core, uint64_t size_bytes)
{
    return size_bytes <= pxi_above (core->config.data_bytes_max, core->data->held_bytes) ||
           PXI_MUTANT (DATA_ROOM_IGNORED);
}

/* Return NULL if there is no memory for the entry. An earlier result with the same id is replaced. */
static pxi_held *keep_as (pxi_core *core, uint64_t id, pxi_peer *master, pxi_key key,
                          const pxi_stayed *bytes)
{
    pxi_held *held = pxi_map_pointer (&core->data->held, id);
    if (held)
        drop (core, held);
    pxi_owner *owner = ensure_owner (core, master);
    held = owner ? pxi_core_alloc_in (core, &core->data->held, id, sizeof *held) : NULL;
    if (!held) {
        if (owner)
            free_if_empty (core, owner);
        return NULL;
    }
    bool spills =
        !bytes->is_file && !pxi_core_has_room (core, bytes->size_bytes) && bytes->fits_disk;
    *held = (pxi_held){.id = id,
                       .key = key,
                       .bytes = *bytes,
                       .in_memory = !bytes->is_file && !spills,
                       .owner = owner};
    pxi_list_add_last (&owner->held, &held->in_owner);
    core->data->held_bytes += held->in_memory ? bytes->size_bytes : 0;
    core->stats.data_bytes += bytes->size_bytes;
    if (spills)
        ACT (core, PXI_DO_SPILL, .blob = bytes->blob);
    pxi_read_trim (core);
    return held;
}

static bool keep (pxi_core *core, pxi_peer *master, pxi_key key, const pxi_stayed *bytes)
{
    uint64_t id = pxi_data_id (master ? &master->record : &core->self, key.subtask);
    return keep_as (core, id, master, key, bytes) != NULL;
}

bool pxi_hold_own (pxi_core *core, pxi_key key, const pxi_stayed *bytes)
{
    return keep (core, NULL, key, bytes);
}

/* A small result costs no more than its receipt, and cannot be lost at its owner. Nor may one of a subtask that starts
 * at most once. That of a step is meant for other devices, or stands for memory of its own. */
static bool should_stay (const pxi_core *core, const pxi_run *run, const pxi_stayed *bytes)
{
    if (pxi_attempt_is_step (&run->spec))
        return true;
    if (run->master && pxi_map_size (&core->data->held) >= PXI_DATA_MAX)
        return false; /* the rest of the table is for our own results */
    return bytes->is_file ||
           (bytes->size_bytes > PXI_INLINE_SIZE_MAX && !run->spec.once && !core->draining &&
            (pxi_core_has_room (core, bytes->size_bytes) || bytes->fits_disk));
}

void pxi_hold_result (pxi_core *core, const pxi_run *run, const pxi_event *finished,
                      pxi_returned *returned)
{
    const pxi_stayed *bytes = &finished->stayed;
    bool is_compared = run->spec.stays == PXI_STAYS_RECEIPT;
    bool stays = !is_compared && should_stay (core, run, bytes) &&
                 keep (core, run->master, run->spec.key, bytes);
    if (!stays)
        pxi_core_forget (core, bytes->blob);
    returned->stayed = (pxi_stayed){0};
    if (stays || is_compared) {
        returned->stayed = (pxi_stayed){.size_bytes = bytes->size_bytes, .sum = bytes->sum};
        pxi_core_forget (core, finished->whole);
        return;
    }
    pxi_core_forget (core, returned->blob);
    returned->blob = finished->whole;
    returned->size_bytes = finished->whole ? (uint32_t)bytes->size_bytes : 0;
    returned->result = finished->whole ? PXI_RESULT_OK : PXI_RESULT_LOST;
}

/* ---- published files ------------------------------------------------------------------------ */

bool pxi_core_may_publish (const pxi_core *core, const px_data *data)
{
    return core->data->n_published < PUBLISHED_MAX && pxi_data_is_published (data) &&
           !pxi_map_get (&core->data->held, data->id, NULL);
}

static void unpublish_all (pxi_core *core, uint64_t publisher)
{
    pxi_owner *owner = core->data->n_published ? find_owner (core, NULL) : NULL;
    if (!owner)
        return;
    PXI_LIST_EACH_OF_SAFE (pxi_held, held, in_owner, &owner->held) {
        if (held->publisher == publisher)
            held_free (core, held);
    }
    free_if_empty (core, owner);
}

/* Without memory for the entry, readers find the file lost. */
void pxi_hold_publish (pxi_core *core, const pxi_event *event)
{
    const px_data *data = event->data;
    PXI_ASSERT (event->token);
    if (!data) {
        unpublish_all (core, event->token);
        return;
    }
    pxi_held *held = pxi_map_pointer (&core->data->held, data->id);
    if (!event->blob) {
        if (held && held->publisher == event->token)
            drop (core, held);
        return;
    }
    PXI_ASSERT (pxi_core_may_publish (core, data));
    const pxi_stayed bytes = {data->size, data->sum, event->blob, .is_file = true};
    held = keep_as (core, data->id, NULL, (pxi_key){0}, &bytes);
    if (!held) {
        pxi_core_forget (core, event->blob);
        return;
    }
    held->publisher = event->token;
    core->data->n_published++;
}
