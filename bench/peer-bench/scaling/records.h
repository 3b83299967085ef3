/* The records that the peers of one run have written (agent/monitor/samples.h). */
#ifndef BENCH_PEER_BENCH_SCALING_RECORDS_H
#define BENCH_PEER_BENCH_SCALING_RECORDS_H

#include <stdbool.h>
#include <sys/types.h>

#include <peerexec/job.h>

#include "peer-bench/scaling/limits.h"

/* A peer of the cluster that the program has known. */
typedef struct member {
    px_bystander
        unused; /* its name, and the last reason why a job has not used it; cause 0 = none */
    uint32_t slots;
    bool is_local, has_worked;
    char address[64]; /* at which it has answered peer-bench itself; "" = it has not */
} member;

typedef struct records {
    timeline timeline;
    member *members;
    pid_t *processes; /* that have opened a peer */
    size_t n_members, n_processes;
    uint32_t own_slots;   /* that the program itself has on this host */
    uint64_t bytes;       /* that it has sent and received */
    bool has_worked_here; /* a peer of the program itself has run tasks of its jobs */
    bool is_at_number;    /* a branch number has left slots idle */
    bool has_tasks;       /* it has submitted a job, or made a call of peer-cc */
} records;

/* Read the file's text of a run between two times of px_now_ns (). Lines that make no sense are skipped. */
records records_read (const char *text, size_t size, uint64_t began_ns, uint64_t ended_ns);
/* NULL = the program has not known this peer. */
member *records_find (const records *in, const char *name);
void records_fini (records *of);

#endif
