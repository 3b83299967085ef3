#ifndef PEEREXEC_STEPS_H
#define PEEREXEC_STEPS_H
#include <peerexec/array.h>
#include <peerexec/typed_parts.h>
#ifdef __cplusplus
extern "C" {
#endif
#define PX_DATA(type)                                                                              \
    union {                                                                                        \
        px_data any;                                                                               \
        type *px_type;                                                                             \
    }
#define PX_MAP_STAY(task, name, items, n, made)                                                    \
    px_step_map (PX_POINTER (px_task, task), PX_STEP_OF (PX_CALLS (name)),                         \
                 PX_ITEMS (PX_CALLS (name).px_items, items), NULL, n, NULL,                        \
                 PX_DATA_ARRAY (PX_CALLS (name).px_results, made), 0)
#define PX_MAP_DATA(task, name, from, n, made)                                                     \
    PX_MAP_WITH (task, PX_CALLS (name), from, n, NULL, made)
#define PX_FOLD_DATA(task, name, from, n, reduce, total)                                           \
    PX_FOLD_WITH (task, PX_CALLS (name), from, n, NULL, reduce, total)
#define PX_MAP_STEP(task, name, from, n, argument, made)                                           \
    PX_MAP_WITH (task, PX_STEP_CALLS (name), from, n,                                              \
                 PX_ITEMS (PX_STEP_CALLS (name).px_arguments, argument), made)
#define PX_FOLD_STEP(task, name, from, n, argument, reduce, total)                                 \
    PX_FOLD_WITH (task, PX_STEP_CALLS (name), from, n,                                             \
                  PX_ITEMS (PX_STEP_CALLS (name).px_arguments, argument), reduce, total)
#define PX_STEP_TASK(name_, input_type, argument_type, result_type)                                \
    static px_err name_ (px_task *task, const input_type *input, const argument_type *argument,    \
                         result_type *result);                                                     \
    static px_err px_stepping_##name_ (px_task *px_caller, const void *px_input,                   \
                                       const void *px_argument, void *px_result)                   \
    {                                                                                              \
        PX_RETURN_CATCHING (px_caller,                                                             \
                            name_ (px_caller, (const input_type *)px_input,                        \
                                   (const argument_type *)px_argument, (result_type *)px_result))  \
    }                                                                                              \
    static px_err px_whole_##name_ (px_task *px_caller, const void *px_input, size_t px_size);     \
    static const px_typed_task name_##_task = {NULL, px_whole_##name_, #name_,                     \
                                               (uint32_t)sizeof (input_type),                      \
                                               (uint32_t)sizeof (result_type)};                    \
    static px_err px_whole_##name_ (px_task *px_caller, const void *px_input, size_t px_size)      \
    {                                                                                              \
        return px_step_call (px_caller, &name_##_task, px_stepping_##name_,                        \
                             sizeof (argument_type), px_input, px_size);                           \
    }                                                                                              \
    PX_TYPED_ENTRY (name_)                                                                         \
    typedef struct px_step_calls_of_##name_ {                                                      \
        const px_typed_task *px_typed;                                                             \
        const char *px_input_name, *px_result_name;                                                \
        size_t px_argument_size;                                                                   \
        const input_type *px_items;               \
        const argument_type *px_arguments;                                                         \
        result_type *px_results;                                                                   \
    } px_step_calls_of_##name_;                                                                    \
    __attribute__ ((unused))                                                                       \
    PX_INLINE px_step_calls_of_##name_ PX_STEP_TASK_is_missing_for_##name_ (void)                  \
    {                                                                                              \
        const px_step_calls_of_##name_ px_calls = {                                                \
            &name_##_task, #input_type, #result_type, sizeof (argument_type), NULL, NULL, NULL};   \
        return px_calls;                                                                           \
    }
PX_API px_err px_data_checkpoint (px_task *task, const px_data *data, size_t n);
PX_API px_err px_task_buckets (px_task *task, const uint64_t *sizes, uint32_t n, char **to);
PX_API px_err px_shuffle (px_branch from, px_branch to, px_task_fn *function, uint32_t n_buckets);
PX_API px_err px_task_bucket (px_task *task, void **bytes, size_t *size);
enum { PX_CLASS_OTHER = 1, PX_CLASS_INTEGER, PX_CLASS_REAL, PX_CLASS_SCALAR };
typedef struct px_step {
    const px_typed_task *typed;
    const char *input_name, *result_name;
    int input_class, result_class;
    size_t argument_size;
    size_t result_alignment;
} px_step;
typedef struct px_step_operands {
    const void *items, *argument;
    const px_data *from;
    size_t n;
    px_data *made;
    int is_typed;
    px_reduce_fn *reduce;
    void *total;
} px_step_operands;
PX_API px_err px_step_run (px_task *task, const px_step *step, const px_step_operands *operands)
    __attribute__ ((weak));
typedef px_err px_step_fn (px_task *task, const void *input, const void *argument, void *result);
PX_API px_err px_step_call (px_task *task, const px_typed_task *typed, px_step_fn *function,
                            size_t argument_size, const void *input, size_t input_size);
