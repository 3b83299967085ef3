/* The macros of typed.h call these functions. Programs use the macros. */
#ifndef PEEREXEC_TYPED_PARTS_H
#define PEEREXEC_TYPED_PARTS_H

#include <peerexec/data.h>
#include <peerexec/job.h>
#include <peerexec/spawn_inline.h>
#include <peerexec/typed_values.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The common part of PX_TYPED_TASK and PX_FUNCTION: the task for px_branch_add () and px_job_submit (), and the types
 * that the calls above need. Names of parameters must not hide what the program has. */
#define PX_TYPED_HEAD(name_, input_type, result_type)                                              \
    typedef input_type px_input_of_##name_;                                                        \
    typedef result_type px_result_of_##name_;                                                      \
    typedef union px_subtask_of_##name_ {                                                          \
        px_subtask any;                                                                            \
        result_type *result; /* only says of which type it is */                                   \
    } px_subtask_of_##name_;                                                                       \
    typedef PX_PARAMETER (px_input_of_##name_) px_parameter_of_##name_;                            \
    static px_err px_whole_##name_ (px_task *px_caller, const void *px_input, size_t px_size);     \
    static px_err px_aligning_##name_ (px_task *px_caller, const void *px_input, void *px_result)  \
    {                                                                                              \
        return px_call_aligned (px_typed_##name_, px_caller, px_input, sizeof (input_type),        \
                                __alignof__(input_type), px_result, sizeof (result_type),          \
                                __alignof__(result_type));                                         \
    }                                                                                              \
    static const px_typed_task name_##_task = {                                                    \
        PX_IS_OVERALIGNED (input_type) || PX_IS_OVERALIGNED (result_type) ? px_aligning_##name_    \
                                                                          : px_typed_##name_,      \
        px_whole_##name_, #name_, (uint32_t)sizeof (input_type), (uint32_t)sizeof (result_type)};

#define PX_TYPED_PARTS(name_, input_type, result_type)                                             \
    PX_TYPED_HEAD (name_, input_type, result_type)                                                 \
    static px_err px_whole_##name_ (px_task *px_caller, const void *px_input, size_t px_size)      \
    {                                                                                              \
        PX_TYPE_IF (PX_IS_LARGE (result_type), char, px_result_of_##name_) px_small;               \
        void *px_value = &px_small;                                                                \
        px_err px_failed;                                                                          \
        if (px_size != sizeof (input_type))                                                        \
            return px_root_typed (px_caller, &name_##_task, px_input, px_size);                    \
        if (PX_IS_LARGE (result_type)) {                                                           \
            px_value = px_value_new (sizeof (result_type), __alignof__(result_type));              \
            if (!px_value)                                                                         \
                return PX_ENOMEM;                                                                  \
            PX_CONSTRUCT (px_result_of_##name_, px_value);                                         \
        }                                                                                          \
        px_failed = name_##_task.typed (px_caller, px_input, px_value);                            \
        if (px_failed == PX_OK)                                                                    \
            px_failed = px_task_return (px_caller, px_value, sizeof (result_type));                \
        if (PX_IS_LARGE (result_type))                                                             \
            px_value_free (px_value);                                                              \
        return px_failed;                                                                          \
    }                                                                                              \
    PX_TYPED_ENTRY (name_)                                                                         \
    PX_TYPED_CALLS (name_, input_type, result_type)

#define PX_TYPED_ENTRY(name_)                                                                      \
    static const px_task_def px_task_def_##name_ = {#name_, px_whole_##name_};                     \
    PX_IN_SECTION ("px_task_defs")                                                                 \
    static const px_task_def *const px_task_entry_##name_ = &px_task_def_##name_;                  \
    PX_CATCH (px_whole_##name_)

#define PX_TYPED_CALLS(name_, input_type, result_type)                                             \
    static void px_clearing_##name_ (void *px_input)                                               \
    {                                                                                              \
        PX_CLEAR_PADDING (input_type, px_input);                                                   \
    }                                                                                              \
    static void px_clearing_aligned_##name_ (void *px_input)                                       \
    {                                                                                              \
        px_clear_aligned (px_clearing_##name_, px_input, sizeof (input_type),                      \
                          __alignof__(input_type));                                                \
    }                                                                                              \
    PX_SPAWNING (name_, input_type)                                                                \
    __attribute__ ((unused)) PX_INLINE px_err px_running_##name_ (                                 \
        px_peer *px_host, px_parameter_of_##name_ px_input, result_type *px_result)                \
    {                                                                                              \
        PX_WITH_INPUT (name_,                                                                      \
                       px_run_typed (px_where_peer (px_host), &name_##_task, px_own, px_result))   \
    }                                                                                              \
    typedef struct px_calls_of_##name_ {                                                           \
        const px_typed_task *px_typed;                                                             \
        const char *px_input_name, *px_result_name;                                                \
        size_t px_argument_size;                                                                   \
        px_clear_fn *px_clear;                                                                     \
        px_err (*px_running) (px_peer *, px_parameter_of_##name_, result_type *);                  \
        const px_input_of_##name_ *px_items; /* these four only say of which types they are */     \
        result_type *px_results;                                                                   \
        px_subtask_of_##name_ *px_handle;                                                          \
        PX_TYPE_IF (PX_IS_LARGE_INPUT (input_type), px_input_of_##name_, char) * px_copy;          \
    } px_calls_of_##name_;                                                                         \
    __attribute__ ((unused))                                                                       \
    PX_INLINE px_calls_of_##name_ PX_FUNCTION_is_missing_for_##name_ (void)                        \
    {                                                                                              \
        const px_calls_of_##name_ px_calls = {                                                     \
            &name_##_task,                                                                         \
            #input_type,                                                                           \
            #result_type,                                                                          \
            0,                                                                                     \
            PX_IS_OVERALIGNED (input_type) ? px_clearing_aligned_##name_ : px_clearing_##name_,    \
            px_running_##name_,                                                                    \
            NULL,                                                                                  \
            NULL,                                                                                  \
            NULL,                                                                                  \
            NULL};                                                                                 \
        PX_WARN_UNLESS_TRAVELS (input_type);                                                       \
        PX_WARN_UNLESS_TRAVELS (result_type);                                                      \
        return px_calls;                                                                           \
    }

/* Return the value of `call`, in which px_own points to a copy of the parameter px_input with its padding cleared. */
#define PX_WITH_INPUT(name_, call)                                                                 \
    void *px_own = PX_OWN_INPUT (px_input_of_##name_, px_input);                                   \
    px_err px_failed;                                                                              \
    if (!px_own)                                                                                   \
        return PX_ENOMEM;                                                                          \
    px_clearing_##name_ (px_own);                                                                  \
    px_failed = call;                                                                              \
    if (PX_IS_LARGE_INPUT (px_input_of_##name_))                                                   \
        px_value_free (px_own);                                                                    \
    return px_failed;

/* Calls reach their function only by this name. So a compiler has one error for a function that is not registered, and
 * the name is its text. */
#define PX_CALLS(name_) (PX_FUNCTION_is_missing_for_##name_) ()

/* Their parameters after the version are what PX_FUNCTION_SHARED () and PX_TYPED_TASK_SHARED () add. */
#define PX_FUNCTION_REUSED(name_, input_type, result_type, task_version, ...)                      \
    PX_FUNCTION (name_, input_type, result_type)                                                   \
    PX_REUSE (name_, px_whole_##name_, task_version)
#define PX_TYPED_TASK_REUSED(name_, input_type, result_type, task_version, ...)                    \
    PX_TYPED_TASK (name_, input_type, result_type)                                                 \
    PX_REUSE (name_, px_whole_##name_, task_version)

/* PX_PROGRAM_INIT () defines this: what main () has set before px_main () is the same on all hosts. */
extern __attribute__ ((weak, visibility ("default"))) const int px_program_init;

/* Where a call comes from. */
typedef struct px_where {
    px_task *task; /* NULL = from outside of all tasks */
    px_peer *peer;
    const char *module;
} px_where;

PX_INLINE px_where px_where_task (px_task *task)
{
    px_where where = {NULL, NULL, NULL};
    where.task = task;
    return where;
}

PX_INLINE px_where px_where_peer (px_peer *peer)
{
    px_where where = {NULL, NULL, NULL};
    where.peer = peer;
    where.module = px_module_name ();
    return where;
}

/* Numbers that can be added up. */
typedef enum px_addend {
    PX_ADD_INT,
    PX_ADD_UNSIGNED,
    PX_ADD_LONG,
    PX_ADD_UNSIGNED_LONG,
    PX_ADD_LONG_LONG,
    PX_ADD_UNSIGNED_LONG_LONG,
    PX_ADD_FLOAT,
    PX_ADD_DOUBLE
} px_addend;

/** Clear the padding of a task's input. */
typedef void px_clear_fn (void *input);

/** Run a typed task as a job. Use PX_RUN (), which calls this.
 *  Errors:    as px_job_run ()
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.2 */
PX_API px_err px_run_typed (px_where where, const px_typed_task *typed, const void *input,
                            void *result);

/** Run a typed task for each item. Use PX_MAP (), which calls this.
 *  Errors:    as px_map (), in a task; else as px_job_run ()
 *  Threads:   Call it from the task itself, or without a task from any other thread.
 *  Since:     0.2 */
PX_API px_err px_map_typed (px_where where, const px_typed_task *typed, px_clear_fn *clear,
                            const void *items, size_t n_items, void *results);

/** Run a typed task for each item, with bytes that all share. Use PX_MAP_SHARED (), which calls this.
 *  Errors:    as px_map_typed ()
 *  Threads:   Call it from the task itself, or without a task from any other thread.
 *  Since:     0.3 */
PX_API px_err px_map_shared_typed (px_where where, const px_typed_task *typed, px_clear_fn *clear,
                                   const void *items, size_t n_items, void *results,
                                   const void *shared, size_t shared_size);

/** Add up a typed task's results. Use PX_SUM (), which calls this.
 *  Errors:    as px_for (), in a task; else as px_job_run ()
 *  Threads:   Call it from the task itself, or without a task from any other thread.
 *  Since:     0.2 */
PX_API px_err px_sum_typed (px_where where, const px_typed_task *typed, uint64_t begin,
                            uint64_t end, px_addend number, void *total);

/** Run a typed task whose input has another size than one value has: the root of a map or a sum that was called from
 *  main (), or a subtask with a data reference.
 *  Errors:    PX_EFAILED the input is neither; as px_map () and px_for ()
 *  Threads:   Call it only from the task itself.
 *  Since:     0.2 */
PX_API px_err px_root_typed (px_task *task, const px_typed_task *typed, const void *input,
                             size_t input_size);

#ifdef __cplusplus
}

/* A pointer of another type is an error, as for every parameter. */
extern "C++" { /* also where a program includes C headers within extern "C" */
#define PX_POINTER(type, pointer) px_pointer_to<type> (pointer)
#define PX_ITEMS(like, pointer) px_pointer_like (like, pointer)
#define PX_RESULTS(like, pointer) PX_ITEMS (like, pointer)
#define PX_WARN_UNLESS_TRAVELS(type) px_value_of<type>::check ()
#define PX_WHERE(where) px_where_of (where)
#define PX_NUMBER_OF(pointer) px_number_of (pointer)

/* A type with a destructor or virtual functions has pointers inside, as std::string and std::vector do. */
#ifdef __clang__
#define PX_IS_VALUE(type) (__is_trivially_destructible(type) && !__is_polymorphic(type))
#else
#define PX_IS_VALUE(type) (__has_trivial_destructor(type) && !__is_polymorphic(type))
#endif
template <typename type, bool is_value = PX_IS_VALUE (type)> struct px_value_of {
    static void check ()
    {
    }
};
template <typename type> struct px_value_of<type, false> {
    __attribute__ ((
        deprecated ("this type cannot be sent to other hosts, because it contains pointers. Use "
                    "numbers, and arrays and structs of them"))) static void
    check ()
    {
    }
};
template <typename type> struct px_value_of<type *, true> : px_value_of<type *, false> {
};

template <typename type> inline type *px_pointer_to (type *pointer)
{
    return pointer;
}

/* The type comes from an argument. As an argument of the template, a missing function would cause three errors. */
template <typename type> struct px_given {
    typedef type *px_pointer;
};
template <typename type>
inline type *px_pointer_like (type *, typename px_given<type>::px_pointer pointer)
{
    return px_pointer_to<type> (pointer);
}

inline px_where px_where_of (px_task *task)
{
    return px_where_task (task);
}
inline px_where px_where_of (px_peer *peer)
{
    return px_where_peer (peer);
}

#define PX_NUMBER_OVERLOAD(type, number)                                                           \
    inline px_addend px_number_of (const type *)                                                   \
    {                                                                                              \
        return number;                                                                             \
    }
PX_NUMBER_OVERLOAD (int, PX_ADD_INT)
PX_NUMBER_OVERLOAD (unsigned, PX_ADD_UNSIGNED)
PX_NUMBER_OVERLOAD (long, PX_ADD_LONG)
PX_NUMBER_OVERLOAD (unsigned long, PX_ADD_UNSIGNED_LONG)
PX_NUMBER_OVERLOAD (long long, PX_ADD_LONG_LONG)
PX_NUMBER_OVERLOAD (unsigned long long, PX_ADD_UNSIGNED_LONG_LONG)
PX_NUMBER_OVERLOAD (float, PX_ADD_FLOAT)
PX_NUMBER_OVERLOAD (double, PX_ADD_DOUBLE)
#undef PX_NUMBER_OVERLOAD
}

#else

/* Compilers only warn of a pointer of another type. _Generic makes that an error. */
#define PX_POINTER(type, pointer) ((void)sizeof (_Generic((pointer), type * : 1)), (pointer))
struct px_wrong_input_type; /* incomplete, so that the compiler's error names it */
struct px_wrong_result_type;
#define PX_MATCH(like, type, wrong)                                                                \
    (void)sizeof (*_Generic((like), type * : (char *)0, default : (struct wrong *)0))
#define PX_ITEMS(like, pointer)                                                                    \
    (PX_MATCH (like, const __typeof__ (*(pointer)), px_wrong_input_type), (pointer))
#define PX_RESULTS(like, pointer)                                                                  \
    (PX_MATCH (like, __typeof__ (*(pointer)), px_wrong_result_type), (pointer))
#define PX_WARN_UNLESS_TRAVELS(type) (void)0
#define PX_WHERE(where)                                                                            \
    _Generic((where), px_task * : px_where_task, px_peer * : px_where_peer) (where)
#define PX_NUMBER_OF(pointer)                                                                      \
    _Generic ((pointer),                                                                           \
        int *: PX_ADD_INT,                                                                         \
        unsigned *: PX_ADD_UNSIGNED,                                                               \
        long *: PX_ADD_LONG,                                                                       \
        unsigned long *: PX_ADD_UNSIGNED_LONG,                                                     \
        long long *: PX_ADD_LONG_LONG,                                                             \
        unsigned long long *: PX_ADD_UNSIGNED_LONG_LONG,                                           \
        float *: PX_ADD_FLOAT,                                                                     \
        double *: PX_ADD_DOUBLE)

#endif

#endif
