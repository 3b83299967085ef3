/* Variable-length arrays in the inputs and results of typed tasks. The typed calls of typed.h pass values of a fixed
 * size. Use PX_ARRAY () when the number of items is known only at run time. This header is for C; in C++, use standard
 * containers with parallel.hpp.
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
 *     static int run (px_peer *peer, int argc, char **argv)
 *     {
 *         double numbers[] = {1, 2, 3};
 *         block in = {PX_ARRAY_OF (numbers, 3), 2.0}, out;
 *         PX_TRY (PX_RUN (peer, scale, in, &out));
 *         printf ("%g\n", out.values.items[2]);
 *         PX_ARRAY_FREE (out.values);
 *         return 0;
 *     }
 *
 * An array task works with PX_RUN (), PX_MAP (), PX_SPAWN () and the calls for resident results in steps.h. A call
 * borrows the arrays of its input until it ends, and copies them only if it runs on another host. The caller owns the
 * arrays of the result and must free them.
 *
 * An input or result is either a single array, or a struct whose arrays come before all its other members. The items of
 * an array must not contain pointers or further arrays, and their alignment must not exceed 16 bytes. */
#ifndef PEEREXEC_ARRAY_H
#define PEEREXEC_ARRAY_H

#include <peerexec/call.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_ARRAY_MARK UINT64_C (0xa7d3c1f09e5b4862)

/* The private part of an array, which only the library uses. An array whose bytes are all zero is a valid empty
 * array. */
typedef struct px_array_head {
    uint64_t mark;
    uint32_t item_size, is_owned;
} px_array_head;

/** Declare an array whose items have the given type. The member `n` is the number of items, and the member `items`
 *  points to them. */
#define PX_ARRAY(type)                                                                             \
    struct {                                                                                       \
        px_array_head px_head;                                                                     \
        size_t n;                                                                                  \
        type *items;                                                                               \
    }

/** Initialise an array so that it refers to `count` existing items at `pointer`. The array borrows the items, so it
 *  neither copies nor frees them. */
#define PX_ARRAY_OF(pointer, count)                                                                \
    {                                                                                              \
        {PX_ARRAY_MARK, sizeof *(pointer), 0}, (count), (pointer)                                  \
    }
/** Initialise an array of char so that it borrows a string, including the terminating NUL. */
#define PX_STRING(text) PX_ARRAY_OF (text, __builtin_strlen (text) + 1)
/** Make an existing array borrow `count` items at `pointer`. If a task returns a borrowing array in its result, the
 *  library copies the items. */
#define PX_ARRAY_SET(array, pointer, count)                                                        \
    ((array) = (__typeof__ (array))PX_ARRAY_OF (pointer, count))
/** Allocate `count` items for an array, and set them to zero. The macro returns PX_OK or PX_ENOMEM. A task may reduce
 *  the array's `n` afterwards, if it needs fewer items. */
#define PX_ARRAY_NEW(array, count) px_array_new (&(array).px_head, sizeof *(array).items, count)
/** Free the items of an array, and make the array empty. Borrowed items are not freed. */
#define PX_ARRAY_FREE(array) px_array_free (&(array).px_head)

/** Declare and register a typed task whose input and result may contain arrays. Use the macro like PX_TYPED_TASK (),
 *  and define the static function `name` after it. The result is filled with zeros before the function starts. If the
 *  function fails, the library frees the arrays of the result.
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
    PX_DEFINE_LINKED_CALLS                                                                         \
    __attribute__ ((constructor)) static void px_linking_##name_ (void)                            \
    {                                                                                              \
        static px_call_def px_def = {                                                              \
            sizeof (px_call_def), &name_##_task, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL};  \
        px_call_link (&px_def);                                                                    \
    }                                                                                              \
    PX_TYPED_CALLS (name_, input_type, result_type)

/** Allocate the items of an array. Programs use the macro PX_ARRAY_NEW (), which calls this function.
 *  Errors:    PX_ENOMEM if memory runs out.
 *  Threads:   Call it from any thread.
 *  Since:     0.4 */
PX_API px_err px_array_new (px_array_head *array, size_t item_size, size_t n);

/** Free the items of an array. Programs use the macro PX_ARRAY_FREE (), which calls this function.
 *  Threads:   Call it from any thread.
 *  Since:     0.4 */
PX_API void px_array_free (px_array_head *array);

/** Copy the borrowed arrays in a task's result, so that the result owns all its arrays. If `code` is an error, the
 *  function frees the arrays instead. The code that PX_ARRAY_TASK () generates calls this function.
 *  Errors:    `code`, if it is an error.
 *             PX_EFAILED if an array comes after a member that is not an array.
 *             PX_ENOMEM if memory runs out.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_arrays_return (px_task *task, px_err code, void *result, size_t size);

/** Deserialize the input of an array task, run the task, and serialize its result. The code that PX_ARRAY_TASK ()
 *  generates calls this function.
 *  Errors:    PX_EFAILED if the input is malformed. Also any error that the task returns.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_arrays_call (px_task *task, const px_typed_task *typed, const void *input,
                              size_t input_size);

#ifdef __cplusplus
}
#endif
#endif
