/* Requests of subtasks here: the same one is answered once, however many subtasks ask.
 *
 * A subtask whose result is shared waits, without a slot, until its peer knows that nobody else has the result or
 * computes it. Subtasks of one peer that ask for the same meet here. For all of them the peer asks the home of the
 * request. That is the peer whose id, together with the request's name, gives the highest hash, of all that are there
 * (rendezvous hashing: Thaler and Ravishankar, 1996). No peer keeps a table of homes, and a wrong view costs only a
 * repetition.
 *
 * Six times within the detection time the peer repeats all that it wants, computes or knows, in one message for each
 * home. So whatever was lost is said again, and a home that answers none of three questions is replaced. A result is
 * repeated until a home has it, and until the peer after that home knows where it is. A failure is never reused: then
 * all that ask compute.
 *
 * Invariants: a request without subtasks is here only until homes have been told; n_computing counts the subtasks that
 * were told to run and have no outcome. */
#include <stdlib.h>

#include "core/admission/admission.h"
#include "core/branch.h"
#include "core/failover/failover.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/slots.h"
#include "core/state.h"
#include "core/straggler.h"

enum {
    /* of what one step tells: an answer of this peer to itself may lead to a further question */
    ROUNDS_MAX = 8,
    /* the median run time of a task: a request that takes longer elsewhere is late */
    LATE_TIMES = 10,
    MOVED_MAX = 8,       /* homes that name another one, before one has to answer itself */
    UNANSWERED = 3,      /* questions to a home, one for each interval of handshakes, */
    UNANSWERED_NEXT = 2, /* and to the one after it */
};

void *pxi_request_entry (const pxi_map *table, const pxi_request_name *name)
{
    pxi_request_name *entry = pxi_map_pointer (table, pxi_request_key (name));
    return entry && pxi_same_request (entry, name) ? entry : NULL;
}

void *pxi_request_entry_new (pxi_core *core, pxi_map *table, const pxi_request_name *name,
                             size_t size)
{
    uint64_t key = pxi_request_key (name);
    bool taken = pxi_map_get (table, key, NULL); /* of another name: nobody makes such by chance */
    pxi_request_name *entry = taken ? NULL : pxi_core_alloc_in (core, table, key, size);
    if (entry)
        *entry = *name;
    return entry;
}

pxi_request *pxi_request_find (const pxi_core *core, const pxi_request_name *name)
{
    return pxi_request_entry (&core->requests->requests, name);
}

/* Have the home hear of the request at the end of this step. */
static void freshen (pxi_core *core, pxi_request *request)
{
    if (!pxi_list_holds (&request->in_fresh))
        pxi_list_add_last (&core->requests->fresh, &request->in_fresh);
}

static pxi_request *request_new (pxi_core *core, const pxi_request_name *name)
{
    pxi_requests *requests = core->requests;
    pxi_request *request = pxi_request_entry_new (core, &requests->requests, name, sizeof *request);
    if (!request)
        return NULL;
    request->number = ++requests->n_ever;
    request->since_ns = core->now_ns;
    pxi_list_init (&request->asks);
    pxi_list_init (&request->in_fresh);
    pxi_list_init (&request->needers);
    pxi_list_add_last (&requests->all, &request->in_all);
    freshen (core, request);
    pxi_request_repeat_soon (core);
    return request;
}

/* 0 = none yet. A peer stays known while it is a home. */
static void set_home (pxi_core *core, pxi_request *request, uint64_t id)
{
    pxi_peer *before = pxi_view_find (core, request->home), *after = pxi_view_find (core, id);
    if (after)
        after->n_requests++;
    if (before) {
        before->n_requests--;
        pxi_view_unref (core, before);
    }
    request->home = id;
    request->asked_ns = 0;
}

static void ask_free (pxi_core *core, pxi_ask *ask)
{
    ask->request->n_computing -= ask->computes;
    pxi_map_remove (&core->requests->asks, ask->subtask, NULL);
    pxi_list_remove (&ask->in_request);
    pxi_core_release (core, ask, sizeof *ask);
}

