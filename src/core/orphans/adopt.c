/* The side of guardians and adopters: finding the orphans of an attempt, passing the list down, and adopting.
 *
 * A search asks every peer in view. That costs two small messages for each peer and lost subtree, but nothing while no
 * host fails, and no further peer has to survive. A search lasts as long as its subtask, and keeps the family wanted.
 *
 * Only the descendants of the repeated subtask get its list. Others may have equal inputs, but other global variables.
 *
 * Invariant: each list is sorted by the order in which its subtasks were sent. In a tree, the first are the largest. A
 * choice by run time would favour some outcomes of random trials. */
#include <stdlib.h>
#include <string.h>

#include "core/branch.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/orphans/orphans.h"
#include "core/straggler.h"
#include "core/subtree.h"

enum {
    FRESH_HANDSHAKES = 3, /* for which a search need not be repeated */
    SLOT_HANDSHAKES = 12, /* least wait for a slot before an orphan has to make room */
    INHERITED_MAX = 256,  /* orphans that a run passes on with each subtask */
};

typedef struct search {
    pxi_list in_all, in_subtask;
    pxi_subtask *subtask;
    uint64_t family, began_ns;
    /* The first subtask of the job that waits for a slot, and since when none has got one. */
    uint64_t first_waiting, room_ns;
    uint32_t attempt;   /* number of the attempt whose orphans they are */
    uint64_t age_ns;    /* of that attempt: the next one needs no longer to come as far */
    uint32_t n_awaited; /* answers */
    pxi_orphan_list found;
} search;

/* ---- lists ----------------------------------------------------------------------------------- */

static pxi_orphan *list_new (pxi_core *core, uint32_t n)
{
    pxi_orphan *items = n ? pxi_core_alloc (core, n * sizeof *items) : NULL;
    core->orphans->n_listed += items ? n : 0;
    return items;
}

static void list_free (pxi_core *core, pxi_orphan_list *list)
{
    PXI_ASSERT (core->orphans->n_listed >= list->n);
    core->orphans->n_listed -= list->n;
    pxi_core_release (core, (void *)list->items, list->n * sizeof *list->items);
    *list = (pxi_orphan_list){0};
}

/* Append the orphans that are not adopted yet, up to `n_most` in all. Return the new length. */
static uint32_t append (pxi_orphan *to, uint32_t n, uint32_t n_most, pxi_orphan_list list)
{
    for (uint32_t i = 0; i < list.n && n < n_most; i++) {
        if (list.items[i].holder)
            to[n++] = list.items[i];
    }
    return n;
}

static int by_order (const void *a, const void *b)
{
    const pxi_orphan *x = a, *y = b;
    if (x->order != y->order)
        return x->order < y->order ? -1 : 1;
    if (x->key != y->key)
        return x->key < y->key ? -1 : 1;
    return (x->holder > y->holder) - (x->holder < y->holder);
}

/* Replace what a search knows of one holder. Without memory, it stays as it is. */
static void merge (pxi_core *core, search *of, uint64_t holder, pxi_orphan_list more)
{
    pxi_orphan *all = more.n ? pxi_core_scratch (core, (of->found.n + more.n) * sizeof *all) : NULL;
    uint32_t n = 0;
    if (!all)
        return;
    for (uint32_t i = 0; i < of->found.n; i++) {
        if (of->found.items[i].holder != holder)
            all[n++] = of->found.items[i];
    }
    for (uint32_t i = 0; i < more.n; i++)
        all[n++] = (pxi_orphan){more.items[i].key, holder, of->family, more.items[i].order};
    qsort (all, n, sizeof *all, by_order);
    n = pxi_min (n, PXI_ORPHANS_MAX);
    pxi_orphan *items = list_new (core, n);
    if (!items)
        return;
    list_free (core, &of->found);
    of->found = (pxi_orphan_list){memcpy (items, all, n * sizeof *all), n};
}

/* ---- searches -------------------------------------------------------------------------------- */

static search *search_find (const pxi_core *core, uint64_t family)
{
    return PXI_LIST_FIND (search, one, in_all, &core->orphans->searches, one->family == family);
}

static void search_free (pxi_core *core, search *one)
{
    list_free (core, &one->found);
    pxi_list_remove (&one->in_all);
    pxi_list_remove (&one->in_subtask);
    pxi_core_release (core, one, sizeof *one);
}

static bool is_awaited (const pxi_core *core, const search *one)
{
    return one->n_awaited && core->now_ns - one->began_ns < core->handshake_ns;
}

