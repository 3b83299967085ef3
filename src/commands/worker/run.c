/* px_command.so: the module whose task runs a program.
 *
 * The program has a process group of its own, and no standard input but a block of --pipe. The thread of the
 * task waits meanwhile, and its slot is the program's. That thread collects the program's output in memory (drain.h),
 * so the program never waits for the reader of peer-run. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <peerexec/module.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/policy/describe.h"
#include "commands/worker/attempt.h"
#include "commands/worker/blame.h"
#include "commands/worker/gate.h"
#include "commands/worker/launch.h"
#include "commands/worker/limits.h"
#include "commands/worker/outflow.h"
#include "commands/worker/reserve.h"
#include "commands/worker/setup.h"
#include "commands/worker/slots.h"
#include "commands/worker/store.h"
#include "commands/worker/upload.h"
#include "commands/worker/usage.h"
#include "commands/worker/watch.h"

enum { PARKED_EACH = 4 /* commands for each slot that wait for --load or --memfree without one */ };

#define TURN_NS UINT64_C (1000000000) /* so long, a command waits at a host that is over a limit, */
#define RESERVED_NS UINT64_C (250000000) /* or at one that has no room for it */
#define REFUSAL_NS UINT64_C (500000000)  /* less than the pause after px_task_cannot () */
#define LINGER_NS                                                                                  \
    UINT64_C (2000000000)          /* for processes that a command leaves in its virtual root */
#define FLUSH_NS (500 * PXI_MS)    /* for processes that keep its output open */
#define LOOK_OVER_NS (50 * PXI_MS) /* between two looks at the host, by any command */

PX_MODULE ("command", "1")

/* ---- the program ------------------------------------------------------------------------------ */

enum { GUARD = 3, STREAMS }; /* the write end of a guarded standard input follows the other three */

/* A pipe of one page with one byte in it becomes writable as soon as the command reads. */
static bool open_guard (int streams[STREAMS])
{
    int ends[2];
    if (pipe2 (ends, O_CLOEXEC) != 0)
        return false;
    streams[0] = pxi_child_fd (ends[0]);
    streams[GUARD] = pxi_child_fd (ends[1]);
    return streams[0] >= 0 && fcntl (streams[GUARD], F_SETPIPE_SZ, 1) >= 0 &&
           pxi_file_write (streams[GUARD], " ", 1);
}

/* Open standard input, output and error. False: errno says why. */
static bool open_streams (const work *of, int streams[STREAMS])
{
    const command_request *request = of->request;
    const char *block =
        (const char *)request + of->size - request->files_size - request->block_size;
    for (int i = !request->block_size; i < 3; i++) {
        streams[i] = pxi_child_fd (pxi_descriptor_memory (i ? "output" : "input"));
        if (streams[i] < 0)
            return false;
    }
    if (of->plan->guards_input && !request->block_size)
        return open_guard (streams);
    return !request->block_size || pxi_file_write_at (streams[0], block, request->block_size, 0);
}

/* Wait for the program's end, and end it if nobody wants it any more or its time is up. Return false if it was. */
static bool wait_for (work *of, pxi_child *child, const int streams[STREAMS], uint64_t start_ns,
                      pxi_child_death *death)
{
    struct pollfd events[] = {{.fd = child->fd, .events = POLLIN},
                              {.fd = of->root ? streams[GUARD] : -1, .events = POLLOUT}};
    suspend_watch (of, child->pid);
    of->watch.running = of->request->serial;
    of->watch.started_ns = pxi_clock_ns ();
    of->watch.preview = (preview){.fds = {streams[1], streams[2]}};
    for (;;) {
        suspend_look (of);
        uint64_t now_ns = pxi_clock_ns (), until_ns = work_deadline_ns (of, of->request, start_ns);
        if (now_ns >= until_ns || px_task_cancelled (of->task) ||
            work_is_killed (of, of->request->number) || work_orders (of).stop == COMMAND_END_ALL) {
            suspend_unwatch (of);
            launch_end (of, child, &of->plan->ending, death);
            of->result.was_ended = true;
            return now_ns < until_ns;
        }
        outflow_poll (of, events, sizeof events / sizeof *events,
                      suspend_deadline_ns (of, until_ns));
        if (events[1].revents) {
            vroot_abort (of->root, ABORT_SPECIAL, "/dev/stdin");
            events[1].fd = -1;
        }
        if (events[0].revents && pxi_child_reap (child, death))
            break;
    }
    suspend_unwatch (of);
    pxi_child_close (child);
    return true;
}