static void request_free (pxi_core *core, pxi_request *request)
{
    PXI_ASSERT (pxi_list_is_empty (&request->asks));
    PXI_ASSERT (request->n_computing == 0);
    set_home (core, request, 0);
    pxi_chase_forget (core, request);
    pxi_map_remove (&core->requests->requests, pxi_request_key (&request->name), NULL);
    pxi_list_remove (&request->in_all);
    pxi_list_remove (&request->in_fresh);
    pxi_core_release (core, request, sizeof *request);
}

/* ---- subtasks here -------------------------------------------------------------------------- */

/* `known` NULL: the subtask is to be run. */
static void answer (pxi_core *core, pxi_job_id job, uint64_t subtask, const pxi_known *known)
{
    if (subtask & PXI_ASK_OF_ROOT) {
        pxi_inherit_answered (core, subtask, known);
        return;
    }
    bool was_away = known && pxi_branch_known (core, subtask);
    ACT (core, PXI_DO_ANSWER, .job = job, .subtask = subtask, .blob = known ? known->blob : 0,
         .size_bytes = known ? known->size_bytes : 0, .flag = was_away,
         .peer = known ? known->from : 0);
}

static void compute (pxi_core *core, pxi_ask *ask)
{
    PXI_ASSERT (!ask->computes);
    ask->computes = true;
    ask->request->n_computing++;
    answer (core, ask->job, ask->subtask, NULL);
}

static pxi_ask *first_ask (const pxi_request *request)
{
    return PXI_LIST_FIRST (pxi_ask, in_request, &request->asks);
}

/* Return whether the request is the outcome of a job whose root runs here. */
static bool runs_root (const pxi_request *request)
{
    return request->n_computing && first_ask (request)->subtask & PXI_ASK_OF_ROOT;
}

/* Return NULL if there is no room: the subtask then shares nothing. */
static pxi_ask *ask_new (pxi_core *core, pxi_job_id job, const pxi_asked *asked)
{
    if (pxi_map_get (&core->requests->asks, asked->subtask, NULL))
        return NULL;
    pxi_request *request = pxi_request_find (core, &asked->name);
    request = request ? request : request_new (core, &asked->name);
    pxi_ask *ask =
        request ? pxi_core_alloc_in (core, &core->requests->asks, asked->subtask, sizeof *ask)
                : NULL;
    if (!ask)
        return NULL; /* a request without subtasks goes with the flush */
    *ask =
        (pxi_ask){.request = request, .job = job, .subtask = asked->subtask, .task = asked->task};
    pxi_list_add_last (&request->asks, &ask->in_request);
    pxi_chase_needed (core, request, asked);
    if (request->known) { /* its result is no longer here */
        request->known = request->bare = request->second = false;
        set_home (core, request, 0);
        freshen (core, request);
    }
    return ask;
}

void pxi_request_asked (pxi_core *core, const pxi_event *event)
{
    for (uint32_t i = 0; core->admission->n_runs && i < event->n_requests; i++)
        pxi_sized_awaits (core, event->requests[i].run);
    for (uint32_t i = 0; i < event->n_requests; i++) {
        const pxi_asked *asked = &event->requests[i];
        if (asked->again) {
            const pxi_ask *before = pxi_map_pointer (&core->requests->asks, asked->subtask);
            if (before)
                pxi_chase_needed (core, before->request, asked);
            continue;
        }
        const pxi_known *known = pxi_known_here (core, &asked->name);
        pxi_ask *ask = known ? NULL : ask_new (core, event->job, asked);
        if (!ask)
            answer (core, event->job, asked->subtask, known);
        else if (ask->request->failed)
            compute (core, ask);
    }
}

/* Have one subtask fail. One that computes is preferred, because subtasks may wait for it that the core does not know.
 * The driver then settles it. */
void pxi_request_fail (pxi_core *core, pxi_request *request, const char *steps)
{
    pxi_ask *failed = first_ask (request);
    PXI_LIST_EACH_OF (pxi_ask, ask, in_request, &request->asks)
        failed = failed->computes ? ask : failed;
    if (!failed)
        return;
    SAY (core, "request %04x: waits for itself -> fails", pxi_request_mark (&request->name));
    ACT (core, PXI_DO_ANSWER, .job = failed->job, .subtask = failed->subtask, .err = PX_ECYCLE,
         .steps = steps);
    if (!failed->computes)
        ask_free (core, failed);
    if (!first_ask (request))
        freshen (core, request);
}

