/* --server: programs that stay. Each slot of a host has one. It gets each task on its standard input, and answers on
 * its standard output. Both are lines, or packets: four bytes of length, the most significant first, then the bytes.
 * Ports of Erlang have the same with {packet, 4}.
 *
 * A program that has answered a task and then ends is replaced for the next one. What it prints before it has begun to
 * read a task is no answer to it. If it does so, ends without an answer, or answers twice, the task has failed. If the
 * task is cancelled, or its time is up, the program is ended, since it would answer later. What it prints on standard
 * error belongs to the task during which it appears.
 *
 * A slot runs one task at a time, so its program has one message at a time, and what it prints next is the answer. The
 * thread of the task waits meanwhile.
 *
 * In a virtual root, and in observed copy mode, the requests of one piece are one transaction. If it is not
 * committed, the program is killed, since its memory may hold what it read.
 *
 * Programs end with their job: the executor then ends all processes that its tasks have started (libexec/reaper.c). A
 * driver can have them exit before, with a last task whose commit has the files that they flush. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include <peerexec/report.h>
#include <peerexec/wait.h>

#include "base/child.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "commands/worker/attempt.h"
#include "commands/worker/blame.h"
#include "commands/worker/gate.h"
#include "commands/worker/in_place.h"
#include "commands/worker/launch.h"
#include "commands/worker/outflow.h"
#include "commands/worker/setup.h"
#include "commands/worker/slots.h"
#include "commands/worker/store.h"
#include "commands/worker/upload.h"
#include "commands/worker/watch.h"
#include "wire/text.h"

enum {
    NAME_MAX_SHOWN = 200,
    LINES_MAX_SHOWN = 200,
    PIPE_WIDE = 1 << 16, /* for the rest of a message that is larger than a page */
    ROOM_MIN = 4096,
    ROOM_KEPT = 1 << 20,
    EXIT_NO_ANSWER = 1, /* of a program that ends as if all were well */
};
#define GRACE_NS UINT64_C (200000000) /* for a program to end that has closed its output */
#define QUICK_NS (50 * PXI_MS)        /* for a cancelled call to end by itself */
#define YIELD_NS (100 * PXI_MS)       /* for which a call may wait behind a DRIVEN_PREPARES */
#define READ_NS (50 * PXI_MS)         /* for a program to read the rest of a page */

enum { INPUT, OUTPUT };

typedef struct program {
    pxi_child child;
    int pipes[2]; /* our ends of its standard input and output */
    int order; /* an epoll instance: which of them became ready first. -1 = none. See is_early () */
    bool is_wide; /* its input's pipe has PIPE_WIDE bytes, not one page */
    uint64_t n_answers;
    uint64_t prepare_ns, last_ns; /* that its DRIVEN_PREPARES have taken, and its last other task */
    char name[NAME_MAX_SHOWN];
} program;

typedef struct place {
    program *program; /* NULL = none */
    vroot *root;      /* of its programs; NULL = none */
    copy_tree *copy;  /* their directory in copy mode; NULL = none */
    uint64_t nonce;   /* of the run that either belongs to */
    int errors; /* a file in memory, the standard error of this slot's programs; 0 = not open yet */
    drain drain;  /* in front of that file, while there is a program */
    off_t n_told; /* bytes of it that belong to earlier tasks */
    char *answer; /* as far as it has come */
    size_t size, room;
    uint64_t exit_number;      /* of the task at which its program has exited; 0 = none */
    atomic_bool is_idle;       /* it has a program, which has no task */
    atomic_bool is_preparing;  /* it has a DRIVEN_PREPARES */
    driven_restart restart;    /* why its previous program was ended */
    atomic_bool has_suspended; /* its program keeps tasks that will be resumed */
    atomic_bool is_impatient;  /* see DRIVEN_IS_IMPATIENT; only with has_suspended */
} place;

/* By slot. All commands of a job run under one process of their host. */
static place places[RUN_SLOTS_MAX];

typedef enum end_kind {
    END_ANSWERED,
    END_UNREAD, /* the program ended between two tasks, and has read nothing of this one */
    END_SILENT, /* it ended without an answer, or closed its output */
    END_MORE,   /* it printed more than one answer */
    END_EARLY,  /* it printed something before it read the message */
    END_TOO_LARGE,
    END_LATE,
    END_CANCELLED,
} end_kind;

/* The state that the answer of a driven piece has left on this host. */
typedef struct remains {
    text values;       /* an array of px_data */
    bool is_suspended; /* the program keeps a task */
} remains;

typedef struct exchange {
    work *work;
    px_task *task;
    place *place;
    remains *left;
    const command_request *request;
    const char *message;
    size_t size, sent;
    const char *files; /* driven_file of each that was fetched for it */
    size_t n_files;
    size_t seen; /* bytes of the answer that have no newline */
    bool is_packet, has_host_fault, is_interrupted;
    bool is_begun; /* the program has read some of the message, or will print nothing */
    bool is_deaf;  /* it has closed its standard input */
    uint64_t start_ns, yielded_ns;
    uint64_t timeout_ns; /* as in driven_task */
    uint32_t mark;       /* of blame_begin () */
} exchange;

