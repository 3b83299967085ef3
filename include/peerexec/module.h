/* Modules, which make the tasks of a program known to other peers. A module is a set of tasks with a name and a
 * version. It is either part of an application, or a shared object that a peer loads. Define the module with one line,
 * and register each task with another:
 *
 *     PX_MODULE ("pricing", "1.2")
 *
 *     static px_err price_one (px_task *task, const void *input, size_t input_size)
 *     {
 *         const double price = 42;
 *         return px_task_return (task, &price, sizeof price);
 *     }
 *     PX_TASK (price_one)
 *
 * The full name of this task is "pricing.price_one". Peers identify a module by its digest, which is the SHA-256 of the
 * program or shared object that contains it. Two peers with different code for a task therefore never send that task to
 * each other. */
#ifndef PEEREXEC_MODULE_H
#define PEEREXEC_MODULE_H

#include <peerexec/catch.h>
#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

struct px_range_def;
struct px_cost_def;
struct px_reuse_def;
struct px_global_def;
struct px_call_def;

typedef struct px_task_def {
    const char *name;
    px_task_fn *function;
} px_task_def;

typedef struct px_module_def {
    uint32_t abi; /* PX_MODULE_ABI; always the first field, so that every release can read it */
    uint32_t size;
    const char *name;
    const char *version;
    const px_task_def *const *tasks_begin;
    const px_task_def *const *tasks_end;
    /* table of the data-parallel tasks (see device.h) */
    const struct px_range_def *const *ranges_begin;
    const struct px_range_def *const *ranges_end;
    const struct px_cost_def *const *costs_begin; /* table of declared costs (see cost.h) */
    const struct px_cost_def *const *costs_end;
    const px_catch_def *const *catches_begin; /* table of the tasks in C++ (see catch.h) */
    const px_catch_def *const *catches_end;
    const struct px_reuse_def *const *reuses_begin; /* table of the memoized tasks */
    const struct px_reuse_def *const *reuses_end;
    const struct px_global_def *const *globals_begin; /* table of the PX_GLOBAL () variables */
    const struct px_global_def *const *globals_end;
    const struct px_call_def *const
        *calls; /* list of the tasks that register at startup (see call.h). Since 0.4 */
} px_module_def;

/* The bounds of the tables that the linker builds for each program or shared object. In this order, the tables list the
 * tasks, the data-parallel tasks, the declared costs, the wrappers that catch C++ exceptions, the memoized tasks, and
 * the variables of PX_GLOBAL (). */
extern const px_task_def *const __start_px_task_defs[]
    __attribute__ ((visibility ("hidden"), weak));
extern const px_task_def *const __stop_px_task_defs[] __attribute__ ((visibility ("hidden"), weak));
extern const struct px_range_def *const __start_px_range_defs[]
    __attribute__ ((visibility ("hidden"), weak));
extern const struct px_range_def *const __stop_px_range_defs[]
    __attribute__ ((visibility ("hidden"), weak));

extern const struct px_cost_def *const __start_px_cost_defs[]
    __attribute__ ((visibility ("hidden"), weak));
extern const struct px_cost_def *const __stop_px_cost_defs[]
    __attribute__ ((visibility ("hidden"), weak));
extern const px_catch_def *const __start_px_catch_defs[]
    __attribute__ ((visibility ("hidden"), weak));
extern const px_catch_def *const __stop_px_catch_defs[]
    __attribute__ ((visibility ("hidden"), weak));
extern const struct px_reuse_def *const __start_px_reuse_defs[]
    __attribute__ ((visibility ("hidden"), weak));
extern const struct px_reuse_def *const __stop_px_reuse_defs[]
    __attribute__ ((visibility ("hidden"), weak));
extern const struct px_global_def *const __start_px_global_defs[]
    __attribute__ ((visibility ("hidden"), weak));
extern const struct px_global_def *const __stop_px_global_defs[]
    __attribute__ ((visibility ("hidden"), weak));

#ifdef __cplusplus
#define PX_EXTERN_C extern "C"
#else
#define PX_EXTERN_C extern
#endif

/* The module that PX_MODULE () defines. The symbol is exported even if the module is compiled with hidden visibility.
 * The attribute is on this declaration because C++ does not accept it on the definition of a constant. */
PX_EXTERN_C __attribute__ ((visibility ("default"))) const px_module_def px_module_v1;

/* px_module_v1 for the headers. Its address is NULL in a program of px_start () that has no PX_MODULE (). */
static px_module_def px_module_if_defined __attribute__ ((weakref ("px_module_v1"), unused));

