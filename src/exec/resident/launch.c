/* A launch on the devices, with one step for each. The step writes the halos that its chunk lacks, runs the kernel, and
 * exports the edges of its own rows that other devices have read the last time. So an iteration takes one round
 * trip. */
#include <stdlib.h>
#include <string.h>

#include "exec/away.h"
#include "exec/resident/state.h"

enum { LONGEST_PART = 64 }; /* by which a buffer's longest_ns fades with each launch */

typedef struct chunk {
    uint32_t device;
    pxi_span rows;
    pxi_moves writes, reads;
    pxi_region own[PX_KERNEL_ARGS_MAX], edges[PX_KERNEL_ARGS_MAX][2]; /* of outputs */
    pxi_sent *step;
} chunk;

static bool is_output (const pxi_kernel_call *call, uint32_t index)
{
    return call->buffers[index] && pxi_launch_is_written (&call->launch.args[index]);
}

static void learn_halos (const pxi_kernel_call *call)
{
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        const pxi_launch_arg *arg = &call->launch.args[i];
        pxi_buffer *buffer = call->buffers[i];
        if (buffer)
            buffer->next_halo = pxi_max (buffer->next_halo, arg->stride ? arg->halo : arg->size);
    }
}

static px_err list_edges (chunk *one, pxi_buffer *buffer, uint32_t index)
{
    const pxi_region own = one->own[index];
    const uint64_t halo = pxi_max (buffer->halo, buffer->next_halo);
    const bool is_all = 2 * halo >= own.size;
    if (one->reads.n + 2 * own.n > PXI_STEP_COPIES_MAX ||
        one->reads.size + own.n * pxi_min (2 * halo, own.size) > PXI_STEP_BYTES_MAX)
        return PX_OK;
    one->edges[index][0] = (pxi_region){own.at, is_all ? own.size : halo, own.pitch, own.n};
    one->edges[index][1] =
        (pxi_region){own.at + own.size - halo, is_all ? 0 : halo, own.pitch, own.n};
    for (uint64_t i = 0; i < 2 * own.n; i++) {
        const pxi_region *edge = &one->edges[index][i / own.n];
        if (!pxi_moves_add (&one->reads,
                            (pxi_move){.buffer = buffer,
                                       .span = {edge->at + i % own.n * own.pitch, edge->size}}))
            return PX_ENOMEM;
    }
    return PX_OK;
}

static px_err plan_chunk (const pxi_resident_launch *launch, uint32_t part, chunk *one,
                          pxi_moves *ahead)
{
    const pxi_kernel_call *call = launch->call;
    pxi_region regions[PXI_WINDOW_REGIONS];
    pxi_launch_layout layout;
    one->device = launch->split.devices[part];
    one->rows = pxi_resident_rows (launch, &launch->split, part);
    pxi_launch_lay_out (&call->launch, one->rows.at, one->rows.at + one->rows.size, &layout);
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        if (!is_output (call, i))
            continue;
        pxi_moves_window (&call->launch, &layout, i, regions);
        one->own[i] = regions[0];
        if (launch->split.n > 1)
            PX_TRY (list_edges (one, call->buffers[i], i));
    }
    return pxi_moves_list (launch, one->device, one->rows, ahead, &one->writes);
}

/* Record that the chunks have written an argument. `offsets` has the place of the next edge in each result. */
static px_err record_output (const pxi_resident_launch *launch, const chunk *chunks, uint32_t index,
                             uint64_t *offsets)
{
    pxi_buffer *buffer = launch->call->buffers[index];
    pxi_buffer_drop_exports (buffer);
    buffer->halo = buffer->next_halo;
    buffer->next_halo = 0;
    buffer->exports = calloc (2 * (size_t)launch->split.n, sizeof *buffer->exports);
    for (uint32_t part = 0; part < launch->split.n; part++) {
        const chunk *one = &chunks[part];
        if (!buffer->exports ||
            !pxi_extents_change (&buffer->extents, one->own[index], PXI_WRITTEN, one->device, 0))
            return PX_ENOMEM;
        for (uint32_t i = 0; i < 2 && one->edges[index][i].size; i++) {
            buffer->exports[buffer->n_exports++] =
                (pxi_export){one->edges[index][i], offsets[part], one->step};
            offsets[part] += one->edges[index][i].size * one->edges[index][i].n;
            one->step->n_references++;
        }
    }
    return PX_OK;
}

