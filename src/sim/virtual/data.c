/* Subtasks with resident data or resources, and tasks that read data. */
#include <stdlib.h>
#include <string.h>

#include "sim/virtual/state.h"

static void add_name (pxi_virtual *executor, vsubtask *subtask, px_data data, uint64_t offset,
                      uint64_t size)
{
    pxi_names *names = executor->config.names;
    if (!data.id)
        return;
    if (names->n == names->capacity) {
        names->capacity = 2 * names->capacity + 64;
        names->all = realloc (names->all, names->capacity * sizeof *names->all);
        PXI_ASSERT (names->all);
    }
    if (!subtask->n_named++)
        subtask->first_named = names->n;
    names->all[names->n++] = px_data_part (data, offset, size);
}

static void add_drawn (pxi_virtual *executor, vsubtask *subtask, px_data data, pxi_prng *prng)
{
    uint64_t offset = pxi_prng_below (prng, 2) ? 0 : pxi_prng_below (prng, data.size + 1);
    uint64_t left = data.size - offset;
    add_name (executor, subtask, data, offset,
              pxi_prng_below (prng, 2) ? left : pxi_prng_below (prng, left + 1));
}

/* Give a subtask data of the earlier branches of its task, or some of those that the task was given. */
static void name_data (pxi_virtual *executor, vsubtask *subtask)
{
    const struct frame *owner = subtask->branch->owner;
    uint32_t n = owner->shape.n_children, n_made = owner->made_data ? owner->round * n : 0;
    uint32_t n_named = executor->config.tree->n_named;
    pxi_prng prng;
    pxi_prng_init (&prng, owner->node.state + pxi_virtual_index_of (subtask));
    if (owner->node.n_named && !n_named && pxi_prng_below (&prng, 2))
        add_drawn (executor, subtask, executor->config.names->all[owner->node.first_named], &prng);
    if (!n_made)
        return;
    const px_data *before = &owner->made_data[n_made - n];
    const uint32_t oldest = executor->config.tree->rounds == PXI_ROUNDS_CLOSED ? n_made - n : 0;
    if (n_named == 1)
        add_name (executor, subtask, before[subtask->index], 0, before[subtask->index].size);
    for (uint32_t i = 0; n_named > 1 && i < n; i++)
        add_name (executor, subtask, before[i], before[i].size / n * subtask->index,
                  before[i].size / n);
    for (uint64_t i = n_named ? 0 : pxi_prng_between (&prng, 1, NAMED_MAX); i > 0; i--)
        add_drawn (executor, subtask,
                   owner->made_data[oldest + pxi_prng_below (&prng, n_made - oldest)], &prng);
}

bool pxi_virtual_waits_in_core (const pxi_virtual *executor, const vsubtask *subtask)
{
    return subtask->branch->stays || subtask->n_named ||
           (executor->config.tree->sized_ppm && pxi_virtual_node_of (executor, subtask).is_sized);
}

void pxi_virtual_hand_to_core (pxi_virtual *executor, vsubtask *subtask)
{
    pxi_taken *taken = pxi_sim_zeroed (1, sizeof *taken);
    px_data *named = pxi_sim_zeroed (subtask->n_named + 1, sizeof *named);
    if (subtask->n_named)
        memcpy (named, &executor->config.names->all[subtask->first_named],
                subtask->n_named * sizeof *named);
    pxi_list_remove (&subtask->in_waiting);
    pxi_virtual_hand_over (executor, subtask, taken);
    taken->adopts = !pxi_virtual_waits_in_core (executor, subtask);
    pxi_virtual_notice (executor,
                        (pxi_event){.kind = PXI_EV_HANDED, .taken = taken, .data = named});
}

