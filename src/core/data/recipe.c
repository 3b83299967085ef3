/* The owner: recipes of results that stay, from the hand-over of their subtasks until their branch closes.
 *
 * A recipe is a subtask with its input. It knows which attempt made the result, and which peer holds it. Lost bytes are
 * a subtask that is not done: the recipe becomes a subtask again, which is placed and repeated like any other. That
 * happens only when a reader or a waiting subtask needs the bytes, so the owner has no timer. A holder that was silent
 * for a while and comes back has cost nothing, unless its bytes were needed meanwhile.
 *
 * Invariants: a recipe has at most one subtask; it lives while that does, or while it is in its branch or among its
 * job's closed ones (lineage.c); a recipe with a holder keeps that peer (n_data). */
#include <stdlib.h>
#include <string.h>

#include "core/branch.h"
#include "core/data/state.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/shared.h"
#include "core/verify.h"

/* A branch whose results stay. */
typedef struct staying {
    uint64_t id;
    const pxi_job *job;
    pxi_list in_core, recipes;
} staying;

pxi_recipe *pxi_recipe_find (const pxi_core *core, uint64_t id)
{
    return pxi_map_pointer (&core->data->recipes, id);
}

static pxi_recipe *of_subtask (const pxi_core *core, uint64_t subtask)
{
    return pxi_recipe_find (core, pxi_data_id (&core->self, subtask));
}

static size_t size_of (uint32_t n_named)
{
    return sizeof (pxi_recipe) + n_named * sizeof (px_data);
}

static pxi_key key_of (const pxi_recipe *recipe)
{
    return (pxi_key){recipe->taken.subtask, recipe->attempt};
}

px_data pxi_recipe_data (const pxi_core *core, const pxi_recipe *recipe)
{
    return (px_data){.size = recipe->size_bytes,
                     .mark = PXI_DATA_MARK,
                     .id = recipe->id,
                     .result_size = recipe->size_bytes,
                     .sum = recipe->sum,
                     .holder = recipe->holder ? recipe->holder->record.id : core->self.id};
}

const px_data *pxi_recipe_anchor (const pxi_recipe *recipe)
{
    for (uint32_t i = 0; i < recipe->n_named; i++) {
        if (!recipe->named[i].id)
            return &recipe->named[i];
    }
    return NULL;
}

bool pxi_core_stays (const pxi_core *core, uint64_t id)
{
    const pxi_subtask *subtask = pxi_map_pointer (&core->subtasks, id);
    return subtask && subtask->spec.stays;
}

/* ---- the end of a recipe -------------------------------------------------------------------- */

/* Forget the other peer that holds the result. It hears of that in the answer to its next list. */
static void let_holder_go (pxi_core *core, pxi_recipe *recipe)
{
    pxi_peer *holder = recipe->holder;
    if (!holder)
        return;
    recipe->attempt = recipe->has_replica ? recipe->attempt : 0;
    recipe->has_replica = false;
    recipe->holder = NULL;
    holder->n_data--;
    pxi_view_unref (core, holder);
}

/* Forget where the result is. */
static void let_go (pxi_core *core, pxi_recipe *recipe)
{
    let_holder_go (core, recipe);
    if (recipe->attempt)
        pxi_hold_drop (core, &core->self, key_of (recipe));
    recipe->attempt = 0;
}

void pxi_recipe_drop (pxi_core *core, pxi_recipe *recipe, bool keeps_own)
{
    pxi_key *key = recipe->holder ? pxi_core_scratch (core, sizeof *key) : NULL;
    if (key) {
        *key = key_of (recipe);
        SEND (core, recipe->holder, PXI_DATA,
              .data = {.word = PXI_DATA_DROP, .keys = key, .n_keys = 1});
    }
    if (keeps_own)
        let_holder_go (core, recipe);
    else
        let_go (core, recipe);
}

