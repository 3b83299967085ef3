/* Executor processes. base/child.c starts them. A process dies with the thread that has started it
 * (PR_SET_PDEATHSIG), or when it finds the socket closed. It ends the processes of its tasks before itself: so it is
 * told to end, and killed only if it does not.
 *
 * A process runs task code, so each frame is checked. A malformed one ends it. */
#include "agent/process/process.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/monitor/monitor.h"
#include "agent/process/frame.h"
#include "agent/process/verdict.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/delay.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/number.h"
#include "base/print.h"
#include "module/told.h"
#include "wire/text.h"

#define END_NS (10 * PXI_SECOND) /* to end all that tasks have started, and to remove their files */

/* ---- starting -------------------------------------------------------------------------------- */

/* The bytes are allocated at once, since a full file system would otherwise end the process at the first write. */
static int make_page (pxi_process *process, uint32_t n_lanes)
{
    size_t size = PXI_SHARED_PAGE_SIZE + pxi_activity_size (n_lanes);
    int fd = pxi_child_fd (pxi_descriptor_memory ("px_exec"));
    if (fd < 0)
        return -1;
    void *memory = MAP_FAILED;
    if (posix_fallocate (fd, 0, (off_t)size) == 0)
        memory = mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (memory != MAP_FAILED)
        process->sheet = pxi_sheet_new (memory, size, PXI_SHARED_PAGE_SIZE, n_lanes);
    if (!process->sheet) {
        if (memory != MAP_FAILED)
            munmap (memory, size);
        close (fd);
        return -1;
    }
    process->page = memory;
    return fd;
}

static void close_if_open (int fd)
{
    if (fd >= 0)
        close (fd);
}

/* Ours of the pair does not block; the child's does: it may wait for us, never we for it. */
static bool make_sockets (int sockets[2])
{
    if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) != 0)
        return false;
    sockets[0] = pxi_standard_avoid (sockets[0]);
    sockets[1] = pxi_child_fd (sockets[1]);
    return sockets[0] >= 0 && sockets[1] >= 0 && fcntl (sockets[0], F_SETFL, O_NONBLOCK) == 0;
}

/* Our end does not block. A task that prints waits for us while the pipe is full. */
static int make_output (int *printed)
{
    int ends[2];
    if (pipe2 (ends, O_CLOEXEC) != 0)
        return -1;
    *printed = pxi_standard_avoid (ends[0]);
    fcntl (*printed, F_SETFL, O_NONBLOCK);
    return pxi_child_fd (ends[1]);
}

static int spawn (pxi_process *process, const pxi_program *program, int pipe_fd, int page_fd)
{
    const int fds[] = {pipe_fd, page_fd};
    static_assert (PX_EXECUTOR_FD_PIPE == 3 && PX_EXECUTOR_FD_PAGE == 4, "in the order of fds");
    int outputs[2] = {-1, -1};
    process->is_heard = program->is_heard;
    process->limits = program->limits;
    for (int i = 0; i < 2 && process->is_heard; i++)
        outputs[i] = make_output (&process->printed[i]);
    int result = process->is_heard && (outputs[0] < 0 || outputs[1] < 0)
                     ? errno
                     : pxi_program_start (program, process->module, fds, 2,
                                          process->is_heard ? outputs : NULL, &process->child);
    close_if_open (outputs[0]);
    close_if_open (outputs[1]);
    return result;
}

static px_err launch (pxi_process *process, const pxi_program *program, uint64_t part_size_max)
{
    int sockets[2] = {-1, -1};
    int page_fd = make_page (process, program->n_lanes);
    int result = page_fd >= 0 && make_sockets (sockets) ? 0 : errno;
    uint64_t size_max = part_size_max > PXI_TABLE_SIZE_MAX ? part_size_max : PXI_TABLE_SIZE_MAX;
    px_err err = result ? PX_ESYSTEM : pxi_pipe_init (&process->pipe, sockets[0], size_max);
    if (err == PX_OK) {
        sockets[0] = -1; /* the pipe's */
        result = spawn (process, program, sockets[1], page_fd);
        err = result ? PX_ESYSTEM : PX_OK;
    }
    close_if_open (page_fd);
    close_if_open (sockets[0]);
    close_if_open (sockets[1]);
    errno = result;
    return err;
}