/* A kernel is charged its share of all transfers since its last launch, unless rows have moved in that time. */
static void record_times (const pxi_resident_launch *launch, const chunk *chunks, uint64_t took_ns)
{
    pxi_resident *all = launch->all;
    pxi_resident_kernel *kernel = launch->kernel;
    uint64_t slowest_ns = 1;
    kernel->n_launches++;
    kernel->balance.spent_ns += took_ns;
    for (const chunk *one = chunks; one < chunks + launch->split.n; one++) {
        pxi_timings *timings = &kernel->balance.timings[one->device];
        struct pxi_use *use = &kernel->uses[one->device];
        if (!timings->n_chunks)
            pxi_timings_init (timings, all->devices[one->device].units);
        if (one->step->run_ns)
            pxi_timings_add (timings, one->rows.size * pxi_launch_row_items (&launch->call->launch),
                             one->step->run_ns, false);
        *use = (struct pxi_use){use->n_chunks + 1, use->n_trials, kernel->n_launches,
                                kernel->balance.spent_ns};
        slowest_ns = pxi_max (slowest_ns, one->step->run_ns
                                              ? one->step->run_ns + all->devices[one->device].lag_ns
                                              : took_ns);
    }
    all->kernels_ns += slowest_ns;
    all->transfers_ns += pxi_above (took_ns, slowest_ns);
    const double share = (double)slowest_ns / (double)(all->kernels_ns - kernel->kernels_ns);
    if (kernel->n_launches > 1 && kernel->n_moves == all->n_moves)
        pxi_balance_add_overhead (
            &kernel->balance, &launch->look, &launch->split,
            (uint64_t)(share * (double)(all->transfers_ns - kernel->transfers_ns)));
    kernel->kernels_ns = all->kernels_ns;
    kernel->transfers_ns = all->transfers_ns;
    kernel->n_moves = all->n_moves;
    const uint64_t usual_ns = pxi_balance_ns (&kernel->balance, &launch->look, &launch->split);
    for (uint32_t i = 0;
         i < launch->call->launch.n_args && usual_ns != UINT64_MAX && launch->look.n_groups > 1;
         i++) {
        pxi_buffer *buffer = launch->call->buffers[i];
        if (!buffer || !launch->call->launch.args[i].stride)
            continue;
        buffer->longest_ns -= buffer->longest_ns / LONGEST_PART;
        if (buffer->longest == kernel->key || usual_ns > buffer->longest_ns) {
            buffer->longest = kernel->key;
            buffer->longest_ns = usual_ns;
        }
    }
}

static px_err run_chunks (const pxi_resident_launch *launch, chunk *chunks)
{
    pxi_resident *all = launch->all;
    const uint64_t began_ns = pxi_clock_ns ();
    uint64_t offsets[PXI_BALANCE_DEVICES] = {0};
    pxi_moves ahead = {0};
    px_err err = PX_OK;
    learn_halos (launch->call);
    for (uint32_t i = 0; i < launch->split.n && err == PX_OK; i++)
        err = plan_chunk (launch, i, &chunks[i], &ahead);
    PX_TRY (pxi_moves_run (all, &ahead, err));
    for (uint32_t i = launch->split.n; i-- > 0;) {
        chunk *one = &chunks[i];
        const pxi_step_spec spec = {.kind = PXI_STEP_WORK,
                                    .device = one->device,
                                    .writes = one->writes.all,
                                    .n_writes = one->writes.n,
                                    .reads = one->reads.all,
                                    .n_reads = one->reads.n,
                                    .stays = one->reads.n != 0,
                                    .launch = launch,
                                    .rows = one->rows};
        PX_TRY (pxi_sent_begin (all, &spec, &one->step));
    }
    /* One lost host fails the steps of its neighbours, too, so all outcomes are needed to find it. */
    for (uint32_t i = 0; i < launch->split.n && (err == PX_OK || err == PX_EAGAIN); i++) {
        const px_err one = pxi_sent_wait (all, chunks[i].step, launch->kernel);
        err = one == PX_OK ? err : one;
    }
    for (uint32_t i = 0; i < launch->call->launch.n_args && err == PX_OK; i++)
        err = is_output (launch->call, i) ? record_output (launch, chunks, i, offsets) : PX_OK;
    if (err == PX_OK)
        record_times (launch, chunks, pxi_clock_ns () - began_ns);
    return err;
}

