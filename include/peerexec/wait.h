/* Blocking calls that return when their task is cancelled. A task that waits for a socket, a child process or another
 * thread uses them instead of checking px_task_cancelled () at intervals:
 *
 *     struct pollfd input = {.fd = socket, .events = POLLIN};
 *     while (!input.revents)
 *         PX_TRY (px_task_poll (task, &input, 1, PX_FOREVER));
 *
 * Both waits also return PX_OK after px_task_wake (), when a px_best () value or the bulletin of the job changes, and
 * spuriously. So call them in a loop that checks its condition before each call. An event between the check and the
 * call is not lost: the call then returns at once. */
#ifndef PEEREXEC_WAIT_H
#define PEEREXEC_WAIT_H

#include <peerexec/peer.h>
#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

struct pollfd;

/** Wait until one of `n` file descriptors is ready, and set their `revents` as poll () does. The task keeps its slot
 *  and its thread. `n` may be 0.
 *  Units:     `timeout_ns` is a duration in nanoseconds, or PX_FOREVER.
 *  Errors:    PX_ECANCELLED if px_task_cancelled () is true. PX_ETIMEOUT if the time has passed.
 *             PX_EINVAL if `task` or `fds` is missing. PX_ENOMEM. PX_ESYSTEM if poll () fails, which sets errno.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_task_poll (px_task *task, struct pollfd *fds, size_t n, uint64_t timeout_ns);

/** Wait for px_task_wake (), and let other tasks use the slot in the meantime. The task may continue on another thread.
 *  Units:     `timeout_ns` is a duration in nanoseconds, or PX_FOREVER.
 *  Errors:    PX_ECANCELLED if px_task_cancelled () is true. PX_ETIMEOUT if the time has passed.
 *             PX_EINVAL if `task` is NULL.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_task_park (px_task *task, uint64_t timeout_ns);

/** Make the current or next px_task_poll () or px_task_park () of a task return. NULL is ignored.
 *  Threads:   Call it from any thread of the task's process, but not from a signal handler. The task must not return
 *             before this call does, so keep the pointer under a mutex.
 *  Since:     0.5 */
PX_API void px_task_wake (px_task *task);

/** If this host has accepted subtasks of the job that are waiting for a slot, let one of them run first. Otherwise,
 *  return at once, and keep the slot. The task may continue on another thread.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.7 */
PX_API void px_task_yield (px_task *task);

#ifdef __cplusplus
}
#endif
#endif
