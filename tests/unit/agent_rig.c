/* See agent_rig.h. */
#include "agent/agent.h"
#include "agent/alarm.h"
#include "agent/blob.h"
#include "agent/contacts.h"
#include "agent/host.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/notices.h"
#include "agent/open.h"
#include "agent/process/executors.h"
#include "agent/process/printing.h"
#include "agent/process/process.h"
#include "agent/process/processes.h"
#include "agent/program.h"
#include "agent/progress.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "agent_rig.h"

#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <peerexec/device.h>
#include "base/clock.h"
#include "net/diagnosis.h"

#include "leak.h"

static px_err one (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}

static px_err two (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}

static px_err wide_c (px_task *task, const px_chunk *chunk)
{
    return PX_OK;
}

static const px_arg wide_args[] = {PX_OUT (char)};

PX_MODULE ("port", "1")
PX_TASK (one)
PX_TASK (two)
PX_RANGE_TASK (wide, wide_c, wide_args, "kernel", "wide", 1)

struct rig rig;

void __wrap_pxi_core_step (pxi_core *core, const pxi_event *event, pxi_actions *actions);
uint32_t __wrap_pxi_core_away (const pxi_core *core, pxi_away_look *looks, uint32_t n_max);
bool __wrap_pxi_core_awaits (const pxi_core *core, const pxi_shared_name *name);
bool __wrap_pxi_core_awaits_part (const pxi_core *core, const pxi_message *message);
bool __wrap_pxi_core_trusts (const pxi_core *core, uint64_t peer);
uint32_t __wrap_pxi_core_peers (const pxi_core *core, uint64_t now_ns, pxi_peer_look *looks,
                                uint32_t n_max);
pxi_root_look __wrap_pxi_core_root (const pxi_core *core, pxi_job_id job);
px_err __wrap_pxi_transport_send (pxi_transport *transport, const pxi_address *address,
                                  pxi_link link, pxi_bytes **frames, uint32_t n_frames);
bool __wrap_pxi_transport_is_near (const pxi_transport *transport, pxi_link link);
pxi_large __wrap_pxi_transport_large (const pxi_transport *transport);
void __wrap_pxi_transport_drop (pxi_transport *transport, pxi_large large);
uint64_t __wrap_pxi_transport_sending_since_ns (const pxi_transport *transport, pxi_link link);
pxi_arrival __wrap_pxi_transport_arrival (const pxi_transport *transport, pxi_link link);
uint32_t __wrap_pxi_transport_waiting (const pxi_transport *transport, pxi_link link);
int __wrap_pxi_pool_new (const pxi_executor_config *config, pxi_executor **executor);
void __wrap_pxi_transport_count (const pxi_transport *transport, pxi_transport_stats *stats);
void __wrap_pxi_transport_hold (pxi_transport *transport, bool held);
void __wrap_pxi_transport_flush (pxi_transport *transport);
pxi_diagnosis __wrap_pxi_diagnose (const pxi_transport *transport, const pxi_address *address);
uint64_t __wrap_pxi_clock_ns (void);
uint64_t __wrap_px_deadline_ns (uint64_t duration_ns);
int __wrap_pthread_cond_timedwait (pthread_cond_t *changed, pthread_mutex_t *lock,
                                   const struct timespec *until);
int __real_pthread_cond_timedwait (pthread_cond_t *changed, pthread_mutex_t *lock,
                                   const struct timespec *until);
void __wrap_pxi_log (pxi_log_sink *sink, px_log_level level, const char *scope, const char *format,
                     ...) __attribute__ ((format (printf, 4, 5)));
void __real_pxi_agent_alarm_set (pxi_agent *agent, pxi_agent_alarm *alarm, pxi_alarm_fn *ring,
                                 void *owner, uint64_t at_ns);
void __wrap_pxi_agent_alarm_set (pxi_agent *agent, pxi_agent_alarm *alarm, pxi_alarm_fn *ring,
                                 void *owner, uint64_t at_ns);