static void free_if_unused (pxi_core *core, pxi_recipe *recipe)
{
    if (recipe->subtask || pxi_list_holds (&recipe->in_branch))
        return;
    pxi_core_forget (core, recipe->taken.attempt.blob);
    if (recipe->shared)
        pxi_shared_leave (core, recipe->shared);
    core->data->n_recipes--;
    core->data->n_named -= recipe->n_named;
    pxi_core_release (core, recipe, size_of (recipe->n_named));
}

static bool is_redone (const pxi_recipe *recipe)
{
    return recipe->subtask && recipe->subtask->is_redone;
}

void pxi_recipe_leave (pxi_core *core, pxi_subtask *subtask)
{
    pxi_recipe *recipe = subtask->recipe;
    pxi_near_remove (core, recipe);
    pxi_lineage_end (core, subtask);
    core->data->n_redone -= subtask->is_redone;
    recipe->taken.attempts = subtask->spec.key.attempt;
    recipe->subtask = NULL;
    free_if_unused (core, recipe);
}

/* Have the holder of `first` drop that result and its later ones of this branch now. */
static void drop_at (pxi_core *core, const staying *branch, pxi_recipe *first)
{
    const pxi_peer *holder = first->holder;
    pxi_key *keys = pxi_core_scratch (core, PXI_KEYS_MAX * sizeof *keys);
    uint32_t n = 0;
    for (pxi_list *link = &first->in_branch; link != &branch->recipes && n < PXI_KEYS_MAX;
         link = link->next) {
        pxi_recipe *recipe = PXI_LIST_ENTRY (link, pxi_recipe, in_branch);
        if (recipe->holder != holder)
            continue;
        if (keys)
            keys[n++] = key_of (recipe);
        let_go (core, recipe);
    }
    if (n)
        SEND (core, holder, PXI_DATA, .data = {.word = PXI_DATA_DROP, .keys = keys, .n_keys = n});
}

/* Take the recipe out of the table, and stop computing it. It stays in its list until end_removal (). */
static void begin_removal (pxi_core *core, pxi_recipe *recipe)
{
    let_go (core, recipe);
    pxi_lineage_set_needy (core, recipe, false);
    pxi_map_remove (&core->data->recipes, recipe->id, NULL);
    if (is_redone (recipe))
        pxi_branch_drop (core, recipe->subtask);
}

static void end_removal (pxi_core *core, pxi_recipe *recipe)
{
    pxi_list_remove (&recipe->in_branch);
    pxi_list_remove (&recipe->in_changed);
    pxi_near_unblock (core, recipe);
    pxi_read_again (core, recipe->id);
    free_if_unused (core, recipe);
}

void pxi_recipe_forget (pxi_core *core, pxi_recipe *recipe)
{
    pxi_recipe_drop (core, recipe, false);
    begin_removal (core, recipe);
    end_removal (core, recipe);
}

/* Move the recipes that later results need to the job. */
static void keep_lineage (pxi_core *core, staying *branch)
{
    PXI_LIST_EACH_OF_SAFE (pxi_recipe, recipe, in_branch, &branch->recipes) {
        if (!recipe->n_needs || !recipe->is_done)
            continue;
        pxi_list_remove (&recipe->in_branch);
        pxi_list_add_last (&recipe->job->data->closed, &recipe->in_branch);
        recipe->is_closed = recipe->is_released = true;
        pxi_lineage_changed (core, recipe);
    }
}

static void close_branch (pxi_core *core, staying *branch)
{
    pxi_map_remove (&core->data->branches, branch->id, NULL);
    PXI_LIST_EACH_OF (pxi_recipe, recipe, in_branch, &branch->recipes) {
        pxi_peer *holder = recipe->holder;
        if (holder) {
            holder->pins++;
            drop_at (core, branch, recipe);
            pxi_view_unpin (core, holder);
        }
        begin_removal (core, recipe);
    }
    PXI_LIST_EACH_OF_SAFE (pxi_recipe, recipe, in_branch, &branch->recipes)
        end_removal (core, recipe);
    pxi_list_remove (&branch->in_core);
    pxi_core_release (core, branch, sizeof *branch);
}

