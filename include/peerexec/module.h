/* Modules: a set of tasks with a name, a version and a digest.
 *
 * A module is part of an application, or a shared object that a peer loads. One line names it, and one line registers
 * each task:
 *
 *     PX_MODULE ("pricing", "1.2")
 *     PX_TASK (price_one)
 *
 * The digest is the SHA-256 of the file that holds the module: the program or the shared object. So peers whose code
 * for a task differs never exchange that task. */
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
    uint32_t abi; /* PX_MODULE_ABI. Stays the first field, so that any version can read it */
    uint32_t size;
    const char *name;
    const char *version;
    const px_task_def *const *tasks_begin;
    const px_task_def *const *tasks_end;
    /* data-parallel tasks among them, see device.h */
    const struct px_range_def *const *ranges_begin;
    const struct px_range_def *const *ranges_end;
    const struct px_cost_def *const *costs_begin; /* declared costs of them, see cost.h */
    const struct px_cost_def *const *costs_end;
    const px_catch_def *const *catches_begin; /* those written in C++, see catch.h */
    const px_catch_def *const *catches_end;
    const struct px_reuse_def *const *reuses_begin; /* those whose results are shared, see below */
    const struct px_reuse_def *const *reuses_end;
    const struct px_global_def *const *globals_begin; /* variables whose values travel, see below */
    const struct px_global_def *const *globals_end;
    const struct px_call_def *const
        *calls; /* head of the list of further tasks, see call.h. Since 0.4 */
} px_module_def;

/* The linker collects the tasks of a program or shared object between the first two symbols, the descriptions of its
 * data-parallel tasks between the next two, then declared costs, how to call tasks that may throw, the tasks whose
 * results are shared, and last the variables whose values travel. */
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

/* Visible even if the module is compiled with hidden symbols. The attribute is on the declaration because C++ does not
 * accept it on the definition of a constant. */
PX_EXTERN_C __attribute__ ((visibility ("default"))) const px_module_def px_module_v1;

/* Tasks that register themselves when the program starts, since templates cannot put them into a section. */
PX_EXTERN_C __attribute__ ((visibility ("hidden"))) const struct px_call_def *px_linked_calls;

/** Define the module of a program or shared object. Use it once in each, beside the tasks. */
#define PX_MODULE(module_name, module_version)                                                     \
    const struct px_call_def *px_linked_calls;                                                     \
    const px_module_def px_module_v1 = {                                                           \
        PX_MODULE_ABI,         sizeof (px_module_def), module_name,                                \
        module_version,        __start_px_task_defs,   __stop_px_task_defs,                        \
        __start_px_range_defs, __stop_px_range_defs,   __start_px_cost_defs,                       \
        __stop_px_cost_defs,   __start_px_catch_defs,  __stop_px_catch_defs,                       \
        __start_px_reuse_defs, __stop_px_reuse_defs,   __start_px_global_defs,                     \
        __stop_px_global_defs, &px_linked_calls};

/** Register a function as a task of the same name. In C++, an exception that leaves it is its failure. */
#define PX_TASK(function_name)                                                                     \
    static const px_task_def px_task_def_##function_name = {#function_name, function_name};        \
    PX_IN_SECTION ("px_task_defs")                                                                 \
    static const px_task_def *const px_task_entry_##function_name = &px_task_def_##function_name;  \
    PX_CATCH (function_name)

/* A task whose results are shared. */
typedef struct px_reuse_def {
    size_t size; /* of this struct: the macro sets it */
    const char *name;
    px_task_fn *function;
    const char *version; /* "" = none */
} px_reuse_def;

/** Do what PX_TASK () does, and share the results: PX_TASK_SHARED (function) or PX_TASK_SHARED (function, "2").
 *  Subtasks of branches that have the same input and the same shared bytes are then the same request. One of them is
 *  computed, and the others get its result, also if they ask before it is there. Failures are not shared.
 *  A version says that builds with the same version compute the same results. Without one, only the same file does.
 *  Files that travel with the program (px_peer_options.with) have to be the same in any case.
 *  A request must not ask for itself, through other requests either. */
#define PX_TASK_SHARED(...) PX_TASK_REUSED (__VA_ARGS__, "", "")

/** Register a task whose results are memoized. This is the usual name for PX_TASK_SHARED ().
 *  Since:     0.4 */
#define PX_TASK_MEMOIZED(...) PX_TASK_SHARED (__VA_ARGS__)

/* PX_TASK_SHARED () adds the parameters after the version. */
#define PX_TASK_REUSED(function_name, task_version, ...)                                           \
    PX_TASK (function_name)                                                                        \
    PX_REUSE (function_name, function_name, task_version)

#define PX_REUSE(task_name, function_name, task_version)                                           \
    static const px_reuse_def px_reuse_def_##task_name = {sizeof (px_reuse_def), #task_name,       \
                                                          function_name, task_version};            \
    PX_IN_SECTION ("px_reuse_defs")                                                                \
    static const px_reuse_def *const px_reuse_entry_##task_name = &px_reuse_def_##task_name;

/* A variable whose value travels. */
typedef struct px_global_def {
    size_t size; /* of this struct: the macro sets it */
    const char *name;
    void *address;
    size_t value_size;
} px_global_def;

#define PX_GLOBALS_SIZE_MAX 2048

/** Have a global variable travel with the jobs of a program of px_main (): PX_GLOBAL (variable), behind its definition.
 *  On each host, tasks find the value that the variable had when the program submitted their job. So set it before, and
 *  not while a job runs. Without this, tasks on other hosts find what the variable begins with.
 *  Numbers, structs and arrays can travel, but no pointers. All of a program have at most PX_GLOBALS_SIZE_MAX bytes:
 *  larger data belongs into inputs. Hosts of earlier releases do not help with the jobs of such a program.
 *  Since:     0.3 */
#define PX_GLOBAL(variable) PX_GLOBAL_NUMBERED (variable, __COUNTER__)
#define PX_GLOBAL_NUMBERED(variable, number) PX_GLOBAL_PARTS (variable, number)
#define PX_GLOBAL_PARTS(variable, number)                                                          \
    PX_REQUIRE (PX_CAN_TRAVEL (variable),                                                          \
                "a pointer leads nowhere on other hosts: pass what it points to as input");        \
    PX_REQUIRE (sizeof (variable) <= PX_GLOBALS_SIZE_MAX,                                          \
                "too large to travel with each job: pass it as input");                            \
    static const px_global_def px_global_def_##number = {sizeof (px_global_def), #variable,        \
                                                         (void *)&(variable), sizeof (variable)};  \
    PX_IN_SECTION ("px_global_defs")                                                               \
    static const px_global_def *const px_global_entry_##number = &px_global_def_##number

#ifdef __cplusplus
}

extern "C++" { /* also where a program includes C headers within extern "C" */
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
/* 5 is the class of pointers, and of arrays. An array becomes a pointer, which is another type, behind a comma. */
#define PX_IS_POINTER(value)                                                                       \
    (__builtin_classify_type (value) == 5 &&                                                       \
     __builtin_types_compatible_p (__typeof__ (value), __typeof__ ((void)0, (value))))
#define PX_IS_ARRAY(value) (__builtin_classify_type (value) == 5 && !PX_IS_POINTER (value))
#define PX_CAN_TRAVEL(variable)                                                                    \
    (!PX_IS_POINTER (variable) &&                                                                  \
     !PX_IS_POINTER (*__builtin_choose_expr(PX_IS_ARRAY (variable), variable, "")))
#endif
#endif
