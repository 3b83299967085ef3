/* The library's part of an executor process: loads one module, hosts a pool for one job after the other, and passes
 * commands down and notices up. What makes it a program (signals, limits, exit) is in tools/libexec/px_exec.c.
 *
 * Threads: the main thread and those of the pool take turns to read commands and to write notices
 * (agent/event_loop.h). A thread may wait for the agent to read; the agent never waits for a thread. */
#include <peerexec/executor.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "agent/event_loop.h"
#include "agent/process/frame.h"
#include "agent/process/verdict.h"
#include "agent/spec.h"
#include "base/affinity.h"
#include "base/clock.h"
#include "base/delay.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/origin.h"
#include "base/sized.h"
#include "module/files.h"
#include "module/loader_error.h"
#include "wire/reason.h"
#include "module/told.h"
#include "module/values.h"
#include "module/variables/variables.h"

/* How long to wait for memory: another task may be about to end. */
#define PATIENCE_NS (500 * PXI_MS)
#define LOOK_MAX_NS (500 * PXI_MS) /* between two looks at tasks that have a limit of time, */
enum { LOOKS = 10 };               /* or so many of them within the limit */
#define HURRY_NS (500 * PXI_MS)    /* between two looks at threads that execute tasks */
enum { PAUSE_MS = 1, FRAMES_SIZE = 16384, EVENTS_MAX = 8 };

typedef struct exec_letter {
    pxi_letter letter;
    pxi_notice notice;
} exec_letter;

typedef struct exec_server {
    pxi_pipe pipe;
    pxi_event_loop loop;
    pxi_module *module;
    pxi_executor *pool;                     /* NULL: no job */
    pxi_bytes *shared[PXI_PIPE_SHARED_MAX]; /* of runs so far, for those to come */
    px_executor_host host;
    pxi_origin *origin;
    uint64_t look_ns;    /* when to look again at tasks that have a limit of time, */
    uint64_t hurry_ns;   /* and at threads that have not reported progress */
    bool over;           /* the agent is gone, or no memory is left */
    atomic_bool starved; /* no memory is left: this process ends */
    exec_letter end;     /* wakes the main thread for it */
} exec_server;

int px_executor_current (uint64_t *run, uint32_t *task)
{
    return pxi_pool_current (run, task);
}

uint64_t px_executor_item (void)
{
    return pxi_pool_current_item ();
}

int px_executor_printing (px_executor_mark *mark)
{
    *mark = (px_executor_mark){.owner = pxi_pool_current_id ()};
    memcpy (mark->begins, PX_EXECUTOR_MARK, sizeof mark->begins);
    return pxi_pool_current (&mark->run, &mark->task);
}

static void thread_begin (void *context)
{
    const exec_server *server = context;
    if (server->host.thread_begin)
        server->host.thread_begin ();
}

static void thread_end (void *context)
{
    const exec_server *server = context;
    if (server->host.thread_end)
        server->host.thread_end ();
}

/* ---- notices --------------------------------------------------------------------------------- */

/* Return memory; NULL = none has come free for a while, here or in another thread. */
static void *allocate (const exec_server *server, size_t size)
{
    void *block = malloc (size);
    if (block)
        return block;
    uint64_t until_ns = pxi_clock_ns () + PATIENCE_NS;
    while (!block && !atomic_load (&server->starved) && pxi_clock_ns () < until_ns) {
        poll (NULL, 0, PAUSE_MS);
        block = malloc (size);
    }
    return block;
}

/* A notice must not be lost, and a pool's thread cannot fail: without memory for it this process ends. The thread
 * goes on until then, as it may have locks that the main thread waits for. */
static void notify (void *context, pxi_notice *notice)
{
    exec_server *server = context;
    exec_letter *posted = allocate (server, sizeof *posted);
    if (posted) {
        posted->notice = *notice;
        pxi_turn_post (&server->loop.turn, &posted->letter, notice->wait_ns);
    } else if (!atomic_exchange (&server->starved, true)) {
        pxi_turn_post (&server->loop.turn, &server->end.letter, 0);
    }
}

