/* The holder's side of orphans: kept results, and runs that outlive their master.
 *
 * A holder asks now and then whether a family is still wanted: its guardian if it has one, and otherwise its master. It
 * drops the family at the master's "no", or after LAPSE_DETECTIONS without a "yes".
 *
 * A run whose master is lost goes on for one detection time, in which a guardian has to come. It then goes on
 * until the next attempt of the lost subtask is older than the lost one was. By then it would have been adopted.
 *
 * A master may only have stood still. So a run that is adopted from it answers both, and returns to it if the adopter
 * gives up. The adopter always gets the spare handle of the result, to which the driver ties the run's printed text.
 *
 * Invariants: a run is an orphan exactly if it is neither stopped nor a root, and has neither a master nor an attempt
 * here; the family of each orphan and of each kept result is known. */
#include <stdlib.h>

#include "core/branch.h"
#include "core/members/detection.h"
#include "core/members/view.h"
#include "core/orphans/orphans.h"
#include "core/sent.h"
#include "core/subtree.h"
#include "core/worker.h"

enum {
    LAPSE_DETECTIONS = 4,
    ASKS_PER_DETECTION = 2,
    RESULT_EXTRA = 400, /* bytes that a result takes beside its own, about */
};

typedef struct family {
    uint64_t id;
    pxi_job_id job;
    uint64_t master, guardian; /* guardian 0 = none */
    uint64_t wanted_ns, awaited_ns, asked_ns;
    bool has_runs, has_orphans; /* during a tick; the latter have no master */
    uint32_t n_results;
    pxi_list results, in_all;
} family;

typedef struct kept_result {
    pxi_request_name name;
    uint64_t blob;
    uint32_t size_bytes, room_bytes;
    uint32_t order; /* as in pxi_orphan */
    uint64_t run_ns;
    uint64_t
        untold_ns; /* of the time of its subtree, what its master has counted only if it got the result */
    uint64_t ended_ns;
    pxi_list in_family;
} kept_result;

void pxi_orphans_init (pxi_core *core)
{
    pxi_orphans *all = core->orphans;
    pxi_map_init (&all->families, PXI_KEPT_RESULTS_MAX, core->config.seed);
    PXI_LISTS_INIT (&all->all_families, &all->searches);
}

void pxi_orphans_free_all (pxi_core *core)
{
    pxi_orphans *all = core->orphans;
    pxi_adopt_free_all (core);
    PXI_LIST_EACH_OF (family, one, in_all, &all->all_families)
        PXI_CORE_FREE_ALL (&one->results, kept_result, in_family);
    PXI_CORE_FREE_ALL (&all->all_families, family, in_all);
    pxi_map_fini (&all->families);
}

uint32_t pxi_orphans_count (const pxi_core *core)
{
    const pxi_orphans *all = core->orphans;
    uint32_t n = pxi_map_size (&all->families) + all->n_results + all->n_listed;
    PXI_LIST_EACH (link, &all->searches)
        n++;
    return n;
}

/* ---- families -------------------------------------------------------------------------------- */

static family *family_find (const pxi_core *core, uint64_t id)
{
    return pxi_map_pointer (&core->orphans->families, id);
}

static void tick (pxi_core *core, void *unused);

/* Return NULL if there is no room. */
static family *family_ensure (pxi_core *core, uint64_t id, pxi_job_id job, uint64_t master)
{
    pxi_orphans *all = core->orphans;
    family *one = family_find (core, id);
    if (one)
        return pxi_same_job (one->job, job) ? one : NULL;
    if (!(one = pxi_core_alloc_in (core, &all->families, id, sizeof *one)))
        return NULL;
    *one = (family){.id = id,
                    .job = job,
                    .master = master,
                    .wanted_ns = core->now_ns,
                    .asked_ns = core->now_ns};
    pxi_list_init (&one->results);
    pxi_list_add_last (&all->all_families, &one->in_all);
    if (!pxi_timer_is_set (&all->timer))
        pxi_timer_set (core, &all->timer, tick, core, core->now_ns + core->handshake_ns);
    return one;
}

static bool is_of (const pxi_run *run, uint64_t id)
{
    return run->spec.family == id && !run->stopped && !run->waits &&
           (run->master || run->orphan.since_ns);
}

static void stop_orphans (pxi_core *core, const family *one)
{
    PXI_LIST_EACH_OF_SAFE (pxi_run, run, in_core, &core->all_runs) {
        if (is_of (run, one->id) && !run->master)
            pxi_worker_stop (core, run);
    }
}