void pxi_recipe_close (pxi_core *core, uint64_t id)
{
    staying *branch = pxi_map_pointer (&core->data->branches, id);
    if (!branch)
        return;
    keep_lineage (core, branch);
    close_branch (core, branch);
}

void pxi_recipe_close_job (pxi_core *core, const pxi_job *job)
{
    PXI_LIST_EACH_OF_SAFE (staying, branch, in_core, &core->data->all_branches) {
        if (branch->job == job)
            close_branch (core, branch);
    }
    for (pxi_recipe *recipe; (recipe = PXI_LIST_FIRST (pxi_recipe, in_branch, &job->data->closed));)
        pxi_recipe_forget (core, recipe);
}

static void free_without_subtasks (pxi_list *recipes)
{
    PXI_LIST_EACH_OF_SAFE (pxi_recipe, recipe, in_branch, recipes) {
        if (!recipe->subtask)
            free (recipe);
    }
}

static void free_with_subtasks (const pxi_list *subtasks)
{
    PXI_LIST_EACH_OF (const pxi_subtask, subtask, in_job, subtasks)
        free (subtask->recipe);
}

void pxi_recipe_free_all (pxi_core *core)
{
    PXI_LIST_EACH_OF (staying, branch, in_core, &core->data->all_branches)
        free_without_subtasks (&branch->recipes);
    PXI_CORE_FREE_ALL (&core->data->all_branches, staying, in_core);
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        free_without_subtasks (&job->data->closed);
        free_with_subtasks (&job->away.subtasks);
        free_with_subtasks (&job->verify->repeats);
        PXI_CORE_FREE_ALL (&job->data->queues, pxi_queue, in_job);
    }
}

/* ---- a new recipe --------------------------------------------------------------------------- */

/* Return false if out of memory. */
static bool add_to_branch (pxi_core *core, pxi_recipe *recipe)
{
    uint64_t id = recipe->taken.branch;
    staying *branch = pxi_map_pointer (&core->data->branches, id);
    if (!branch && (branch = pxi_core_alloc_in (core, &core->data->branches, id, sizeof *branch))) {
        *branch = (staying){.id = id, .job = recipe->job};
        pxi_list_init (&branch->recipes);
        pxi_list_add_last (&core->data->all_branches, &branch->in_core);
    }
    if (!branch || !pxi_map_put_pointer (&core->data->recipes, recipe->id, recipe))
        return false;
    pxi_list_add_last (&branch->recipes, &recipe->in_branch);
    return true;
}

/* NULL = out of memory. */
static pxi_recipe *recipe_new (pxi_core *core, pxi_subtask *subtask, const pxi_event *event)
{
    uint32_t n_named = event->taken->attempt.n_data;
    pxi_recipe *recipe = pxi_core_alloc (core, size_of (n_named));
    if (!recipe)
        return NULL;
    recipe->id = pxi_data_id (&core->self, subtask->id);
    recipe->job = subtask->job;
    recipe->taken = *event->taken;
    recipe->n_named = n_named;
    if (n_named)
        memcpy (recipe->named, event->data, n_named * sizeof *recipe->named);
    PXI_LISTS_INIT (&recipe->in_branch, &recipe->in_queue, &recipe->blocked, &recipe->in_changed);
    if (subtask->spec.stays && !add_to_branch (core, recipe)) {
        pxi_core_release (core, recipe, size_of (n_named));
        return NULL;
    }
    recipe->shared = subtask->shared;
    if (recipe->shared)
        recipe->shared->n_users++;
    recipe->taken.attempt.shared_blob = 0;
    core->data->n_recipes++;
    core->data->n_named += n_named;
    return recipe;
}

static void begin (pxi_core *core, pxi_recipe *recipe, pxi_subtask *subtask)
{
    recipe->subtask = subtask;
    subtask->recipe = recipe;
    pxi_lineage_begin (core, subtask);
    subtask->is_anchored = pxi_recipe_anchor (recipe) != NULL;
    pxi_near_queue (core, subtask);
}

