/* Reloading and inspecting a long-running peer without restarting it. A daemon typically calls these functions when it
 * receives a signal. This example stops new tasks while the host is loaded, and then logs the peer's state:
 *
 *     static px_err limit_load (px_peer *peer, px_peer_options *options)
 *     {
 *         options->load_max = 4;
 *         PX_TRY (px_peer_reload (peer, options, NULL));
 *         px_peer_describe (peer);
 *         return PX_OK;
 *     } */
#ifndef PEEREXEC_SERVICE_H
#define PEEREXEC_SERVICE_H

#include <peerexec/peer.h>

#ifdef __cplusplus
extern "C" {
#endif

/** Change the options of an open peer without interrupting any job. Pass a complete set of options, as for
 *  px_peer_open (). Only the following settings take effect:
 *
 *  - `modules`, if the peer has an `executor`. Each file that has changed is loaded again. Running jobs continue with
 *    the build that they started with. Jobs that this peer submits itself still use the modules that it was opened
 *    with.
 *
 *  - The key file that the peer was opened with. The peer reads the file again, and uses its keys from then on. A peer
 *    that was opened without a key remains without one, and logs that.
 *
 *  - `join`, or the addresses in `cluster`. The peer joins new addresses. With `keep_joining`, it also stops joining
 *    those that are gone. If its first address is gone, it leaves its cluster, unless it shares jobs with that cluster:
 *    then it keeps all of its addresses, and logs a warning.
 *
 *  - `attributes`, `load_max`, `busy_file` and `log_level`.
 *
 *  - `job_memory`, `job_processes`, `task_files` and `task_ns`, for jobs that start after the call.
 *
 *  The call may take seconds, because it queries each new module for its tasks. `why` receives an error message for the
 *  user, and may be NULL.
 *  Ownership: The library copies the options.
 *  Errors:    PX_ESTATE in a child of fork (). Also the errors that px_peer_open () returns for these options. After an
 *             error, nothing has changed.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.2 */
PX_API px_err px_peer_reload (px_peer *peer, const px_peer_options *options, char why[PX_WHY_SIZE]);

/** Write the current state of the peer to its log, at the level PX_LOG_NOTICE. The report covers slots, jobs, running
 *  tasks and other peers. If work is stalled, it also gives the reason. The call waits for the peer's event loop.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.2 */
PX_API void px_peer_describe (px_peer *peer);

/** Return nonzero if this peer has heard that `peerd --remove-host` has removed it from its cluster. The other peers
 *  ignore it then, so a daemon should close it. The call does not block.
 *  Threads:   Call it from any thread.
 *  Since:     0.8 */
PX_API int px_peer_is_removed (const px_peer *peer);

#ifdef __cplusplus
}
#endif

#endif
