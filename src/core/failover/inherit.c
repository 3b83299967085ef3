/* Jobs that go on when the peer of their root is lost.
 *
 * The outcome of a job is a request like any other, named by the job's id, and its root is the task that computes it.
 * The peer where the root was submitted runs it at once and tells the home of the request so. It also gives the root to
 * a few random peers, its heirs (core/failover/heir.c). An heir asks the home for the outcome and waits, as any peer
 * does that wants a result. If the root's peer is lost, its claim lapses and the home tells an heir to compute. So lost
 * homes and lost messages need no rules of their own.
 *
 * Homes differ where views do. So an heir begins only if it has not heard the peer that runs the root for the detection
 * time, and asks that peer if it is silent. Each run has a higher number than the one that it replaces. If two go on,
 * the older one stops when one of their peers, an heir or a home has heard of both.
 *
 * A failure or a cancellation of a root is an outcome, too: no heir repeats a root that has ended.
 * The first outcome that the home hears is what all hear that ask, and a second root is then stopped.
 *
 * Results of the root's subtasks go to the heirs, too (core/failover/kept.c). A repeated root asks for them before it
 * runs a subtask.
 *
 * Invariant: a kept root has at most one question for the outcome. */
#include "core/failover/failover.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/state.h"
#include "core/worker.h"

enum {
    PATIENT_AFTER = 8, /* runs of a root: then heirs wait twice as long, and so on, */
    PATIENCE_MAX = 16, /* up to so many detection times */
};

static pxi_kept_root *find_by_ask (const pxi_core *core, uint64_t ask)
{
    PXI_LIST_EACH_OF (pxi_kept_root, kept, in_core, &core->lasting->roots) {
        if (kept->ask == ask)
            return kept;
    }
    return NULL;
}

uint64_t pxi_core_outcome (const pxi_core *core, pxi_job_id job)
{
    const pxi_request_name name = pxi_outcome_name (job);
    return pxi_core_knows (core, &name);
}

static void look_at_roots (pxi_core *core, void *owner);

void pxi_inherit_wake_within (pxi_core *core, uint64_t ns)
{
    uint64_t at_ns = core->now_ns + ns;
    if (!pxi_timer_is_set (&core->lasting->heir_timer) ||
        core->lasting->heir_timer.node.deadline > at_ns)
        pxi_timer_set (core, &core->lasting->heir_timer, look_at_roots, core, at_ns);
}

/* ---- the question for the outcome ----------------------------------------------------------- */

static bool asks (const pxi_core *core, const pxi_kept_root *kept)
{
    return pxi_map_get (&core->requests->asks, kept->ask, NULL);
}

/* If the outcome is known here, the kept root may be gone afterwards. */
static void ask (pxi_core *core, const pxi_kept_root *kept)
{
    const pxi_request_name name = pxi_outcome_name (kept->job);
    pxi_request_outcome (core, kept->ask, &name, kept->runs);
}

/* Tell the home that this peer neither waits for the outcome nor computes it. */
static void ask_no_more (pxi_core *core, const pxi_kept_root *kept)
{
    pxi_request_settled (core, &(pxi_event){.subtask = kept->ask, .result = PXI_RESULT_LOST});
}

uint64_t pxi_inherit_number (const pxi_core *core, uint64_t ask_id)
{
    const pxi_kept_root *kept = find_by_ask (core, ask_id);
    return kept && kept->runs ? kept->number : 0;
}

/* Stop the root, which runs here. Its run forgets the input, unless this peer stays an heir. */
static void stop_root (pxi_core *core, const pxi_kept_root *kept)
{
    const pxi_job *job = pxi_job_find (core, kept->job);
    pxi_run *root = job ? pxi_map_pointer (&core->runs, job->runs.root) : NULL;
    PXI_ASSERT (root);
    root->owns_input = !kept->yields;
    pxi_worker_stop (core, root);
}

