/* Why work does not move, or a job is not faster: a code with arguments, and its words. Callers decide by the code. */
#ifndef PXI_CORE_WHY_H
#define PXI_CORE_WHY_H

#include "core/idle.h"

typedef enum pxi_holdup_code {
    PXI_HOLDUP_UNKNOWN,        /* this peer has nothing of the job */
    PXI_HOLDUP_NONE,           /* no work waits at this peer */
    PXI_HOLDUP_IDLE,           /* n slots are idle for `cause`, and n_more for `more_cause` */
    PXI_HOLDUP_WAITING,        /* n subtasks wait for `cause` */
    PXI_HOLDUP_QUEUED,         /* the same for the units that a job reports */
    PXI_HOLDUP_SIZED,          /* a subtask waits for the resources `size` */
    PXI_HOLDUP_AWAY,           /* n subtasks are in progress; the oldest is at `peer` for age_ms */
    PXI_HOLDUP_RUNNING,        /* none waits; n run on this peer, and n_more on others */
    PXI_HOLDUP_START_TIME,     /* the root waits for its start time, */
    PXI_HOLDUP_EARLIER_JOBS,   /* or for its turn, */
    PXI_HOLDUP_ROOT_SUSPENDED, /* or is suspended for `cause` */
    PXI_HOLDUP_SUSPENDED,      /* n tasks are suspended for `cause`, */
    PXI_HOLDUP_NO_SLOT,        /* or lack a slot for `cause`, */
    PXI_HOLDUP_STARTING,       /* or are starting, */
    PXI_HOLDUP_BROADCAST,      /* or wait for broadcast data, */
    PXI_HOLDUP_ON_DEVICES,     /* or are chunks on devices, */
    PXI_HOLDUP_SLEEPING,       /* or sleep */
    PXI_HOLDUP_CODES
} pxi_holdup_code;

typedef struct pxi_holdup {
    pxi_holdup_code code;
    uint64_t n, n_more;
    uint32_t cause, more_cause; /* as for pxi_idle_explain () */
    pxi_resources size;
    const char *peer; /* valid until the next step; NULL = none */
    uint64_t age_ms;
} pxi_holdup;

/* Return why the work that waits at this peer does not move. */
pxi_holdup pxi_core_holdup (const pxi_core *core, uint64_t now_ns);
/* Return why a job is not faster, as far as this peer can tell. */
pxi_holdup pxi_core_job_holdup (const pxi_core *core, uint64_t now_ns, pxi_job_id job,
                                const pxi_idle_hints *hints);
/* Write the sentence for people; "" for PXI_HOLDUP_UNKNOWN. */
void pxi_holdup_print (const pxi_holdup *of, char *text, size_t size);

/* Return true if the job has tasks that could start if they had slots. */
static inline bool pxi_holdup_needs_slots (const pxi_holdup *of)
{
    return of->code >= PXI_HOLDUP_IDLE && of->code <= PXI_HOLDUP_SIZED;
}

#endif
