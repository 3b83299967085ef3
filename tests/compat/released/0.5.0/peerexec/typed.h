#ifndef PEEREXEC_TYPED_H
#define PEEREXEC_TYPED_H
#include <peerexec/steps.h>
#include <peerexec/typed_parts.h>
#define PX_FUNCTION(name_, input_type, result_type)                                                \
    static px_err px_typed_##name_ (px_task *px_caller, const void *px_input, void *px_result)     \
    {                                                                                              \
        (void)px_caller;                                                                           \
        PX_RETURN_CATCHING (                                                                       \
            px_caller,                                                                             \
            (PX_STORE (result_type, px_result, name_ (*(const input_type *)px_input)), PX_OK))     \
    }                                                                                              \
    PX_TYPED_PARTS (name_, input_type, result_type)
#define PX_FUNCTION_SHARED(...) PX_FUNCTION_REUSED (__VA_ARGS__, "", "")
#define PX_TYPED_TASK_SHARED(...) PX_TYPED_TASK_REUSED (__VA_ARGS__, "", "")
#define PX_FUNCTION_MEMOIZED(...) PX_FUNCTION_SHARED (__VA_ARGS__)
#define PX_TYPED_TASK_MEMOIZED(...) PX_TYPED_TASK_SHARED (__VA_ARGS__)
#define PX_RUN_FUNCTION(run) run
#define PX_PROGRAM(module_name, run)                                                               \
    PX_MODULE (module_name, "1")                                                                   \
    int main (int argc, char **argv)                                                               \
    {                                                                                              \
        return px_main (argc, argv, &px_module_v1, PX_RUN_FUNCTION (run));                         \
    }
#define PX_PROGRAM_INIT(module_name, run, init)                                                    \
    PX_MODULE (module_name, "1")                                                                   \
    const int px_program_init = 1;                                                                 \
    int main (int argc, char **argv)                                                               \
    {                                                                                              \
        init ();                                                                                   \
        return px_main (argc, argv, &px_module_v1, PX_RUN_FUNCTION (run));                         \
    }
#define PX_TRY(call)                                                                               \
    do {                                                                                           \
        const px_err px_tried = (call);                                                            \
        if (px_tried != PX_OK)                                                                     \
            return px_tried;                                                                       \
    } while (0)
#define PX_RUN(peer, name, input, result)                                                          \
    PX_CALLS (name).px_running (PX_POINTER (px_peer, peer),                                        \
                                PX_ARGUMENT (PX_CALLS (name).px_copy, input),                      \
                                PX_RESULTS (PX_CALLS (name).px_results, result))
#define PX_MAP(where, name, items, n, results)                                                     \
    px_map_typed (PX_WHERE (where), PX_CALLS (name).px_typed, PX_CALLS (name).px_clear,            \
                  PX_ITEMS (PX_CALLS (name).px_items, items), n,                                   \
                  PX_RESULTS (PX_CALLS (name).px_results, results))
#define PX_MAP_SHARED(where, name, items, n, results, data, size)                                  \
    px_map_shared_typed (PX_WHERE (where), PX_CALLS (name).px_typed, PX_CALLS (name).px_clear,     \
                         PX_ITEMS (PX_CALLS (name).px_items, items), n,                            \
                         PX_RESULTS (PX_CALLS (name).px_results, results), data, size)
#define PX_MAP_BROADCAST(...) PX_MAP_SHARED (__VA_ARGS__)
#define PX_SUM(where, name, begin, end, total)                                                     \
    px_sum_typed (                                                                                 \
        PX_WHERE (where),                                                                          \
        ((void)PX_POINTER (const px_range, PX_CALLS (name).px_items), PX_CALLS (name).px_typed),   \
        begin, end, PX_NUMBER_OF (PX_CALLS (name).px_results),                                     \
        PX_RESULTS (PX_CALLS (name).px_results, total))
#define PX_SUBTASK(name) __typeof__ (*PX_CALLS (name).px_handle)
#define PX_SPAWN(task, name, input, subtask)                                                       \
    px_spawning_##name (PX_POINTER (px_task, task), PX_ARGUMENT (PX_CALLS (name).px_copy, input),  \
                        PX_POINTER (px_subtask_of_##name, subtask))
#define PX_SYNC(task, subtask, value)                                                              \
    px_sync_inline (task, &(subtask)->any, PX_POINTER (__typeof__ (*(subtask)->result), value))
#endif
