/* Chunks of data-parallel tasks on devices of this peer. The parts of a chunk are laid into a slot of the device's
 * memory, and shared inputs are kept there. The output of the kernel becomes a result as C would have made it,
 * except for partials, of which there is one per work item.
 *
 * A chunk that a device cannot do has not failed: it goes back with a chain that says why, and C does it. C also
 * decides about malformed chunks. Chunks begin and end in the loop's passes only, as the core hears nothing while
 * its actions are carried out.
 *
 * The chunk of a launch (device/launch.h) is passed to the helper as it is, and the helper writes its result. If the
 * helper finds that the launch is wrong on any device, the chunk fails, as a task does.
 *
 * A kernel cannot be interrupted: a run that is stopped ends with its kernel, or at its time limit. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/device/bans.h"
#include "agent/device/devices.h"
#include "agent/mail.h"
#include "agent/notices.h"
#include "agent/state.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/error.h"
#include "device/launch.h"
#include "device/range.h"
#include "wire/chain.h"

#define LIMIT_NS (10 * PXI_SECOND)  /* of a chunk of whose task little is known */
#define SHARED_NS (10 * PXI_SECOND) /* as long as workers keep shared inputs */
enum { LIMIT_FACTOR = 20, RATE_PARTS = 4 };

/* ---- what a device knows of tasks ------------------------------------------------------------ */

static pxi_device_task *find_task (pxi_agent_device *device, uint64_t module, uint32_t index)
{
    for (uint32_t i = 0; i < PXI_DEVICE_TASKS_MAX; i++) {
        pxi_device_task *task = &device->tasks[i];
        if (task->name[0] && task->module == module && task->task == index)
            return task;
    }
    return NULL;
}

static pxi_device_task *task_of (pxi_agent_device *device, const pxi_agent_run *run)
{
    pxi_device_task *task = find_task (device, run->module->key, run->attempt.task);
    if (!task) {
        task = &device->tasks[0];
        for (uint32_t i = 1; i < PXI_DEVICE_TASKS_MAX; i++)
            task = device->tasks[i].used < task->used ? &device->tasks[i] : task;
        *task = (pxi_device_task){.module = run->module->key, .task = run->attempt.task};
        snprintf (task->name, sizeof task->name, "%s.%s", run->module->name,
                  run->module->task_names[run->attempt.task]);
    }
    task->used = ++device->uses;
    return task;
}

static uint64_t limit_ns (const pxi_device_task *task, uint64_t n, uint64_t least_ns)
{
    double each = task->chunk_items ? (double)task->chunk_ns / (double)task->chunk_items : 0;
    double most = LIMIT_FACTOR * each * (double)n;
    return most > (double)least_ns ? (uint64_t)most : least_ns;
}

/* ---- ends ------------------------------------------------------------------------------------ */

static void finish (pxi_agent *agent, pxi_agent_run *run, pxi_result result, uint64_t run_ns,
                    pxi_outcome *outcome)
{
    run->device->look = true; /* there is room for another */
    pxi_notices_finish_run (agent, run, result, run_ns, outcome);
}

/* "FILE:LINE:..." somewhere in a line; false: it is not. */
static bool parse_place (const char *at, const char *end, char *file, size_t size, uint32_t *line)
{
    for (const char *colon = at; (colon = memchr (colon, ':', (size_t)(end - colon)));) {
        char *after;
        unsigned long number = strtoul (++colon, &after, 10);
        if (after == colon || *after != ':' || number > UINT32_MAX)
            continue;
        snprintf (file, size, "%.*s", (int)(colon - 1 - at), at);
        *line = (uint32_t)number;
        return true;
    }
    return false;
}

#define ERROR_WORD "error: "

/* Return the start of the line of a compiler's log that `at` points into. */
static const char *line_start (const char *log, const char *at)
{
    while (at > log && at[-1] != '\n')
        at--;
    return at;
}

