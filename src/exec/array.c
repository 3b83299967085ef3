/* Values with arrays of run-time size (peerexec/array.h).
 *
 * A value's arrays are its first members, and are recognised by their mark. Later bytes are never taken for an array,
 * since an uninitialised member may contain an old one. A packed value is the value with its pointers cleared, and then
 * the items of each array, aligned to 16. So a value without arrays is packed as it is. */
#include <stdlib.h>
#include <string.h>

#include <peerexec/data.h>

#include "exec/call.h"

enum {
    ALIGNMENT = 16,
    VALUE_ALIGNMENT = 4096, /* of copies, which suits every type */
    SPAWNED_MAX = 4096,     /* subtasks of a map at once */
};

typedef PX_ARRAY (char) array;

static size_t aligned (size_t size)
{
    return (size + ALIGNMENT - 1) & ~(size_t)(ALIGNMENT - 1);
}

/* Values may be unaligned, so arrays are read and written as copies. */
static array array_at (const void *value, size_t index)
{
    array found;
    memcpy (&found, (const char *)value + index * sizeof found, sizeof found);
    return found;
}

static void set_array (void *value, size_t index, array to)
{
    memcpy ((char *)value + index * sizeof to, &to, sizeof to);
}

/* Return the number of leading arrays, up to the last one with a mark. Those before it may be zero. */
static size_t count_arrays (const void *value, size_t size)
{
    static const array empty;
    size_t n = 0;
    for (size_t i = 0; (i + 1) * sizeof (array) <= size; i++) {
        const array one = array_at (value, i);
        if (one.px_head.mark == PX_ARRAY_MARK)
            n = i + 1;
        else if (memcmp (&one, &empty, sizeof one) != 0)
            break;
    }
    return n;
}

static bool has_misplaced (const void *value, size_t size)
{
    const uint64_t mark = PX_ARRAY_MARK;
    const size_t begin = count_arrays (value, size) * sizeof (array);
    return memmem ((const char *)value + begin, size - begin, &mark, sizeof mark) != NULL;
}

/* Return the bytes of the items; a size that no limit allows if they overflow. */
static size_t bytes_of (array one)
{
    size_t size;
    return __builtin_mul_overflow (one.n, one.px_head.item_size, &size) || size >> 48
               ? (size_t)1 << 48
               : size;
}

px_err px_array_new (px_array_head *head, size_t item_size, size_t n)
{
    const array made = {{PX_ARRAY_MARK, (uint32_t)item_size, 1}, n, calloc (n ? n : 1, item_size)};
    if (made.items)
        set_array (head, 0, made);
    return made.items ? PX_OK : PX_ENOMEM;
}

void px_array_free (px_array_head *head)
{
    const array old = array_at (head, 0);
    if (old.px_head.mark == PX_ARRAY_MARK && old.px_head.is_owned)
        free (old.items);
    set_array (head, 0, (array){.n = 0});
}

void pxi_arrays_free (void *value, size_t size)
{
    for (size_t i = count_arrays (value, size); i-- > 0;)
        px_array_free ((px_array_head *)(void *)((char *)value + i * sizeof (array)));
}

px_err pxi_arrays_own (void *value, size_t size)
{
    for (size_t i = 0, n = count_arrays (value, size); i < n; i++) {
        array one = array_at (value, i);
        if (!one.px_head.mark || one.px_head.is_owned)
            continue;
        char *items = malloc (bytes_of (one) + 1);
        if (!items) {
            pxi_arrays_free (value, size);
            return PX_ENOMEM;
        }
        one.items = one.n ? memcpy (items, one.items, bytes_of (one)) : items;
        one.px_head.is_owned = 1;
        set_array (value, i, one);
    }
    return PX_OK;
}

/* ---- packing --------------------------------------------------------------------------------- */

size_t pxi_arrays_size (const void *value, size_t size)
{
    size_t packed = size;
    for (size_t i = 0, n = count_arrays (value, size); i < n; i++)
        packed = aligned (packed) + bytes_of (array_at (value, i));
    return has_misplaced (value, size) ? 0 : packed;
}

void pxi_arrays_pack (const void *value, size_t size, void *to)
{
    size_t at = size;
    memcpy (to, value, size);
    for (size_t i = 0, n = count_arrays (value, size); i < n; i++) {
        array one = array_at (value, i);
        memset ((char *)to + at, 0, aligned (at) - at);
        if (one.n)
            memcpy ((char *)to + aligned (at), one.items, bytes_of (one));
        at = aligned (at) + bytes_of (one);
        one.items = NULL;
        one.px_head.is_owned = 0;
        set_array (to, i, one);
    }
}