bool pxi_request_outcome (pxi_core *core, uint64_t ask_id, const pxi_request_name *name,
                          bool computes)
{
    const pxi_known *known = pxi_known_here (core, name);
    const pxi_asked asked = {.subtask = ask_id, .name = *name};
    pxi_ask *ask = known ? NULL : ask_new (core, (pxi_job_id){0, 0}, &asked);
    if (known)
        answer (core, (pxi_job_id){0, 0}, ask_id, known);
    if (!ask)
        return known != NULL;
    ask->computes = computes;
    ask->request->of_root = true;
    ask->request->n_computing += computes;
    /* the root runs somewhere, and its home may not have heard that yet */
    if (!computes && !ask->request->waits_ns)
        ask->request->waits_ns = core->now_ns;
    return true;
}

bool pxi_request_tells_outcome (const pxi_core *core)
{
    PXI_LIST_EACH_OF (const pxi_request, request, in_all, &core->requests->all) {
        if (request->of_root && request->known && !request->second)
            return true;
    }
    return false;
}

/* Give the result to all subtasks, also to those that still compute it. */
static void deliver (pxi_core *core, pxi_request *request, const pxi_known *known)
{
    for (pxi_ask *ask; (ask = first_ask (request));) {
        answer (core, ask->job, ask->subtask, known);
        ask_free (core, ask);
    }
}

/* A subtask here has computed the request. `known` NULL: there is no memory for the result, so the next subtask
 * computes it. */
static void computed (pxi_core *core, pxi_request *request, const pxi_known *known)
{
    if (!known) {
        if (first_ask (request) && !request->n_computing)
            compute (core, first_ask (request));
        freshen (core, request);
        return;
    }
    SAY (core, "request %04x: computed -> whoever asks gets the result",
         pxi_request_mark (&request->name));
    deliver (core, request, known);
    request->known = true;
    request->failed = request->tells_failure = false;
    freshen (core, request);
}

static void failed (pxi_core *core, pxi_request *request)
{
    SAY (core, "request %04x: failed -> whoever asks computes it",
         pxi_request_mark (&request->name));
    request->failed = request->tells_failure = true;
    PXI_LIST_EACH_OF (pxi_ask, ask, in_request, &request->asks) {
        if (!ask->computes)
            compute (core, ask);
    }
    freshen (core, request);
}

/* A subtask is no longer wanted. If it was the one that computes, another one here goes on. */
static void dropped (pxi_core *core, pxi_request *request, bool computes)
{
    pxi_ask *next = first_ask (request);
    if (computes && next && !request->n_computing)
        compute (core, next);
    if (!next)
        freshen (core, request);
}

void pxi_request_settled (pxi_core *core, const pxi_event *event)
{
    pxi_ask *ask = pxi_map_pointer (&core->requests->asks, event->subtask);
    if (!ask) {
        pxi_core_forget (core, event->blob);
        return;
    }
    pxi_request *request = ask->request;
    bool computes = ask->computes;
    ask_free (core, ask);
    if (event->result == PXI_RESULT_OK && event->blob)
        computed (core, request,
                  pxi_known_keep (core, &(pxi_known){.name = request->name,
                                                     .blob = event->blob,
                                                     .size_bytes = event->size_bytes,
                                                     .run_ns = event->run_ns}));
    else if (event->result == PXI_RESULT_LOST)
        dropped (core, request, computes);
    else
        failed (core, request);
}

/* The master of the run tells the home. But the master may be lost, so the home also hears from here: at the next
 * repetition, or at once if the master has been silent for a while. */
void pxi_request_ran (pxi_core *core, const pxi_run *run, const pxi_event *finished)
{
    const pxi_request_name *name = &run->spec.request;
    const pxi_known *known = pxi_known_keep (core, &(pxi_known){.name = *name,
                                                                .blob = finished->copy,
                                                                .size_bytes = finished->size_bytes,
                                                                .run_ns = finished->run_ns});
    pxi_request *request = pxi_request_find (core, name);
    if (!known || known->home)
        return;
    request = request ? request : request_new (core, name);
    if (!request)
        return;
    deliver (core, request, known);
    request->known = request->bare = true;
    if (run->master && core->now_ns - run->master->heard_ns < 2 * core->handshake_ns)
        pxi_list_remove (&request->in_fresh);
    else
        freshen (core, request);
}

