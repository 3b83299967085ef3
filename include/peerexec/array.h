/* Arrays of run-time size in the inputs and results of typed calls. For C; C++ has parallel.hpp.
 *
 *     typedef struct block { PX_ARRAY (double) values; double factor; } block;
 *
 *     PX_ARRAY_TASK (scale, block, block)
 *     static px_err scale (px_task *task, const block *in, block *out)
 *     {
 *         PX_TRY (PX_ARRAY_NEW (out->values, in->values.n));
 *         for (size_t i = 0; i < in->values.n; i++)
 *             out->values.items[i] = in->factor * in->values.items[i];
 *         return PX_OK;
 *     }
 *
 *     block in = {PX_ARRAY_OF (numbers, n), 2.0}, out;
 *     PX_TRY (PX_RUN (peer, scale, in, &out));
 *     PX_ARRAY_FREE (out.values);
 *
 * Such a task works with PX_RUN (), PX_MAP (), PX_SPAWN () and the calls for resident results. The arrays of an input
 * are borrowed until the call ends, and are copied only for another host. Those of a result belong to the caller.
 *
 * A value is an array, or a struct that has its arrays before all other members. Items contain no pointers and no
 * arrays, and need an alignment of at most 16. */
#ifndef PEEREXEC_ARRAY_H
#define PEEREXEC_ARRAY_H

#include <peerexec/call.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_ARRAY_MARK UINT64_C (0xa7d3c1f09e5b4862)

/* The part of an array that is the library's own. An array of zero bytes is empty. */
typedef struct px_array_head {
    uint64_t mark;
    uint32_t item_size, is_owned;
} px_array_head;

/** The type of an array with the members `n` and `items`. */
#define PX_ARRAY(type)                                                                             \
    struct {                                                                                       \
        px_array_head px_head;                                                                     \
        size_t n;                                                                                  \
        type *items;                                                                               \
    }

/** The initialiser of an array that borrows `count` items. */
#define PX_ARRAY_OF(pointer, count)                                                                \
    {                                                                                              \
        {PX_ARRAY_MARK, sizeof *(pointer), 0}, (count), (pointer)                                  \
    }
/** The initialiser of an array that borrows a string, with its NUL. */
#define PX_STRING(text) PX_ARRAY_OF (text, __builtin_strlen (text) + 1)
/** Let an array borrow `count` items. If a task returns such an array, the items are copied. */
#define PX_ARRAY_SET(array, pointer, count)                                                        \
    ((array) = (__typeof__ (array))PX_ARRAY_OF (pointer, count))
/** Give an array `count` new items, which are zero. Returns PX_OK or PX_ENOMEM. A task may lower `n` afterwards. */
#define PX_ARRAY_NEW(array, count) px_array_new (&(array).px_head, sizeof *(array).items, count)
/** Free the items of an array unless they are borrowed, and make it empty. */
#define PX_ARRAY_FREE(array) px_array_free (&(array).px_head)

/** Register the static function `name`, which is defined further below, as PX_TYPED_TASK () does. Its input and result
 *  may have arrays. The result is zero when the function starts. If the function fails, its arrays are freed.
 *  Since:     0.4 */
#define PX_ARRAY_TASK(name_, input_type, result_type)                                              \
    static px_err name_ (px_task *task, const input_type *input, result_type *result);             \
    static px_err px_typed_##name_ (px_task *px_caller, const void *px_input, void *px_result)     \
    {                                                                                              \
        __builtin_memset (px_result, 0, sizeof (result_type));                                     \
        const px_err px_code =                                                                     \
            name_ (px_caller, (const input_type *)px_input, (result_type *)px_result);             \
        return px_arrays_return (px_caller, px_code, px_result, sizeof (result_type));             \
    }                                                                                              \
    PX_TYPED_HEAD (name_, input_type, result_type)                                                 \
    static px_err px_whole_##name_ (px_task *px_caller, const void *px_input, size_t px_size)      \
    {                                                                                              \
        return px_arrays_call (px_caller, &name_##_task, px_input, px_size);                       \
    }                                                                                              \
    __attribute__ ((constructor)) static void px_linking_##name_ (void)                            \
    {                                                                                              \
        static px_call_def px_def = {sizeof (px_call_def), &name_##_task, NULL, NULL, NULL, NULL}; \
        px_call_link (&px_def);                                                                    \
    }                                                                                              \
    PX_TYPED_CALLS (name_, input_type, result_type)

/** Allocate the items of an array. Use PX_ARRAY_NEW (), which calls this.
 *  Errors:    PX_ENOMEM
 *  Threads:   any
 *  Since:     0.4 */
PX_API px_err px_array_new (px_array_head *array, size_t item_size, size_t n);

/** Free the items of an array. Use PX_ARRAY_FREE (), which calls this.
 *  Threads:   any
 *  Since:     0.4 */
PX_API void px_array_free (px_array_head *array);

/** Make a task's result own its arrays, or free them if `code` is an error. PX_ARRAY_TASK () calls this.
 *  Errors:    `code`; PX_ENOMEM; PX_EFAILED an array follows another member
 *  Threads:   the task's own
 *  Since:     0.4 */
PX_API px_err px_arrays_return (px_task *task, px_err code, void *result, size_t size);

/** Run a task with a packed input, and pack its result. PX_ARRAY_TASK () calls this.
 *  Errors:    those of the task; PX_EFAILED the input is malformed
 *  Threads:   the task's own
 *  Since:     0.4 */
PX_API px_err px_arrays_call (px_task *task, const px_typed_task *typed, const void *input,
                              size_t input_size);

#ifdef __cplusplus
}
#endif
#endif
