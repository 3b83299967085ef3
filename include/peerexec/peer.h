/* Peers, the processes that form a cluster. An application opens a peer in order to submit jobs (see job.h). All peers
 * are equal, so the application's peer also runs tasks for others. If there are no other peers, all tasks run in the
 * application. px_main () opens a peer for you; use this header to embed one in your own main ():
 *
 *     px_peer *peer;
 *     px_peer_options options = PX_PEER_OPTIONS_INIT;
 *     options.module = &px_module_v1;
 *     options.cluster = "";    // join the user's default cluster, if there is one
 *     PX_TRY (px_peer_open (&options, &peer, NULL));
 *     // submit jobs, and wait for them
 *     px_peer_close (&peer, 0); */
#ifndef PEEREXEC_PEER_H
#define PEEREXEC_PEER_H

#include <peerexec/peer_options.h>
#include <peerexec/stats.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct px_peer px_peer;

#define PX_FOREVER UINT64_MAX
#define PX_NAME_SIZE_MAX 31 /* longest name of a peer, module or task, in bytes without NUL */
#define PX_USER_SIZE 33     /* size of a buffer for a user name, in bytes including the NUL */

/** Open a peer, which starts listening and joins a cluster. The call returns when the peer is listening and, if there
 *  are addresses to join, one of them has answered. `why` receives an error message for the user, and may be NULL.
 *
 *  If `devices` is a list, the call first searches for those devices, which takes seconds with some drivers. With
 *  "all", the search runs in the background, and the log gives the reason if it finds no device.
 *  Ownership: The library copies the options. The caller must close *peer with px_peer_close ().
 *  Errors:    PX_ENOPEER if no address answered. PX_EVERSION if the peers there use another protocol version.
 *             PX_ETOOBIG if the files to ship with the module exceed 1 GiB. PX_ECONFIG if the key file is invalid.
 *             Also PX_EINVAL, PX_EADDRESS, PX_EINUSE, PX_ESELF, PX_EDUPLICATE, PX_ENOMODULE, PX_EABI, PX_ESYSTEM and
 *             PX_ENOMEM.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
#define PX_WHY_SIZE 512
PX_API px_err px_peer_open (const px_peer_options *options, px_peer **peer, char why[PX_WHY_SIZE]);

/** Create the key file for a new cluster, readable only by its owner. Copy the file to every host, and set
 *  px_peer_options.key to its path. Peers without the key cannot join, and TCP traffic between peers is encrypted. The
 *  file is a ZeroMQ CURVE certificate with the public and the secret key, in the format of CZMQ's zcert. `why` receives
 *  an error message for the user, and may be NULL.
 *  Errors:    PX_ESYSTEM if the file exists or cannot be written, or if libzmq lacks CURVE. Also PX_EINVAL.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API px_err px_key_make (const char *path, char why[PX_WHY_SIZE]);

/** Create the cluster file for a new cluster, readable only by its owner. The file contains a key and the address of
 *  the first peer. Copy it to the same path on every host, and select it with px_peer_options.cluster.
 *
 *  `cluster` is a name or path as in px_peer_options, or NULL for the default, ~/.config/peerexec/cluster.conf.
 *  `listen` is the address at which this host's peer will listen, or NULL for a free port on all interfaces. `path`
 *  receives the path of the file. `why` receives an error message for the user, and may be NULL.
 *  Errors:    PX_ESYSTEM if the file exists or cannot be written, or libzmq lacks CURVE. Also PX_EINVAL, PX_EADDRESS.
 *  Threads:   Call it from any thread.
 *  Since:     0.2 */
#define PX_PATH_SIZE 4096
PX_API px_err px_cluster_make (const char *cluster, const char *listen, char path[PX_PATH_SIZE],
                               char why[PX_WHY_SIZE]);

/** Leave the cluster and close the peer. The peer cancels its own running jobs. It hands back the subtasks of other
 *  peers that have not started, and lets the running ones continue until the deadline. A task in this process cannot be
 *  killed, so the call waits for a task that does not check px_task_cancelled ().
 *
 *  A child of fork () cannot use its parent's peer. In the child, this call only closes the inherited listening
 *  sockets, and all other calls for the peer or its jobs fail with PX_ESTATE.
 *  Units:     `deadline_ns` is a time of px_now_ns (). With 0, the peer closes at once.
 *  Ownership: The call frees *peer and sets it to NULL. It does nothing if *peer is already NULL.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.1 */
PX_API void px_peer_close (px_peer **peer, uint64_t deadline_ns);