/* ---- homes ---------------------------------------------------------------------------------- */

/* Return the weight of a peer as a home. Guests come last, because they leave with their jobs, and with all that they
 * know as homes. */
static uint64_t weight_of (const pxi_peer_record *peer, uint64_t key)
{
    uint64_t stays = !(peer->flags & PXI_PEER_GUEST);
    return stays << 63 | pxi_mix64 (key ^ pxi_mix64 (peer->id)) >> 1;
}

/* Return whether the peer can be a home. One that leaves questions about requests or handshakes unanswered cannot.
 * Other signs of silence count later, because all peers should change homes at about the same time: two homes have the
 * same request computed. */
static bool is_there (const pxi_core *core, const pxi_peer *peer)
{
    bool lately = core->now_ns - peer->lost_ns < pxi_detection_ns (core, peer);
    return !peer->gone && !peer->leaving && !peer->silent_ns && (!peer->unresponsive || lately);
}

/* Return the home of a request, or with `first` the peer that will be its home when that one is gone. *moved: the home
 * was another peer until a moment ago; NULL = not asked. */
static uint64_t home_of (const pxi_core *core, const pxi_request_name *name, uint64_t first,
                         bool *moved)
{
    uint64_t key = pxi_request_key (name), home = core->self.id;
    uint64_t most = core->draining || first == home ? 0 : weight_of (&core->self, key),
             most_lost = 0;
    for (uint32_t i = 0; i < core->n_view; i++) {
        const pxi_peer *peer = core->view[i];
        uint64_t weight = peer->record.id == first ? 0 : weight_of (&peer->record, key);
        /* Others may still tell a peer that was lost lately what they compute. */
        bool lately =
            peer->silent_ns && core->now_ns - peer->silent_ns < 2 * pxi_detection_ns (core, peer);
        if (weight > most && is_there (core, peer)) {
            most = weight;
            home = peer->record.id;
        } else if (lately) {
            most_lost = pxi_max (weight, most_lost);
        }
    }
    if (moved)
        *moved = most_lost > most;
    return home;
}

uint64_t pxi_request_home (const pxi_core *core, const pxi_request_name *name)
{
    return home_of (core, name, 0, NULL);
}

void pxi_request_homes (const pxi_core *core, const pxi_request_name *name, uint64_t homes[2])
{
    homes[0] = home_of (core, name, 0, NULL);
    homes[1] = home_of (core, name, homes[0], NULL);
}

/* Return whether a home has answered none of several questions. */
static bool is_silent (const pxi_core *core, const pxi_request *request, const pxi_peer *home)
{
    uint64_t since_ns = pxi_max (request->asked_ns, home->heard_ns);
    uint32_t n = request->lost_home ? UNANSWERED_NEXT : UNANSWERED;
    return request->asked_ns && !pxi_view_arrives (core, home) &&
           (pxi_silent_ns (core, since_ns) >= n * pxi_detection_step_ns (core, home) ||
            pxi_ended_seems (core, home, since_ns));
}

static void choose_home (pxi_core *core, pxi_request *request)
{
    pxi_peer *home = request->home == core->self.id ? NULL : pxi_view_find (core, request->home);
    if (home && !home->silent_ns && is_silent (core, request, home)) {
        SAY (core, "%s answers nothing about requests -> the next home is asked",
             pxi_core_name (home));
        home->silent_ns = core->now_ns;
        core->requests->homes_missed = true;
    }
    request->lost_home |= home && home->silent_ns;
    if (request->home == core->self.id || (home && is_there (core, home)))
        return;
    bool moved;
    request->lacking = request->home;
    set_home (core, request, home_of (core, &request->name, 0, &moved));
    if (moved && !request->waits_ns)
        request->waits_ns = core->now_ns;
}

uint64_t pxi_request_home_asked (const pxi_core *core, uint64_t ask_id)
{
    const pxi_ask *ask = pxi_map_pointer (&core->requests->asks, ask_id);
    return ask ? ask->request->home : 0;
}

