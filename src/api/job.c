/* Jobs: checks what the application gives, and hands it to the agent. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/verify.h>

#include "agent/ask.h"
#include "agent/description.h"
#include "agent/monitor/facts.h"
#include "agent/spec.h"
#include "api/console.h"
#include "api/job.h"
#include "api/keep.h"
#include "api/peer.h"
#include "api/try.h"
#include "api/tuning/tuning.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/number.h"
#include "base/schedule.h"
#include "base/print.h"
#include "base/sized.h"
#include "core/idle.h"
#include "core/need.h"
#include "device/source.h"
#include "exec/port.h"
#include "module/range.h"
#include "module/values.h"
#include "module/variables/variables.h"
#include "snapshot/nest.h"
#include "store/job_ids.h"

#define OUTPUT_SIZE_MAX (UINT64_C (64) << 20) /* by default */

static px_err copy_options (const px_job_options *given, px_job_options *options)
{
    *options = (px_job_options)PX_JOB_OPTIONS_INIT;
    if (!given)
        return PX_OK;
    if (given->size < offsetof (px_job_options, n_numbers) || given->size > PXI_SIZED_MAX)
        return PX_EINVAL;
    pxi_sized_copy (options, sizeof *options, given, given->size);
    options->size = sizeof *options;
    return options->n_numbers && !options->numbers ? PX_EINVAL : PX_OK;
}

/* ---- submitting ------------------------------------------------------------------------------- */

static px_err add_need (pxi_root *root, const char *fact, const char *for_what, char *why)
{
    size_t used = strlen (root->need), room = sizeof root->need - used;
    if ((size_t)snprintf (root->need + used, room, "%s%s", used ? " " : "", fact) >= room)
        return pxi_fail (PX_ETOOBIG, why,
                         "the constraint (--need) is too long, because peerexec must append a "
                         "condition for %s: shorten the constraint",
                         for_what);
    return PX_OK;
}

/* Send the program's PX_GLOBAL () variables with the job. */
static px_err add_values (pxi_root *root, char *why)
{
    uint8_t values[PX_GLOBALS_SIZE_MAX];
    if (!root->module->values_size)
        return PX_OK;
    pxi_values_get (root->module, values);
    return pxi_spec_set_values (&root->spec, values, root->module->values_size, why);
}

/* Read the tasks' code here, where it delays no event loop. A standby has to compare the variables by itself. */
static px_err add_variables (pxi_root *root, const px_peer *peer, char *why)
{
    const pxi_module *module = root->module;
    uint64_t key = 0;
    px_err err = PX_OK;
    if (module->variables)
        pxi_variables_prepare (module->variables);
    if (root->n_copies && module->variables)
        key = pxi_variables_lenient_key (module->variables, root->task);
    else if (root->n_copies && module->is_told)
        err = pxi_ask_variables (pxi_agent_configuration (peer->agent)->executor, module,
                                 root->task, &key, why);
    return err == PX_OK && key ? pxi_spec_set_variables (&root->spec, key, why) : err;
}

/* Tasks that the submitter cannot take over need its record if they cannot ask it. */
static px_err add_record (pxi_root *root, const px_peer *peer, char *why)
{
    char record[PXI_RECORD_SIZE_MAX];
    const bool has_key = pxi_agent_configuration (peer->agent)->key != NULL;
    if (root->module->is_internal || root->module->is_builtin ||
        (!root->n_copies && (has_key || !root->need[0])))
        return PX_OK;
    const size_t size = pxi_record_write (peer->shipped, peer->n_shipped, record);
    return pxi_spec_set_record (&root->spec, record, size, why);
}

/* Keep subtasks from peers that would run them in threads. This peer is one of those. */
static px_err add_processes (pxi_root *root, char *why)
{
    px_err err = add_need (root, PXI_FACT_PROCESSES, "--px-processes", why);
    return err != PX_OK ? err : pxi_spec_set (&root->spec, PXI_SPEC_PROCESSES, why);
}