static void ask_all (pxi_core *core, search *one, const pxi_attempt_state *attempt)
{
    const pxi_orphans_message seek = {.word = PXI_ORPHANS_SEEK,
                                      .job = one->subtask->job->id,
                                      .family = one->family,
                                      .reported_ns = core->now_ns -
                                                     pxi_max (attempt->runs_ns, attempt->sent_ns)};
    one->began_ns = one->room_ns = core->now_ns;
    one->attempt = attempt->number;
    one->age_ns = core->now_ns - attempt->sent_ns;
    one->n_awaited = 0;
    for (uint32_t i = 0; i < core->n_view; i++) {
        const pxi_peer *peer = core->view[i];
        if (peer == attempt->peer || peer->unresponsive ||
            !pxi_peer_serves (&peer->record, seek.job.origin))
            continue;
        SEND (core, peer, PXI_ORPHANS, .orphans = seek);
        one->n_awaited += !pxi_handshake_silent (peer);
    }
    merge (core, one, core->self.id, pxi_orphans_sought (core, core->self.id, &seek));
    SAY (core, "s%llu.%u at %s may have orphans -> %u peers asked for them",
         SAY_ID (one->subtask->id), attempt->number, pxi_core_name (attempt->peer), one->n_awaited);
}

bool pxi_adopt_seek (pxi_core *core, const pxi_attempt_state *attempt)
{
    pxi_subtask *subtask = attempt->subtask;
    const uint64_t family = pxi_subtree_family (core, attempt);
    if (!family)
        return true;
    search *one = search_find (core, family);
    if (one && one->subtask != subtask) /* its run was adopted by another subtask here */
        return true;
    if (one && core->now_ns - one->began_ns < FRESH_HANDSHAKES * core->handshake_ns)
        return !is_awaited (core, one);
    if (!one) {
        if (!(one = pxi_core_alloc (core, sizeof *one)))
            return true;
        one->subtask = subtask;
        one->family = family;
        pxi_list_add_last (&core->orphans->searches, &one->in_all);
        pxi_list_add_first (&subtask->searches, &one->in_subtask);
    }
    ask_all (core, one, attempt);
    return !is_awaited (core, one);
}

void pxi_adopt_listed (pxi_core *core, const pxi_peer *from, const pxi_orphans_message *list)
{
    search *one = search_find (core, list->family);
    if (!one)
        return;
    merge (core, one, from->record.id, list->list);
    if (!one->n_awaited || --one->n_awaited)
        return;
    core->seek_pending = true;
    pxi_straggler_timer (core, one->subtask->job);
}

bool pxi_adopt_is_seeking (const pxi_core *core, const pxi_subtask *subtask)
{
    return PXI_LIST_FIND (const search, one, in_subtask, &subtask->searches,
                          is_awaited (core, one));
}

bool pxi_adopt_has_hope (const pxi_core *core, const pxi_subtask *subtask)
{
    return PXI_LIST_FIND (const search, one, in_subtask, &subtask->searches,
                          one->found.n || is_awaited (core, one));
}

void pxi_adopt_end (pxi_core *core, pxi_subtask *subtask, uint64_t family)
{
    PXI_LIST_EACH_OF_SAFE (search, one, in_subtask, &subtask->searches) {
        if (!family || one->family == family)
            search_free (core, one);
    }
}

/* Orphans may hold all slots, and run until their adopter cancels them, as in a search for the first result. */
pxi_orphans_word pxi_adopt_wish (pxi_core *core, uint64_t family, bool has_orphans)
{
    search *one = search_find (core, family);
    if (!one)
        return PXI_ORPHANS_UNWANTED;
    const uint64_t patience_ns = pxi_max (one->age_ns, SLOT_HANDSHAKES * core->handshake_ns);
    const pxi_subtask *first =
        PXI_LIST_FIRST (pxi_subtask, in_retry, &one->subtask->job->away.retry);
    if (first && first->id != one->first_waiting) {
        one->first_waiting = first->id;
        one->room_ns = core->now_ns;
    }
    if (has_orphans && one->subtask->state == SUBTASK_RETRY &&
        core->now_ns - one->room_ns > patience_ns) {
        one->room_ns = core->now_ns;
        return PXI_ORPHANS_MAKE_ROOM;
    }
    const bool has_passed =
        PXI_LIST_FIND (const pxi_attempt_state, next, in_subtask, &one->subtask->attempts,
                       next->number > one->attempt && core->now_ns - next->sent_ns > one->age_ns);
    return has_passed ? PXI_ORPHANS_WANTED : PXI_ORPHANS_AWAITED;
}

void pxi_adopt_free_all (pxi_core *core)
{
    PXI_LIST_EACH_OF_SAFE (search, one, in_all, &core->orphans->searches)
        search_free (core, one);
    PXI_LIST_EACH_OF (pxi_run, run, in_core, &core->all_runs)
        pxi_adopt_run_ends (core, run);
}

/* ---- passing lists down ---------------------------------------------------------------------- */