px_err pxi_process_start (const pxi_program *program, const pxi_module *module,
                          uint64_t part_size_max, pxi_process **process_p, char *why)
{
    pxi_process *process = calloc (1, sizeof *process);
    if (!process)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    process->module = module;
    process->stack_option = program->stack_option ? program->stack_option : "stack_size";
    process->child = PXI_CHILD_NONE;
    process->pipe.channel.fd = process->printed[0] = process->printed[1] = -1;
    px_err err = launch (process, program, part_size_max);
    if (err != PX_OK) {
        pxi_fail (err, why, "cannot start the executor %s (the program that runs tasks): %s",
                  program->executor.path, strerror (errno));
        pxi_process_free (&process);
        return err;
    }
    *process_p = process;
    return PX_OK;
}

void pxi_process_free (pxi_process **process_p)
{
    pxi_process *process = *process_p;
    if (!process)
        return;
    *process_p = NULL;
    pxi_child_close (&process->child);
    for (int i = 0; i < 2 && process->is_heard; i++)
        close_if_open (process->printed[i]);
    if (process->pipe.channel.buffer)
        pxi_pipe_fini (&process->pipe);
    pxi_bytes_release (process->table);
    pxi_bytes_release (process->printed_first);
    pxi_sheet_release (process->sheet);
    free (process);
}

/* ---- ending ---------------------------------------------------------------------------------- */

/* Have the process end, also if it is stopped. */
static void tell_to_end (pxi_process *process)
{
    if (process->end_by_ns)
        return;
    process->end_by_ns = pxi_clock_ns () + END_NS;
    pxi_child_signal (&process->child, PXI_CHILD_SIGNAL_END);
    pxi_child_signal (&process->child, SIGCONT);
}

void pxi_process_kill (pxi_process *process)
{
    process->killed = true;
    process->state = process->state == PXI_PROCESS_OPEN ? PXI_PROCESS_OPEN : PXI_PROCESS_ENDING;
    tell_to_end (process);
}

void pxi_process_insist (pxi_process *process)
{
    if (process->end_by_ns && pxi_clock_ns () > process->end_by_ns)
        pxi_child_signal (&process->child, SIGKILL);
}

void pxi_process_end (pxi_process *process)
{
    process->killed = true;
    process->state = process->state == PXI_PROCESS_OPEN ? PXI_PROCESS_OPEN : PXI_PROCESS_ENDING;
    shutdown (process->pipe.channel.fd, SHUT_WR);
}

void pxi_process_flush (pxi_process *process)
{
    if (!process->unflushed)
        return;
    PXI_DELAY ("process.send");
    pxi_channel_state state = pxi_pipe_flush (&process->pipe);
    process->unflushed = process->writable_wanted = state == PXI_CHANNEL_WAIT;
    /* PXI_CHANNEL_CLOSED: it is dying; its pidfd will say so. */
}

/* ---- commands -------------------------------------------------------------------------------- */

static void send_frame (pxi_process *process, pxi_frame *frame)
{
    if (!pxi_pipe_send (&process->pipe, frame)) {
        process->starved = true; /* a lost command cannot be made good */
        tell_to_end (process);
        return;
    }
    process->unflushed = true;
}

/* Return the place of a shared input among those that the process keeps. A new one replaces the least recently used. */
static uint32_t shared_place (pxi_process *process, uint64_t id, bool *is_new)
{
    uint32_t place = 0, oldest = 0;
    while (place < PXI_PIPE_SHARED_MAX && process->shared[place].id != id) {
        if (process->shared[place].used < process->shared[oldest].used)
            oldest = place;
        place++;
    }
    *is_new = place == PXI_PIPE_SHARED_MAX;
    place = *is_new ? oldest : place;
    process->shared[place].id = id;
    process->shared[place].used = ++process->n_shared_used;
    return place;
}

