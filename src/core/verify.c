/* Comparing two results of one subtask: tasks are supposed to be pure functions, and this finds those that are not.
 *
 * Which subtasks. A job may ask that a share of the subtasks that other peers compute is repeated. Each master draws
 * its own subtasks by a hash of their numbers, so nothing depends on time. What is below a subtask in the sample is not
 * drawn again, because its results are part of what is compared. In a tree, each master draws half of the share and
 * passes on the other half, so that all levels together cost about the share, not a multiple of it.
 *
 * Besides, the result of a straggler may come although the subtask has its outcome. Such a result is compared in every
 * job, if it comes while the first one is still kept.
 *
 * How. The first result is used at once. The subtask then moves to a branch of its own, with its input and that result,
 * and waits for an idle slot: here, or at another peer whose record names the same kind of processor. If the program
 * runs the job's tasks itself, as one of px_main () does, subtasks of its root are repeated here only. The repeat is an
 * attempt like any other, but whatever becomes of it changes nothing for the job. The driver compares the bytes.
 *
 * Reports. Each peer counts what it has compared and tells the peer of the job's root. That peer keeps the outcome of
 * the root until all repeats have ended, though not longer than the job has taken plus GRACE_NS.
 *
 * Invariants: a subtask in job->verify->repeats has `first` and is unknown to its executor; n_chosen counts those that
 * are in the sample, and is 0 after pxi_verify_end (). */

#include "core/admission/admission.h"
#include "core/branch.h"
#include "core/crashers.h"
#include "core/estimate.h"
#include "core/fit.h"
#include "core/members/view.h"
#include "core/pick.h"
#include "core/place.h"
#include "core/slots.h"
#include "core/state.h"
#include "core/verify.h"
#include "core/worker.h"

enum {
    PPM = 1000000,
    TRIES_MAX = 8,     /* repeats of one subtask that may be lost or handed back */
    DRAWS = 4,         /* peers drawn until one has the processor */
    QUESTIONS_MAX = 4, /* probes for repeats of one job at once */
};
#define GRACE_NS (2 * PXI_SECOND)
#define PAUSE_MIN_NS PXI_MS
#define PAUSE_MAX_NS (100 * PXI_MS)
/* for which a first result is kept at least if only a late one can come */
#define LATE_NS (20 * PXI_MS)

/* ---- counts --------------------------------------------------------------------------------- */

static uint32_t open_of (const pxi_verified *verified)
{
    uint32_t ended = 0;
    for (int i = 0; i < PXI_COMPARISONS; i++)
        ended += verified->n[i];
    return pxi_above (verified->n_chosen, ended);
}

static void add (pxi_verified *sum, const pxi_verified *more)
{
    sum->n_chosen += more->n_chosen;
    for (int i = 0; i < PXI_COMPARISONS; i++)
        sum->n[i] += more->n[i];
}

static void changed (pxi_core *core, pxi_job *job)
{
    job->verify->unreported = true;
    core->verify_pending = true;
}

static void count (pxi_core *core, pxi_job *job, pxi_comparison end)
{
    job->verify->here.n[end]++;
    changed (core, job);
}

static bool is_here (const pxi_core *core, const pxi_job *job)
{
    return job->id.origin == core->self.id;
}

/* Return what all peers together have compared, as far as this one has heard. */
static pxi_verified all_of (const pxi_job *job)
{
    pxi_verified all = job->verify->here;
    for (uint32_t i = 0; i < job->verify->n_others; i++) {
        add (&all, &job->verify->others[i].now);
        add (&all, &job->verify->others[i].before);
    }
    return all;
}

/* Tell the driver, or the peer of the root. Takes the blob. */
static void tell (pxi_core *core, pxi_job *job, uint64_t blob)
{
    job->verify->unreported = false;
    if (is_here (core, job)) {
        ACT (core, PXI_DO_VERIFIED, .job = job->id, .verified = all_of (job), .blob = blob);
        return;
    }
    const pxi_peer *origin = pxi_view_find (core, job->id.origin);
    if (origin)
        SEND (core, origin, PXI_VERIFIED, .has_bytes = blob != 0, .blob = blob,
              .verified = {
                  .job = job->id, .counts = job->verify->here, .number = job->verify->number});
    pxi_core_forget (core, blob);
}

/* ---- the sample ----------------------------------------------------------------------------- */

