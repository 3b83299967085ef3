/* The life of runs on the devices of this peer: they wait for their data and for a slot, begin, and end.
 *
 * A chunk that a device cannot do has not failed: it goes back with a chain that says why, and C does it. C also
 * decides about malformed chunks. Chunks begin and end in the loop's passes only, as the core hears nothing while
 * its actions are carried out.
 *
 * If the helper finds that a launch is wrong on any device, its chunk fails, as a task does. So does a step after any
 * error, since no other device could run it.
 *
 * A kernel cannot be interrupted: a run that is stopped ends with its kernel, or at its time limit. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/device/bans.h"
#include "agent/device/runs.h"
#include "agent/mail.h"
#include "agent/notices.h"
#include "agent/process/printing.h"
#include "agent/state.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/number.h"
#include "base/print.h"
#include "device/range.h"
#include "exec/notes.h"
#include "wire/chain.h"

#define LIMIT_NS (10 * PXI_SECOND) /* of a chunk of whose task little is known */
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
    pxi_device_fetch_end (run);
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
    int length = snprintf (message, sizeof message, "device code could not run on %s: %.*s",
                           device->info.name, length_of (text), text);
    char *last_line = strrchr (message, '\n');
    if (length >= (int)sizeof message && last_line)
        *last_line = '\0'; /* it is incomplete */
    return pxi_chain_encode (&(pxi_chain){
        .failures = &failure, .n_failures = 1, .has_device_fault = pxi_is_fault (code)});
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
    if (pxi_attempt_is_step (&run->attempt)) {
        finish (agent, run, PXI_RESULT_FAILED, 0, &outcome);
        return;
    }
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
    finish (agent, run, PXI_RESULT_LOST, run->kernel_ns, &outcome);
}

