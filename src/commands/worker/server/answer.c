/* Turns one request into its result. The program's standard error belongs to the request during which it appears. A
 * driver's request may also fetch, publish or drop values, or have the program exit, so that its commit has the files
 * that the program flushes. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/report.h>

#include "base/clock.h"
#include "base/number.h"
#include "commands/worker/attempt.h"
#include "commands/worker/in_place.h"
#include "commands/worker/server/state.h"
#include "commands/worker/setup.h"
#include "commands/worker/store.h"

/* Add the program's standard error since the last task. */
static void add_errors (text *to, worker_slot *from, size_t size)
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

void answer_add_result (text *to, worker_slot *from, command_result *result, size_t size)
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

static void publish (const exchange *of, px_data *value)
{
    store_publish (of->work, value);
    text_add (&of->left->values, (const char *)value, sizeof *value);
}

void answer_sign (const work *by, driven_answer *head)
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
    char *at = of->slot->answer + COMMAND_PACKET_HEAD;
    if (!driven_read_answer (of->slot->answer, of->slot->size, &head))
        return;
    head.restart = (uint16_t)of->slot->restart;
    const size_t n_values = pxi_min (
        head.worker.n_values, (of->slot->size - COMMAND_PACKET_HEAD - sizeof head) / sizeof value);
    answer_sign (of->work, &head);
    head.worker.n_values = (uint32_t)n_values;
    if (head.value.id)
        publish (of, &head.value);
    for (size_t i = n_values; i; i--) {
        char *stated = of->slot->answer + of->slot->size - i * sizeof value;
        memcpy (&value, stated, sizeof value);
        publish (of, &value);
        memcpy (stated, &value, sizeof value);
    }
    of->slot->has_suspended = head.n_suspended != 0;
    of->left->is_suspended |= (head.flags & DRIVEN_IS_SUSPENDED) != 0;
    of->slot->is_impatient = (head.flags & DRIVEN_IS_IMPATIENT) != 0;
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
        if (work_wanted_slot (of->work) && of->slot->program)
            return false;
    } else if (!(head.flags & DRIVEN_DROPS)) {
        of->timeout_ns = head.timeout_ns;
        store_fetch (of->work, values, head.n_values);
        of->files = files;
        of->n_files = of->slot->root || of->work->is_shared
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
    worker_slot *in = of->slot;
    pxi_child_death death;
    const uint64_t number = of->request->number;
    of->start_ns = pxi_clock_ns ();
    of->timeout_ns = of->work->driven.timeout_ns;
    result->start_ns = pxi_clock_unix_ns ();
    if (work_wanted_slot (of->work) && in->program) {
        const end_kind how = exchange_run (of, result);
        program_end (of, how == END_SILENT || how == END_UNREAD, &death);
        in->exit_number = number;
        if (how == END_LATE || death.signal)
            program_report (in,
                            "a worker on %s did not exit cleanly, so its files may be incomplete\n",
                            result->peer);
    } else if (work_wanted_slot (of->work) && in->exit_number == number) {
        program_report (
            in,
            "the files that a worker on %s wrote at its exit are lost, because another process "
            "changed them too: give each worker its own files\n",
            result->peer);
    }
    result->run_ns = pxi_clock_ns () - of->start_ns;
    answer_add_result (to, in, result, 0);
}

/* A speculative attempt must not be declined, since that answer would end the first attempt. */
static end_kind exchange_or_insist (exchange *of, command_result *result)
{
    driven_task head = of->work->driven;
    const char *message = of->message;
    end_kind how = retry_exchange (of, result);
    const bool insists = how == END_ANSWERED && (head.flags & DRIVEN_NEEDS_READY) &&
                         driven_is_declined (of->slot->answer, of->slot->size) &&
                         attempt_has_twin (of->work);
    char *changed = insists ? malloc (of->size) : NULL;
    if (!changed)
        return how;
    head.flags &= (uint16_t)~DRIVEN_NEEDS_READY;
    of->message = memcpy (changed, message, of->size);
    memcpy (changed + COMMAND_PACKET_HEAD, &head, sizeof head);
    how = retry_exchange (of, result);
    of->message = message;
    free (changed);
    return how;
}

void answer_request (exchange *of, command_result *result, text *to)
{
    worker_slot *in = of->slot;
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
        program_report (
            in,
            "the answer is too large: %.1f MiB received so far; write large results to a file\n",
            (double)in->size / PX_MIB);
    answer_add_result (to, in, result, result->err == PX_OK ? size : 0);
    if (in->room > ROOM_KEPT) {
        free (in->answer);
        in->answer = NULL;
        in->room = 0;
    }
}
