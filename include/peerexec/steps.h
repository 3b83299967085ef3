/* Pipelines and iterations over large data that remains on the workers. A step runs a typed function once for each part
 * of the data. Each result is resident, which means that it remains on the host that computed it. The caller gets only
 * a data reference, and the next step runs where the data is.
 *
 * This outline of k-means loads N parts once, and then sends only the cluster centres in each round:
 *
 *     PX_DATA (points) parts[N];
 *     PX_TRY (PX_MAP_STAY (task, load, numbers, N, parts));
 *     for (int round = 0; round < 200; round++) {
 *         PX_TRY (PX_MAP_STEP (task, assign, parts, N, &centres, parts));
 *         PX_TRY (PX_FOLD_DATA (task, sum_up, parts, N, add, &sums));
 *     }
 *
 * The macros accept arrays of PX_DATA (type), whose type the compiler checks. They also accept arrays of plain px_data
 * (see data.h), which are checked at run time. A result is kept until the calling task returns, or until a later step
 * overwrites the array that refers to it.
 *
 * The library records the lineage of each result: the function and input that produced it. If a host is lost, the
 * library uses the lineage to recompute that host's results. docs/guides/data.md has a complete program, and
 * docs/reference/data.md all rules. */
#ifndef PEEREXEC_STEPS_H
#define PEEREXEC_STEPS_H

#include <peerexec/array.h>
#include <peerexec/typed_parts.h>

