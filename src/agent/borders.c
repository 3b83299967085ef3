/* `peerd --remove-host` gives its list to each daemon that it reaches. Daemons pass the list on to peers that join
 * them, and now and then to a partner, so it also reaches those that were down. A removed daemon gets it in answer to
 * whatever it says. Guests pass nothing on, since they may be in several clusters.
 *
 * Only clusters with a key have a list: without one, anybody could stop their daemons. */
#include "agent/borders.h"

#include <jansson.h>
#include <stdlib.h>

#include "agent/contacts.h"
#include "agent/failover/failover.h"
#include "agent/joins.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/report.h"
#include "agent/monitor/state.h"
#include "agent/monitor/status.h"
#include "agent/state.h"
#include "base/clock.h"
#include "store/removals.h"
#include "wire/codec.h"

/* After a change, each partner that asks gets the list for this long; later, one partner does in each such period. */
#define TELL_NS (10 * PXI_SECOND)

static pxi_borders *borders_of (const pxi_agent *agent)
{
    return &agent->joins->borders;
}

/* ---- the list --------------------------------------------------------------------------------- */

bool pxi_borders_is_barred (const pxi_agent *agent, const char *name, const pxi_address *address)
{
    return pxi_removals_bar (borders_of (agent)->removals, name, address);
}

/* Take the list, which may be NULL, in place of the present one. */
static void install (pxi_agent *agent, pxi_removals *removals)
{
    pxi_borders *borders = borders_of (agent);
    pxi_removals *former = borders->removals;
    borders->removals = removals;
    borders->n_changes++;
    borders->changed_ns = pxi_clock_ns ();
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_REMOVALS, .removals = removals});
    pxi_members_forget (agent, true);
    free (former);
}

static void log_news (pxi_agent *agent, const pxi_removals *next)
{
    for (const pxi_removal *one = next->all; one < next->all + next->n; one++) {
        char address[64];
        if (agent->config.guest || pxi_borders_is_barred (agent, one->name, &one->address) ==
                                       pxi_removals_bar (next, one->name, &one->address))
            continue;
        pxi_removal_print_address (one, address);
        pxi_log (&agent->log, PX_LOG_NOTICE, "cluster", "the host %s was %s",
                 one->name[0] ? one->name : address,
                 one->is_undone ? "added to the cluster again" : "removed from the cluster");
    }
}

static bool bars_self (const pxi_agent *agent, const pxi_removals *removals)
{
    pxi_address own = {0};
    pxi_address_parse (pxi_mail_address (agent), &own, NULL);
    return !agent->config.guest && pxi_removals_bar (removals, agent->name, &own);
}

static void note_removed (pxi_agent *agent, bool is_removed)
{
    pxi_borders *borders = borders_of (agent);
    if (is_removed && !borders->is_removed)
        pxi_log (&agent->log, PX_LOG_ERROR, "cluster",
                 "this host was removed from the cluster; to add it again, run 'peerd --add-host "
                 "%s' on a host of the cluster",
                 pxi_mail_address (agent));
    borders->is_removed = is_removed;
}

/* Return false if the text is no list. A peer keeps no list that removes the peer itself, since its host may become the
 * first one of a new cluster. Without memory, the text counts as lost. */
static bool merge (pxi_agent *agent, const char *text, size_t size, bool is_saved)
{
    const pxi_removals *present = borders_of (agent)->removals;
    pxi_removals *next = agent->config.key ? calloc (1, sizeof *next) : NULL;
    if (!next)
        return true;
    if (present)
        *next = *present;
    const int n_changed = pxi_removals_merge (next, text, size);
    const bool is_removed = !is_saved && bars_self (agent, next);
    if (n_changed >= 0)
        note_removed (agent, is_removed);
    if (n_changed <= 0 || is_removed) {
        free (next);
        return n_changed >= 0;
    }
    if (!is_saved)
        log_news (agent, next);
    install (agent, next);
    return true;
}

void pxi_borders_fini (pxi_agent *agent)
{
    free (borders_of (agent)->removals);
}

/* ---- other peers ------------------------------------------------------------------------------ */

static bool is_time_to_tell (pxi_borders *borders)
{
    const uint64_t now_ns = pxi_clock_ns ();
    if (now_ns - borders->changed_ns >= TELL_NS && now_ns - borders->told_ns < TELL_NS)
        return false;
    borders->told_ns = now_ns;
    return true;
}

void pxi_borders_tell (pxi_agent *agent, pxi_link link, const pxi_message *message)
{
    pxi_borders *borders = borders_of (agent);
    if (!borders->removals || agent->config.guest || message->kind > PXI_GOSSIP ||
        message->from == agent->id || !pxi_core_is_meant (agent->core, message))
        return;
    if (message->kind == PXI_GOSSIP && !pxi_core_bars_sender (agent->core, message) &&
        !is_time_to_tell (borders))
        return;
    char *text = pxi_removals_print (borders->removals);
    if (text)
        pxi_tell (agent, &(pxi_address){0}, link, PXI_REMOVED, 0,
                  pxi_bytes_copy (text, strlen (text)));
    free (text);
}

