/* A row of `peer-bench cluster`. */
#ifndef BENCH_PEER_BENCH_CLUSTER_HOST_H
#define BENCH_PEER_BENCH_CLUSTER_HOST_H

#include <stdbool.h>
#include <stdint.h>

#include <peerexec/peer.h>

enum { HOSTS_MAX = 1024 };
#define HOST_TIME_IS_UP "the time limit was reached; raise --time-limit"

typedef enum metric {
    METRIC_SPEED,      /* steps of grain_compute () per second, in one slot */
    METRIC_ROUND_TRIP, /* seconds for an empty task */
    METRIC_SEND,       /* bytes per second to the host */
    METRIC_RECEIVE,    /* and from it */
    METRICS
} metric;

typedef struct host {
    char name[PX_NAME_SIZE_MAX + 1], address[64], version[32]; /* "" = not known */
    uint32_t slots, slots_used;
    uint32_t bytes_max;     /* largest input and result that it accepts */
    bool is_local;          /* the peer is on this host, so no network is between */
    bool is_own;            /* it is the tool's own peer, so there is no link to measure */
    const char *refusal;    /* why its record says that it may refuse tasks; NULL = it does not */
    struct json_t *devices; /* array of names; NULL = not known */
    uint64_t kernel;        /* equal for hosts that share a kernel, and so CPUs */
    double quota;       /* part of one CPU that its control group allows; 0 = at least one CPU */
    double usual_quota; /* median of the measured hosts, at most 1 */
    double values[METRICS]; /* best result so far; 0 = not measured */
    double usual[METRICS];  /* median of the comparable hosts; 0 = there is none */
    uint32_t n_results[METRICS];
    bool is_suspect[METRICS];    /* the value is far from the median, */
    bool is_outlier[METRICS];    /* and enough results confirm it */
    const char *file_mode;       /* NULL = not known */
    char file_note[PX_WHY_SIZE]; /* why it has no virtual root, or runs no commands */
    char problem[PX_WHY_SIZE];   /* why it was not measured, or only in part; "" = none */
} host;

typedef struct host_list {
    host all[HOSTS_MAX];
    uint32_t n;
} host_list;

#define EACH_HOST(at, in) for (host *at = (in)->all; at < (in)->all + (in)->n; at++)

#endif
