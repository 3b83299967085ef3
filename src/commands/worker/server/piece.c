/* Answers all requests of a piece. In a virtual root, and in observed copy mode, they are one transaction. If that is
 * not committed, the program is killed, since its memory may hold what it read. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "commands/worker/attempt.h"
#include "commands/worker/blame.h"
#include "commands/worker/gate.h"
#include "commands/worker/server/state.h"
#include "commands/worker/setup.h"
#include "commands/worker/slots.h"
#include "commands/worker/store.h"
#include "commands/worker/upload.h"

bool piece_read_request (const char **at, const char *end, command_request *request)
{
    if ((size_t)(end - *at) < sizeof *request)
        return false;
    memcpy (request, *at, sizeof *request);
    *at += sizeof *request;
    size_t left = (size_t)(end - *at);
    return request->block_size <= left && request->files_size <= left - request->block_size;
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
    const px_reason fault =
        vroot_fault (from->root) ? *vroot_fault (from->root) : vroot_explain (error);
    setup_pause (from, &fault);
    return px_task_fail (from->task, "%s", pxi_reason_word (&fault, why, sizeof why));
}

/* Return true if the results can be the task's own, which saves the round trip of attempt_finish (). Nothing on this
 * host may depend on whether they count, and no other attempt may run in place. */
static bool needs_no_verdict (const work *from, const text *results, const host_state *left)
{
    const bool is_alone = from->root ? from->driven.flags & DRIVEN_IS_UNCLAIMED
                                     : from->setup->is_own && *from->place.folder;
    return is_alone && from->plan->is_driven && !from->copy && !from->err && !left->values.size &&
           !left->values.failed && !left->is_suspended && results->size <= DIRECT_MAX;
}

static px_err finish (work *from, worker_slot *in, text *results, size_t last,
                      const host_state *left)
{
    reply_kind reply = REPLY_DONE;
    record_reader written = {0};
    bool has_log =
        (in->root ? !vroot_is_idle (in->root) : !copy_is_idle (in->copy)) && results->size;
    px_err err = has_log ? add_log (from, results, last) : PX_OK;
    bool is_at_fault =
        err == PX_EFULL || vroot_fault (in->root); /* writing the log may have filled the disk */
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
        program_discard (from, in);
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
        if (server_slots[i].program && !server_slots[i].has_suspended) {
            program_discard (from, &server_slots[i]);
            server_slots[i].restart = DRIVEN_RESTART_MEMORY;
            has_ended = true;
        }
        slots_return (i + 1);
    }
    return has_ended;
}

/* The worker was killed for memory during the request at `last`, which will run again. So the changes of the piece are
 * dropped. Return where that result is now. */
static size_t take_kill (work *from, worker_slot *in, text *results, size_t last)
{
    command_result result;
    if (in->root || in->copy)
        last = give_back (results, last);
    program_discard (from, in);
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

px_err piece_answer (work *from, worker_slot *in)
{
    const char *at = (const char *)from->request, *end = at + from->size;
    command_request request;
    text results = {0};
    host_state left = {0};
    size_t last = 0;
    uint64_t run_ns = 0;
    bool is_unfit = false, has_host_fault = false; /* this host, so further tasks go back */
    while (!has_host_fault && !from->is_lost && at < end &&
           piece_read_request (&at, end, &request)) {
        command_result result = from->result;
        exchange of = {.work = from,
                       .task = from->task,
                       .slot = in,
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
            answer_add_result (&results, in, &result, 0);
        else
            answer_request (&of, &result, &results);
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
        program_discard (from, in);
    free (results.bytes);
    free (left.values.bytes);
    return err;
}
