/* Peers that are there and do not help with a job of this peer, and why.
 *
 * The core keeps the answers of a peer per job: the latest answer counts, and a result that was used settles the
 * matter, unless refusals last. Peers that were never asked are judged by their records. Nothing in here changes what
 * the core does.
 *
 * Nothing is said of a job whose subtasks waited for less than WAITED_MIN_NS in all: it needed no help. Except if it
 * wants more peers than can run its program, may not use this host, or wants their devices.
 *
 * Invariants: a peer has at most one entry of a job; only jobs that were submitted here have entries. */
#include <peerexec/job.h>

#include "core/admission/admission.h"
#include "core/bystander.h"
#include "core/data/data.h"
#include "core/devices/devices.h"
#include "core/fit.h"
#include "core/failover/failover.h"
#include "core/members/handshake.h"
#include "core/pick.h"
#include "core/programs/programs.h"
#include "core/state.h"

#define WAITED_MIN_NS (100 * PXI_MS)
#define MET_NS (500 * PXI_MS)        /* until a newcomer has met the peers of a small cluster */
#define CHANGED_NS (30 * PXI_SECOND) /* for an owner to correct what a host no longer fits for */
#define STARTS_NS (600 * PXI_SECOND) /* for hosts to start after a power cut */

/* Beside px_bystander_cause, in entries: */
enum {
    OFFERED = 100, /* slots; it may be busy with our own subtasks now */
    HELPED = 101,
};

static bool waits (const pxi_job *job)
{
    return (job->place.surplus && !job->place.dry) || job->data->n_queued || job->sized->n_queued;
}

/* Return for how long subtasks of the job have waited in all. */
static uint64_t waited_ns (const pxi_job *job, uint64_t now_ns)
{
    return job->bystanders->waited_ns + (waits (job) ? now_ns - job->bystanders->since_ns : 0);
}

void pxi_bystander_waits (const pxi_core *core, pxi_job *job)
{
    job->bystanders->waited_ns = waited_ns (job, core->now_ns);
    job->bystanders->since_ns = core->now_ns;
}

static uint32_t entry_of (const pxi_job *job, uint64_t peer)
{
    uint32_t at = 0;
    while (at < job->bystanders->n && job->bystanders->of[at].peer != peer)
        at++;
    return at;
}

/* If the table is full, the peer is judged by its record. */
static void note (pxi_job *job, const pxi_peer *peer, uint32_t cause)
{
    uint32_t at = job && job->runs.root ? entry_of (job, peer->record.id) : PXI_BYSTANDERS_MAX;
    if (at == PXI_BYSTANDERS_MAX)
        return;
    uint32_t before = at < job->bystanders->n ? job->bystanders->of[at].cause : 0;
    if (before == HELPED && cause == PX_BYSTANDER_UNABLE && job->bystanders->refusals_last)
        before = 0;
    bool is_busy = cause == PX_BYSTANDER_BUSY || cause == PX_BYSTANDER_LATE;
    if (!before || cause == HELPED)
        job->bystanders->of[at].obstacle = 0;
    if (before != HELPED && cause < OFFERED && !is_busy)
        job->bystanders->of[at].obstacle = (uint8_t)cause;
    job->bystanders->n += at == job->bystanders->n;
    job->bystanders->of[at].peer = peer->record.id;
    job->bystanders->of[at].refuses = cause < OFFERED && !is_busy && cause != PX_BYSTANDER_UNFIT;
    if (before != HELPED && !(before == OFFERED && is_busy))
        job->bystanders->of[at].cause = cause;
}

uint32_t pxi_bystander_told (const pxi_job *job, const pxi_peer *peer)
{
    const uint32_t at = entry_of (job, peer->record.id);
    if (at == job->bystanders->n)
        return 0;
    const uint32_t cause = job->bystanders->of[at].cause,
                   obstacle = job->bystanders->of[at].obstacle;
    return obstacle                          ? obstacle
           : job->bystanders->of[at].refuses ? PX_BYSTANDER_UNABLE
           : cause < OFFERED                 ? cause
                                             : 0;
}

void pxi_bystander_helped (const pxi_core *core, pxi_job *job, const pxi_peer *peer)
{
    if (job->need)
        job->need->fitted_ns = core->now_ns;
    note (job, peer, HELPED);
}

void pxi_bystander_too_small (pxi_job *job, const pxi_peer *peer)
{
    note (job, peer, PX_BYSTANDER_UNFIT);
}

