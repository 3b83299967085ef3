/* Typed calls run ordinary C functions on the cluster, if their input and result are fixed-size values.
 * array.h adds arrays whose size is known only at run time, and steps.h adds resident results.
 *
 *     static double settle (double r) { ... }
 *     PX_FUNCTION (settle, double, double)
 *
 *     PX_RUN (peer, settle, 3.5, &x)              one call, from main ()
 *     PX_MAP (peer, settle, r, n, x)              x[i] = settle (r[i]) for n items; in a task: PX_MAP (task, ...)
 *     PX_SUM (peer, primes, 2, 4000000, &n)       n = primes (2 .. 4000000), in parts; in a task: PX_SUM (task, ...)
 *
 * If a function spawns subtasks or can fail, write it as a typed task (or as a faster value task, see fork.h):
 *
 *     PX_TYPED_TASK (fib, uint64_t, uint64_t)
 *     static px_err fib (px_task *task, const uint64_t *n, uint64_t *result)
 *     {
 *         PX_SUBTASK (fib) first;
 *         uint64_t second = *n - 2, more;
 *         if (*n < 2) return *result = *n, PX_OK;
 *         PX_TRY (PX_SPAWN (task, fib, *n - 1, &first));
 *         PX_TRY (fib (task, &second, &more));
 *         PX_TRY (PX_SYNC (task, &first, result));
 *         *result += more;
 *         return PX_OK;
 *     }
 *
 * All these calls return a px_err. A pointer of the wrong type is a compile error. Inputs are passed by value, so
 * numbers are converted as in any call. Inputs and results must not contain pointers. The padding of a struct is
 * cleared, so that equal inputs have equal bytes. clang 15 and earlier cannot clear padding: with these compilers, call
 * memset () on a struct before you fill it.
 *
 * Types may have any alignment. The calls keep large values on the heap. However, a function that is registered with
 * PX_FUNCTION has its argument and its result on the stack, so use PX_TYPED_TASK for large values.
 *
 * Each call from main () is a separate job. If the job fails, the reason is written to the log, which is standard error
 * in a program that uses px_main (). */
#ifndef PEEREXEC_TYPED_H
#define PEEREXEC_TYPED_H

#include <peerexec/steps.h>
#include <peerexec/typed_parts.h>

/* ---- functions and programs --------------------------------------------------------------------- */

/** Register a function as a typed task. The function must be defined earlier in the file, as
 *  result_type name (input_type). */
#define PX_FUNCTION(name_, input_type, result_type)                                                \
    static px_err px_typed_##name_ (px_task *px_caller, const void *px_input, void *px_result)     \
    {                                                                                              \
        (void)px_caller;                                                                           \
        PX_RETURN_CATCHING (                                                                       \
            px_caller,                                                                             \
            (PX_STORE (result_type, px_result, name_ (*(const input_type *)px_input)), PX_OK))     \
    }                                                                                              \
    PX_TYPED_PARTS (name_, input_type, result_type)

/** Register a function or typed task whose results are memoized, as with PX_TASK_SHARED. Equal items of PX_MAP () are
 *  then computed only once. Subtasks of PX_SPAWN () are not memoized. An optional version string follows the types. */
#define PX_FUNCTION_SHARED(...) PX_FUNCTION_REUSED (__VA_ARGS__, "", "")
#define PX_TYPED_TASK_SHARED(...) PX_TYPED_TASK_REUSED (__VA_ARGS__, "", "")

/** Register a function or typed task whose results are memoized. These are the usual names for PX_FUNCTION_SHARED ()
 *  and PX_TYPED_TASK_SHARED ().
 *  Since:     0.4 */
#define PX_FUNCTION_MEMOIZED(...) PX_FUNCTION_SHARED (__VA_ARGS__)
#define PX_TYPED_TASK_MEMOIZED(...) PX_TYPED_TASK_SHARED (__VA_ARGS__)

/* parallel.hpp wraps the function, so that its calls find the peer. */
#define PX_RUN_FUNCTION(run) run

/** Define the module of a program and its main (), which calls `run` as px_main () does. */
#define PX_PROGRAM(module_name, run)                                                               \
    PX_MODULE (module_name, "1")                                                                   \
    int main (int argc, char **argv)                                                               \
    {                                                                                              \
        return px_main (argc, argv, &px_module_v1, PX_RUN_FUNCTION (run));                         \
    }

/** Define a program like PX_PROGRAM (), and call `void init (void)` first in each process that runs tasks. Use it to
 *  build tables that the tasks read. On remote hosts, `init` must return within ten seconds.
 *  Since:     0.3 */