void pxi_inherit_yield (pxi_core *core, uint64_t ask_id, uint64_t runner, uint64_t number)
{
    pxi_kept_root *kept = find_by_ask (core, ask_id);
    if (kept && kept->due) {
        kept->due = false;
        ask_no_more (core, kept);
        return;
    }
    if (!kept || !kept->runs || kept->yields || kept->handed_over || number < kept->number ||
        PXI_MUTANT (HEIR_TWICE))
        return;
    SAY (core, "another peer has taken over the root -> stopped here");
    kept->yields = true;
    kept->wanted |= kept->began_here;
    kept->number = number == UINT64_MAX ? kept->number : number;
    pxi_kept_set_runner (core, kept, runner);
    kept->runner_ns = core->now_ns;
    pxi_heir_hand_on (core, kept);
    stop_root (core, kept);
    ask_no_more (core, kept);
}

/* The outcome came from another peer. */
static void hear_outcome (pxi_core *core, pxi_kept_root *kept, const pxi_known *known)
{
    SAY (core, "outcome of the job is known -> %s",
         kept->runs     ? "root stopped"
         : kept->wanted ? "told"
                        : "root is no longer kept");
    if (kept->runs || kept->wanted)
        ACT (core, PXI_DO_OUTCOME, .job = kept->job, .blob = known->blob,
             .size_bytes = known->size_bytes);
    pxi_periodic_ended (core, kept, known->blob);
    pxi_kept_write_end (core, kept);
    if (!kept->runs) {
        pxi_kept_free (core, kept);
        return;
    }
    kept->over = true;
    stop_root (core, kept);
}

/* Return how long the peer that runs the root may yet be silent before it counts as lost; 0 = it is. Each take-over
 * stops a run that may have lived. So patience grows with their number: where many messages are lost, a job would
 * otherwise begin anew for ever. */
static uint64_t patience_ns (pxi_core *core, const pxi_kept_root *kept)
{
    uint64_t silent_ns = pxi_silent_ns (core, kept->runner_ns);
    uint64_t times = 1 + kept->number / PATIENT_AFTER; /* a peer may state any number */
    const pxi_peer *runner = pxi_view_find (core, kept->runner);
    uint64_t detect_ns = pxi_detection_ns (core, runner) * pxi_min (times, PATIENCE_MAX);
    /* else it finishes the root */
    bool has_left = runner && runner->leaving && kept->runner_ns <= runner->leaves_ns;
    bool is_lost = !kept->runner_ns || silent_ns >= detect_ns || has_left ||
                   pxi_ended_seems (core, runner, kept->runner_ns);
    return is_lost ? 0 : detect_ns - silent_ns;
}

/* This peer only wants to hear the outcome. Neither the home nor random peers know who runs the root. Heirs may need
 * the detection time to take over. If twice that time is over, return true: the driver hears that the job is lost.
 *
 * If the home is slow, all of its answers come after the detection time, and take
 * about equally long. Any other long pause means that the root has run meanwhile. */
static bool is_lost (pxi_core *core, pxi_kept_root *kept)
{
    uint64_t detect_ns = core->longest_detect_ns, before_ns = kept->took_ns;
    uint64_t took_ns = kept->asked_ns ? core->now_ns - kept->asked_ns : 0;
    bool is_slow = took_ns > detect_ns;
    bool is_usual = is_slow == (before_ns > detect_ns) &&
                    (!is_slow || (took_ns < 2 * before_ns && before_ns < 2 * took_ns));
    if (!kept->unknown_ns || !is_usual)
        kept->unknown_ns = core->now_ns;
    kept->asked_ns = core->now_ns;
    kept->took_ns = took_ns;
    uint64_t patience_ns = is_slow ? 4 * took_ns : 2 * detect_ns;
    return !kept->has_root && core->now_ns - kept->unknown_ns >= patience_ns;
}

/* The home knows of no peer that runs the root, but this peer may have heard one. If it cannot run the root, it says
 * so. */
