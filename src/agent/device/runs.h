/* Runs on the devices of this peer. device_runs.c has the life of a run. ranges.c, launches.c and
 * steps.c have its kinds, fetch.c reads the data that it names, and kept.c leaves inputs on the device. */
#ifndef PXI_AGENT_DEVICE_RUNS_H
#define PXI_AGENT_DEVICE_RUNS_H

#include "agent/device/devices.h"
#include "device/launch.h"

/* The input of a run, without its data references. */
typedef struct pxi_device_input {
    const char *bytes;
    size_t size;
} pxi_device_input;

/* The operations of a kind of run. After an error, `why` has the reason. */
typedef struct pxi_device_run_ops {
    /* Ask for the data that the run needs. PX_EAGAIN: some is still on its way. NULL = it needs none. */
    px_err (*fetch) (pxi_agent *agent, pxi_agent_run *run);
    /* Take a slot with pxi_device_run_slot (), fill it, and complete the request. */
    px_err (*prepare) (pxi_agent *agent, pxi_agent_run *run, uint64_t now_ns,
                       pxi_device_run_spec *spec, char *why);
    /* Return the result of a run that has succeeded; NULL = out of memory. */
    pxi_bytes *(*result) (pxi_agent *agent, pxi_agent_run *run,
                          const pxi_device_completion *completion);
} pxi_device_run_ops;

extern const pxi_device_run_ops pxi_device_range_ops, pxi_device_launch_ops, pxi_device_step_ops;

/* ---- request.c ---- */
pxi_device_input pxi_device_input_of (const pxi_agent *agent, const pxi_agent_run *run);
px_err pxi_device_run_slot (pxi_agent_run *run, size_t size, char *why);
/* Take a slot with room for one input and one result, and make these the first arguments. */
px_err pxi_device_run_parts (pxi_agent_run *run, uint64_t input_size, uint64_t result_size,
                             pxi_device_run_spec *spec, char *why);
/* Set the program of a request. `launch` is NULL for a range task, and `packed` if the run names no source. */
px_err pxi_device_run_program (pxi_agent_run *run, const pxi_launch *launch,
                               const pxi_bytes *packed, pxi_device_run_spec *spec, char *why);
/* Return the result of pxi_device_run_parts (), followed by as much printed text as a message holds. */
pxi_bytes *pxi_device_run_result (const pxi_agent *agent, const pxi_agent_run *run,
                                  const pxi_device_completion *completion);
uint64_t pxi_device_aligned (uint64_t size);

/* ---- fetch.c ---- */
/* Return a data reference of the run; all 0 if it has fewer. */
px_data pxi_device_name (const pxi_agent *agent, const pxi_agent_run *run, uint32_t index);
/* Go on reading the data of a reference. PX_EAGAIN: it is not complete yet. PX_ESTALE: it is lost. */
px_err pxi_device_fetch (pxi_agent *agent, pxi_agent_run *run, uint32_t index);
/* Return that data, which belongs to the run; NULL = it is empty or not complete. */
pxi_bytes *pxi_device_fetched (const pxi_agent_run *run, uint32_t index);
void pxi_device_fetch_end (pxi_agent_run *run);

/* ---- kept.c ---- */
/* Return whether the device has a part of an input. If so, this counts as a use. */
bool pxi_device_has_kept (const pxi_agent_run *run, pxi_shared_name name, pxi_span part,
                          uint64_t now_ns);
/* Have that part on the device, and make it an argument. `whole` may be NULL if it is there. */
px_err pxi_device_add_kept (const pxi_agent_run *run, pxi_shared_name name, const char *whole,
                            pxi_span part, uint64_t now_ns, pxi_device_arg *arg);
/* Drop the inputs that no chunk has used for a while. */
void pxi_device_drop_unused (pxi_agent_device *device, uint64_t now_ns);

#endif