/* Return whether there is no room for the subtask's recipe. Subtasks that only read data are counted separately, so a
 * peer that owns the maximum of results can still use them. */
static bool is_full (const pxi_core *core, const pxi_subtask *subtask)
{
    if (!subtask->spec.stays && !subtask->spec.n_data)
        return false;
    uint32_t n_owned = pxi_map_size (&core->data->recipes);
    return (subtask->spec.stays ? n_owned : core->data->n_recipes - n_owned) >= PXI_DATA_MAX;
}

void pxi_recipe_handed (pxi_core *core, const pxi_event *event)
{
    const pxi_taken *taken = event->taken;
    pxi_subtask *subtask = pxi_branch_handed (core, event, of_subtask (core, taken->subtask));
    if (!subtask)
        return;
    pxi_job *job = subtask->job;
    if (is_full (core, subtask)) {
        ACT (core, PXI_DO_COMPLETE, .job = job->id, .subtask = subtask->id,
             .result = PXI_RESULT_FAILED, .err = PX_EFULL, .peer = core->self.id,
             .steps = subtask->spec.stays ? PXI_DATA_FULL_TEXT : NULL);
        pxi_branch_drop (core, subtask);
        return;
    }
    pxi_recipe *recipe = recipe_new (core, subtask, event);
    if (recipe)
        begin (core, recipe, subtask);
    else
        pxi_branch_give_back (core, subtask);
}

/* ---- results -------------------------------------------------------------------------------- */

/* Without memory to hold bytes that have come, the result counts as lost. */
static void take_result (pxi_core *core, pxi_recipe *recipe, const pxi_returned *returned,
                         uint64_t from)
{
    const pxi_stayed *bytes = &returned->stayed;
    recipe->size_bytes = bytes->size_bytes;
    recipe->sum = bytes->sum;
    if (bytes->blob) {
        recipe->attempt = pxi_hold_own (core, returned->key, bytes) ? returned->key.attempt : 0;
        return;
    }
    recipe->holder = pxi_view_find (core, from);
    if (!recipe->holder)
        return;
    recipe->attempt = returned->key.attempt;
    recipe->incarnation = recipe->holder->record.incarnation;
    recipe->holder->n_data++;
    recipe->holder->holds_ns = core->now_ns;
}

bool pxi_recipe_done (pxi_core *core, const pxi_subtask *subtask, const pxi_returned *returned,
                      pxi_action *complete)
{
    pxi_recipe *recipe = subtask->recipe;
    bool is_first = !recipe->is_done;
    recipe->is_done = true;
    if (complete->peer == core->self.id && returned->result == PXI_RESULT_OK &&
        returned->run_ns < PXI_EARLY_NS)
        recipe->job->data->vacated_step = core->n_steps;
    if (!pxi_list_holds (&recipe->in_branch))
        return is_first;
    if (returned->result == PXI_RESULT_OK) {
        take_result (core, recipe, returned, complete->peer);
        complete->data = pxi_recipe_data (core, recipe);
        pxi_lineage_done (core, recipe, returned->run_ns);
    } else {
        recipe->err = PX_ELOST;
        pxi_lineage_changed (core, recipe);
    }
    if (is_first)
        return true;
    pxi_core_forget (core, returned->blob);
    pxi_near_unblock (core, recipe);
    pxi_read_again (core, recipe->id);
    return false;
}

/* The holder may have dropped its bytes meanwhile, because the result was released. */
bool pxi_recipe_replicated (pxi_core *core, pxi_recipe *recipe, const pxi_stayed *bytes)
{
    const uint32_t attempt = recipe->attempt ? recipe->attempt : recipe->taken.attempts;
    if (!pxi_hold_own (core, (pxi_key){recipe->taken.subtask, attempt}, bytes))
        return false;
    recipe->attempt = attempt;
    recipe->has_replica = recipe->holder != NULL;
    return true;
}