px_err __real_pxi_process_start (const pxi_program *program, const pxi_module *module,
                                 uint64_t part_size_max, pxi_process **process_p, char *why);
px_err __wrap_pxi_process_start (const pxi_program *program, const pxi_module *module,
                                 uint64_t part_size_max, pxi_process **process_p, char *why);
px_err __wrap_pxi_process_open (pxi_process *process, const pxi_executor_config *config,
                                pxi_bytes *spec);
bool __wrap_pxi_process_step (pxi_process *process, uint32_t budget);
void __wrap_pxi_process_end (pxi_process *process);
void __wrap_pxi_process_kill (pxi_process *process);
bool __wrap_pxi_process_reap (pxi_process *process);

/* ---- the core --------------------------------------------------------------------------------- */

static uint64_t payloads[4 * MOST]; /* that the core would have to forget */
static uint32_t n_payloads;

static void keep (uint64_t blob)
{
    cr_assert_lt (n_payloads, 4 * MOST);
    if (blob)
        payloads[n_payloads++] = blob;
}

static void keep_payloads (const pxi_event *event)
{
    const pxi_message *message = event->message;
    keep (event->blob);
    keep (event->attempt.blob);
    for (uint32_t i = 0; i < event->n_taken; i++) {
        keep (event->taken[i].attempt.blob);
        keep (event->taken[i].attempt.shared_blob);
    }
    for (uint32_t i = 0; message && i < pxi_message_attempts (message).n; i++)
        keep (pxi_message_attempts (message).items[i].blob);
    for (uint32_t i = 0; message && i < pxi_message_results (message).n; i++)
        keep (pxi_message_results (message).items[i].blob);
    keep (message ? message->blob : 0);
}

void rig_forget_all (void)
{
    while (n_payloads)
        forget (payloads[--n_payloads]);
}

/* It only listens. */
void __wrap_pxi_core_step (pxi_core *core, const pxi_event *event, pxi_actions *actions)
{
    cr_assert_lt (rig.n_heard, MOST);
    heard *next = &rig.heard[rig.n_heard++];
    next->event = *event;
    rig.has_left = false;
    *actions = (pxi_actions){0};
    if (event->n_taken)
        memcpy (next->taken, event->taken, event->n_taken * sizeof *event->taken);
    if (event->message && pxi_message_attempts (event->message).n)
        next->attempt = pxi_message_attempts (event->message).items[0];
    if (event->message && pxi_message_results (event->message).n)
        next->returned = pxi_message_results (event->message).items[0];
    if (event->message)
        next->event.blob = event->message->blob;
    tell_event (event);
    keep_payloads (event);
}

uint32_t __wrap_pxi_core_away (const pxi_core *core, pxi_away_look *looks, uint32_t n_max)
{
    memcpy (looks, rig.away, rig.n_away * sizeof *looks);
    return rig.n_away;
}

uint32_t __wrap_pxi_core_peers (const pxi_core *core, uint64_t now_ns, pxi_peer_look *looks,
                                uint32_t n_max)
{
    memcpy (looks, rig.peers, rig.n_peers * sizeof *looks);
    return rig.n_peers;
}

bool __wrap_pxi_core_awaits (const pxi_core *core, const pxi_shared_name *name)
{
    return true;
}

bool __wrap_pxi_core_awaits_part (const pxi_core *core, const pxi_message *message)
{
    return true;
}

bool __wrap_pxi_core_trusts (const pxi_core *core, uint64_t peer)
{
    return true;
}

pxi_root_look __wrap_pxi_core_root (const pxi_core *core, pxi_job_id job)
{
    return rig.root;
}

/* ---- the transport ---------------------------------------------------------------------------- */