/* Return the result, whose blob is the caller's. */
static kept_result result_take (pxi_core *core, family *one, kept_result *kept)
{
    pxi_list_remove (&kept->in_family);
    one->n_results--;
    core->orphans->n_results--;
    PXI_ASSERT (core->orphans->bytes >= kept->room_bytes);
    core->orphans->bytes -= kept->room_bytes;
    const kept_result taken = *kept;
    pxi_core_release (core, kept, sizeof *kept);
    return taken;
}

static void family_free (pxi_core *core, family *one)
{
    stop_orphans (core, one);
    PXI_LIST_EACH_OF_SAFE (kept_result, kept, in_family, &one->results)
        pxi_core_forget (core, result_take (core, one, kept).blob);
    pxi_list_remove (&one->in_all);
    pxi_map_remove (&core->orphans->families, one->id, NULL);
    pxi_core_release (core, one, sizeof *one);
}

/* Keep a result for a family while there is room, or forget its blob. */
static void keep (pxi_core *core, uint64_t id, pxi_job_id job, uint64_t master,
                  const kept_result *result)
{
    pxi_orphans *all = core->orphans;
    const bool has_room = all->n_results < PXI_KEPT_RESULTS_MAX &&
                          all->bytes + result->room_bytes <= PXI_KEPT_RESULTS_BYTES;
    family *one = id && has_room && !core->draining && !PXI_MUTANT (TREES_RESULT_NOT_KEPT)
                      ? family_ensure (core, id, job, master)
                      : NULL;
    kept_result *kept =
        one && one->n_results < PXI_ORPHANS_MAX ? pxi_core_alloc (core, sizeof *kept) : NULL;
    if (!kept) {
        pxi_core_forget (core, result->blob);
        return;
    }
    *kept = *result;
    kept->ended_ns = core->now_ns;
    pxi_list_add_last (&one->results, &kept->in_family);
    one->n_results++;
    all->n_results++;
    all->bytes += kept->room_bytes;
}

/* ---- time ------------------------------------------------------------------------------------ */

static pxi_peer *keeper_of (pxi_core *core, const family *one)
{
    return pxi_view_find (core, one->guardian ? one->guardian : one->master);
}

static bool has_waited_enough (pxi_core *core, const pxi_run *run, const family *one)
{
    const uint64_t detect_ns = pxi_detection_ns (core, keeper_of (core, one));
    return core->now_ns - pxi_max (run->orphan.since_ns, one->awaited_ns) >=
           (one->guardian ? LAPSE_DETECTIONS : 1) * detect_ns;
}

static void look_at_runs (pxi_core *core)
{
    PXI_LIST_EACH_OF_SAFE (pxi_run, run, in_core, &core->all_runs) {
        family *one = run->spec.family ? family_find (core, run->spec.family) : NULL;
        if (!one || !is_of (run, one->id))
            continue;
        one->has_runs = true;
        one->has_orphans |= !run->master;
        if (run->master || !has_waited_enough (core, run, one))
            continue;
        SAY (core, "s%llu.%u is not adopted -> stopped", SAY_KEY (run->spec.key));
        pxi_worker_stop (core, run);
    }
}

static pxi_orphans_word wish_of (pxi_core *core, uint64_t id, bool has_orphans)
{
    const bool is_master = PXI_LIST_FIND (const pxi_run, run, in_core, &core->all_runs,
                                          run->tree.family == id && !run->stopped);
    return is_master ? PXI_ORPHANS_WANTED : pxi_adopt_wish (core, id, has_orphans);
}

static void stop_youngest (pxi_core *core, const family *one)
{
    pxi_run *youngest = NULL;
    PXI_LIST_EACH_OF (pxi_run, run, in_core, &core->all_runs) {
        if (is_of (run, one->id) && !run->master &&
            (!youngest || run->started_ns > youngest->started_ns))
            youngest = run;
    }
    if (!youngest)
        return;
    SAY (core, "the adopter of s%llu.%u finds no slot -> stopped", SAY_KEY (youngest->spec.key));
    pxi_worker_stop (core, youngest);
}

/* A guardian also gives up if the master has come back, which then still wants the results. A master that gives up may
 * have left its runs to a guardian that is yet to come. */
static void take_wish (pxi_core *core, family *one, pxi_orphans_word wish)
{
    if (wish != PXI_ORPHANS_UNWANTED) {
        one->wanted_ns = core->now_ns;
        one->awaited_ns = wish == PXI_ORPHANS_WANTED ? one->awaited_ns : core->now_ns;
        if (wish == PXI_ORPHANS_MAKE_ROOM)
            stop_youngest (core, one);
    } else if (one->guardian) {
        one->guardian = 0;
        stop_orphans (core, one);
    } else if (!PXI_LIST_FIND (const pxi_run, run, in_core, &core->all_runs,
                               is_of (run, one->id))) {
        family_free (core, one);
    }
}