static bool send_notice (exec_server *server, const pxi_notice *notice, bool spent)
{
    pxi_frame frame = {0};
    struct rusage children;
    if (notice->kind == PXI_NOTE_FINISHED && notice->finished.result == PXI_RESULT_FAILED &&
        server->host.page && getrusage (RUSAGE_CHILDREN, &children) == 0)
        pxi_verdict_shutdown (server->host.page)->has_children = children.ru_minflt > 0;
    pxi_frame_put_notice (&frame, notice);
    frame.header.spent = spent;
    bool sent = pxi_pipe_send (&server->pipe, &frame);
    if (!sent)
        atomic_store (&server->starved, true);
    return sent;
}

/* Return false if this process cannot serve another job. */
static bool end_job (exec_server *server)
{
    server->pool->ops->destroy (&server->pool);
    pxi_bytes_release_all (server->shared, PXI_PIPE_SHARED_MAX);
    memset (server->shared, 0, sizeof server->shared);
    return (!server->host.job_end || server->host.job_end ()) && !pxi_purity_has_spent_process ();
}

/* Return whether there is memory for frames, beside their payloads. */
static bool has_memory (exec_server *server)
{
    void *block = allocate (server, FRAMES_SIZE);
    free (block);
    if (!block)
        atomic_store (&server->starved, true);
    return block != NULL;
}

/* Write the output of tasks before their results, also a line that has not ended. Do not wait for a task that keeps
 * the stream locked. */
static void flush_output (void)
{
    if (ftrylockfile (stdout) != 0)
        return;
    fflush_unlocked (stdout);
    funlockfile (stdout);
}

static bool send_letters (exec_server *server)
{
    pxi_letter *next, *first = pxi_inbox_take (&server->loop.turn.inbox);
    bool sent = true;
    if (first)
        flush_output ();
    if (first && (!has_memory (server) || atomic_load (&server->starved)))
        return false;
    for (; first; first = next) {
        exec_letter *posted = (exec_letter *)first;
        next = first->next;
        PXI_DELAY ("executor.send");
        bool closed = posted->notice.kind == PXI_NOTE_CLOSED;
        bool spent = closed && !end_job (server);
        sent = send_notice (server, &posted->notice, spent) && sent;
        free (posted);
    }
    return sent && pxi_pipe_flush (&server->pipe) == PXI_CHANNEL_DONE;
}

/* ---- commands -------------------------------------------------------------------------------- */

static bool open_pool (exec_server *server, const pxi_frame *frame)
{
    const pxi_open *open = frame->meta;
    pxi_spec spec;
    if (server->pool || frame->header.meta_size != sizeof *open ||
        !pxi_spec_decode (pxi_bytes_data (frame->parts[0]), pxi_bytes_size (frame->parts[0]),
                          &spec) ||
        (spec.values_size && !pxi_values_set (server->module, spec.values, spec.values_size)))
        return false;
    uint32_t n_lanes;
    pxi_activity *activity =
        pxi_verdict_activity (server->host.page, server->host.page_size, &n_lanes);
    pxi_executor_config config = {
        .peer_name = open->peer_name,
        .peer_id = open->peer_id,
        .id_base = open->id_base,
        .slots = open->slots,
        .stack_size = open->stack_size,
        .input_size_max = open->input_size_max,
        .result_size_max = open->result_size_max,
        .results_size = open->results_size,
        .branch_number = open->branch_number,
        .devices = open->devices != 0,
        .has_broadcasts = open->has_broadcasts != 0,
        .bests = server->host.page ? pxi_verdict_bests (server->host.page) : NULL,
        .board = server->host.page ? pxi_verdict_board (server->host.page) : NULL,
        .activity = activity,
        .suspended_ns =
            server->host.page ? &pxi_verdict_suspension (server->host.page)->total_ns : NULL,
        .n_lanes = n_lanes,
        .origin = server->origin,
        .is_submitter = open->is_submitter != 0,
        .is_left = open->is_left != 0,
        .temporary = server->host.temporary,
        .handback = pxi_verdict_handback (server->host.page),
        .notify = notify,
        .notify_context = server,
        .receiver = pxi_event_loop_receiver (&server->loop),
        .thread_begin = thread_begin,
        .thread_end = thread_end,
        .thread_context = server,
    };
    pxi_spec_configure (&spec, server->module, &config);
    int err = pxi_pool_new (&config, &server->pool);
    if (err != (int)PX_OK)
        atomic_store (&server->starved, true);
    return err == (int)PX_OK;
}