void pxi_verify_choose (pxi_core *core, pxi_subtask *subtask, uint64_t run_id)
{
    const pxi_run *run = run_id ? pxi_map_pointer (&core->runs, run_id) : NULL;
    uint64_t share = run ? run->spec.verify_ppm : 0;
    subtask->spec.verify_ppm = 0;
    if (!share || subtask->spec.device)
        return;
    uint64_t drawn = pxi_mix64 (core->config.seed ^ pxi_mix64 (subtask->id)) % PPM;
    /* With this share here and half of it below, a subtask deep in a tree is covered as often as one of a loop. */
    uint64_t own = subtask->job->nests ? share * PPM / (2 * PPM - share) : share;
    subtask->sampled = drawn < own && !subtask->spec.once;
    subtask->spec.verify_ppm = subtask->sampled ? 0 : (uint32_t)(share / 2);
}

/* Return how long a result that was under way when the first one came may need: its worker has not heard yet that it is
 * no longer wanted. After a pause of this peer, trips seem to have taken that long. */
static uint64_t late_ns (const pxi_core *core, const pxi_subtask *subtask)
{
    uint64_t longest_ns = LATE_NS;
    PXI_LIST_EACH_OF (pxi_attempt_state, attempt, in_subtask, &subtask->attempts) {
        const pxi_peer *peer = attempt->peer;
        uint64_t trip_ns = peer ? pxi_view_trip_ns (peer) : 0;
        longest_ns = pxi_max (trip_ns, longest_ns);
    }
    return pxi_min (longest_ns, core->config.detect_ns);
}

void pxi_verify_keep (pxi_core *core, const pxi_attempt_state *winner, const pxi_returned *returned)
{
    pxi_subtask *subtask = winner->subtask;
    bool chosen = subtask->sampled && winner->peer;
    bool raced = subtask->n_attempts > 1;
    uint64_t bytes = (uint64_t)returned->size_bytes + subtask->spec.size_bytes;
    if ((!chosen && !raced) || subtask->is_redone || returned->result != PXI_RESULT_OK ||
        winner->device || !returned->blob)
        return;
    const pxi_peer_record *where = winner->peer ? &winner->peer->record : &core->self;
    bool fits = core->verify_bytes + bytes <= PXI_VERIFY_BYTES;
    pxi_first *first = fits && where->processor ? pxi_core_alloc (core, sizeof *first) : NULL;
    if (!first) {
        subtask->job->verify->here.n_chosen += chosen;
        if (chosen)
            count (core, subtask->job, where->processor ? PXI_COMPARED_LATE : PXI_COMPARED_ALONE);
        return;
    }
    *first = (pxi_first){.peer = where->id,
                         .blob = returned->blob,
                         .processor = where->processor,
                         .chosen = chosen,
                         .until_ns = core->now_ns + late_ns (core, subtask),
                         .bytes = bytes};
    core->verify_bytes += bytes;
    subtask->first = first;
}

static void look (pxi_core *core, void *owner);

static void look_soon (pxi_core *core, pxi_job *job)
{
    job->verify->pause_ns = PAUSE_MIN_NS;
    pxi_timer_set (core, &job->verify->timer, look, job, core->now_ns + PAUSE_MIN_NS);
}

void pxi_verify_begin (pxi_core *core, pxi_subtask *subtask)
{
    pxi_job *job = subtask->job;
    pxi_first *first = subtask->first;
    core->n_repeats++;
    job->verify->n_chosen += first->chosen;
    job->verify->here.n_chosen += first->chosen;
    subtask->state = SUBTASK_REPEATED;
    subtask->crashes = 0;
    subtask->spec.verify_ppm = 0;
    subtask->spec.stays = subtask->spec.stays ? PXI_STAYS_RECEIPT : PXI_STAYS_NOT;
    subtask->spec.request = (pxi_request_name){{0, 0}}; /* else the known result would be taken */
    if (first->chosen)
        changed (core, job);
    if (!pxi_branch_set_aside (core, subtask))
        pxi_verify_gives_up (core, subtask);
    else if (first->chosen || !pxi_timer_is_set (&job->verify->timer))
        look_soon (core, job);
}

void pxi_verify_forget (pxi_core *core, pxi_subtask *subtask)
{
    pxi_first *first = subtask->first;
    if (!first)
        return;
    core->n_repeats--;
    core->verify_bytes -= first->bytes;
    subtask->job->verify->n_chosen -= first->chosen;
    if (first->chosen && !first->ended) /* its root is run again, or its peer leaves */
        count (core, subtask->job, PXI_COMPARED_LATE);
    pxi_core_forget (core, first->blob);
    pxi_core_release (core, first, sizeof *first);
    subtask->first = NULL;
}