/* ---- beginning and end of programs ------------------------------------------------------------ */

/* Close two files, if they are open. errno stays. */
static void close_both (const int fds[2])
{
    pxi_descriptor_close (fds[0]);
    pxi_descriptor_close (fds[1]);
}

static bool open_pipes (int ours[2], int theirs[2])
{
    int input[2] = {-1, -1}, output[2] = {-1, -1};
    bool is_open = pipe2 (input, O_CLOEXEC) == 0 && pipe2 (output, O_CLOEXEC) == 0;
    ours[INPUT] = input[1];
    ours[OUTPUT] = output[0];
    theirs[INPUT] = pxi_child_fd (input[0]);
    theirs[OUTPUT] = pxi_child_fd (output[1]);
    if (is_open && theirs[INPUT] >= 0 && theirs[OUTPUT] >= 0 &&
        fcntl (ours[INPUT], F_SETFL, O_NONBLOCK) == 0 &&
        fcntl (ours[OUTPUT], F_SETFL, O_NONBLOCK) == 0)
        return true;
    close_both (ours);
    close_both (theirs);
    return false;
}

/* Have epoll list the ends in the order in which they become ready. -1: no memory. */
static int open_order (const int ours[2])
{
    int order = epoll_create1 (EPOLL_CLOEXEC);
    struct epoll_event written = {.events = EPOLLIN | EPOLLET, .data.u32 = OUTPUT},
                       read = {.events = EPOLLOUT | EPOLLET, .data.u32 = INPUT};
    if (order >= 0 && (epoll_ctl (order, EPOLL_CTL_ADD, ours[OUTPUT], &written) != 0 ||
                       epoll_ctl (order, EPOLL_CTL_ADD, ours[INPUT], &read) != 0))
        return pxi_descriptor_close (order);
    return order;
}

/* Return 0 or an errno. */
static int start (place *in, char *const *words, work *of)
{
    int theirs[2];
    program *started = calloc (1, sizeof *started);
    if (!started || !drain_open (&in->drain, &in->errors, 1) ||
        !open_pipes (started->pipes, theirs)) {
        of->error = errno;
        drain_close (&in->drain);
        free (started);
        return of->result.is_like_here ? of->error : LAUNCH_HOST_FAULT;
    }
    const int streams[] = {theirs[INPUT], theirs[OUTPUT], in->drain.to[0]};
    snprintf (started->name, sizeof started->name, "%s", words[0]);
    int error = launch_start (&started->child, of, words, streams);
    close_both (theirs);
    drain_begin (&in->drain);
    if (!error) {
        started->order = open_order (started->pipes);
        started->is_wide = true;
        in->program = started;
        return 0;
    }
    drain_close (&in->drain);
    close_both (started->pipes);
    free (started);
    return error;
}

/* Return whether the program has ended within GRACE_NS. */
static bool ends_soon (work *by, const program *ended)
{
    uint64_t until_ns = pxi_clock_ns () + GRACE_NS;
    struct pollfd dies = {.fd = ended->child.fd, .events = POLLIN};
    while (!pxi_child_has_died (&ended->child)) {
        if (pxi_clock_ns () >= until_ns)
            return false;
        watch_poll (by, &dies, 1, until_ns);
    }
    return true;
}

/* End the program and all others of its group. If `by_itself`, it has closed its output, and gets the time to end. */
static void end (const exchange *of, bool by_itself, pxi_child_death *death)
{
    program *ended = of->place->program;
    drain *own = of->work->drain;
    of->work->drain = &of->place->drain; /* which may be that of another slot */
    of->place->program = NULL;
    of->place->has_suspended = of->place->is_idle = false;
    gate_forget_worker ((uint32_t)(of->place - places) + 1);
    close_both (ended->pipes);
    pxi_descriptor_close (ended->order);
    bool has_ended = by_itself && ends_soon (of->work, ended);
    const command_ending at_once = {0};
    launch_end (of->work, &ended->child, has_ended ? &at_once : &of->work->plan->ending, death);
    drain_close (&of->place->drain);
    of->work->drain = own;
    free (ended);
}

/* ---- an answer -------------------------------------------------------------------------------- */

