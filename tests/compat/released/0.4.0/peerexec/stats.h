#ifndef PEEREXEC_STATS_H
#define PEEREXEC_STATS_H
#include <stddef.h>
#include <stdint.h>
#define PX_STATS(X)                                                                                \
    X (peers_known, "peers in the view")                                                           \
    X (peers_unresponsive, "peers in the view that have been silent past the limit")               \
    X (slots, "tasks this peer runs at once")                                                      \
    X (slots_used, "slots in use now")                                                             \
    X (leases, "slots promised to a master now")                                                   \
    X (attempts_here, "attempts for other peers in hand now")                                      \
    X (attempts_away, "attempts of ours at other peers now")                                       \
    X (subtasks_run, "subtasks and roots executed here")                                           \
    X (subtasks_sent, "attempts sent to other peers")                                              \
    X (results_received, "first results received from other peers")                                \
    X (results_late, "results dropped because another came first")                                 \
    X (probes_sent, "probes sent")                                                                 \
    X (probes_free, "probes answered free")                                                        \
    X (probes_busy, "probes answered busy")                                                        \
    X (probes_cannot, "probes answered cannot")                                                    \
    X (probes_lost, "probes not answered in time")                                                 \
    X (probes_received, "probes received")                                                         \
    X (volunteered, "offers made to peers that had not asked")                                     \
    X (reservations_made, "busy answers that left a reservation here")                             \
    X (attempts_lost, "attempts given up because their peer was silent or said so")                \
    X (attempts_crashed, "attempts that crashed their process")                                    \
    X (attempts_redone, "attempts started again: lost, crashed, or late")                          \
    X (attempts_speculative, "attempts started beside a straggler")                                \
    X (attempts_abandoned, "attempts for a silent or cancelling master, given up here")            \
    X (work_ns, "time spent by attempts whose result was used")                                    \
    X (extra_ns, "time spent by attempts whose result was not used")                               \
    X (messages_sent, "messages sent")                                                             \
    X (messages_received, "messages received")                                                     \
    X (messages_refused, "messages refused: malformed, oversized, of another version")             \
    X (messages_stale, "messages dropped: of or for another incarnation")                          \
    X (bytes_sent, "bytes sent")                                                                   \
    X (bytes_received, "bytes received")                                                           \
    X (jobs, "jobs known here now")                                                                \
    X (waiting, "subtasks that wait here for a slot or a peer")                                    \
    X (messages_work, "messages sent about work: all but the membership's")                        \
    X (shared_sent, "shared inputs sent")                                                          \
    X (shared_received, "shared inputs fetched")                                                   \
    X (verified, "subtasks repeated to compare results")                                           \
    X (verify_ns, "time spent by these repeats")                                                   \
    X (data_bytes, "bytes of results that stay here now, in memory or on disk")                    \
    X (data_sent_bytes, "bytes of such results sent to other peers")                               \
    X (data_redone, "such results that were lost, and computed again")                             \
    X (tasks_suspended, "times that a task was suspended for another user or for the host's "      \
                        "owner")
typedef struct px_stats {
    size_t size;
#define PX_STATS_FIELD(name, text) uint64_t name;
    PX_STATS (PX_STATS_FIELD)
#undef PX_STATS_FIELD
} px_stats;
#endif
