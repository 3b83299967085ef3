/* The jobs that run tasks on single hosts (tasks/probe.h, commands/protocol/survey.h). No call waits beyond `end_ns`,
 * or after Ctrl-C. A host that fails a call gets a `problem`, and no further orders. */
#ifndef BENCH_PEER_BENCH_CLUSTER_PROBER_H
#define BENCH_PEER_BENCH_CLUSTER_PROBER_H

#include <peerexec/job.h>

#include "peer-bench/cluster/host.h"
#include "peer-bench/interrupt.h"
#include "peer-bench/tasks/probe.h"

typedef struct prober {
    px_peer *peer;
    host_list *hosts;
    uint64_t end_ns;
    uint64_t patience_ns;    /* for one reply */
    px_job *jobs[HOSTS_MAX]; /* by row; NULL = none */
} prober;

/* Start a job for each host without a problem. Wait until each has run a task, so that it has the module. */
void prober_open (prober *of, uint64_t deadline_ns);
/* This may ship a large module, and leave it on its way. So it comes after the measurements. */
void prober_find_file_modes (prober *of);
/* End the jobs, and close the peer, which may be NULL. */
void prober_close (prober *of);
/* Return true if the host takes orders, and there is time left. */
bool prober_may_ask (const prober *of, const host *asked);
void prober_send (prober *of, const host *to, const probe_order *order);
/* Wait for the reply to the last order. */
bool prober_receive (prober *of, host *from, uint64_t deadline_ns, probe_reply *reply);

#endif
