/* Tasks: pure functions from bytes to bytes, or to an error.
 *
 *     static px_err square (px_task *task, const void *input, size_t input_size) {
 *         double x;
 *         if (input_size != sizeof x) return px_task_fail (task, "want 8 bytes, got %zu", input_size);
 *         memcpy (&x, input, sizeof x);
 *         x *= x;
 *         return px_task_return (task, &x, sizeof x);
 *     }
 *     PX_TASK (square)
 *
 * A task may run several times, on any peer, even at the same time: it must have no effect besides its result. */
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

/** The function of a task. Its input is aligned to 16 bytes and stays valid until the function returns.
 *  Return px_task_return (...), px_task_fail (...), the error of a px_ call, or PX_OK (empty result). */
typedef px_err px_task_fn (px_task *task, const void *input, size_t input_size);

/** Set the task's result. If called several times, the last call counts.
 *  Ownership: bytes are copied
 *  Errors:    PX_ETOOBIG  over the peer's result_size_max
 *             PX_ENOMEM
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_task_return (px_task *task, const void *bytes, size_t size);

/** Allocate a result of `size` bytes, to be written in place before the task returns PX_OK.
 *  Ownership: *bytes is the task's until the task returns
 *  Errors:    as px_task_return ()
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_task_result (px_task *task, size_t size, void **bytes);

/** Fail with a message, and with the file and line of this call. Returns PX_EFAILED.
 *  Threads:   the task's own
 *  Since:     0.1 */
#define px_task_fail(task, ...) px_task_fail_at ((task), __FILE__, __LINE__, __VA_ARGS__)

/** Fail with a message, file and line. Use px_task_fail (), which calls this.
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_task_fail_at (px_task *task, const char *file, int line, const char *format, ...)
    PX_PRINTF (4, 5);

/** Fail because this host lacks something that others may have, such as a directory. Another host then runs the task,
 *  and this one gets no task of the program from the same peer for a second. px_job_bystanders () tells the message.
 *  Call it before the task has an effect. A task that runs where its branch was opened fails, as with px_task_fail ().
 *  Returns PX_EFAILED.
 *  Threads:   the task's own
 *  Since:     0.2 */
PX_API px_err px_task_cannot (px_task *task, const char *format, ...) PX_PRINTF (2, 3);

/** Show people that something has failed in a task that itself succeeds, such as a program that it has run.
 *  peer-top and the page count the task as failed and list `message`, unless that is NULL. Nothing else changes.
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API void px_task_show_failure (px_task *task, const char *message);

/** Return true if the result is no longer wanted. The task should then return soon, with any value.
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API int px_task_cancelled (const px_task *task);

/** Return the name of the peer that executes the task. For debugging: results must not depend on it.
 *  Ownership: the task's
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API const char *px_task_peer_name (const px_task *task);

/** Return the id of the peer that executes the task. For debugging: results must not depend on it.
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API uint64_t px_task_peer_id (const px_task *task);

/** Return how many tasks the peer that executes the task runs at once. Results must not depend on it.
 *  Threads:   the task's own
 *  Since:     0.3 */
PX_API uint32_t px_task_peer_slots (const px_task *task);

/** Return the path of a file that travels with the program (`--with`, `--px-with`, px_peer_options.with), on any host.
 *  All tasks see the file as it was when the peer opened that submits the job. Open it for reading only.
 *  Units:     `name` is the file's without its folders: "table.bin" for `--with data/table.bin`.
 *             NULL = no such file travels with the program
 *  Ownership: the path is the library's, valid until the task returns
 *  Threads:   the task's own
 *  Since:     0.2 */
PX_API const char *px_task_file (const px_task *task, const char *name);

#define PX_TUNABLE_MAX (1 << 30)

/** Return a number that can be tuned, e.g. how much work one subtask does: the value that the job or its profile has
 *  for `name`, else `standard`. `peer-tune --grain` varies such numbers, so results must not depend on them.
 *  Call it where a loop opens, not inside the loop. px_for () without a grain calls it for "POINT.grain".
 *  Units:     `standard` and the returned value are from 1 to PX_TUNABLE_MAX; any other `standard` is
 *             returned unchanged. `name` has 1 to PX_POINT_SIZE_MAX bytes and is no branch point's
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API uint64_t px_tunable (px_task *task, const char *name, uint64_t standard);

/** Announce the value of this task's best solution, and return the bound for its search: skip what is not lower.
 *
 *      if (length + least_rest >= px_best (task, "length", best)) return;
 *
 *  Lower is better; for the highest value use -px_best (task, "profit", -profit). All tasks of a job, on all peers,
 *  share the lowest value of each name. News may come late or never, so they save work and change no result.
 *  If another task has announced less than `value`, the bound is the next number above that: an equal solution is
 *  never skipped, so a task that is repeated finds its own again. Else the bound is `value`.
 *  Announce only solutions that this task's result includes; while it has none, the highest number of the type.
 *  Units:     `value` is a number of any type, the same for all uses of a name, and the bound is of that type.
 *             `name` has 1 to PX_BEST_NAME_SIZE_MAX bytes. A job can share PX_BESTS_MAX names; for any further
 *             name, the bound is `value`
 *  Threads:   the task's own
 *  Since:     0.2 */
#define px_best(task, name, value)                                                                 \
    __extension__({                                                                                \
        const __typeof__ ((value) + 0) px_own = (value);                                           \
        const double px_bound = px_best_at ? px_best_at ((task), (name), (double)px_own,           \
                                                         PX_PRECISION (__typeof__ ((value) + 0)))  \
                                           : (double)px_own;                                       \
        px_bound < (double)px_own ? (__typeof__ ((value) + 0))px_bound : px_own;                   \
    })

#define PX_BESTS_MAX 8
#define PX_BEST_NAME_SIZE_MAX 31

/* 0 = whole numbers, else the size of the type. */
#define PX_PRECISION(type) ((type)0.5 > 0 ? sizeof (type) : 0)

/** Do what px_best () does, for a double that stands for a number of this precision. Use px_best (), which calls this.
 *  It is weak because modules also run with the library of release 0.1.0, which does not have it.
 *  Units:     `precision` is PX_PRECISION (type)
 *  Threads:   the task's own
 *  Since:     0.2 */
PX_API double px_best_at (px_task *task, const char *name, double value, size_t precision)
    __attribute__ ((weak));

/** Sleep without holding a slot. For simulated work, in examples and tests.
 *  Units:     nanoseconds
 *  Errors:    PX_ECANCELLED
 *  Threads:   the task's own
 *  Since:     0.1 */
PX_API px_err px_task_sleep (px_task *task, uint64_t duration_ns);

/** Tell whether a memory fault is the overflow of a task's stack. A program whose own process runs tasks can ask this
 *  in its handler for SIGSEGV: `address` is the handler's si_addr. Threads that run tasks have an alternate signal
 *  stack, so install the handler with SA_ONSTACK.
 *  Units:     returns the size of the stack in bytes, px_peer_options.stack_size; 0 = no overflow.
 *             `name` (may be NULL) receives "module.task"
 *  Threads:   the one that the fault has stopped; async-signal-safe
 *  Since:     0.2 */
#define PX_TASK_NAME_SIZE 64
PX_API size_t px_stack_overflow (const void *address, char name[PX_TASK_NAME_SIZE]);

#ifdef __cplusplus
}
#endif
#endif
