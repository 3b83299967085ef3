/* Which hosts a job may use: those that fit what it needs (core/need.h).
 *
 * The need travels with every probe and dispatch of the job, at any depth. Each worker decides for itself, by the facts
 * that its driver gave it. A worker that does not fit answers CANNOT with PX_ENOBODY and its distance from fitting. The
 * master keeps these answers per job, and asks an unfit peer again after UNFIT_NS, since devices may be found later. A
 * peer that offers slots unasked gets subtasks only if it is known to fit. Peers that do not know needs are not asked,
 * nor are the guests of other processes.
 *
 * The root of a job runs where it was submitted. If that peer does not fit, it runs nothing else of the job, so its
 * subtasks wait for others: `unfit_here`.
 *
 * Invariants: a job has a `need` for as long as it lives, or never. */
#include <string.h>

#include "core/fit.h"
#include "core/members/view.h"
#include "core/state.h"

#define UNFIT_NS (10 * PXI_SECOND)
#define NEVER UINT64_MAX /* as an answer: the peer is never asked */

enum {
    FITS = 0, /* as an answer: others are the time until which the peer is not asked */
    ANSWERS_MAX = 4 * PXI_VIEW_MAX,
};

static const char *facts_of (const pxi_core *core)
{
    return core->config.facts ? core->config.facts : "";
}

bool pxi_fit_begin (pxi_core *core, pxi_job *job, const char *text)
{
    if (!text || !*text)
        return true;
    pxi_need *need = pxi_core_alloc (core, sizeof *need);
    if (!need)
        return false;
    memcpy (need->text, text, strnlen (text, sizeof need->text - 1));
    pxi_map_init (&need->answers, ANSWERS_MAX, core->config.seed);
    need->begun_ns = core->now_ns;
    job->need = need;
    job->unfit_here = pxi_need_distance (need->text, facts_of (core)) > 0;
    return true;
}

/* Keep the need until the next step, because messages of this step may still refer to it. */
void pxi_fit_end (pxi_core *core, pxi_job *job)
{
    if (!job->need)
        return;
    job->need->next = core->former_needs;
    core->former_needs = job->need;
    job->need = NULL;
}

void pxi_fit_clear (pxi_core *core)
{
    while (core->former_needs) {
        pxi_need *need = core->former_needs;
        core->former_needs = need->next;
        pxi_map_fini (&need->answers);
        pxi_core_release (core, need, sizeof *need);
    }
}

const char *pxi_fit_need (const pxi_job *job)
{
    return job->need ? job->need->text : NULL;
}

bool pxi_fit_here (const pxi_core *core, const char *need)
{
    return !need || !pxi_need_distance (need, facts_of (core));
}

void pxi_fit_refuse (pxi_core *core, pxi_peer *to, const pxi_probe_message *probe)
{
    to->needs_more = true;
    size_t size = strlen (probe->need) + 1;
    char *need = pxi_core_scratch (core, size);
    SEND (core, to, PXI_CANNOT,
          .cannot = {.probe = probe->id,
                     .err = PX_ENOBODY,
                     .distance = pxi_need_distance (probe->need, facts_of (core)),
                     .pause_ns = UNFIT_NS,
                     .need = need ? memcpy (need, probe->need, size) : NULL});
    SAY (core, "probe from %s, which needs %s -> cannot", pxi_core_name (to), probe->need);
}

void pxi_fit_answered (const pxi_core *core, const pxi_peer *from, const pxi_probe *probe,
                       const pxi_message *message)
{
    const pxi_job *job = probe ? pxi_job_find ((pxi_core *)core, probe->job) : NULL;
    pxi_need *need = job ? job->need : NULL;
    /* A peer that has no suitable device answers with the same code, but without a distance. */
    bool is_unfit = need && message->kind == PXI_CANNOT && message->cannot.err == PX_ENOBODY &&
                    (!probe->device_key || message->cannot.distance);
    if (!need || (message->kind == PXI_CANNOT && !is_unfit))
        return;
    /* Out of memory, or full: the peer is asked again. */
    pxi_map_put (&need->answers, from->record.id, is_unfit ? core->now_ns + UNFIT_NS : FITS);
    need->fitted_ns = is_unfit ? need->fitted_ns : core->now_ns;
    if (is_unfit && (!need->nearest || message->cannot.distance < need->distance)) {
        need->nearest = from->record.id;
        need->distance = message->cannot.distance;
    }
}

void pxi_fit_returned (const pxi_job *job, const pxi_peer *by)
{
    if (job->need)
        pxi_map_remove (&job->need->answers, by->record.id, NULL);
}

/* The verdict is kept as an answer, because every search of the view asks for it. */
static bool is_screened_out (pxi_need *need, const pxi_peer *peer)
{
    if (!pxi_need_excludes (need->text, peer->record.name, peer->record.flags & PXI_PEER_GUEST))
        return false;
    pxi_map_put (&need->answers, peer->record.id, NEVER);
    return true;
}

pxi_fit pxi_fit_of (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    uint64_t answer;
    if (!pxi_peer_serves (&peer->record, job->id.origin) && !PXI_MUTANT (USERS_GUEST_SERVES_ALL))
        return PXI_FIT_NOT_ASKED;
    if (!job->need)
        return PXI_FITS;
    const bool has_answered = pxi_map_get (&job->need->answers, peer->record.id, &answer);
    if (!has_answered && core->screens_peers && is_screened_out (job->need, peer))
        return PXI_UNFIT;
    if (!has_answered)
        return PXI_FIT_OPEN;
    return answer == FITS ? PXI_FITS : answer > core->now_ns ? PXI_UNFIT : PXI_UNFIT_BEFORE;
}

bool pxi_fit_may_ask (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    pxi_fit fit = pxi_fit_of (core, job, peer);
    return fit != PXI_UNFIT && fit != PXI_FIT_NOT_ASKED;
}

void pxi_core_screen_peers (pxi_core *core)
{
    core->screens_peers = true;
}

bool pxi_core_fits (const pxi_core *core, pxi_job_id id, uint64_t *nearest)
{
    const pxi_job *job = pxi_job_find ((pxi_core *)core, id);
    *nearest = job && job->need ? job->need->nearest : 0;
    return !job || !job->unfit_here;
}