/* End a repeat that has nothing to compare. */
static void end (pxi_core *core, pxi_subtask *subtask, pxi_comparison why)
{
    if (subtask->first->chosen) {
        SAY (core, "s%llu not repeated: %s", SAY_ID (subtask->id),
             why == PXI_COMPARED_ALONE ? "no other peer has such a processor" : "no slot in time");
        count (core, subtask->job, why);
        subtask->first->ended = true;
    }
    pxi_branch_drop (core, subtask);
}

void pxi_verify_gives_up (pxi_core *core, pxi_subtask *subtask)
{
    end (core, subtask, PXI_COMPARED_LATE);
}

/* ---- another result ------------------------------------------------------------------------- */

/* Have the driver compare, and free the subtask. The other result stays the caller's. */
static void compare (pxi_core *core, pxi_subtask *subtask, uint64_t peer, const pxi_returned *other)
{
    pxi_job *job = subtask->job;
    ACT (core, PXI_DO_COMPARE, .job = job->id, .subtask = subtask->id, .attempt = subtask->spec,
         .blob = subtask->first->blob, .peer = subtask->first->peer, .other_blob = other->blob,
         .other_peer = peer, .result = other->result);
    SAY (core, "s%llu has a second result -> compared", SAY_ID (subtask->id));
    job->verify->n_comparing++;
    if (!subtask->first->chosen) {
        job->verify->here.n_chosen++;
        changed (core, job);
    }
    subtask->first->ended = true;
    pxi_branch_drop (core, subtask);
}

void pxi_verify_result (pxi_core *core, pxi_attempt_state *attempt, const pxi_returned *returned)
{
    pxi_subtask *subtask = attempt->subtask;
    uint64_t where = attempt->peer ? attempt->peer->record.id : core->self.id;
    bool ended = returned->result == PXI_RESULT_OK || returned->result == PXI_RESULT_FAILED ||
                 returned->result == PXI_RESULT_CRASHED;
    core->stats.verify_ns += returned->run_ns;
    pxi_branch_attempt_free (core, attempt);
    if (ended && returned->result != PXI_RESULT_OK && subtask->spec.n_data)
        pxi_verify_gives_up (core, subtask); /* the branch of its data may have closed */
    else if (ended)
        compare (core, subtask, where, returned);
    else
        pxi_verify_undone (core, subtask);
    pxi_core_forget (core, returned->blob);
}

void pxi_verify_undone (pxi_core *core, pxi_subtask *subtask)
{
    if (!pxi_list_is_empty (&subtask->attempts))
        return;
    if (++subtask->first->n_tries >= TRIES_MAX)
        pxi_verify_gives_up (core, subtask);
    else
        look_soon (core, subtask->job);
}

void pxi_verify_late (pxi_core *core, const pxi_peer *from, const pxi_returned *returned)
{
    pxi_subtask *subtask = pxi_map_pointer (&core->subtasks, returned->key.subtask);
    const pxi_peer_record *where = from ? &from->record : &core->self;
    if (subtask && subtask->first && returned->result == PXI_RESULT_OK && !returned->device &&
        where->id != subtask->first->peer && where->processor == subtask->first->processor)
        compare (core, subtask, where->id, returned);
}

void pxi_verify_compared (pxi_core *core, const pxi_event *event)
{
    static const char *const words[PXI_COMPARISONS] = {[PXI_COMPARED_ALIKE] = "alike",
                                                       [PXI_COMPARED_IMPURE] = "impure",
                                                       [PXI_COMPARED_FAILED] = "the repeat failed",
                                                       [PXI_COMPARED_EXEMPT] = "may differ",
                                                       [PXI_COMPARED_ALONE] = "alone",
                                                       [PXI_COMPARED_LATE] = "late"};
    pxi_job *job = pxi_job_find (core, event->job);
    if (!job || !job->verify->n_comparing) {
        pxi_core_forget (core, event->blob);
        return;
    }
    SAY (core, "two results compared -> %s", words[event->comparison]);
    job->verify->n_comparing--;
    count (core, job, event->comparison);
    if (event->blob)
        tell (core, job, event->blob);
    core->close_pending = true;
}

/* ---- idle slots ----------------------------------------------------------------------------- */

