/* One run of the user's program, or of --prepare. */
#ifndef BENCH_PEER_BENCH_SCALING_PROCESS_H
#define BENCH_PEER_BENCH_SCALING_PROCESS_H

#include "common/rerun.h"
#include "peer-bench/interrupt.h"
#include "peer-bench/scaling/hosts.h"

/* The settings of all runs. */
typedef struct launcher {
    const char *const *words; /* the program and its arguments, NULL last */
    const char *prepare;      /* shell command before each run; NULL = none */
    double timeout_s;         /* of a run; 0 = none */
    bool shows_output;
    rerun program; /* private */
} launcher;

typedef struct measured_run {
    double s; /* from the start to the exit */
    records records;
} measured_run;

/* False: the program was not found, which has been printed. */
bool launcher_open (launcher *of);
void launcher_close (launcher *of);
/* Run the program on the chosen hosts, or on all if `hosts` is NULL. Every run gets the same standard input. False: the
 * run has failed and that has been printed, or Ctrl-C was pressed. */
bool launcher_run (launcher *of, const host_choice *hosts, measured_run *run);

#endif
