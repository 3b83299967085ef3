/* Tasks, the functions that peerexec runs in parallel. A task is a pure function that receives its input as bytes, and
 * either returns bytes or fails with a message. This header declares what a task can call while it runs. If your inputs
 * and results are plain C values, the macros of typed.h are easier to use.
 *
 *     static px_err square (px_task *task, const void *input, size_t input_size)
 *     {
 *         double x;
 *         if (input_size != sizeof x)
 *             return px_task_fail (task, "expected 8 bytes, got %zu", input_size);
 *         memcpy (&x, input, sizeof x);
 *         x *= x;
 *         return px_task_return (task, &x, sizeof x);
 *     }
 *     PX_TASK (square)
 *
 * A task may run on any peer (a process that takes part in the cluster). It may also run more than once, even on two
 * peers at the same time. A task must therefore have no side effects. */
#ifndef PEEREXEC_TASK_H
#define PEEREXEC_TASK_H

#include <peerexec/error.h>
#ifdef errno
#include <peerexec/errno.h>
#endif

#ifdef __cplusplus
extern "C" {
#endif

typedef struct px_task px_task;

/** The type of a function that implements a task. `input` is aligned to 16 bytes and stays valid until the function
 *  returns. The function returns the value of px_task_return () or px_task_fail (), or the error of another peerexec
 *  call. If it returns PX_OK without having set a result, the result is empty. */
typedef px_err px_task_fn (px_task *task, const void *input, size_t input_size);

/** Set the task's result to a copy of `bytes`. If the task calls this function several times, the last call counts.
 *  Ownership: The library copies the bytes.
 *  Errors:    PX_ETOOBIG if `size` exceeds px_peer_options.result_size_max.
 *             PX_ENOMEM if memory runs out.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_task_return (px_task *task, const void *bytes, size_t size);

/** Allocate a buffer of `size` bytes for the task's result, and store its address in *bytes. The task fills the buffer
 *  and then returns PX_OK. This avoids the copy that px_task_return () makes.
 *  Ownership: The task may use the buffer until it returns, and must not free it.
 *  Errors:    The same as for px_task_return ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_task_result (px_task *task, size_t size, void **bytes);

/** Record a printf-style message as the reason why the task fails, and return PX_EFAILED. The failure also records the
 *  source file and line of the call. Write `return px_task_fail (task, ...)`.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
#define px_task_fail(task, ...) px_task_fail_at ((task), __FILE__, __LINE__, __VA_ARGS__)

/** Record a message, a source file and a line as the reason why the task fails, and return PX_EFAILED. Programs
 *  normally use the macro px_task_fail (), which fills in the file and line.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_task_fail_at (px_task *task, const char *file, int line, const char *format, ...)
    PX_PRINTF (4, 5);

/** Report that the task cannot run on this host, so that another host runs it instead. Use this function when the host
 *  is missing something that other hosts may have, such as a directory. Call it before the task has had any side
 *  effect, and return its value, which is PX_EFAILED.
 *
 *  For the next second, the peer that sent the task sends this host no more tasks of the same program. The application
 *  can read the message with px_job_bystanders (). If the task is running on the peer that opened its branch, it is not
 *  moved and simply fails, as with px_task_fail ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.2 */
PX_API px_err px_task_cannot (px_task *task, const char *format, ...) PX_PRINTF (2, 3);

/** Make monitoring show the task as failed, although the task succeeds. Use this function, for example, when the task
 *  has run an external program that failed. peer-top and the dashboard count the task as failed, and list `message`
 *  unless it is NULL. The dashboard shows the message only with its token. The task's outcome does not change.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API void px_task_show_failure (px_task *task, const char *message);

/** Return true if the task has been cancelled, which means that its result is no longer needed. A cancelled task should
 *  return soon, and may return any value.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API int px_task_cancelled (const px_task *task);

/** Return the name of the peer that is running the task. Use the name only for debugging, because results must not
 *  depend on where a task runs.
 *  Ownership: The string is valid until the task returns. Do not free it.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API const char *px_task_peer_name (const px_task *task);

/** Return the id of the peer that is running the task. Use the id only for debugging, because results must not depend
 *  on where a task runs.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API uint64_t px_task_peer_id (const px_task *task);

/** Return the number of slots of the peer that is running the task. This is the number of tasks that the peer runs at
 *  once. The task's result must not depend on it.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.3 */
PX_API uint32_t px_task_peer_slots (const px_task *task);

/** Return the local path of a data file that was shipped with the program. The submitter lists such files with
 *  `--with`, `--px-with` or px_peer_options.with. On every host, the file has the contents that it had when the
 *  submitting peer was opened. Open the file for reading only.
 *  Units:     `name` is the file name without directories, such as "table.bin" for `--with data/table.bin`.
 *             The function returns NULL if no file of that name was shipped.
 *  Ownership: The library owns the path, which is valid until the task returns.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.2 */
PX_API const char *px_task_file (const px_task *task, const char *name);

/** Return state that the job's tasks in this process share, such as a cache. The first call creates it with `make`, and
 *  returns NULL if that does. `release` is called when the job's last task here has returned and no more are expected.
 *  A job has one such state in each process, so all its tasks must pass the same functions.
 *  Threads:   Call it only from the task itself. `make` must be quick, and must not call the library.
 *  Since:     0.5 */
PX_API void *px_task_job_state (px_task *task, void *(*make) (void), void (*release) (void *state));

#define PX_TUNABLE_MAX (1 << 30)

/** Return the value of a tunable parameter, such as the amount of work in one subtask. The function returns the value
 *  that the job's options or its tuning profile set for `name`. If neither sets one, it returns the default,
 *  `standard`.
 *
 *  `peer-tune --grain` tries different values, so results must not depend on the value. Call this function once before
 *  a loop, not inside the loop. When px_for () is given no grain size, it calls this function with the name
 *  "POINT.grain", where POINT is its branch point.
 *  Units:     `standard` and the returned value range from 1 to PX_TUNABLE_MAX. A `standard` outside that range is
 *             returned unchanged.
 *             `name` has 1 to PX_POINT_SIZE_MAX bytes, and must differ from the names of all branch points.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API uint64_t px_tunable (px_task *task, const char *name, uint64_t standard);

/** Share this task's best value so far with the whole job, and return the bound for a branch-and-bound search. The task
 *  can skip every candidate that cannot get below the bound:
 *
 *      if (length + least_rest >= px_best (task, "length", best)) return;
 *
 *  Lower values are better. To maximise a value, negate it twice, as in `-px_best (task, "profit", -profit)`. For each
 *  name, all tasks of a job on all peers share the lowest value that any of them has announced. An update may reach
 *  other tasks late or never, so it can save work but does not change the result.
 *
 *  If another task has announced a value below `value`, the bound is the next number above that value. Otherwise the
 *  bound is `value` itself. The search therefore never skips a solution that equals the announced one, and a task that
 *  is retried finds its own solution again.
 *
 *  Announce only the values of solutions that this task's result takes into account. Until the task has found a
 *  solution, pass the highest number of the type.
 *  Units:     `value` may have any numeric type, but all uses of one name must have the same type. The bound has that
 *             type, too.
 *             `name` has 1 to PX_BEST_NAME_SIZE_MAX bytes. A job can share PX_BESTS_MAX names. For any further name,
 *             the bound is always `value`.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.2 */
#define px_best(task, name, value)                                                                 \
    __extension__({                                                                                \
        const __typeof__ ((value) + 0) px_own = (value);                                           \
        const double px_bound =                                                                    \
            px_best_at ((task), (name), (double)px_own, PX_PRECISION (__typeof__ ((value) + 0)));  \
        px_bound < (double)px_own ? (__typeof__ ((value) + 0))px_bound : px_own;                   \
    })

#define PX_BESTS_MAX 8
#define PX_BEST_NAME_SIZE_MAX 31

/* The precision of a type for px_best_at (): 0 for an integer type, otherwise the size of the type in bytes. */
#define PX_PRECISION(type) ((type)0.5 > 0 ? sizeof (type) : 0)

/** Announce a value and return the bound, both converted to double. Programs use the macro px_best (), which calls this
 *  function.
 *  Units:     `precision` is PX_PRECISION (type) for the original type of the value.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.2 */
PX_API double px_best_at (px_task *task, const char *name, double value, size_t precision);

/** Pause the task, and let other tasks use its slot in the meantime. Examples and tests use this function to simulate
 *  work.
 *  Units:     `duration_ns` is in nanoseconds.
 *  Errors:    PX_ECANCELLED if the task is cancelled.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.1 */
PX_API px_err px_task_sleep (px_task *task, uint64_t duration_ns);

/** Check whether a memory fault was caused by the overflow of a task's stack. A program that runs tasks in its own
 *  process can call this function in its SIGSEGV handler, with the handler's si_addr as `address`. Install the handler
 *  with SA_ONSTACK, so that it uses the alternate signal stack that every task thread has.
 *  Units:     Returns the size of the stack in bytes (px_peer_options.stack_size) if it overflowed, otherwise 0.
 *             `name` receives the task's name as "module.task", and may be NULL.
 *  Threads:   Call it from the thread that caused the fault; it is async-signal-safe.
 *  Since:     0.2 */
#define PX_TASK_NAME_SIZE 64
PX_API size_t px_stack_overflow (const void *address, char name[PX_TASK_NAME_SIZE]);

#ifdef __cplusplus
}
#endif
#endif
