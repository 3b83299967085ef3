/* Asking peers to take the program of a job: how a job whose program nobody has yet gets help.
 *
 * Subtasks go only to peers that have the program (core/pick.c). While some wait, the master also asks peers that lack
 * it and say that they take programs. Such a probe has no subtask: the peer answers BUSY, gets the file
 * (core/programs/bring.c), and then offers slots for the job, by which the master knows that the program is there.
 * Until then the master asks again before its reservation lapses. PXI_SPREAD_SENT_MAX peers of a job get the file at
 * the same time, because they share the master's link. Each one that has it says BUSY again, which makes room for the
 * next, and may pass it on.
 *
 * Untrusted peers, and peers whose owner takes no programs, are not asked. A peer that cannot run the program
 * is not asked before the time that its answer states.
 *
 * Invariants: a peer has at most one entry of a job; a probe from here counts in n_questions of its peer, not in the
 * questions of its job. */
#include "core/admission/admission.h"
#include "core/bystander.h"
#include "core/estimate.h"
#include "core/fit.h"
#include "core/members/view.h"
#include "core/pick.h"
#include "core/place.h"
#include "core/programs/programs.h"
#include "core/state.h"
#include "core/worker.h"

#define AGAIN_NS (1500 * PXI_MS) /* before the reservation at the peer lapses */
#define LOOK_NS (20 * PXI_MS)    /* between two searches of the view: they cost by its size */

bool pxi_spread_takes (const pxi_peer *peer)
{
    return (peer->record.flags & PXI_PEER_PROGRAMS) && peer->is_trusted;
}

static bool has_refused (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    return peer->programs &&
           pxi_refusals_hold (&peer->programs->refused, job->module, core->now_ns);
}

bool pxi_spread_may_get (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    return pxi_spread_takes (peer) && !has_refused (core, job, peer);
}

void pxi_spread_look_soon (pxi_core *core)
{
    core->seek_pending = true;
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        job->spread->look_ns = 0;
        job->sized->has_changed = true;
    }
}

/* Note that the peer has the program, until its next record says so. */
static void note_has (pxi_peer *peer, uint64_t module)
{
    if (!pxi_spread_takes (peer))
        return;
    if (peer->cannot_module == module)
        peer->cannot_until_ns = 0;
    if (pxi_pick_names (peer, module))
        return;
    uint32_t n = peer->record.n_modules;
    peer->record.n_modules += n < PXI_PEER_MODULES_MAX;
    peer->record.modules[n < PXI_PEER_MODULES_MAX ? n : n - 1] = module;
}

/* NULL: out of memory. */
static pxi_program_peer *programs_of (pxi_core *core, pxi_peer *peer)
{
    if (!peer->programs)
        peer->programs = pxi_core_alloc (core, sizeof *peer->programs);
    return peer->programs;
}

void pxi_spread_forgive (pxi_core *core, pxi_peer *peer)
{
    pxi_core_release (core, peer->programs, sizeof *peer->programs);
    peer->programs = NULL;
}

void pxi_spread_restarted (pxi_core *core, pxi_peer *peer)
{
    pxi_spread_forgive (core, peer);
    if (pxi_spread_takes (peer))
        peer->record.n_modules = 0;
}

/* Without memory the peer is asked again. */
static void refuse (pxi_core *core, pxi_peer *peer, uint64_t module, uint64_t pause_ns)
{
    if (programs_of (core, peer))
        pxi_refusals_add (&peer->programs->refused, module,
                          core->now_ns + pxi_max (pause_ns, PXI_MS));
}

static uint32_t entry_of (const pxi_job *job, uint64_t peer)
{
    uint32_t at = 0;
    while (at < job->spread->n && job->spread->to[at].peer != peer)
        at++;
    return at;
}

/* Remove an entry, so that another peer can be asked at once. */
static void remove_entry (pxi_job *job, uint32_t at)
{
    if (at >= job->spread->n)
        return;
    if (at < job->spread->n_arrived) {
        job->spread->to[at] = job->spread->to[--job->spread->n_arrived];
        at = job->spread->n_arrived;
    }
    job->spread->to[at] = job->spread->to[--job->spread->n];
    job->spread->look_ns = 0;
}

void pxi_spread_forget_peer (pxi_core *core, const pxi_peer *peer)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs)
        remove_entry (job, entry_of (job, peer->record.id));
}

void pxi_spread_end (pxi_core *core, pxi_job *job)
{
    for (uint32_t i = 0; i < job->spread->n; i++) {
        const pxi_peer *peer = pxi_view_find (core, job->spread->to[i].peer);
        if (peer)
            pxi_place_decline (core, peer, job->id, 0, job->spread->to[i].probe);
    }
    job->spread->n = job->spread->n_arrived = 0;
}

bool pxi_spread_wants (const pxi_job *job)
{
    return job->bystanders->n_wanted || job->bystanders->lacks_heirs;
}