/* The rows of a device that has refused its chunk are intact, but the chunk's writes may be missing. */
static void conclude (const pxi_resident_launch *launch, const chunk *one, px_err err)
{
    const pxi_kernel_call *call = launch->call;
    if (err == PX_OK && !call->is_quiet) {
        launch->all->devices[one->device].full_since_ns = 0;
        launch->all->devices[one->device].has_served = true;
        launch->kernel->crashed &= ~PXI_BIT (one->device);
    }
    launch->all->is_broken |= err != PX_OK && !(one->step && one->step->is_refused);
    for (uint32_t i = 0; i < call->launch.n_args && err != PX_OK; i++) {
        if (call->buffers[i])
            pxi_extents_forget_copies (&call->buffers[i]->extents, one->device);
    }
}

/* Print the text of all chunks or of none, since a launch is repeated if a text is lost. Then count the launch for its
 * branch point. */
static px_err report (const pxi_resident_launch *launch, const chunk *chunks)
{
    const pxi_kernel_call *call = launch->call;
    const chunk *end = chunks + launch->split.n;
    for (const chunk *one = chunks; one < end; one++)
        PX_TRY (pxi_sent_fetch_text (one->step));
    for (const chunk *one = chunks; one < end; one++)
        pxi_sent_print (one->step, call);
    pxi_away_count (
        call->task, call->point, call->number,
        (uint64_t)__builtin_popcountll (pxi_split_devices (&launch->split) & launch->look.remote));
    return PX_OK;
}

static px_err run_split (const pxi_resident_launch *launch)
{
    pxi_c_check *comparison = NULL;
    PX_TRY (pxi_moves_open (launch, pxi_split_devices (&launch->split)));
    chunk *chunks = calloc (launch->split.n, sizeof *chunks);
    if (!chunks)
        return PX_ENOMEM;
    px_err err = pxi_c_check_begin (launch, &comparison);
    err = pxi_c_check_end (launch, comparison, err == PX_OK ? run_chunks (launch, chunks) : err);
    if (err == PX_OK && !launch->call->is_quiet)
        err = report (launch, chunks);
    if (err == PX_OK)
        pxi_queue_batch_learn (launch, chunks->step);
    for (chunk *one = chunks; one < chunks + launch->split.n; one++) {
        pxi_kernel_ran_on (launch->call, launch->all->devices[one->device].who);
        conclude (launch, one, err);
        pxi_sent_release (&one->step);
        free (one->writes.all);
        free (one->reads.all);
    }
    free (chunks);
    return err;
}

/* The next launch may have other arguments, so it asks the devices again. */
static px_err lack_device (const pxi_resident_launch *launch)
{
    pxi_resident_kernel *kernel = launch->kernel;
    if (launch->call->def->run || !kernel->refused)
        return PX_EEND;
    kernel->refused = 0;
    return pxi_kernel_lacks_device (launch->call, kernel->refusal, false);
}

px_err pxi_resident_run (pxi_resident *all, const pxi_kernel_call *call)
{
    const pxi_launch *range = &call->launch;
    pxi_resident_launch launch = {
        .all = all, .call = call, .kernel = pxi_resident_kernel_of (all, call)};
    all->def = call->def;
    all->began_ns = all->began_ns ? all->began_ns : pxi_clock_ns ();
    launch.group_rows =
        (pxi_launch_is_splittable (range) ? range->local : range->global)[range->split];
    launch.look.n_groups = range->global[range->split] / launch.group_rows;
    launch.look.group_items = launch.group_rows * pxi_launch_row_items (range);
    if (launch.kernel && call->source)
        launch.source = pxi_published_acquire (
            all->task->fiber->pool, pxi_bytes_data (call->source), pxi_bytes_size (call->source));
    if (!launch.kernel || (call->source && !launch.source))
        return px_task_cancelled (all->task) ? PX_ECANCELLED : PX_ENOMEM;
    px_err err = pxi_resident_place (&launch);
    if (err == PX_OK)
        err = launch.split.n ? run_split (&launch) : lack_device (&launch);
    if (err == PX_OK)
        atomic_store (&all->task->fiber->pool->had_device, true);
    else if (err != PX_EAGAIN) /* its trials share its mistake, and must not fail a later launch */
        pxi_resident_ignore_trials (all, launch.kernel);
    pxi_published_release (all->task->fiber->pool, launch.source);
    return err;
}
