/* The lineage of resident buffers: their replicas, and the log of operations since then.
 *
 * Rows depend on their neighbours' earlier values, which the devices have overwritten. So after a loss, all buffers go
 * back to their replicas. New replicas are made when replaying the log would take much longer than copying them.
 *
 * Queued launches wait among the operations that have yet to run, until a call needs their results. */
#include <stdlib.h>
#include <string.h>

#include "base/digest.h"
#include "exec/away.h"
#include "exec/notes.h"
#include "exec/resident/state.h"

enum {
    REPLAY_FACTOR = 32, /* so replicas cost about 3 % of the time */
    LAUNCHES_MIN = 128, /* between two replicas, unless they take REPLAY_NS */
    WRITES_MAX = 1024,  /* between two launches */
    QUEUED_MAX = 2048,
    LOG_BYTES_MIN = 64 << 20,
    FAILURES_MAX = 4 * PXI_BALANCE_DEVICES, /* during one operation */
};
#define REPLAY_NS (60 * PXI_SECOND)

static pxi_kernel_call *call_of (const pxi_operation *entry)
{
    return entry->kind == PXI_OP_LAUNCH ? pxi_bytes_data (entry->bytes) : NULL;
}

static void release_entry (const pxi_operation *entry)
{
    if (call_of (entry))
        pxi_bytes_release (call_of (entry)->source);
    pxi_bytes_release (entry->bytes);
}

static void count_uses (const pxi_operation *entry, int change)
{
    const pxi_kernel_call *call = call_of (entry);
    if (entry->buffer)
        entry->buffer->n_entries += change;
    for (uint32_t i = 0; call && i < call->launch.n_args; i++) {
        if (call->buffers[i])
            call->buffers[i]->n_entries += change;
    }
}

static void free_entry (pxi_operation *entry)
{
    pxi_list_remove (&entry->in_log);
    count_uses (entry, -1);
    release_entry (entry);
    free (entry);
}

static void free_entries (pxi_list *entries)
{
    PXI_LIST_EACH_OF_SAFE (pxi_operation, entry, in_log, entries)
        free_entry (entry);
}

void pxi_resident_clear_log (pxi_resident *all)
{
    free_entries (&all->log);
    free_entries (&all->to_run);
    all->n_queued = 0;
}

/* ---- replicas -------------------------------------------------------------------------------- */

/* Estimate the time to bring a buffer's replica up to date; 0 = it is. */
static uint64_t replica_ns (const pxi_resident *all, const pxi_buffer *buffer)
{
    uint64_t ns = 0;
    for (pxi_extents_walk walk = {.extents = &buffer->extents,
                                 .region = pxi_region_of (0, buffer->size)};
         pxi_extents_next (&walk);) {
        const pxi_extent *extent = walk.extent;
        if (extent->holders & PXI_BIT (PXI_HOST)
                ? !buffer->replica || extent->base != (uintptr_t)buffer->replica
                : extent->writer != PXI_HOST)
            ns += pxi_moves_copy_ns (all, extent->writer, PXI_HOST, walk.size);
    }
    return ns ? ns + pxi_moves_copy_ns (all, PXI_HOST, PXI_HOST, buffer->size) : 0;
}

/* The old replicas stay until all new ones are complete. */
static px_err replicate (pxi_resident *all)
{
    pxi_moves moves = {0};
    px_err err = PX_OK;
    PXI_LIST_EACH_OF (pxi_buffer, buffer, in_all, &all->buffers) {
        if (err != PX_OK || !replica_ns (all, buffer))
            continue;
        buffer->next_replica = malloc (buffer->size);
        pxi_want_huge_pages (buffer->next_replica, buffer->next_replica ? buffer->size : 0);
        err = buffer->next_replica ? pxi_moves_gather (buffer, pxi_region_of (0, buffer->size),
                                                       buffer->next_replica, 0, &moves)
                                   : PX_ENOMEM;
    }
    err = pxi_moves_run (all, &moves, err);
    if (err == PX_OK)
        free_entries (&all->log);
    PXI_LIST_EACH_OF_SAFE (pxi_buffer, buffer, in_all, &all->buffers) {
        if (err == PX_OK && buffer->next_replica) {
            free (buffer->replica);
            buffer->replica = buffer->next_replica;
            pxi_extents_replicate (&buffer->extents, buffer->replica);
        } else {
            free (buffer->next_replica);
        }
        buffer->next_replica = NULL;
        if (buffer->is_freed && !buffer->n_entries)
            pxi_buffer_destroy (all, buffer);
    }
    all->since = (struct pxi_since){0};
    return err;
}