/* The newest search comes first: orphans of an earlier one may have passed to its family. */
static pxi_orphan_list list_for (pxi_core *core, const pxi_subtask *subtask)
{
    const pxi_run *run = pxi_map_pointer (&core->runs, subtask->run);
    const pxi_orphan_list inherited =
        run && pxi_is_request (&subtask->spec.name) ? run->orphan.adoptable : (pxi_orphan_list){0};
    const bool has_any = inherited.n || !pxi_list_is_empty (&subtask->searches);
    pxi_orphan *items = has_any && !subtask->first && !subtask->spec.n_items
                            ? pxi_core_scratch (core, PXI_ORPHANS_MAX * sizeof *items)
                            : NULL;
    uint32_t n = 0;
    if (!items)
        return (pxi_orphan_list){0};
    PXI_LIST_EACH_OF (const search, one, in_subtask, &subtask->searches)
        n = append (items, n, PXI_ORPHANS_MAX, one->found);
    n = append (items, n, pxi_min (n + INHERITED_MAX, PXI_ORPHANS_MAX), inherited);
    return (pxi_orphan_list){items, n};
}

static bool has_same_list (const pxi_subtask *a, const pxi_subtask *b)
{
    return a == b ||
           (a->run == b->run && pxi_is_request (&a->spec.name) == pxi_is_request (&b->spec.name) &&
            pxi_list_is_empty (&a->searches) && pxi_list_is_empty (&b->searches));
}

pxi_orphan_list pxi_adopt_attach (pxi_core *core, pxi_attempt *specs, uint32_t n)
{
    pxi_orphan_list list = {0};
    const pxi_subtask *first = NULL;
    for (uint32_t i = 0; i < n && n <= PXI_DISPATCH_MAX && core->orphans->n_listed; i++) {
        const pxi_subtask *subtask = pxi_map_pointer (&core->subtasks, specs[i].key.subtask);
        PXI_ASSERT (subtask);
        if (!first && (list = list_for (core, subtask)).n)
            first = subtask;
        specs[i].has_orphans = first && has_same_list (first, subtask);
    }
    return list;
}

void pxi_adopt_run_begins (pxi_core *core, pxi_run *run, pxi_orphan_list list)
{
    pxi_orphan *items = run->spec.has_orphans ? list_new (core, list.n) : NULL;
    if (items)
        run->orphan.adoptable =
            (pxi_orphan_list){memcpy (items, list.items, list.n * sizeof *items), list.n};
}

void pxi_adopt_run_ends (pxi_core *core, pxi_run *run)
{
    list_free (core, &run->orphan.adoptable);
}

/* ---- adopting -------------------------------------------------------------------------------- */

/* Take the first orphan with this key from the list of a run. Its holder is 0 if there is none. */
static pxi_orphan take_entry (pxi_run *run, uint64_t key)
{
    pxi_orphan *items = run ? (pxi_orphan *)run->orphan.adoptable.items : NULL;
    for (uint32_t i = 0; items && i < run->orphan.adoptable.n; i++) {
        const pxi_orphan found = items[i];
        if (found.key != key || !found.holder)
            continue;
        items[i].holder = 0;
        return found;
    }
    return (pxi_orphan){0};
}

/* Return false if the orphan cannot be had. Otherwise the subtask may have ended already. */
static bool adopt (pxi_core *core, pxi_subtask *subtask, const pxi_orphan *orphan)
{
    pxi_peer *holder = pxi_view_find (core, orphan->holder);
    if (orphan->holder != core->self.id && (!holder || holder->unresponsive))
        return false;
    pxi_attempt_state *attempt = pxi_branch_adoption (core, subtask, holder);
    if (!attempt)
        return false;
    const pxi_orphans_message message = {.word = PXI_ORPHANS_ADOPT,
                                         .job = subtask->job->id,
                                         .family = orphan->family,
                                         .new_family = subtask->spec.family,
                                         .name = subtask->spec.name,
                                         .key = subtask->spec.key};
    subtask->state = SUBTASK_AWAY;
    SAY (core, "s%llu is an orphan at %s -> adopted", SAY_ID (subtask->id), pxi_core_name (holder));
    if (holder) {
        SEND (core, holder, PXI_ORPHANS, .orphans = message);
        return true;
    }
    if (pxi_orphans_give_here (core, attempt, &message))
        return true;
    pxi_branch_attempt_free (core, attempt);
    return false;
}

void pxi_adopt_handed (pxi_core *core, const pxi_event *event)
{
    pxi_subtask *subtask = pxi_branch_handed (core, event, false);
    if (!subtask)
        return;
    const pxi_orphan orphan =
        take_entry (pxi_map_pointer (&core->runs, event->taken->run), subtask->spec.name.digest[0]);
    if (!orphan.holder || !adopt (core, subtask, &orphan))
        pxi_branch_give_back (core, subtask);
}
