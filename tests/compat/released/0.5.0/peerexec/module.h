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
    uint32_t abi;
    uint32_t size;
    const char *name;
    const char *version;
    const px_task_def *const *tasks_begin;
    const px_task_def *const *tasks_end;
    const struct px_range_def *const *ranges_begin;
    const struct px_range_def *const *ranges_end;
    const struct px_cost_def *const *costs_begin;
    const struct px_cost_def *const *costs_end;
    const px_catch_def *const *catches_begin;
    const px_catch_def *const *catches_end;
    const struct px_reuse_def *const *reuses_begin;
    const struct px_reuse_def *const *reuses_end;
    const struct px_global_def *const *globals_begin;
    const struct px_global_def *const *globals_end;
    const struct px_call_def *const
        *calls;
} px_module_def;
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
PX_EXTERN_C __attribute__ ((visibility ("default"))) const px_module_def px_module_v1;
static px_module_def px_module_if_defined __attribute__ ((weakref ("px_module_v1"), unused));
PX_INLINE const char *px_module_name (void)
{
    const px_module_def *const module = &px_module_if_defined;
    return module ? module->name : "";
}
PX_EXTERN_C __attribute__ ((visibility ("hidden"), weak)) const struct px_call_def *px_linked_calls;
#ifdef __cplusplus
const struct px_call_def *px_linked_calls;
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
#define PX_IMPLICIT_VERSION "(no PX_MODULE)"
#define PX_MODULE(module_name, module_version)                                                     \
    PX_DEFINE_LINKED_CALLS                                                                         \
    const px_module_def px_module_v1 = PX_MODULE_DEF (module_name, module_version);
#define PX_TASK(function_name)                                                                     \
    static const px_task_def px_task_def_##function_name = {#function_name, function_name};        \
    PX_IN_SECTION ("px_task_defs")                                                                 \
    static const px_task_def *const px_task_entry_##function_name = &px_task_def_##function_name;  \
    PX_CATCH (function_name)
typedef struct px_reuse_def {
    size_t size;
    const char *name;
    px_task_fn *function;
    const char *version;
} px_reuse_def;
#define PX_TASK_SHARED(...) PX_TASK_REUSED (__VA_ARGS__, "", "")
#define PX_TASK_MEMOIZED(...) PX_TASK_SHARED (__VA_ARGS__)
#define PX_TASK_REUSED(function_name, task_version, ...)                                           \
    PX_TASK (function_name)                                                                        \
    PX_REUSE (function_name, function_name, task_version)
#define PX_REUSE(task_name, function_name, task_version)                                           \
    static const px_reuse_def px_reuse_def_##task_name = {sizeof (px_reuse_def), #task_name,       \
                                                          function_name, task_version};            \
    PX_IN_SECTION ("px_reuse_defs")                                                                \
    static const px_reuse_def *const px_reuse_entry_##task_name = &px_reuse_def_##task_name;
typedef struct px_global_def {
    size_t size;
    const char *name;
    void *address;
    size_t value_size;
} px_global_def;
#define PX_GLOBALS_SIZE_MAX 2048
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
typedef struct px_scratch_def {
    uint64_t mark[2];
    const volatile void *address;
    size_t size;
} px_scratch_def;
#if __has_attribute(retain)
#define PX_SCRATCH_RETAINED() __attribute__ ((used, retain))
#else
#define PX_SCRATCH_RETAINED() __attribute__ ((used))
#endif
#define PX_SCRATCH_MARK_0 UINT64_C (0x7461726373207870)
#define PX_SCRATCH_MARK_1 UINT64_C (0x9c41e7b35d026863)
#define PX_SCRATCH(variable) PX_SCRATCH_NUMBERED (variable, __COUNTER__)
#define PX_SCRATCH_NUMBERED(variable, number) PX_SCRATCH_PARTS (variable, number)
#define PX_SCRATCH_PARTS(variable, number)                                                         \
    PX_SCRATCH_RETAINED ()                                                                         \
    static px_scratch_def px_scratch_def_##number = {                                              \
        {PX_SCRATCH_MARK_0, PX_SCRATCH_MARK_1}, &(variable), sizeof (variable)}
#ifdef __cplusplus
}
extern "C++" {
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
#define PX_IS_POINTER(value)                                                                       \
    (__builtin_classify_type (value) == 5 &&                                                       \
     __builtin_types_compatible_p (__typeof__ (value), __typeof__ ((void)0, (value))))
#define PX_IS_ARRAY(value) (__builtin_classify_type (value) == 5 && !PX_IS_POINTER (value))
#define PX_CAN_TRAVEL(variable)                                                                    \
    (!PX_IS_POINTER (variable) &&                                                                  \
     !PX_IS_POINTER (*__builtin_choose_expr(PX_IS_ARRAY (variable), variable, "")))
#endif
#endif