static void take_over (pxi_core *core, pxi_kept_root *kept)
{
    if (pxi_mismatch_postpones (
            core, kept)) { /* a peer that is upgraded later may know more of the job */
        kept->due = false;
        kept->declines = true;
        pxi_inherit_wake_within (core, 0);
        return;
    }
    uint64_t wait_ns = kept->has_root ? patience_ns (core, kept) : 0;
    kept->due = wait_ns > 0;
    if (kept->due) {
        kept->due_ns = core->now_ns;
        pxi_inherit_wake_within (core, wait_ns);
        return;
    }
    bool able = kept->has_root && !pxi_core_is_cancelled (core, kept->job) && !core->draining &&
                !core->host_suspends && pxi_worker_can (core, kept->spec.module) &&
                !PXI_MUTANT (HEIR_NEVER);
    pxi_job *job = able ? pxi_job_open (core, &kept->spec, kept->need) : NULL;
    kept->runs = job && pxi_worker_root (core, job, &kept->spec);
    kept->number += kept->runs;
    kept->stored_version = kept->runs ? 0 : kept->stored_version;
    kept->declines = !kept->runs;
    kept->lost = kept->declines && is_lost (core, kept);
    if (kept->runs)
        SAY (core, "nobody runs the root of a job -> runs here, with %u results of its subtasks",
             pxi_map_size (&kept->finished_by_name));
    pxi_inherit_wake_within (core, 0);
}

void pxi_inherit_answered (pxi_core *core, uint64_t ask_id, const pxi_known *known)
{
    pxi_kept_root *kept = find_by_ask (core, ask_id);
    if (kept && known)
        hear_outcome (core, kept, known);
    else if (kept && asks (core, kept)) /* else there was no room for the question */
        take_over (core, kept);
}

/* The home knows of no outcome, perhaps because it has evicted its own copy. Ask the peer that says it has one. */
static void ask_holder (pxi_core *core, pxi_kept_root *kept, uint64_t holder)
{
    uint64_t ask_id = kept->ask;
    if (!kept->unknown_ns || kept->has_root || kept->declines)
        return;
    kept->unknown_ns = kept->asked_ns = 0;
    kept->searches = false;
    if (!asks (core, kept))
        ask (core, kept);
    pxi_request_turn_to (core, ask_id, holder);
}

void pxi_inherit_want (pxi_core *core, const pxi_event *event)
{
    pxi_kept_root *kept = pxi_kept_find (core, event->job);
    if (kept && event->peer)
        ask_holder (core, kept, event->peer);
    if (event->peer)
        return;
    bool is_new = !kept;
    kept = kept ? kept : pxi_kept_new (core, event->job);
    if (!kept)
        return;
    kept->wanted = true;
    if (is_new)
        ask (core, kept);
}

/* ---- roots here ----------------------------------------------------------------------------- */

void pxi_inherit_submitted (pxi_core *core, const pxi_event *event)
{
    pxi_kept_root *kept = pxi_kept_new (core, event->attempt.job);
    if (!kept)
        return; /* it is a job without copies */
    kept->runs = kept->began_here = true;
    kept->number = 1;
    kept->begun = !event->flag;
    pxi_start_set_limit (core, kept, event->limit_ns);
    if (!pxi_kept_set_root (core, kept, &event->attempt, event->need, event->copies)) {
        kept->runs = false;
        kept->has_root = false;
        pxi_kept_free (core, kept);
        return;
    }
    pxi_kept_write_root (core, kept, core->self.id);
    ask (core, kept);
    pxi_inherit_wake_within (core, 0);
}

bool pxi_inherit_repeats (pxi_core *core, pxi_job_id job)
{
    const pxi_kept_root *kept = pxi_kept_find (core, job);
    return kept && (!kept->began_here || !pxi_list_is_empty (&kept->finished));
}

/* Give up the root. If nobody here wants the outcome, the kept root is gone afterwards. */
static void dismiss (pxi_core *core, pxi_kept_root *kept, const char *why)
{
    SAY (core, "%s -> no longer kept", why);
    kept->due = false;
    pxi_kept_write_end (core, kept);
    if (!kept->wanted) {
        ask_no_more (core, kept);
        pxi_kept_free (core, kept);
        return;
    }
    if (kept->has_root)
        pxi_core_forget (core, kept->spec.blob);
    kept->has_root = false;
    pxi_kept_forget_results (core, kept);
}

