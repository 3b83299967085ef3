/* Lineage: which results of an iteration keep their bytes, which keep only their recipe, and which are replicated.
 *
 * A result is *released* when its task has overwritten its name or closed its branch. Its bytes then go, and are
 * computed again only if a lost descendant needs them. A result is *safe* if its owner holds its bytes: the owner's
 * loss ends the task that could read them anyway. A result *needs* those that it names while it may have to be computed
 * again, that is while it is not safe, and is itself needed or not released. A safe result that is needed keeps its
 * bytes, as a checkpoint. The recipe of a closed branch lives only while it is needed.
 *
 * The owner replicates a remote result of an iteration when its lineage takes much longer to compute than the bytes
 * take to copy. A replica that does not arrive costs nothing but a longer lineage.
 *
 * The result of a step (pinned.c) is never computed again, so it needs nothing, and is not replicated.
 *
 * Changes are settled at the end of a step, because they may drop subtasks.
 * Invariant: n_needs counts the names in needy recipes, and n_users those in recipes that have a subtask. */
#include "core/cost.h"
#include "core/data/state.h"

enum {
    COPIES_PER_CHECKPOINT =
        16, /* run time of a lineage, in times to copy the result, that is worth a replica */
    DEPTH_MAX = 64, /* rounds without a replica, which bounds the recipes that are kept */
};

#define EACH_PARENT(parent, core, recipe)                                                          \
    for (uint32_t at_ = 0; at_ < (recipe)->n_named; at_++)                                         \
        for (pxi_recipe *parent = pxi_recipe_find (core, (recipe)->named[at_].id); parent;         \
             parent = NULL)

static bool is_safe (const pxi_recipe *recipe)
{
    return recipe->attempt && (!recipe->holder || recipe->has_replica);
}

void pxi_lineage_changed (pxi_core *core, pxi_recipe *recipe)
{
    if (pxi_list_holds (&recipe->in_branch) && !pxi_list_holds (&recipe->in_changed))
        pxi_list_add_last (&core->data->changed, &recipe->in_changed);
}

void pxi_lineage_set_needy (pxi_core *core, pxi_recipe *recipe, bool is_needy)
{
    if (recipe->is_needy == is_needy)
        return;
    recipe->is_needy = is_needy;
    EACH_PARENT (parent, core, recipe)
    {
        parent->n_needs += is_needy ? 1 : (uint32_t)-1;
        pxi_lineage_changed (core, parent);
    }
}

/* A new subtask that names a released result shows that the task has kept a copy of the name. */
void pxi_lineage_begin (pxi_core *core, const pxi_subtask *subtask)
{
    EACH_PARENT (parent, core, subtask->recipe)
    {
        parent->n_users++;
        parent->was_named = true;
        if (!subtask->is_redone)
            pxi_lineage_keep (core, parent);
    }
}

void pxi_lineage_end (pxi_core *core, const pxi_subtask *subtask)
{
    EACH_PARENT (parent, core, subtask->recipe)
    {
        parent->n_users--;
        if (parent->is_released)
            pxi_lineage_changed (core, parent);
    }
}

void pxi_lineage_keep (pxi_core *core, pxi_recipe *recipe)
{
    if (!recipe->is_released || recipe->is_closed)
        return;
    recipe->is_released = false;
    pxi_lineage_changed (core, recipe);
}

static void settle (pxi_core *core, pxi_recipe *recipe)
{
    const bool is_wanted = !recipe->is_released || recipe->n_needs;
    pxi_lineage_set_needy (core, recipe,
                           recipe->is_done && !recipe->err && !recipe->is_step && is_wanted &&
                               !is_safe (recipe));
    if (!recipe->is_released || recipe->n_users)
        return;
    if (recipe->is_closed && !recipe->n_needs)
        pxi_recipe_forget (core, recipe);
    else
        pxi_recipe_drop (core, recipe, is_safe (recipe) && recipe->n_needs);
}

void pxi_lineage_settle (pxi_core *core)
{
    for (pxi_recipe *recipe;
         (recipe = PXI_LIST_FIRST (pxi_recipe, in_changed, &core->data->changed));) {
        pxi_list_remove (&recipe->in_changed);
        settle (core, recipe);
    }
}

/* ---- checkpoints ---------------------------------------------------------------------------- */