void pxi_request_turn_to (pxi_core *core, uint64_t ask_id, uint64_t home)
{
    const pxi_ask *ask = pxi_map_pointer (&core->requests->asks, ask_id);
    const pxi_peer *peer = pxi_view_find (core, home);
    if (!ask || ask->request->home == home ||
        (home != core->self.id && (!peer || !is_there (core, peer))))
        return;
    SAY (core, "request %04x: its home is %s from now on", pxi_request_mark (&ask->request->name),
         pxi_core_name (peer));
    set_home (core, ask->request, home);
    freshen (core, ask->request);
}

/* ---- answers -------------------------------------------------------------------------------- */

/* `request` NULL: nobody here asks for it now. */
static void on_compute (pxi_core *core, pxi_request *request, const pxi_request_name *name)
{
    request = request ? request : request_new (core, name);
    if (!request || request->n_computing)
        return;
    if (first_ask (request)) {
        SAY (core, "request %04x: nobody has it -> computed here", pxi_request_mark (name));
        compute (core, first_ask (request));
        return;
    }
    request->known = pxi_known_here (core, name) != NULL;
    freshen (core, request); /* the home hears that it is known, or no longer wanted */
}

/* Ask the peer that has the result, as if it were the home. */
static void on_known_elsewhere (pxi_core *core, pxi_request *request, uint64_t holder)
{
    SAY (core, "request %04x: known at another peer -> asked there",
         pxi_request_mark (&request->name));
    bool gone = holder == core->self.id || holder == request->lacking;
    request->lacking = gone ? holder : 0;
    set_home (core, request, gone ? 0 : holder);
    freshen (core, request);
}

/* The home knows the result, too. If it is lost, the peer after it takes its place: that one hears who has the result,
 * or gets it if nobody else has it. */
static void home_knows (pxi_core *core, pxi_request *request)
{
    bool told = request->bare || request->second;
    uint64_t second = told ? 0 : home_of (core, &request->name, request->home, NULL);
    if (told || second == core->self.id) {
        request_free (core, request);
        return;
    }
    request->bare = request->home != core->self.id;
    request->second = true;
    set_home (core, request, second);
    freshen (core, request);
}

/* The home knows more peers than this one. What it tells of the other home may come later than this. */
static void on_other_home (pxi_core *core, pxi_request *request, uint64_t id)
{
    const pxi_peer *home = pxi_view_find (core, id);
    if (++request->n_moved > MOVED_MAX || (home && !is_there (core, home)))
        request->lacking = id;
    else if (home)
        set_home (core, request, id);
    else
        core->requests->homes_named = true;
    if (!home)
        return;
    request->asked_ns = 0;
    freshen (core, request);
}

void pxi_request_answered (pxi_core *core, const pxi_request_note *note, const pxi_known *known)
{
    pxi_request *request = pxi_request_find (core, &note->name);
    if (note->word == PXI_REQUEST_COMPUTE) {
        on_compute (core, request, &note->name);
    } else if (!request) {
        return;
    } else if (note->word == PXI_REQUEST_ELSEWHERE) {
        on_other_home (core, request, note->peer);
    } else if (note->word == PXI_REQUEST_WAIT) {
        request->waits_ns = request->waits_ns ? request->waits_ns : core->now_ns;
    } else if (note->word == PXI_REQUEST_YIELD) {
        if (runs_root (request))
            pxi_inherit_yield (core, first_ask (request)->subtask, note->peer, UINT64_MAX);
    } else if (note->word == PXI_REQUEST_KNOWN && request->known) {
        home_knows (core, request);
    } else if (note->word == PXI_REQUEST_KNOWN && known) {
        deliver (core, request, known);
        request_free (core, request);
    } else if (note->word == PXI_REQUEST_KNOWN && note->peer) {
        on_known_elsewhere (core, request, note->peer);
    }
}

void pxi_request_receive (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    pxi_known *known = pxi_known_take (core, message);
    if (known)
        known->home = known->from = from->record.id;
    for (uint32_t i = 0; i < message->request.n_notes; i++)
        pxi_request_answered (core, &message->request.notes[i], known);
    if (known)
        known->from = 0;
}

