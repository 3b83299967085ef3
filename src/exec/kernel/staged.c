/* A launch over the program's own arrays: a range whose chunks are whole rows of work groups. The indices of its cut
 * are work items, so that measured speeds carry over to launches of other widths. exec/chunks.c decides who gets a
 * chunk, and device/launch.h what its bytes are.
 *
 * Chunks are computed in any order, and some twice. So a buffer that is read while results arrive in its memory is
 * copied first, and all chunks read the copy. */
#include <stdlib.h>
#include <string.h>

#include <peerexec/publish.h>
#include <peerexec/typed.h>

#include "base/digest.h"
#include "base/error.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "exec/branch.h"
#include "exec/data.h"
#include "exec/kernel/kernel.h"
#include "exec/notes.h"
#include "exec/range.h"

enum {
    HALO_PART = 16, /* the halos of a chunk are at most this part of its rows */
    ALIGNMENT = 16,
    INLINE_MAX = 4096, /* bytes of a whole input that is sent in each chunk */
    NAMES_MAX = PX_KERNEL_ARGS_MAX + 1,
};

typedef struct launch_run {
    pxi_range range;      /* first: what chunks.c has of it */
    pxi_kernel_call call; /* whose data may be copies */
    uint64_t row_items, most_items;
    void *copies[PX_KERNEL_ARGS_MAX];
    const px_data *names[NAMES_MAX]; /* the source or NULL, and whole inputs */
    uint32_t n_names;                /* 0 = the inputs are not published yet */
    uint32_t named;                  /* as in pxi_launch_extension */
    _Atomic bool must_stay; /* they could not be published, so the slots here compute all chunks */
    bool has_written;
    uint64_t variant; /* checksum of its source, if it is one */
} launch_run;

static px_err run_here (px_task *task, const void *input, size_t input_size)
{
    const launch_run *run = (const launch_run *)task->item->branch->range;
    uint64_t ends[2];
    memcpy (ends, input, sizeof ends);
    return pxi_kernel_run_in_place (task, &run->call, ends[0] / run->row_items,
                                    ends[1] / run->row_items);
}

/* ---- inputs and results ---------------------------------------------------------------------- */

/* Publish the source and the large whole inputs. False: out of memory or descriptors. */
static bool name_inputs (launch_run *run)
{
    const pxi_kernel_call *call = &run->call;
    uint32_t n = 1;
    bool is_named = true;
    if (call->source) {
        run->names[0] = pxi_published_acquire (
            call->task->fiber->pool, pxi_bytes_data (call->source), pxi_bytes_size (call->source));
        is_named = run->names[0] != NULL;
    }
    for (uint32_t i = 0; i < call->launch.n_args && is_named; i++) {
        const pxi_launch_arg *arg = &call->launch.args[i];
        if (arg->kind != PXI_LAUNCH_WHOLE || arg->size <= INLINE_MAX)
            continue;
        run->names[n] = pxi_published_acquire (call->task->fiber->pool, call->data[i], arg->size);
        run->named |= UINT32_C (1) << i;
        is_named = run->names[n++] != NULL;
    }
    run->n_names = is_named ? n : 0;
    return is_named;
}

static pxi_bytes *make_input (const pxi_range *range, uint64_t begin, uint64_t end,
                              uint32_t *n_names)
{
    launch_run *run = (launch_run *)range->branch->range;
    if (!run->n_names && (run->must_stay || !name_inputs (run))) {
        run->must_stay = true;
        return NULL;
    }
    pxi_launch launch = run->call.launch;
    pxi_launch_layout layout;
    begin /= run->row_items;
    end /= run->row_items;
    *n_names = run->n_names;
    launch.extension.named = run->named;
    pxi_launch_lay_out (&launch, begin, end, &layout);
    pxi_bytes *bytes = pxi_bytes_new (*n_names * sizeof (px_data) + layout.input_size);
    px_data *names = pxi_bytes_data (bytes);
    if (!names)
        return NULL;
    for (uint32_t i = 0; i < *n_names; i++)
        names[i] = run->names[i] ? *run->names[i] : px_data_anchor (0);
    pxi_launch_put_input (&launch, begin, end, run->call.data, names + *n_names);
    return bytes;
}

