/* The heirs of a root that runs here: random peers that have all that is needed to go on with its job.
 *
 * Each of them gets the root, then the results of the root's subtasks in the order in which they ended. At most one
 * message to an heir waits for its answer, and while nothing is new an empty one is sent at the interval of handshakes.
 * An heir that answers nothing for the detection time is replaced, as is one that leaves or cannot run the root.
 *
 * Invariant: a peer that is an heir stays known (n_requests). */
#include "core/bystander.h"
#include "core/fit.h"
#include "core/failover/failover.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/pick.h"
#include "core/state.h"

enum { TOGETHER_BYTES = 64 << 10 }; /* of results in one message, if it has several */

static void forget (pxi_core *core, pxi_heir *heir)
{
    pxi_peer *peer = pxi_view_find (core, heir->peer);
    if (peer) {
        peer->n_requests--;
        pxi_view_unref (core, peer);
    }
    *heir = (pxi_heir){0};
}

void pxi_heir_forget_all (pxi_core *core, pxi_kept_root *kept)
{
    for (uint32_t i = 0; i < PXI_COPIES_MAX; i++)
        forget (core, &kept->heirs[i]);
}

uint32_t pxi_heir_count (const pxi_kept_root *kept)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < kept->n_copies; i++)
        n += kept->heirs[i].has_root;
    return n;
}

static pxi_heir *find (pxi_kept_root *kept, uint64_t peer)
{
    for (uint32_t i = 0; i < kept->n_copies; i++) {
        if (kept->heirs[i].peer == peer)
            return &kept->heirs[i];
    }
    return NULL;
}

/* Guests leave with their own jobs. */
static bool is_there (pxi_kept_root *kept, const pxi_peer *peer)
{
    return pxi_view_responsive (peer) && !peer->silent_ns &&
           !(peer->record.flags & PXI_PEER_GUEST) && !find (kept, peer->record.id);
}

/* Return an heir of the former run of the root; NULL = none is left. It has the root, so it can run it, even if this
 * peer has not heard yet which programs it has. If it has begun as well, one of the two has to hear of the other. */
static pxi_peer *former_heir (pxi_core *core, pxi_kept_root *kept)
{
    for (uint32_t i = 0; i < PXI_COPIES_MAX; i++) {
        pxi_peer *peer = pxi_view_find (core, kept->co_heirs[i]);
        kept->co_heirs[i] = 0;
        if (peer && is_there (kept, peer))
            return peer;
    }
    return NULL;
}

static bool has_journal (const pxi_peer *peer)
{
    return peer->record.flags & PXI_PEER_JOURNAL && !(peer->record.flags & PXI_PEER_GUEST);
}

/* Return whether another peer has a journal, while neither this one nor an heir has. */
static bool lacks_journal (const pxi_core *core, pxi_kept_root *kept)
{
    bool has = core->config.has_journal;
    for (uint32_t i = 0; i < kept->n_copies; i++)
        has |= kept->heirs[i].has_journal;
    for (uint32_t i = 0; !has && kept->n_copies && i < core->n_view; i++) {
        if (has_journal (core->view[i]) && is_there (kept, core->view[i]))
            return true;
    }
    return false;
}

pxi_durability pxi_core_durability (const pxi_core *core, pxi_job_id id)
{
    pxi_kept_root *kept = pxi_kept_find (core, id);
    const pxi_job *job = kept ? pxi_job_find ((pxi_core *)core, id) : NULL;
    pxi_durability best = kept && kept->is_written ? PXI_JOURNALS_WRITTEN : PXI_JOURNALS_NONE;
    for (uint32_t i = 0; job && i < core->n_view; i++) {
        const pxi_peer *peer = core->view[i];
        const pxi_heir *heir = find (kept, peer->record.id);
        pxi_durability its;
        if (!has_journal (peer) || !pxi_view_responsive (peer))
            its = PXI_JOURNALS_NONE;
        else if (heir && heir->has_root)
            its = heir->is_journal_failing ? PXI_JOURNALS_FAILING : PXI_JOURNALS_WRITTEN;
        else
            its = pxi_fit_may_ask (core, job, peer) ? PXI_JOURNALS_PENDING : PXI_JOURNALS_UNFIT;
        best = its > best ? its : best;
    }
    return best;
}