/* Keep subtasks from this peer. */
static px_err add_absence (pxi_root *root, const char *name, char *why)
{
    char fact[PX_NAME_SIZE_MAX + sizeof "name!="];
    snprintf (fact, sizeof fact, "name!=%s", name);
    root->is_only_absent = !root->need[0];
    return strstr (root->need, fact) ? PX_OK : add_need (root, fact, "--px-not-here", why);
}

/* Occurrences start at whole seconds. */
static px_err add_schedule (pxi_root *root, const px_job_options *options)
{
    const uint64_t first_ns = pxi_max (options->start_ns, pxi_clock_unix_ns ());
    const uint64_t first_s = first_ns / PXI_SECOND + (first_ns % PXI_SECOND != 0);
    if (first_s > UINT32_MAX)
        return pxi_fail (PX_EINVAL, options->why, "a periodic job must start before the year 2106");
    pxi_schedule schedule =
        pxi_schedule_make ((uint32_t)first_s, (uint32_t)(options->every_ns / PXI_SECOND));
    schedule.limit_ns = options->timeout_ns;
    root->is_periodic = true;
    root->start_ns = first_s * PXI_SECOND;
    return pxi_spec_set_schedule (&root->spec, &schedule, options->why);
}

static bool has_kernels (const pxi_module *module)
{
    for (uint32_t i = 0; module && module->range_of && i < module->n_tasks; i++) {
        if (module->range_of[i] && pxi_range_def_is_kernel (module->range_of[i]))
            return true;
    }
    return false;
}

static px_err fill_root (pxi_root *root, const px_peer *peer, const void *input, size_t input_size,
                         px_job_options *options)
{
    pxi_agent *agent = peer->agent;
    pxi_description_line (root->label.name, sizeof root->label.name,
                          options->name && *options->name ? options->name : root->full_name);
    root->label.total = options->total;
    root->part_of = options->part_of ? options->part_of->root->id.number : 0;
    root->timeout_ns = options->timeout_ns;
    root->compared.wanted = options->verify;
    root->compared.has_kernels = options->verify > 0 && has_kernels (root->module);
    root->n_wanted = options->want;
    root->n_copies = options->copies;
    root->start_ns = options->start_ns;
    root->leave_ns = options->copies ? options->leave_ns : 0;
    root->question_context = options->question_context;
    root->talks = options->talks != 0;
    root->talk_size_max = pxi_agent_configuration (agent)->input_size_max;
    root->secret = options->copies ? pxi_system_seed () : 0;
    if (options->need)
        strcpy (root->need, options->need); /* checked */
    root->output = options->output;
    root->output_context = options->output_context;
    root->output_left = options->output_size_max ? options->output_size_max : OUTPUT_SIZE_MAX;
    pxi_source_look (root->module);
    root->input = pxi_bytes_copy (input, input_size);
    if (!root->input)
        return PX_ENOMEM;
    px_err err = pxi_spec_encode (options, pxi_agent_configuration (agent)->branch_number,
                                  peer->number_rises, &root->spec, options->why);
    if (err == PX_OK)
        err = add_values (root, options->why);
    if (err == PX_OK && peer->stays_free)
        err = add_absence (root, px_peer_name (peer), options->why);
    if (err == PX_OK && peer->wants_processes && !root->module->is_builtin)
        err = add_processes (root, options->why);
    if (err == PX_OK && peer->bench_need && *peer->bench_need)
        err = add_need (root, peer->bench_need, "peer-bench", options->why);
    const pxi_submitter submitter = pxi_agent_submitter (agent);
    if (err == PX_OK && root->n_copies)
        err = pxi_spec_lock (&root->spec, root->secret, &submitter, options->why);
    if (err == PX_OK && !root->module->is_internal)
        err = add_variables (root, peer, options->why);
    if (err == PX_OK && options->every_ns)
        err = add_schedule (root, options);
    else if (err == PX_OK && root->start_ns)
        err = pxi_spec_set_start (&root->spec, root->start_ns, options->why);
    /* Without room for this, a subtask that runs twice prints twice. */
    if (err == PX_OK && root->output == pxi_console_print)
        pxi_spec_set (&root->spec, PXI_SPEC_PRINTS_ONCE, NULL);
    /* A program may use all points. Its jobs then name no user. */
    if (err == PX_OK) {
        err = pxi_spec_set_owner (&root->spec, pxi_agent_user (agent), options->priority,
                                  options->why);
        err = err == PX_EFULL && !options->priority ? PX_OK : err;
    }
    /* Without room for this, loops within remote tasks are serial. */
    if (err == PX_OK && pxi_nest_is_enabled ())
        pxi_spec_set (&root->spec, PXI_SPEC_NESTS, NULL);
    if (err == PX_OK && root->part_of)
        err = pxi_spec_set_part_of (&root->spec, root->part_of);
    if (err == PX_OK)
        err = add_record (root, peer, options->why);
    /* The specification goes with every subtask, so it has the label only if heirs need it. */
    return err == PX_OK && root->n_copies ? pxi_spec_set_label (&root->spec, &root->label) : err;
}