static bool is_replica_due (pxi_resident *all)
{
    struct pxi_since *since = &all->since;
    if (since->bytes > LOG_BYTES_MIN + 2 * all->live_bytes || since->n_writes > WRITES_MAX)
        return true;
    if ((since->n_launches < LAUNCHES_MIN && since->ns < REPLAY_NS) || since->ns < since->due_ns)
        return false;
    since->due_ns = 0;
    PXI_LIST_EACH_OF (const pxi_buffer, buffer, in_all, &all->buffers)
        since->due_ns += REPLAY_FACTOR * replica_ns (all, buffer);
    return since->ns >= since->due_ns;
}

static void roll_back (pxi_resident *all)
{
    PXI_LIST_EACH_OF (pxi_buffer, buffer, in_all, &all->buffers)
        pxi_buffer_drop_storages (all, buffer);
    for (pxi_list *last; (last = pxi_list_last (&all->log));) {
        pxi_list_remove (last);
        pxi_list_add_first (&all->to_run, last);
    }
    all->since = (struct pxi_since){0};
    all->is_broken = false;
    all->n_moves++;
}

/* ---- operations ------------------------------------------------------------------------------ */

/* Without a device that keeps rows, the launch is staged, and changes the replicas in place. */
static px_err launch_on_replicas (pxi_resident *all, pxi_operation *entry)
{
    pxi_kernel_call call = *call_of (entry);
    if (call.def->run && !pxi_kernel_has_its_globals (&call)) {
        px_task_fail_at (
            all->task, "", 0,
            "kernel '%s' has lost its devices, and its C version cannot repeat the launches, "
            "because a PX_GLOBAL () variable has changed since: pass such values as arguments",
            call.def->name);
        return PX_ENOBODY;
    }
    PX_TRY (replicate (all));
    for (uint32_t i = 0; i < call.launch.n_args; i++) {
        pxi_buffer *buffer = call.buffers[i];
        if (!buffer)
            continue;
        if (!buffer->replica && !(buffer->replica = calloc (1, buffer->size + 1)))
            return PX_ENOMEM;
        call.data[i] = call.launch.args[i].kind == PXI_LAUNCH_OUT ? NULL : buffer->replica;
        call.outputs[i] = pxi_launch_is_written (&call.launch.args[i]) ? buffer->replica : NULL;
        if (call.outputs[i])
            pxi_buffer_drop_storages (all, buffer);
    }
    bool has_written = false;
    call.avoids_devices = call.def->run != NULL;
    const px_err err = pxi_kernel_stage (&call, &has_written);
    all->ruin = entry->has_run && has_written ? err : PX_OK;
    entry->is_in_replicas = err == PX_OK;
    return err == PX_EAGAIN ? PX_EFAILED : err;
}

static void count_launch (pxi_resident *all, const pxi_kernel_call *call)
{
    all->since.n_launches++;
    all->since.bytes +=
        call->is_variant && call->source != all->since.source ? pxi_bytes_size (call->source) : 0;
    all->since.source = call->source;
    all->since.n_writes = 0;
}

static px_err apply_launch (pxi_resident *all, pxi_operation *entry)
{
    pxi_kernel_call *call = call_of (entry);
    call->is_quiet = entry->has_run;
    count_launch (all, call);
    const px_err err = pxi_resident_run (all, call);
    return err == PX_EEND ? launch_on_replicas (all, entry) : err;
}

