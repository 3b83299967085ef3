/* A short message from one task to all tasks of its job, on all peers. Use it to change settings of running tasks, or
 * to ask them to stop early and still return a result. A job has one bulletin, and each new one replaces the last:
 *
 *     px_task_post (root, &(int){1}, sizeof (int));
 *
 *     int stops = 0;
 *     while (!stops && step ())
 *         px_task_bulletin (task, &stops, sizeof stops);
 *
 * A bulletin reaches the peers that work for the job within milliseconds, and is repeated if it is lost. A task may
 * miss one that is replaced soon, so each bulletin should contain the whole state. */
#ifndef PEEREXEC_BULLETIN_H
#define PEEREXEC_BULLETIN_H

#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_BULLETIN_SIZE_MAX 64

/** Replace the job's bulletin, and wake the tasks that wait in px_task_poll () or px_task_park (). Only one task of a
 *  job should post, usually the root. A root that restarts on a standby may see its earlier run's bulletin arrive
 *  later, and should then post again.
 *  Ownership: The library copies the bytes.
 *  Errors:    PX_EINVAL if the bulletin is empty. PX_ETOOBIG if it exceeds PX_BULLETIN_SIZE_MAX.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API px_err px_task_post (px_task *task, const void *bytes, size_t size);

/** Copy up to `size` bytes of the latest bulletin that has reached this peer. Other jobs never reuse the result of a
 *  task that has called this function.
 *  Units:     Returns the size of the whole bulletin, or 0 if there is none yet.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API size_t px_task_bulletin (px_task *task, void *bytes, size_t size);

#ifdef __cplusplus
}
#endif
#endif