/* Replicas leave half of the room to the results that this peer computes. */
static bool has_room (const pxi_core *core, const pxi_recipe *recipe)
{
    return pxi_core_has_room (core, recipe->size_bytes + core->config.data_bytes_max / 2);
}

static void replicate (pxi_core *core, pxi_recipe *recipe)
{
    if (!recipe->attempt || is_safe (recipe) || recipe->replica_question ||
        !has_room (core, recipe))
        return;
    recipe->replica_question = pxi_core_new_id (core);
    recipe->lineage_ns = recipe->depth = 0;
    SEND (core, recipe->holder, PXI_DATA,
          .data = {.word = PXI_DATA_READ,
                   .ref = pxi_recipe_data (core, recipe),
                   .read = recipe->replica_question});
    SAY (core, "checkpoint -> the result of s%llu asked from %s", SAY_ID (recipe->taken.subtask),
         pxi_core_name (recipe->holder));
}

bool pxi_lineage_answered (pxi_core *core, const pxi_message *answer)
{
    pxi_recipe *recipe = pxi_recipe_find (core, answer->data.ref.id);
    if (!recipe || !recipe->replica_question || recipe->replica_question != answer->data.read)
        return false;
    recipe->replica_question = 0;
    const bool is_result = answer->blob && answer->data.ref.sum == recipe->sum &&
                           !answer->data.ref.offset && answer->data.ref.size == recipe->size_bytes;
    const bool is_wanted =
        !is_safe (recipe) && !recipe->subtask && (!recipe->is_released || recipe->n_needs);
    const pxi_stayed bytes = {
        .size_bytes = recipe->size_bytes, .sum = recipe->sum, .blob = answer->blob};
    if (is_result && is_wanted && has_room (core, recipe) &&
        pxi_recipe_replicated (core, recipe, &bytes))
        pxi_lineage_changed (core, recipe);
    else
        pxi_core_forget (core, answer->blob);
    return true;
}

/* Return whether the result before the previous round is gone. A pipeline that keeps its stages needs no checkpoint. */
static bool iterates (const pxi_core *core, const pxi_recipe *parent)
{
    const pxi_recipe *older = parent->n_named ? pxi_recipe_find (core, parent->named[0].id) : NULL;
    return parent->iterates || (older ? older->is_released : parent->has_parents);
}

void pxi_lineage_done (pxi_core *core, pxi_recipe *recipe, uint64_t run_ns)
{
    recipe->lineage_ns = recipe->depth = 0;
    EACH_PARENT (parent, core, recipe)
    {
        recipe->has_parents = true;
        recipe->iterates |= iterates (core, parent);
        recipe->lineage_ns =
            pxi_max (recipe->lineage_ns, is_safe (parent) ? 0 : parent->lineage_ns);
        recipe->depth = (uint32_t)pxi_max (recipe->depth, is_safe (parent) ? 0 : parent->depth);
    }
    recipe->lineage_ns += pxi_min (run_ns, UINT64_MAX / 2 - recipe->lineage_ns);
    recipe->depth++;
    pxi_lineage_changed (core, recipe);
    if (recipe->is_step || !recipe->iterates || !recipe->holder || recipe->is_released)
        return;
    const uint64_t rate = pxi_cost_link_rate (recipe->holder->link, core->now_ns);
    const uint64_t copy_ns =
        pxi_cost_move_ns (recipe->size_bytes, rate ? rate : PXI_GUESSED_BYTES_PER_S);
    if (recipe->lineage_ns / COPIES_PER_CHECKPOINT > copy_ns || recipe->depth >= DEPTH_MAX)
        replicate (core, recipe);
}

/* A name that no subtask has used yet is probably kept elsewhere, as by a task that collects results. */
void pxi_lineage_advise (pxi_core *core, const pxi_event *event)
{
    pxi_recipe *recipe = pxi_recipe_find (core, event->data->id);
    if (!recipe || !pxi_same_job (recipe->job->id, event->job))
        return;
    if (event->count == PXI_ADVICE_REPLICATE) {
        replicate (core, recipe);
    } else if (event->count == PXI_ADVICE_RELEASE && recipe->was_named &&
               !recipe->taken.attempt.once) {
        recipe->is_released = true;
        pxi_lineage_changed (core, recipe);
    }
}