/* Return whether this peer's result of that attempt is the one that counts. `holder` NULL = this peer. */
static bool counts (const pxi_core *core, const pxi_peer *holder, pxi_key key)
{
    const pxi_recipe *recipe = of_subtask (core, key.subtask);
    return recipe && recipe->holder == holder && recipe->attempt == key.attempt;
}

void pxi_recipe_drop_unused (pxi_core *core, const pxi_peer *from, const pxi_returned *returned)
{
    const pxi_stayed *bytes = &returned->stayed;
    if (bytes->blob) {
        const pxi_held *held =
            pxi_hold_find (core, pxi_data_id (&core->self, returned->key.subtask), bytes->sum);
        if (!held || held->bytes.blob != bytes->blob)
            pxi_core_forget (core, bytes->blob);
        return;
    }
    pxi_key *key =
        from && !counts (core, from, returned->key) ? pxi_core_scratch (core, sizeof *key) : NULL;
    if (!key)
        return;
    *key = returned->key;
    SEND (core, from, PXI_DATA, .data = {.word = PXI_DATA_DROP, .keys = key, .n_keys = 1});
}

/* The result of an attempt that is still away may be on its way. */
void pxi_recipe_listed (pxi_core *core, pxi_peer *holder, const pxi_data_message *message)
{
    pxi_key *keys = pxi_core_scratch (core, message->n_keys * sizeof *keys);
    uint32_t n = 0;
    holder->holds_ns = core->now_ns;
    for (uint32_t i = 0; keys && i < message->n_keys; i++) {
        pxi_key key = message->keys[i];
        if (!counts (core, holder, key) && !pxi_branch_find (core, holder, key))
            keys[n++] = key;
    }
    SEND (core, holder, PXI_DATA, .data = {.word = PXI_DATA_DROP, .keys = keys, .n_keys = n});
}

/* ---- loss ----------------------------------------------------------------------------------- */

void pxi_recipe_missing (pxi_recipe *recipe, uint32_t attempt)
{
    if (recipe->attempt == attempt)
        recipe->incarnation = 0;
}

static bool is_lost (const pxi_core *core, const pxi_recipe *recipe)
{
    const pxi_peer *holder = recipe->holder;
    if (!holder)
        return !recipe->attempt;
    uint64_t since_ns = pxi_max (holder->holds_ns, holder->arriving_ns);
    return holder->record.incarnation != recipe->incarnation || holder->leaving ||
           pxi_ended_seems (core, holder, since_ns) || pxi_is_overdue (core, holder, since_ns);
}

/* The subtask gets a branch of its own: those that wait for its result may be all that the branch number allows. */
static void redo (pxi_core *core, pxi_recipe *recipe)
{
    if (recipe->subtask)
        pxi_verify_gives_up (core, recipe->subtask);
    pxi_taken again = recipe->taken;
    again.branch |= PXI_REDONE_BRANCHES;
    again.point = 0;
    again.attempt.resources.flags |= PXI_RESOURCES_NESTED; /* its reader may hold resources */
    again.number = again.number ? PXI_NUMBER_MAX : 0;
    pxi_subtask *subtask = pxi_branch_subtask_new (core, recipe->job, &again);
    if (!subtask)
        return; /* readers ask again */
    SAY (core, "the result of s%llu is lost, and needed -> computed again", SAY_ID (subtask->id));
    subtask->is_redone = true;
    subtask->sampled = false;
    core->data->n_redone++;
    core->stats.data_redone++;
    begin (core, recipe, subtask);
}

bool pxi_recipe_has_result (pxi_core *core, pxi_recipe *recipe)
{
    if (!recipe->is_done || recipe->err || is_redone (recipe))
        return false;
    if (!is_lost (core, recipe))
        return true;
    let_holder_go (core, recipe);
    if (recipe->attempt)
        return true; /* the replica takes over */
    if (recipe->taken.attempt.once)
        recipe->err = PX_ELOST;
    else if (!PXI_MUTANT (DATA_NOT_REDONE))
        redo (core, recipe);
    return false;
}