/* Add a shared input, whose bytes pass once while the process keeps them. */
static void add_shared (pxi_process *process, const pxi_cmd_run *run, pxi_frame *frame)
{
    bool is_new;
    if (!run->shared)
        return;
    frame->header.shared = 1 + shared_place (process, run->shared_id, &is_new);
    if (is_new)
        frame->parts[3] = run->shared;
    else
        pxi_bytes_release (run->shared);
}

static void submit (pxi_executor *executor, pxi_command *command)
{
    pxi_process *process = (pxi_process *)executor;
    pxi_frame frame = {0};
    pxi_frame_put_command (&frame, command);
    if (command->kind == PXI_CMD_RUN)
        add_shared (process, &command->run, &frame);
    send_frame (process, &frame);
}

static void destroy (pxi_executor **executor_p)
{
    pxi_process *process = (pxi_process *)*executor_p;
    *executor_p = NULL;
    process->notify = NULL;
    if (process->state == PXI_PROCESS_OPEN)
        process->state = process->killed || process->spent ? PXI_PROCESS_ENDING : PXI_PROCESS_IDLE;
    if (process->state == PXI_PROCESS_IDLE)
        pxi_arena_trim (process->pipe.arena);
    malloc_trim (0); /* the job's payloads and files have passed through the heap */
}

static const pxi_executor_ops process_ops = {submit, destroy, NULL};

px_err pxi_process_open (pxi_process *process, const pxi_executor_config *config, pxi_bytes *spec)
{
    PXI_ASSERT (process->state == PXI_PROCESS_IDLE);
    pxi_open *open = calloc (1, sizeof *open);
    if (!open)
        return PX_ENOMEM;
    open->peer_id = config->peer_id;
    open->id_base = config->id_base;
    open->stack_size = config->stack_size;
    open->input_size_max = config->input_size_max;
    open->result_size_max = config->result_size_max;
    open->results_size = config->results_size;
    open->branch_number = config->branch_number;
    open->slots = config->slots;
    open->devices = config->devices;
    open->has_broadcasts = config->has_broadcasts;
    open->is_submitter = config->is_submitter;
    open->is_left = config->is_left;
    snprintf (open->peer_name, sizeof open->peer_name, "%s", config->peer_name);
    process->executor.ops = &process_ops;
    process->notify = config->notify;
    process->notify_context = config->notify_context;
    process->state = PXI_PROCESS_OPEN;
    memset (process->shared, 0, sizeof process->shared);
    pxi_bests_clear (pxi_verdict_bests (process->page));
    memset (pxi_verdict_board (process->page), 0, sizeof (pxi_board));
    pxi_frame frame = {.header = {.kind = PXI_FRAME_OPEN, .meta_size = sizeof *open, .n_parts = 1}};
    frame.meta = open;
    frame.parts[0] = pxi_bytes_acquire (spec);
    send_frame (process, &frame);
    return PX_OK;
}

void pxi_process_ask_key (pxi_process *process, uint32_t task)
{
    PXI_ASSERT (process->ready);
    send_frame (process, &(pxi_frame){.header = {.kind = PXI_FRAME_KEY, .task = task}});
    pxi_process_flush (process);
}

/* ---- notices --------------------------------------------------------------------------------- */

static void share_memory (pxi_process *process)
{
    pxi_frame frame = {.header = {.kind = PXI_FRAME_ARENA}};
    if ((process->pipe.arena = pxi_arena_create (&frame.file)))
        send_frame (process, &frame);
}