static bool waits (const pxi_subtask *subtask)
{
    return subtask->first->chosen && !subtask->n_attempts;
}

/* Return whether the peer could repeat the subtask; NULL = this one. If tasks run in the program that has submitted the
 * job, only that process can: others agree with each other on what the program has set, and they lack. If
 * that process may not run subtasks, the others are all there is. */
static bool is_like (const pxi_core *core, const pxi_subtask *subtask, const pxi_peer *peer)
{
    const pxi_peer_record *record = peer ? &peer->record : &core->self;
    if (peer && !core->config.isolated && is_here (core, subtask->job) && !subtask->job->unfit_here)
        return false;
    return record->id != subtask->first->peer && (!peer || pxi_demand_fits (subtask, peer)) &&
           (record->processor == subtask->first->processor || PXI_MUTANT (PROCESSOR_IGNORED));
}

static bool may_help (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    return pxi_view_responsive (peer) && !peer->leaving && pxi_pick_fits (core, peer, job) &&
           pxi_fit_of (core, job, peer) == PXI_FITS;
}

/* Return the oldest subtask that waits to be repeated and that this peer (NULL = here) could repeat; NULL = none. */
static pxi_subtask *find (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    PXI_LIST_EACH_OF (pxi_subtask, subtask, in_job, &job->verify->repeats) {
        if (waits (subtask) && is_like (core, subtask, peer))
            return subtask;
    }
    return NULL;
}

/* Return whether only repeats of the job are left here. */
static bool is_over (const pxi_job *job)
{
    return job->runs.n == job->verify->n_here;
}

static bool has_like_elsewhere (const pxi_core *core, const pxi_subtask *subtask)
{
    for (uint32_t i = 0; i < core->n_view; i++) {
        const pxi_peer *peer = core->view[i];
        if (pxi_view_responsive (peer) && is_like (core, subtask, peer) &&
            pxi_pick_fits (core, peer, subtask->job))
            return true;
    }
    return false;
}

/* A repeat that crashes takes its executor along. So the root and its subtasks have to be over first; and where tasks
 * run in the program itself, another peer is better if it can repeat them. */
static bool repeat_here (pxi_core *core, pxi_job *job)
{
    bool idle = is_over (job) && !core->host_busy && pxi_slots_idle (core, job);
    pxi_subtask *subtask = idle ? find (core, job, NULL) : NULL;
    if (!subtask || (!core->config.isolated && has_like_elsewhere (core, subtask)) ||
        pxi_crashers_find (core, &subtask->spec))
        return false;
    pxi_run *run = pxi_worker_redo (core, subtask, 0, false);
    if (!run)
        return false;
    run->repeats = true;
    job->verify->n_here++;
    core->stats.verified++;
    SAY (core, "a slot free here -> s%llu repeated, to compare", SAY_ID (subtask->id));
    return true;
}

static uint32_t n_asked (const pxi_core *core, const pxi_job *job)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_probe, probe, in_core, &core->all_probes)
        n += probe->repeats && pxi_same_job (probe->job, job->id);
    return n;
}

/* Ask a random peer that could repeat the oldest subtask. Returns false if none was found. */
static bool ask (pxi_core *core, pxi_job *job)
{
    for (int i = 0; i < DRAWS; i++) {
        pxi_peer *peer = pxi_pick_peer (core, job, 0);
        if (!peer)
            return false;
        if (core->now_ns < peer->busy_until_ns || !may_help (core, job, peer) ||
            !find (core, job, peer))
            continue;
        pxi_probe *probe = pxi_place_question (core, job, peer);
        if (!probe)
            return false;
        probe->repeats = true;
        peer->n_questions++;
        pxi_place_probe (core, job, probe);
        SAY (core, "a subtask to repeat -> probe p%llu to %s", SAY_ID (probe->id),
             pxi_core_name (peer));
        return true;
    }
    return false;
}

/* Return the oldest job with a subtask that this peer could repeat; NULL = none. */
static pxi_job *job_for (const pxi_core *core, const pxi_peer *peer)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        if (job->verify->n_chosen && may_help (core, job, peer) && find (core, job, peer))
            return job;
    }
    return NULL;
}

