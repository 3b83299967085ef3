/* The parts of a request to a device that chunks and steps have in common. */
#include <string.h>

#include <peerexec/typed.h>

#include "agent/device/runs.h"
#include "agent/state.h"
#include "base/error.h"
#include "base/number.h"
#include "device/prelude.h"

pxi_device_input pxi_device_input_of (const pxi_agent *agent, const pxi_agent_run *run)
{
    const pxi_bytes *input = pxi_blobs_get (&agent->blobs, run->attempt.blob).second;
    const size_t names = run->attempt.n_data * sizeof (px_data);
    return input ? (pxi_device_input){(const char *)pxi_bytes_data (input) + names,
                                      pxi_bytes_size (input) - names}
                 : (pxi_device_input){0};
}

uint64_t pxi_device_aligned (uint64_t size)
{
    return pxi_ceil (size, PXI_DEVICE_ALIGNMENT) * PXI_DEVICE_ALIGNMENT;
}

px_err pxi_device_run_slot (pxi_agent_run *run, size_t size, char *why)
{
    pxi_device_client *client = run->device->client;
    const px_err err = pxi_device_slot (client, size, &run->slot, &run->slot_data);
    return err == PX_OK
               ? PX_OK
               : pxi_fail (err, why, "%s",
                           pxi_device_is_usable (run->device) ? px_err_text (err)
                                                              : pxi_device_reason (client));
}

px_err pxi_device_run_parts (pxi_agent_run *run, uint64_t input_size, uint64_t result_size,
                             pxi_device_run_spec *spec, char *why)
{
    run->result_at = pxi_device_aligned (input_size);
    run->result_size = result_size;
    spec->n_args = 2;
    spec->args[0] = (pxi_device_arg){.kind = PXI_DEVICE_ARG_IN, .size = input_size};
    spec->args[1] =
        (pxi_device_arg){.kind = PXI_DEVICE_ARG_OUT, .offset = run->result_at, .size = result_size};
    return pxi_device_run_slot (run, run->result_at + pxi_device_aligned (result_size), why);
}

/* A source without its headers takes those that were shipped with the program. */
px_err pxi_device_run_program (pxi_agent_run *run, const pxi_launch *launch,
                               const pxi_bytes *packed, pxi_device_run_spec *spec, char *why)
{
    const px_range_def *def = run->module->range_of[run->attempt.task];
    char prelude[PXI_PRELUDE_SIZE] = "";
    pxi_source source = pxi_source_of (def);
    pxi_bytes *shipped = NULL;
    if (!packed && source.flags && run->module->has_new_sources)
        pxi_source_find (run->module, def, &shipped, NULL);
    else if (!packed && source.flags)
        shipped = pxi_source_shipped (run->module, def->name);
    px_err err = !(packed || shipped) || pxi_source_parse (packed ? packed : shipped, &source)
                     ? PX_OK
                     : PX_EMALFORMED;
    run->has_own_source = packed != NULL;
    if (err == PX_OK && launch) {
        pxi_prelude_write (launch, &source, prelude);
        spec->limit_ns = launch->limit_s ? launch->limit_s * PXI_SECOND : spec->limit_ns;
        run->n_items = spec->n_items =
            (launch->end - launch->begin) * pxi_launch_row_items (launch);
    }
    const uint64_t scope = source.flags & PXI_SOURCE_IS_COMPUTED ? spec->job : run->module->key;
    const pxi_device_program_spec program = {.source = source.text,
                                             .source_size = source.size,
                                             .kernel = source.kernel,
                                             .options = source.options,
                                             .file = source.file,
                                             .line = def->line,
                                             .prelude = prelude,
                                             .scope =
                                                 source.flags & PXI_SOURCE_IS_OPEN ? scope | 1 : 0};
    err = err == PX_OK ? pxi_device_program (run->device->client, &program, &spec->program) : err;
    pxi_bytes_release (shipped);
    return err == PX_OK
               ? PX_OK
               : pxi_fail (err, why, "the kernel cannot be started: %s", px_err_text (err));
}

pxi_bytes *pxi_device_run_result (const pxi_agent *agent, const pxi_agent_run *run,
                                  const pxi_device_completion *completion)
{
    static const char cut[] = "\n[peerexec: the kernel has printed more, which is left out]\n";
    const uint64_t room = pxi_min (pxi_above (agent->config.result_size_max, run->result_size),
                                   PXI_DEVICE_PRINTED_MAX);
    const uint64_t size = run->attempt.n_data ? pxi_min (completion->printed_size, room) : 0;
    pxi_bytes *result = pxi_bytes_new (run->result_size + size);
    if (!result)
        return NULL;
    char *text = mempcpy (pxi_bytes_data (result), (const char *)run->slot_data + run->result_at,
                          run->result_size);
    if (size)
        memcpy (text, completion->printed, size);
    if (size < completion->printed_size && size >= sizeof cut)
        memcpy (text + size - (sizeof cut - 1), cut, sizeof cut - 1);
    return result;
}
