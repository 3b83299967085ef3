/* Chunks of a PX_RANGE_TASK () on a device. Their parts are laid into a slot, and their shared inputs are kept. The
 * output of the kernel becomes a result as C would have made it, except for partials, of which there is one per work
 * item. */
#include <string.h>

#include <peerexec/typed.h>

#include "agent/device/runs.h"
#include "agent/state.h"
#include "base/error.h"
#include "device/range.h"

/* The parts of a chunk, and where they lie in a slot: each at a multiple of what any device maps without a copy. */
typedef struct device_chunk {
    const px_range_def *def;
    pxi_range_view common, in, out;
    const char *common_bytes, *in_bytes;
    uint64_t n_items; /* work items */
    uint64_t offsets[PX_ARGS_MAX], size;
    uint64_t n; /* indices */
} device_chunk;

static bool part_of (const device_chunk *chunk, uint32_t arg, uint64_t *size)
{
    const px_arg *def = &chunk->def->args[arg];
    bool out = pxi_range_arg_is_out (def);
    *size = out ? chunk->out.sizes[arg] : chunk->in.sizes[arg];
    return out || def->kind == PX_ARG_IN;
}

static void place_parts (device_chunk *chunk)
{
    uint64_t size;
    for (uint32_t i = 0; i < chunk->def->n_args; i++) {
        if (!part_of (chunk, i, &size))
            continue;
        chunk->offsets[i] = chunk->size;
        chunk->size += pxi_device_aligned (size);
    }
}

/* Check a chunk, which another peer or its program has made. */
static px_err parse (const pxi_agent *agent, const pxi_agent_run *run, device_chunk *chunk,
                     char *why)
{
    const pxi_bytes *input = pxi_blobs_get (&agent->blobs, run->attempt.blob).second;
    const pxi_bytes *common = pxi_blobs_get (&agent->blobs, run->attempt.shared_blob).second;
    memset (chunk, 0, sizeof *chunk);
    chunk->def = run->module->range_of[run->attempt.task];
    chunk->in_bytes = pxi_bytes_data (input);
    chunk->common_bytes = pxi_bytes_data (common);
    if (!pxi_range_common_parse (chunk->def, chunk->common_bytes, pxi_bytes_size (common),
                                 &chunk->common, why) ||
        !pxi_range_input_parse (chunk->def, chunk->in_bytes, pxi_bytes_size (input), &chunk->in,
                                why))
        return PX_EFAILED;
    chunk->n = chunk->in.end - chunk->in.begin;
    chunk->n_items = pxi_range_items (chunk->def, chunk->n);
    if (!chunk->n_items)
        return pxi_fail (PX_EFAILED, why,
                         "a chunk of the loop has no work items, so its kernel cannot be started");
    if (!pxi_range_result_layout (chunk->def, chunk->in.begin, chunk->in.end, chunk->n_items,
                                  &chunk->out) ||
        chunk->out.size > agent->config.result_size_max)
        return pxi_fail (
            PX_ETOOBIG, why, "the kernel's results, one for each of %llu work items, %s",
            (unsigned long long)chunk->n_items,
            "exceed the size limit of a message: raise the number of indices per work item");
    place_parts (chunk);
    return PX_OK;
}

static void add_value (pxi_device_arg *arg, const void *value, uint32_t size)
{
    *arg = (pxi_device_arg){.kind = PXI_DEVICE_ARG_VALUE, .value_size = size};
    memcpy (arg->value, value, size);
}

static px_err add_arg (const pxi_agent_run *run, const device_chunk *chunk, uint32_t index,
                       uint64_t now_ns, pxi_device_arg *arg)
{
    const px_arg *def = &chunk->def->args[index];
    switch (def->kind) {
    case PX_ARG_SHARED:
        return pxi_device_add_kept (
            run, run->attempt.shared, chunk->common_bytes,
            (pxi_span){chunk->common.offsets[index], chunk->common.sizes[index]}, now_ns, arg);
    case PX_ARG_VALUE:
        add_value (arg, chunk->common_bytes + chunk->common.offsets[index], def->element_size);
        return PX_OK;
    case PX_ARG_BEGIN:
        add_value (arg, &chunk->in.begin, sizeof chunk->in.begin);
        return PX_OK;
    case PX_ARG_COUNT:
        add_value (arg, &chunk->n, sizeof chunk->n);
        return PX_OK;
    default:
        *arg = (pxi_device_arg){.kind =
                                    def->kind == PX_ARG_IN ? PXI_DEVICE_ARG_IN : PXI_DEVICE_ARG_OUT,
                                .offset = chunk->offsets[index]};
        part_of (chunk, index, &arg->size);
        return PX_OK;
    }
}

static px_err prepare (pxi_agent *agent, pxi_agent_run *run, uint64_t now_ns,
                       pxi_device_run_spec *spec, char *why)
{
    device_chunk chunk;
    PX_TRY (parse (agent, run, &chunk, why));
    PX_TRY (pxi_device_run_slot (run, chunk.size, why));
    run->n_items = chunk.n;
    spec->n_items = chunk.n_items;
    spec->n_args = chunk.def->n_args;
    for (uint32_t i = 0; i < spec->n_args; i++) {
        PX_TRY (add_arg (run, &chunk, i, now_ns, &spec->args[i]));
        if (chunk.in.sizes[i])
            memcpy ((char *)run->slot_data + chunk.offsets[i], chunk.in_bytes + chunk.in.offsets[i],
                    chunk.in.sizes[i]);
    }
    return pxi_device_run_program (run, NULL, NULL, spec, why);
}

/* Return the result, with zeros between its parts; NULL = out of memory. */
static pxi_bytes *take_result (const device_chunk *chunk, const char *slot)
{
    pxi_bytes *result = pxi_bytes_new (chunk->out.size);
    if (!result)
        return NULL;
    char *to = pxi_bytes_data (result);
    uint64_t at = 2 * sizeof (uint64_t);
    pxi_range_put_head (&chunk->out, to);
    for (uint32_t i = 0; i < chunk->def->n_args; i++) {
        if (!pxi_range_arg_is_out (&chunk->def->args[i]))
            continue;
        memset (to + at, 0, chunk->out.offsets[i] - at);
        at = chunk->out.offsets[i] + chunk->out.sizes[i];
        memcpy (to + chunk->out.offsets[i], slot + chunk->offsets[i], chunk->out.sizes[i]);
    }
    return result;
}

static pxi_bytes *result_of (pxi_agent *agent, pxi_agent_run *run,
                             const pxi_device_completion *completion)
{
    device_chunk chunk;
    return !run->stopped && parse (agent, run, &chunk, NULL) == PX_OK
               ? take_result (&chunk, run->slot_data)
               : NULL;
}

const pxi_device_run_ops pxi_device_range_ops = {NULL, prepare, result_of};