/* Return a compiler's log from its first error on. Warnings before it could fill the whole message. */
static const char *from_first_error (const char *log)
{
    const char *error = strstr (log, ERROR_WORD);
    return error ? line_start (log, error) : log;
}

/* Find the place of the first error in a compiler's log. Some compilers name it before the word, some after it. */
static void place_of (const char *log, char *file, size_t size, uint32_t *line)
{
    const char *error = strstr (log, ERROR_WORD);
    if (!error)
        return;
    const char *begin = line_start (log, error), *after = error + strlen (ERROR_WORD);
    if (!parse_place (begin, error, file, size, line))
        parse_place (after, after + strcspn (after, "\n"), file, size, line);
}

/* Return the length of a text without the ends of lines that compilers leave behind. */
static int length_of (const char *text)
{
    size_t length = strnlen (text, PXI_TEXT_MAX);
    while (length && strchr (" \n:", text[length - 1]))
        length--;
    return (int)length;
}

static pxi_bytes *chain_of (const pxi_agent *agent, const pxi_agent_device *device,
                            const char *task, uint32_t attempt, px_err code, const char *text)
{
    char file[PX_WHY_SIZE] = "", message[PXI_TEXT_MAX];
    px_failure failure = {.code = code,
                          .attempt = attempt,
                          .task = task,
                          .peer = agent->name,
                          .file = file,
                          .message = message};
    place_of (text, file, sizeof file, &failure.line);
    int length = snprintf (message, sizeof message, PXI_RANGE_NOT_ON_DEVICE "%s: %.*s",
                           device->info.name, length_of (text), text);
    char *last_line = strrchr (message, '\n');
    if (length >= (int)sizeof message && last_line)
        *last_line = '\0'; /* it is incomplete */
    return pxi_chain_encode (&(pxi_chain){.failures = &failure, .n_failures = 1});
}

static bool is_launch (const pxi_agent_run *run)
{
    const px_range_def *def = run->module->range_of[run->attempt.task];
    return def && pxi_range_def_is_kernel (def);
}

/* End the chunk of a launch that no device could run. */
static void reject (pxi_agent *agent, pxi_agent_run *run, const char *text)
{
    char message[PXI_TEXT_MAX];
    px_failure failure = {.code = PX_EINVAL,
                          .attempt = run->attempt.key.attempt,
                          .task = task_of (run->device, run)->name,
                          .peer = agent->name,
                          .file = "",
                          .message = message};
    snprintf (message, sizeof message, "kernel '%s': %s",
              run->module->task_names[run->attempt.task], text);
    pxi_bytes *chain = pxi_chain_encode (&(pxi_chain){.failures = &failure, .n_failures = 1});
    finish (agent, run, PXI_RESULT_FAILED, 0, &(pxi_outcome){.code = PX_EINVAL, .chain = chain});
}

/* End a run that the device has not done. PX_ECANCELLED: the device is not to blame. */
static void give_up (pxi_agent *agent, pxi_agent_run *run, px_err code, bool banned,
                     const char *text)
{
    char task[PXI_FULL_NAME_SIZE];
    const pxi_agent_device *device = run->device;
    snprintf (task, sizeof task, "%s.%s", run->module->name,
              run->module->task_names[run->attempt.task]);
    pxi_outcome outcome = {
        .code = code,
        .chain = chain_of (agent, device, task, run->attempt.key.attempt, code, text)};
    run->device_failed = code != PX_ECANCELLED;
    run->device_banned = banned;
    run->device_refused = is_launch (run);
    pxi_log (&agent->log, run->device_failed ? PX_LOG_WARNING : PX_LOG_DEBUG, "device",
             "%s on %s: %.*s", task, device->info.name, length_of (text), text);
    if (banned) {
        pxi_bans_add (agent, run->module->key, run->attempt.task, device->number, outcome.chain,
                      px_deadline_ns (PXI_DEVICE_BAN_NS));
        pxi_bans_send (agent, run->master, run->module->key, run->attempt.task);
    }
    finish (agent, run, PXI_RESULT_LOST, 0, &outcome);
}