/* The root has stopped for that of another peer. An heir has to be able to ask this peer whether it is there. */
static void has_yielded (pxi_core *core, pxi_kept_root *kept)
{
    kept->yields = kept->runs = false;
    pxi_heir_forget_all (core, kept);
    bool stays = kept->knows_runner || kept->wanted;
    if (!kept->knows_runner)
        dismiss (core, kept, "root has other heirs");
    if (stays)
        ask (core, kept);
}

bool pxi_inherit_ended (pxi_core *core, const pxi_run *root, const pxi_event *finished)
{
    pxi_kept_root *kept = pxi_kept_find (core, root->job->id);
    if (!kept || !kept->runs) {
        pxi_core_forget (core, finished->outcome);
        return true;
    }
    if (kept->yields) {
        pxi_core_forget (core, finished->outcome);
        has_yielded (core, kept);
        return false;
    }
    /* else the job was cancelled */
    bool failed_here = finished->result == PXI_RESULT_LOST && !root->stopped;
    bool told = kept->over, lost = kept->handed_over || failed_here || !finished->outcome;
    if (told || lost)
        pxi_core_forget (core, finished->outcome);
    else
        pxi_periodic_ended (core, kept, finished->outcome);
    if (!told)
        pxi_request_settled (core, &(pxi_event){.subtask = kept->ask,
                                                .result = lost ? PXI_RESULT_LOST : PXI_RESULT_OK,
                                                .blob = lost ? 0 : finished->outcome,
                                                .size_bytes = lost ? 0 : finished->outcome_bytes,
                                                .run_ns = finished->run_ns});
    const pxi_request_name name = pxi_outcome_name (kept->job);
    pxi_heir_tell_outcome (core, kept, &name);
    if (!kept->handed_over)
        pxi_kept_write_end (core, kept);
    kept->runs = kept->has_root = false; /* its run forgets the input */
    pxi_kept_free (core, kept);
    if (!told && !lost && finished->err == PX_ECANCELLED)
        pxi_cancelled_announce (core, root->job->id);
    return !told;
}

/* Return whether the root only waits here for its start, and can do so elsewhere. */
static bool can_wait_elsewhere (const pxi_kept_root *kept)
{
    return kept->runs && !kept->begun && !kept->began_here && !kept->yields && !kept->over &&
           pxi_heir_count (kept);
}

/* The journal keeps all roots: the other peers may be leaving, too. */
void pxi_inherit_leave (pxi_core *core, bool at_once)
{
    PXI_LIST_EACH_OF_SAFE (pxi_kept_root, kept, in_core, &core->lasting->roots) {
        bool goes = at_once || can_wait_elsewhere (kept);
        if (!kept->runs || goes)
            ask_no_more (core, kept);
        kept->handed_over = kept->runs && goes;
        if (kept->handed_over && !at_once)
            stop_root (core, kept);
        if (!kept->runs)
            pxi_kept_free (core, kept);
    }
}

void pxi_inherit_hand_over (pxi_core *core)
{
    PXI_LIST_EACH_OF (pxi_kept_root, kept, in_core, &core->lasting->roots) {
        if (!kept->runs || kept->began_here || kept->yields || kept->over || kept->handed_over ||
            !pxi_heir_count (kept))
            continue;
        SAY (core, "the host's owner stays -> an heir goes on with the root");
        ask_no_more (core, kept);
        kept->handed_over = true;
        pxi_kept_write_end (core, kept);
        stop_root (core, kept);
    }
}

/* ---- what an heir gets ---------------------------------------------------------------------- */

/* Return why this peer cannot be an heir; PX_OK = it can. It is none of a job whose root it runs itself, without
 * copies. */
