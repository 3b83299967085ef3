/* The handles of resident buffers, and their lifetime. A freed buffer stays as long as the log refers to it. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "exec/resident/state.h"
#include "exec/task.h"

enum { BUFFERS_MAX = 1 << 20, FREED_BYTES_MAX = 64 << 20 };

pxi_resident *pxi_resident_of (const px_task *task)
{
    pxi_task_check_thread (task);
    return task->item->busy & BUSY_SET && task->trouble ? task->trouble->resident : NULL;
}

pxi_resident *pxi_resident_begin (px_task *task)
{
    pxi_resident *all = pxi_resident_of (task);
    if (all || !pxi_task_trouble (task) || !(all = calloc (1, sizeof *all)))
        return all;
    all->task = task;
    all->id = pxi_resident_new_id (all);
    pxi_map_init (&all->by_id, BUFFERS_MAX, 0);
    pxi_list_init (&all->buffers);
    pxi_list_init (&all->mirrors);
    pxi_list_init (&all->kernels);
    pxi_list_init (&all->log);
    pxi_list_init (&all->to_run);
    return task->trouble->resident = all;
}

uint64_t pxi_resident_new_id (const pxi_resident *all)
{
    pxi_pool *pool = all->task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    const uint64_t id = pool->config.id_base + ++pool->next_id;
    pthread_mutex_unlock (&pool->lock);
    return pxi_mix64 (pxi_mix64 (pool->config.peer_id) + id) | 1;
}

/* ---- lifetime -------------------------------------------------------------------------------- */

pxi_buffer *pxi_buffer_make (pxi_resident *all, uint64_t id, uint64_t size)
{
    pxi_buffer *buffer = calloc (1, sizeof *buffer);
    if (!buffer || !pxi_extents_init (&buffer->extents, size) ||
        !pxi_map_put_pointer (&all->by_id, id, buffer)) {
        free (buffer ? buffer->extents.all : NULL);
        free (buffer);
        return NULL;
    }
    buffer->id = id;
    buffer->size = size;
    pxi_list_init (&buffer->in_mirrors);
    pxi_list_add_last (&all->buffers, &buffer->in_all);
    all->live_bytes += size;
    return buffer;
}

void pxi_buffer_drop_exports (pxi_buffer *buffer)
{
    while (buffer->n_exports)
        pxi_sent_release (&buffer->exports[--buffer->n_exports].step);
    free (buffer->exports);
    buffer->exports = NULL;
}

void pxi_buffer_drop_storages (pxi_resident *all, pxi_buffer *buffer)
{
    pxi_buffer_drop_exports (buffer);
    for (uint32_t i = 0; i < all->n_devices; i++)
        pxi_sent_release (&buffer->storages[i].step);
    pxi_extents_reset (&buffer->extents, buffer->replica);
}

void pxi_buffer_destroy (pxi_resident *all, pxi_buffer *buffer)
{
    pxi_buffer_drop_storages (all, buffer);
    pxi_list_remove (&buffer->in_all);
    pxi_bytes_release (buffer->shadow);
    free (buffer->extents.all);
    free (buffer->replica);
    free (buffer);
}

void pxi_buffer_release (pxi_resident *all, pxi_buffer *buffer)
{
    pxi_map_remove (&all->by_id, buffer->id, NULL);
    all->n_mirrors -= pxi_list_holds (&buffer->in_mirrors);
    all->live_bytes -= buffer->size;
    pxi_list_remove (&buffer->in_mirrors);
    pxi_bytes_release (buffer->shadow);
    buffer->shadow = NULL;
    buffer->is_freed = true;
    if (buffer->n_entries)
        pxi_resident_apply (all, (pxi_operation){.kind = PXI_OP_FREE, .buffer = buffer});
    else
        pxi_buffer_destroy (all, buffer);
}

/* Without buffers, nothing needs the log. What is known about devices stays. */
static void clear (pxi_resident *all)
{
    pxi_resident_clear_log (all);
    for (pxi_list *last = all->buffers.previous, *before; last != &all->buffers; last = before) {
        before = last->previous;
        pxi_buffer *buffer = PXI_LIST_ENTRY (last, pxi_buffer, in_all);
        if (buffer->is_freed)
            pxi_buffer_destroy (all, buffer);
        else
            pxi_buffer_release (all, buffer);
    }
    all->since = (struct pxi_since){0};
    all->ruin = PX_OK;
}

void pxi_buffers_end (px_task *task)
{
    pxi_resident *all = task->trouble->resident;
    for (uint32_t i = 0; i < all->n_devices; i++)
        pxi_sent_release (&all->devices[i].pending);
    clear (all);
    PXI_LIST_EACH_OF_SAFE (pxi_resident_kernel, kernel, in_all, &all->kernels)
        free (kernel);
    pxi_map_fini (&all->by_id);
    free (all);
    task->trouble->resident = NULL;
}

/* ---- handles --------------------------------------------------------------------------------- */

static pxi_buffer *find (const px_task *task, uint64_t id)
{
    const pxi_resident *all = pxi_resident_of (task);
    return all && id & 1 ? pxi_map_pointer (&all->by_id, id) : NULL;
}

