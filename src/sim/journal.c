/* The journals of virtual peers, on disks that need time to sync. A crash loses what was not synced.
 *
 *   confirmed   what an heir confirms is on its disk */
#include <stdlib.h>
#include <string.h>

#include "core/need.h"
#include "sim/state.h"

typedef struct written {
    pxi_list in_journal;
    pxi_entry entry; /* its blobs count nothing: the payload is here */
    char need[PXI_NEED_SIZE];
    pxi_payload payload;
} written_t;

/* A message that confirms the first `n_before` entries. */
typedef struct held {
    pxi_list in_journal;
    pxi_action action;
    uint64_t n_before;
} held_t;

static void synced (void *owner);

static void sync (pxi_sim_peer *peer)
{
    pxi_sim_journal *journal = &peer->journal;
    journal->n_syncing = journal->n_fresh;
    pxi_alarm_set (&peer->world->time, &journal->alarm, synced, peer,
                   peer->world->time.now_ns + peer->world->config.sync_ns);
}

void pxi_sim_journal_write (pxi_sim_peer *peer, const pxi_entry *entry)
{
    uint64_t blob = entry->kind == PXI_ENTRY_ROOT ? entry->root.blob : entry->blob;
    const pxi_payload *payload = blob ? pxi_map_pointer (&peer->blobs, blob) : NULL;
    written_t *added = pxi_sim_zeroed (1, sizeof *added);
    if (blob && !payload)
        pxi_check_broken (peer, "an entry of its journal has no payload");
    added->entry = *entry;
    if (entry->need)
        memcpy (added->need, entry->need, sizeof added->need);
    if (payload)
        added->payload = *payload;
    pxi_list_add_last (&peer->journal.entries, &added->in_journal);
    peer->journal.n_fresh++;
    if (!pxi_alarm_is_set (&peer->journal.alarm))
        sync (peer);
}

bool pxi_sim_journal_holds (pxi_sim_peer *peer, const pxi_action *send)
{
    if (send->message.kind != PXI_HEIR || !peer->journal.n_fresh)
        return false;
    if (!send->flag && send->message.heir.has_root)
        pxi_check_broken (peer, "confirmed: %u entries of its journal are not on disk",
                          (uint32_t)peer->journal.n_fresh);
    if (!send->flag)
        return false;
    held_t *held = pxi_sim_zeroed (1, sizeof *held);
    *held = (held_t){.action = *send, .n_before = peer->journal.n_synced + peer->journal.n_fresh};
    pxi_list_init (&held->in_journal);
    pxi_list_add_last (&peer->journal.held, &held->in_journal);
    return true;
}

/* The disk of a peer works on while the peer stands still, which hears of it later. */
static void synced (void *owner)
{
    pxi_sim_peer *peer = owner;
    pxi_sim_journal *journal = &peer->journal;
    if (peer->paused_until_ns) {
        pxi_alarm_set (&peer->world->time, &journal->alarm, synced, peer,
                       peer->paused_until_ns + 1);
        return;
    }
    journal->n_synced += journal->n_syncing;
    journal->n_fresh -= journal->n_syncing;
    if (journal->n_fresh)
        sync (peer);
    for (held_t *held; (held = PXI_LIST_FIRST (held_t, in_journal, &journal->held));) {
        if (held->n_before > journal->n_synced)
            break;
        pxi_list_remove (&held->in_journal);
        pxi_world_send (peer->world, peer, &held->action);
        free (held);
    }
}

static void drop (pxi_list *link)
{
    pxi_list_remove (link);
    free (PXI_LIST_ENTRY (link, written_t, in_journal));
}

void pxi_sim_journal_crash (pxi_sim_peer *peer)
{
    pxi_sim_journal *journal = &peer->journal;
    pxi_alarm_clear (&peer->world->time, &journal->alarm);
    for (; journal->n_fresh; journal->n_fresh--)
        drop (journal->entries.previous);
    for (pxi_list *link; (link = pxi_list_first (&journal->held));) {
        pxi_list_remove (link);
        free (PXI_LIST_ENTRY (link, held_t, in_journal));
    }
}

void pxi_sim_journal_fini (pxi_sim_peer *peer)
{
    for (pxi_list *link; (link = pxi_list_first (&peer->journal.entries));)
        drop (link);
}

/* ---- after a restart -------------------------------------------------------------------------- */

/* Return whether nothing that was written later replaces this entry. */
static bool counts (const pxi_sim_peer *peer, const written_t *entry)
{
    if (entry->entry.kind == PXI_ENTRY_GONE)
        return false;
    for (const pxi_list *link = entry->in_journal.next; link != &peer->journal.entries;
         link = link->next) {
        const written_t *later = PXI_LIST_ENTRY (link, written_t, in_journal);
        if (later->entry.kind != PXI_ENTRY_RESULT &&
            pxi_same_job (later->entry.job, entry->entry.job))
            return false;
    }
    return true;
}

bool pxi_sim_journal_has_root (const pxi_sim_peer *peer, pxi_job_id job)
{
    return PXI_LIST_FIND (written_t, at, in_journal, &peer->journal.entries,
                          at->entry.kind == PXI_ENTRY_ROOT && pxi_same_job (at->entry.job, job) &&
                              counts (peer, at));
}

void pxi_sim_journal_restore (pxi_sim_peer *peer)
{
    PXI_LIST_EACH_OF_SAFE (written_t, at, in_journal, &peer->journal.entries) {
        if (!counts (peer, at)) {
            drop (&at->in_journal);
            peer->journal.n_synced--;
            continue;
        }
        pxi_entry entry = at->entry;
        entry.need = entry.need ? at->need : NULL;
        uint64_t blob =
            entry.kind == PXI_ENTRY_CANCELLED ? 0 : pxi_sim_peer_blob (peer, &at->payload);
        *(entry.kind == PXI_ENTRY_ROOT ? &entry.root.blob : &entry.blob) = blob;
        pxi_sim_peer_event (peer, &(pxi_event){.kind = PXI_EV_RESTORE, .entry = &entry});
    }
}
