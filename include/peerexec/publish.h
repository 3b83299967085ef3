/* Low-level data references for language runtimes, such as the Python executor. They are for runtimes that manage the
 * lifetime and lineage of results themselves. Ordinary programs use data.h, where the library frees and recomputes
 * results automatically.
 *
 *     px_task_publish (task, fd, &data);                      // any task in the cluster can now read the file
 *     px_branch_add_data (branch, use, NULL, 0, &data, 1);    // runs on the publishing host if possible
 *     px_task_unpublish (task, &data);                        // in a later task of the same job and host
 */
#ifndef PEEREXEC_PUBLISH_H
#define PEEREXEC_PUBLISH_H

#include <peerexec/data.h>
#include <peerexec/file.h>

#ifdef __cplusplus
extern "C" {
#endif

/** Make the contents of an open file readable throughout the cluster, and store their data reference in *data. This
 *  host serves the file without copying it and without using a slot. The file must not be empty, and must not change
 *  while it is published.
 *
 *  The contents are available until px_task_unpublish (), or until this host releases the job. After that, readers get
 *  PX_ESTALE, because published data is never recomputed.
 *  Ownership: The caller still owns `fd`.
 *  Errors:    PX_EFULL if the peer already serves 32,768 files.
 *             PX_ESYSTEM if the file cannot be mapped into memory.
 *             Also PX_EINVAL, PX_ENOMEM and PX_ECANCELLED.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_task_publish (px_task *task, int fd, px_data *data);

/** Stop serving a file that this job has published on this host. The function ignores any other data reference.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API void px_task_unpublish (px_task *task, const px_data *data);

/** Deliver a file as px_task_deliver () does, but without computing its SHA-256 digest. A random number identifies the
 *  file instead, which is much faster. The file must not change during the call, because nothing would detect the
 *  change.
 *  Errors:    The same as for px_task_deliver ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_task_deliver_unhashed (px_task *task, const char *path, px_file *file);

/** Return an empty data reference that pins a subtask to the peer with the id `peer_id`. Use it for subtasks that
 *  depend on the state of their process, and pass it to px_branch_add_data (). The subtask waits for a slot of that
 *  peer, unless the peer is lost, paused or unable to run it. If `peer_id` is 0, any peer may run the subtask. In both
 *  cases, the subtask is not executed speculatively as long as its worker responds.
 *  Threads:   Call it from any thread.
 *  Since:     0.4 */
PX_API px_data px_data_anchor (uint64_t peer_id);

/** Open a file in this host's cache for reading and writing, and store its descriptor in *fd. A file that does not
 *  exist is created empty, and counts as `size_bytes` against the limit of the cache. All jobs of the peer's user share
 *  the file, and the cache may remove it at any time. So check what you read, and store nothing that is secret.
 *  Ownership: The caller closes *fd.
 *  Errors:    PX_ESYSTEM if the cache is not writable. Also PX_EINVAL.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.7 */
PX_API px_err px_task_cache_file (px_task *task, const char *name, uint64_t size_bytes, int *fd);

#ifdef __cplusplus
}
#endif
#endif
