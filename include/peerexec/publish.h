/* Low-level data references, for runtimes that manage lifetimes and lineage themselves, such as the Python executor.
 * Programs use data.h instead, where the library frees and recomputes results.
 *
 *     px_task_publish (task, fd, &data);                         any task of the cluster can now read the file
 *     px_branch_add_data (branch, use, NULL, 0, &data, 1);       prefers the host that has it
 *     px_task_unpublish (task, &data);                           in a later task of the same job and host
 *
 * The functions are weak: with the library of a release before 0.4.0, their addresses are NULL. */
#ifndef PEEREXEC_PUBLISH_H
#define PEEREXEC_PUBLISH_H

#include <peerexec/data.h>
#include <peerexec/file.h>

#ifdef __cplusplus
extern "C" {
#endif

/** Serve the contents of an open file from this host, without copying them and without occupying a slot. They are
 *  available until px_task_unpublish (), or until this host releases the job. They are never recomputed: readers then
 *  get PX_ESTALE. The file must not be empty, and must not change while it is published.
 *  Ownership: `fd` stays the caller's
 *  Errors:    PX_EINVAL; PX_ENOMEM; PX_ECANCELLED; PX_EFULL the peer serves 32,768 files; PX_ESYSTEM the file cannot be
 *             mapped; PX_ESTATE the peer is older than 0.4.0
 *  Threads:   the task's own
 *  Since:     0.4 */
PX_API px_err px_task_publish (px_task *task, int fd, px_data *data) __attribute__ ((weak));

/** Stop serving a file that this job has published on this host. Any other reference is ignored.
 *  Threads:   the task's own
 *  Since:     0.4 */
PX_API void px_task_unpublish (px_task *task, const px_data *data) __attribute__ ((weak));

/** Do what px_task_deliver () does, but name the file by a random number in place of its SHA-256 digest. That is much
 *  faster. The file must not change meanwhile, since nothing would detect it. The peer to which the job was submitted
 *  must be of release 0.4.0 or later.
 *  Errors:    as px_task_deliver ()
 *  Threads:   the task's own
 *  Since:     0.4 */
PX_API px_err px_task_deliver_unhashed (px_task *task, const char *path, px_file *file)
    __attribute__ ((weak));

/** Return an empty reference for subtasks that depend on the state of their process. A subtask that is given it by
 *  px_branch_add_data () waits for a slot of the peer with this id, unless that peer is lost, paused or unable to run
 *  it. With the id 0, any peer may run it. In both cases it is not executed speculatively while its worker responds.
 *  Threads:   any
 *  Since:     0.4 */
PX_API px_data px_data_anchor (uint64_t peer_id) __attribute__ ((weak));

#ifdef __cplusplus
}
#endif
#endif