/* ---- telling homes -------------------------------------------------------------------------- */

static pxi_request_word word_of (const pxi_request *request)
{
    return request->known           ? PXI_REQUEST_KNOWN
           : request->tells_failure ? PXI_REQUEST_FAILED
           : runs_root (request)    ? PXI_REQUEST_ROOT
           : request->n_computing   ? PXI_REQUEST_COMPUTED
           : !first_ask (request)   ? PXI_REQUEST_DROPPED
           : request->late          ? PXI_REQUEST_LATE
           : request->waits_ns      ? PXI_REQUEST_AWAITED
                                    : PXI_REQUEST_WANTED;
}

static int by_home (const void *a, const void *b)
{
    const pxi_request *x = *(pxi_request *const *)a, *y = *(pxi_request *const *)b;
    if (x->home != y->home)
        return x->home > y->home ? 1 : -1;
    return (x->number > y->number) - (x->number < y->number);
}

static pxi_request_note note_of (const pxi_core *core, const pxi_request *request)
{
    pxi_request_word word = word_of (request);
    uint64_t peer = word == PXI_REQUEST_KNOWN ? core->self.id
                    : word == PXI_REQUEST_ROOT
                        ? pxi_inherit_number (core, first_ask (request)->subtask)
                        : request->lacking;
    return (pxi_request_note){request->name, word, peer};
}

static void send_notes (pxi_core *core, const pxi_peer *home, const pxi_request_note *notes,
                        uint32_t n, const pxi_known *known)
{
    pxi_message *message =
        SEND (core, home, PXI_REQUEST, .request = {.notes = notes, .n_notes = n});
    if (known)
        pxi_known_tell (core, message, known);
}

/* Return the result if its bytes are to go to the home. It may have had to go meanwhile: then it is no longer known. */
static pxi_known *look_at_known (pxi_core *core, pxi_request *request)
{
    pxi_known *known = request->known ? pxi_known_here (core, &request->name) : NULL;
    request->known = known != NULL;
    if (known && !request->second)
        known->home = request->home;
    return known && !request->bare && known->size_bytes <= PXI_ANSWER_BYTES ? known : NULL;
}

static void send_all (pxi_core *core, const pxi_peer *home, pxi_request *const *requests,
                      uint32_t n)
{
    pxi_request_note *notes = pxi_core_scratch (core, n * sizeof *notes);
    uint32_t n_notes = 0, n_bytes = 0; /* those with bytes are at the end, and travel alone */
    for (uint32_t i = 0; notes && i < n; i++) {
        const pxi_known *known = look_at_known (core, requests[i]);
        pxi_request_note *note = known ? &notes[n - ++n_bytes] : &notes[n_notes++];
        *note = note_of (core, requests[i]);
        if (known)
            send_notes (core, home, note, 1, known);
        if (!requests[i]->asked_ns)
            requests[i]->asked_ns = core->now_ns;
    }
    if (n_notes)
        send_notes (core, home, notes, n_notes, NULL);
}

/* After its home has been told: a request that no subtask needs any more goes. */
static void after_report (pxi_core *core, pxi_request *request)
{
    request->tells_failure = request->late = false;
    if (!first_ask (request) && !request->known)
        request_free (core, request);
}

/* This peer is the home itself. Its answer may end the request. */
static void tell_self (pxi_core *core, pxi_request *request)
{
    look_at_known (core, request);
    pxi_request_note note = note_of (core, request);
    note = pxi_home_hears (core, core->self.id, &note);
    after_report (core, request);
    if (note.word && pxi_request_find (core, &note.name))
        pxi_request_answered (core, &note, pxi_known_here (core, &note.name));
}

static void tell (pxi_core *core, uint64_t id, pxi_request *const *requests, uint32_t n)
{
    const pxi_peer *home = id == core->self.id ? NULL : pxi_view_find (core, id);
    for (uint32_t i = 0; i < n && id == core->self.id; i++)
        tell_self (core, requests[i]);
    for (uint32_t from = 0; home && from < n; from += PXI_REQUESTS_MAX)
        send_all (core, home, requests + from,
                  n - from < PXI_REQUESTS_MAX ? n - from : PXI_REQUESTS_MAX);
    for (uint32_t i = 0; i < n && id != core->self.id; i++)
        after_report (core, requests[i]);
}