static bool is_believed (launch_run *run, const pxi_cut_chunk *chunk,
                         const pxi_kernel_result *result, char *why)
{
    const pxi_launch *launch = &run->call.launch;
    const uint64_t each = launch->local[launch->split] * run->row_items;
    const uint64_t middle = chunk->begin + (chunk->end - chunk->begin) / each / 2 * each;
    return !run->call.def->run || !pxi_launch_is_splittable (launch) ||
           !pxi_range_can_compare (&run->range, &chunk->who) ||
           !pxi_range_is_sampled (&run->range, &chunk->who) ||
           pxi_kernel_agrees (&run->call, middle / run->row_items, result, chunk->who.device, why);
}

static uint64_t variant_key (const launch_run *run, pxi_who who)
{
    return pxi_mix64 (run->variant + pxi_mix64 (who.peer) + who.device);
}

/* A device's peer bans whole tasks. A wrong variant is kept from the device only by this job. */
static void bar_variant (const launch_run *run, pxi_who who)
{
    pxi_pool *pool = run->call.task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    if (run->call.is_variant)
        pxi_map_put (&pool->wrong_variants, variant_key (run, who), 1);
    pthread_mutex_unlock (&pool->lock);
}

static px_err take_result (pxi_range *range, const pxi_item *item)
{
    launch_run *run = (launch_run *)range;
    const pxi_kernel_call *call = &run->call;
    char why[PX_WHY_SIZE];
    pxi_cut_chunk chunk;
    if (item->code != PX_OK || item->back || !item->input_bytes) /* the last: done in place */
        return item->code == PX_EINVAL ? PX_EINVAL : PX_OK;
    pxi_chunk_read (call->task->fiber->pool, range, item->index, &chunk);
    if (chunk.state != PXI_CUT_DONE)
        return PX_OK; /* by a device that is not believed any more */
    pxi_kernel_result result = {.bytes = item->result ? pxi_bytes_data (item->result)
                                                      : item->inline_result};
    pxi_launch_lay_out (&call->launch, chunk.begin / run->row_items, chunk.end / run->row_items,
                        &result.layout);
    const uint64_t size = result.layout.result_size;
    if (item->result_size < size || (item->result_size > size && !pxi_item_n_data (item)))
        return px_task_fail_at (
            call->task, "", 0,
            "received a malformed result (%zu bytes) of kernel '%s': please report this as a bug",
            item->result_size, range->def->name);
    pxi_kernel_ran_on (call, chunk.who);
    if (!is_believed (run, &chunk, &result, why)) {
        bar_variant (run, chunk.who);
        pxi_range_tell_wrong (range, &chunk.who, why);
        return PX_OK;
    }
    pxi_kernel_print (call, result.bytes + size, item->result_size - size);
    run->has_written = true;
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        if (pxi_launch_is_written (&call->launch.args[i]))
            pxi_launch_take_output (&call->launch, &result.layout, i, result.bytes,
                                    call->outputs[i]);
    }
    return PX_OK;
}

static uint64_t most_items (const pxi_range *range, const pxi_cmd_take *take)
{
    const launch_run *run = (const launch_run *)range;
    const pxi_map *wrong = &run->call.task->fiber->pool->wrong_variants;
    const bool is_barred =
        take->who.device &&
        (run->call.avoids_devices || pxi_map_get (wrong, variant_key (run, take->who), NULL));
    return is_barred || run->must_stay ? 0 : run->most_items;
}