static bool has_processes (work *of)
{
    return vroot_has_processes (of->root) || copy_has_processes (of->copy);
}

/* Processes that outlive the command lose their files with the virtual root or the observer. In place they would go
 * on. */
static void wait_for_others (work *of, int errors)
{
    uint64_t began_ns = pxi_clock_ns (), until_ns = began_ns + LINGER_NS;
    if (!has_processes (of))
        return;
    attempt_announce_end (of);
    while (has_processes (of) && !px_task_cancelled (of->task) && pxi_clock_ns () < until_ns)
        watch_poll (of, NULL, 0, pxi_min (until_ns, pxi_backoff_ns (began_ns)));
    watch_resign (of);
    if (of->result.was_ended || !has_processes (of))
        return;
    if (of->plan->has_fallback && of->copy)
        copy_abort (of->copy, ABORT_BACKGROUND, "/");
    else if (of->plan->has_fallback || (of->root && setup_shares (of)))
        vroot_abort (of->root, ABORT_BACKGROUND, "/");
    else
        dprintf (errors,
                 "peer-run: a command left a background process running on %s; what that process "
                 "writes from now on is lost\n",
                 of->result.peer);
}

/* A background process may still pass on output, as after `exec > >(tee log)`. */
static void wait_for_output (work *of)
{
    const uint64_t until_ns = pxi_clock_ns () + FLUSH_NS;
    drain_read (of->drain);
    while (drain_has_writer (of->drain) && !of->result.was_ended && !px_task_cancelled (of->task) &&
           pxi_clock_ns () < until_ns)
        watch_poll (of, NULL, 0, until_ns);
    watch_resign (of);
}

/* Return what to do about a program that cannot be started. blame.c splits such lines at ": ", so none is added. */
static const char *advise_on_start (const char *program, int error)
{
    if (error == ENOENT && !strchr (program, '/'))
        return " (not found in PATH; a program in the current directory needs ./ in front, and a "
               "bash function needs export -f)";
    return error == EACCES ? " (if the program is not executable, run chmod +x on it)" : "";
}

/* Return false if this host cannot start the program now. */
static bool run_program (work *of, char *const *words, const int streams[STREAMS])
{
    command_result *result = &of->result;
    pxi_child child = PXI_CHILD_NONE;
    pxi_child_death death = {0};
    uint32_t mark = blame_begin ();
    result->start_ns = pxi_clock_unix_ns ();
    uint64_t start_ns = pxi_clock_ns ();
    drain pipes;
    const bool has_pipes = drain_open (&pipes, streams + 1, 2);
    const int given[3] = {streams[0], pipes.to[0], pipes.to[!of->plan->merges_outputs]};
    if (!has_pipes)
        of->error = errno;
    int error = has_pipes ? launch_start (&child, of, words, given) : LAUNCH_HOST_FAULT;
    pid_t pid = child.pid;
    if (error == LAUNCH_HOST_FAULT) {
        drain_close (&pipes);
        return false;
    }
    drain_begin (&pipes);
    of->drain = &pipes;
    if (error) {
        drain_read (&pipes);
        bool is_shell = error == ENOENT && *of->place.shell && !strcmp (words[0], "/bin/sh");
        const char *program = is_shell ? of->place.shell : words[0];
        dprintf (streams[2], "%s: %s%s\n", program, strerror (error),
                 advise_on_start (program, error));
        result->exit_code = error == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_STARTED;
        result->is_unstarted = true;
    } else {
        gate_watch (of, pid);
        bool in_time = wait_for (of, &child, streams, start_ns, &death);
        of->watch.preview = (preview){0};
        result->exit_code = !in_time ? -1 : death.signal ? 0 : death.code;
        usage_record (result, &death);
        gate_unwatch (of, &death, result);
        blame_memory (of, result, pid, mark, &death);
        gate_leave (of);
        wait_for_others (of, streams[2]);
        wait_for_output (of);
    }
    of->drain = NULL;
    drain_close (&pipes);
    if (pipes.error) {
        dprintf (streams[2], "peer-run: %s cannot store the command's output: %s\n", result->peer,
                 strerror (pipes.error));
        result->exit_code = EXIT_ABORTED;
    }
    result->signal = death.signal;
    result->run_ns = pxi_clock_ns () - start_ns - of->suspension.total_ns;
    of->is_lost = !work_is_aborted (of) && blame_shutdown (of, result, start_ns);
    return true;
}