/* End a run whose task was barred from the device after the run had come. Return false if the task is not barred. */
static bool end_if_banned (pxi_agent *agent, pxi_agent_run *run)
{
    pxi_bytes *reason =
        pxi_bans_find (agent, run->module->key, run->attempt.task, run->device->number);
    if (!reason)
        return false;
    run->device_failed = run->device_banned = true;
    finish (agent, run, PXI_RESULT_LOST, 0,
            &(pxi_outcome){.code = PX_EFAILED, .chain = pxi_bytes_acquire (reason)});
    return true;
}

void pxi_device_runs_ban (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_device *device = pxi_devices_find (agent, action->device);
    pxi_device_task *task = device ? find_task (device, action->module, action->task) : NULL;
    if (!task)
        return;
    task->n_failures++;
    snprintf (task->why, sizeof task->why,
              "the kernel computed what C does not, as peer %s has found: its results differ from "
              "those of the task's C function; correct the kernel, or declare a larger tolerance",
              pxi_mail_name (agent, action->peer));
    pxi_log (&agent->log, PX_LOG_WARNING, "device", "%s no longer runs on %s: %s", task->name,
             device->info.name, task->why);
    pxi_bytes *reason = chain_of (agent, device, task->name, 1, PX_EFAILED, task->why);
    pxi_bans_add (agent, action->module, action->task, action->device, reason, PX_FOREVER);
    pxi_bytes_release (reason);
}

/* ---- shared inputs --------------------------------------------------------------------------- */

static bool drop_shared (pxi_agent_device *device, pxi_device_shared *shared)
{
    if (pxi_device_drop (device->client, shared->kept) == PX_ESTATE)
        return false; /* a chunk uses it */
    *shared = (pxi_device_shared){0};
    return true;
}

/* Drop the shared input that was used longest ago, except those of the present chunk, which are used now. */
static bool drop_oldest (pxi_agent_device *device, uint64_t now_ns)
{
    pxi_device_shared *oldest = NULL;
    for (uint32_t i = 0; i < PXI_DEVICE_BUFFERS_MAX; i++) {
        pxi_device_shared *shared = &device->shared[i];
        if (shared->kept && shared->used_ns < now_ns &&
            (!oldest || shared->used_ns < oldest->used_ns))
            oldest = shared;
    }
    return oldest && drop_shared (device, oldest);
}

uint64_t pxi_device_runs_wake_ns (const pxi_agent_device *device)
{
    uint64_t first_ns = UINT64_MAX;
    for (uint32_t i = 0; i < PXI_DEVICE_BUFFERS_MAX; i++) {
        const pxi_device_shared *shared = &device->shared[i];
        if (shared->kept && shared->used_ns + SHARED_NS < first_ns)
            first_ns = shared->used_ns + SHARED_NS;
    }
    return first_ns;
}

static pxi_device_shared *find_shared (pxi_agent_device *device, const pxi_attempt *attempt,
                                       uint64_t offset, uint64_t size)
{
    const pxi_shared_name *name = &attempt->shared;
    for (uint32_t i = 0; i < PXI_DEVICE_BUFFERS_MAX; i++) {
        pxi_device_shared *shared = &device->shared[i];
        if (shared->kept && pxi_same_job (shared->job, attempt->job) &&
            shared->task == attempt->task && shared->offset == offset && shared->size == size &&
            shared->name.size_bytes == name->size_bytes &&
            memcmp (shared->name.digest, name->digest, sizeof name->digest) == 0)
            return shared;
    }
    return NULL;
}

