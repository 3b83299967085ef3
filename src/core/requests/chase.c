/* Requests that wait for each other: to compute one, another one is needed, and so on until the first is needed again.
 *
 * The home of a request hears for which other ones its computation waits. Peers whose subtasks wait tell it that, at
 * growing intervals. So from any request a message can go from home to home, each time along one request that is still
 * needed. It ends where somebody computes, or comes around. This is edge chasing (Chandy, Misra, Haas, 1983) with one
 * message at a time, since whatever waits for a cycle leads into it. One request on the way is kept and replaced when
 * the number of steps is a power of two (Brent, 1980), so a message has the same size however long the way is. When it
 * has come around, it goes along the cycle once more to gather the names of the requests. Then a subtask that waits
 * fails.
 *
 * If a home is lost, the next one takes its place, so it is told the same. Peers that wait for a request notice when
 * its home is lost, since they ask it regularly. So it is they who send a message on to it.
 *
 * That one request needs another is a fact, as tasks are pure functions. So no loss or delay can make up a cycle. */
#include <stdlib.h>
#include <string.h>

#include "core/members/view.h"
#include "core/requests/requests.h"
#include "core/state.h"

enum {
    NEEDERS_MAX = 64,  /* requests that a peer remembers as waiting for the same one */
    NEEDS_MORE = 2048, /* that a peer tells of at a time, beyond one for each request */
    /* begun by a home in one interval of handshakes, for requests that have not waited for longer */
    CHASES = 4,
    STEPS_FIRST = 1 << 10, /* of a message for a request that has just begun to wait */
    STEPS_MOST = 1 << 22,
    KEPT = 2, /* times that a peer has not repeated what it needs, before the home forgets it */
};

#define PAUSE_MAX_NS (10 * PXI_SECOND)
#define STEP_NS (PXI_MS / 10) /* a message may take one more step for each such time of waiting */

/* ---- at the peer whose subtasks wait -------------------------------------------------------- */

void pxi_chase_needed (pxi_core *core, pxi_request *request, const pxi_asked *asked)
{
    uint32_t n = 0;
    if (asked->step[0])
        memcpy (request->step, asked->step, sizeof request->step);
    PXI_LIST_EACH_OF (const pxi_needer, needer, in_request, &request->needers) {
        if (pxi_same_request (&needer->name, &asked->parent))
            return;
        n++;
    }
    bool any = pxi_is_request (&asked->parent) && n < NEEDERS_MAX;
    pxi_needer *needer = any ? pxi_core_alloc (core, sizeof *needer) : NULL;
    if (!needer)
        return;
    needer->name = asked->parent;
    core->requests->n_needers++;
    pxi_list_add_last (&request->needers, &needer->in_request);
}

void pxi_chase_forget (pxi_core *core, pxi_request *request)
{
    for (pxi_list *link; (link = pxi_list_first (&request->needers));) {
        core->requests->n_needers--;
        pxi_list_remove (link);
        pxi_core_release (core, PXI_LIST_ENTRY (link, pxi_needer, in_request), sizeof (pxi_needer));
    }
}

typedef struct need {
    uint64_t home;
    uint32_t number; /* in order of creation */
    pxi_request_name needer, needed;
    uint64_t age_ns;
} need;

static int by_home (const void *a, const void *b)
{
    const need *x = a, *y = b;
    if (x->home != y->home)
        return x->home > y->home ? 1 : -1;
    return (x->number > y->number) - (x->number < y->number);
}

/* The longer a request has waited, the more rarely homes are told. */
static uint64_t pause_after (const pxi_core *core, uint64_t age_ns)
{
    uint64_t most_ns = core->config.detect_ns / 2;
    return age_ns / 4 < most_ns ? age_ns / 4 : most_ns;
}

static bool is_due (const pxi_core *core, pxi_request *request)
{
    uint64_t age_ns = core->now_ns - request->since_ns;
    if (pxi_list_is_empty (&request->asks) || core->now_ns < request->tell_ns ||
        age_ns < core->handshake_ns / 4)
        return false;
    request->tell_ns = core->now_ns + pause_after (core, age_ns);
    return true;
}