uint32_t pxi_virtual_hand_data (pxi_virtual *executor, vbranch *branch)
{
    struct frame *owner = branch->owner;
    const pxi_shape *shape = &owner->shape;
    uint32_t n = 0;
    if (!executor->config.names ||
        !(executor->config.tree->data_ppm || executor->config.tree->sized_ppm))
        return 0;
    branch->stays = shape->stays && owner->round + 1 < shape->n_rounds;
    if (branch->stays && !owner->made_data)
        owner->made_data =
            pxi_sim_zeroed (shape->n_rounds * shape->n_children, sizeof *owner->made_data);
    for (uint32_t i = 0; i < branch->n_subtasks; i++) {
        vsubtask *subtask = &branch->subtasks[i];
        name_data (executor, subtask);
        if (subtask->state == ASKING || !pxi_virtual_waits_in_core (executor, subtask))
            continue;
        pxi_virtual_hand_to_core (executor, subtask);
        n++;
    }
    return n;
}

static uint64_t token_of (const struct frame *frame)
{
    return frame->run->id * READS_MAX + frame->n_read;
}

static const px_data *next_named (const pxi_virtual *executor, const struct frame *frame)
{
    return &executor->config.names->all[frame->node.first_named + frame->n_read];
}

void pxi_virtual_tell_read (pxi_virtual *executor, struct frame *frame, bool reads)
{
    frame->reads = reads;
    if (executor->silent)
        return;
    px_data *data = pxi_sim_zeroed (1, sizeof *data);
    *data = *next_named (executor, frame);
    pxi_virtual_notice (executor, (pxi_event){.kind = PXI_EV_READ,
                                              .run = frame->run->id,
                                              .token = token_of (frame),
                                              .data = data,
                                              .flag = !reads});
}

void pxi_virtual_close_staying (pxi_virtual *executor, struct frame *frame)
{
    for (vbranch *branch; (branch = frame->staying);) {
        frame->staying = branch->earlier;
        pxi_virtual_branch_free (executor, branch);
    }
}

void pxi_virtual_replace_round (pxi_virtual *executor, struct frame *frame)
{
    const pxi_rounds rounds = executor->config.tree->rounds;
    const uint32_t n = frame->shape.n_children;
    vbranch *before = frame->staying->earlier;
    if (before && rounds == PXI_ROUNDS_CLOSED) {
        frame->staying->earlier = NULL;
        pxi_virtual_branch_free (executor, before);
    }
    for (uint32_t i = 0; before && rounds == PXI_ROUNDS_RELEASED && i < n; i++) {
        px_data *data = pxi_sim_zeroed (1, sizeof *data);
        *data = frame->made_data[(frame->round - 1) * n + i];
        pxi_virtual_notice (
            executor,
            (pxi_event){.kind = PXI_EV_ADVICE, .count = PXI_ADVICE_RELEASE, .data = data});
    }
}

static void check_mixed (pxi_virtual *executor, const px_data *named, const pxi_action *read,
                         const pxi_payload *bytes)
{
    const px_data *got = &read->data;
    bool is_whole = named->size == named->result_size && got->size == got->result_size;
    if (bytes->hash != got->sum || bytes->offset != named->offset || got->id != named->id ||
        (!is_whole && (got->sum != named->sum || got->size != named->size)))
        BROKEN (executor, "mixed: a task gets other bytes than it has asked for");
}

void pxi_virtual_data (pxi_virtual *executor, const pxi_action *read, const pxi_payload *bytes)
{
    const vrun *run = pxi_virtual_run_find (executor, read->token / READS_MAX);
    struct frame *frame = run ? run->root : NULL;
    if (!frame || !frame->reads || token_of (frame) != read->token)
        return; /* it was stopped, and the core has not heard yet that it reads no more */
    bool has_slot = frame->executing;
    if (has_slot)
        pxi_virtual_burst_over (executor, frame);
    frame->reads = read->flag;
    if (bytes) {
        check_mixed (executor, next_named (executor, frame), read, bytes);
        frame->made.unsure |= read->data.sum != next_named (executor, frame)->sum;
        frame->n_read++;
        if (has_slot)
            pxi_virtual_execute (executor, frame);
        else
            pxi_list_add_last (&executor->ready, &frame->in_ready);
    } else if (!read->flag) {
        frame->shape.fails = frame->made.lost = frame->made.unsure = true;
        pxi_virtual_task_finished (executor, frame);
    }
    pxi_virtual_settle (executor, true);
}