bool pxi_arrays_view (void *value, size_t size, const void *bytes, size_t bytes_size)
{
    size_t at = size;
    if (bytes_size < size || pxi_arrays_size (bytes, size) != bytes_size)
        return false;
    memcpy (value, bytes, size);
    for (size_t i = 0, n = count_arrays (value, size); i < n; i++) {
        array one = array_at (value, i);
        one.items = one.px_head.mark ? (char *)(uintptr_t)bytes + aligned (at) : NULL;
        one.px_head.is_owned = 0;
        at = aligned (at) + bytes_of (one);
        set_array (value, i, one);
    }
    return true;
}

/* ---- tasks ----------------------------------------------------------------------------------- */

/* A size is a multiple of its type's alignment. */
static void *new_value (size_t size)
{
    const size_t alignment = size & -size;
    return px_value_new (size, alignment < ALIGNMENT         ? ALIGNMENT
                               : alignment < VALUE_ALIGNMENT ? alignment
                                                             : VALUE_ALIGNMENT);
}

void *pxi_arrays_blank (size_t size)
{
    void *value = new_value (size);
    return value ? memset (value, 0, size) : NULL;
}

void *pxi_arrays_take (px_task *task, size_t size, const void *bytes, size_t bytes_size)
{
    void *value = new_value (size);
    if (value && pxi_arrays_view (value, size, bytes, bytes_size))
        return value;
    if (value)
        px_task_fail_at (task, "", 0, "a value of %zu bytes does not match the task's input type",
                         bytes_size);
    else
        px_task_fail_at (task, "", 0, "%s", px_err_text (PX_ENOMEM));
    px_value_free (value);
    return NULL;
}

px_err pxi_arrays_give (px_task *task, px_err code, void *value, size_t size)
{
    void *bytes;
    const size_t packed = value && code == PX_OK ? pxi_arrays_size (value, size) : 0;
    if (code == PX_OK)
        code = !value    ? PX_ENOMEM
               : !packed ? px_task_fail_at (task, "", 0, PXI_ARRAYS_MISPLACED)
                         : px_task_result (task, packed, &bytes);
    if (code == PX_OK)
        pxi_arrays_pack (value, size, bytes);
    if (value)
        pxi_arrays_free (value, size);
    px_value_free (value);
    return code;
}

px_err px_arrays_return (px_task *task, px_err code, void *result, size_t size)
{
    if (code == PX_OK && has_misplaced (result, size))
        code = px_task_fail_at (task, "", 0, PXI_ARRAYS_MISPLACED);
    if (code == PX_OK)
        return pxi_arrays_own (result, size);
    pxi_arrays_free (result, size);
    return code;
}

px_err px_arrays_call (px_task *task, const px_typed_task *typed, const void *input,
                       size_t input_size)
{
    px_err code;
    size_t n_data;
    const px_data *data = px_task_data (task, &n_data);
    if (n_data == 1 && !input_size &&
        (code = px_data_read (task, data, &input, &input_size)) != PX_OK)
        return code;
    if (!n_data && px_call_is_root (task, input, input_size, &code))
        return code;
    void *value = pxi_arrays_take (task, typed->input_size, input, input_size);
    if (!value)
        return PX_EFAILED;
    void *result = pxi_arrays_blank (typed->result_size);
    code = result ? typed->typed (task, value, result) : PX_ENOMEM;
    px_value_free (value);
    return pxi_arrays_give (task, code, result, typed->result_size);
}

static pxi_failures *causes_of (const px_task *task)
{
    return task->item->busy & BUSY_SET && task->trouble ? &task->trouble->causes : NULL;
}

/* A failure gets the item's index, in place of its position among the spawned subtasks. */
static px_err sync_item (px_task *task, px_subtask *subtask, size_t index, void *result)
{
    const size_t n_before = causes_of (task) ? causes_of (task)->n : 0;
    const px_err err = px_sync (task, subtask, result);
    if (causes_of (task) && causes_of (task)->n > n_before)
        causes_of (task)->items[n_before].index = index;
    return err;
}

/* After a failure, all results are empty. */
px_err pxi_arrays_map (px_task *task, const px_typed_task *typed, const void *items, size_t n,
                       void *results)
{
    px_subtask *subtasks = malloc ((n < SPAWNED_MAX ? n : SPAWNED_MAX) * sizeof *subtasks);
    px_err err = subtasks ? PX_OK : PX_ENOMEM;
    size_t begin = 0;
    while (err == PX_OK && begin < n) {
        size_t end = begin;
        while (end < n && end - begin < SPAWNED_MAX &&
               (err = px_spawn (task, typed, (const char *)items + end * typed->input_size,
                                &subtasks[end - begin])) == PX_OK)
            end++;
        for (size_t i = end; i-- > begin;) {
            void *result = (char *)results + i * typed->result_size;
            const px_err synced = sync_item (task, &subtasks[i - begin], i, result);
            if (synced != PX_OK)
                memset (result, 0, typed->result_size);
            err = synced != PX_OK ? synced : err;
        }
        begin = end;
    }
    for (size_t i = 0; err != PX_OK && i < begin; i++)
        pxi_arrays_free ((char *)results + i * typed->result_size, typed->result_size);
    free (subtasks);
    return err;
}