px_err __wrap_pxi_transport_send (pxi_transport *transport, const pxi_address *address,
                                  pxi_link link, pxi_bytes **frames, uint32_t n_frames)
{
    cr_assert_lt (rig.n_sent, MOST);
    sent_frames *next = &rig.sent[rig.n_sent++];
    *next = (sent_frames){.link = link, .n_frames = n_frames};
    memcpy (next->frames, frames, n_frames * sizeof *frames);
    tell_message (link, frames, n_frames);
    return PX_OK;
}

bool __wrap_pxi_transport_is_near (const pxi_transport *transport, pxi_link link)
{
    return rig.is_near;
}

pxi_large __wrap_pxi_transport_large (const pxi_transport *transport)
{
    return (pxi_large){LINK, rig.large};
}

void __wrap_pxi_transport_drop (pxi_transport *transport, pxi_large large)
{
    rig.dropped = large.number;
    tell ("link %-4u message %u is dropped\n", (unsigned)large.link, large.number);
}

uint64_t __wrap_pxi_transport_sending_since_ns (const pxi_transport *transport, pxi_link link)
{
    return link == LINK ? rig.sending_since_ns : 0;
}

pxi_arrival __wrap_pxi_transport_arrival (const pxi_transport *transport, pxi_link link)
{
    return (pxi_arrival){0};
}

uint32_t __wrap_pxi_transport_waiting (const pxi_transport *transport, pxi_link link)
{
    return rig.n_waiting;
}

void __wrap_pxi_transport_count (const pxi_transport *transport, pxi_transport_stats *stats)
{
    *stats = (pxi_transport_stats){.links = 1};
}

pxi_diagnosis __wrap_pxi_diagnose (const pxi_transport *transport, const pxi_address *address)
{
    return PXI_DIAGNOSIS_REFUSED;
}

static bool is_held = true; /* as in a pass of the loop */

void __wrap_pxi_transport_hold (pxi_transport *transport, bool held)
{
    is_held = held;
}

void __wrap_pxi_transport_flush (pxi_transport *transport)
{
    rig.has_left = !is_held;
}

/* ---- executors --------------------------------------------------------------------------------- */

static void take_command (pxi_executor *executor, pxi_command *command)
{
    tell_command (command);
    rig.left_before = rig.has_left;
    cr_assert_lt (rig.n_commands, MOST);
    rig.commands[rig.n_commands++] = *command;
}

static void destroy_executor (pxi_executor **executor)
{
    free (*executor);
    *executor = NULL;
}

int __wrap_pxi_pool_new (const pxi_executor_config *config, pxi_executor **executor)
{
    static const pxi_executor_ops ops = {take_command, destroy_executor, NULL};
    tell_config (config);
    cr_assert_eq (config->id_base >> PXI_ID_BITS, rig.agent->last_executor);
    *executor = calloc (1, sizeof **executor);
    (*executor)->ops = &ops;
    return PX_OK;
}

/* Start no process, but return descriptors that can be watched. */
px_err __wrap_pxi_process_start (const pxi_program *program, const pxi_module *module,
                                 uint64_t part_size_max, pxi_process **process_p, char *why)
{
    if (!rig.has_programs)
        return __real_pxi_process_start (program, module, part_size_max, process_p, why);
    pxi_process *process = *process_p = calloc (1, sizeof *process);
    process->module = module;
    process->child = (pxi_child){.pid = 77, .fd = eventfd (0, 0)};
    process->pipe.channel.fd = eventfd (0, 0);
    tell ("process   started, parts of %u bytes at most\n", (unsigned)part_size_max);
    return PX_OK;
}

static void leave_process (pxi_executor **executor)
{
    pxi_process *process = (pxi_process *)*executor;
    tell ("process   has no job any more\n");
    if (process->state == PXI_PROCESS_OPEN)
        process->state = PXI_PROCESS_IDLE;
    *executor = NULL;
}