/* End a run whose task was barred from the device after the run had come. Return false if the task is not barred. */
static bool end_if_banned (pxi_agent *agent, pxi_agent_run *run)
{
    pxi_bytes *reason =
        pxi_bans_find (agent, run->module->key, run->attempt.task, run->device->number);
    if (!reason || pxi_attempt_is_step (&run->attempt))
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

/* ---- beginning ------------------------------------------------------------------------------- */

static const pxi_device_run_ops *ops_of (const pxi_agent_run *run)
{
    return pxi_attempt_is_step (&run->attempt) ? &pxi_device_step_ops
           : is_launch (run)                   ? &pxi_device_launch_ops
                                               : &pxi_device_range_ops;
}

/* Begin a run, or say in `why` what is wrong. PX_EAGAIN: it waits for its data or for a slot. */
static px_err begin (pxi_agent *agent, pxi_agent_device *device, pxi_agent_run *run,
                     uint64_t now_ns, char *why)
{
    const px_range_def *def = run->module->range_of[run->attempt.task];
    if (!def || !def->source)
        return pxi_fail (PX_ENOTASK, why, "the task has no OpenCL kernel");
    px_err err = ops_of (run)->fetch && !run->stopped ? ops_of (run)->fetch (agent, run) : PX_OK;
    if (run->stopped)
        return pxi_fail (PX_ECANCELLED, why, "no longer needed");
    if (err == PX_EAGAIN || device->n_running >= PXI_DEVICE_CHUNKS)
        return PX_EAGAIN;
    if (err != PX_OK)
        return pxi_fail (err, why, "cannot fetch the data of the kernel: %s",
                         err == PX_ESTALE ? "its host no longer has it" : px_err_text (err));
    pxi_device_run_spec spec = {.job = pxi_device_job_key (run->attempt.job),
                                .limit_ns = LIMIT_NS,
                                .context = run->id,
                                .verifies = run->attempt.verify_ppm == PXI_CHUNK_VERIFIED};
    err = ops_of (run)->prepare (agent, run, now_ns, &spec, why);
    spec.limit_ns = limit_ns (task_of (device, run), run->n_items, spec.limit_ns);
    err = err == PX_OK ? pxi_device_run (device->client, run->slot, &spec, now_ns) : err;
    if (err != PX_OK && run->slot_data)
        pxi_device_slot_release (device->client, run->slot);
    return err == PX_OK || why[0]
               ? err
               : pxi_fail (err, why, "the kernel cannot be started: %s", px_err_text (err));
}

/* Begin or end a waiting run. False: it has to wait further. */
static bool try_run (pxi_agent *agent, pxi_agent_device *device, pxi_agent_run *run,
                     uint64_t now_ns)
{
    char why[PX_WHY_SIZE] = "";
    if (end_if_banned (agent, run))
        return true;
    px_err err = begin (agent, device, run, now_ns, why);
    if (err == PX_OK) {
        run->begun_ns = now_ns;
        device->n_running++;
        pxi_device_fetch_end (run);
        pxi_list_remove (&run->in_executor);
        pxi_list_add_last (&device->running, &run->in_executor);
    } else if (err != PX_EAGAIN) {
        give_up (agent, run, err, err == PX_ENOTASK, why);
    }
    return err != PX_EAGAIN;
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

/* Pass on the text of a kernel whose result has no room for it, as that of a task. */
static void print (pxi_agent *agent, const pxi_agent_run *run,
                   const pxi_device_completion *completion)
{
    enum { PIECE_BYTES = 4096 };
    pxi_output piece = {.stream = 1};
    memcpy (piece.peer, agent->name, sizeof piece.peer);
    for (size_t at = 0; at < completion->printed_size; at += piece.size) {
        piece.text = completion->printed + at;
        piece.size = pxi_min (completion->printed_size - at, PIECE_BYTES);
        const char *end = memrchr (piece.text, '\n', piece.size);
        piece.size = end ? (size_t)(end + 1 - piece.text) : piece.size;
        pxi_printing_of_run (agent, run->attempt.job, run->id, &piece);
    }
}

static void warn (pxi_agent *agent, const pxi_agent_run *run, const char *warning)
{
    char line[PXI_TEXT_MAX];
    pxi_output piece = {.stream = 2, .text = line};
    memcpy (piece.peer, agent->name, sizeof piece.peer);
    pxi_format (line, sizeof line, "peerexec: warning: kernel '%.100s' on %s: %.500s\n",
                run->module->task_names[run->attempt.task], agent->name, warning);
    piece.size = strlen (line);
    pxi_printing_of_run (agent, run->attempt.job, run->id, &piece);
}

/* Return the time that a run is measured by. That of a chunk includes the copies of its bytes, so that it compares with
 * C, but not the time during which another chunk was running. That of a step is its kernel's, or 0 after compiling. */
static uint64_t measure (pxi_agent_device *device, const pxi_agent_run *run,
                         const pxi_device_completion *completion)
{
    const uint64_t from_ns = pxi_max (run->begun_ns, device->ended_ns);
    device->ended_ns = pxi_clock_ns ();
    if (pxi_attempt_is_step (&run->attempt))
        return completion->first ? 0 : completion->kernel_ns;
    const uint64_t ns = device->ended_ns - from_ns;
    return is_launch (run) ? pxi_above (pxi_max (ns, completion->total_ns), completion->check_ns)
                           : ns;
}

static void succeed (pxi_agent *agent, pxi_agent_device *device, pxi_agent_run *run,
                     const pxi_device_completion *completion)
{
    pxi_device_task *task = task_of (device, run);
    pxi_outcome outcome = {.code = PX_OK, .value = ops_of (run)->result (agent, run, completion)};
    run->kernel_ns = measure (device, run, completion);
    run->first = completion->first;
    if (!outcome.value || run->stopped) {
        pxi_bytes_release (outcome.value);
        give_up (agent, run, run->stopped ? PX_ECANCELLED : PX_ENOMEM, false,
                 run->stopped ? "no longer needed" : px_err_text (PX_ENOMEM));
        return;
    }
    if (!run->attempt.n_data)
        print (agent, run, completion);
    if (completion->text[0])
        warn (agent, run, completion->text);
    task->n_failures = run->n_items ? 0 : task->n_failures;
    task->n_chunks += run->n_items != 0;
    task->n_items += run->n_items;
    if (!completion->first && run->n_items) {
        task->chunk_items += run->n_items - task->chunk_items / RATE_PARTS;
        task->chunk_ns += run->kernel_ns - task->chunk_ns / RATE_PARTS;
    }
    agent->subtasks_run++;
    finish (agent, run, PXI_RESULT_OK, run->kernel_ns, &outcome);
}

/* Count a failure, unless the helper ended because of another chunk, or the chunk never began. A launch may fail
 * because of its arguments, which says nothing about the next. So its kernel is banned only if it does not compile, or
 * hangs, and only if the next launch cannot bring another source. */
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
        banned &= !run->has_own_source;
    }
    char advised[PX_WHY_SIZE];
    if (is_launch (run) && err == PX_ETIMEOUT && !completion->program_failed) {
        pxi_fail (err, advised, "%s: if the kernel needs more time, raise limit_s in its range",
                  text);
        text = advised;
    }
    /* Programs print this code, so the user learns why a launch does not use the device. */
    give_up (agent, run,
             is_launch (run) && !pxi_attempt_is_step (&run->attempt) && err == PX_ETOOBIG
                 ? PX_EFAILED
                 : err,
             banned, text);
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
    PXI_LIST_EACH_OF_SAFE (pxi_agent_run, run, in_executor, &device->waiting) {
        const bool has_left = try_run (agent, device, run, now_ns);
        device->n_waiting -= has_left;
        done |= has_left;
    }
    pxi_device_drop_unused (device, now_ns);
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
