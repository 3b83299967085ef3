/* Runs units of a loop in a child process that can have no effect, only to see whether they end. */
#ifndef PXI_SNAPSHOT_TRIAL_H
#define PXI_SNAPSHOT_TRIAL_H

#include <sys/types.h>

#include "snapshot/loop.h"

typedef enum pxi_trial_state {
    PXI_TRIAL_FAILED, /* it could not start, or was killed */
    PXI_TRIAL_RUNS,
    PXI_TRIAL_ENDED, /* also by a crash, as when an item writes to shared memory */
    PXI_TRIAL_TIMED_OUT,
} pxi_trial_state;

typedef struct pxi_trial {
    uint64_t begin, end; /* units */
    uint64_t limit_ns;
} pxi_trial;

/* Return the child; 0 = there is none. This takes no lock. */
pid_t pxi_trial_start (const pxi_loop *loop, pxi_trial trial);
/* Return the state of a child, which is reaped unless that is PXI_TRIAL_RUNS. */
pxi_trial_state pxi_trial_poll (pid_t child, bool waits);

#endif