/* ---- the result ------------------------------------------------------------------------------- */

static px_err make_result (work *of, outputs_set *printed, uint64_t inside_max, void **bytes)
{
    command_result *result = &of->result;
    px_err err = upload_outputs (printed, of, inside_max, result);
    return err == PX_OK ? px_task_result (of->task, command_result_size (result), bytes) : err;
}

/* Return what the command has printed, and its files. A peer may have a low limit of results: then outputs of any size
 * are sent separately. */
static px_err return_all (work *of, const int fds[2], int log)
{
    void *bytes;
    command_result *result = &of->result;
    outputs_set printed = {.fds = {fds[0], fds[1], log}};
    if (!result->fault && of->setup->differs[0] && !vroot_borrows (of->root))
        text_push (&of->note, of->setup->differs);
    if (!result->fault && !of->plan->is_call && !of->plan->is_detached)
        vroot_note_scratch (of->root, &of->note);
    if (!result->fault)
        copy_note_warnings (of->copy, &of->note);
    result->note_size = (uint32_t)of->note.size;
    bool is_inside = of->plan->is_detached || (of->plan->is_call && !of->plan->has_coordinator);
    px_err err = make_result (of, &printed, is_inside ? UINT64_MAX : OUTPUTS_INSIDE_MAX, &bytes);
    if (err == PX_ETOOBIG && !is_inside)
        err = make_result (of, &printed, 0, &bytes);
    uint64_t size = result->output_size + result->error_size;
    if (err == PX_ETOOBIG || err == PX_ENOMEM)
        return px_task_fail (
            of->task, "cannot return the command's output (%.1f MiB) and files (%.1f MiB): %s",
            (double)size / PX_MIB, (double)result->files_size / PX_MIB, px_err_text (err));
    if (err != PX_OK)
        return err;
    char *to = (char *)bytes + sizeof *result;
    memcpy (bytes, result, sizeof *result);
    if (of->note.size)
        memcpy (to + size + result->files_size, of->note.bytes, of->note.size);
    return outputs_read (&printed, to)
               ? attempt_finish (of, bytes, command_result_size (result), NULL, NULL)
               : px_task_fail (of->task, "the command's output cannot be read: %s",
                               strerror (errno));
}

/* The command has not started, and may later. `why` is "" if only other commands of this job are in its way. */
static px_err return_unstarted (work *of, const char *why)
{
    void *bytes;
    command_result *result = &of->result;
    if (of->plan->server) { /* all requests of the piece */
        result->serial = (result->serial & COMMAND_SERIAL_MASK) / COMMAND_BATCH_MAX;
        result->slot = 0;
    }
    result->err = PX_EAGAIN;
    result->error_size = strlen (why);
    result->note_size = (uint32_t)of->note.size;
    px_err err = px_task_result (of->task, command_result_size (result), &bytes);
    if (err != PX_OK)
        return err;
    memcpy (bytes, result, sizeof *result);
    memcpy ((char *)bytes + sizeof *result, why, result->error_size);
    if (of->note.size)
        memcpy ((char *)bytes + sizeof *result + result->error_size, of->note.bytes, of->note.size);
    return attempt_finish (of, bytes, command_result_size (result), NULL, NULL);
}

/* The same because of a fault of this host. */
static px_err return_faulted (work *of, const px_reason *why)
{
    char sentence[PX_WHY_SIZE];
    of->result.fault = FAULT_SURE;
    return return_unstarted (of, pxi_reason_word (why, sentence, sizeof sentence));
}

/* This host runs no command of the job, at least for now. The peer of a detached root takes its own subtasks
 * whatever they say, so it gives them back, and not too quickly. */
static px_err refuse (work *of, const px_reason *why)
{
    of->note.size = 0;
    if (!work_has_root ())
        return px_task_refuse (of->task, why);
    pxi_poll_until (NULL, 0, pxi_clock_ns () + 100 * PXI_MS);
    return return_faulted (of, why);
}

/* This host shuts down. Its peer reports the failure as a loss (agent/process/shutdown.h). The root of a detached job
 * gets its own subtasks back without that peer, and starts the command again. */