static px_err submit (const px_peer *peer, pxi_root *root, const void *input, size_t input_size,
                      px_job_options *options, px_job **job_p)
{
    px_job *job = malloc (sizeof *job);
    if (!job)
        return PX_ENOMEM;
    pxi_tuned_numbers numbers;
    px_err err = pxi_tuning_begin_job (peer->tuning, peer->agent, root, options, &numbers);
    if (err == PX_OK)
        err = fill_root (root, peer, input, input_size, options);
    if (err == PX_OK)
        err = pxi_agent_submit (peer->agent, root);
    if (err != PX_OK) {
        free (job);
        return err;
    }
    job->root = pxi_root_acquire (root);
    job->process = getpid ();
    job->tuning = pxi_tuning_acquire (peer->tuning);
    *job_p = job;
    return PX_OK;
}

/* Count the job once, whichever thread sees its end first. */
static void end_for_tuning (px_job *job)
{
    pxi_tuning *tuning = __atomic_exchange_n (&job->tuning, NULL, __ATOMIC_ACQ_REL);
    if (tuning)
        pxi_tuning_end_job (tuning, job->root);
    pxi_tuning_release (tuning);
}

/* End a job of px_main (). */
static void end_for_program (px_job *job, const px_outcome *outcome)
{
    px_peer *peer = __atomic_exchange_n (&job->program, NULL, __ATOMIC_ACQ_REL);
    if (!peer)
        return;
    const bool is_of_loops = job->root->module->is_builtin;
    for (size_t i = 0; peer->is_tried && i < outcome->n_failures; i++)
        pxi_try_note_failure (&outcome->failures[i]);
    pxi_log_deliver (pxi_agent_log (peer->agent), PXI_LOG_DELIVER_NS);
    pxi_console_end (peer->console, job->root, outcome);
    peer->n_unfinished -= !is_of_loops;
}