static bool is_same (const pxi_range *a, const pxi_range *b)
{
    const launch_run *x = (const launch_run *)a, *y = (const launch_run *)b;
    if (x->variant != y->variant ||
        memcmp (&x->call.launch, &y->call.launch, sizeof x->call.launch) != 0)
        return false;
    for (uint32_t i = 0; i < x->call.launch.n_args; i++) {
        uint64_t size = pxi_launch_size (&x->call.launch, i);
        if (x->call.data[i] && size && memcmp (x->call.data[i], y->call.data[i], size) != 0)
            return false;
    }
    return true;
}

static void name (const pxi_range *range, char *text, size_t size)
{
    pxi_format (text, size, "%.31s (kernel)", range->def->name);
}

static px_err copy_changing (launch_run *run)
{
    for (uint32_t i = 0; i < run->call.launch.n_args; i++) {
        const pxi_launch_arg *arg = &run->call.launch.args[i];
        bool changes = arg->kind == PXI_LAUNCH_INOUT
                           ? arg->halo || run->range.def->run
                           : pxi_kernel_find_overlap (&run->call, i, run->call.data[i]) <
                                 run->call.launch.n_args;
        if (!changes || !arg->size)
            continue;
        const uint64_t size = pxi_launch_size (&run->call.launch, i);
        run->copies[i] = malloc (size);
        if (!run->copies[i])
            return PX_ENOMEM;
        run->call.data[i] = memcpy (run->copies[i], run->call.data[i], size);
    }
    return PX_OK;
}

/* ---- sizes of chunks ------------------------------------------------------------------------- */

/* Return whether any chunk with this number of rows of work groups fits the limits of inputs and results. */
static bool fits (const pxi_kernel_call *call, uint64_t n_groups)
{
    const pxi_launch *launch = &call->launch;
    const pxi_executor_config *config = &call->task->fiber->pool->config;
    uint64_t input = sizeof *launch + NAMES_MAX * sizeof (px_data), result = ALIGNMENT;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const pxi_launch_arg *arg = &launch->args[i];
        uint64_t n = arg->per_group ? n_groups : n_groups * launch->local[launch->split];
        uint64_t own = arg->stride && n <= arg->size / arg->stride ? n * arg->stride : arg->size;
        if (call->data[i] && (arg->kind != PXI_LAUNCH_WHOLE || arg->size <= INLINE_MAX))
            input += pxi_launch_planes (launch, i) * pxi_min (own + 2 * arg->halo, arg->size) +
                     ALIGNMENT;
        result += pxi_launch_is_written (arg) ? pxi_launch_planes (launch, i) * own + ALIGNMENT : 0;
    }
    return input <= config->input_size_max && result <= config->result_size_max;
}

static uint64_t most_groups (const launch_run *run, uint64_t n_groups)
{
    uint64_t least = 0, most = n_groups;
    while (least < most) {
        uint64_t middle = most - (most - least) / 2;
        if (fits (&run->call, middle))
            least = middle;
        else
            most = middle - 1;
    }
    return least;
}

/* Return the rows of work groups from which on the halos of a chunk are a small part of its bytes. */
static uint64_t least_groups (const pxi_launch *launch)
{
    uint64_t least = 1;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const pxi_launch_arg *arg = &launch->args[i];
        uint64_t each = arg->per_group ? 1 : launch->local[launch->split];
        uint64_t rows = arg->stride ? 2 * HALO_PART * (arg->halo / arg->stride) : 0;
        least = pxi_max (least, (rows + each - 1) / each);
    }
    return least;
}

/* Return whether the slots here can compute the launch if no chunk can leave. */
static bool may_stay (const pxi_kernel_call *call)
{
    return call->def->run && !call->task->fiber->pool->elsewhere;
}

bool pxi_kernel_exceeds_message (const pxi_kernel_call *call)
{
    return !pxi_launch_is_splittable (&call->launch) && !may_stay (call) && !fits (call, 1);
}