px_err pxi_buffer_new (px_task *task, const px_kernel_arg *shape, px_buffer *handle)
{
    const uint64_t each = shape->element_size;
    if (!handle || (uint32_t)shape->element > PX_ELEMENT_REAL || !each || each > UINT32_MAX ||
        shape->count > PXI_LAUNCH_SIZE_MAX / each) {
        px_task_fail_at (
            task, "", 0, "px_buffer_new (): %s",
            handle ? "the count is negative or too large, or the element type is not valid"
                   : "the pointer for the handle is NULL");
        return PX_EINVAL;
    }
    const uint64_t size = each * shape->count;
    pxi_resident *all = pxi_resident_begin (task);
    if (all && !pxi_map_size (&all->by_id))
        all->queue_err = PX_OK;
    char *replica = shape->in ? malloc (size + 1) : NULL;
    pxi_buffer *buffer = all && (replica || !shape->in)
                             ? pxi_buffer_make (all, pxi_resident_new_id (all), size)
                             : NULL;
    if (!buffer) {
        free (replica);
        return PX_ENOMEM;
    }
    buffer->element = shape->element;
    buffer->element_size = (uint32_t)each;
    pxi_want_huge_pages (replica, replica ? size : 0);
    buffer->replica = replica ? memcpy (replica, shape->in, size) : NULL;
    pxi_extents_reset (&buffer->extents, replica);
    handle->id = buffer->id;
    return PX_OK;
}

void pxi_buffer_free (px_task *task, px_buffer handle)
{
    pxi_resident *all = pxi_resident_of (task);
    pxi_buffer *buffer = find (task, handle.id);
    if (!buffer)
        return;
    const bool is_last = pxi_map_size (&all->by_id) == all->n_mirrors + 1;
    all->freed_bytes += all->n_queued ? buffer->size : 0;
    if (is_last || all->freed_bytes > FREED_BYTES_MAX)
        pxi_resident_run_queued (all, 0);
    if (is_last)
        clear (all);
    else
        pxi_buffer_release (all, buffer);
}

pxi_buffer *pxi_buffer_describe (px_task *task, px_kernel_arg *arg)
{
    pxi_buffer *buffer = find (task, arg->count);
    if (!buffer)
        return NULL;
    arg->element = buffer->element;
    arg->element_size = buffer->element_size;
    arg->count = buffer->size / buffer->element_size;
    return buffer;
}

static px_err find_part (px_task *task, px_buffer handle, pxi_span elements, const void *memory,
                         pxi_operation *entry)
{
    const char *function = entry->kind == PXI_OP_READ ? "px_buffer_read ()" : "px_buffer_write ()";
    entry->buffer = find (task, handle.id);
    if (!entry->buffer) {
        px_task_fail_at (task, "", 0, "%s: " PXI_BUFFER_STALE, function);
        return PX_ESTALE;
    }
    const uint64_t each = entry->buffer->element_size, count = entry->buffer->size / each;
    entry->region = pxi_region_of (elements.at * each, elements.size * each);
    if (elements.at > count || elements.size > count - elements.at)
        px_task_fail_at (task, "", 0,
                         "%s: %" PRIu64 " elements from index %" PRIu64
                         " on are not within the buffer, which has %" PRIu64
                         ": count elements, not bytes",
                         function, elements.size, elements.at, count);
    else if (!memory && elements.size)
        px_task_fail_at (task, "", 0, "%s: the array is a null pointer", function);
    else
        return PX_OK;
    return PX_EINVAL;
}

px_err pxi_buffer_read (px_task *task, px_buffer handle, uint64_t first, uint64_t count, void *to)
{
    pxi_operation entry = {.kind = PXI_OP_READ, .to = to};
    PX_TRY (find_part (task, handle, (pxi_span){first, count}, to, &entry));
    return count ? pxi_resident_apply (pxi_resident_of (task), entry) : PX_OK;
}

px_err pxi_buffer_write (px_task *task, px_buffer handle, uint64_t first, uint64_t count,
                         const void *from)
{
    pxi_operation entry = {.kind = PXI_OP_WRITE};
    PX_TRY (find_part (task, handle, (pxi_span){first, count}, from, &entry));
    if (!count)
        return PX_OK;
    entry.bytes = pxi_bytes_copy (from, entry.region.size);
    return entry.bytes ? pxi_resident_apply (pxi_resident_of (task), entry) : PX_ENOMEM;
}

/* ---- queued launches ------------------------------------------------------------------------- */

px_err pxi_buffers_enqueue (px_task *task, const pxi_kernel_request *request)
{
    pxi_resident *all = pxi_resident_begin (task);
    if (!all)
        return PX_ENOMEM;
    return all->queue_err == PX_OK ? all->queue_err = pxi_kernel_launch (task, request, true)
                                   : PX_OK;
}

bool pxi_buffers_have_queued (const px_task *task)
{
    const pxi_resident *all = pxi_resident_of (task);
    return all && all->n_queued;
}

px_err pxi_buffers_advance (px_task *task)
{
    pxi_resident *all = pxi_resident_of (task);
    return pxi_resident_run_queued (all, all->n_queued - 1);
}

px_err pxi_buffers_wait (px_task *task)
{
    pxi_resident *all = pxi_resident_of (task);
    return all ? pxi_resident_wait (all) : PX_OK;
}
