/* Typed calls: values instead of bytes, for any function whose input and result are values of fixed size.
 * array.h adds arrays of run-time size, and steps.h results that stay on their hosts.
 *
 *     static double settle (double r) { ... }
 *     PX_FUNCTION (settle, double, double)
 *
 *     PX_RUN (peer, settle, 3.5, &x)              one call, from main ()
 *     PX_MAP (peer, settle, r, n, x)              x[i] = settle (r[i]) for n items; in a task: PX_MAP (task, ...)
 *     PX_SUM (peer, primes, 2, 4000000, &n)       n = primes (2 .. 4000000), in parts; in a task: PX_SUM (task, ...)
 *
 * A function that has subtasks of its own, or can fail, is a typed task instead:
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
 * All of them return a px_err. The compiler refuses a pointer of the wrong type. Values are passed as in any call, so
 * numbers are converted. They contain no pointers. The padding of structs is cleared on the way, so that equal inputs
 * are equal bytes. (clang cannot do that up to version 15 at least: there, memset () a struct before you fill it.)
 *
 * Types may have any alignment. The calls keep large values on the heap, but a function of PX_FUNCTION
 * that takes or returns a value has it on its stack, as in any call: use PX_TYPED_TASK for large values.
 *
 * From main (), each call is a job of its own. If it fails, the log says why: in a program of px_main () that is
 * standard error. */
#ifndef PEEREXEC_TYPED_H
#define PEEREXEC_TYPED_H

#include <peerexec/steps.h>
#include <peerexec/typed_parts.h>

/* ---- functions and programs --------------------------------------------------------------------- */

/** Register a function that is defined above: result_type name (input_type). It becomes a typed task as by
 *  PX_TYPED_TASK. */
#define PX_FUNCTION(name_, input_type, result_type)                                                \
    static px_err px_typed_##name_ (px_task *px_caller, const void *px_input, void *px_result)     \
    {                                                                                              \
        (void)px_caller;                                                                           \
        PX_RETURN_CATCHING (                                                                       \
            px_caller,                                                                             \
            (PX_STORE (result_type, px_result, name_ (*(const input_type *)px_input)), PX_OK))     \
    }                                                                                              \
    PX_TYPED_PARTS (name_, input_type, result_type)

/** Do what PX_FUNCTION and PX_TYPED_TASK do, and share the results as PX_TASK_SHARED does: the items of PX_MAP () that
 *  are equal are one request. What PX_SPAWN () starts is not shared. A version may follow the types. */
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

/** Do what PX_PROGRAM () does, and call `void init (void)` first, in each process that runs tasks: for tables that the
 *  tasks read. On other hosts, `init` has ten seconds.
 *  Since:     0.3 */
#define PX_PROGRAM_INIT(module_name, run, init)                                                    \
    PX_MODULE (module_name, "1")                                                                   \
    const int px_program_init = 1;                                                                 \
    int main (int argc, char **argv)                                                               \
    {                                                                                              \
        init ();                                                                                   \
        return px_main (argc, argv, &px_module_v1, PX_RUN_FUNCTION (run));                         \
    }

/** Return from the calling function with the error of `call`, if it has one. Subtasks that are not synced are cancelled
 *  when their task ends. */
#define PX_TRY(call)                                                                               \
    do {                                                                                           \
        const px_err px_tried = (call);                                                            \
        if (px_tried != PX_OK)                                                                     \
            return px_tried;                                                                       \
    } while (0)

/* ---- calls ---------------------------------------------------------------------------------------- */

/** Run a function somewhere, and wait for its result: PX_RUN (px_peer *, function, input, result_type *). */
#define PX_RUN(peer, name, input, result)                                                          \
    PX_CALLS (name).px_running (PX_POINTER (px_peer, peer),                                        \
                                PX_ARGUMENT (PX_CALLS (name).px_copy, input),                      \
                                PX_RESULTS (PX_CALLS (name).px_results, result))

/** Run a function for each of n items: PX_MAP (px_peer * or px_task *, function, const input_type *, n, result_type *).
 *  The branch point has the name of the function. From main (), all items and all results together must fit into
 *  input_size_max and result_size_max. */
#define PX_MAP(where, name, items, n, results)                                                     \
    px_map_typed (PX_WHERE (where), PX_CALLS (name).px_typed, PX_CALLS (name).px_clear,            \
                  PX_ITEMS (PX_CALLS (name).px_items, items), n,                                   \
                  PX_RESULTS (PX_CALLS (name).px_results, results))

/** Do what PX_MAP () does, with large read-only data that all calls need:
 *  PX_MAP_SHARED (px_peer * or px_task *, function, const input_type *, n, result_type *, const void *data, size).
 *  Each host gets the data once, and the function finds it by px_shared (). It contains no pointers. From main (),
 *  items and data together must fit into input_size_max.
 *  Since:     0.3 */
#define PX_MAP_SHARED(where, name, items, n, results, data, size)                                  \
    px_map_shared_typed (PX_WHERE (where), PX_CALLS (name).px_typed, PX_CALLS (name).px_clear,     \
                         PX_ITEMS (PX_CALLS (name).px_items, items), n,                            \
                         PX_RESULTS (PX_CALLS (name).px_results, results), data, size)

/** Run a function for each item, with broadcast data. This is the usual name for PX_MAP_SHARED ().
 *  Since:     0.4 */
#define PX_MAP_BROADCAST(...) PX_MAP_SHARED (__VA_ARGS__)

/** Run a function of a px_range over the parts of [begin, end), and add up its results, which are numbers, in the order
 *  of the parts: PX_SUM (px_peer * or px_task *, function, begin, end, result_type *). */
#define PX_SUM(where, name, begin, end, total)                                                     \
    px_sum_typed (                                                                                 \
        PX_WHERE (where),                                                                          \
        ((void)PX_POINTER (const px_range, PX_CALLS (name).px_items), PX_CALLS (name).px_typed),   \
        begin, end, PX_NUMBER_OF (PX_CALLS (name).px_results),                                     \
        PX_RESULTS (PX_CALLS (name).px_results, total))

/* The handle of a spawned subtask of a function, from PX_SPAWN () to PX_SYNC (). */
#define PX_SUBTASK(name) __typeof__ (*PX_CALLS (name).px_handle)

/** Do what px_spawn () does: PX_SPAWN (px_task *, function, input, PX_SUBTASK (function) *). */
#define PX_SPAWN(task, name, input, subtask)                                                       \
    px_spawning_##name (PX_POINTER (px_task, task), PX_ARGUMENT (PX_CALLS (name).px_copy, input),  \
                        PX_POINTER (px_subtask_of_##name, subtask))

/** Do what px_sync () does: PX_SYNC (px_task *, PX_SUBTASK (function) *, result_type *). */
#define PX_SYNC(task, subtask, value)                                                              \
    px_sync (task, &(subtask)->any, PX_POINTER (__typeof__ (*(subtask)->result), value))

#endif