static void tick (pxi_core *core, void *unused)
{
    pxi_orphans *all = core->orphans;
    look_at_runs (core);
    PXI_LIST_EACH_OF_SAFE (family, one, in_all, &all->all_families) {
        const pxi_peer *keeper = keeper_of (core, one);
        const uint64_t detect_ns = pxi_detection_ns (core, keeper);
        const bool is_empty = !one->has_runs && pxi_list_is_empty (&one->results);
        const bool has_orphans = one->has_orphans;
        one->has_runs = one->has_orphans = false;
        if (is_empty || core->now_ns - pxi_max (one->wanted_ns, core->resumed_ns) >
                            LAPSE_DETECTIONS * detect_ns) {
            family_free (core, one);
        } else if (core->now_ns - one->asked_ns >= detect_ns / ASKS_PER_DETECTION) {
            one->asked_ns = core->now_ns;
            if (keeper)
                SEND (core, keeper, PXI_ORPHANS,
                      .orphans = {.word = has_orphans ? PXI_ORPHANS_ASK_RUNNING : PXI_ORPHANS_ASK,
                                  .job = one->job,
                                  .family = one->id});
            else if (one->guardian == core->self.id)
                take_wish (core, one, pxi_adopt_wish (core, one->id, has_orphans));
        }
    }
    if (!pxi_list_is_empty (&all->all_families))
        pxi_timer_set (core, &all->timer, tick, core, core->now_ns + core->handshake_ns);
}

static void take_answer (pxi_core *core, const pxi_peer *from, const pxi_orphans_message *answer)
{
    family *one = family_find (core, answer->family);
    if (one && keeper_of (core, one) == from)
        take_wish (core, one, answer->word);
}

/* ---- runs and their masters ------------------------------------------------------------------ */

/* Give an adopted run back to the master that it was taken from. False = there is none any more. */
static bool return_to_former (pxi_core *core, pxi_run *run)
{
    const pxi_former former = run->orphan.former;
    pxi_peer *master = former.peer ? pxi_view_find (core, former.peer) : NULL;
    run->orphan.former.peer = 0;
    if (!master || master->unresponsive || master->record.incarnation != former.incarnation)
        return false;
    PXI_ASSERT (run->orphan.is_adopted);
    run->orphan.is_adopted = run->ours = false;
    run->spec.key = former.key;
    run->spec.family = former.family;
    pxi_subtree_change_master (run, former.told_ns);
    pxi_worker_attach (core, run, master);
    return true;
}

bool pxi_orphans_outlives (pxi_core *core, pxi_run *run, bool is_lost)
{
    if (return_to_former (core, run)) {
        SAY (core, "its adopter gives up s%llu.%u -> it goes on for %s", SAY_KEY (run->spec.key),
             pxi_core_name (run->master));
        return true;
    }
    if (!run->master || !run->spec.family || run->waits || core->draining ||
        PXI_MUTANT (TREES_ORPHAN_STOPPED))
        return false;
    is_lost &=
        run->master->mastered_ns >= core->resumed_ns; /* else it was this peer that was lost */
    const family *one =
        is_lost ? family_ensure (core, run->spec.family, run->job->id, run->master->record.id)
                : family_find (core, run->spec.family);
    if (!one || !(is_lost || one->guardian))
        return false;
    SAY (core, "s%llu.%u has lost its master -> goes on as an orphan", SAY_KEY (run->spec.key));
    pxi_worker_attach (core, run, NULL);
    run->orphan.since_ns = core->now_ns;
    return true;
}

uint32_t pxi_orphans_report (const pxi_core *core, const pxi_peer *master, pxi_report *reports,
                             uint32_t n, uint32_t n_most)
{
    PXI_LIST_EACH_OF (const pxi_run, run, in_core, &core->all_runs) {
        const pxi_former *former = &run->orphan.former;
        if (n == n_most || run->stopped || former->peer != master->record.id ||
            former->incarnation != master->record.incarnation)
            continue;
        reports[n++] = (pxi_report){.key = former->key,
                                    .run_ns = 1 + core->now_ns - run->started_ns,
                                    .progress = pxi_subtree_of (core, run).progress,
                                    .spent_ns = former->told_ns,
                                    .waits = true}; /* its adopter judges whether it is late */
    }
    return n;
}