px_err __wrap_pxi_process_open (pxi_process *process, const pxi_executor_config *config,
                                pxi_bytes *spec)
{
    static const pxi_executor_ops ops = {take_command, leave_process, NULL};
    tell_config (config);
    cr_assert_eq (spec, rig.spec);
    process->executor.ops = &ops;
    process->state = PXI_PROCESS_OPEN;
    return PX_OK;
}

/* The process says that it is ready, and nothing else. */
bool __wrap_pxi_process_step (pxi_process *process, uint32_t budget)
{
    tell ("process   is ready\n");
    process->ready = true;
    return false;
}

static void ends (pxi_process *process, const char *how)
{
    tell ("process   is %s\n", how);
    process->killed = true;
    if (process->state == PXI_PROCESS_IDLE)
        process->state = PXI_PROCESS_ENDING;
}

void __wrap_pxi_process_end (pxi_process *process)
{
    ends (process, "told to end");
}

void __wrap_pxi_process_kill (pxi_process *process)
{
    ends (process, "killed");
}

bool __wrap_pxi_process_reap (pxi_process *process)
{
    if (rig.process_died)
        close (process->pipe.channel.fd);
    return rig.process_died;
}

/* ---- time and log ------------------------------------------------------------------------------ */

uint64_t __wrap_pxi_clock_ns (void)
{
    return rig.now_ns;
}

uint64_t __wrap_px_deadline_ns (uint64_t duration_ns)
{
    return rig.now_ns + duration_ns;
}

/* A deadline in virtual time expires at once. The kernel would compare it with the machine's uptime. */
int __wrap_pthread_cond_timedwait (pthread_cond_t *changed, pthread_mutex_t *lock,
                                   const struct timespec *until)
{
    (void)until;
    return __real_pthread_cond_timedwait (changed, lock, &(struct timespec){0});
}

void __wrap_pxi_log (pxi_log_sink *sink, px_log_level level, const char *scope, const char *format,
                     ...)
{
    char line[PXI_LOG_TEXT_MAX];
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (line, sizeof line, format, arguments);
    va_end (arguments);
    tell ("log %d     %s: %s\n", (int)level, scope, line);
}

static const char *name_of (pxi_alarm_fn *ring)
{
    return ring == pxi_host_alarm        ? "HOST"
           : ring == pxi_progress_alarm  ? "PROGRESS"
           : ring == pxi_jobs_timeout    ? "TIMEOUT"
           : ring == pxi_jobs_overdue    ? "STOP"
           : ring == pxi_processes_alarm ? "WARM"
           : ring == pxi_executors_alarm ? "REST"
           : ring == pxi_contacts_alarm  ? "CONTACT"
           : ring == pxi_printing_alarm  ? "PRINTING"
                                         : "?";
}

void __wrap_pxi_agent_alarm_set (pxi_agent *agent, pxi_agent_alarm *alarm, pxi_alarm_fn *ring,
                                 void *owner, uint64_t at_ns)
{
    tell ("alarm     %s in %llu ms\n", name_of (ring),
          (unsigned long long)((at_ns - rig.now_ns) / PXI_MS));
    __real_pxi_agent_alarm_set (agent, alarm, ring, owner, at_ns);
}

/* ---- beginning and end ------------------------------------------------------------------------- */

pxi_bytes *bytes_of (size_t size)
{
    pxi_bytes *bytes = pxi_bytes_new (size);
    memset (pxi_bytes_data (bytes), 1, size);
    return bytes;
}

static void make_spec (bool traced)
{
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.trace = traced;
    cr_assert_eq (pxi_spec_encode (&options, 16, false, &rig.spec, NULL), PX_OK);
}