/* The first word of a process, which comes once. */
static bool take_greeting (pxi_process *process, pxi_frame *frame)
{
    if (process->ready || process->refused_err != PX_OK)
        return false;
    process->table = frame->parts[0];
    process->printed_first = frame->parts[1];
    frame->parts[0] = frame->parts[1] = NULL;
    process->ready = frame->header.kind == PXI_FRAME_READY;
    if (process->ready) {
        share_memory (process);
        return true;
    }
    process->refused_err = PX_ENOMODULE;
    snprintf (process->refused, sizeof process->refused, "%.*s", (int)frame->header.meta_size,
              frame->meta ? (const char *)frame->meta : "");
    if (frame->header.code == PX_REASON_LACKS_LIBRARY) {
        process->lacked = pxi_reason_of (frame->header.code, process->refused);
        pxi_reason_word (&process->lacked, process->refused, sizeof process->refused);
    }
    return true;
}

static bool pass (pxi_process *process, pxi_frame *frame)
{
    pxi_notice notice;
    switch (frame->header.kind) {
    case PXI_FRAME_READY:
    case PXI_FRAME_REFUSED:
        return take_greeting (process, frame);
    case PXI_FRAME_NOTICE:
        if (!process->notify || !pxi_frame_get_notice (frame, &notice))
            return false;
        process->spent |= frame->header.spent != 0;
        process->notify (process->notify_context, &notice);
        return true;
    case PXI_FRAME_KEY:
        process->variables_key = frame->header.token;
        process->has_key = true;
        return true;
    case PXI_FRAME_STARVED:
        process->starved = true;
        return true;
    default:
        return false;
    }
}

static pxi_channel_state receive (pxi_process *process, uint32_t budget)
{
    pxi_channel_state state = PXI_CHANNEL_DONE;
    while (budget-- && state == PXI_CHANNEL_DONE) {
        pxi_frame frame = {0};
        state = pxi_pipe_receive (&process->pipe, &frame);
        if (state == PXI_CHANNEL_DONE && !pass (process, &frame))
            state = PXI_CHANNEL_CLOSED;
        pxi_frame_fini (&frame);
    }
    return state;
}

bool pxi_process_step (pxi_process *process, uint32_t budget)
{
    if (process->writable_wanted)
        pxi_process_flush (process);
    PXI_DELAY ("process.receive");
    pxi_channel_state state = receive (process, budget);
    if (state == PXI_CHANNEL_CLOSED && !process->ready) /* no executor of ours */
        pxi_child_signal (&process->child, SIGKILL);
    else if (state ==
             PXI_CHANNEL_CLOSED) /* dying, or out of its mind: either way its death is next */
        tell_to_end (process);
    return state == PXI_CHANNEL_DONE;
}

/* ---- death ----------------------------------------------------------------------------------- */

/* Describe a broken limit for people, with the option of peerd that has set it. `where` is the task's name; "" = not
 * known. Return false if no limit was broken. */
static bool describe_limit (const pxi_verdict *verdict, const pxi_limits *limits, const char *where,
                            char *text, size_t size)
{
    switch (verdict->limit) {
    case PXI_LIMIT_MEMORY:
        pxi_format (text, size,
                    "memory limit: over %" PRIu64
                    " MiB in all processes of the job; raise --job-memory",
                    limits->job_memory_mib);
        return true;
    case PXI_LIMIT_PROCESSES:
        pxi_format (text, size,
                    "process limit: over %u processes in the job; raise --job-processes",
                    limits->job_processes);
        return true;
    case PXI_LIMIT_TIME:
        pxi_format (text, size,
                    "time limit%s%s: over %g s without finishing or waiting for subtasks; raise "
                    "--task-seconds",
                    *where ? " in " : "", where, (double)limits->task_ms / 1000);
        return true;
    default:
        return false;
    }
}

/* Return what is to be said behind the signal that has ended the executor; "" = nothing. */
static const char *explain (const pxi_verdict *verdict)
{
    return verdict->out_of_memory ? " (the host ran out of memory)"
           : verdict->newer_code  ? " (built for a newer CPU than the host has)"
                                  : "";
}