void pxi_orphans_cancelled (pxi_core *core, const pxi_peer *master, pxi_key key)
{
    if (!core->orphans->has_formers)
        return;
    core->orphans->has_formers = false;
    PXI_LIST_EACH_OF (pxi_run, run, in_core, &core->all_runs) {
        pxi_former *former = &run->orphan.former;
        if (former->peer == master->record.id && pxi_same_key (former->key, key))
            former->peer = 0;
        core->orphans->has_formers |= former->peer != 0;
    }
}

/* ---- results --------------------------------------------------------------------------------- */

static pxi_returned returned_of (const kept_result *result, pxi_key key)
{
    return (pxi_returned){.key = key,
                          .result = result->blob ? PXI_RESULT_OK : PXI_RESULT_LOST,
                          .size_bytes = result->blob ? result->size_bytes : 0,
                          .run_ns = result->run_ns,
                          .beyond_ns = (int64_t)(result->untold_ns - result->run_ns),
                          .blob = result->blob};
}

/* Send a result to its adopter, and keep it for the adopter's family. */
static void send_and_keep (pxi_core *core, const pxi_peer *adopter, kept_result result,
                           const pxi_orphans_message *adopt)
{
    const uint32_t size_max = adopter->record.result_max;
    if (size_max && result.size_bytes > size_max) {
        pxi_core_forget (core, result.blob);
        result.blob = 0;
    }
    result.order = (uint32_t)adopt->key.subtask;
    const pxi_returned returned = returned_of (&result, adopt->key);
    pxi_sent_once (core, adopter, &returned);
    if (result.blob)
        keep (core, adopt->new_family, adopt->job, adopter->record.id, &result);
}

void pxi_orphans_finished (pxi_core *core, pxi_run *run, const pxi_event *event)
{
    const uint64_t spent_ns = pxi_subtree_spent_ns (core, run, event->run_ns);
    kept_result result = {.name = run->spec.name,
                          .blob = event->spare,
                          .size_bytes = event->size_bytes,
                          .room_bytes = RESULT_EXTRA + event->size_bytes + event->spare_bytes,
                          .run_ns = event->run_ns,
                          .order = (uint32_t)run->spec.key.subtask,
                          .untold_ns = spent_ns};
    if (!run->orphan.is_adopted || run->stopped || run->orphan.since_ns) {
        result.untold_ns = pxi_above (spent_ns, pxi_subtree_told_ns (run));
        if (result.blob)
            keep (core, is_of (run, run->spec.family) ? run->spec.family : 0, run->job->id,
                  run->master ? run->master->record.id : 0, &result);
        return;
    }
    pxi_attempt_state *attempt = run->redo;
    const pxi_returned returned = returned_of (&result, run->spec.key);
    if (run->master)
        send_and_keep (core, run->master, result,
                       &(pxi_orphans_message){.job = run->job->id,
                                              .key = run->spec.key,
                                              .new_family = run->spec.family});
    run->redo = NULL;
    run->tree.told_ns[0] = run->tree.told_ns[1] = spent_ns;
    if (!return_to_former (core, run))
        pxi_worker_attach (core, run, NULL);
    if (attempt)
        pxi_branch_result (core, attempt, &returned);
}

/* ---- guardians and adopters ------------------------------------------------------------------ */

static pxi_orphan entry_of (const pxi_core *core, uint64_t id, const pxi_request_name *name,
                            uint32_t order)
{
    return (pxi_orphan){
        .key = name->digest[0], .holder = core->self.id, .family = id, .order = order};
}

pxi_orphan_list pxi_orphans_sought (pxi_core *core, uint64_t guardian,
                                    const pxi_orphans_message *seek)
{
    const pxi_run *first =
        PXI_LIST_FIND (const pxi_run, run, in_core, &core->all_runs, is_of (run, seek->family));
    family *one = first || family_find (core, seek->family)
                      ? family_ensure (core, seek->family, seek->job,
                                       first && first->master ? first->master->record.id : 0)
                      : NULL;
    pxi_orphan *items = one ? pxi_core_scratch (core, PXI_ORPHANS_MAX * sizeof *items) : NULL;
    uint32_t n = 0;
    if (!items)
        return (pxi_orphan_list){0};
    one->guardian = guardian;
    one->wanted_ns = one->awaited_ns = one->asked_ns = core->now_ns;
    PXI_LIST_EACH_OF (const pxi_run, run, in_core, &core->all_runs) {
        if (n < PXI_ORPHANS_MAX && is_of (run, one->id))
            items[n++] = entry_of (core, one->id, &run->spec.name, (uint32_t)run->spec.key.subtask);
    }
    PXI_LIST_EACH_OF (kept_result, kept, in_family, &one->results) {
        if (core->now_ns - kept->ended_ns > seek->reported_ns)
            kept->untold_ns = 0;
        if (n < PXI_ORPHANS_MAX)
            items[n++] = entry_of (core, one->id, &kept->name, kept->order);
    }
    return (pxi_orphan_list){items, n};
}