/* Return the name of the module. "" stands for the module that px_start () makes for a program without one. */
PX_INLINE const char *px_module_name (void)
{
    const px_module_def *const module = &px_module_if_defined;
    return module ? module->name : "";
}

/* The list of tasks that register themselves at program start. C++ templates need it, because they cannot place entries
 * in a linker section. Its definitions are weak, because it must also exist without PX_MODULE (): C++ has one in each
 * file, and C a tentative one in each macro that needs it. */
PX_EXTERN_C __attribute__ ((visibility ("hidden"), weak)) const struct px_call_def *px_linked_calls;
#ifdef __cplusplus
const struct px_call_def *px_linked_calls; /* NOLINT(misc-definitions-in-headers): it is weak */
#define PX_DEFINE_LINKED_CALLS
#else
#define PX_DEFINE_LINKED_CALLS const struct px_call_def *px_linked_calls;
#endif

#define PX_MODULE_DEF(module_name, module_version)                                                 \
    {                                                                                              \
        PX_MODULE_ABI, sizeof (px_module_def), module_name, module_version, __start_px_task_defs,  \
            __stop_px_task_defs, __start_px_range_defs, __stop_px_range_defs,                      \
            __start_px_cost_defs, __stop_px_cost_defs, __start_px_catch_defs,                      \
            __stop_px_catch_defs, __start_px_reuse_defs, __stop_px_reuse_defs,                     \
            __start_px_global_defs, __stop_px_global_defs, &px_linked_calls                        \
    }

/* The version of the module that px_start () makes. */
#define PX_IMPLICIT_VERSION "(no PX_MODULE)"

/** Define the module of a program or shared object. Use this macro exactly once in each program or shared object that
 *  contains tasks, outside any function. In a program that calls px_start (), it is optional. */
#define PX_MODULE(module_name, module_version)                                                     \
    PX_DEFINE_LINKED_CALLS                                                                         \
    const px_module_def px_module_v1 = PX_MODULE_DEF (module_name, module_version);

/** Register a function of type px_task_fn as a task with the same name. In C++, an exception that escapes from the
 *  function makes the task fail. */
#define PX_TASK(function_name)                                                                     \
    static const px_task_def px_task_def_##function_name = {#function_name, function_name};        \
    PX_IN_SECTION ("px_task_defs")                                                                 \
    static const px_task_def *const px_task_entry_##function_name = &px_task_def_##function_name;  \
    PX_CATCH (function_name)

/* The description of a memoized task. */
typedef struct px_reuse_def {
    size_t size; /* size of this struct in bytes, set by the macro */
    const char *name;
    px_task_fn *function;
    const char *version; /* version of the task; "" = none */
} px_reuse_def;

/** Register a task as PX_TASK () does, and memoize its results. Write `PX_TASK_SHARED (function)`, or add a version as
 *  in `PX_TASK_SHARED (function, "2")`.
 *
 *  Subtasks of branches that call this task with the same input and the same broadcast data count as one request. Only
 *  one of them is computed. The others receive its result, even if they were added while it was still running. Failures
 *  are not memoized.
 *
 *  Without a version, a result is reused only by the identical program file. With a version, you promise that all
 *  builds with that version compute the same results, so they reuse each other's results. In both cases, the files that
 *  are shipped with the program (px_peer_options.with) must be identical.
 *
 *  A request must not depend on its own result, either directly or through other requests. */
#define PX_TASK_SHARED(...) PX_TASK_REUSED (__VA_ARGS__, "", "")

/** Register a task whose results are memoized. This is another name for PX_TASK_SHARED (), which has the details.
 *  Since:     0.4 */
#define PX_TASK_MEMOIZED(...) PX_TASK_SHARED (__VA_ARGS__)

/* Internal to PX_TASK_SHARED (), which appends empty arguments so that the version is optional. */
#define PX_TASK_REUSED(function_name, task_version, ...)                                           \
    PX_TASK (function_name)                                                                        \
    PX_REUSE (function_name, function_name, task_version)

#define PX_REUSE(task_name, function_name, task_version)                                           \
    static const px_reuse_def px_reuse_def_##task_name = {sizeof (px_reuse_def), #task_name,       \
                                                          function_name, task_version};            \
    PX_IN_SECTION ("px_reuse_defs")                                                                \
    static const px_reuse_def *const px_reuse_entry_##task_name = &px_reuse_def_##task_name;

/* The description of a variable that is declared with PX_GLOBAL (). */
typedef struct px_global_def {
    size_t size; /* size of this struct in bytes, set by the macro */
    const char *name;
    void *address;
    size_t value_size;
} px_global_def;

#define PX_GLOBALS_SIZE_MAX 2048