static void adopt (const pxi_core *core, const pxi_kept_root *kept, pxi_heir *heir, pxi_peer *peer,
                   bool has_root)
{
    peer->n_requests++;
    *heir = (pxi_heir){.peer = peer->record.id,
                       .incarnation = peer->record.incarnation,
                       .heard_ns = core->now_ns,
                       .has_root = has_root,
                       .has_journal = has_journal (peer),
                       .has = &kept->finished,
                       .sent = &kept->finished};
}

/* Each peer that suits is drawn with the same chance. One that has lately refused subtasks of the job comes last: it
 * may be able to run the root later. */
static pxi_peer *draw (pxi_core *core, pxi_kept_root *kept, const pxi_job *job, bool needs_journal)
{
    pxi_peer *chosen[2] = {NULL, NULL};
    uint64_t n[2] = {0, 0};
    for (uint32_t i = 0; i < core->n_view; i++) {
        pxi_peer *peer = core->view[i];
        bool refuses = !pxi_pick_fits (core, peer, job);
        bool suits = (!needs_journal || (has_journal (peer) && !refuses)) &&
                     is_there (kept, peer) && pxi_pick_names (peer, job->module) &&
                     pxi_fit_may_ask (core, job, peer);
        if (suits && pxi_prng_below (&core->prng, ++n[refuses]) == 0)
            chosen[refuses] = peer;
    }
    return chosen[0] ? chosen[0] : chosen[1];
}

static void choose (pxi_core *core, pxi_kept_root *kept, pxi_heir *heir)
{
    const pxi_job *job = pxi_job_find (core, kept->job);
    pxi_peer *former = job ? former_heir (core, kept) : NULL;
    pxi_peer *chosen = former || !job ? former : draw (core, kept, job, false);
    if (chosen)
        adopt (core, kept, heir, chosen, former);
}

/* Give the place of the last heir to a peer with a journal, so that the job survives a power cut. */
static void choose_journal (pxi_core *core, pxi_kept_root *kept)
{
    const pxi_job *job = pxi_job_find (core, kept->job);
    pxi_peer *chosen = job && lacks_journal (core, kept) ? draw (core, kept, job, true) : NULL;
    if (!chosen)
        return;
    forget (core, &kept->heirs[kept->n_copies - 1]);
    adopt (core, kept, &kept->heirs[kept->n_copies - 1], chosen, false);
}

static pxi_inherit_message *send (pxi_core *core, const pxi_kept_root *kept, const pxi_peer *to)
{
    pxi_inherit_message *message =
        &SEND (core, to, PXI_INHERIT,
               .inherit = {.job = kept->job,
                           .run = kept->number,
                           .home = pxi_request_home_asked (core, kept->ask)})
             ->inherit;
    bool runs = kept->runs && !kept->yields;
    message->n_heirs = 1 + (runs ? kept->n_copies : 0);
    message->heirs[0] = runs ? core->self.id : kept->runner;
    message->is_waiting = !kept->begun;
    for (uint32_t i = 1; i < message->n_heirs; i++)
        message->heirs[i] = kept->heirs[i - 1].peer;
    return message;
}

/* The heir may not know the home. */
static void send_root (pxi_core *core, const pxi_kept_root *kept, pxi_peer *to)
{
    pxi_attempt *root = pxi_core_scratch (core, sizeof *root);
    if (!root)
        return;
    *root = kept->spec;
    pxi_inherit_message *message = send (core, kept, to);
    message->root = root;
    message->need = kept->need;
    message->limit_ns = pxi_start_limit_ns (core, kept);
    SAY (core, "root runs here -> %s gets it as an heir", pxi_core_name (to));
    const uint64_t home = message->home;
    if (home && home != core->self.id)
        pxi_view_introduce (core, to, &home, 1); /* moves the message */
}

/* Several small results go together. Without any, the message only asks whether the heir is there. */
static void send_results (pxi_core *core, const pxi_kept_root *kept, pxi_heir *heir,
                          const pxi_peer *to)
{
    pxi_returned *results = pxi_core_scratch (core, PXI_RESULTS_MAX * sizeof *results);
    uint32_t n = 0;
    uint64_t bytes = 0;
    heir->sent = heir->has;
    while (results && n < PXI_RESULTS_MAX && heir->sent->next != &kept->finished) {
        const pxi_finished *next = PXI_LIST_ENTRY (heir->sent->next, pxi_finished, in_root);
        bytes += next->size_bytes;
        if (n && bytes > TOGETHER_BYTES)
            break;
        results[n++] = (pxi_returned){.key = {next->number, 1},
                                      .name = next->name,
                                      .blob = next->blob,
                                      .size_bytes = next->size_bytes,
                                      .run_ns = next->run_ns};
        heir->sent = heir->sent->next;
    }
    pxi_inherit_message *message = send (core, kept, to);
    message->results = results;
    message->n_results = n;
}