static px_err submit_task (px_peer *peer, const char *task, const void *input, size_t input_size,
                           px_job_options *options, px_job **job_p)
{
    pxi_agent *agent = peer->agent;
    const pxi_module *module;
    uint32_t index;
    if (options->need && !pxi_need_check (options->need, options->why))
        return PX_EINVAL;
    if (!(options->verify >= 0 && options->verify <= 1))
        return pxi_fail (PX_EINVAL, options->why,
                         "px_job_options.verify is %g: expected a fraction from 0 to 1",
                         options->verify);
    if (options->copies > PXI_COPIES_MAX)
        return pxi_fail (PX_EINVAL, options->why,
                         "px_job_options.copies is %u, but the maximum is %d", options->copies,
                         PXI_COPIES_MAX);
    if (options->priority < -PXI_PRIORITY_MAX || options->priority > PXI_PRIORITY_MAX)
        return pxi_fail (PX_EINVAL, options->why,
                         "px_job_options.priority is %d: expected -%d to %d",
                         (int)options->priority, PXI_PRIORITY_MAX, PXI_PRIORITY_MAX);
    if (options->every_ns && (!options->copies || options->every_ns % PXI_SECOND ||
                              options->every_ns > PXI_PERIOD_MAX_NS))
        return pxi_fail (
            PX_EINVAL, options->why,
            "a periodic job (px_job_options.every_ns) needs replicas (px_job_options.copies), and "
            "an interval of whole seconds, at most 366 days");
    if (options->talks && options->copies)
        return pxi_fail (PX_EINVAL, options->why,
                         "a job that exchanges messages with its submitter (px_job_options.talks) "
                         "cannot have replicas (px_job_options.copies): set only one of them");
    px_err err =
        pxi_registry_task (pxi_agent_registry (agent), task, &module, &index, options->why);
    if (err != PX_OK)
        return err;
    if (input_size > pxi_agent_configuration (agent)->input_size_max)
        return pxi_fail (PX_ETOOBIG, options->why, "an input" PXI_OVER_LIMIT PXI_INPUT_RAISED,
                         input_size, pxi_agent_configuration (agent)->input_size_max,
                         (double)pxi_agent_configuration (agent)->input_size_max / (1 << 20));
    pxi_root *root = pxi_root_new (module, index, options->trace != 0);
    if (!root)
        return PX_ENOMEM;
    if (module->is_builtin) { /* sandboxes verify the job of loops, and it idles between them */
        options->verify = 0;
        err = submit (peer, root, input, input_size, options, job_p);
        if (err == PX_OK)
            (*job_p)->program = peer;
        pxi_root_release (root);
        return err;
    }
    peer->n_unfinished++; /* before a task can call exit () */
    err = submit (peer, root, input, input_size, options, job_p);
    peer->n_unfinished -= err != PX_OK;
    if (err == PX_OK)
        (*job_p)->program = peer->console ? peer : NULL;
    pxi_root_release (root);
    return err;
}

px_err pxi_job_refuse (px_peer *peer, const char *task, px_err err, const char *reason, char *why)
{
    bool by_profile = err == PX_ECONFIG || err == PX_ESYSTEM;
    reason = *reason ? reason : px_err_text (err);
    if (peer && pxi_agent_is_here (peer->agent)) {
        pxi_log_sink *log = pxi_agent_log (peer->agent);
        pxi_log (log, PX_LOG_ERROR, by_profile ? "profile" : "job", "%.64s: %s",
                 task ? task : "a job", reason);
        pxi_log_deliver (log, PXI_LOG_DELIVER_NS);
    }
    return pxi_fail (err, why, "%s", reason);
}

px_err px_job_submit (px_peer *peer, const char *task, const void *input, size_t input_size,
                      const px_job_options *given, px_job **job_p)
{
    PXI_KEEP_ERRNO;
    px_job_options options;
    char why[PX_WHY_SIZE] = "";
    px_err err = copy_options (given, &options);
    if (err != PX_OK)
        return pxi_job_refuse (peer, task, err,
                               "px_job_options.size is wrong, or n_numbers is set while numbers is "
                               "NULL: initialize the options with PX_JOB_OPTIONS_INIT",
                               NULL);
    if (!peer || !task || !job_p || (input_size && !input))
        return pxi_job_refuse (peer, task, PX_EINVAL,
                               "an argument is NULL: the peer, the task, the input, or the pointer "
                               "that receives the job",
                               options.why);
    if (!pxi_agent_is_here (peer->agent))
        return pxi_fail (
            PX_ESTATE, options.why,
            "a peer cannot be used after fork (): open a new peer in the child process");
    if (!options.output && peer->console) {
        options.output = pxi_console_print;
        options.output_context = peer->console;
        options.output_size_max = options.output_size_max ? options.output_size_max : UINT64_MAX;
    }
    if (!options.want)
        options.want = peer->want;
    if (!options.need)
        options.need = peer->need;
    if (!options.name)
        options.name = peer->job_name;
    if (!options.priority)
        options.priority = peer->priority;
    /* A measured run must not reuse the results of the run before. */
    options.compute_again |= peer->compute_again || peer->bench_need;
    if (!(options.verify > 0))
        options.verify = options.verify < 0 ? options.verify : peer->verify;
    char *wanted = options.why;
    options.why = why;
    pxi_fault_catch (peer->on_fault);
    err = submit_task (peer, task, input, input_size, &options, job_p);
    if (err != PX_OK) {
        pxi_fault_leave (peer->on_fault);
        return pxi_job_refuse (peer, task, err, why, wanted);
    }
    (*job_p)->on_fault = peer->on_fault;
    pxi_log_deliver (pxi_agent_log (peer->agent), PXI_LOG_DELIVER_NS);
    return PX_OK;
}