static px_err lose (work *of)
{
    of->note.size = 0;
    if (work_has_root ()) {
        of->result.exit_code = of->result.signal = 0;
        return return_unstarted (of, "");
    }
    px_task_fail (of->task, "the host is shutting down");
    return PX_ELOST;
}

/* ---- the command ------------------------------------------------------------------------------ */

static void show_failure (const work *of, char *const *words)
{
    char message[176], error[DESCRIBE_ERROR_SIZE];
    pxi_printer to = {message, sizeof message, 0};
    const command_result *result = &of->result;
    if (!command_has_failed (result) || px_task_cancelled (of->task) || work_is_aborted (of))
        return;
    const char *summary = describe_status (result, error);
    pxi_print (&to, "%s:", summary);
    for (; *words; words++)
        pxi_print (&to, " %s", *words);
    px_task_show_unit_failure (of->task, of->request->number, summary, message);
}

uint32_t work_copy_flags (const work *of)
{
    return !attempt_is_observed (of) ? 0
           : attempt_can_ask (of)    ? RESULT_IS_OBSERVED
                                     : RESULT_IS_OBSERVED | RESULT_CANNOT_ASK;
}

static px_err ask_for_copies (work *of, const px_reason *no_root)
{
    of->note.size = 0;
    of->result.flags = RESULT_WANTS_COPIES | work_copy_flags (of);
    return return_unstarted (of, no_root->code == PXI_WHY_LACKS_ROOT ? no_root->detail : "");
}

/* The submitter treats this as an abort. */
static px_err return_unshared (work *of)
{
    of->note.size = 0;
    text_push (&of->note, of->unshared);
    of->result.flags = RESULT_IS_UNSHARED;
    return return_unstarted (of, "");
}

/* The result keeps the time that the command has run in vain. Unlike a refusal, it would end other attempts. */
static px_err pause_host (work *of, const px_reason *why)
{
    command_result *result = &of->result;
    of->note.size = result->output_size = result->files_size = result->flags = 0;
    result->exit_code = result->signal = 0;
    setup_pause (of, why);
    return attempt_has_twin (of) ? refuse (of, why) : return_faulted (of, why);
}

/* A run does not wait for a host that is misconfigured from the start. */
px_err work_give_back (work *of, int error)
{
    const px_reason *fault = vroot_fault (of->root);
    if (fault)
        return of->plan->is_call && fault->code == PXI_WHY_LACKS_ROOT ? refuse (of, fault)
                                                                      : pause_host (of, fault);
    const px_reason why = vroot_explain (error);
    return outage_is_shortage (error) || of->setup->has_run || of->result.run_ns
               ? pause_host (of, &why)
               : refuse (of, &why);
}

/* An aborted command was killed by this host, which is no failure of its own. */
static px_err finish (work *of, char *const *words, const int streams[3])
{
    for (int i = 1; i < 3 && of->copy; i++)
        (of->plan->streams ? copy_check_streamed : copy_restore_paths) (of->copy, streams[i]);
    if (of->borrows_on_trial && of->result.exit_code && !of->result.was_ended)
        vroot_abort (of->root, ABORT_BORROWS, "/usr");
    int log = of->root || of->copy ? attempt_write_log (of) : -1;
    bool may_repeat = (of->root || of->copy) && !of->plan->once && !of->result.was_ended;
    if (may_repeat && (vroot_fault (of->root) || (log < 0 && outage_is_shortage (errno)))) {
        pxi_descriptor_close (log);
        return work_give_back (of, errno);
    }
    if ((of->root || of->copy) && log < 0 && !vroot_fault (of->root))
        return px_task_fail (of->task, "the files of a command cannot be read: %s",
                             strerror (errno));
    show_failure (of, words);
    of->result.flags &= RESULT_HAS_USAGE | RESULT_RAN_OUT;
    of->result.flags |= of->root   ? RESULT_HAD_ROOT
                        : of->copy ? RESULT_WAS_COPIED | work_copy_flags (of)
                                   : 0;
    of->result.flags |= of->root && setup_shares (of) ? RESULT_HOST_SHARES : 0;
    of->result.flags |= vroot_borrows (of->root) ? RESULT_HAS_BORROWED : 0;
    blame_host (of, streams[2]);
    if (work_is_aborted (of)) {
        of->result.flags |= RESULT_IS_ABORTED;
        of->result.exit_code = EXIT_ABORTED;
        of->result.signal = 0;
    }
    px_err err = return_all (of, streams + 1, log);
    if (err == PX_ESYSTEM && may_repeat && !of->err && outage_is_shortage (errno))
        err = work_give_back (of, errno);
    pxi_descriptor_close (log);
    return err;
}