bool pxi_verify_dispatch (pxi_core *core, pxi_peer *to, const pxi_offer_message *offer)
{
    pxi_job *job = core->n_repeats ? job_for (core, to) : NULL;
    uint32_t n_most = pxi_min (offer->n_slots, PXI_DISPATCH_MAX), n = 0;
    pxi_attempt *specs = job ? pxi_core_scratch (core, PXI_DISPATCH_MAX * sizeof *specs) : NULL;
    while (specs && n < n_most) {
        pxi_subtask *subtask = find (core, job, to);
        if (!subtask || !pxi_estimate_fits (core, to, subtask) ||
            !pxi_branch_attempt (core, subtask, to, false))
            break;
        specs[n++] = subtask->spec;
        core->stats.verified++;
        SAY (core, "%s free -> s%llu.%u sent, to compare", pxi_core_name (to), SAY_ID (subtask->id),
             subtask->spec.key.attempt);
    }
    if (!n)
        return false;
    SEND (
        core, to, PXI_DISPATCH,
        .dispatch = {
            .lease = offer->lease, .attempts = specs, .n_attempts = n, .need = pxi_fit_need (job)});
    return true;
}

/* ---- the end of a job ----------------------------------------------------------------------- */

static uint32_t open_elsewhere (pxi_core *core, const pxi_job *job)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < job->verify->n_others; i++) {
        const pxi_peer *peer = pxi_view_find (core, job->verify->others[i].peer);
        n += peer && pxi_view_responsive (peer) ? open_of (&job->verify->others[i].now) : 0;
    }
    return n;
}

static void release_root (pxi_core *core, pxi_job *job)
{
    pxi_action *root = job->verify->root;
    if (!root)
        return;
    job->verify->root = NULL;
    tell (core, job, 0);
    pxi_core_act (core, root);
    pxi_core_release (core, root, sizeof *root);
    core->close_pending = true;
    SAY (core, "repeats have ended -> job done");
}

bool pxi_verify_holds (pxi_core *core, pxi_job *job, const pxi_action *outcome)
{
    bool open = job->verify->n_chosen || job->verify->n_comparing || open_elsewhere (core, job);
    pxi_action *root = open && outcome->result == PXI_RESULT_OK && !core->draining
                           ? pxi_core_alloc (core, sizeof *root)
                           : NULL;
    if (!root)
        return false;
    *root = *outcome;
    job->verify->root = root;
    SAY (core, "root ended -> waits for subtasks that are repeated");
    look_soon (core, job);
    return true;
}

void pxi_verify_cancel (pxi_core *core, pxi_job *job)
{
    for (pxi_list *link; (link = pxi_list_first (&job->verify->repeats));)
        pxi_verify_gives_up (core, PXI_LIST_ENTRY (link, pxi_subtask, in_job));
    release_root (core, job);
}

void pxi_verify_ran (const pxi_core *core, pxi_job *job)
{
    job->verify->until_ns = core->now_ns + (core->now_ns - job->verify->opened_ns) + GRACE_NS;
}

bool pxi_verify_needs (const pxi_job *job)
{
    return !pxi_list_is_empty (&job->verify->repeats) || job->verify->n_comparing ||
           job->verify->root;
}

void pxi_verify_end (pxi_core *core, pxi_job *job)
{
    PXI_ASSERT (!job->verify->root);
    for (pxi_list *link; (link = pxi_list_first (&job->verify->repeats));)
        pxi_branch_drop (core, PXI_LIST_ENTRY (link, pxi_subtask, in_job));
    if (job->verify->unreported)
        tell (core, job, 0);
    pxi_timer_clear (core, &job->verify->timer);
    pxi_core_release (core, job->verify->others, PXI_VERIFIERS_MAX * sizeof *job->verify->others);
}

/* Return whether any peer, or this one, could repeat the subtask. */
static bool has_like (const pxi_core *core, const pxi_subtask *subtask)
{
    bool here = core->self.slots && !subtask->job->unfit_here && is_like (core, subtask, NULL);
    return here || has_like_elsewhere (core, subtask);
}

/* End what waits in vain: for a late result, for a slot after the job's end, or for a peer that is not there. */
static void lapse (pxi_core *core, pxi_job *job)
{
    bool over = is_over (job),
         too_late = core->draining || (over && core->now_ns >= job->verify->until_ns);
    PXI_LIST_EACH_OF_SAFE (pxi_subtask, subtask, in_job, &job->verify->repeats) {
        if (!subtask->first->chosen && (core->draining || core->now_ns >= subtask->first->until_ns))
            pxi_branch_drop (core, subtask);
        else if (subtask->first->chosen && over && waits (subtask) && !has_like (core, subtask))
            end (core, subtask, PXI_COMPARED_ALONE);
        else if (subtask->first->chosen && too_late)
            end (core, subtask, PXI_COMPARED_LATE);
    }
}