/* True if the peer lacks the program, may take it, and would be of use: if only a range for devices is left, then peers
 * without any are not. */
static bool may_take (const pxi_core *core, pxi_job *job, const pxi_peer *peer)
{
    bool for_slots = pxi_place_has_work (job) || pxi_spread_wants (job);
    bool has_it = pxi_pick_names (peer, job->module);
    /* The job wants peers, and this one has not said whether it fits what the job needs. */
    bool has_to_say = pxi_spread_wants (job) && pxi_fit_of (core, job, peer) == PXI_FIT_OPEN;
    return (for_slots || (peer->record.flags & PXI_PEER_DEVICES)) &&
           pxi_fit_may_ask (core, job, peer) && (has_it ? has_to_say : pxi_spread_takes (peer)) &&
           pxi_view_responsive (peer) && !peer->n_questions &&
           !pxi_pick_is_early (core, job, peer) && !has_refused (core, job, peer) &&
           (job->sized->n_queued ||
            pxi_estimate_leaves (core, job, peer, NULL, job->place.surplus));
}

/* Return the probe; 0 = out of memory. */
static uint64_t ask (pxi_core *core, const pxi_job *job, pxi_peer *peer)
{
    pxi_probe *probe = pxi_place_question (core, job, peer);
    if (!probe)
        return 0;
    probe->spreads = probe->reserve = true;
    peer->n_questions++;
    pxi_place_probe (core, job, probe);
    SAY (core, "surplus -> probe p%llu to %s, which %s", SAY_ID (probe->id), pxi_core_name (peer),
         pxi_pick_names (peer, job->module) ? "may fit" : "lacks the program");
    return probe->id;
}

/* Renew reservations that are about to lapse. */
static void ask_again (pxi_core *core, pxi_job *job)
{
    for (uint32_t i = job->spread->n; i-- > 0;) {
        pxi_peer *peer = pxi_view_find (core, job->spread->to[i].peer);
        if (core->now_ns < job->spread->to[i].until_ns || (peer && peer->n_questions))
            continue;
        uint64_t probe = peer && may_take (core, job, peer) ? ask (core, job, peer) : 0;
        if (probe)
            job->spread->to[i] = (pxi_asked_peer){peer->record.id, probe, core->now_ns + AGAIN_NS};
        else
            remove_entry (job, i);
    }
}

static bool has_room (const pxi_job *job)
{
    const pxi_job_spread *spread = job->spread;
    PXI_ASSERT (spread->n_arrived <= spread->n);
    return spread->n < PXI_SPREAD_MAX && spread->n - spread->n_arrived < PXI_SPREAD_SENT_MAX;
}

/* Ask further peers. The walk through the view begins at a random place, and only if there is a peer to ask. */
static void ask_more (pxi_core *core, pxi_job *job)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < core->n_view; i++)
        n += may_take (core, job, core->view[i]) &&
             entry_of (job, core->view[i]->record.id) == job->spread->n;
    uint32_t from = n ? (uint32_t)pxi_prng_below (&core->prng, core->n_view) : 0;
    for (uint32_t i = 0; i < core->n_view && n && has_room (job); i++) {
        pxi_peer *peer = core->view[(from + i) % core->n_view];
        if (!may_take (core, job, peer) || entry_of (job, peer->record.id) < job->spread->n)
            continue;
        uint64_t probe = ask (core, job, peer);
        if (!probe)
            return;
        job->spread->to[job->spread->n++] =
            (pxi_asked_peer){peer->record.id, probe, core->now_ns + AGAIN_NS};
    }
}

void pxi_spread_seek (pxi_core *core, pxi_job *job)
{
    ask_again (core, job);
    if (has_room (job) && core->now_ns >= job->spread->look_ns &&
        core->now_ns >= job->estimate.home_until_ns && !core->draining) {
        job->spread->look_ns = core->now_ns + LOOK_NS;
        ask_more (core, job);
    }
    uint64_t next_ns = UINT64_MAX;
    for (uint32_t i = 0; i < job->spread->n; i++) {
        uint64_t until_ns = job->spread->to[i].until_ns;
        next_ns = until_ns < next_ns && until_ns > core->now_ns ? until_ns : next_ns;
    }
    const pxi_timer *seek = &job->place.seek;
    if (next_ns != UINT64_MAX && (!pxi_timer_is_set (seek) || seek->node.deadline > next_ns))
        pxi_timer_set (core, &job->place.seek, pxi_core_seek, job, next_ns);
}

/* The peer cannot run the program after all. Its probe has long been answered by BUSY. */
static void take_back (pxi_core *core, pxi_peer *from, const pxi_cannot_message *cannot)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        uint32_t at = entry_of (job, from->record.id);
        if (at == job->spread->n || job->spread->to[at].probe != cannot->probe)
            continue;
        refuse (core, from, job->module, cannot->pause_ns);
        pxi_bystander_cannot (job, from, cannot->err);
        remove_entry (job, at);
        core->seek_pending = true;
    }
}