/* Find a place for a shared input. They may take half of the device's memory, or more if one is larger. */
static pxi_device_shared *make_room (pxi_agent_device *device, uint64_t size, uint64_t now_ns)
{
    uint64_t most = device->info.memory_size / 2;
    uint64_t others = size < most ? most - size : 0;
    uint64_t sum;
    pxi_device_shared *place;
    do {
        sum = 0;
        place = NULL;
        for (uint32_t i = PXI_DEVICE_BUFFERS_MAX; i-- > 0;) {
            sum += device->shared[i].kept ? device->shared[i].size : 0;
            place = device->shared[i].kept ? place : &device->shared[i];
        }
    } while ((!place || sum > others) && drop_oldest (device, now_ns));
    return place;
}

/* Have a part of a shared input on the device. */
static px_err keep (pxi_agent_device *device, const pxi_attempt *attempt, const char *common,
                    uint64_t offset, uint64_t size, uint64_t now_ns, uint64_t *kept)
{
    pxi_device_shared *shared = find_shared (device, attempt, offset, size);
    if (!shared) {
        shared = make_room (device, size, now_ns);
        px_err err =
            shared ? pxi_device_keep (device->client, common + offset, size, kept) : PX_EFULL;
        if (err != PX_OK)
            return err;
        *shared = (pxi_device_shared){*kept,  attempt->job, attempt->task, attempt->shared,
                                      offset, size,         now_ns};
    }
    shared->used_ns = now_ns;
    *kept = shared->kept;
    return PX_OK;
}

/* ---- beginning ------------------------------------------------------------------------------- */

/* The parts of a chunk, and where they lie in a slot: each at a multiple of what any device maps without a copy. */
typedef struct device_chunk {
    const px_range_def *def;
    pxi_range_view common, in, out;
    const char *common_bytes, *in_bytes;
    uint64_t n_items; /* work items */
    uint64_t offsets[PX_ARGS_MAX], size;
    uint64_t n; /* indices */
    /* A launch has these in place of the views. Its input and its result are the two parts of the slot. */
    pxi_launch launch;
    pxi_launch_layout layout;
} device_chunk;

static bool part_of (const device_chunk *chunk, uint32_t arg, uint64_t *size)
{
    const px_arg *def = &chunk->def->args[arg];
    bool out = pxi_range_arg_is_out (def);
    *size = out ? chunk->out.sizes[arg] : chunk->in.sizes[arg];
    return out || def->kind == PX_ARG_IN;
}

static uint64_t aligned (uint64_t size)
{
    return (size + PXI_DEVICE_ALIGNMENT - 1) / PXI_DEVICE_ALIGNMENT * PXI_DEVICE_ALIGNMENT;
}

static void place_parts (device_chunk *chunk)
{
    uint64_t size;
    for (uint32_t i = 0; i < chunk->def->n_args; i++) {
        if (!part_of (chunk, i, &size))
            continue;
        chunk->offsets[i] = chunk->size;
        chunk->size += aligned (size);
    }
}