static void tell_all (pxi_core *core, pxi_request **requests, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        choose_home (core, requests[i]);
        pxi_list_remove (&requests[i]->in_fresh);
    }
    qsort (requests, n, sizeof *requests, by_home);
    for (uint32_t from = 0, to; from < n; from = to) {
        uint64_t home = requests[from]->home;
        for (to = from; to < n && requests[to]->home == home; to++) {
        }
        tell (core, home, requests + from, to - from);
    }
}

/* ---- new homes ------------------------------------------------------------------------------ */

/* The home of a result that is here is gone, or has forgotten it. */
static void announce (pxi_core *core, const pxi_known *known)
{
    pxi_request *request =
        pxi_request_find (core, &known->name) ? NULL : request_new (core, &known->name);
    if (!request)
        return;
    request->known = true;
    /* the last peer that has an outcome may be lost soon */
    request->bare = !pxi_is_outcome (&known->name);
}

/* Return whether the home of this outcome of a job is another peer than the one that was told. That one may have been
 * cut off, and may run the root. */
static bool is_misplaced (const pxi_core *core, const pxi_known *known)
{
    uint64_t home =
        pxi_is_outcome (&known->name) ? pxi_request_home (core, &known->name) : core->self.id;
    return known->blob && home != core->self.id && home != known->home;
}

void pxi_request_replaced (pxi_core *core, const pxi_request_name *name)
{
    const pxi_known *known = pxi_known_here (core, name);
    if (!known)
        return;
    announce (core, known);
    pxi_request *request = pxi_request_find (core, name);
    if (request)
        request->bare = false;
}

static void announce_all (pxi_core *core)
{
    bool returned = core->requests->homes_returned;
    core->requests->homes_missed = core->requests->homes_returned = false;
    PXI_LIST_EACH_OF (const pxi_known, known, in_all, &core->requests->all_known) {
        if (returned && is_misplaced (core, known))
            announce (core, known);
        if (!known->blob || !known->home || known->home == core->self.id)
            continue;
        const pxi_peer *home = pxi_view_find (core, known->home);
        if (home && !is_there (core, home))
            announce (core, known);
        core->requests->homes_missed |= home && home->unresponsive && is_there (core, home);
    }
}

void pxi_request_restarted (pxi_core *core, const pxi_peer *peer)
{
    PXI_LIST_EACH_OF (const pxi_known, known, in_all, &core->requests->all_known) {
        if (known->blob && known->home == peer->record.id)
            announce (core, known);
    }
}

static void say_again (pxi_core *core, void *owner);

void pxi_request_repeat_soon (pxi_core *core)
{
    if (!pxi_timer_is_set (&core->requests->timer))
        pxi_timer_set (core, &core->requests->timer, say_again, core,
                       core->now_ns + core->handshake_ns);
}

void pxi_request_view_changed (pxi_core *core, bool lost)
{
    if (lost)
        pxi_chase_again (core);
    if (pxi_list_is_empty (&core->requests->all_known) && pxi_list_is_empty (&core->requests->all))
        return;
    core->requests->homes_missed = true;
    core->requests->homes_returned |= !lost;
    lost |= core->requests->homes_named;
    core->requests->homes_named = false;
    if (lost)
        pxi_timer_set (core, &core->requests->timer, say_again, core, core->now_ns);
    else
        pxi_request_repeat_soon (core);
}

/* ---- steps ---------------------------------------------------------------------------------- */

/* Return false if nothing is new, or if there is no memory: then a later step tells it. */
static bool tell_fresh (pxi_core *core)
{
    uint32_t n = 0;
    PXI_LIST_EACH (link, &core->requests->fresh)
        n++;
    pxi_request **fresh = n ? pxi_core_scratch (core, n * sizeof *fresh) : NULL;
    if (!fresh)
        return false;
    n = 0;
    PXI_LIST_EACH_OF (pxi_request, request, in_fresh, &core->requests->fresh)
        fresh[n++] = request;
    tell_all (core, fresh, n);
    return true;
}