static void heard_arrived (pxi_core *core, const pxi_peer *from, uint64_t probe)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        pxi_job_spread *spread = job->spread;
        const uint32_t at = entry_of (job, from->record.id);
        if (at < spread->n_arrived || at == spread->n || spread->to[at].probe != probe)
            continue;
        const pxi_asked_peer entry = spread->to[at];
        spread->to[at] = spread->to[spread->n_arrived];
        spread->to[spread->n_arrived++] = entry;
        spread->look_ns = 0;
        core->seek_pending = true;
    }
}

/* Return true if the peer gets the program now: there is nothing else to do. */
static bool heard_busy (pxi_core *core, pxi_peer *from, pxi_job *job, const pxi_busy_message *busy)
{
    uint32_t at = entry_of (job, from->record.id);
    if (!busy->coming_module) {
        note_has (from, job->module);
        remove_entry (job, at);
        return false;
    }
    core->stats.probes_busy++;
    SAY (core, "%s gets the program%s", pxi_core_name (from),
         busy->is_reserved ? ", keeps a reservation" : " later");
    if (!busy->is_reserved) {
        refuse (core, from, job->module, busy->retry_ns);
        remove_entry (job, at);
    }
    core->seek_pending = true;
    return true;
}

bool pxi_spread_answered (pxi_core *core, pxi_peer *from, const pxi_probe *probe,
                          const pxi_message *message)
{
    pxi_job *job = pxi_job_find (core, probe ? probe->job : pxi_message_job (message));
    if (message->kind == PXI_OFFER && job) {
        note_has (from, job->module);
        remove_entry (job, entry_of (job, from->record.id));
    } else if (message->kind == PXI_CANNOT && !probe) {
        take_back (core, from, &message->cannot);
    } else if (message->kind == PXI_CANNOT && job && probe->spreads) {
        if (message->cannot.err != PX_ENOBODY) /* else core/fit.c keeps it */
            refuse (core, from, job->module, message->cannot.pause_ns);
        remove_entry (job, entry_of (job, from->record.id));
    } else if (message->kind == PXI_BUSY && !probe && message->busy.coming_module) {
        heard_arrived (core, from, message->busy.probe);
    } else if (message->kind == PXI_BUSY && probe && probe->spreads) {
        return !job || heard_busy (core, from, job, &message->busy);
    }
    return false;
}

void pxi_spread_lost (pxi_core *core, const pxi_probe *probe)
{
    pxi_job *job = probe->spreads ? pxi_job_find (core, probe->job) : NULL;
    if (job)
        remove_entry (job, entry_of (job, probe->peer->record.id));
}

enum { PARTS_SENT = (PXI_BRINGS_MAX + PXI_FILES_MAX) * PXI_PARTS_MAX };

/* Return whether the peer asks again for what is on its way to it. */
static bool is_on_its_way (const pxi_core *core, const pxi_peer *to, const pxi_part_message *bring)
{
    const pxi_program_peer *programs = to->programs;
    for (uint32_t i = 0; programs && core->sending_ns && i < PARTS_SENT; i++) {
        if (programs->sent[i].module == bring->module &&
            programs->sent[i].offset == bring->offset &&
            programs->sent[i].at_ns >= core->sending_ns)
            return !PXI_MUTANT (LARGE_SHARED_TWICE);
    }
    return false;
}

/* Without memory it is sent again if the peer asks again. Return whether it is the first part of this program that is
 * sent to the peer, as far as is known. */
static bool note_sent (pxi_core *core, pxi_peer *to, const pxi_part_message *bring)
{
    pxi_program_peer *programs = programs_of (core, to);
    bool first = true;
    for (uint32_t i = 0; programs && i < PARTS_SENT; i++)
        first = first && programs->sent[i].module != bring->module;
    if (!programs)
        return first;
    uint32_t at = programs->n_sent++ % PARTS_SENT;
    programs->sent[at].module = bring->module;
    programs->sent[at].offset = bring->offset;
    programs->sent[at].at_ns = core->now_ns;
    return first;
}

void pxi_spread_message (pxi_core *core, pxi_peer *from, const pxi_part_message *bring)
{
    if (is_on_its_way (core, from, bring))
        return;
    pxi_message *message =
        SEND (core, from, PXI_PROGRAM,
              .has_bytes = bring->is_offered || pxi_worker_can (core, bring->module),
              .part = {.module = bring->module, .offset = bring->offset});
    if (!message->has_bytes || note_sent (core, from, bring))
        SAY (core, "%s asks for %s %s -> %s", pxi_core_name (from),
             bring->offset ? "the rest of a" : "a", bring->is_offered ? "file" : "program",
             message->has_bytes ? "sent" : "not here");
}