/** Return the address at which other peers can join this peer, such as "tcp://127.0.0.1:40123". The function returns ""
 *  if the peer does not listen.
 *  Ownership: The peer owns the string.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API const char *px_peer_address (const px_peer *peer);

/** Return the name of this peer.
 *  Ownership: The peer owns the string.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API const char *px_peer_name (const px_peer *peer);

/** Look up a task, and write its full name, "module.task", to `name`. You may omit "module." from `task` if only one of
 *  the peer's modules has a task of that name. `why` receives an error message for the user, and may be NULL.
 *  Errors:    PX_ENOTASK if no module or several modules have the task. PX_EINVAL if `task` begins or ends with the
 *             dot. Also PX_ENOMODULE.
 *  Threads:   Call it from any thread.
 *  Since:     0.2 */
PX_API px_err px_peer_task_name (const px_peer *peer, const char *task,
                                 char name[PX_TASK_NAME_SIZE], char why[PX_WHY_SIZE]);

/** Wait until this peer knows at least `n_peers` other peers.
 *  Units:     `deadline_ns` is a time of px_now_ns ().
 *  Errors:    PX_ETIMEOUT if the deadline passes first.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API px_err px_peer_wait (px_peer *peer, uint32_t n_peers, uint64_t deadline_ns);

/** Connect an open peer to the peer at `address`.
 *  Errors:    PX_EADDRESS if the address is not valid.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API px_err px_peer_join (px_peer *peer, const char *address);

/** Read the peer's counters (see stats.h). Set stats->size before the call.
 *  Errors:    PX_EINVAL if an argument is not valid.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API px_err px_peer_stats (px_peer *peer, px_stats *stats);

/* The use of this peer's slots by one user or one job. */
typedef struct px_usage {
    size_t size;        /* size of this struct in bytes */
    const char *user;   /* name of the user; "" = the job names none */
    const char *job;    /* job id as in px_job_info; NULL = these are the user's totals */
    uint32_t running;   /* number of tasks that are running now */
    uint32_t suspended; /* number of tasks that are suspended now */
    uint64_t slot_ns;   /* a user's slot time since this peer was opened, in nanoseconds */
} px_usage;

/** The type of the callback of px_peer_usage (). `usage` is valid only during the call. */
typedef void px_usage_fn (void *context, const px_usage *usage);

/** Report who uses this peer's slots. The function calls `told` for each user who has had slot time on this peer,
 *  starting with the heaviest user. It then calls `told` for each job that is on this peer now.
 *  Errors:    PX_ESTATE if the peer is closed. Also PX_EINVAL and PX_ENOMEM.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.4 */
PX_API px_err px_peer_usage (px_peer *peer, px_usage_fn *told, void *context);

/* The information that this peer has about another peer. */
typedef struct px_peer_other {
    uint64_t id, incarnation; /* the incarnation changes each time the peer restarts */
    char name[PX_NAME_SIZE_MAX + 1];
    uint32_t slots;
    int unresponsive; /* 1 = the peer has stopped responding, or is leaving */
    int same_host;    /* 1 = the peer's address belongs to this host */
    uint64_t rtt_ns;  /* smoothed round-trip time in nanoseconds; 0 = not measured yet */
    int devices;      /* 1 = the peer has OpenCL devices in addition to its slots */
    /* Speed of the peer's slots in percent of this peer's, measured on tasks that both have run. 0 = unknown, or the
     * run times vary too much. */
    uint32_t speed_percent;
    int foreign_guest; /* 1 = the peer is a guest that runs no jobs of this peer. Since 0.4 */
    /* Nanoseconds until the peer is declared dead if it stops responding: the longer one of its detection time and
     * this peer's. Since 0.6 */
    uint64_t detect_ns;
} px_peer_other;

/** List the known peers in structs of `other_size` bytes. Programs use px_peer_others (), which calls this function.
 *  Units:     `other_size` is the caller's sizeof (px_peer_other). The return value is as for px_peer_others ().
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.2 */
PX_API size_t px_peer_others_sized (px_peer *peer, void *others, size_t other_size, size_t n_max);

/** List the other peers that this peer knows now. In a cluster of up to 1,024 peers, it knows all of them.
 *  Units:     Returns the number of peers, or 0 if memory runs out. At most `n_max` of them are stored.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.1 */
PX_INLINE size_t px_peer_others (px_peer *peer, px_peer_other *others, size_t n_max)
{
    return px_peer_others_sized (peer, others, sizeof (px_peer_other), n_max);
}

/** Return the current time of the monotonic clock that all deadlines refer to.
 *  Units:     The time is in nanoseconds.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API uint64_t px_now_ns (void);

/** Return the deadline that lies `duration_ns` nanoseconds from now. For PX_FOREVER, it returns PX_FOREVER.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API uint64_t px_deadline_ns (uint64_t duration_ns);

#ifdef __cplusplus
}
#endif
#endif