/* Keep the shared input of a run. Return false if it neither comes with the run nor is kept already. */
static bool keep_shared (exec_server *server, pxi_frame *frame)
{
    uint32_t place = frame->header.shared;
    if (!place)
        return true;
    if (place > PXI_PIPE_SHARED_MAX)
        return false;
    pxi_bytes **kept = &server->shared[place - 1];
    if (frame->parts[3]) {
        pxi_bytes_release (*kept);
        *kept = frame->parts[3];
        frame->parts[3] = NULL;
    }
    return *kept != NULL;
}

static bool submit (exec_server *server, pxi_frame *frame)
{
    pxi_command command;
    uint32_t shared = frame->header.shared;
    if (!server->pool || !keep_shared (server, frame) || !pxi_frame_get_command (frame, &command))
        return false;
    if (command.kind == PXI_CMD_RUN && shared)
        command.run.shared = pxi_bytes_acquire (server->shared[shared - 1]);
    server->pool->ops->submit (server->pool, &command);
    return true;
}

static bool tell_key (exec_server *server, uint32_t task)
{
    const pxi_module *module = server->module;
    pxi_frame frame = {.header = {.kind = PXI_FRAME_KEY}};
    if (module->variables && task < module->n_tasks) {
        pxi_variables_prepare (module->variables);
        frame.header.token = pxi_variables_lenient_key (module->variables, task);
    }
    return pxi_pipe_send (&server->pipe, &frame) &&
           pxi_pipe_flush (&server->pipe) == PXI_CHANNEL_DONE;
}

static bool obey (exec_server *server, pxi_frame *frame)
{
    if (frame->header.kind == PXI_FRAME_KEY)
        return tell_key (server, frame->header.task);
    if (frame->header.kind == PXI_FRAME_OPEN)
        return open_pool (server, frame);
    if (frame->header.kind != PXI_FRAME_ARENA)
        return frame->header.kind == PXI_FRAME_COMMAND && submit (server, frame);
    server->pipe.arena = frame->file ? pxi_arena_attach (frame->file) : NULL;
    return true;
}

/* Read all commands. Return false if the agent is gone. */
static bool receive_commands (exec_server *server)
{
    for (;;) {
        pxi_frame frame = {0};
        pxi_channel_state state = pxi_pipe_receive (&server->pipe, &frame);
        bool obeyed = state == PXI_CHANNEL_DONE && obey (server, &frame);
        pxi_frame_fini (&frame);
        if (state == PXI_CHANNEL_WAIT)
            return true;
        if (!obeyed)
            return false;
    }
}

/* Signal tasks that have exceeded their time limit, if there is one. */
static void look_at_tasks (exec_server *server)
{
    uint64_t limit_ns = server->host.task_ns, now_ns = pxi_clock_ns ();
    if (!limit_ns || now_ns < server->look_ns)
        return;
    if (server->pool)
        pxi_pool_signal_overdue (server->pool, limit_ns, server->host.task_signal);
    server->look_ns = now_ns + (limit_ns / LOOKS < LOOK_MAX_NS ? limit_ns / LOOKS : LOOK_MAX_NS);
}

/* Read all commands and letters. PXI_PASS_LEFT = this process has to end. */
static pxi_pass pass (void *context)
{
    exec_server *server = context;
    pxi_turn_has_news (&server->loop.turn); /* all is looked at now */
    server->over |= !receive_commands (server) || !send_letters (server);
    look_at_tasks (server);
    uint64_t now_ns = pxi_clock_ns ();
    if (server->pool && now_ns >= server->hurry_ns)
        server->hurry_ns =
            now_ns + (server->pool->ops->hurry (server->pool) ? HURRY_NS : 10 * HURRY_NS);
    return server->over ? PXI_PASS_LEFT : PXI_PASS_DONE;
}

static pxi_pass pass_letters (void *context)
{
    exec_server *server = context;
    server->over |= !send_letters (server);
    return server->over ? PXI_PASS_LEFT : PXI_PASS_DONE;
}

static uint64_t next_ns (void *context)
{
    const exec_server *server = context;
    uint64_t look_ns = server->host.task_ns ? server->look_ns : UINT64_MAX;
    return !server->pool ? UINT64_MAX : look_ns < server->hurry_ns ? look_ns : server->hurry_ns;
}

