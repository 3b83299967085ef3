/* Comparing devices with the C version of a kernel: one row of work groups in a device's first chunk, and in one of
 * many later ones. A device that differs no longer runs the kernel, and the log is replayed without it. */
#include <stdlib.h>

#include "exec/range.h"
#include "exec/resident/state.h"

enum { COMPARE_EVERY = 64 };

struct pxi_c_check {
    pxi_kernel_call call; /* with the values from before the launch */
    char *before
        [PX_KERNEL_ARGS_MAX]; /* of the whole size, but only the windows of the rows are filled */
    uint64_t parts;           /* a bit for each chunk that is compared */
};

/* Lay out the middle row of a chunk, and return it. */
static uint64_t lay_out (const pxi_resident_launch *launch, uint32_t part,
                         pxi_launch_layout *layout)
{
    const uint64_t row = pxi_resident_rows (launch, &launch->split, part).at +
                         launch->split.groups[part] / 2 * launch->group_rows;
    pxi_launch_lay_out (&launch->call->launch, row, row + launch->group_rows, layout);
    return row;
}

static px_err save_inputs (const pxi_resident_launch *launch, pxi_c_check *saved, uint32_t part,
                           pxi_moves *moves)
{
    pxi_kernel_call *call = &saved->call;
    pxi_region regions[PXI_WINDOW_REGIONS];
    pxi_launch_layout layout;
    lay_out (launch, part, &layout);
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        pxi_launch_arg *arg = &call->launch.args[i];
        if (!call->buffers[i] || (saved->before[i] && !arg->stride))
            continue;
        if (!saved->before[i])
            call->data[i] = saved->before[i] = malloc (call->buffers[i]->size + 1);
        if (!saved->before[i])
            return PX_ENOMEM;
        arg->kind = arg->kind == PXI_LAUNCH_OUT ? PXI_LAUNCH_INOUT : arg->kind;
        pxi_moves_window (&call->launch, &layout, i, regions);
        for (uint32_t k = 0; k < PXI_WINDOW_REGIONS; k++)
            PX_TRY (pxi_moves_gather (call->buffers[i], regions[k],
                                      saved->before[i] + regions[k].at, regions[k].pitch, moves));
    }
    return PX_OK;
}

px_err pxi_c_check_begin (const pxi_resident_launch *launch, pxi_c_check **comparison)
{
    pxi_moves moves = {0};
    uint64_t parts = 0;
    px_err err = PX_OK;
    for (uint32_t i = 0; i < launch->split.n; i++)
        parts |=
            (uint64_t)(launch->kernel->uses[launch->split.devices[i]].n_chunks % COMPARE_EVERY == 0)
            << i;
    if (!parts || !launch->call->def->run || !pxi_launch_is_splittable (&launch->call->launch))
        return PX_OK;
    *comparison = malloc (sizeof **comparison);
    if (!*comparison)
        return PX_ENOMEM;
    **comparison = (pxi_c_check){.call = *launch->call, .parts = parts};
    for (uint32_t i = 0; i < launch->split.n && err == PX_OK; i++)
        err = parts & PXI_BIT (i) ? save_inputs (launch, *comparison, i, &moves) : PX_OK;
    return pxi_moves_run (launch->all, &moves, err);
}

static px_err compare (const pxi_resident_launch *launch, const pxi_kernel_call *call,
                       uint32_t part)
{
    const pxi_who who = launch->all->devices[launch->split.devices[part]].who;
    char why[PX_WHY_SIZE], peer[PXI_NAME_SIZE];
    pxi_region regions[PXI_WINDOW_REGIONS];
    pxi_kernel_result result;
    pxi_moves moves = {0};
    const uint64_t row = lay_out (launch, part, &result.layout);
    char *bytes = calloc (1, result.layout.result_size);
    px_err err = bytes ? PX_OK : PX_ENOMEM;
    for (uint32_t i = 0; i < call->launch.n_args && err == PX_OK; i++) {
        pxi_moves_window (&call->launch, &result.layout, i, regions);
        if (call->buffers[i] && pxi_launch_is_written (&call->launch.args[i]))
            err = pxi_moves_gather (call->buffers[i], regions[0], bytes + result.layout.out_at[i],
                                    regions[0].size, &moves);
    }
    result.bytes = bytes;
    err = pxi_moves_run (launch->all, &moves, err);
    if (err == PX_OK && !pxi_kernel_agrees (call, row, &result, who.device, why)) {
        pxi_range_name_peer (call->task->fiber->pool, call->task->fiber->run, who.peer, peer,
                             sizeof peer);
        pxi_kernel_note (call->task, call->def, peer, PX_EFAILED, why);
        launch->kernel->refused |= PXI_BIT (launch->split.devices[part]);
        err = PX_EAGAIN;
    }
    free (bytes);
    return err;
}

px_err pxi_c_check_end (const pxi_resident_launch *launch, pxi_c_check *comparison, px_err err)
{
    if (!comparison)
        return err;
    for (uint32_t i = 0; i < launch->split.n; i++) {
        if (!(comparison->parts & PXI_BIT (i)))
            continue;
        const bool can_compare = pxi_kernel_has_its_globals (launch->call);
        if (err == PX_OK && can_compare)
            err = compare (launch, &comparison->call, i);
        if (err != PX_OK || !can_compare)
            launch->kernel->uses[launch->split.devices[i]].n_chunks = 0; /* it is still due */
    }
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++)
        free (comparison->before[i]);
    free (comparison);
    return err;
}