static void look (pxi_core *core, void *owner)
{
    pxi_job *job = owner;
    bool moved = false;
    lapse (core, job);
    while (job->verify->n_chosen && repeat_here (core, job))
        moved = true;
    for (uint32_t n = job->verify->n_chosen ? n_asked (core, job) : QUESTIONS_MAX;
         n < QUESTIONS_MAX; n++) {
        if (!ask (core, job))
            break;
    }
    if (job->verify->root && core->now_ns >= job->verify->until_ns)
        release_root (core, job);
    core->verify_pending = true;
    if (pxi_list_is_empty (&job->verify->repeats) && !job->verify->root)
        return;
    uint64_t longer_ns = 2 * job->verify->pause_ns;
    job->verify->pause_ns = moved ? PAUSE_MIN_NS : pxi_min (longer_ns, PAUSE_MAX_NS);
    pxi_timer_set (core, &job->verify->timer, look, job, core->now_ns + job->verify->pause_ns);
}

/* ---- what others tell ----------------------------------------------------------------------- */

/* Return the entry of this peer; NULL = there is no room for one. */
static pxi_verifier *verifier_of (pxi_core *core, pxi_job *job, uint64_t peer)
{
    for (uint32_t i = 0; i < job->verify->n_others; i++) {
        if (job->verify->others[i].peer == peer)
            return &job->verify->others[i];
    }
    if (!job->verify->others)
        job->verify->others =
            pxi_core_alloc (core, PXI_VERIFIERS_MAX * sizeof *job->verify->others);
    if (!job->verify->others || job->verify->n_others == PXI_VERIFIERS_MAX)
        return NULL;
    pxi_verifier *verifier = &job->verify->others[job->verify->n_others++];
    verifier->peer = peer;
    return verifier;
}

static uint32_t n_different (const pxi_verified *verified)
{
    return verified->n[PXI_COMPARED_IMPURE] + verified->n[PXI_COMPARED_FAILED];
}

/* Note what a peer has compared so far. Its counts only grow, so a message that was overtaken changes nothing. Returns
 * whether the peer has found a further difference. */
static bool take (pxi_verifier *verifier, const pxi_message *message)
{
    const pxi_verified *said = &message->verified.counts;
    uint64_t incarnation = message->from_incarnation, number = message->verified.number;
    if (incarnation < verifier->incarnation ||
        (incarnation == verifier->incarnation && number < verifier->number))
        return false;
    if (incarnation > verifier->incarnation || number > verifier->number) {
        /* The peer had the job before, and its last word of that may be lost. */
        verifier->now.n[PXI_COMPARED_LATE] += open_of (&verifier->now);
        add (&verifier->before, &verifier->now);
        verifier->now = (pxi_verified){0};
    }
    verifier->incarnation = incarnation;
    verifier->number = number;
    bool differs = n_different (said) > n_different (&verifier->now);
    verifier->now.n_chosen =
        said->n_chosen > verifier->now.n_chosen ? said->n_chosen : verifier->now.n_chosen;
    for (int i = 0; i < PXI_COMPARISONS; i++)
        verifier->now.n[i] = pxi_max (said->n[i], verifier->now.n[i]);
    return differs;
}

void pxi_verify_message (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    pxi_job *job = pxi_job_find (core, message->verified.job);
    pxi_verifier *verifier =
        job && is_here (core, job) ? verifier_of (core, job, from->record.id) : NULL;
    bool differs = verifier && take (verifier, message);
    if (verifier)
        changed (core, job);
    if (differs && message->blob)
        tell (core, job, message->blob);
    else
        pxi_core_forget (core, message->blob);
}

uint32_t pxi_core_processor (const pxi_core *core, uint64_t id)
{
    const pxi_peer *peer = pxi_map_pointer (&core->peers, id);
    return id == core->self.id ? core->self.processor : peer ? peer->record.processor : 0;
}

void pxi_verify_flush (pxi_core *core)
{
    core->verify_pending = false;
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        bool open = job->verify->n_chosen || job->verify->n_comparing;
        if (job->verify->root && !open && !open_elsewhere (core, job))
            release_root (core, job);
        else if (job->verify->unreported)
            tell (core, job, 0);
    }
}
