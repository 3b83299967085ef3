#ifndef PEEREXEC_ARRAY_H
#define PEEREXEC_ARRAY_H
#include <peerexec/call.h>
#ifdef __cplusplus
extern "C" {
#endif
#define PX_ARRAY_MARK UINT64_C (0xa7d3c1f09e5b4862)
typedef struct px_array_head {
    uint64_t mark;
    uint32_t item_size, is_owned;
} px_array_head;
#define PX_ARRAY(type)                                                                             \
    struct {                                                                                       \
        px_array_head px_head;                                                                     \
        size_t n;                                                                                  \
        type *items;                                                                               \
    }
#define PX_ARRAY_OF(pointer, count)                                                                \
    {                                                                                              \
        {PX_ARRAY_MARK, sizeof *(pointer), 0}, (count), (pointer)                                  \
    }
#define PX_STRING(text) PX_ARRAY_OF (text, __builtin_strlen (text) + 1)
#define PX_ARRAY_SET(array, pointer, count)                                                        \
    ((array) = (__typeof__ (array))PX_ARRAY_OF (pointer, count))
#define PX_ARRAY_NEW(array, count) px_array_new (&(array).px_head, sizeof *(array).items, count)
#define PX_ARRAY_FREE(array) px_array_free (&(array).px_head)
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
            sizeof (px_call_def), &name_##_task, NULL, NULL, NULL, NULL, NULL, NULL};              \
        px_call_link (&px_def);                                                                    \
    }                                                                                              \
    PX_TYPED_CALLS (name_, input_type, result_type)
PX_API px_err px_array_new (px_array_head *array, size_t item_size, size_t n);
PX_API void px_array_free (px_array_head *array);
PX_API px_err px_arrays_return (px_task *task, px_err code, void *result, size_t size);
PX_API px_err px_arrays_call (px_task *task, const px_typed_task *typed, const void *input,
                              size_t input_size);
#ifdef __cplusplus
}
#endif
#endif