static kept_result *find_result (const family *one, const pxi_request_name *name)
{
    return PXI_LIST_FIND (kept_result, kept, in_family, &one->results,
                          pxi_same_request (&kept->name, name));
}

/* Take the run of this name from its master. NULL = there is none. */
static pxi_run *take_run (pxi_core *core, const family *one, const pxi_orphans_message *adopt)
{
    pxi_run *run = PXI_LIST_FIND (pxi_run, each, in_core, &core->all_runs,
                                  is_of (each, one->id) && pxi_same_job (each->job->id, one->job) &&
                                      pxi_same_request (&each->spec.name, &adopt->name));
    if (!run)
        return NULL;
    if (run->master && !run->orphan.is_adopted) {
        run->orphan.former = (pxi_former){.peer = run->master->record.id,
                                          .incarnation = run->master->record.incarnation,
                                          .key = run->spec.key,
                                          .family = run->spec.family,
                                          .told_ns = pxi_subtree_told_ns (run)};
        core->orphans->has_formers = true;
    }
    pxi_subtree_change_master (run, 0);
    run->orphan.is_adopted = true;
    run->orphan.since_ns = 0;
    run->is_stock = false;
    run->spec.key = adopt->key;
    run->spec.family = adopt->new_family;
    return run;
}

static family *family_of (const pxi_core *core, const pxi_orphans_message *adopt)
{
    family *one = family_find (core, adopt->family);
    return one && pxi_same_job (one->job, adopt->job) ? one : NULL;
}

bool pxi_orphans_give_here (pxi_core *core, pxi_attempt_state *attempt,
                            const pxi_orphans_message *adopt)
{
    family *one = family_of (core, adopt);
    kept_result *kept = one ? find_result (one, &adopt->name) : NULL;
    if (kept) {
        const kept_result result = result_take (core, one, kept);
        const pxi_returned returned = returned_of (&result, adopt->key);
        pxi_branch_result (core, attempt, &returned);
        return true;
    }
    pxi_run *run = one ? take_run (core, one, adopt) : NULL;
    if (!run)
        return false;
    pxi_worker_attach (core, run, NULL);
    run->redo = attempt;
    run->ours = true;
    attempt->local = run->id;
    return true;
}

static void give (pxi_core *core, pxi_peer *adopter, const pxi_orphans_message *adopt)
{
    if (pxi_worker_has_come (core, adopter, adopt->key))
        return; /* the message came twice */
    family *one = family_of (core, adopt);
    kept_result *kept = one ? find_result (one, &adopt->name) : NULL;
    pxi_run *run = one && !kept ? take_run (core, one, adopt) : NULL;
    SAY (core, "%s adopts an orphan as s%llu.%u -> %s", pxi_core_name (adopter),
         SAY_KEY (adopt->key),
         kept  ? "result sent"
         : run ? "it goes on"
               : "it is gone");
    if (kept)
        send_and_keep (core, adopter, result_take (core, one, kept), adopt);
    else if (run)
        pxi_worker_attach (core, run, adopter);
    else
        pxi_sent_send (core, adopter,
                       &(pxi_returned){.key = adopt->key, .result = PXI_RESULT_RETURNED}, 1, 0);
}

void pxi_orphans_message_came (pxi_core *core, pxi_peer *from, const pxi_orphans_message *message)
{
    switch (message->word) {
    case PXI_ORPHANS_SEEK:
        SEND (core, from, PXI_ORPHANS,
              .orphans = {.word = PXI_ORPHANS_LIST,
                          .job = message->job,
                          .family = message->family,
                          .list = pxi_orphans_sought (core, from->record.id, message)});
        break;
    case PXI_ORPHANS_LIST:
        pxi_adopt_listed (core, from, message);
        break;
    case PXI_ORPHANS_ASK:
    case PXI_ORPHANS_ASK_RUNNING:
        SEND (core, from, PXI_ORPHANS,
              .orphans = {
                  .word = wish_of (core, message->family, message->word == PXI_ORPHANS_ASK_RUNNING),
                  .job = message->job,
                  .family = message->family});
        break;
    case PXI_ORPHANS_UNWANTED:
    case PXI_ORPHANS_WANTED:
    case PXI_ORPHANS_AWAITED:
    case PXI_ORPHANS_MAKE_ROOM:
        take_answer (core, from, message);
        break;
    case PXI_ORPHANS_ADOPT:
        give (core, from, message);
        break;
    }
}