void rig_open (bool traced)
{
    memset (&rig, 0, sizeof rig);
    rig.now_ns = 1000 * PXI_SECOND;
    const pxi_agent_config own = {.name = "here",
                                  .key = "a key", /* so that programs come from anywhere */
                                  .slots = 2,
                                  .input_size_max = LIMIT,
                                  .result_size_max = RESULT_LIMIT,
                                  /* the module is compiled in */
                                  .executor = "/nonexistent/px_exec"};
    pxi_agent *agent = rig.agent = pxi_agent_make (&own);
    pxi_module *module = NULL;
    pxi_core_config config = pxi_core_config_default ();
    config.self = (pxi_peer_record){.id = ME, .incarnation = INCARNATION, .slots = 2};
    agent->core = pxi_core_new (&config);
    agent->id = ME;
    agent->incarnation = INCARNATION;
    agent->program.executor.path = agent->config.executor;
    agent->registry = pxi_registry_new ();
    cr_assert_eq (pxi_module_compiled_in (&px_module_v1, &module, NULL), PX_OK);
    rig.module = module;
    tell_open ();
    cr_assert_eq (pxi_registry_add (agent->registry, &module, NULL), PX_OK);
    make_spec (traced);
}

void release_all (void)
{
    for (uint32_t i = 0; i < rig.n_commands; i++)
        pxi_command_release (&rig.commands[i]);
    for (uint32_t i = 0; i < rig.n_sent; i++)
        pxi_bytes_release_all (rig.sent[i].frames, rig.sent[i].n_frames);
    rig.n_commands = rig.n_sent = rig.n_heard = 0;
}

void rig_close (void)
{
    pxi_agent *agent = rig.agent;
    for (pxi_list *link; (link = pxi_list_first (&agent->all_executors));) {
        pxi_notice closed = {.kind = PXI_NOTE_CLOSED};
        pxi_notices_take (agent, PXI_LIST_ENTRY (link, pxi_agent_executor, in_agent)->number,
                          &closed);
    }
    for (uint32_t i = 0; i < rig.n_heard; i++) {
        if (rig.heard[i].event.kind == PXI_EV_FINISHED)
            pxi_blobs_forget (&agent->blobs, rig.heard[i].event.blob);
    }
    cr_assert_eq (pxi_blobs_count (&agent->blobs), 0, "%u payloads are left",
                  pxi_blobs_count (&agent->blobs));
    release_all ();
    pxi_agent_free (agent);
    pxi_bytes_release (rig.spec);
    TEST_NO_LEAKS ();
}

/* ---- what the test does ------------------------------------------------------------------------ */

void does (pxi_action action)
{
    pxi_agent_act (rig.agent, &action);
}

void says (pxi_notice notice)
{
    pxi_notices_take (rig.agent, rig.agent->last_executor, &notice);
}

const heard *hears (pxi_event_kind kind)
{
    for (uint32_t i = rig.n_heard; i-- > 0;) {
        if (rig.heard[i].event.kind == kind)
            return &rig.heard[i];
    }
    return NULL;
}

const pxi_command *given (pxi_command_kind kind)
{
    for (uint32_t i = rig.n_commands; i-- > 0;) {
        if (rig.commands[i].kind == kind)
            return &rig.commands[i];
    }
    return NULL;
}

const pxi_job_id theirs = {THEM, 1};

pxi_action run_of (uint64_t run, uint32_t task)
{
    pxi_action action = {.kind = PXI_DO_RUN, .run = run, .job = theirs, .peer = THEM};
    action.attempt =
        (pxi_attempt){.key = {run, 1}, .job = theirs, .module = rig.module->key, .task = task};
    action.attempt.blob = pxi_blobs_put (
        &rig.agent->blobs, (pxi_blob){pxi_bytes_acquire (rig.spec), bytes_of (8), PX_OK});
    return action;
}

uint64_t begin (uint64_t run, uint32_t task, bool crashed_before)
{
    pxi_action action = run_of (run, task);
    action.flag = crashed_before;
    does (action);
    return action.attempt.blob;
}

void forget (uint64_t blob)
{
    pxi_blobs_forget (&rig.agent->blobs, blob);
}

uint64_t id_here (uint64_t number)
{
    return rig.agent->last_executor << PXI_ID_BITS | number;
}
