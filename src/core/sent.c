/* Results on their way to a master: gathered into one message, and kept for a while in case that is lost. */
#include "core/sent.h"

#include <string.h>

#include "core/members/patience.h"
#include "core/members/view.h"

#define SENT_FOR_NS(core) (4 * (core)->handshake_ns) /* a lost result is asked for within two */

/* Return the hash of a sent result. The parts are nested, or equal numbers of peer and subtask would cancel each other
 * out. */
static uint64_t sent_hash (uint64_t peer, uint64_t incarnation, pxi_key key)
{
    uint64_t sender = pxi_mix64 (peer ^ pxi_mix64 (incarnation));
    return pxi_mix64 (key.subtask ^ pxi_mix64 (key.attempt ^ pxi_mix64 (sender)));
}

static void sent_drop (pxi_core *core, pxi_sent_result *sent)
{
    uint64_t hash = sent_hash (sent->peer, sent->peer_incarnation, sent->returned.key);
    if (pxi_map_pointer (&core->sent_by_key, hash) == sent)
        pxi_map_remove (&core->sent_by_key, hash, NULL);
    pxi_list_remove (&sent->in_core);
    core->n_sent--;
    pxi_core_forget (core, sent->returned.blob);
    pxi_core_release (core, sent, sizeof *sent);
}

static void sent_renew (pxi_core *core, pxi_sent_result *sent)
{
    sent->until_ns = core->now_ns + SENT_FOR_NS (core);
    pxi_list_remove (&sent->in_core);
    pxi_list_add_last (&core->sent, &sent->in_core);
}

/* A result outlasts a pause of the network or of either peer by one more period, in which the master asks for it. */
static void sent_lapse (pxi_core *core, void *owner)
{
    for (pxi_sent_result *sent; (sent = PXI_LIST_FIRST (pxi_sent_result, in_core, &core->sent));) {
        if (sent->until_ns > core->now_ns) {
            pxi_timer_set (core, &core->sent_timer, sent_lapse, core, sent->until_ns);
            return;
        }
        const bool was_missed = sent->was_missed || sent->until_ns <= core->resumed_ns;
        const pxi_peer *master = pxi_view_find (core, sent->peer);
        /* A master that has spoken since, and has not asked, has the result. It is only idle. */
        sent->was_missed = pxi_patience_misses (core, master) &&
                           master->heard_ns < sent->sent_ns + SENT_FOR_NS (core);
        if (was_missed || sent->was_missed)
            sent_renew (core, sent);
        else
            sent_drop (core, sent);
    }
}

static void sent_keep (pxi_core *core, const pxi_peer *master, const pxi_returned *returned,
                       bool is_bare)
{
    pxi_sent_result *sent =
        core->n_sent < PXI_SENT_MAX ? pxi_core_alloc (core, sizeof *sent) : NULL;
    const bool bare = is_bare || (returned->size_bytes > PXI_SENT_SIZE_MAX &&
                                  !pxi_patience_misses (core, master));
    if (!sent || bare)
        pxi_core_forget (core, returned->blob);
    if (!sent)
        return;
    *sent = (pxi_sent_result){.peer = master->record.id,
                              .peer_incarnation = master->record.incarnation,
                              .returned = *returned,
                              .sent_ns = core->now_ns,
                              .until_ns = core->now_ns + SENT_FOR_NS (core),
                              .bare = bare};
    if (bare)
        sent->returned.blob = 0;
    /* Out of memory: it is not found again, as if it had not been kept. */
    pxi_map_put_pointer (&core->sent_by_key,
                         sent_hash (sent->peer, sent->peer_incarnation, returned->key), sent);
    pxi_list_add_last (&core->sent, &sent->in_core);
    core->n_sent++;
    if (!pxi_timer_is_set (&core->sent_timer))
        pxi_timer_set (core, &core->sent_timer, sent_lapse, core, sent->until_ns);
}

void pxi_sent_send (pxi_core *core, const pxi_peer *master, const pxi_returned *results,
                    uint32_t n_results, uint32_t n_slots)
{
    pxi_returned *copy = pxi_core_scratch (core, n_results * sizeof *copy);
    if (!copy)
        return;
    memcpy (copy, results, n_results * sizeof *copy);
    SEND (core, master, PXI_RESULT,
          .result = {.results = copy, .n_results = n_results, .n_free_slots = n_slots});
}

static pxi_sent_result *sent_find (pxi_core *core, const pxi_peer *master, pxi_key key)
{
    uint64_t hash = sent_hash (master->record.id, master->record.incarnation, key);
    pxi_sent_result *sent = pxi_map_pointer (&core->sent_by_key, hash);
    bool same = sent && pxi_same_key (sent->returned.key, key) && sent->peer == master->record.id &&
                sent->peer_incarnation == master->record.incarnation;
    return same ? sent : NULL;
}

/* A large result may need longer for its way than it is kept for. */
static bool is_on_its_way (pxi_core *core, pxi_sent_result *sent)
{
    if (!core->sending_ns || sent->sent_ns < core->sending_ns ||
        PXI_MUTANT (LARGE_RESULT_FORGOTTEN))
        return false;
    sent_renew (core, sent);
    return true;
}

bool pxi_sent_again (pxi_core *core, pxi_peer *master, pxi_key key)
{
    pxi_sent_result *sent = sent_find (core, master, key);
    if (!sent)
        return false;
    /* first: its own bytes can make a round trip longer than the result is kept */
    if (is_on_its_way (core, sent) || core->now_ns - sent->sent_ns <= pxi_view_trip_ns (master))
        return true;
    if (sent->bare)
        return false;
    SAY (core, "%s still waits for s%llu.%u -> result sent again", pxi_core_name (master),
         SAY_KEY (key));
    sent->sent_ns = core->now_ns;
    pxi_sent_send (core, master, &sent->returned, 1, 0);
    return true;
}

/* Send the gathered results to their master. It cannot have restarted meanwhile, since they are sent before any message
 * is handled. */
void pxi_sent_flush (pxi_core *core)
{
    pxi_peer *master = core->returning_to;
    uint32_t n = core->n_returning;
    if (!n)
        return;
    core->n_returning = 0;
    core->returning_to = NULL;
    pxi_sent_send (core, master, core->returning, n, core->returning_slots);
    for (uint32_t i = 0; i < n; i++)
        sent_keep (core, master, &core->returning[i], false);
    pxi_view_unpin (core, master);
}

void pxi_sent_gather (pxi_core *core, pxi_peer *master, const pxi_returned *returned)
{
    if (core->returning_to != master)
        pxi_sent_flush (core);
    if (!core->n_returning) {
        core->returning_to = master;
        master->pins++;
    }
    core->returning[core->n_returning++] = *returned;
}

void pxi_sent_once (pxi_core *core, const pxi_peer *master, const pxi_returned *returned)
{
    pxi_returned fact = *returned;
    fact.blob = 0;
    pxi_sent_send (core, master, returned, 1, 0);
    sent_keep (core, master, &fact, true);
}

bool pxi_sent_has (pxi_core *core, const pxi_peer *master, pxi_key key)
{
    return sent_find (core, master, key) != NULL;
}