static void serve (exec_server *server)
{
    struct epoll_event events[EVENTS_MAX];
    pxi_turn *turn = &server->loop.turn;
    pxi_turn_start (turn);
    while (pass (server) != PXI_PASS_LEFT) {
        pxi_turn_alarm (turn, next_ns (server));
        if (pxi_turn_give (turn))
            pxi_turn_rest (turn, events, EVENTS_MAX);
    }
    if (fcntl (PX_EXECUTOR_FD_PIPE, F_GETFD) < 0)
        pxi_descriptor_check (errno);
    if (atomic_load (&server->starved) || server->pipe.starved)
        pxi_pipe_starve (&server->pipe);
}

/* ---- start ----------------------------------------------------------------------------------- */

/* Send the peer its first frame, and the text that the program printed before px_main (). */
static bool greet (exec_server *server, pxi_frame *frame)
{
    const char *printed = server->host.printed;
    frame->header.n_parts = 2;
    if (printed && *printed)
        frame->parts[1] = pxi_bytes_copy (printed, strlen (printed));
    return pxi_pipe_send (&server->pipe, frame) &&
           pxi_pipe_flush (&server->pipe) == PXI_CHANNEL_DONE;
}

/* Tell the peer why. Return false, as there is nothing to serve. */
static bool refuse (exec_server *server, const char *why)
{
    const char *library;
    const int size = pxi_loader_find_missing (why, &library);
    pxi_frame frame = {.header = {.kind = PXI_FRAME_REFUSED,
                                  .code = size ? PX_REASON_LACKS_LIBRARY : PX_REASON_OTHER,
                                  .meta_size = (uint32_t)(size ? (size_t)size : strlen (why))},
                       .meta = strdup (size ? library : why)};
    greet (server, &frame);
    return false;
}

static bool load (exec_server *server, const char *path, uint64_t key)
{
    char why[PX_WHY_SIZE];
    const px_module_def *def = server->host.module;
    px_err err = !key  ? pxi_module_known (def, path, &server->module, why)
                 : def ? pxi_module_compiled_in (def, &server->module, why)
                       : pxi_module_load (path, &server->module, why);
    if (err != PX_OK)
        return refuse (server, why);
    if (server->host.files && !(server->module->files = pxi_files_open (server->host.files)))
        return refuse (server, "cannot open the files that were shipped with the program");
    if (server->module->key != key) {
        pxi_fail (PX_ENOMODULE, why,
                  "the file of module '%s' has changed since this peerd was started: restart peerd",
                  server->module->name);
        return refuse (server, why);
    }
    /* the peer may not have loaded the module, and needs its tasks */
    pxi_frame frame = {.header = {.kind = PXI_FRAME_READY},
                       .parts = {pxi_module_tell (server->module)}};
    return frame.parts[0] && greet (server, &frame);
}

void px_executor_offer_files (const char *directory)
{
    pxi_purity_offer_files (directory);
}

px_err px_executor_serve_host (const char *path, uint64_t key, const px_executor_host *given)
{
    if (!PXI_HAS (given, job_end) || given->size > PXI_SIZED_MAX)
        return PX_EINVAL;
    pxi_affinity_widen ();
    pxi_purity_own_process ();
    fcntl (PX_EXECUTOR_FD_PIPE, F_SETFD, FD_CLOEXEC); /* no affair of what tasks start */
    exec_server *server = calloc (1, sizeof *server);
    if (!server)
        return PX_ENOMEM;
    pxi_sized_copy (&server->host, sizeof server->host, given, given->size);
    server->origin = pxi_origin_new ();
    server->loop.pass = pass;
    server->loop.pass_letters = pass_letters;
    server->loop.next_ns = next_ns;
    server->loop.context = server;
    px_err err = pxi_turn_init (&server->loop.turn, server);
    if (err == PX_OK)
        err = pxi_pipe_init (&server->pipe, PX_EXECUTOR_FD_PIPE, UINT64_MAX);
    if (err == PX_OK && !pxi_turn_watch (&server->loop.turn, PX_EXECUTOR_FD_PIPE, server))
        err = PX_ESYSTEM;
    if (err != PX_OK) {
        free (server);
        return err;
    }
    if (load (server, path, key))
        serve (server);
    /* Not freed: tasks may be running, and the process is about to end. */
    return PX_OK;
}