/* Only a detached job has the common snapshot in its place. Otherwise that follows the command's own. */
static px_err run_copied (work *of, char *const *words, const int streams[STREAMS])
{
    px_err err = attempt_open_copy (of)
                     ? work_unpack (of, of->request, (const char *)of->request + of->size)
                     : PX_EFULL;
    if (err == PX_OK)
        err = copy_unpack (of->copy, of->task, of->place.files, of->place.files_size);
    if (err == PX_EFULL)
        err = work_give_back (of, errno);
    else if (err == PX_OK && !run_program (of, words, streams))
        err = work_give_back (of, of->error);
    else if ((err == PX_OK && !of->is_lost) || copy_is_aborted (of->copy))
        err = finish (of, words, streams);
    copy_free (&of->copy);
    return err;
}

static px_err run_one (work *of)
{
    int streams[STREAMS] = {-1, -1, -1, -1};
    char **words = work_words (of);
    px_err err = PX_OK;
    if (!words || !words[0])
        err = px_task_fail (of->task,
                            "malformed request: expected a command_plan and a command_request with "
                            "their strings; please report this as a bug");
    else if (!open_streams (of, streams))
        err =
            !of->result.is_like_here
                ? work_give_back (of, errno)
                : px_task_fail (of->task, "cannot create temporary files for input and output: %s",
                                strerror (errno));
    else if (of->is_copied)
        err = run_copied (of, words, streams);
    else if (!*of->place.folder && attempt_open_root (of) != REPLY_GO)
        err = attempt_leave (of);
    else if (!*of->place.folder && !of->root)
        err = work_give_back (of, errno);
    else if (!run_program (of, words, streams))
        err = work_give_back (of, of->error);
    else if (!of->is_lost)
        err = finish (of, words, streams);
    vroot_free (&of->root);
    for (int i = 0; i < STREAMS; i++)
        pxi_descriptor_close (streams[i]);
    free (words);
    return err;
}

static px_err run_command (work *of)
{
    px_err err = of->plan->server ? server_answer (of) : run_one (of);
    if (err == PX_OK && !of->result.fault)
        setup_recover (of);
    return of->is_lost ? lose (of) : err;
}

static bool is_unwanted (const work *of)
{
    return px_task_cancelled (of->task) || work_orders (of).stop;
}

/* Wait until the host is within --load and --memfree, which no event announces. Other jobs can use the slot meanwhile.
 * But a free slot also attracts more commands of this job, so those go back sooner, and finally keep their slots. */
static bool wait_for_host (work *of, char *why)
{
    static atomic_uint n_waiting;
    if (limits_are_met (&of->plan->limits, why))
        return true;
    const uint32_t place = ++n_waiting, n_slots = px_task_peer_slots (of->task);
    const bool parks = place <= PARKED_EACH * n_slots;
    const uint64_t until_ns = pxi_clock_ns () + (parks && place > n_slots ? RESERVED_NS : TURN_NS);
    bool are_met = false;
    for (uint64_t now_ns; !are_met && !is_unwanted (of) && (now_ns = pxi_clock_ns ()) < until_ns;) {
        const uint64_t pause_ns = pxi_min (n_waiting * LOOK_OVER_NS, until_ns - now_ns);
        attempt_tell_waiting (of, PX_IDLE_OPTION, n_waiting);
        if (parks)
            px_task_sleep (of->task, pause_ns);
        else
            slots_await_release (of, slots_count_releases (), now_ns + pause_ns);
        are_met = limits_are_met (&of->plan->limits, why);
    }
    n_waiting--;
    return are_met;
}

/* Wait until the last start is long enough ago. False: the host is over a limit again, or the command is not wanted. */
static bool wait_for_turn (const work *of)
{
    for (uint64_t until_ns;;) {
        const uint64_t n_seen = slots_count_releases ();
        const limits_turn turn = limits_take_turn (&of->plan->limits, &until_ns);
        if (turn != LIMITS_SOON || is_unwanted (of))
            return turn == LIMITS_START;
        slots_await_release (of, n_seen, until_ns);
    }
}

