/* Steps (device/step.h), and the storages that they work on. A storage has the whole size of its buffer, and only the
 * launching task knows which of its bytes are valid. It is found only by the job that has opened it. */
#include <stdlib.h>
#include <string.h>

#include <peerexec/typed.h>

#include "base/capacity.h"
#include "base/clock.h"
#include "base/error.h"
#include "device/helper/chunk.h"
#include "device/step.h"

#define QUEUE_NS                                                                                   \
    UINT64_C (                                                                                     \
        250000000) /* after which a queue starts no more kernels, so that other jobs get a turn */

typedef struct storage {
    pxi_list in_all;
    cl_mem mem;
    uint64_t size, task;
} storage;

static px_err refuse (pxi_helper_chunk *run)
{
    return pxi_fail (PX_EMALFORMED, run->why,
                     "a request for a resident buffer is malformed: please report this as a bug");
}

/* PX_ETOOBIG makes a task wait, so it says that other tasks hold memory. A device that uses the host's memory grants
 * any amount, until the system kills it. */
static px_err allocate (pxi_helper_chunk *run, storage *made)
{
    const pxi_helper *helper = run->helper;
    const bool is_shared = PXI_LIST_FIND (const storage, other, in_all, &helper->all_storages,
                                          other->task != made->task);
    if (is_shared && helper->info.unified &&
        helper->memory_used + made->size > pxi_capacity_memory_bytes () / 4 * 3)
        return pxi_fail (
            PX_ETOOBIG, run->why,
            "the resident buffers of other tasks fill the memory of the device's host");
    const px_err err = pxi_helper_allocate (run, made->size, &made->mem);
    return err == PX_ETOOBIG && !is_shared ? PX_EFAILED : err;
}

static px_err open_storage (pxi_helper_chunk *run, const pxi_step *step)
{
    pxi_helper *helper = run->helper;
    const uint64_t key = pxi_device_storage_key (run->request->job, step->storages[0]);
    if (pxi_map_get (&helper->storages, key, NULL))
        return refuse (run);
    pxi_helper_release_launch (helper);
    storage *made = malloc (sizeof *made);
    if (!made || !pxi_map_put_pointer (&helper->storages, key, made)) {
        free (made);
        return pxi_fail (PX_EFAILED, run->why, "the device has too many resident buffers");
    }
    *made = (storage){.size = step->storage_size, .task = step->key ? step->key : key};
    const px_err err = allocate (run, made);
    if (err != PX_OK) {
        pxi_map_remove (&helper->storages, key, NULL);
        free (made);
        return err;
    }
    pxi_list_add_last (&helper->all_storages, &made->in_all);
    helper->memory_used += made->size;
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
        pxi_list_remove (&found->in_all);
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
    const pxi_helper *helper = run->helper;
    const bool is_zero = copy.from == PXI_STEP_ZEROS;
    cl_mem mem = NULL;
    PX_TRY (find (run, copy.storage, copy.span, &mem));
    if (!is_zero && (copy.from > step->data_size || copy.span.size > step->data_size - copy.from))
        return refuse (run);
    const cl_int code =
        is_zero ? helper->cl->EnqueueFillBuffer (helper->queues[0], mem, &(uint64_t){0},
                                                 (copy.span.at | copy.span.size) % 8 ? 1 : 8,
                                                 copy.span.at, copy.span.size, 0, NULL, NULL)
                : helper->cl->EnqueueWriteBuffer (helper->queues[0], mem, CL_FALSE, copy.span.at,
                                                  copy.span.size, step->data + copy.from, 0, NULL,
                                                  NULL);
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

static px_err take_launch (pxi_helper_chunk *run, const pxi_step_view *step)
{
    memset (run->mems, 0, sizeof run->mems);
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
    return PX_OK;
}

/* Names only save time, so a full table starts over. */
static px_err run_kernel (pxi_helper_chunk *run, const pxi_step_view *step)
{
    pxi_map *names = &run->helper->names;
    PX_TRY (take_launch (run, step));
    if (step->head.key &&
        !pxi_map_put (names, pxi_device_storage_key (run->request->job, step->head.key),
                      run->program->id)) {
        pxi_map_fini (names);
        pxi_map_init (names, PXI_HELPER_NAMES_MAX, 0);
    }
    return pxi_helper_run_resident (run, step->head.kind == PXI_STEP_TRIAL);
}

/* Go on to the next step of a queue, and take its kernel. */
static px_err take_next (pxi_helper_chunk *run, pxi_step_view *step)
{
    uint64_t id = 0;
    if (!pxi_step_parse (step->data, step->data_size, step))
        return refuse (run);
    pxi_map_get (&run->helper->names, pxi_device_storage_key (run->request->job, step->head.key),
                 &id);
    run->program = id ? pxi_helper_program_find (run->helper, id) : NULL;
    return run->program
               ? PX_OK
               : pxi_fail (PX_ESTALE, run->why, "the device has forgotten a queued kernel");
}

/* The device has all bytes of these buffers, so even a stray access has the effect that it has in plain OpenCL. */
static px_err run_queue (pxi_helper_chunk *run, const pxi_step_view *queue, void *result)
{
    const uint64_t until_ns = pxi_clock_ns () + QUEUE_NS;
    uint64_t n = 0;
    px_err err = PX_OK;
    if (run->request->verifies)
        return pxi_fail (PX_ESTALE, run->why, "queued launches cannot be verified");
    for (pxi_step_view step = *queue; step.data_size;)
        PX_TRY (take_next (run, &step));
    run->prints = true;
    for (pxi_step_view step = *queue;
         step.data_size && err == PX_OK && (!n || pxi_clock_ns () < until_ns);) {
        err = take_next (run, &step);
        err = err == PX_OK ? take_launch (run, &step) : err;
        err = err == PX_OK ? pxi_helper_enqueue (run, n++) : err;
    }
    memcpy (result, &n, sizeof n);
    const px_err ended = pxi_helper_finish (run);
    return ended == PX_OK ? err : ended;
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
    if (step.head.kind == PXI_STEP_QUEUE)
        return run_queue (run, &step, memory + result->offset);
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
        pxi_helper_refuse (answer,
                           run.has_run && err != PX_EINVAL && err != PX_ECRASH ? PX_ELOST : err,
                           "%s", why);
    else if (run.program)
        pxi_helper_settle_checks (&run, answer);
    helper->ended_ns = pxi_clock_ns ();
    answer->kernel_ns = run.kernel_ns;
    answer->first = run.compiled;
}
