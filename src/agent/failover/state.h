/* The data of this folder. Each list belongs to one file. */
#ifndef PXI_AGENT_FAILOVER_STATE_H
#define PXI_AGENT_FAILOVER_STATE_H

#include "agent/failover/failover.h"
#include "agent/state.h"

/* The last word of the peer that runs a job's root. It outlasts the job here, which leaves between two subtasks. */
typedef struct pxi_followed {
    pxi_job_id job;
    uint64_t asked_ns, submitted_ns; /* the latter, and the name: 0, "" = no answer yet */
    uint64_t n_done, n_known;
    char name[PXI_FULL_NAME_SIZE];
} pxi_followed;

enum { PXI_FOLLOWED_MAX = 32 };

/* Return NULL if that peer was not asked. */
const pxi_followed *pxi_follow_find (const pxi_agent *agent, pxi_job_id job);

/* An outcome that this peer no longer has. */
typedef struct pxi_dropped_outcome {
    uint64_t key; /* of its name */
    pxi_outcome_fate fate;
} pxi_dropped_outcome;

enum { PXI_FATES_MAX = PXI_OUTCOMES_MAX };

struct pxi_lasting {
    pxi_followed followed[PXI_FOLLOWED_MAX]; /* follow.c */
    pxi_list observers;                      /* outcomes.c: roots that wait for their outcomes */
    uint32_t n_observers;
    pxi_list records; /* roster.c */
    uint32_t n_records;
    pxi_agent_alarm follow; /* outcomes.c: ask how far jobs at other peers are */
    pxi_agent_alarm queue;  /* starts.c: look at the roots that wait for their turn */
    uint64_t n_dropped;     /* retention.c: outcomes so far, */
    pxi_dropped_outcome dropped[PXI_FATES_MAX]; /* and a ring of the latest */
};

#endif