void pxi_bystander_cannot (pxi_job *job, const pxi_peer *peer, uint32_t err)
{
    if (err == PX_ENOBODY)
        return; /* core/fit.c keeps it */
    if (err == PX_ETOOBIG)
        note (job, peer, PX_BYSTANDER_TOO_LARGE);
    else if (err != PX_ESTATE && (err != PX_ENOMODULE || pxi_spread_takes (peer)))
        note (job, peer, PX_BYSTANDER_UNABLE);
}

void pxi_bystander_answered (pxi_core *core, const pxi_peer *from, const pxi_probe *probe,
                             const pxi_message *message)
{
    pxi_job *job = pxi_job_find (core, probe ? probe->job : pxi_message_job (message));
    /* A peer whose task has just said that it cannot run there still offers the slot that has come free. */
    bool is_unable =
        job && from->cannot_module == job->module && core->now_ns < from->cannot_until_ns;
    if (is_unable && message->kind != PXI_CANNOT)
        return;
    if (message->kind == PXI_OFFER)
        note (job, from, OFFERED);
    else if (message->kind == PXI_BUSY && probe)
        note (job, from,
              message->busy.coming_module && message->busy.is_reserved ? PX_BYSTANDER_LATE
                                                                       : PX_BYSTANDER_BUSY);
    else if (message->kind == PXI_CANNOT && probe)
        pxi_bystander_cannot (job, from, message->cannot.err);
}

/* Return why a peer without an answer cannot help; 0 = it could, or nothing is known of it. */
static uint32_t cause_by_record (const pxi_peer *peer, uint64_t module)
{
    const pxi_peer_record *record = &peer->record;
    if (!record->slots || pxi_pick_names (peer, module) || pxi_spread_takes (peer) ||
        (record->flags & (PXI_PEER_MORE_MODULES | PXI_PEER_GUEST)))
        return 0;
    if (record->flags & PXI_PEER_PROGRAMS) /* but it is not trusted */
        return peer->heard_ns ? PX_BYSTANDER_NO_KEY : PX_BYSTANDER_UNMET;
    return PX_BYSTANDER_REFUSES;
}

static bool is_unfit (pxi_fit fit)
{
    return fit == PXI_UNFIT || fit == PXI_UNFIT_BEFORE;
}

static uint32_t cause_of (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    uint32_t at = entry_of (job, peer->record.id);
    uint32_t cause = at < job->bystanders->n ? job->bystanders->of[at].cause : 0;
    if (cause == HELPED || (!cause && (peer->record.flags & PXI_PEER_GUEST)))
        return 0;
    if (peer->unresponsive)
        return PX_BYSTANDER_SILENT;
    if (is_unfit (pxi_fit_of (core, job, peer)))
        return PX_BYSTANDER_UNFIT;
    return cause == OFFERED ? 0 : cause ? cause : cause_by_record (peer, job->module);
}

static bool is_able (const pxi_core *core, const pxi_job *job, const pxi_peer *peer, uint32_t cause)
{
    uint32_t at = entry_of (job, peer->record.id);
    bool has_offered = at < job->bystanders->n && job->bystanders->of[at].cause >= OFFERED;
    return (!cause || cause == PX_BYSTANDER_BUSY) && pxi_fit_of (core, job, peer) == PXI_FITS &&
           (has_offered || pxi_pick_names (peer, job->module));
}

/* Return true if the peer may turn out to be able. One that fits a need may be silent until it is out of the view: the
 * job can only wait for it. Any other may be silent for a while: one question without an answer makes it unresponsive,
 * and its host may be busy or far away, or its link full of our own inputs. */
static bool is_open (const pxi_core *core, const pxi_job *job, const pxi_peer *peer, uint32_t cause)
{
    pxi_fit fit = pxi_fit_of (core, job, peer);
    if (cause == PX_BYSTANDER_UNFIT && fit == PXI_FITS)
        return true; /* it is too small only for some subtasks */
    if (cause == PX_BYSTANDER_SILENT)
        return (job->need && fit == PXI_FITS) ||
               ((fit == PXI_FITS || fit == PXI_FIT_OPEN) &&
                pxi_silent_ns (core, peer->heard_ns) < 2 * pxi_detection_ns (core, peer));
    if (!cause && (peer->record.flags & PXI_PEER_GUEST) &&
        (is_unfit (fit) || fit == PXI_FIT_NOT_ASKED))
        return false; /* nobody misses the help of a guest, but one that does not fit is none */
    return cause ? cause == PX_BYSTANDER_BUSY || cause == PX_BYSTANDER_LATE ||
                       cause == PX_BYSTANDER_UNMET
                 : !peer->record.slots || pxi_spread_takes (peer) ||
                       (job->need && pxi_pick_names (peer, job->module));
}

