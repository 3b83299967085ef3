/* Staged chunks of a launch (device/launch.h) on a device. The helper gets the input as it is, and writes the result.
 * Whole inputs are kept on the device, and fetched only if they are not there. */
#include <string.h>

#include <peerexec/typed.h>

#include "agent/device/runs.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/error.h"

static pxi_shared_name name_of (px_data data)
{
    return (pxi_shared_name){.digest = {data.id, data.sum}};
}

static px_err fetch (pxi_agent *agent, pxi_agent_run *run)
{
    px_err err = PX_OK;
    for (uint32_t i = 0; i < run->attempt.n_data && (err == PX_OK || err == PX_EAGAIN); i++) {
        const px_data data = pxi_device_name (agent, run, i);
        const bool is_kept = i && pxi_device_has_kept (run, name_of (data),
                                                       (pxi_span){0, data.size}, pxi_clock_ns ());
        const px_err one = is_kept ? PX_OK : pxi_device_fetch (agent, run, i);
        err = one == PX_OK ? err : one;
    }
    return err;
}

static px_err add_wholes (pxi_agent *agent, pxi_agent_run *run, const pxi_launch *launch,
                          uint64_t now_ns, pxi_device_run_spec *spec)
{
    uint32_t n_names = 1;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const pxi_span part = {0, launch->args[i].size};
        pxi_device_arg *arg = &spec->args[spec->n_args++];
        if (launch->args[i].kind != PXI_LAUNCH_WHOLE || pxi_launch_is_in_input (launch, i))
            continue;
        const px_data data = pxi_device_name (agent, run, n_names);
        if (data.size != part.size)
            return PX_EMALFORMED;
        PX_TRY (pxi_device_add_kept (run, name_of (data),
                                     pxi_bytes_data (pxi_device_fetched (run, n_names++)), part,
                                     now_ns, arg));
    }
    return PX_OK;
}

static px_err prepare (pxi_agent *agent, pxi_agent_run *run, uint64_t now_ns,
                       pxi_device_run_spec *spec, char *why)
{
    const pxi_device_input input = pxi_device_input_of (agent, run);
    pxi_launch launch;
    pxi_launch_layout layout;
    if (!pxi_launch_parse (input.bytes, input.size, &launch, &layout, why))
        return PX_EFAILED;
    if (layout.result_size > agent->config.result_size_max)
        return pxi_fail (PX_ETOOBIG, why,
                         "the kernel's results exceed the size limit of a message: write less "
                         "output for each work item");
    PX_TRY (pxi_device_run_parts (run, input.size, layout.result_size, spec, why));
    memcpy (run->slot_data, input.bytes, input.size);
    PX_TRY (add_wholes (agent, run, &launch, now_ns, spec));
    return pxi_device_run_program (run, &launch, pxi_device_fetched (run, 0), spec, why);
}

static pxi_bytes *result (pxi_agent *agent, pxi_agent_run *run,
                          const pxi_device_completion *completion)
{
    return run->stopped ? NULL : pxi_device_run_result (agent, run, completion);
}

const pxi_device_run_ops pxi_device_launch_ops = {fetch, prepare, result};