PX_INLINE px_step px_step_of (const px_typed_task *typed, const char *input_name,
                              const char *result_name, int input_class, int result_class,
                              size_t argument_size, size_t result_alignment)
{
    const px_step step = {typed,        input_name,    result_name,     input_class,
                          result_class, argument_size, result_alignment};
    return step;
}
PX_INLINE px_err px_step_map (px_task *task, px_step step, const void *items, const px_data *from,
                              size_t n, const void *argument, px_data *made, int is_typed)
{
    const px_step_operands operands = {items, argument, from, n, made, is_typed, NULL, NULL};
    return px_step_run ? px_step_run (task, &step, &operands)
                       : px_map_data (task, step.typed->name, step.typed->function, items,
                                      step.typed->input_size, from, n, made);
}
PX_INLINE px_err px_step_fold (px_task *task, px_step step, const px_data *from, size_t n,
                               const void *argument, px_reduce_fn *reduce, void *total,
                               int is_typed)
{
    const px_step_operands operands = {NULL, argument, from, n, NULL, is_typed, reduce, total};
    return px_step_run ? px_step_run (task, &step, &operands)
                       : px_fold_data_aligned (task, step.typed->name, step.typed->function, from,
                                               n, reduce, total, step.result_alignment);
}
#define PX_STEP_CALLS(name_) (PX_STEP_TASK_is_missing_for_##name_) ()
#define PX_STEP_OF(calls)                                                                          \
    px_step_of (calls.px_typed, calls.px_input_name, calls.px_result_name,                         \
                PX_CLASS_OF (calls.px_items), PX_CLASS_OF (calls.px_results),                      \
                calls.px_argument_size, __alignof__(*calls.px_results))
#define PX_MAP_WITH(task, calls, from, n, argument, made)                                          \
    px_step_map (PX_POINTER (px_task, task), PX_STEP_OF (calls), NULL,                             \
                 PX_DATA_ARRAY (calls.px_items, from), n, argument,                                \
                 PX_DATA_ARRAY (calls.px_results, made), PX_IS_TYPED_DATA (from))
#define PX_FOLD_WITH(task, calls, from, n, argument, reduce, total)                                \
    px_step_fold (PX_POINTER (px_task, task), PX_STEP_OF (calls),                                  \
                  PX_DATA_ARRAY (calls.px_items, from), n, argument, reduce, total,                \
                  PX_IS_TYPED_DATA (from))
#define PX_SCALAR_CLASS(number)                                                                    \
    ((number) == 8                    ? PX_CLASS_SCALAR + PX_CLASS_REAL                            \
     : (number) >= 1 && (number) <= 4 ? PX_CLASS_SCALAR + PX_CLASS_INTEGER                         \
                                      : PX_CLASS_OTHER)
#ifdef __cplusplus
}
extern "C++" {
template <typename type> inline int px_class_of (const type *)
{
    typedef typename px_type_if<__is_class(type) || __is_union(type), void *, type>::type scalar;
    return PX_SCALAR_CLASS (__builtin_classify_type (scalar ()));
}
}
#define PX_CLASS_OF(pointer) px_class_of (pointer)
#define PX_DATA_ARRAY(like, array) (array)
#define PX_IS_TYPED_DATA(array) 0
#else
#define PX_CLASS_OF(pointer) __extension__ ({                                                      \
    enum { px_type_class = __builtin_classify_type (*(__typeof__ (pointer))0) };                       \
    enum { px_is_sampled = px_type_class == 12 && sizeof *(pointer) - 2 < 1 << 24 };                   \
    _Pragma ("GCC diagnostic push")                                                                \
    _Pragma ("GCC diagnostic ignored \"-Wmissing-braces\"")                                        \
    _Pragma ("GCC diagnostic ignored \"-Wmissing-field-initializers\"")                            \
    _Pragma ("GCC diagnostic ignored \"-Wint-conversion\"")                                        \
    _Pragma ("GCC diagnostic ignored \"-Wconversion\"")                                            \
    _Pragma ("GCC diagnostic ignored \"-Wsign-conversion\"")                                       \
    static const union {                                                                           \
        __typeof__ (__builtin_choose_expr (px_is_sampled, *(pointer), (signed char)0)) px_value;   \
        uint16_t px_begin;                                                                         \
    } px_sample = {-1};                                                                            \
    _Pragma ("GCC diagnostic pop")                                                                 \
    !px_is_sampled ? PX_SCALAR_CLASS (px_type_class) : !px_sample.px_begin ? PX_CLASS_REAL             \
                   : px_sample.px_begin == UINT16_MAX ? PX_CLASS_INTEGER : PX_CLASS_OTHER; })
#define PX_IF_UNTYPED(array, untyped, typed)                                                       \
    _Generic((array), px_data * : untyped, const px_data * : untyped, void * : untyped, default : typed)
#define PX_IS_TYPED_DATA(array) PX_IF_UNTYPED (array, 0, 1)
#define PX_DATA_TYPE(like, array)                                                                  \
    const __typeof__ (*PX_IF_UNTYPED (array, (struct { __typeof__ (like) px_type; } *)0, (array))  \
                           ->px_type)
#define PX_DATA_ARRAY(like, array)                                                                 \
    ((void)sizeof (_Generic((const __typeof__ (*(like)) *)0, PX_DATA_TYPE (like, array) * : 1)),   \
     PX_IF_UNTYPED (array, (array), (px_data *)(uintptr_t)(array)))
#endif
#endif
