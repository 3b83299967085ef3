/* Sends one message to the standard input of a program, and receives its answer from its standard output. Both are
 * lines, or packets: four bytes of length, the most significant first, then the bytes.
 *
 * A slot runs one task at a time, so its program has one message at a time, and its next output is the answer. Output
 * from before it has begun to read the message is no answer. The thread of the task waits meanwhile. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <peerexec/wait.h>

#include "base/clock.h"
#include "commands/worker/blame.h"
#include "commands/worker/gate.h"
#include "commands/worker/outflow.h"
#include "commands/worker/server/state.h"
#include "commands/worker/setup.h"
#include "commands/worker/watch.h"

enum {
    PIPE_WIDE = 1 << 16, /* for the rest of a message that is larger than a page */
    ROOM_MIN = 4096,
};
#define QUICK_NS (50 * PXI_MS)  /* for a cancelled call to end by itself */
#define YIELD_NS (100 * PXI_MS) /* for which a call may wait behind a DRIVEN_PREPARES */
#define READ_NS (50 * PXI_MS)   /* for a program to read the rest of a page */

size_t exchange_answer_size (exchange *of)
{
    const worker_slot *in = of->slot;
    if (!of->is_packet) {
        const char *newline =
            in->size > of->seen ? memchr (in->answer + of->seen, '\n', in->size - of->seen) : NULL;
        of->seen = newline ? of->seen : in->size;
        return newline ? (size_t)(newline - in->answer) + 1 : 0;
    }
    return in->size < COMMAND_PACKET_HEAD ? 0 : command_packet_size (in->answer);
}

/* Make room for more of an answer that has `whole` bytes; 0 = not known. False: that is more than a result may have, or
 * there is no memory. */
static bool make_room (const exchange *of, size_t whole)
{
    void *unused;
    worker_slot *in = of->slot;
    size_t room = whole ? whole + 1 : 2 * in->room; /* one more, to see whether more comes */
    if (in->size < in->room)
        return true;
    room = room > ROOM_MIN ? room : ROOM_MIN;
    if (room > ROOM_KEPT &&
        px_task_result (of->task, sizeof (command_result) + (whole ? whole : in->size), &unused) !=
            PX_OK)
        return false;
    char *grown = realloc (in->answer, room);
    if (!grown)
        return false;
    in->answer = grown;
    in->room = room;
    return true;
}

/* Read the program's output. Return true if this decides how the exchange ends. */
static bool receive (exchange *of, end_kind *how)
{
    worker_slot *in = of->slot;
    bool is_all = false; /* that was printed so far */
    for (;;) {
        size_t whole = exchange_answer_size (of);
        *how = !whole || in->size < whole ? END_SILENT /* unless more is printed */
               : in->size == whole        ? END_ANSWERED
                                          : END_MORE;
        if (*how == END_MORE || (*how == END_ANSWERED && is_all))
            return true;
        if (!make_room (of, whole)) {
            *how = END_TOO_LARGE;
            return true;
        }
        size_t room = in->room - in->size;
        ssize_t n = read (in->program->pipes[OUTPUT], in->answer + in->size, room);
        if (n == 0 || (n < 0 && errno != EINTR))
            return n == 0 || *how == END_ANSWERED;
        in->size += n > 0 ? (size_t)n : 0;
        is_all = n > 0 && (size_t)n < room;
    }
}

/* Give the pipe of the program's input one page, which holds what a pipe takes in one piece, or more. */
static void widen (program *with, bool is_wide)
{
    if (with->is_wide != is_wide)
        fcntl (with->pipes[INPUT], F_SETPIPE_SZ, is_wide ? PIPE_WIDE : 1);
    with->is_wide = is_wide;
}

/* A program may have ended, or have closed its input: its answer tells, or its end. */
static void send_more (exchange *of)
{
    program *with = of->slot->program;
    ssize_t n = write (with->pipes[INPUT], of->message + of->sent, of->size - of->sent);
    if (n > 0) {
        widen (with, of->sent > 0); /* there was room again, so it has read the first page */
        of->sent += (size_t)n;
    } else if (errno != EAGAIN && errno != EINTR) {
        of->is_deaf = true;
    }
}

size_t exchange_unread (const exchange *of)
{
    int n = 0;
    return ioctl (of->slot->program->pipes[INPUT], FIONREAD, &n) == 0 ? (size_t)n : 0;
}

/* The program has ended, or reads no more. True: it had answered before, and has read nothing of this message. */
static bool is_unread (const exchange *of)
{
    return of->slot->program->n_answers && !of->slot->size && exchange_unread (of) == of->sent;
}

/* Forget in which order the pipes became ready for the last message. Return true if something may have come since: the
 * end of the program, or more than its answer. */
static bool begin_order (program *with)
{
    struct epoll_event earlier[2];
    widen (with, false); /* which makes room, so it comes first */
    int n = epoll_wait (with->order, earlier, 2, 0);
    bool has_more = n < 0;
    for (int i = 0; i < n; i++)
        has_more = has_more || earlier[i].data.u32 == OUTPUT;
    return has_more;
}

/* Return whether the program has read all or nothing of what is in the pipe. It may be reading byte by byte: then wait
 * for the end of that. */
static bool is_whole (const exchange *of)
{
    struct pollfd input = {.fd = of->slot->program->pipes[INPUT], .events = POLLOUT};
    size_t left = exchange_unread (of);
    uint64_t until_ns = pxi_clock_ns () + READ_NS;
    while (left && left < of->sent && !input.revents && pxi_clock_ns () < until_ns)
        watch_poll (of->work, &input, 1, until_ns);
    left = exchange_unread (of);
    return !left || left == of->sent;
}