static uint32_t refusal (pxi_core *core, pxi_job_id id, const pxi_attempt *root)
{
    const pxi_job *job = pxi_kept_find (core, id) ? NULL : pxi_job_find (core, id);
    return core->draining || !core->config.inherits || (job && job->runs.root) ? PX_ESTATE
           : !pxi_worker_can (core, root->module)                              ? PX_ENOMODULE
                                                                               : PX_OK;
}

/* Takes the blob. Returns why it is not kept; PX_OK = it is. */
static uint32_t take_root (pxi_core *core, const pxi_peer *from, const pxi_inherit_message *message)
{
    const pxi_attempt *root = message->root;
    pxi_kept_root *kept = pxi_kept_find (core, message->job);
    const pxi_request_name name = pxi_outcome_name (message->job);
    uint32_t err = refusal (core, message->job, root);
    if (err != PX_OK || !message->n_heirs || (kept && kept->has_root) ||
        pxi_known_here (core, &name)) {
        pxi_core_forget (core, root->blob);
        return err;
    }
    bool is_new = !kept;
    kept = kept ? kept : pxi_kept_new (core, message->job);
    if (!kept || !pxi_kept_set_root (core, kept, root, message->need, message->n_heirs - 1)) {
        pxi_core_forget (core, root->blob);
        if (kept && is_new)
            pxi_kept_free (core, kept);
        return PX_EFULL;
    }
    kept->begun |= !message->is_waiting;
    pxi_start_set_limit (core, kept, message->limit_ns);
    pxi_kept_write_root (core, kept, from->record.id);
    SAY (core, "%s runs the root of a job -> heir", pxi_core_name (from));
    if (is_new)
        ask (core, kept);
    return PX_OK;
}

static void take_results (pxi_core *core, const pxi_inherit_message *message)
{
    pxi_kept_root *kept = pxi_kept_find (core, message->job);
    bool keeps = kept && kept->has_root && !kept->over && !PXI_MUTANT (HEIR_KNOWS_NOTHING);
    for (uint32_t i = 0; i < message->n_results; i++) {
        const pxi_returned *result = &message->results[i];
        if (keeps && result->result == PXI_RESULT_OK && result->blob)
            pxi_kept_add_result (core, kept,
                                 &(pxi_finished){.name = result->name,
                                                 .blob = result->blob,
                                                 .size_bytes = result->size_bytes,
                                                 .run_ns = result->run_ns});
        else
            pxi_core_forget (core, result->blob);
    }
}

/* Return whether the root that the peer runs has been taken over by another one, as far as is known here. Of two that
 * have taken over at the same time, the one with the lower id goes on. */
static bool is_outrun (const pxi_core *core, const pxi_kept_root *kept, const pxi_peer *by,
                       uint64_t number)
{
    uint64_t runner = kept->runs ? core->self.id : kept->runner;
    bool lately =
        kept->runs || core->now_ns - kept->runner_ns <
                          pxi_detection_ns (core, pxi_map_pointer (&core->peers, kept->runner));
    return runner && runner != by->record.id && lately && !kept->over && !kept->yields &&
           (number < kept->number || (number == kept->number && runner < by->record.id));
}

/* The root runs at another peer, and none has taken over since. All heirs ask the home that this peer has chosen: views
 * differ. Return false if the root is no longer kept here. */
static bool follow (pxi_core *core, pxi_kept_root *kept, const pxi_peer *from,
                    const pxi_inherit_message *message)
{
    uint64_t runner = message->n_heirs ? message->heirs[0] : 0;
    bool direct = runner == from->record.id, listed = false;
    if (!runner || runner == core->self.id)
        return true;
    if (kept->runs) {
        pxi_inherit_yield (core, kept->ask, runner, message->run);
        return true;
    }
    if (direct || message->run > kept->number || runner != kept->runner)
        kept->runner_ns = core->now_ns; /* what others say of a peer counts once */
    if (direct)
        kept->refused_ns = kept->stored_version = 0;
    kept->number = message->run;
    pxi_kept_set_runner (core, kept, runner);
    for (uint32_t i = 1; i < message->n_heirs; i++) {
        listed |= message->heirs[i] == core->self.id;
        kept->co_heirs[i - 1] = message->heirs[i] != core->self.id ? message->heirs[i] : 0;
    }
    if (direct && !listed) {
        dismiss (core, kept, "root has other heirs");
        return false;
    }
    pxi_request_turn_to (core, kept->ask, message->home);
    return true;
}