/* Return how long to wait for an answer before the last message is repeated. A large one may still be on its way. */
static uint64_t patience_ns (const pxi_core *core, const pxi_kept_root *kept, const pxi_heir *heir)
{
    bool large =
        heir->has_root
            ? heir->sent != heir->has &&
                  PXI_LIST_ENTRY (heir->sent, pxi_finished, in_root)->size_bytes > TOGETHER_BYTES
            : kept->spec.size_bytes > TOGETHER_BYTES;
    return large ? core->config.detect_ns : core->handshake_ns;
}

static void tell (pxi_core *core, const pxi_kept_root *kept, pxi_heir *heir, pxi_peer *to)
{
    bool answered = heir->has_root && heir->sent == heir->has;
    bool news = answered && heir->has->next != &kept->finished;
    bool due = !heir->sent_ns || core->now_ns - heir->sent_ns >= patience_ns (core, kept, heir);
    if (!news && !due)
        return;
    heir->sent_ns = core->now_ns;
    if (heir->has_root)
        send_results (core, kept, heir, to);
    else
        send_root (core, kept, to);
}

static bool is_lost (const pxi_core *core, const pxi_heir *heir, const pxi_peer *peer)
{
    return !peer || peer->leaving || peer->gone || peer->record.incarnation != heir->incarnation ||
           pxi_ended_seems (core, peer, heir->heard_ns) ||
           (pxi_silent_ns (core, heir->heard_ns) > pxi_detection_ns (core, peer) &&
            !pxi_view_arrives (core, peer));
}

/* Bring the program to further peers until there are enough heirs. */
static void look_for_more (pxi_core *core, pxi_kept_root *kept)
{
    pxi_job *job = pxi_job_find (core, kept->job);
    if (!job)
        return;
    job->bystanders->lacks_heirs = lacks_journal (core, kept);
    for (uint32_t i = 0; i < kept->n_copies; i++)
        job->bystanders->lacks_heirs |= !kept->heirs[i].peer;
    core->seek_pending |= job->bystanders->lacks_heirs;
}

static void replace_if_lost (pxi_core *core, pxi_heir *heir)
{
    pxi_peer *peer = pxi_view_find (core, heir->peer);
    if (!heir->peer || !is_lost (core, heir, peer) || PXI_MUTANT (HEIR_FOREVER))
        return;
    SAY (core, "heir %s is lost -> another one is chosen", peer ? pxi_core_name (peer) : "?");
    if (peer && !peer->leaving && !peer->silent_ns)
        peer->silent_ns = core->now_ns; /* until it is heard again */
    forget (core, heir);
}

/* All are chosen before one is told: each hears of the others, and keeps them if it takes over. */
void pxi_heir_tell_all (pxi_core *core, pxi_kept_root *kept)
{
    for (uint32_t i = 0; i < kept->n_copies; i++) {
        replace_if_lost (core, &kept->heirs[i]);
        if (!kept->heirs[i].peer && core->now_ns >= kept->choose_ns)
            choose (core, kept, &kept->heirs[i]);
    }
    if (core->now_ns >= kept->choose_ns)
        choose_journal (core, kept);
    for (uint32_t i = 0; i < kept->n_copies; i++) {
        pxi_peer *peer = pxi_view_find (core, kept->heirs[i].peer);
        if (peer)
            tell (core, kept, &kept->heirs[i], peer);
    }
    look_for_more (core, kept);
}

void pxi_heir_hand_on (pxi_core *core, const pxi_kept_root *kept)
{
    for (uint32_t i = 0; i < kept->n_copies; i++) {
        const pxi_peer *peer = pxi_view_find (core, kept->heirs[i].peer);
        if (peer)
            send (core, kept, peer);
    }
}

