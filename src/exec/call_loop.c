/* Calls that a task waits for in a branch: the parts of a loop, and memoized calls (peerexec/call_control.h). */
#include <string.h>

#include "exec/away.h"
#include "exec/branch.h"
#include "exec/call.h"
#include "exec/order.h"
#include "exec/pool.h"
#include "exec/reuse.h"
#include "exec/run.h"

static px_err run_unpacked (px_task *task, const void *input, size_t input_size)
{
    if (task->item->is_local && task->item->packed)
        return pxi_call_rerun (task);
    return task->item->branch->calls->typed (task, input, NULL);
}

/* An input with pointers is no name by which a standby host could find the result. */
void pxi_call_dedicate (pxi_open_branch *branch, const px_typed_task *typed, uint32_t index)
{
    branch->calls = typed;
    branch->function = typed->function;
    branch->function_index = index;
    branch->call = run_unpacked;
    branch->keeps = false;
    branch->point = NULL;
    branch->number = pxi_away_number_of_task (branch->task->fiber->pool, typed, &branch->rises);
}

typedef struct running_loop {
    pxi_order order;
    const px_call_def *def;
    uint64_t n_taken;
} running_loop;

static const void *input_at (const px_call_loop *loop, uint64_t index)
{
    return (const char *)loop->inputs + index * loop->typed->input_size;
}

static void write_input (const void *context, uint64_t index, void *input)
{
    const px_call_loop *loop = context;
    memcpy (input, input_at (loop, index), loop->typed->input_size);
}

static px_err take_parts (void *context, uint64_t index, const px_outcome *outcome)
{
    running_loop *running = context;
    const px_call_loop *loop = running->order.loop;
    if (outcome->bytes_size)
        running->def->unpack (input_at (loop, index), outcome->bytes, outcome->bytes_size);
    while (running->n_taken < running->order.n_consumed) {
        if (running->order.states[running->n_taken] == PXI_PART_FAILED)
            return PX_EFAILED;
        PX_TRY (loop->take (loop->context, running->n_taken++));
    }
    return PX_OK;
}

static px_err run_parts (px_branch branch, const px_call_loop *loop)
{
    px_err err = PX_OK;
    loop->watch (loop->context, &branch);
    pxi_branch_expect (branch, loop->n, false);
    for (size_t i = 0; i < loop->n && err == PX_OK; i++)
        err = px_branch_add (branch, loop->typed->function, input_at (loop, i),
                             loop->typed->input_size);
    if (err != PX_OK)
        px_branch_cancel (branch);
    pxi_branch_offer (branch);
    const px_err joined = px_branch_join (branch);
    loop->watch (loop->context, NULL);
    return err != PX_OK ? err : joined;
}

px_err px_call_loop_run (px_task *task, const px_call_loop *loop)
{
    const pxi_pool *pool = task->fiber->pool;
    const int64_t index = pxi_pool_task_index (pool, loop->typed->function);
    if (index < 0)
        return PX_ENOTASK;
    running_loop running = {
        .order = {.n = loop->n, .write_input = write_input, .context = loop, .loop = loop},
        .def = pool->config.module->call_of[index]};
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    options.react = take_parts;
    options.react_context = &running;
    PX_TRY (px_branch_open (task, "", &options, &branch));
    pxi_open_branch *open = pxi_branch_look_up (branch);
    pxi_call_dedicate (open, loop->typed, (uint32_t)index);
    const px_err err = pxi_order_init (&running.order, open) ? run_parts (branch, loop) : PX_ENOMEM;
    px_branch_close (branch);
    pxi_order_fini (&running.order);
    return err != PX_OK && px_task_cancelled (task) ? PX_ECANCELLED : err;
}

void px_call_loop_cancel (px_branch branch)
{
    pxi_open_branch *open = pxi_branch_look_up (branch);
    if (open && !atomic_exchange (&open->cancelled, true))
        pxi_run_cancelled (open->task->fiber->pool, open->task->fiber->run);
}

px_err px_call_memoize (px_task *task, const px_typed_task *typed, const void *input,
                        const void *key, size_t key_size, px_reaction_fn *react, void *context)
{
    const int64_t index = pxi_pool_task_index (task->fiber->pool, typed->function);
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    if (index < 0 || !task->fiber->pool->config.module->reuse_of[index])
        return PX_ENOTASK;
    options.react = react;
    options.react_context = context;
    PX_TRY (px_branch_open (task, "", &options, &branch));
    pxi_open_branch *open = pxi_branch_look_up (branch);
    pxi_call_dedicate (open, typed, (uint32_t)index);
    if (px_granted ().cpus)
        open->number = 0; /* the call is the work for which the resources were reserved */
    open->memoizes = true;
    open->reuses = pxi_reuse_name_task (open);
    open->task_name = pxi_reuse_name (&open->task_name, key, key_size);
    atomic_store (&task->fiber->run->has_calls, true);
    px_err err = px_branch_add (branch, typed->function, input, typed->input_size);
    if (err == PX_OK)
        err = px_branch_join (branch);
    px_branch_close (branch);
    return err;
}