/* A replay checks that the program has seen the values that it goes on with. */
static px_err apply_read (pxi_resident *all, pxi_operation *entry)
{
    const uint64_t size = entry->region.size * entry->region.n, began_ns = pxi_clock_ns ();
    char *to = entry->has_run ? malloc (size) : entry->to;
    pxi_moves moves = {0};
    const px_err err = pxi_moves_run (
        all, &moves,
        to ? pxi_moves_gather (entry->buffer, entry->region, to, entry->region.size, &moves)
           : PX_ENOMEM);
    entry->is_in_replicas = pxi_list_is_empty (&all->log) && !entry->has_run;
    const uint64_t sum =
        err == PX_OK && !entry->is_in_replicas ? pxi_checksum (to, size) : entry->sum;
    if (entry->has_run && sum != entry->sum)
        pxi_kernel_warn (all->task, all->def,
                         PXI_NOTE_WARNS
                         "launches were repeated after a device had failed, and gave other values "
                         "than the program had read before: the devices round differently, or a "
                         "kernel depends on the order of its work items");
    if (entry->has_run)
        free (to);
    entry->sum = sum;
    all->transfers_ns += pxi_clock_ns () - began_ns;
    return err;
}

/* If no other entry refers to the buffer, its replica is current, and can be changed. */
static px_err apply_write (pxi_resident *all, pxi_operation *entry)
{
    pxi_buffer *buffer = entry->buffer;
    const char *values = pxi_bytes_data (entry->bytes);
    entry->is_in_replicas =
        buffer->n_entries == 1 && (buffer->replica || (buffer->replica = calloc (1, buffer->size)));
    const uintptr_t base =
        entry->is_in_replicas ? (uintptr_t)buffer->replica : (uintptr_t)values - entry->region.at;
    if (!pxi_extents_change (&buffer->extents, entry->region, PXI_WRITTEN, PXI_HOST, base))
        return PX_ENOMEM;
    all->since.n_writes += !entry->is_in_replicas;
    if (!entry->is_in_replicas)
        return PX_OK;
    memcpy (buffer->replica + entry->region.at, values, entry->region.size);
    if (buffer->extents.n > WRITES_MAX && ++buffer->n_writes % WRITES_MAX == 0)
        pxi_buffer_drop_storages (all, buffer); /* one upload is cheaper than so many pieces */
    return PX_OK;
}

static void conclude (pxi_resident *all, pxi_operation *entry, uint64_t took_ns)
{
    all->n_queued -= entry->is_queued;
    entry->is_queued = false;
    if (entry->is_in_replicas) {
        free_entry (entry);
        return;
    }
    entry->has_run = true;
    all->since.ns += took_ns;
    all->since.bytes += sizeof *entry + pxi_bytes_size (entry->bytes);
    pxi_list_remove (&entry->in_log);
    pxi_list_add_last (&all->log, &entry->in_log);
}

/* PX_EEND: the first entry has to run by itself. So do all launches of a batch that has failed. */
static px_err apply_batch (pxi_resident *all, pxi_operation *first)
{
    const uint64_t began_ns = pxi_clock_ns ();
    pxi_queue_batch batch = {0};
    px_err err = PX_OK;
    PXI_LIST_EACH_OF (const pxi_operation, entry, in_log, &all->to_run) {
        if (!call_of (entry) || !call_of (entry)->is_queued || entry->has_run != first->has_run ||
            (err = pxi_queue_batch_add (all, &batch, call_of (entry))) != PX_OK)
            break;
    }
    if (!batch.n_launches)
        return PX_EEND;
    call_of (first)->is_quiet = first->has_run;
    err = pxi_queue_batch_run (all, &batch, call_of (first), err == PX_EEND ? PX_OK : err);
    const uint64_t each_ns = (pxi_clock_ns () - began_ns) / batch.n_launches;
    const bool is_remote =
        all->devices[batch.device].who.peer != all->task->fiber->pool->config.peer_id;
    PXI_LIST_EACH_OF_SAFE (pxi_operation, entry, in_log, &all->to_run) {
        pxi_kernel_call *call = call_of (entry);
        if (!batch.n_launches--)
            break;
        call->is_queued = err == PX_OK;
        if (err != PX_OK)
            continue;
        if (!entry->has_run)
            pxi_away_count (all->task, call->point, call->number, is_remote);
        count_launch (all, call);
        conclude (all, entry, each_ns);
    }
    return err;
}