#ifdef __cplusplus
extern "C" {
#endif

/** Declare a data reference to a resident result of the given type, in C. Pass its member `any` to the functions of
 *  data.h. When a step overwrites an array of these references in place, any copies of the old references become
 *  invalid.
 *  Since:     0.4 */
#define PX_DATA(type)                                                                              \
    union {                                                                                        \
        px_data any;                                                                               \
        type *px_type;                                                                             \
    }

/** Run a function for each of `n` items, and leave each result on the host that computed it. made[i] receives the data
 *  reference to the result for items[i]. The arguments have these types:
 *
 *      PX_MAP_STAY (px_task *task, function, const input_type *items, size_t n, PX_DATA (result_type) *made)
 *  Since:     0.3 */
#define PX_MAP_STAY(task, name, items, n, made)                                                    \
    px_step_map (PX_POINTER (px_task, task), PX_STEP_OF (PX_CALLS (name)),                         \
                 PX_ITEMS (PX_CALLS (name).px_items, items), NULL, n, NULL,                        \
                 PX_DATA_ARRAY (PX_CALLS (name).px_results, made), 0)

/** Run a function for each of `n` resident results, and keep the new results resident too. Each call runs on the host
 *  that holds its input, if possible. `made` may be the same array as `from`. The arguments have these types:
 *
 *      PX_MAP_DATA (px_task *task, function, const PX_DATA (input_type) *from, size_t n,
 *                   PX_DATA (result_type) *made)
 *  Since:     0.3 */
#define PX_MAP_DATA(task, name, from, n, made)                                                     \
    PX_MAP_WITH (task, PX_CALLS (name), from, n, NULL, made)

/** Run a function for each of `n` resident results, and combine the values that it returns into *total. `reduce`
 *  receives the values in the order of `from`. The arguments have these types:
 *
 *      PX_FOLD_DATA (px_task *task, function, const PX_DATA (input_type) *from, size_t n,
 *                    px_reduce_fn *reduce, void *total)
 *  Since:     0.3 */
#define PX_FOLD_DATA(task, name, from, n, reduce, total)                                           \
    PX_FOLD_WITH (task, PX_CALLS (name), from, n, NULL, reduce, total)

/** Run a step that passes one extra argument to every call. PX_MAP_STEP () otherwise works like PX_MAP_DATA (), and
 *  PX_FOLD_STEP () like PX_FOLD_DATA (). The function must be registered with PX_STEP_TASK (). Every call receives the
 *  value that `argument` points to.
 *  Since:     0.4 */
#define PX_MAP_STEP(task, name, from, n, argument, made)                                           \
    PX_MAP_WITH (task, PX_STEP_CALLS (name), from, n,                                              \
                 PX_ITEMS (PX_STEP_CALLS (name).px_arguments, argument), made)
#define PX_FOLD_STEP(task, name, from, n, argument, reduce, total)                                 \
    PX_FOLD_WITH (task, PX_STEP_CALLS (name), from, n,                                             \
                  PX_ITEMS (PX_STEP_CALLS (name).px_arguments, argument), reduce, total)

/** Declare and register a function for PX_MAP_STEP () and PX_FOLD_STEP (). Define the static function `name` after the
 *  macro, with this signature:
 *
 *      px_err name (px_task *task, const input_type *input, const argument_type *argument, result_type *result)
 *
 *  All three types may contain arrays, as with PX_ARRAY_TASK ().
 *  Since:     0.4 */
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
        const input_type *px_items; /* these three only say of which types they are */             \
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

/** Checkpoint `n` resident results by copying them to the calling task's host, in the background. If the host that
 *  computed them is lost afterwards, they do not have to be recomputed. Iterations take checkpoints automatically when
 *  recomputing their results has become expensive.
 *  Errors:    PX_EINVAL if an element of `data` is not a valid data reference.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_data_checkpoint (px_task *task, const px_data *data, size_t n);

/* ---- shuffles --------------------------------------------------------------------------------- */

/** Allocate the task's result as `n` buckets, for a later px_shuffle (). Bucket i has sizes[i] bytes, and to[i]
 *  receives the address at which the task writes it.
 *  Errors:    The same as for px_task_result ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_task_buckets (px_task *task, const uint64_t *sizes, uint32_t n, char **to);

/** Redistribute data between all hosts, like the shuffle phase of MapReduce. `from` is a branch with the option `stay`,
 *  whose subtasks create their results with px_task_buckets (). The call first waits for those subtasks. It then runs
 *  `n_buckets` subtasks of `function` in the branch `to`, and waits for them too. Subtask i calls px_task_bucket () to
 *  read bucket i of every result of `from`.
 *  Errors:    The errors of px_branch_join (), px_branch_data () and px_branch_add_data ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_shuffle (px_branch from, px_branch to, px_task_fn *function, uint32_t n_buckets);

/** Read the input of a subtask of px_shuffle (). For subtask i, this is bucket i of every result of the branch `from`,
 *  concatenated in the order of those results. The bytes are aligned to 16.
 *  Ownership: *bytes is valid until px_data_release (), or until the task returns. The task may write to it.
 *  Errors:    PX_EFAILED if the task was not started by px_shuffle (), or if a result has too few buckets.
 *             Also the errors of px_data_copy ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_task_bucket (px_task *task, void **bytes, size_t *size);

/* ---- internals of the macros above ----------------------------------------------------------- */

/* The class of a type, or of the first scalar member of a struct. Steps use it to check types at run time. */
enum { PX_CLASS_OTHER = 1, PX_CLASS_INTEGER, PX_CLASS_REAL, PX_CLASS_SCALAR };

/* The function of a step, with the information about its types that can be checked at run time. */
typedef struct px_step {
    const px_typed_task *typed;
    const char *input_name, *result_name; /* type names as written in the source */
    int input_class, result_class;        /* values of PX_CLASS_OF () */
    size_t argument_size;                 /* in bytes; 0 = no extra argument */
    size_t result_alignment;
} px_step;

/* The operands of a step. Either `items` or `from` gives the inputs, and either `made` or `reduce` takes the
 * results. */
typedef struct px_step_operands {
    const void *items, *argument;
    const px_data *from;
    size_t n;
    px_data *made;
    /* 1 = `from` is an array of PX_DATA (). If `made` is the same array, its old references become invalid. */
    int is_typed;
    px_reduce_fn *reduce;
    void *total;
} px_step_operands;

/** Run one step, on behalf of the macros of this header.
 *  Errors:    PX_EFAILED if an input has the wrong type. Also the errors of px_map_data ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_step_run (px_task *task, const px_step *step, const px_step_operands *operands);

typedef px_err px_step_fn (px_task *task, const void *input, const void *argument, void *result);

/** Run one call of a step that has an extra argument. The code that PX_STEP_TASK () generates calls this function.
 *  Errors:    Any error that `function` returns, and the errors of px_data_read ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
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
    return px_step_run (task, &step, &operands);
}

PX_INLINE px_err px_step_fold (px_task *task, px_step step, const px_data *from, size_t n,
                               const void *argument, px_reduce_fn *reduce, void *total,
                               int is_typed)
{
    const px_step_operands operands = {NULL, argument, from, n, NULL, is_typed, reduce, total};
    return px_step_run (task, &step, &operands);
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

/* Convert a value of __builtin_classify_type (), in which 1 to 4 are integers, 8 is floating point and 12 is a
 * struct. */
#define PX_SCALAR_CLASS(number)                                                                    \
    ((number) == 8                    ? PX_CLASS_SCALAR + PX_CLASS_REAL                            \
     : (number) >= 1 && (number) <= 4 ? PX_CLASS_SCALAR + PX_CLASS_INTEGER                         \
                                      : PX_CLASS_OTHER)

#ifdef __cplusplus
}

extern "C++" { /* needed if a program includes this header inside extern "C" */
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

/* Find the class of a struct's first scalar by initialising a sample struct with -1 and reading its first bytes. A
 * first member of one byte gets no class, because bytes may stand for any type. An optimising compiler removes the
 * sample, and no sample is made of a struct over 16 MiB. */
// clang-format off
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
// clang-format on

/* An array of px_data is accepted for every type. An array of PX_DATA () with the wrong type causes a compile error,
 * because the inner _Generic has no association for that type. */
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