/* Return how many needs there may be to tell of, at two homes each. Homes forget what is not repeated, so the limit
 * grows with the number of requests: a cycle is found only while all of it is known. */
static uint32_t count_needs (const pxi_core *core)
{
    const uint64_t n_requests = pxi_map_size (&core->requests->requests);
    return 2 * (uint32_t)pxi_min (core->requests->n_needers, NEEDS_MORE + n_requests);
}

static uint32_t collect_needs (pxi_core *core, need *needs, uint32_t n_most)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (pxi_request, request, in_all, &core->requests->all) {
        if (pxi_list_is_empty (&request->needers) || !is_due (core, request))
            continue;
        PXI_LIST_EACH_OF (const pxi_needer, needer, in_request, &request->needers) {
            uint64_t homes[2];
            pxi_request_homes (core, &needer->name, homes);
            if (n + 2 > n_most)
                return n;
            for (uint32_t i = 0; i < 1 + (homes[1] != homes[0]); i++, n++)
                needs[n] = (need){homes[i], n, needer->name, request->name,
                                  core->now_ns - request->since_ns};
        }
    }
    return n;
}

static void tell (pxi_core *core, uint64_t home, const need *needs, uint32_t n)
{
    const pxi_peer *peer = home == core->self.id ? NULL : pxi_view_find (core, home);
    for (uint32_t i = 0; i < n && home == core->self.id; i++)
        pxi_chase_hears (core, home, &needs[i].needer, &needs[i].needed, needs[i].age_ns);
    pxi_request_note *notes = peer ? pxi_core_scratch (core, 2 * (size_t)n * sizeof *notes) : NULL;
    if (!notes)
        return; /* it is told again */
    for (uint32_t i = 0; i < n; i++) {
        notes[2 * i] = (pxi_request_note){needs[i].needer, PXI_REQUEST_NEEDS, 0};
        notes[2 * i + 1] = (pxi_request_note){needs[i].needed, PXI_REQUEST_NEEDED, needs[i].age_ns};
    }
    for (uint32_t from = 0; from < 2 * n; from += PXI_REQUESTS_MAX)
        SEND (core, peer, PXI_REQUEST,
              .request = {.notes = notes + from,
                          .n_notes =
                              2 * n - from < PXI_REQUESTS_MAX ? 2 * n - from : PXI_REQUESTS_MAX});
}

static void tell_needs (pxi_core *core)
{
    uint32_t n_most = count_needs (core);
    need *needs = n_most ? pxi_core_scratch (core, n_most * sizeof *needs) : NULL;
    uint32_t n = needs ? collect_needs (core, needs, n_most) : 0;
    if (!n)
        return;
    qsort (needs, n, sizeof *needs, by_home);
    for (uint32_t from = 0, to; from < n; from = to) {
        for (to = from; to < n && needs[to].home == needs[from].home; to++) {
        }
        tell (core, needs[from].home, needs + from, to - from);
    }
}

/* ---- from home to home ---------------------------------------------------------------------- */

static void send (pxi_core *core, uint64_t to, const pxi_chase_message *next)
{
    const pxi_peer *peer = pxi_view_find (core, to);
    if (peer) /* else another one follows */
        SEND (core, peer, PXI_CHASE, .chase = *next);
}

static pxi_blocked *find (const pxi_core *core, const pxi_request_name *name)
{
    return pxi_request_entry (&core->requests->blocked, name);
}

/* Return NULL if there is no room. */
static pxi_blocked *blocked_new (pxi_core *core, const pxi_request_name *name)
{
    pxi_blocked *blocked =
        pxi_request_entry_new (core, &core->requests->blocked, name, sizeof *blocked);
    if (!blocked)
        return NULL;
    blocked->since_ns = blocked->reported_ns = core->now_ns;
    pxi_list_add_last (&core->requests->all_blocked, &blocked->in_all);
    return blocked;
}