/* True if the program printed before it read this message: that is a greeting, a prompt, or more about an earlier one.
 *
 * The pipe of its input has one page, so it was full, and became ready when the program read that. If the program
 * printed first, then its output became ready first. */
static bool is_early (exchange *of)
{
    struct epoll_event first;
    while (!of->is_begun && epoll_wait (of->slot->program->order, &first, 1, 0) == 1) {
        bool has_printed = first.data.u32 == OUTPUT && first.events & EPOLLIN;
        if (has_printed && is_whole (of))
            return true;
        of->is_begun = first.data.u32 == OUTPUT || !(first.events & EPOLLERR) ||
                       exchange_unread (of) < of->sent;
    }
    return false;
}

/* Return until when a cancelled call may run on, as after a lost speculation, so that its program stays warm. */
static uint64_t spared_until_ns (const exchange *of, uint64_t now_ns)
{
    const program *with = of->slot->program;
    const bool is_spared = !of->work->setup->is_own && !(of->work->driven.flags & DRIVEN_PREPARES);
    return is_spared
               ? now_ns + driven_grace_ns (now_ns - of->start_ns, with->last_ns, with->prepare_ns)
               : now_ns;
}

/* A peer may accept a call for a slot that a start then gets, as when a lease lapses or the start fetches files. Let
 * such calls run, so that they are declined. Return when to do so again. */
static uint64_t yield_to_calls (exchange *of, uint64_t now_ns)
{
    if (!of->slot->is_preparing || of->work->setup->is_own)
        return UINT64_MAX;
    if (now_ns >= of->yielded_ns + YIELD_NS) {
        of->yielded_ns = now_ns;
        watch_resign (of->work);
        px_task_yield (of->task);
    }
    return of->yielded_ns + YIELD_NS;
}

/* Wait until the program reads, prints or ends. True: the task is cancelled, or its time is up. */
static bool wait_for_more (exchange *of, bool *has_died, end_kind *how)
{
    const program *with = of->slot->program;
    bool sends = of->sent < of->size && !of->is_deaf;
    struct pollfd polled[] = {{.fd = with->pipes[OUTPUT], .events = POLLIN},
                              {.fd = with->child.fd, .events = POLLIN},
                              {.fd = sends ? with->pipes[INPUT] : -1, .events = POLLOUT}};
    suspend_look (of->work);
    uint64_t now_ns = pxi_clock_ns (),
             until_ns = of->timeout_ns && with->n_answers
                            ? of->start_ns + of->work->suspension.total_ns + of->timeout_ns
                            : work_deadline_ns (of->work, of->request, of->start_ns);
    *how = now_ns < until_ns ? END_CANCELLED : END_LATE;
    if (now_ns >= until_ns)
        return true;
    const bool is_killed = now_ns >= of->start_ns + QUICK_NS &&
                           work_is_killed (of->work, of->request->number),
               interrupts = of->work->driven.flags & DRIVEN_INTERRUPTS;
    if (is_killed && interrupts && !of->is_interrupted)
        of->is_interrupted = kill (-with->child.pid, SIGURG) == 0;
    /* A program that answers at once is worth keeping, so only a call that has run for a while is killed. */
    if (now_ns < of->start_ns + QUICK_NS)
        until_ns = pxi_min (until_ns, of->start_ns + QUICK_NS);
    else if ((is_killed && !interrupts) || work_orders (of->work).stop == COMMAND_END_ALL)
        return true;
    else if (px_task_cancelled (of->task))
        until_ns = pxi_min (until_ns, spared_until_ns (of, now_ns));
    else
        until_ns = suspend_deadline_ns (of->work, pxi_min (until_ns, yield_to_calls (of, now_ns)));
    if (px_task_cancelled (of->task) && until_ns <= now_ns)
        return true;
    outflow_poll (of->work, polled, 3, until_ns);
    *has_died = polled[1].revents && pxi_child_has_died (&with->child);
    return false;
}

static end_kind send_and_receive (exchange *of)
{
    end_kind how;
    bool has_died = false;
    of->slot->size = of->seen = of->sent = 0;
    of->is_deaf = false;
    of->is_begun = of->slot->program->order < 0; /* then nobody knows */
    bool is_over = begin_order (of->slot->program) && receive (of, &how);
    if (of->slot->size) /* it came before the message */
        return END_EARLY;
    if (!is_over)
        send_more (of);
    while (!is_over && !wait_for_more (of, &has_died, &how)) {
        if (is_early (of)) {
            receive (of, &how);
            return END_EARLY;
        }
        is_over = of->is_begun && receive (of, &how);
        if (!is_over && (has_died || (of->is_deaf && !of->sent)))
            return is_unread (of) ? END_UNREAD : END_SILENT;
        if (!is_over && of->sent < of->size && !of->is_deaf)
            send_more (of);
    }
    return how == END_SILENT && is_unread (of) ? END_UNREAD : how;
}

end_kind exchange_run (exchange *of, command_result *result)
{
    of->mark = blame_begin ();
    of->work->watch.running = of->request->serial;
    of->work->watch.started_ns = of->start_ns;
    suspend_watch (of->work, of->slot->program->child.pid);
    gate_watch (of->work, of->slot->program->child.pid);
    of->work->watch.preview =
        (preview){.fds = {0, of->slot->errors}, .base = (uint64_t)of->slot->n_told};
    const end_kind how = send_and_receive (of);
    of->work->watch.preview = (preview){0};
    drain_read (&of->slot->drain);
    gate_unwatch (of->work, NULL, result);
    suspend_unwatch (of->work);
    watch_resign (of->work);
    return how;
}