#define PX_PROGRAM_INIT(module_name, run, init)                                                    \
    PX_MODULE (module_name, "1")                                                                   \
    const int px_program_init = 1;                                                                 \
    int main (int argc, char **argv)                                                               \
    {                                                                                              \
        init ();                                                                                   \
        return px_main (argc, argv, &px_module_v1, PX_RUN_FUNCTION (run));                         \
    }

/** Evaluate `call`, and return its error from the calling function if it fails. Subtasks that are not yet synced are
 *  cancelled when their task returns. */
#define PX_TRY(call)                                                                               \
    do {                                                                                           \
        const px_err px_tried = (call);                                                            \
        if (px_tried != PX_OK)                                                                     \
            return px_tried;                                                                       \
    } while (0)

/* ---- calls ---------------------------------------------------------------------------------------- */

/** Run a function on any host, and wait for its result: PX_RUN (px_peer *, function, input, result_type *). */
#define PX_RUN(peer, name, input, result)                                                          \
    PX_CALLS (name).px_running (PX_POINTER (px_peer, peer),                                        \
                                PX_ARGUMENT (PX_CALLS (name).px_copy, input),                      \
                                PX_RESULTS (PX_CALLS (name).px_results, result))

/** Run a function for each of n items: PX_MAP (px_peer * or px_task *, function, const input_type *, n, result_type *).
 *  The branch point has the name of the function. In a call from main (), all items together are limited to
 *  input_size_max, and all results together to result_size_max. */
#define PX_MAP(where, name, items, n, results)                                                     \
    px_map_typed (PX_WHERE (where), PX_CALLS (name).px_typed, PX_CALLS (name).px_clear,            \
                  PX_ITEMS (PX_CALLS (name).px_items, items), n,                                   \
                  PX_RESULTS (PX_CALLS (name).px_results, results))

/** Run a function for each item like PX_MAP (), and broadcast read-only data that all calls need:
 *  PX_MAP_SHARED (px_peer * or px_task *, function, const input_type *, n, result_type *, const void *data, size).
 *  Each host receives the data once, and the function accesses it through px_shared (). The data must not contain
 *  pointers. It may have any size, unless px_peer_options.input_size_max is set or a call from main () uses a peer
 *  with an executor. In these cases, the items and the data together are limited to input_size_max.
 *  Since:     0.3 */
#define PX_MAP_SHARED(where, name, items, n, results, data, size)                                  \
    px_map_shared_typed (PX_WHERE (where), PX_CALLS (name).px_typed, PX_CALLS (name).px_clear,     \
                         PX_ITEMS (PX_CALLS (name).px_items, items), n,                            \
                         PX_RESULTS (PX_CALLS (name).px_results, results), data, size)

/** Run a function for each item, with broadcast data. This is the usual name for PX_MAP_SHARED ().
 *  Since:     0.4 */
#define PX_MAP_BROADCAST(...) PX_MAP_SHARED (__VA_ARGS__)

/** Split [begin, end) into parts, call a function with each part as a px_range, and add up the numbers that it returns,
 *  in the order of the parts: PX_SUM (px_peer * or px_task *, function, begin, end, result_type *). */
#define PX_SUM(where, name, begin, end, total)                                                     \
    px_sum_typed (                                                                                 \
        PX_WHERE (where),                                                                          \
        ((void)PX_POINTER (const px_range, PX_CALLS (name).px_items), PX_CALLS (name).px_typed),   \
        begin, end, PX_NUMBER_OF (PX_CALLS (name).px_results),                                     \
        PX_RESULTS (PX_CALLS (name).px_results, total))

/* The type of the handle that identifies a subtask between PX_SPAWN () and PX_SYNC (). */
#define PX_SUBTASK(name) __typeof__ (*PX_CALLS (name).px_handle)

/** Spawn a subtask, as px_spawn () does: PX_SPAWN (px_task *, function, input, PX_SUBTASK (function) *). */
#define PX_SPAWN(task, name, input, subtask)                                                       \
    px_spawning_##name (PX_POINTER (px_task, task), PX_ARGUMENT (PX_CALLS (name).px_copy, input),  \
                        PX_POINTER (px_subtask_of_##name, subtask))

/** Wait for a subtask, as px_sync () does: PX_SYNC (px_task *, PX_SUBTASK (function) *, result_type *). */
#define PX_SYNC(task, subtask, value)                                                              \
    px_sync_inline (task, &(subtask)->any, PX_POINTER (__typeof__ (*(subtask)->result), value))

#endif