void pxi_inherit_receive (pxi_core *core, pxi_peer *from, const pxi_inherit_message *message)
{
    uint32_t err = message->root ? take_root (core, from, message) : PX_OK;
    pxi_kept_root *kept = pxi_kept_find (core, message->job);
    if (kept && !message->is_waiting)
        pxi_start_begun (core, kept);
    take_results (core, message);
    const pxi_request_name name = pxi_outcome_name (message->job);
    bool is_old = kept && is_outrun (core, kept, from, message->run);
    if (kept && !is_old && !follow (core, kept, from, message))
        return;
    const pxi_known *outcome = pxi_known_here (core, &name);
    if (outcome) /* the peer was cut off when the job ended */
        pxi_heir_send_outcome (core, from, outcome);
    pxi_heir_message answer = {.job = message->job};
    if (is_old) {
        answer.word = PXI_HEIR_OUTRUN;
        answer.runner = kept->runs ? core->self.id : kept->runner;
        answer.run = kept->number;
    } else if (err) {
        answer.word = PXI_HEIR_REFUSES;
        answer.err = err;
    } else {
        answer.word = PXI_HEIR_HAS;
        answer.has_root = (kept && kept->has_root) || outcome;
        answer.last_result =
            message->n_results ? message->results[message->n_results - 1].key.subtask : 0;
    }
    pxi_heir_confirm (core, from, &answer);
}

/* The home of an outcome may have come after the outcome. Each peer that has heard it tells it. */
static void ask_again (pxi_core *core, pxi_kept_root *kept)
{
    uint64_t ask_id = kept->ask;
    bool searches = kept->searches && core->n_view;
    kept->searches = false;
    ask (core, kept);
    if (searches)
        pxi_request_turn_to (core, ask_id,
                             core->view[pxi_prng_below (&core->prng, core->n_view)]->record.id);
}

/* The root is to run here, unless the peer that ran it last has been heard since. */
static void look_at_due (pxi_core *core, pxi_kept_root *kept)
{
    if (kept->runner_ns <= kept->due_ns) {
        take_over (core, kept);
        return;
    }
    kept->due = false;
    ask_no_more (core, kept);
}

static void look_at_roots (pxi_core *core, void *owner)
{
    PXI_LIST_EACH_OF_SAFE (pxi_kept_root, kept, in_core, &core->lasting->roots) {
        pxi_cancelled_ask (core, kept);
        if (kept->declines) {
            kept->declines = false;
            kept->searches = !pxi_mismatch_postpones (core, kept);
            ask_no_more (core, kept);
            if (kept->lost) {
                SAY (core, "no peer knows the job -> its application hears that it is lost");
                ACT (core, PXI_DO_OUTCOME, .job = kept->job);
                pxi_kept_free (core, kept);
            } else if (kept->has_root && pxi_core_is_cancelled (core, kept->job)) {
                dismiss (core, kept, "job was cancelled");
            }
            continue;
        }
        if (kept->due)
            look_at_due (core, kept);
        if (kept->due || kept->over || kept->yields || kept->handed_over)
            continue;
        if (kept->runs) {
            const pxi_request_name name = pxi_outcome_name (kept->job);
            pxi_request_turn_to (core, kept->ask, pxi_request_home (core, &name));
            pxi_heir_tell_all (core, kept);
        }
        if (!kept->runs && kept->runner && core->now_ns - kept->runner_ns >= 2 * core->handshake_ns)
            pxi_heir_ask_runner (core, kept);
        if (!asks (core, kept) && core->now_ns >= kept->asks_from_ns &&
            !pxi_mismatch_postpones (core, kept))
            ask_again (core, kept);
    }
    if (!pxi_list_is_empty (&core->lasting->roots))
        pxi_inherit_wake_within (core, core->handshake_ns);
}