/* Return whether the peer that waits should have repeated it by now, `times` as often. */
static bool is_old (const pxi_core *core, const pxi_blocked *blocked, uint64_t times)
{
    uint64_t interval_ns = 2 * pxi_detection_step_ns (core, NULL) +
                           pause_after (core, 2 * (blocked->reported_ns - blocked->since_ns));
    return core->now_ns - blocked->reported_ns > times * interval_ns;
}

bool pxi_chase_tell (pxi_core *core)
{
    tell_needs (core);
    PXI_LIST_EACH_OF_SAFE (pxi_blocked, blocked, in_all, &core->requests->all_blocked) {
        if (!is_old (core, blocked, KEPT))
            continue;
        pxi_map_remove (&core->requests->blocked, pxi_request_key (&blocked->name), NULL);
        pxi_list_remove (&blocked->in_all);
        pxi_core_release (core, blocked, sizeof *blocked);
    }
    return !pxi_list_is_empty (&core->requests->all_blocked);
}

/* Return whether the same message has been here, and had come as far. */
static bool was_here (pxi_blocked *blocked, const pxi_chase_message *at)
{
    uint64_t n = (uint64_t)at->names << 32 | (at->n + 1);
    for (uint32_t i = 0; i < PXI_CHASES_SEEN; i++) {
        if (blocked->seen[i].id != at->id)
            continue;
        bool was = n <= blocked->seen[i].n;
        blocked->seen[i].n = was ? blocked->seen[i].n : n;
        return was;
    }
    uint32_t place = blocked->n_seen++ % PXI_CHASES_SEEN;
    blocked->seen[place].id = at->id;
    blocked->seen[place].n = n;
    return false;
}

/* Return the peer that waits for the next request; 0 = the message ends here. */
static uint64_t leave_home (const pxi_core *core, pxi_chase_message *at)
{
    pxi_blocked *blocked = find (core, &at->at);
    if (!blocked || was_here (blocked, at))
        return 0;
    uint64_t next_ns = core->now_ns + pxi_min (at->every_ns, PAUSE_MAX_NS);
    blocked->chase_ns = pxi_max (blocked->chase_ns, next_ns);
    at->is_home = false;
    at->at = blocked->needs;
    at->n++;
    if (!at->names && pxi_same_request (&at->at, &at->kept)) {
        at->names = true;
        at->n = 0;
    } else if (!at->names && !(at->n & (at->n - 1))) {
        at->kept = at->at;
    }
    return blocked->peer;
}

/* Write `before` and one step more. If there is no room for both, steps before the last one are left out. */
static void name_step (char steps[PXI_REQUEST_STEPS_SIZE], const char *before, const char *step)
{
    static const char arrow[] = " -> ", left_out[] = " -> ...";
    size_t size = strlen (before), more = strlen (step),
           most = PXI_REQUEST_STEPS_SIZE - sizeof arrow - more;
    size = size < PXI_REQUEST_STEPS_SIZE ? size : PXI_REQUEST_STEPS_SIZE - 1;
    memmove (steps, before, size);
    if (size > most) {
        size = PXI_REQUEST_STEPS_SIZE / 2;
        while (size && memcmp (steps + size, arrow, strlen (arrow)))
            size--;
        memcpy (steps + size, left_out, strlen (left_out));
        size += strlen (left_out);
    }
    if (size) {
        memcpy (steps + size, arrow, strlen (arrow));
        size += strlen (arrow);
    }
    memcpy (steps + size, step, more + 1);
}