static px_err apply (pxi_resident *all, pxi_operation *entry)
{
    static px_err (*const operations[]) (pxi_resident *,
                                         pxi_operation *) = {apply_launch, apply_write, apply_read};
    const uint64_t began_ns = pxi_clock_ns ();
    entry->is_in_replicas = false;
    if (entry->kind == PXI_OP_FREE) {
        pxi_buffer_drop_storages (all, entry->buffer);
        all->since.bytes +=
            sizeof (pxi_buffer) + (entry->buffer->replica ? entry->buffer->size : 0);
    } else {
        PX_TRY (operations[entry->kind](all, entry));
    }
    conclude (all, entry, pxi_clock_ns () - began_ns);
    return PX_OK;
}

/* A replica that does not fit into memory only makes the log longer. */
static px_err advance (pxi_resident *all)
{
    if (all->is_broken)
        roll_back (all);
    const px_err err = is_replica_due (all) ? replicate (all) : PX_OK;
    pxi_operation *next = PXI_LIST_FIRST (pxi_operation, in_log, &all->to_run);
    if (!next || (err != PX_OK && err != PX_ENOMEM))
        return err;
    const px_err batched = apply_batch (all, next);
    return batched == PX_EEND ? apply (all, next) : batched;
}

/* Carry out operations until none is left, or, if `n_left` is not 0, until at most so many queued ones are. */
static px_err catch_up (pxi_resident *all, uint32_t n_left)
{
    uint32_t n_failures = 0;
    while (!all->ruin && !pxi_list_is_empty (&all->to_run) && (!n_left || all->n_queued > n_left)) {
        const uint32_t n_queued = all->n_queued;
        const px_err err = advance (all);
        n_failures = all->n_queued < n_queued ? 0 : n_failures;
        if (err != PX_OK && err != PX_EAGAIN)
            return err;
        if (err == PX_EAGAIN && ++n_failures > FAILURES_MAX) {
            px_task_fail_at (all->task, "", 0,
                             "the devices of resident buffers have failed %d times in a row: see "
                             "the logs of their peers",
                             FAILURES_MAX);
            return PX_ELOST;
        }
    }
    if (all->ruin)
        px_task_fail_at (all->task, "", 0,
                         "the resident buffers were lost with a device, and their launches could "
                         "not be repeated: free all of them, and start over");
    return all->ruin;
}

px_err pxi_resident_run_queued (pxi_resident *all, uint32_t n_left)
{
    const px_err err = all->n_queued > n_left ? catch_up (all, n_left) : PX_OK;
    all->freed_bytes = all->n_queued ? all->freed_bytes : 0;
    if (err == PX_OK)
        return PX_OK;
    PXI_LIST_EACH_OF_SAFE (pxi_operation, entry, in_log, &all->to_run) {
        if (entry->is_queued)
            free_entry (entry);
    }
    all->n_queued = 0;
    return all->queue_err = err;
}

px_err pxi_resident_wait (pxi_resident *all)
{
    pxi_resident_run_queued (all, 0);
    if (all->queue_err != PX_OK && !all->task->trouble->message && !all->task->trouble->causes.n)
        px_task_fail_at (all->task, "", 0,
                         "a launch of px_kernel_enqueue () has failed, and the later ones were "
                         "dropped: free all resident buffers, and start over");
    return all->queue_err;
}

px_err pxi_resident_apply (pxi_resident *all, pxi_operation given)
{
    const px_err earlier =
        given.is_queued || given.kind == PXI_OP_FREE ? PX_OK : pxi_resident_wait (all);
    pxi_operation *entry = earlier == PX_OK ? malloc (sizeof *entry) : NULL;
    if (!entry) {
        release_entry (&given);
        return earlier == PX_OK ? PX_ENOMEM : earlier;
    }
    const bool is_behind = all->is_broken || !pxi_list_is_empty (&all->to_run);
    *entry = given;
    count_uses (entry, 1);
    pxi_list_add_last (&all->to_run, &entry->in_log);
    if (entry->kind == PXI_OP_FREE) /* which neither waits nor fails */
        return is_behind ? PX_OK : apply (all, entry);
    all->n_queued += entry->is_queued;
    if (entry->is_queued)
        return pxi_resident_run_queued (all, QUEUED_MAX);
    const px_err err = catch_up (all, 0);
    if (err != PX_OK)
        free_entry (entry);
    return err;
}
