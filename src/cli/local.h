/* A few peerd on loopback for one run of a tool: started, waited for, ended; nothing is left of them. */
#ifndef PXI_CLI_LOCAL_H
#define PXI_CLI_LOCAL_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include <peerexec/peer.h>

enum { LOCAL_MAX = 64, LOCAL_ADDRESS_SIZE = 80 };

struct local_peer {
    char name[16], ready[PATH_MAX + 16], address[LOCAL_ADDRESS_SIZE];
    pid_t pid; /* 0 = not started */
    /* what the tool did to it; NULL = nothing. One with a fault is killed at the end */
    const char *fault;
};

struct local_cluster {
    char directory[PATH_MAX]; /* for ready files; gone when all are ready */
    bool had_children;        /* this process, before: they are not waited for */
    uint32_t n;
    struct local_peer peers[LOCAL_MAX];
};

struct local_plan {
    uint32_t n;
    const char *const *modules;                /* NULL-ended */
    uint32_t slots;                            /* of each; 0 = 1 */
    bool in_process;                           /* tasks run in the peers' own processes */
    uint64_t input_mib, result_mib, stack_kib; /* limits of each; 0 = the default */
    const uint64_t *results_mib; /* of shared results in the memory of each; NULL = the default */
    const char *keep_results;    /* directory for them; NULL = none */
    uint64_t keep_results_mib, data_mib; /* 0 = the default */
    const char *key;                     /* file; NULL = none */
    const char *transport;               /* NULL = the default */
    bool tcp_only;                       /* TCP, though they are on one host */
    bool warns;                          /* they print warnings, too */
    const char *devices;                 /* of each: "all", or a list; NULL = none */
    const char *directory;               /* where to make one; NULL = $TMPDIR, or /tmp */
    bool second_host;                    /* on that of hosts.h */
};

/* Start `n` peerd (from beside the running program), named w1, w2, ...; returns when all can be reached.
 * All but the first join it, at the same time. Children of children that die come to this process
 * (subreaper). False: said on standard error; local_end () cleans up. */
bool local_start (struct local_cluster *cluster, const struct local_plan *plan);
/* End them, and wait for them. Harmless where nothing was started. What else this process has started since
 * local_start () must have ended: whatever is its child now is waited for. */
void local_end (struct local_cluster *cluster);
/* Children of this process can be waited for, also where whoever started it ignores SIGCHLD, which is inherited.
 * local_start () calls this. */
void local_own_children (void);
/* Wait until this peer hears of no further one for 0.2 s: a peer that joins hears of the others one after the other. */
void local_settle (px_peer *peer);

#endif
