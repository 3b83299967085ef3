/* Steps (device/step.h), and the storages that they work on. A storage has the whole size of its buffer, and only the
 * launching task knows which of its bytes are valid. It is found only by the job that has opened it. */
#include <stdlib.h>
#include <string.h>

#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/number.h"
#include "device/helper/chunk.h"
#include "device/step.h"

enum { ZEROS_BYTES = 1 << 20 };

typedef struct storage {
    cl_mem mem;
    uint64_t size;
} storage;

static px_err refuse (pxi_helper_chunk *run)
{
    return pxi_fail (PX_EMALFORMED, run->why,
                     "a request for a resident buffer is malformed: please report this as a bug");
}

static px_err open_storage (pxi_helper_chunk *run, const pxi_step *step)
{
    pxi_helper *helper = run->helper;
    const uint64_t key = pxi_device_storage_key (run->request->job, step->storages[0]),
                   size = step->storage_size;
    const uint64_t most = pxi_min (helper->info.alloc_size_max,
                                   pxi_above (helper->info.memory_size, helper->memory_used));
    cl_int code = CL_OUT_OF_HOST_MEMORY;
    if (pxi_map_get (&helper->storages, key, NULL))
        return refuse (run);
    if (size > most)
        return pxi_fail (
            PX_ETOOBIG, run->why,
            "a resident buffer has %.1f MiB, but the device has room for at most %.1f MiB",
            (double)size / (1 << 20), (double)most / (1 << 20));
    pxi_helper_release_launch (helper);
    storage *made = calloc (1, sizeof *made);
    if (made && pxi_map_put_pointer (&helper->storages, key, made))
        made->mem = pxi_helper_allocate (helper, size, &code);
    if (code != CL_SUCCESS) {
        pxi_map_remove (&helper->storages, key, NULL);
        free (made);
        return pxi_helper_check (run, code, "cannot allocate a resident buffer");
    }
    made->size = size;
    helper->memory_used += size;
    return PX_OK;
}

void pxi_helper_release_storages (pxi_helper *helper, const pxi_device_message *request)
{
    for (size_t at = 0; at + sizeof (uint64_t) < request->text_size; at += sizeof (uint64_t)) {
        uint64_t key;
        memcpy (&key, request->text + at, sizeof key);
        storage *found = pxi_map_remove_pointer (&helper->storages, key);
        if (!found)
            continue;
        helper->cl->ReleaseMemObject (found->mem);
        helper->memory_used -= found->size;
        free (found);
    }
}

static px_err find (pxi_helper_chunk *run, uint64_t id, pxi_span span, cl_mem *mem)
{
    const storage *found =
        pxi_map_pointer (&run->helper->storages, pxi_device_storage_key (run->request->job, id));
    if (!found)
        return pxi_fail (PX_ELOST, run->why,
                         "the device no longer has its rows of a resident buffer");
    *mem = found->mem;
    return span.at <= found->size && span.size <= found->size - span.at ? PX_OK : refuse (run);
}

/* ---- copies ---------------------------------------------------------------------------------- */

static px_err write_one (pxi_helper_chunk *run, const pxi_step_view *step, pxi_step_copy copy)
{
    static char zeros[ZEROS_BYTES];
    const pxi_helper *helper = run->helper;
    const bool is_zero = copy.from == PXI_STEP_ZEROS;
    cl_mem mem = NULL;
    cl_int code = CL_SUCCESS;
    PX_TRY (find (run, copy.storage, copy.span, &mem));
    if (!is_zero && (copy.from > step->data_size || copy.span.size > step->data_size - copy.from))
        return refuse (run);
    for (uint64_t at = 0; at < copy.span.size && code == CL_SUCCESS; at += ZEROS_BYTES)
        code = helper->cl->EnqueueWriteBuffer (helper->queues[0], mem, CL_FALSE, copy.span.at + at,
                                               pxi_min (ZEROS_BYTES, copy.span.size - at),
                                               is_zero ? zeros : step->data + copy.from + at, 0,
                                               NULL, NULL);
    return pxi_helper_check (run, code, "cannot copy a buffer to the device");
}

static px_err read_one (pxi_helper_chunk *run, pxi_step_copy copy, char *to)
{
    const pxi_helper *helper = run->helper;
    cl_mem mem = NULL;
    PX_TRY (find (run, copy.storage, copy.span, &mem));
    return pxi_helper_check (run,
                             helper->cl->EnqueueReadBuffer (helper->queues[0], mem, CL_FALSE,
                                                            copy.span.at, copy.span.size, to, 0,
                                                            NULL, NULL),
                             "cannot copy a buffer from the device");
}

/* Wait for the copies, also after an error: they use the memory of the request. */
static px_err finish (pxi_helper_chunk *run, px_err err)
{
    const cl_int code = run->helper->cl->Finish (run->helper->queues[0]);
    return err == PX_OK ? pxi_helper_check (run, code, "cannot copy a buffer") : err;
}

/* ---- steps ----------------------------------------------------------------------------------- */

static px_err run_kernel (pxi_helper_chunk *run, const pxi_step_view *step)
{
    run->input = step->launch;
    if (!run->program ||
        !pxi_launch_parse (step->launch, step->head.launch_size, &run->launch, &run->layout,
                           NULL) ||
        !run->launch.extension.is_resident)
        return refuse (run);
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        const pxi_span all = {0, pxi_launch_size (&run->launch, i)};
        if (run->launch.args[i].kind >= PXI_LAUNCH_WHOLE && all.size)
            PX_TRY (find (run, step->head.storages[i], all, &run->mems[i]));
    }
    return pxi_helper_run_resident (run, step->head.kind == PXI_STEP_TRIAL);
}

static px_err run_step (pxi_helper_chunk *run, char *memory)
{
    const pxi_device_arg *input = &run->request->args[0], *result = &run->request->args[1];
    pxi_step_view step;
    px_err err = PX_OK;
    if (run->request->n_args != 2 || !pxi_step_parse (memory + input->offset, input->size, &step) ||
        step.result_size != result->size)
        return refuse (run);
    if (step.head.kind == PXI_STEP_OPEN)
        return open_storage (run, &step.head);
    for (uint32_t i = 0; i < step.head.n_writes && err == PX_OK; i++)
        err = write_one (run, &step, pxi_step_copy_at (&step, i));
    PX_TRY (finish (run, err));
    if (step.head.launch_size)
        PX_TRY (run_kernel (run, &step));
    char *to = memory + result->offset;
    for (uint32_t i = 0; i < step.head.n_reads && err == PX_OK; i++) {
        const pxi_step_copy copy = pxi_step_copy_at (&step, step.head.n_writes + i);
        err = read_one (run, copy, to);
        to += copy.span.size;
    }
    return finish (run, err);
}

void pxi_helper_step (pxi_helper *helper, pxi_helper_program *program,
                      const pxi_device_message *request, pxi_device_message *answer)
{
    char why[PX_WHY_SIZE];
    pxi_helper_chunk run = {.helper = helper, .program = program, .request = request, .why = why};
    const px_err err = run_step (&run, helper->slots[request->slot].memory.data);
    if (err != PX_OK)
        pxi_helper_refuse (answer, run.has_run && err != PX_EINVAL ? PX_ELOST : err, "%s", why);
    helper->ended_ns = pxi_clock_ns ();
    answer->kernel_ns = run.kernel_ns;
    answer->first = run.compiled;
}