/* E.g. "stack overflow in grid.solve: it needs over 8 MiB; raise --stack-kib". */
static void describe_overflow (const pxi_process *process, char text[PXI_NOTE_TEXT_SIZE])
{
    const px_executor_page *page = process->page;
    uint32_t kib = page->reserved;
    bool whole = kib % 1024 == 0;
    snprintf (text, PXI_NOTE_TEXT_SIZE, "stack overflow in %s.%s: it needs over %u %s; raise %s",
              process->module->name, process->module->task_names[page->task],
              whole ? kib / 1024 : kib, whole ? "MiB" : "KiB", process->stack_option);
}

static const pxi_verdict *verdict_of (const pxi_process *process)
{
    return (const void *)((const char *)process->page + PXI_VERDICT_OFFSET);
}

uint64_t pxi_process_fault (const pxi_process *process)
{
    return process->page ? verdict_of (process)->fault : 0;
}

uint64_t pxi_process_item (const pxi_process *process)
{
    return process->page ? verdict_of (process)->item : 0;
}

void pxi_process_add_backtrace (const pxi_process *process, char *text, size_t size)
{
    static const char heading[] = "\nbacktrace:";
    const char *lines = process->page ? pxi_verdict_backtrace (process->page) : "";
    const size_t used = strlen (text) + strlen (heading), room = pxi_above (size - 1, used);
    size_t length = strnlen (lines, PXI_BACKTRACE_SIZE);
    if (length > room) {
        const char *end = memrchr (lines, '\n', room + 1);
        length = end ? (size_t)(end - lines) : 0;
    }
    if (!length)
        return;
    strcat (text, heading);
    pxi_text_clean (text + used, room, lines, length);
}

bool pxi_process_needs_newer (const pxi_process *process)
{
    return process->page && verdict_of (process)->newer_code != 0;
}

static pxi_notice describe_death (const pxi_process *process, const pxi_child_death *death)
{
    char name[PX_TASK_NAME_SIZE] = "";
    pxi_notice notice = {.kind = PXI_NOTE_DIED};
    pxi_note_died *died = &notice.died;
    const px_executor_page *page = process->page;
    const pxi_verdict *verdict = verdict_of (process);
    if (page->known && page->task < process->module->n_tasks) {
        died->run = page->run;
        died->task = page->task;
        snprintf (name, sizeof name, "%s.%s", process->module->name,
                  process->module->task_names[page->task]);
    }
    died->has_bad_pointer = death->signal == SIGSEGV && !page->reserved;
    if (name[0] && page->reserved)
        describe_overflow (process, died->text);
    else if (!describe_limit (verdict, &process->limits, name, died->text, sizeof died->text))
        snprintf (died->text, sizeof died->text, "%s in %s%s of module %s%s",
                  process->starved ? px_err_text (PX_ENOMEM) : death->text,
                  name[0] ? "task " : "a task", name, process->module->name, explain (verdict));
    return notice;
}

/* Say why a process has ended without a greeting. */
static void explain_early_end (pxi_process *process, const pxi_child_death *death)
{
    process->refused_err = PX_ESYSTEM;
    if (pxi_pipe_is_foreign (&process->pipe))
        snprintf (process->refused, sizeof process->refused,
                  "the executor (the process that runs tasks) belongs to another release than this "
                  "peer: install one release on its host, and restart the peer");
    else
        snprintf (process->refused, sizeof process->refused,
                  "the executor (the process that runs tasks) ended by %s before it was ready%s",
                  death->text, explain (verdict_of (process)));
}

bool pxi_process_reap (pxi_process *process)
{
    pxi_child_death death;
    if (!pxi_child_reap (&process->child, &death))
        return false;
    while (receive (process, UINT32_MAX) == PXI_CHANNEL_DONE)
        continue;
    if (!process->ready && !process->refused[0] && !process->killed)
        explain_early_end (process, &death);
    process->starved |= process->pipe.starved;
    bool was_open = process->state == PXI_PROCESS_OPEN;
    process->state = PXI_PROCESS_ENDING;
    if (was_open && process->notify) {
        pxi_notice notice = describe_death (process, &death);
        process->notify (process->notify_context, &notice);
    }
    return true;
}