px_err px_job_wait (px_job *job, uint64_t deadline_ns, px_outcome *outcome)
{
    PXI_KEEP_ERRNO;
    if (!pxi_job_is_here (job))
        return PX_ESTATE;
    pxi_fault_catch (job->on_fault); /* another job may have ended meanwhile */
    const px_peer *program = __atomic_load_n (&job->program, __ATOMIC_ACQUIRE);
    px_err err = program ? pxi_console_wait (program->console, job->root, deadline_ns, outcome)
                         : pxi_root_wait (job->root, deadline_ns, outcome);
    if (err == PX_OK) {
        end_for_tuning (job);
        end_for_program (job, outcome);
    }
    return err;
}

px_err px_job_fd (px_job *job, int *fd)
{
    if (!job || !fd)
        return PX_EINVAL;
    pxi_standard_fill ();
    return pxi_job_is_here (job) ? pxi_root_fd (job->root, fd) : PX_ESTATE;
}

void px_job_cancel (px_job *job)
{
    PXI_KEEP_ERRNO;
    if (pxi_job_is_here (job))
        pxi_agent_cancel (job->root);
}

px_err px_job_progress_read (px_job *job, px_job_progress *progress)
{
    size_t size = progress ? progress->size : 0;
    if (size < sizeof progress->size || size > PXI_SIZED_MAX)
        return PX_EINVAL;
    if (!pxi_job_is_here (job))
        return PX_ESTATE;
    px_job_progress now;
    pthread_mutex_lock (&job->root->lock);
    now = job->root->progress;
    pthread_mutex_unlock (&job->root->lock);
    now.size = size < sizeof now ? size : sizeof now;
    memcpy (progress, &now, now.size);
    return PX_OK;
}

px_err px_job_report (px_job *job, const px_report *report)
{
    PXI_KEEP_ERRNO;
    if (!job)
        return PX_EINVAL;
    return !pxi_job_is_here (job) || job->root->is_attached
               ? PX_ESTATE
               : pxi_description_report (job->root, report);
}

px_err px_job_report_running (px_job *job, const px_running *units, size_t n_units)
{
    PXI_KEEP_ERRNO;
    if (!job || (n_units && !units))
        return PX_EINVAL;
    return !pxi_job_is_here (job) || job->root->is_attached
               ? PX_ESTATE
               : pxi_description_report_running (job->root, units, n_units);
}

px_err px_job_note_idle (px_job *job, px_idle_cause cause)
{
    if (!job || (uint32_t)cause >= PXI_IDLE_CAUSES)
        return PX_EINVAL;
    job->root->idle_cause = cause;
    return PX_OK;
}

px_err px_job_why (px_job *job, char *text, size_t size)
{
    if (!job || !text || !size)
        return PX_EINVAL;
    if (!pxi_job_is_here (job))
        return PX_ESTATE;
    pthread_mutex_lock (&job->root->lock);
    pxi_format (text, size, "%s", job->root->why);
    pthread_mutex_unlock (&job->root->lock);
    return PX_OK;
}