/* Return the home of the request; 0 = the message ends here. `room` holds the steps after this peer adds one. */
static uint64_t go_home (pxi_core *core, pxi_chase_message *at, char **room)
{
    pxi_request *request = pxi_request_find (core, &at->at);
    if (request && at->names && !*room)
        *room = pxi_core_scratch (core, PXI_REQUEST_STEPS_SIZE);
    if (!request || (at->names && !*room))
        return 0;
    at->is_home = true;
    if (!at->names)
        return pxi_request_home (core, &at->at);
    name_step (*room, at->steps ? at->steps : "", request->step);
    at->steps = *room;
    if (!at->n || !pxi_same_request (&at->at, &at->kept))
        return pxi_request_home (core, &at->at);
    pxi_request_fail (core, request, at->steps);
    return 0;
}

/* Go on with the message as far as this peer can. The longer its first request has waited, the further it may go. So a
 * long cycle is found in the end, while a long chain costs a bounded number of steps per second. */
static void go_on (pxi_core *core, pxi_chase_message at)
{
    const uint64_t n_most = pxi_min (STEPS_FIRST + at.every_ns / STEP_NS, STEPS_MOST);
    char *room = NULL;
    while (at.n < n_most) {
        uint64_t to = at.is_home ? leave_home (core, &at) : go_home (core, &at, &room);
        if (to && to != core->self.id)
            send (core, to, &at);
        if (to != core->self.id)
            return;
    }
}

/* Requests that have waited for long wait for many others, so a message from there goes a long way. They are allowed
 * fewer of them. */
static bool may_begin (pxi_core *core, const pxi_blocked *blocked)
{
    uint32_t age = 0;
    uint64_t interval_ns = core->handshake_ns / CHASES;
    while (age + 1 < PXI_CHASE_AGES &&
           (core->now_ns - blocked->since_ns) >> age >= core->handshake_ns)
        age++;
    if (core->now_ns < blocked->chase_ns || core->now_ns < core->requests->chases_ns[age])
        return false;
    core->requests->chases_ns[age] = core->now_ns + (interval_ns << age);
    return true;
}

void pxi_chase_again (pxi_core *core)
{
    memset (core->requests->chases_ns, 0, sizeof core->requests->chases_ns);
    PXI_LIST_EACH_OF (pxi_blocked, blocked, in_all, &core->requests->all_blocked)
        blocked->chase_ns = 0;
}

/* If a computation waits for several requests, only one of them may be part of a cycle. So another one is followed from
 * time to time, but ever more rarely: a message needs its time to come around. */
static uint64_t rank_of (const pxi_core *core, const pxi_blocked *blocked,
                         const pxi_request_name *needed)
{
    uint64_t age = (core->now_ns - blocked->since_ns) / core->handshake_ns + 1, n_changes = 0;
    while (age >>= 1)
        n_changes++;
    return pxi_mix64 (pxi_request_key (needed) + n_changes);
}

void pxi_chase_hears (pxi_core *core, uint64_t peer, const pxi_request_name *needer,
                      const pxi_request_name *needed, uint64_t age_ns)
{
    pxi_blocked *blocked = find (core, needer);
    blocked = blocked ? blocked : blocked_new (core, needer);
    if (!blocked)
        return;
    /* so the peer no longer waits for it */
    bool is_known = !blocked->peer || is_old (core, blocked, 1);
    if (is_known || rank_of (core, blocked, needed) >= rank_of (core, blocked, &blocked->needs)) {
        blocked->needs = *needed;
        blocked->peer = peer;
        blocked->reported_ns = core->now_ns;
    }
    uint64_t since_ns = pxi_above (core->now_ns, age_ns);
    blocked->since_ns = pxi_min (blocked->since_ns, since_ns);
    pxi_request_repeat_soon (core);
    if (pxi_request_home (core, needer) != core->self.id || !may_begin (core, blocked))
        return;
    go_on (core, (pxi_chase_message){.is_home = true,
                                     .at = *needer,
                                     .kept = *needer,
                                     .id = pxi_prng_next (&core->prng) | 1,
                                     .every_ns = core->handshake_ns / 2 +
                                                 (core->now_ns - blocked->since_ns)});
}

void pxi_chase_receive (pxi_core *core, pxi_peer *from, const pxi_chase_message *message)
{
    go_on (core, *message);
}
