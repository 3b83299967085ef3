#ifndef PEEREXEC_STATS_H
#define PEEREXEC_STATS_H
#include <stddef.h>
#include <stdint.h>
#define PX_STATS(X)                                                                                \
    X (peers_known, "other peers that this peer knows")                                            \
    X (peers_unresponsive, "known peers that are not responding")                                  \
    X (slots, "number of tasks that this peer can run at once")                                    \
    X (slots_used, "slots in use now")                                                             \
    X (leases, "slots now reserved for subtasks that other peers may send")                        \
    X (attempts_here, "subtasks of other peers that are now queued or running on this peer")       \
    X (attempts_away, "subtasks of this peer that are now on other peers, including duplicates")   \
    X (subtasks_run, "subtasks and root tasks that this peer has run")                             \
    X (subtasks_sent,                                                                              \
       "subtasks sent to other peers to run there; a subtask that is sent again counts again")     \
    X (results_received, "results received from other peers, excluding duplicates")                \
    X (results_late, "results dropped because another run of the same subtask finished first")     \
    X (probes_sent, "probes (requests for free slots) sent to other peers")                        \
    X (probes_free,                                                                                \
       "probes (requests for free slots) to which the other peer answered that it is free")        \
    X (probes_busy,                                                                                \
       "probes (requests for free slots) to which the other peer answered that it is busy")        \
    X (probes_cannot, "probes (requests for free slots) to which the other peer answered that it " \
                      "cannot run the task")                                                       \
    X (probes_lost, "probes (requests for free slots) not answered in time")                       \
    X (probes_received, "probes received")                                                         \
    X (volunteered, "offers of free slots made to peers that had not asked for any")               \
    X (reservations_made,                                                                          \
       "times that another peer asked this busy peer for a slot, and was put on a waiting list")   \
    X (attempts_lost, "subtask runs lost because their worker stopped responding or gave them up") \
    X (attempts_crashed, "subtask runs that crashed their process")                                \
    X (attempts_redone, "times that a subtask was run again because an earlier run was lost, "     \
                        "crashed or was too slow")                                                 \
    X (attempts_speculative, "speculative duplicates started for slow subtasks")                   \
    X (attempts_abandoned,                                                                         \
       "subtask runs abandoned because their sender stopped responding or cancelled them")         \
    X (work_ns, "time spent on subtask runs whose result was used")                                \
    X (extra_ns, "time spent on subtask runs whose result was not used")                           \
    X (messages_sent, "messages sent")                                                             \
    X (messages_received, "messages received")                                                     \
    X (messages_refused,                                                                           \
       "messages refused because they were malformed, too large or of another protocol version")   \
    X (messages_stale,                                                                             \
       "messages dropped because their sender or receiver has restarted or been replaced")         \
    X (bytes_sent, "bytes sent")                                                                   \
    X (bytes_received, "bytes received")                                                           \
    X (jobs, "jobs that this peer is now tracking")                                                \
    X (waiting, "subtasks that wait on this peer for a slot or a worker")                          \
    X (messages_work,                                                                              \
       "messages sent, except those that only track which peers are in the cluster")               \
    X (shared_sent,                                                                                \
       "copies of broadcast data (input shared by all subtasks of a loop) sent to other peers")    \
    X (shared_received, "copies of broadcast data (input shared by all subtasks of a loop) "       \
                        "fetched from other peers")                                                \
    X (verified, "subtasks run a second time to verify their results")                             \
    X (verify_ns, "time spent on running subtasks a second time to verify their results")          \
    X (data_bytes, "bytes of resident results (those kept on their worker) now in this peer's "    \
                   "memory or on its disk")                                                        \
    X (data_sent_bytes,                                                                            \
       "bytes of resident results (those kept on their worker) sent to other peers")               \
    X (data_redone, "resident results (those kept on their worker) that were lost and recomputed") \
    X (tasks_suspended,                                                                            \
       "times that a task was suspended to make room for another user or for the host's owner")    \
    X (relayed_bytes, "bytes of files and data that this peer has relayed for other peers")
typedef struct px_stats {
    size_t size;
#define PX_STATS_FIELD(name, text) uint64_t name;
    PX_STATS (PX_STATS_FIELD)
#undef PX_STATS_FIELD
} px_stats;
#endif