/* Return the size of the whole answer; 0 = not known yet. */
static size_t answer_size (exchange *of)
{
    const place *in = of->place;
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
    place *in = of->place;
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

/* Read what has come. Return true if this decides how the exchange ends. */
static bool receive (exchange *of, end_kind *how)
{
    place *in = of->place;
    bool is_all = false; /* that was printed so far */
    for (;;) {
        size_t whole = answer_size (of);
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

/* ---- a message -------------------------------------------------------------------------------- */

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
    program *with = of->place->program;
    ssize_t n = write (with->pipes[INPUT], of->message + of->sent, of->size - of->sent);
    if (n > 0) {
        widen (with, of->sent > 0); /* there was room again, so it has read the first page */
        of->sent += (size_t)n;
    } else if (errno != EAGAIN && errno != EINTR) {
        of->is_deaf = true;
    }
}

/* Return how many bytes of the message the program has not read, of those that are in the pipe. */
static size_t unread (const exchange *of)
{
    int n = 0;
    return ioctl (of->place->program->pipes[INPUT], FIONREAD, &n) == 0 ? (size_t)n : 0;
}

/* The program has ended, or reads no more. True: it had answered before, and has read nothing of this message. */
static bool is_unread (const exchange *of)
{
    return of->place->program->n_answers && !of->place->size && unread (of) == of->sent;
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
    struct pollfd input = {.fd = of->place->program->pipes[INPUT], .events = POLLOUT};
    size_t left = unread (of);
    uint64_t until_ns = pxi_clock_ns () + READ_NS;
    while (left && left < of->sent && !input.revents && pxi_clock_ns () < until_ns)
        watch_poll (of->work, &input, 1, until_ns);
    left = unread (of);
    return !left || left == of->sent;
}

/* True if the program printed before it read this message: that is a greeting, a prompt, or more about an earlier one.
 *
 * The pipe of its input has one page, so it was full, and became ready when the program read that. If the program
 * printed first, then its output became ready first. */
static bool is_early (exchange *of)
{
    struct epoll_event first;
    while (!of->is_begun && epoll_wait (of->place->program->order, &first, 1, 0) == 1) {
        bool has_printed = first.data.u32 == OUTPUT && first.events & EPOLLIN;
        if (has_printed && is_whole (of))
            return true;
        of->is_begun =
            first.data.u32 == OUTPUT || !(first.events & EPOLLERR) || unread (of) < of->sent;
    }
    return false;
}

/* Return until when a cancelled call may run on, as after a lost speculation, so that its program stays warm. */
static uint64_t spared_until_ns (const exchange *of, uint64_t now_ns)
{
    const program *with = of->place->program;
    const bool is_spared = !of->work->setup->is_own && !(of->work->driven.flags & DRIVEN_PREPARES);
    return is_spared
               ? now_ns + driven_grace_ns (now_ns - of->start_ns, with->last_ns, with->prepare_ns)
               : now_ns;
}

/* A peer may accept a call for a slot that a start then gets, as when a lease lapses or the start fetches files. Let
 * such calls run, so that they are declined. Return when to do so again. */
static uint64_t yield_to_calls (exchange *of, uint64_t now_ns)
{
    if (!of->place->is_preparing || of->work->setup->is_own)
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
    const program *with = of->place->program;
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
    of->place->size = of->seen = of->sent = 0;
    of->is_deaf = false;
    of->is_begun = of->place->program->order < 0; /* then nobody knows */
    bool is_over = begin_order (of->place->program) && receive (of, &how);
    if (of->place->size) /* it came before the message */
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

static end_kind converse (exchange *of, command_result *result)
{
    of->mark = blame_begin ();
    of->work->watch.running = of->request->serial;
    of->work->watch.started_ns = of->start_ns;
    suspend_watch (of->work, of->place->program->child.pid);
    gate_watch (of->work, of->place->program->child.pid);
    of->work->watch.preview =
        (preview){.fds = {0, of->place->errors}, .base = (uint64_t)of->place->n_told};
    const end_kind how = send_and_receive (of);
    of->work->watch.preview = (preview){0};
    drain_read (&of->place->drain);
    gate_unwatch (of->work, NULL, result);
    suspend_unwatch (of->work);
    watch_resign (of->work);
    return how;
}

/* ---- a task ----------------------------------------------------------------------------------- */

__attribute__ ((format (printf, 2, 3))) static void say (const place *in, const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    vdprintf (in->errors, format, arguments);
    va_end (arguments);
}

/* Have a program in this slot. Return 0 or an errno, which is said. */
static int prepare (const exchange *of)
{
    place *in = of->place;
    if (in->program)
        return 0;
    char **words = work_words (of->work);
    int error = words && words[0] ? start (in, words, of->work) : ENOMEM;
    if (error > 0)
        say (in, "%s: %s\n", words && words[0] ? words[0] : "--persistent", strerror (error));
    free (words);
    return error;
}

/* Say what the program printed although it was no answer, up to the end of the line. */
static void say_printed (const place *in, const char *name, const char *why, size_t from)
{
    char line[LINES_MAX_SHOWN + 1];
    const char *at = in->answer + from;
    const char *newline = memchr (at, '\n', in->size - from);
    pxi_text_clean (line, LINES_MAX_SHOWN, at, newline ? (size_t)(newline - at) : in->size - from);
    say (in, "%s: %s: \"%s\"\n", name, why, line);
}

/* A Python worker has not started, so no function of the user is at fault. Return true if copy mode may be. */
static bool blame_copy_mode (const exchange *of, command_result *result)
{
    const copy_tree *copy = of->place->copy;
    if (!copy || !of->work->plan->is_driven || result->is_like_here)
        return false;
    const char *obstacle = copy_obstacle (copy);
    if (!obstacle && copy_is_aborted (copy))
        return false;
    if (obstacle)
        say (of->place, "Python cannot start in copy mode on that host, because it uses %s\n",
             obstacle);
    else
        say (of->place,
             "%s does not start in copy mode on that host; the host needs FUSE to mount your "
             "files\n",
             of->work->words[0]);
    result->fault = FAULT_SURE;
    result->signal = 0;
    result->exit_code = EX_UNAVAILABLE;
    return true;
}

/* Return why a worker is ended whose files are discarded. */
static driven_restart explain_discard (const work *of)
{
    return of->is_unwanted || px_task_cancelled (of->task) ? DRIVEN_RESTART_UNWANTED
                                                           : DRIVEN_RESTART_FILES;
}

static driven_restart explain_end (const work *of, end_kind how)
{
    return work_is_aborted (of)   ? explain_discard (of)
           : how == END_CANCELLED ? DRIVEN_RESTART_UNWANTED
           : how == END_LATE      ? DRIVEN_RESTART_TIMEOUT
                                  : DRIVEN_RESTART_CRASH;
}

/* The program has not answered: say why the task has failed, and end the program. */
static void give_up (exchange *of, end_kind how, command_result *result)
{
    place *in = of->place;
    pxi_child_death death;
    char name[NAME_MAX_SHOWN];
    memcpy (name, in->program->name, sizeof name);
    const bool is_unstarted =
        how == END_SILENT && !in->program->n_answers && unread (of) == of->sent;
    const pid_t pid = in->program->child.pid;
    in->restart = explain_end (of->work, how);
    end (of, how == END_SILENT || how == END_UNREAD, &death);
    of->work->gate.has_finished = false;
    if (how == END_SILENT)
        blame_memory (of->work, result, pid, of->mark, &death);
    result->signal = how == END_SILENT ? death.signal : 0;
    result->exit_code = how == END_LATE                    ? -1
                        : how != END_SILENT || !death.code ? EXIT_NO_ANSWER
                                                           : death.code;
    if (result->exit_code == EX_UNAVAILABLE && !result->is_like_here)
        result->fault = FAULT_SURE; /* its last line says why */
    if (is_unstarted && !result->fault && blame_copy_mode (of, result))
        return;
    if (result->signal)
        result->exit_code = 0;
    else if (how == END_SILENT && !death.code)
        say (in, "%s: exited without an answer; a persistent worker must print one for each task\n",
             name);
    else if (how == END_MORE)
        say_printed (in, name, "printed more than one answer to a task", answer_size (of));
    else if (how == END_EARLY)
        say_printed (in, name,
                     "must print only answers to standard output, but printed this before it had "
                     "read its task",
                     0);
}

/* Return how the exchange has ended. A program may end after any answer, so a message that it has not read is the next
 * one's. */
static end_kind exchange_message (exchange *of, command_result *result)
{
    end_kind how;
    do {
        int error = prepare (of);
        of->has_host_fault = error == LAUNCH_HOST_FAULT;
        if (error) {
            result->exit_code = error == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_STARTED;
            if (error > 0)
                blame_copy_mode (of, result);
            return END_SILENT;
        }
        how = converse (of, result);
        /* of a program that ended before it read the message */
        result->exit_code = result->signal = 0;
        if (how == END_ANSWERED)
            of->place->program->n_answers++;
        else
            give_up (of, how, result);
    } while (how == END_UNREAD && !copy_is_aborted (of->place->copy));
    return how;
}

/* Add what was printed on standard error since the last task. */
static void add_errors (text *to, place *from, size_t size)
{
    char *errors = malloc (size);
    if (errors && pread (from->errors, errors, size, from->n_told) == (ssize_t)size)
        text_add (to, errors, size);
    else
        to->failed = true;
    free (errors);
    fallocate (from->errors, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, from->n_told, (off_t)size);
    from->n_told += (off_t)size;
}

/* Add the result of a task with `size` bytes of its answer. */
static void add_result (text *to, place *from, command_result *result, size_t size)
{
    struct stat status;
    off_t n_errors = fstat (from->errors, &status) == 0 ? status.st_size - from->n_told : 0;
    result->output_size = size;
    result->error_size = (uint64_t)n_errors;
    text_add (to, (const char *)result, sizeof *result);
    if (size)
        text_add (to, from->answer, size);
    if (n_errors)
        add_errors (to, from, (size_t)n_errors);
}

/* Return PX_EAGAIN if the answer does not fit beside those of other tasks. */
static px_err check_size (px_task *task, const text *others, size_t size)
{
    void *unused;
    size_t all = others->size + sizeof (command_result) + size;
    return !others->size || all <= ROOM_KEPT || px_task_result (task, all, &unused) == PX_OK
               ? PX_OK
               : PX_EAGAIN;
}

/* Without a signal, a program that has ended is an error of write (). */
static bool open_place (place *of)
{
    sigset_t pipes;
    sigemptyset (&pipes);
    sigaddset (&pipes, SIGPIPE);
    pthread_sigmask (SIG_BLOCK, &pipes, NULL);
    if (of->errors)
        return true;
    int errors = pxi_child_fd (pxi_descriptor_memory ("errors"));
    if (errors < 0)
        return false;
    of->errors = errors;
    return true;
}

static void publish (const exchange *of, px_data *value)
{
    store_publish (of->work, value);
    text_add (&of->left->values, (const char *)value, sizeof *value);
}

static void sign_answer (const work *by, driven_answer *head)
{
    if ((head->flags & DRIVEN_IS_DECLINED) || (by->driven.flags & DRIVEN_PREPARES))
        px_task_discount (by->task);
    head->worker = (driven_worker){px_task_peer_id (by->task), (uint16_t)by->result.slot,
                                   (uint8_t)(by->result.serial >> COMMAND_LANE_SHIFT),
                                   (uint8_t)__builtin_ffsll ((long long)by->gpus), 0};
    head->flags |= by->setup->is_own ? DRIVEN_IS_OWN : 0;
}

/* Fill in the head of a driven answer, and publish its values. */
static void complete_answer (const exchange *of)
{
    driven_answer head;
    px_data value;
    char *at = of->place->answer + COMMAND_PACKET_HEAD;
    if (!driven_read_answer (of->place->answer, of->place->size, &head))
        return;
    head.restart = (uint16_t)of->place->restart;
    const size_t n_values = pxi_min (
        head.worker.n_values, (of->place->size - COMMAND_PACKET_HEAD - sizeof head) / sizeof value);
    sign_answer (of->work, &head);
    head.worker.n_values = (uint32_t)n_values;
    if (head.value.id)
        publish (of, &head.value);
    for (size_t i = n_values; i; i--) {
        char *stated = of->place->answer + of->place->size - i * sizeof value;
        memcpy (&value, stated, sizeof value);
        publish (of, &value);
        memcpy (stated, &value, sizeof value);
    }
    of->place->has_suspended = head.n_suspended != 0;
    of->left->is_suspended |= (head.flags & DRIVEN_IS_SUSPENDED) != 0;
    of->place->is_impatient = (head.flags & DRIVEN_IS_IMPATIENT) != 0;
    memcpy (at, &head, sizeof head);
}

/* Fetch or drop the values and files of a driven message. Return true if that has answered it. */
static bool take_values (exchange *of, command_result *result, text *to)
{
    static const char empty[COMMAND_PACKET_HEAD];
    driven_task head;
    const char *values = driven_read (of->message, of->size, &head);
    const char *files = values + head.n_values * sizeof (px_data);
    if (head.flags & DRIVEN_RELEASES) {
        store_remove_files (of->work, files, head.n_files);
        if (work_wanted_slot (of->work) && of->place->program)
            return false;
    } else if (!(head.flags & DRIVEN_DROPS)) {
        of->timeout_ns = head.timeout_ns;
        store_fetch (of->work, values, head.n_values);
        of->files = files;
        of->n_files = of->place->root || of->work->is_shared
                          ? head.n_files
                          : 0; /* otherwise the originals are here */
        store_fetch_files (of->work, of->files, of->n_files);
        return false;
    }
    store_drop (of->work, values, head.n_values);
    result->start_ns = pxi_clock_unix_ns ();
    result->output_size = sizeof empty;
    text_add (to, (const char *)result, sizeof *result);
    text_add (to, empty, sizeof empty);
    return true;
}

/* Have the program of a DRIVEN_EXITS exit, and add an empty answer. If that task runs again, it was not committed. */
static void retire (exchange *of, command_result *result, text *to)
{
    place *in = of->place;
    pxi_child_death death;
    const uint64_t number = of->request->number;
    of->start_ns = pxi_clock_ns ();
    of->timeout_ns = of->work->driven.timeout_ns;
    result->start_ns = pxi_clock_unix_ns ();
    if (work_wanted_slot (of->work) && in->program) {
        const end_kind how = converse (of, result);
        end (of, how == END_SILENT || how == END_UNREAD, &death);
        in->exit_number = number;
        if (how == END_LATE || death.signal)
            say (in, "a worker on %s did not exit cleanly, so its files may be incomplete\n",
                 result->peer);
    } else if (work_wanted_slot (of->work) && in->exit_number == number) {
        say (in,
             "the files that a worker on %s wrote at its exit are lost, because another process "
             "changed them too: give each worker its own files\n",
             result->peer);
    }
    result->run_ns = pxi_clock_ns () - of->start_ns;
    add_result (to, in, result, 0);
}

/* A speculative attempt must not be declined, since that answer would end the first attempt. */
static end_kind exchange_or_insist (exchange *of, command_result *result)
{
    driven_task head = of->work->driven;
    const char *message = of->message;
    end_kind how = exchange_message (of, result);
    const bool insists = how == END_ANSWERED && (head.flags & DRIVEN_NEEDS_READY) &&
                         driven_is_declined (of->place->answer, of->place->size) &&
                         attempt_has_twin (of->work);
    char *changed = insists ? malloc (of->size) : NULL;
    if (!changed)
        return how;
    head.flags &= (uint16_t)~DRIVEN_NEEDS_READY;
    of->message = memcpy (changed, message, of->size);
    memcpy (changed + COMMAND_PACKET_HEAD, &head, sizeof head);
    how = exchange_message (of, result);
    of->message = message;
    free (changed);
    return how;
}

/* Have the program answer one message, and add the result. */
static void answer (exchange *of, command_result *result, text *to)
{
    place *in = of->place;
    uint64_t began_ns = pxi_clock_ns ();
    if (of->work->driven.flags & DRIVEN_EXITS) {
        retire (of, result, to);
        return;
    }
    if (of->work->plan->is_driven && take_values (of, result, to))
        return;
    if (of->work->spool_variable && !in_place_fetch_spooled (of->work, of->message, of->size)) {
        of->work->error = errno;
        of->has_host_fault = true;
        store_release_files (of->work, of->files, of->n_files);
        return;
    }
    of->start_ns = pxi_clock_ns ();
    result->start_ns = pxi_clock_unix_ns ();
    end_kind how = exchange_or_insist (of, result);
    result->run_ns = pxi_clock_ns () - began_ns - of->work->suspension.total_ns;
    if (in->program && (of->work->driven.flags & DRIVEN_PREPARES))
        in->program->prepare_ns += result->run_ns;
    else if (in->program)
        in->program->last_ns = result->run_ns;
    store_release_files (of->work, of->files, of->n_files);
    size_t size = how == END_ANSWERED ? in->size : 0;
    copy_check_answer (in->copy, in->answer, size);
    result->err = how == END_TOO_LARGE ? PX_ETOOBIG : check_size (of->task, to, size);
    if (how == END_ANSWERED && of->work->plan->is_driven)
        complete_answer (of);
    if (how == END_TOO_LARGE)
        say (in,
             "the answer is too large: %.1f MiB received so far; write large results to a file\n",
             (double)in->size / PX_MIB);
    add_result (to, in, result, result->err == PX_OK ? size : 0);
    if (in->room > ROOM_KEPT) {
        free (in->answer);
        in->answer = NULL;
        in->room = 0;
    }
}

/* Read the next request. False: it is not whole. */
static bool read_request (const char **at, const char *end, command_request *request)
{
    if ((size_t)(end - *at) < sizeof *request)
        return false;
    memcpy (request, *at, sizeof *request);
    *at += sizeof *request;
    size_t left = (size_t)(end - *at);
    return request->block_size <= left && request->files_size <= left - request->block_size;
}

/* Kill the program, and drop its virtual root. */
static void discard (work *from, place *in)
{
    pxi_child_death death;
    if (in->program)
        in->restart = explain_discard (from);
    if (in->root)
        vroot_abort (in->root, ABORT_CHANGED, "/");
    if (copy_is_observed (in->copy))
        copy_abort (in->copy, ABORT_CHANGED, "/");
    if (in->program)
        end (&(exchange){.work = from, .place = in}, true, &death);
    vroot_free (&in->root);
    from->root = NULL;
    copy_free (&in->copy);
    from->copy = NULL;
}

/* Add the log to the last result, which begins at `last`. PX_EFULL: it cannot be written, and errno says why. */
static px_err add_log (work *from, text *results, size_t last)
{
    command_result result, sizes = {0};
    const uint64_t inside_max = from->plan->is_detached ? UINT64_MAX : ROOM_KEPT;
    outputs_set files = {.fds = {-1, -1, attempt_write_log (from)}};
    px_err err = files.fds[2] >= 0 ? upload_outputs (&files, from, inside_max, &sizes) : PX_EFULL;
    char *log = err == PX_OK ? malloc (sizes.files_size + 1) : NULL;
    text note = {0};
    vroot_note_scratch (from->root, &note);
    copy_note_warnings (from->copy, &note);
    results->failed |= !log || !outputs_read (&files, log);
    if (!results->failed) {
        memcpy (&result, results->bytes + last, sizeof result);
        result.files_size = sizes.files_size;
        result.flags |= sizes.flags;
        result.note_size = (uint32_t)note.size;
        memcpy (results->bytes + last, &result, sizeof result);
        text_add (results, log, sizes.files_size);
        text_add (results, note.size ? note.bytes : "", note.size);
    }
    free (note.bytes);
    free (log);
    pxi_descriptor_close (files.fds[2]);
    return err;
}

/* This host could not store the changes of a piece. Another host runs it, unless it may start only once. */
static px_err fail_piece (work *from, int error)
{
    char why[PX_WHY_SIZE];
    if (!from->plan->once)
        return work_give_back (from, error);
    vroot_explain (error, why);
    const char *fault = *vroot_fault (from->root) ? vroot_fault (from->root) : why;
    setup_pause (from, fault);
    return px_task_fail (from->task, "%s", fault);
}

/* Return true if the results can be the task's own, which saves the round trip of attempt_finish (). Nothing on this
 * host may depend on whether they count, and no other attempt may run in place. */
static bool needs_no_verdict (const work *from, const text *results, const remains *left)
{
    const bool is_alone = from->root ? from->driven.flags & DRIVEN_IS_UNCLAIMED
                                     : from->setup->is_own && *from->place.folder;
    return is_alone && from->plan->is_driven && !from->copy && !from->err && !left->values.size &&
           !left->values.failed && !left->is_suspended && results->size <= DIRECT_MAX;
}

static px_err finish (work *from, place *in, text *results, size_t last, const remains *left)
{
    reply_kind reply = REPLY_DONE;
    record_reader written = {0};
    bool has_log =
        (in->root ? !vroot_is_idle (in->root) : !copy_is_idle (in->copy)) && results->size;
    px_err err = has_log ? add_log (from, results, last) : PX_OK;
    bool is_at_fault =
        err == PX_EFULL || *vroot_fault (in->root); /* writing the log may have filled the disk */
    if (is_at_fault)
        err = fail_piece (from, errno);
    else if (err == PX_OK && (err = results->failed ? PX_ENOMEM
                                                    : px_task_return (from->task, results->bytes,
                                                                      results->size)) != PX_OK)
        err = px_task_fail (from->task, "cannot return an answer of %.1f MiB: %s",
                            (double)results->size / PX_MIB, px_err_text (err));
    if (err == PX_OK && !is_at_fault && !has_log && needs_no_verdict (from, results, left))
        return PX_OK;
    if (err == PX_OK && !is_at_fault)
        err = attempt_finish (from, results->bytes, results->size, &reply, &written);
    bool counts = reply == REPLY_GO && !work_is_aborted (from);
    if (!counts && !left->values.failed)
        store_drop (from, left->values.bytes, left->values.size / sizeof (px_data));
    if (!counts && (has_log || left->is_suspended))
        discard (from, in);
    else if (copy_is_observed (in->copy))
        copy_rebase (in->copy, written);
    else if (has_log)
        vroot_rebase (in->root, written);
    return err;
}

/* The requests before the one at `last` have lost their changes by its abort, through no fault of their own. Give them
 * back as not started, and return where that one is now. */
static size_t give_back (text *results, size_t last)
{
    size_t kept = 0;
    for (size_t at = 0; at < last; kept += sizeof (command_result)) {
        command_result result;
        memcpy (&result, results->bytes + at, sizeof result);
        at += command_result_size (&result);
        result.err = PX_EAGAIN;
        result.output_size = result.error_size = 0;
        memcpy (results->bytes + kept, &result, sizeof result);
    }
    memmove (results->bytes + kept, results->bytes + last, results->size - last);
    results->size -= last - kept;
    return kept;
}

/* End the idle workers that keep no task, because they keep memory. Return true if there was any. */
static bool end_idle (work *from)
{
    bool has_ended = false;
    for (uint32_t i = 0; i < RUN_SLOTS_MAX; i++) {
        if (!slots_borrow (i + 1))
            continue;
        if (places[i].program && !places[i].has_suspended) {
            discard (from, &places[i]);
            places[i].restart = DRIVEN_RESTART_MEMORY;
            has_ended = true;
        }
        slots_return (i + 1);
    }
    return has_ended;
}

/* The worker was killed for memory during the request at `last`, which will run again. So the changes of the piece are
 * dropped. Return where that result is now. */
static size_t take_kill (work *from, place *in, text *results, size_t last)
{
    command_result result;
    if (in->root || in->copy)
        last = give_back (results, last);
    discard (from, in);
    in->restart = DRIVEN_RESTART_MEMORY;
    memcpy (&result, results->bytes + last, sizeof result);
    const bool was_alone = from->plan->learns && !gate_has_shared (from);
    if (was_alone)
        result.fault =
            end_idle (from) && (result.fault == FAULT_CROWDED || result.flags & RESULT_RAN_OUT)
                ? FAULT_CROWDED
                : FAULT_HUNGRY;
    memcpy (results->bytes + last, &result, sizeof result);
    return last;
}

static px_err answer_all (work *from, place *in)
{
    const char *at = (const char *)from->request, *end = at + from->size;
    command_request request;
    text results = {0};
    remains left = {0};
    size_t last = 0;
    uint64_t run_ns = 0;
    bool is_unfit = false, has_host_fault = false; /* this host, so further tasks go back */
    while (!has_host_fault && !from->is_lost && at < end && read_request (&at, end, &request)) {
        command_result result = from->result;
        exchange of = {.work = from,
                       .task = from->task,
                       .place = in,
                       .left = &left,
                       .request = &request,
                       .message = at,
                       .size = request.block_size,
                       .is_packet = from->plan->server == COMMAND_PACKETS};
        result.serial = request.serial;
        result.err = is_unfit ? PX_EAGAIN : PX_OK;
        result.flags = in->root   ? RESULT_HAD_ROOT
                       : in->copy ? RESULT_WAS_COPIED | work_copy_flags (from)
                                  : 0;
        result.flags |= in->root && setup_shares (from) ? RESULT_HOST_SHARES : 0;
        last = results.size;
        in->is_idle = false;
        in->is_preparing = from->driven.flags & DRIVEN_PREPARES;
        if (is_unfit)
            add_result (&results, in, &result, 0);
        else
            answer (&of, &result, &results);
        in->is_idle = in->program != NULL;
        in->is_preparing = false;
        if (!is_unfit && work_is_aborted (from) && !results.failed)
            last = give_back (&results, last);
        const bool is_killed = result.fault == FAULT_CROWDED || result.fault == FAULT_HUNGRY;
        if (is_killed && !results.failed)
            last = take_kill (from, in, &results, last);
        has_host_fault = of.has_host_fault;
        run_ns += has_host_fault ? 0 : result.run_ns;
        from->is_lost =
            of.start_ns && !work_is_aborted (from) && blame_shutdown (from, &result, of.start_ns);
        is_unfit |= result.fault == FAULT_SURE || is_killed || work_is_aborted (from);
        is_unfit |= result.flags & RESULT_CANNOT_ASK; /* it never learns of a conflict */
        at += request.block_size + request.files_size;
    }
    from->result.run_ns = run_ns;
    gate_leave (from);
    if (in->is_idle && from->slot)
        slots_note_answer (from);
    px_err err = has_host_fault  ? work_give_back (from, from->error)
                 : from->is_lost ? PX_OK
                                 : finish (from, in, &results, last, &left);
    if (has_host_fault)
        discard (from, in);
    free (results.bytes);
    free (left.values.bytes);
    return err;
}

static px_err unpack_all (work *from, place *in)
{
    const char *at = (const char *)from->request, *end = at + from->size;
    const bool is_new = !in->copy;
    px_err err = attempt_open_copy (from) ? PX_OK : PX_EFULL;
    for (command_request request; err == PX_OK && read_request (&at, end, &request);) {
        at += request.block_size + request.files_size;
        err = work_unpack (from, &request, at);
    }
    if (err == PX_OK && (is_new || copy_is_observed (from->copy)))
        err = copy_unpack (from->copy, from->task, from->place.files, from->place.files_size);
    in->copy = from->copy;
    in->nonce = from->plan->nonce;
    return err;
}

/* Unless it is observed, a program keeps the files that it got first, and no files are copied back. */
static px_err answer_copied (work *from, place *in)
{
    px_err err = unpack_all (from, in);
    if (err == PX_OK && copy_is_outdated (in->copy)) {
        discard (from, in);
        err = unpack_all (from, in);
    }
    if (err == PX_OK)
        return answer_all (from, in);
    err = err == PX_EFULL ? work_give_back (from, errno) : err;
    discard (from, in);
    return err;
}

/* The idle program of another slot may take the task, or decline it by itself. A GPU may choose the slot later. */
bool server_must_decline (work *of)
{
    if (!(of->driven.flags & DRIVEN_NEEDS_READY) || (of->needs.gpus && !of->gpus))
        return false;
    for (uint32_t i = 0; i < RUN_SLOTS_MAX; i++) {
        if (places[i].is_idle)
            return false;
    }
    return !attempt_has_twin (of);
}

px_err server_decline (work *of)
{
    char packet[sizeof of->result + COMMAND_PACKET_HEAD + sizeof (driven_answer)];
    const uint32_t length = htobe32 (sizeof (driven_answer));
    driven_answer head = {.flags = DRIVEN_IS_DECLINED};
    /* The task has the CPU of a start, so no further worker is to start. */
    for (uint32_t i = 0; of->slot > px_task_peer_slots (of->task) && i < of->slot; i++)
        of->result.slot = places[i].is_preparing ? i + 1 : of->result.slot;
    sign_answer (of, &head);
    of->result.output_size = sizeof length + sizeof head;
    char *at = mempcpy (packet, &of->result, sizeof of->result);
    memcpy (mempcpy (at, &length, sizeof length), &head, sizeof head);
    PX_TRY (px_task_return (of->task, packet, sizeof packet));
    return attempt_finish (of, packet, sizeof packet, NULL, NULL);
}

bool server_is_idle (uint32_t slot)
{
    return places[slot - 1].is_idle;
}

bool server_has_suspended (uint32_t slot)
{
    return places[slot - 1].has_suspended;
}

bool server_is_impatient (uint32_t slot)
{
    return places[slot - 1].is_impatient;
}

px_err server_answer (work *from)
{
    px_task *task = from->task;
    place *in = &places[from->result.slot - 1];
    if (strcmp (program_invocation_short_name, "px_exec") != 0) /* nobody would end the programs */
        return px_task_cannot (
            task, "persistent workers need executor processes: start peerd without --in-process");
    if (!open_place (in))
        return !from->result.is_like_here
                   ? work_give_back (from, errno)
                   : px_task_fail (task, "cannot create a temporary file for standard error: %s",
                                   strerror (errno));
    from->drain = &in->drain;
    from->root = in->root;
    from->copy = in->copy;
    /* This process had another job before. */
    if ((in->root || in->copy) && in->nonce != from->plan->nonce)
        discard (from, in);
    if (from->is_copied)
        return answer_copied (from, in);
    if (*from->place.folder)
        return answer_all (from, in);
    if (attempt_open_root (from) != REPLY_GO)
        return attempt_leave (from);
    in->root = from->root;
    in->nonce = from->plan->nonce;
    return in->root ? answer_all (from, in) : work_give_back (from, errno);
}