/** Send the value of a global variable to every host that works on a job. Write `PX_GLOBAL (variable);` after the
 *  variable's definition, in a program that uses px_start () or px_main (). Without this macro, a task that reads the
 *  variable runs only at the submitter if other hosts have another value, or fails with PX_EDIFFERS if it cannot.
 *
 *  With it, tasks on every host see the value that the variable had when the program submitted their job. Set the
 *  variable before you submit a job, and do not change it while a job runs.
 *
 *  The variable may be a number, a struct or an array, but must not contain pointers. All such variables of a program
 *  together may have at most PX_GLOBALS_SIZE_MAX bytes, so pass larger data as task input.
 *  Since:     0.3 */
#define PX_GLOBAL(variable) PX_GLOBAL_NUMBERED (variable, __COUNTER__)
#define PX_GLOBAL_NUMBERED(variable, number) PX_GLOBAL_PARTS (variable, number)
#define PX_GLOBAL_PARTS(variable, number)                                                          \
    PX_REQUIRE (                                                                                   \
        PX_CAN_TRAVEL (variable),                                                                  \
        "a pointer is not valid on other hosts: pass the data that it points to as input");        \
    PX_REQUIRE (sizeof (variable) <= PX_GLOBALS_SIZE_MAX,                                          \
                "the variable is too large to send with each job: pass it as input");              \
    static const px_global_def px_global_def_##number = {sizeof (px_global_def), #variable,        \
                                                         (void *)&(variable), sizeof (variable)};  \
    PX_IN_SECTION ("px_global_defs")                                                               \
    static const px_global_def *const px_global_entry_##number = &px_global_def_##number

/* Internal to PX_SCRATCH (). The library finds these records in the program's data by their mark. */
typedef struct px_scratch_def {
    uint64_t mark[2];
    const volatile void *address;
    size_t size;
} px_scratch_def;
#if __has_attribute(retain) /* also with the linker's --gc-sections */
#define PX_SCRATCH_RETAINED() __attribute__ ((used, retain))
#else
#define PX_SCRATCH_RETAINED() __attribute__ ((used))
#endif
#define PX_SCRATCH_MARK_0 UINT64_C (0x7461726373207870)
#define PX_SCRATCH_MARK_1 UINT64_C (0x9c41e7b35d026863)

/** Declare that a global or static variable does not affect results, because it is a cache, a buffer or a statistic.
 *  Write `PX_SCRATCH (variable);` after the variable's definition, at file scope or in its function. Tasks then run on
 *  other hosts even if they change the variable, or if its value differs there, and the variable is not part of the key
 *  of memoized results. The items of parallel loops (loop.h) may change it, too.
 *  Since:     0.5 */
#define PX_SCRATCH(variable) PX_SCRATCH_NUMBERED (variable, __COUNTER__)
#define PX_SCRATCH_NUMBERED(variable, number) PX_SCRATCH_PARTS (variable, number)
#define PX_SCRATCH_PARTS(variable, number)                                                         \
    PX_SCRATCH_RETAINED ()                                                                         \
    static px_scratch_def px_scratch_def_##number = {                                              \
        {PX_SCRATCH_MARK_0, PX_SCRATCH_MARK_1}, &(variable), sizeof (variable)}

#ifdef __cplusplus
}

extern "C++" { /* needed if a program includes this header inside extern "C" */
template <typename type> struct px_travels {
    enum { value = __is_trivially_copyable(type) };
};
template <typename type> struct px_travels<type *> {
    enum { value = 0 };
};
template <typename type, size_t n> struct px_travels<type[n]> {
    enum { value = px_travels<type>::value };
};
}
#define PX_REQUIRE(condition, text) static_assert (condition, text)
#define PX_CAN_TRAVEL(variable) px_travels<__typeof__ (variable)>::value
#else
#define PX_REQUIRE(condition, text) _Static_assert(condition, text)
/* __builtin_classify_type () returns 5 for both pointers and arrays. The comma operator distinguishes them, because it
 * converts an array to a pointer and so changes its type. */
#define PX_IS_POINTER(value)                                                                       \
    (__builtin_classify_type (value) == 5 &&                                                       \
     __builtin_types_compatible_p (__typeof__ (value), __typeof__ ((void)0, (value))))
#define PX_IS_ARRAY(value) (__builtin_classify_type (value) == 5 && !PX_IS_POINTER (value))
#define PX_CAN_TRAVEL(variable)                                                                    \
    (!PX_IS_POINTER (variable) &&                                                                  \
     !PX_IS_POINTER (*__builtin_choose_expr(PX_IS_ARRAY (variable), variable, "")))
#endif
#endif