/* Count the command as running. It has to wait only after commands were killed for --job-memory. Another host may
 * have room sooner, so the wait is short. */
static bool wait_for_room (work *of)
{
    setup *in = of->setup;
    for (uint64_t until_ns = pxi_clock_ns () + RESERVED_NS; !is_unwanted (of);) {
        const uint64_t n_seen = slots_count_releases ();
        const uint32_t n = ++in->n_running, most = in->running_max;
        if (!most || n <= most)
            return true;
        in->n_running--;
        if (pxi_clock_ns () >= until_ns)
            return false;
        slots_await_release (of, n_seen, until_ns);
    }
    return false;
}

/* Return true for a returned command if this host has only just given one back. The scheduler prefers a host that has
 * just sent a result, so without a refusal such commands would keep coming back here while other hosts are idle. */
static bool is_back_too_soon (const work *of)
{
    uint64_t limited_ns = of->setup->limited_ns;
    return limited_ns && pxi_clock_ns () - limited_ns < REFUSAL_NS &&
           work_note (of, (char[]){NOTE_RETURNED, 0}, NULL);
}

/* A persistent worker keeps the number of its slot between its tasks: that is one of this process. */
static px_err run_in_turn (work *of, reservation *reserved)
{
    px_reason why;
    char limit[LIMITS_WHY_SIZE];
    setup_answer answer = setup_admit (of, &why);
    if (answer == SETUP_FAULT)
        return of->err ? of->err : pause_host (of, &why);
    if (answer == SETUP_REFUSES)
        return refuse (of, &why);
    if (answer != SETUP_READY)
        return answer == SETUP_UNSHARED ? return_unshared (of) : attempt_leave (of);
    if (is_back_too_soon (of))
        return refuse (of, &(px_reason){.code = PXI_WHY_OVER_LIMITS});
    reserve_note_grant (of);
    if (of->is_copied && !of->request->files_size && !of->plan->is_detached)
        return ask_for_copies (of, &why);
    const bool is_limited = !wait_for_host (of, limit);
    of->setup->limited_ns = is_limited ? pxi_clock_ns () : 0;
    if (is_limited)
        return return_unstarted (of, limit);
    if (server_must_decline (of))
        return slots_take (of) ? server_decline (of) : PX_ECANCELLED;
    if (!gate_enter (of))
        return px_task_cancelled (of->task) ? PX_ECANCELLED : return_unstarted (of, "");
    if (!slots_take (of))
        return PX_ECANCELLED;
    reply_kind claimed = *of->place.folder ? attempt_claim (of) : REPLY_GO;
    if (claimed != REPLY_GO)
        return claimed == REPLY_BACK ? return_unstarted (of, "") : attempt_leave (of);
    if (of->plan->has_coordinator && is_unwanted (of))
        return return_unstarted (of, "");
    uint32_t number = of->plan->server ? 0 : reserve_number (reserved, of);
    of->result.slot = number ? number : of->result.slot;
    of->store = store_open (of);
    if (!wait_for_room (of))
        return return_unstarted (of, "");
    const bool starts = wait_for_turn (of);
    px_err err = !starts                                                 ? return_unstarted (of, "")
                 : reserve_name_gpus (of) && setup_list_environment (of) ? run_command (of)
                                                                         : PX_ENOMEM;
    if (starts)
        limits_end_turn ();
    of->setup->n_running--;
    return err;
}

px_err run (px_task *task, const void *input, size_t input_size)
{
    work of;
    reservation reserved = {.fd = -1};
    px_err err;
    if (!work_open (&of, task, input, input_size)) {
        err = px_task_fail (task, "malformed request: expected a command_plan with a place, and a "
                                  "request; please report this as a bug");
    } else {
        of.result = (command_result){.serial = of.request->serial};
        snprintf (of.result.peer, sizeof of.result.peer, "%s", px_task_peer_name (task));
        err = setup_take (&of) ? run_in_turn (&of, &reserved) : PX_ENOMEM;
    }
    gate_end (&of);
    reserve_end (&reserved);
    slots_release (&of);
    attempt_end (&of);
    work_close (&of);
    return err;
}
PX_TASK (run)