void pxi_heir_send_outcome (pxi_core *core, const pxi_peer *to, const pxi_known *outcome)
{
    pxi_request_note *note = pxi_core_scratch (core, sizeof *note);
    if (!note)
        return;
    bool large = outcome->size_bytes > PXI_ANSWER_BYTES;
    *note = (pxi_request_note){outcome->name, PXI_REQUEST_KNOWN, large ? core->self.id : 0};
    pxi_message *message = SEND (core, to, PXI_ANSWER, .request = {.notes = note, .n_notes = 1});
    if (!large)
        pxi_known_tell (core, message, outcome);
}

void pxi_heir_tell_outcome (pxi_core *core, const pxi_kept_root *kept, const pxi_request_name *name)
{
    const pxi_known *outcome = pxi_known_here (core, name);
    for (uint32_t i = 0; outcome && i < kept->n_copies; i++) {
        const pxi_peer *peer = pxi_view_find (core, kept->heirs[i].peer);
        if (peer)
            pxi_heir_send_outcome (core, peer, outcome);
    }
}

void pxi_heir_confirm (pxi_core *core, const pxi_peer *to, const pxi_heir_message *what)
{
    SEND (core, to, PXI_HEIR, .heir = *what);
    core->actions[core->n_actions - 1].flag =
        core->config.has_journal && !PXI_MUTANT (HEIR_UNSYNCED);
}

void pxi_heir_ask_runner (pxi_core *core, const pxi_kept_root *kept)
{
    const pxi_peer *runner = pxi_view_find (core, kept->runner);
    const pxi_heir_message question = {
        .word = PXI_HEIR_ASKS, .job = kept->job, .has_root = kept->has_root};
    if (runner)
        pxi_heir_confirm (core, runner, &question);
}

/* A peer that this one has not chosen has the root: an heir of a former run. It takes the place of an heir that has not
 * got the root yet. If there is none, or if the root does not run here, the peer hears who runs it, and its heirs. */
static void answer_stranger (pxi_core *core, pxi_kept_root *kept, pxi_peer *from, bool has_root)
{
    bool runs = kept->runs && !kept->yields;
    for (uint32_t i = 0; runs && has_root && i < kept->n_copies; i++) {
        if (kept->heirs[i].has_root || (kept->heirs[i].has_journal && !has_journal (from)))
            continue;
        forget (core, &kept->heirs[i]);
        adopt (core, kept, &kept->heirs[i], from, true);
        break;
    }
    if (runs || kept->runner)
        send (core, kept, from);
}

void pxi_heir_receive (pxi_core *core, pxi_peer *from, const pxi_heir_message *message)
{
    if (pxi_cancelled_message (core, from, message))
        return;
    pxi_kept_root *kept = pxi_kept_find (core, message->job);
    const pxi_request_name name = pxi_outcome_name (message->job);
    const pxi_known *outcome = message->word == PXI_HEIR_ASKS ? pxi_known_here (core, &name) : NULL;
    if (outcome)
        pxi_heir_send_outcome (core, from, outcome);
    if (outcome || !kept || kept->over || kept->handed_over)
        return;
    pxi_heir *heir = kept->runs && !kept->yields ? find (kept, from->record.id) : NULL;
    if (!heir) {
        if (message->word == PXI_HEIR_ASKS)
            answer_stranger (core, kept, from, message->has_root);
        return;
    }
    heir->heard_ns = core->now_ns;
    if (message->word == PXI_HEIR_OUTRUN) {
        pxi_inherit_yield (core, kept->ask, message->runner, message->run);
        return;
    }
    if (message->word == PXI_HEIR_REFUSES) {
        SAY (core, "%s cannot be an heir -> another one is chosen later", pxi_core_name (from));
        forget (core, heir);
        /* the next one may refuse, too, and gets the input */
        kept->choose_ns = core->now_ns + core->config.detect_ns;
        return;
    }
    heir->has_root = message->has_root;
    heir->has_journal = has_journal (from);
    heir->is_journal_failing = message->is_journal_failing;
    if (!message->has_root)
        heir->has = heir->sent = &kept->finished;
    else if (heir->sent != &kept->finished &&
             message->last_result == PXI_LIST_ENTRY (heir->sent, pxi_finished, in_root)->number)
        heir->has = heir->sent;
    if (heir->has_root && heir->has == heir->sent && heir->has->next != &kept->finished)
        tell (core, kept, heir, from);
}