static px_err parse_launch (const pxi_agent *agent, size_t input_size, size_t shared_size,
                            device_chunk *chunk, char *why)
{
    if (!pxi_launch_parse (chunk->in_bytes, input_size, &chunk->launch, &chunk->layout, why))
        return PX_EFAILED;
    if (chunk->layout.shared_size != shared_size)
        return pxi_fail (PX_EFAILED, why,
                         "the data that is broadcast to all chunks of the kernel has the wrong "
                         "size; please report this as a bug");
    if (chunk->layout.result_size > agent->config.result_size_max)
        return pxi_fail (PX_ETOOBIG, why,
                         "the kernel's results exceed the size limit of a message: write less "
                         "output for each work item");
    chunk->n = chunk->n_items =
        (chunk->launch.end - chunk->launch.begin) * pxi_launch_row_items (&chunk->launch);
    chunk->offsets[1] = aligned (input_size);
    chunk->size = chunk->offsets[1] + aligned (chunk->layout.result_size);
    return PX_OK;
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
    if (!chunk->def || !chunk->def->source)
        return pxi_fail (PX_ENOTASK, why, "the task has no OpenCL kernel");
    if (is_launch (run))
        return parse_launch (agent, pxi_bytes_size (input), pxi_bytes_size (common), chunk, why);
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

static px_err add_shared (pxi_agent_device *device, const pxi_agent_run *run,
                          const device_chunk *chunk, pxi_span part, uint64_t now_ns,
                          pxi_device_arg *arg)
{
    *arg = (pxi_device_arg){.kind = PXI_DEVICE_ARG_IN}; /* of nothing: a null pointer */
    if (!part.size)
        return PX_OK;
    arg->kind = PXI_DEVICE_ARG_KEPT;
    return keep (device, &run->attempt, chunk->common_bytes, part.at, part.size, now_ns,
                 &arg->kept);
}

static px_err add_arg (pxi_agent_device *device, const pxi_agent_run *run,
                       const device_chunk *chunk, uint32_t index, uint64_t now_ns,
                       pxi_device_arg *arg)
{
    const px_arg *def = &chunk->def->args[index];
    switch (def->kind) {
    case PX_ARG_SHARED:
        return add_shared (device, run, chunk,
                           (pxi_span){chunk->common.offsets[index], chunk->common.sizes[index]},
                           now_ns, arg);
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

/* Add the arguments of a range task's chunk, and copy its inputs into the slot. */
static px_err add_range (pxi_agent_device *device, const pxi_agent_run *run,
                         const device_chunk *chunk, uint64_t now_ns, pxi_device_run_spec *spec)
{
    px_err err = PX_OK;
    spec->n_args = chunk->def->n_args;
    for (uint32_t i = 0; i < spec->n_args && err == PX_OK; i++) {
        err = add_arg (device, run, chunk, i, now_ns, &spec->args[i]);
        if (chunk->in.sizes[i])
            memcpy ((char *)run->slot_data + chunk->offsets[i],
                    chunk->in_bytes + chunk->in.offsets[i], chunk->in.sizes[i]);
    }
    return err;
}

/* The same for the chunk of a launch. */
static px_err add_launch (pxi_agent_device *device, const pxi_agent_run *run,
                          const device_chunk *chunk, uint64_t now_ns, pxi_device_run_spec *spec)
{
    const pxi_launch_layout *layout = &chunk->layout;
    px_err err = PX_OK;
    spec->verifies = run->attempt.verify_ppm == PXI_CHUNK_VERIFIED;
    spec->n_args = 2 + chunk->launch.n_args;
    spec->args[0] = (pxi_device_arg){.kind = PXI_DEVICE_ARG_IN, .size = layout->input_size};
    spec->args[1] = (pxi_device_arg){
        .kind = PXI_DEVICE_ARG_OUT, .offset = chunk->offsets[1], .size = layout->result_size};
    for (uint32_t i = 0; i < chunk->launch.n_args && err == PX_OK; i++) {
        const pxi_launch_arg *arg = &chunk->launch.args[i];
        const pxi_span whole = {layout->in_at[i], arg->kind == PXI_LAUNCH_WHOLE ? arg->size : 0};
        err = add_shared (device, run, chunk, whole, now_ns, &spec->args[2 + i]);
    }
    memcpy (run->slot_data, chunk->in_bytes, layout->input_size);
    return err;
}

static px_err make_spec (pxi_agent_device *device, const pxi_agent_run *run,
                         const device_chunk *chunk, uint64_t now_ns, pxi_device_run_spec *spec)
{
    const px_range_def *def = chunk->def;
    char prelude[PXI_LAUNCH_PRELUDE_SIZE] = "";
    if (is_launch (run))
        pxi_launch_prelude (&chunk->launch, def->source, def->options, prelude);
    uint64_t least_ns = chunk->launch.limit_s ? chunk->launch.limit_s * PXI_SECOND : LIMIT_NS;
    const pxi_device_program_spec program = {.source = def->source,
                                             .kernel = def->kernel,
                                             .options = def->options,
                                             .file = def->file,
                                             .line = def->line,
                                             .prelude = prelude};
    *spec = (pxi_device_run_spec){.n_items = chunk->n_items,
                                  .limit_ns = limit_ns (task_of (device, run), chunk->n, least_ns),
                                  .context = run->id};
    px_err err = pxi_device_program (device->client, &program, &spec->program);
    if (err != PX_OK)
        return err;
    return (is_launch (run) ? add_launch : add_range) (device, run, chunk, now_ns, spec);
}

/* Begin a run, or say in `why` what is wrong. */
static px_err begin (const pxi_agent *agent, pxi_agent_device *device, pxi_agent_run *run,
                     uint64_t now_ns, char *why)
{
    device_chunk chunk;
    pxi_device_run_spec spec;
    uint32_t slot;
    px_err err = parse (agent, run, &chunk, why);
    if (err != PX_OK)
        return err;
    err = pxi_device_slot (device->client, chunk.size, &slot, &run->slot_data);
    if (err != PX_OK)
        return pxi_fail (err, why, "%s",
                         pxi_device_is_usable (device) ? px_err_text (err)
                                                       : pxi_device_reason (device->client));
    err = make_spec (device, run, &chunk, now_ns, &spec);
    if (err == PX_OK)
        err = pxi_device_run (device->client, slot, &spec, now_ns);
    if (err == PX_OK)
        return PX_OK;
    pxi_device_slot_release (device->client, slot);
    return pxi_fail (err, why, "the kernel cannot be started: %s", px_err_text (err));
}

static void begin_first (pxi_agent *agent, pxi_agent_device *device, uint64_t now_ns)
{
    char why[PX_WHY_SIZE];
    pxi_agent_run *run =
        PXI_LIST_ENTRY (pxi_list_first (&device->waiting), pxi_agent_run, in_executor);
    device->n_waiting--;
    if (end_if_banned (agent, run))
        return;
    px_err err = run->stopped ? PX_ECANCELLED : begin (agent, device, run, now_ns, why);
    if (err == PX_OK) {
        run->begun_ns = now_ns;
        device->n_running++;
        pxi_list_remove (&run->in_executor);
        pxi_list_add_last (&device->running, &run->in_executor);
    } else {
        give_up (agent, run, err, err == PX_ENOTASK, run->stopped ? "no longer needed" : why);
    }
}

bool pxi_device_runs_begin (pxi_agent *agent, const pxi_module *module, const pxi_action *action)
{
    pxi_agent_device *device = pxi_devices_find (agent, action->attempt.device);
    pxi_agent_run *run = device ? pxi_jobs_run_new (agent, module, action) : NULL;
    if (!run)
        return false;
    run->device = device;
    pxi_list_add_last (&device->waiting, &run->in_executor);
    device->n_waiting++;
    device->awake = device->look = true;
    return true;
}

/* ---- what comes ------------------------------------------------------------------------------ */

/* Return the result, with zeros between its parts; NULL = out of memory. */
static pxi_bytes *take_result (const device_chunk *chunk, const char *slot)
{
    if (pxi_range_def_is_kernel (chunk->def))
        return pxi_bytes_copy (slot + chunk->offsets[1], chunk->layout.result_size);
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

static void succeed (pxi_agent *agent, pxi_agent_device *device, pxi_agent_run *run,
                     const pxi_device_completion *completion)
{
    char why[PX_WHY_SIZE];
    device_chunk chunk;
    pxi_device_task *task = task_of (device, run);
    px_err err = parse (agent, run, &chunk, why);
    pxi_outcome outcome = {.code = PX_OK};
    if (err == PX_OK && !run->stopped)
        outcome.value = take_result (&chunk, run->slot_data);
    if (!outcome.value) {
        give_up (agent, run, run->stopped ? PX_ECANCELLED : PX_ENOMEM, false,
                 run->stopped ? "no longer needed" : px_err_text (PX_ENOMEM));
        return;
    }
    /* The time is with the copies of its bytes: so it compares with C, which needs none. The time during which another
     * chunk was running is the other's. */
    uint64_t from_ns = run->begun_ns > device->ended_ns ? run->begun_ns : device->ended_ns;
    device->ended_ns = pxi_clock_ns ();
    uint64_t n = chunk.n, ns = device->ended_ns - from_ns;
    task->n_failures = 0;
    task->n_chunks++;
    task->n_items += n;
    if (!completion->first) {
        task->chunk_items += n - task->chunk_items / RATE_PARTS;
        task->chunk_ns += ns - task->chunk_ns / RATE_PARTS;
    }
    run->first = completion->first;
    agent->subtasks_run++;
    finish (agent, run, PXI_RESULT_OK, ns, &outcome);
}

/* Count a failure, unless the helper ended because of another chunk, or the chunk never began. A launch may fail
 * because of its arguments, which says nothing about the next. So its kernel is banned only if it does not compile, or
 * hangs. */
static void fail (pxi_agent *agent, pxi_agent_device *device, pxi_agent_run *run,
                  const pxi_device_completion *completion)
{
    px_err err = completion->err;
    const char *text = from_first_error (completion->text);
    bool of_task = err != PX_ELOST && err != PX_ESTATE && err != PX_ENOMODULE, banned = false;
    if (is_launch (run) && err == PX_EINVAL) {
        reject (agent, run, text);
        return;
    }
    if (of_task) {
        pxi_device_task *task = task_of (device, run);
        snprintf (task->why, sizeof task->why, "%.*s", length_of (text), text);
        task->n_failures += !task->n_failures || task->failed_at != device->passes;
        task->failed_at = device->passes;
        /* each failure takes the device from other tasks for a while */
        banned = completion->program_failed || (task->n_failures >= PXI_DEVICE_FAILURES_MAX &&
                                                (!is_launch (run) || err == PX_ETIMEOUT));
    }
    /* Programs print this code, so the user learns why a launch does not use the device. */
    give_up (agent, run, is_launch (run) && err == PX_ETOOBIG ? PX_EFAILED : err, banned, text);
}

static void complete (pxi_agent *agent, pxi_agent_device *device,
                      const pxi_device_completion *completion)
{
    pxi_agent_run *run = pxi_map_pointer (&agent->runs, completion->context);
    PXI_ASSERT (run != NULL && run->device == device);
    device->n_running--;
    device->n_failed += completion->err != PX_OK;
    if (!end_if_banned (agent, run))
        (completion->err == PX_OK ? succeed : fail) (agent, device, run, completion);
    pxi_device_slot_release (device->client, completion->slot);
}

bool pxi_device_runs_pass (pxi_agent *agent, pxi_agent_device *device, uint64_t now_ns)
{
    pxi_device_completion completion;
    bool done = false;
    device->passes++;
    while (pxi_device_next (device->client, &completion)) {
        complete (agent, device, &completion);
        done = true;
    }
    while (device->n_running < PXI_DEVICE_CHUNKS && !pxi_list_is_empty (&device->waiting)) {
        begin_first (agent, device, now_ns);
        done = true;
    }
    for (uint32_t i = 0; i < PXI_DEVICE_BUFFERS_MAX; i++) {
        pxi_device_shared *shared = &device->shared[i];
        if (shared->kept && now_ns - shared->used_ns >= SHARED_NS && !drop_shared (device, shared))
            shared->used_ns = now_ns;
    }
    return done;
}

static void end_all (pxi_agent *agent, pxi_list *runs)
{
    for (pxi_list *link; (link = pxi_list_first (runs));)
        give_up (agent, PXI_LIST_ENTRY (link, pxi_agent_run, in_executor), PX_ECANCELLED, false,
                 "the peer was closed");
}

void pxi_device_runs_end (pxi_agent *agent, pxi_agent_device *device)
{
    end_all (agent, &device->waiting);
    end_all (agent, &device->running);
    device->n_waiting = device->n_running = 0;
}