/* If this peer is the home, its answer may be news for another one. */
void pxi_request_flush (pxi_core *core)
{
    for (uint32_t round = 0; round < ROUNDS_MAX && tell_fresh (core); round++) {
    }
}

/* Return whether another peer has been computing the request for far longer than such tasks take. */
static bool is_late (pxi_core *core, const pxi_request *request)
{
    const pxi_ask *ask = first_ask (request);
    const pxi_job *job =
        ask && request->waits_ns && !request->n_computing ? pxi_job_find (core, ask->job) : NULL;
    uint64_t usual_ns = job ? pxi_straggler_median_ns (job, ask->task) : 0;
    return usual_ns &&
           core->now_ns - request->waits_ns > LATE_TIMES * usual_ns + core->handshake_ns;
}

/* Idle slots may compute what is late elsewhere, too. */
static void find_late (pxi_core *core)
{
    uint32_t n_free =
        core->config.speculation && !core->draining && !core->host_busy ? pxi_slots_free (core) : 0;
    PXI_LIST_EACH_OF (pxi_request, request, in_all, &core->requests->all) {
        if (!n_free)
            return;
        request->late = is_late (core, request);
        n_free -= request->late;
    }
}

/* Say everything again. */
static void say_again (pxi_core *core, void *owner)
{
    if (core->requests->homes_missed)
        announce_all (core);
    find_late (core);
    PXI_LIST_EACH_OF (pxi_request, request, in_all, &core->requests->all) {
        if (!PXI_MUTANT (REQUEST_ASKED_ONCE))
            freshen (core, request);
    }
    bool is_blocked = !PXI_MUTANT (REQUEST_CYCLES_KEPT) && pxi_chase_tell (core);
    if (!pxi_list_is_empty (&core->requests->all) || core->requests->homes_missed || is_blocked)
        pxi_request_repeat_soon (core);
}

void pxi_request_init (pxi_requests *requests, uint64_t seed)
{
    pxi_map_init (&requests->asks, PXI_ASKS_MAX, seed);
    pxi_map_init (&requests->requests, PXI_ASKS_MAX, seed);
    pxi_map_init (&requests->claims, PXI_CLAIMS_MAX, seed);
    pxi_map_init (&requests->blocked, PXI_CLAIMS_MAX, seed);
    pxi_map_init (&requests->known, PXI_KNOWN_MAX + 2 * PXI_OUTCOMES_MAX + 2, seed);
    pxi_map_init (&requests->dropped, PXI_DROPPED_MAX, seed);
    pxi_heap_init (&requests->results.order, PXI_KNOWN_MAX);
    pxi_heap_init (&requests->small_outcomes.order, PXI_OUTCOMES_MAX);
    /* The latest one may exceed the limit, and the next one arrives before any is evicted. */
    pxi_heap_init (&requests->large_outcomes.order, PXI_OUTCOMES_MAX + 2);
    pxi_heap_init (&requests->ends, PXI_CLAIMS_MAX);
    pxi_list *lists[] = {&requests->all,       &requests->fresh,     &requests->all_claims,
                         &requests->all_known, &requests->all_large, &requests->all_blocked};
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        pxi_list_init (lists[i]);
}

void pxi_request_free_all (pxi_requests *requests)
{
    PXI_LIST_EACH_OF (pxi_request, request, in_all, &requests->all) {
        PXI_CORE_FREE_ALL (&request->asks, pxi_ask, in_request);
        PXI_CORE_FREE_ALL (&request->needers, pxi_needer, in_request);
    }
    PXI_CORE_FREE_ALL (&requests->all, pxi_request, in_all);
    PXI_CORE_FREE_ALL (&requests->all_claims, pxi_claim, in_all);
    PXI_CORE_FREE_ALL (&requests->all_blocked, pxi_blocked, in_all);
    PXI_CORE_FREE_ALL (&requests->all_known, pxi_known, in_all);
    pxi_map *maps[] = {&requests->asks,  &requests->requests, &requests->claims,
                       &requests->known, &requests->dropped,  &requests->blocked};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_fini (maps[i]);
    pxi_heap_fini (&requests->results.order);
    pxi_heap_fini (&requests->small_outcomes.order);
    pxi_heap_fini (&requests->large_outcomes.order);
    pxi_heap_fini (&requests->ends);
}