size_t px_job_shares (px_job *job, px_job_share *shares, size_t n_max)
{
    return pxi_job_is_here (job) ? pxi_root_shares (job->root, shares, n_max) : 0;
}

size_t px_job_bystanders (px_job *job, px_bystander *bystanders, size_t n_max)
{
    return pxi_job_is_here (job) ? pxi_root_bystanders (job->root, bystanders, NULL, n_max) : 0;
}

size_t px_job_reasons (px_job *job, px_reason *reasons, size_t n_max)
{
    return pxi_job_is_here (job) ? pxi_root_bystanders (job->root, NULL, reasons, n_max) : 0;
}

size_t px_job_bystanders_print (px_job *job, char *text, size_t size)
{
    if (size)
        text[0] = 0;
    return pxi_job_is_here (job) ? pxi_root_print_bystanders (job->root, text, size) : 0;
}

px_err px_job_verified_read (px_job *job, px_job_verified *verified)
{
    size_t size = verified ? verified->size : 0;
    if (size < sizeof verified->size || size > PXI_SIZED_MAX)
        return PX_EINVAL;
    if (!pxi_job_is_here (job))
        return PX_ESTATE;
    pthread_mutex_lock (&job->root->lock);
    px_job_verified now = pxi_compared_read (&job->root->compared);
    pthread_mutex_unlock (&job->root->lock);
    now.size = size < sizeof now ? size : sizeof now;
    memcpy (verified, &now, now.size);
    return PX_OK;
}

size_t px_job_differences (px_job *job, px_difference *differences, size_t n_max)
{
    if (!pxi_job_is_here (job))
        return 0;
    pthread_mutex_lock (&job->root->lock);
    const pxi_compared *compared = &job->root->compared;
    size_t n = compared->n < n_max ? compared->n : n_max, n_all = compared->n;
    if (n)
        memcpy (differences, compared->differences, n * sizeof *differences);
    pthread_mutex_unlock (&job->root->lock);
    return n_all;
}

size_t px_job_verified_print (px_job *job, char *text, size_t size)
{
    if (size)
        text[0] = 0;
    if (!pxi_job_is_here (job))
        return 0;
    pthread_mutex_lock (&job->root->lock);
    size_t needed = pxi_compared_print (&job->root->compared, text, size);
    pthread_mutex_unlock (&job->root->lock);
    return needed;
}

size_t px_job_points (px_job *job, px_job_point *points, size_t n_max)
{
    return pxi_job_is_here (job) ? pxi_root_points (job->root, points, n_max) : 0;
}

size_t px_job_requests (px_job *job, px_job_request *requests, size_t n_max)
{
    return pxi_job_is_here (job) ? pxi_root_requests (job->root, requests, n_max) : 0;
}

px_err px_job_trace (px_job *job, const char *path)
{
    if (!path)
        return PX_EINVAL;
    pxi_standard_fill ();
    return pxi_job_is_here (job) ? pxi_root_trace_write (job->root, path) : PX_ESTATE;
}

void px_job_free (px_job **job_p)
{
    PXI_KEEP_ERRNO;
    px_job *job = job_p ? *job_p : NULL;
    if (!job)
        return;
    *job_p = NULL;
    if (pxi_job_is_here (job)) {
        end_for_tuning (job);
        if (job->root->is_attached && pxi_root_is_done (job->root) &&
            (job->root->outcome.code == PX_OK || job->root->outcome.code == PX_EFAILED))
            pxi_job_ids_forget (job->root->id);
        if (job->root->is_attached)
            pxi_agent_detach (job->root);
        else
            pxi_agent_cancel (job->root);
        pxi_root_trace_end (job->root);
        pxi_root_release (job->root);
        pxi_fault_leave (job->on_fault);
    }
    free (job);
}