static px_err plan_chunks (launch_run *run, char *why)
{
    const pxi_launch *launch = &run->call.launch;
    uint64_t local = launch->local[launch->split], n_groups = launch->global[launch->split] / local;
    uint64_t each = local * run->row_items, most = most_groups (run, n_groups);
    if (!most && !may_stay (&run->call))
        return pxi_fail (
            PX_ETOOBIG, why,
            "the data of %s exceeds the size limit of a message. For inputs, " PXI_INPUT_RAISED
            "; for outputs, " PXI_RESULT_RAISED,
            pxi_launch_is_splittable (launch) ? "one row of work groups"
                                              : "a launch that is not split");
    uint64_t least = pxi_launch_is_splittable (launch)
                         ? pxi_min (least_groups (launch), pxi_max (most, 1))
                         : n_groups;
    run->most_items = most * each;
    pxi_range_init (&run->range, 0, n_groups * each, least * each);
    run->range.cut.plan.trial_unit = 1;
    return PX_OK;
}

/* ---- the branch ------------------------------------------------------------------------------ */

/* Return whether the launch has a branch number of 0 that nobody chose for it, with which it could only fail. */
static bool must_leave (const launch_run *run)
{
    const pxi_open_branch *branch = run->range.branch;
    return !run->range.def->run && branch->number <= 0 && !branch->fixed &&
           !run->call.task->fiber->pool->config.devices;
}

/* A launch that may stay publishes its inputs only when its first chunk leaves. */
static px_err name_inputs_early (launch_run *run, char *why)
{
    if (may_stay (&run->call) || name_inputs (run))
        return PX_OK;
    if (px_task_cancelled (run->call.task))
        return PX_ECANCELLED;
    return pxi_fail (PX_ENOMEM, why,
                     "cannot copy its source or its whole inputs: out of memory or file "
                     "descriptors. Free some memory, or raise 'ulimit -n'");
}

static px_err run_launch (launch_run *run, char *why)
{
    static const pxi_range_ops ops = {run_here, make_input, most_items, take_result, is_same, name};
    const pxi_kernel_call *call = &run->call;
    pxi_range *range = &run->range;
    run->row_items = pxi_launch_row_items (&call->launch);
    range->def = call->def;
    range->ops = &ops;
    range->is_variant = call->is_variant;
    run->variant = call->is_variant
                       ? pxi_checksum (pxi_bytes_data (call->source), pxi_bytes_size (call->source))
                       : 0;
    PX_TRY (plan_chunks (run, why));
    PX_TRY (copy_changing (run));
    PX_TRY (name_inputs_early (run, why));
    PX_TRY (pxi_range_open (range, call->task, call->point, call->number, NULL, 0));
    if (must_leave (run))
        range->branch->number = 1;
    return pxi_branch_run_range (range->branch, range);
}

px_err pxi_kernel_stage (const pxi_kernel_call *call, bool *has_written)
{
    pxi_pool *pool = call->task->fiber->pool;
    char why[PX_WHY_SIZE] = "";
    launch_run *run = calloc (1, sizeof *run);
    if (!run)
        return PX_ENOMEM;
    run->call = *call;
    if (call->def->run && atomic_load (&pool->has_stale_values))
        pxi_kernel_warn (call->task, call->def,
                         PXI_NOTE_WARNS
                         "a PX_GLOBAL () variable has changed since the first launch, so the C "
                         "version runs only on this host: pass the value as an argument");
    px_err err = run_launch (run, why);
    if (run->range.lacks_device)
        err = pxi_kernel_lacks_device (call, run->range.refusal, run->range.n_cut != 0);
    if (err == PX_OK && !call->def->run)
        atomic_store (&pool->had_device, true);
    if (why[0])
        px_task_fail_at (call->task, "", 0, "kernel '%s': %s", call->def->name, why);
    *has_written = run->has_written || call->def->run;
    pxi_cut_fini (&run->range.cut);
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++)
        free (run->copies[i]);
    for (uint32_t i = 0; i < NAMES_MAX; i++)
        pxi_published_release (call->task->fiber->pool, run->names[i]);
    free (run);
    return err;
}