bool pxi_borders_hear (pxi_agent *agent, const pxi_bytes *body)
{
    return merge (agent, pxi_bytes_data (body), pxi_bytes_size (body), false);
}

static json_t *make_gone (const pxi_agent *agent)
{
    json_t *array = json_array ();
    pxi_member *gone = calloc (PXI_MEMBERS_MAX, sizeof *gone);
    for (uint32_t n = gone ? pxi_members_gone (agent, gone, PXI_MEMBERS_MAX) : 0; n--;)
        json_array_append_new (array, PXI_SET (json_object (), {"name", json_string (gone[n].name)},
                                               {"address", json_string (gone[n].address)}));
    free (gone);
    return array;
}

pxi_bytes *pxi_borders_answer (pxi_agent *agent, const pxi_bytes *question)
{
    static const pxi_removals none;
    const pxi_borders *borders = borders_of (agent);
    const size_t size = pxi_bytes_size (question), head_size = strlen (PXI_STATUS_REMOVED);
    const char *text = pxi_bytes_data (question);
    pxi_report_head head;
    if (size < head_size || memcmp (text, PXI_STATUS_REMOVED, head_size) != 0)
        return NULL;
    merge (agent, text + head_size, size - head_size, false);
    pxi_report_read (agent, &head);
    char *list = pxi_removals_print (borders->removals ? borders->removals : &none);
    json_t *answer = PXI_SET (pxi_report_begin (&head), {"peers", pxi_report_addresses (agent)},
                              {"gone", make_gone (agent)}, {"removed", json_string (list)},
                              {"saved", json_boolean (borders->n_saved == borders->n_changes)});
    free (list);
    return pxi_report_pack (answer, PXI_STATUS_SIZE_MAX);
}

/* ---- other threads ---------------------------------------------------------------------------- */

typedef struct anchor_call {
    uint32_t anchor;
    bool moves, is_done;
} anchor_call;

static void set_anchor (pxi_agent *agent, void *argument)
{
    anchor_call *call = argument;
    pxi_borders *borders = borders_of (agent);
    call->is_done = !call->moves || pxi_core_may_move (agent->core);
    if (!call->is_done)
        return;
    if (call->moves) {
        pxi_contacts_fini (agent);
        pxi_members_forget (agent, false);
        install (agent, NULL);
        borders->is_removed = false;
    }
    borders->anchor = call->anchor;
    pxi_agent_step (
        agent, &(pxi_event){.kind = PXI_EV_ANCHOR, .anchor = call->anchor, .flag = call->moves});
}

bool pxi_agent_set_anchor (pxi_agent *agent, uint32_t anchor, bool moves)
{
    anchor_call call = {anchor, moves, false};
    pxi_agent_call (agent, set_anchor, &call);
    return call.is_done;
}

uint32_t pxi_agent_anchor (const pxi_agent *agent)
{
    return borders_of (agent)->anchor;
}

bool pxi_agent_is_removed (const pxi_agent *agent)
{
    return borders_of (agent)->is_removed;
}

typedef struct restore_call {
    const char *text;
    bool is_list;
} restore_call;

static void restore (pxi_agent *agent, void *argument)
{
    restore_call *call = argument;
    pxi_borders *borders = borders_of (agent);
    const bool was_empty = !borders->removals;
    call->is_list = !call->text || merge (agent, call->text, strlen (call->text), true);
    borders->n_changes++;
    if (was_empty)
        borders->n_saved = borders->n_changes;
}

bool pxi_agent_restore_removals (pxi_agent *agent, const char *text)
{
    restore_call call = {text, false};
    pxi_agent_call (agent, restore, &call);
    return call.is_list;
}

typedef struct save_call {
    char *text; /* NULL = there is nothing to save */
    uint64_t n_changes;
} save_call;

static void read_unsaved (pxi_agent *agent, void *argument)
{
    const pxi_borders *borders = borders_of (agent);
    if (borders->removals && borders->n_saved != borders->n_changes)
        *(save_call *)argument =
            (save_call){pxi_removals_print (borders->removals), borders->n_changes};
}

static void note_saved (pxi_agent *agent, void *argument)
{
    borders_of (agent)->n_saved = ((const save_call *)argument)->n_changes;
}

void pxi_agent_save_removals (pxi_agent *agent, bool (*save) (void *context, const char *text),
                              void *context)
{
    save_call call = {0};
    pxi_agent_call (agent, read_unsaved, &call);
    if (call.text && save (context, call.text))
        pxi_agent_call (agent, note_saved, &call);
    free (call.text);
}
