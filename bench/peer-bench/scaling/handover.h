/* How the program learns which cluster the options of peer-bench name. Without such options, it finds its own. */
#ifndef BENCH_PEER_BENCH_SCALING_HANDOVER_H
#define BENCH_PEER_BENCH_SCALING_HANDOVER_H

#include "cli/cluster.h"
#include "cli/forward.h"
#include "cli/scratch.h"

typedef struct handover {
    command_line line; /* the command to run */
    scratch directory; /* of a cluster file for --join */
    int lock;
} handover;

/* Set the environment, and make the command line. False: the reason was printed. End it in both cases. */
bool handover_begin (handover *made, const struct asked *cluster, char *const *words);
void handover_end (handover *of);

#endif