/* Return true if the peer has said that it cannot run subtasks of a job that this host does not fit. What a host allows
 * and has may change while it helps. */
static bool refuses (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    uint32_t at = entry_of (job, peer->record.id), by_record = cause_by_record (peer, job->module);
    pxi_fit fit = pxi_fit_of (core, job, peer);
    return job->unfit_here && (is_unfit (fit) || (by_record && by_record != PX_BYSTANDER_UNMET) ||
                               (at < job->bystanders->n && job->bystanders->of[at].refuses));
}

static bool has_wanted (const pxi_core *core, const pxi_job *job, uint32_t *n_able)
{
    uint32_t n_open = 0;
    *n_able = 0;
    for (uint32_t i = 0; i < core->n_view && *n_able + n_open < job->bystanders->n_wanted; i++) {
        const pxi_peer *peer = core->view[i];
        uint32_t cause = cause_of (core, job, peer);
        if (peer->leaving || peer->gone || refuses (core, job, peer))
            continue;
        if (is_able (core, job, peer, cause))
            (*n_able)++;
        else
            n_open += is_open (core, job, peer, cause);
    }
    return *n_able + n_open >= job->bystanders->n_wanted;
}

/* Return true if all peers that were asked cannot run the program, and never could: to wait for them is no use. */
static bool never_could (const pxi_job *job)
{
    uint32_t at = 0;
    while (at < job->bystanders->n && job->bystanders->of[at].refuses &&
           job->bystanders->of[at].cause < OFFERED)
        at++;
    return at && at == job->bystanders->n;
}

/* No peer can run subtasks of the job now. Return true if one could lately, or still runs some, or if the root may need
 * no more of them. */
static bool may_go_on (const pxi_core *core, const pxi_job *job, uint64_t now_ns)
{
    const pxi_kept_root *kept = pxi_kept_find (core, job->id);
    bool is_ours = job->id.origin == core->self.id;
    uint64_t since_ns =
        job->need->fitted_ns || is_ours ? job->need->fitted_ns : job->need->begun_ns;
    uint64_t patience_ns = kept && kept->asks_from_ns ? STARTS_NS : CHANGED_NS;
    bool lately = since_ns && now_ns - since_ns < patience_ns && !(is_ours && never_could (job));
    bool is_done =
        since_ns && !waits (job) && !job->range->n_items && pxi_list_is_empty (&job->away.retry);
    return job->unfit_here && (lately || is_done || job->away.n_attempts);
}

bool pxi_core_has_wanted (const pxi_core *core, uint64_t now_ns, pxi_job_id id, uint32_t *n_able)
{
    const pxi_job *job = pxi_job_find ((pxi_core *)core, id);
    *n_able = 0;
    if (!job || has_wanted (core, job, n_able))
        return true;
    bool is_new = job->need && core->n_view && now_ns - job->need->begun_ns < MET_NS;
    return is_new || (job->need && !*n_able && may_go_on (core, job, now_ns));
}

uint32_t pxi_core_bystanders (const pxi_core *core, uint64_t now_ns, pxi_job_id id,
                              pxi_bystander_look *looks, uint32_t max, uint32_t *n_there)
{
    const pxi_job *job = pxi_job_find ((pxi_core *)core, id);
    uint32_t n = 0;
    *n_there = 0;
    uint32_t n_able;
    const bool needs_slots = job && (job->unfit_here || waited_ns (job, now_ns) >= WAITED_MIN_NS ||
                                     !has_wanted (core, job, &n_able));
    if (!job || !(needs_slots || job->bystanders->wants_devices))
        return 0;
    for (uint32_t i = 0; i < core->n_view; i++) {
        const pxi_peer *peer = core->view[i];
        if (peer->leaving || peer->gone)
            continue;
        uint32_t cause = cause_of (core, job, peer);
        uint32_t at = entry_of (job, peer->record.id);
        if ((!cause || cause == PX_BYSTANDER_BUSY) && at < job->bystanders->n &&
            job->bystanders->of[at].obstacle)
            cause = job->bystanders->of[at].obstacle;
        bool is_full = cause == PX_BYSTANDER_BUSY || cause == PX_BYSTANDER_LATE;
        if (is_full && pxi_pick_is_neighbour (core, peer) &&
            (!job->unfit_here || job->away.work_ns))
            continue; /* the job itself has used its processors */
        (*n_there)++;
        const bool is_missed = needs_slots || (peer->record.flags & PXI_PEER_DEVICES && !is_full &&
                                               cause != PX_BYSTANDER_UNMET);
        if (cause && is_missed && n < max)
            looks[n++] = (pxi_bystander_look){peer->record.id, cause};
    }
    return n;
}
