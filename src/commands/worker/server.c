/* Persistent workers: each slot of a host has one program that answers many requests. This file gives a piece its
 * virtual root or its copy, or declines it. server/state.h lists the other parts. */
#include <errno.h>
#include <string.h>

#include "commands/worker/attempt.h"
#include "commands/worker/server/state.h"

static px_err unpack_all (work *from, worker_slot *in)
{
    const char *at = (const char *)from->request, *end = at + from->size;
    const bool is_new = !in->copy;
    px_err err = attempt_open_copy (from) ? PX_OK : PX_EFULL;
    for (command_request request; err == PX_OK && piece_read_request (&at, end, &request);) {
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
static px_err answer_copied (work *from, worker_slot *in)
{
    px_err err = unpack_all (from, in);
    if (err == PX_OK && copy_is_outdated (in->copy)) {
        program_discard (from, in);
        err = unpack_all (from, in);
    }
    if (err == PX_OK)
        return piece_answer (from, in);
    err = err == PX_EFULL ? work_give_back (from, errno) : err;
    program_discard (from, in);
    return err;
}

/* The idle program of another slot may take the task, or decline it by itself. A GPU may choose the slot later. */
bool server_must_decline (work *of)
{
    if (!(of->driven.flags & DRIVEN_NEEDS_READY) || (of->needs.gpus && !of->gpus))
        return false;
    for (uint32_t i = 0; i < RUN_SLOTS_MAX; i++) {
        if (server_slots[i].is_idle)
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
        of->result.slot = server_slots[i].is_preparing ? i + 1 : of->result.slot;
    answer_sign (of, &head);
    of->result.output_size = sizeof length + sizeof head;
    char *at = mempcpy (packet, &of->result, sizeof of->result);
    memcpy (mempcpy (at, &length, sizeof length), &head, sizeof head);
    PX_TRY (px_task_return (of->task, packet, sizeof packet));
    return attempt_finish (of, packet, sizeof packet, NULL, NULL);
}

bool server_is_idle (uint32_t slot)
{
    return server_slots[slot - 1].is_idle;
}

bool server_has_suspended (uint32_t slot)
{
    return server_slots[slot - 1].has_suspended;
}

bool server_is_impatient (uint32_t slot)
{
    return server_slots[slot - 1].is_impatient;
}

px_err server_answer (work *from)
{
    px_task *task = from->task;
    worker_slot *in = &server_slots[from->result.slot - 1];
    if (strcmp (program_invocation_short_name, "px_exec") != 0) /* nobody would end the programs */
        return px_task_refuse (task, &(px_reason){.code = PXI_WHY_IN_PROCESS});
    if (!program_open_slot (in))
        return !from->result.is_like_here
                   ? work_give_back (from, errno)
                   : px_task_fail (task, "cannot create a temporary file for standard error: %s",
                                   strerror (errno));
    from->drain = &in->drain;
    from->root = in->root;
    from->copy = in->copy;
    /* This process had another job before. */
    if ((in->root || in->copy) && in->nonce != from->plan->nonce)
        program_discard (from, in);
    if (from->is_copied)
        return answer_copied (from, in);
    if (*from->place.folder)
        return piece_answer (from, in);
    if (attempt_open_root (from) != REPLY_GO)
        return attempt_leave (from);
    in->root = from->root;
    in->nonce = from->plan->nonce;
    return in->root ? piece_answer (from, in) : work_give_back (from, errno);
}
