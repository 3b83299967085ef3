/* A world from one number: sizes, speeds, trees, limits and faults are drawn, and of the faults a random
 * subset with random rates (swarm testing: Groce et al. 2012), so that some worlds are hit hard by one
 * kind and others by many. The same seed draws the same world. */
#ifndef PXI_SIM_SWARM_H
#define PXI_SIM_SWARM_H

#include "sim/world.h"

/* Kinds of worlds: each has the seeds from its own first one to that of the next kind. */
#define PXI_SWARM_FROM(kind) (UINT64_C (1000000000000) * (kind))
#define PXI_SWARM_DEVICES_FROM PXI_SWARM_FROM (1) /* ranges, on peers with devices */
/* among those: launches of kernels, most of which need a device */
#define PXI_SWARM_LAUNCHES_FROM (PXI_SWARM_DEVICES_FROM + PXI_SWARM_FROM (1) / 2)
#define PXI_SWARM_LARGE_FROM PXI_SWARM_FROM (2)    /* payloads slower than silence may last */
#define PXI_SWARM_HIDDEN_FROM PXI_SWARM_FROM (3)   /* a peer that takes no connections */
#define PXI_SWARM_PROGRAMS_FROM PXI_SWARM_FROM (4) /* programs that most peers lack */
#define PXI_SWARM_NEEDS_FROM PXI_SWARM_FROM (5)    /* needs of jobs, which some peers do not fit */
#define PXI_SWARM_REQUESTS_FROM PXI_SWARM_FROM (6) /* results that subtasks share */
#define PXI_SWARM_VERIFY_FROM PXI_SWARM_FROM (7)   /* results that are compared */
#define PXI_SWARM_HEIRS_FROM PXI_SWARM_FROM (8)    /* jobs that outlive the peers of their roots */
#define PXI_SWARM_JOURNALS_FROM PXI_SWARM_FROM (9) /* the same, with journals and a power cut */
#define PXI_SWARM_ONCE_FROM PXI_SWARM_FROM (10)    /* subtasks that start at most once */
#define PXI_SWARM_FILES_FROM PXI_SWARM_FROM (11)   /* large files that tasks want */
#define PXI_SWARM_DATA_FROM PXI_SWARM_FROM (12)    /* results that stay */
#define PXI_SWARM_USERS_FROM PXI_SWARM_FROM (13)   /* guests, and peers of another user */
#define PXI_SWARM_SHARES_FROM PXI_SWARM_FROM (14)  /* fair shares, preemption and desktops */
#define PXI_SWARM_SIZED_FROM PXI_SWARM_FROM (15)   /* subtasks with CPUs, memory and GPUs */
#define PXI_SWARM_RELAY_FROM PXI_SWARM_FROM (16)   /* peers that fetch from each other */
#define PXI_SWARM_SLOW_FROM PXI_SWARM_FROM (17)    /* peers with different detection times */
#define PXI_SWARM_MIX_FROM PXI_SWARM_FROM (18)     /* users who need different resources */
#define PXI_SWARM_TREES_FROM PXI_SWARM_FROM (19)   /* trees of forks, whose work is bounded */

enum { PXI_SWARM_PEERS_MAX = 12, PXI_SWARM_JOBS_MAX = 6, PXI_SWARM_FILES_MAX = 8 };

typedef struct pxi_swarm {
    pxi_world_config config; /* its arrays are the ones below */
    pxi_world_peer peers[PXI_SWARM_PEERS_MAX];
    pxi_world_job jobs[PXI_SWARM_JOBS_MAX];
    pxi_world_file files[PXI_SWARM_FILES_MAX];
    pxi_fault *faults;
    uint64_t work_ns; /* per slot */
} pxi_swarm;

void pxi_swarm_draw (pxi_swarm *swarm, uint64_t seed);
void pxi_swarm_fini (pxi_swarm *swarm);
/* Faults, then parts: how many things can be left out. */
uint32_t pxi_swarm_n_units (const pxi_swarm *swarm);
/* Leaves out those with keep[i] 0. To be called once, on what was drawn. */
void pxi_swarm_keep (pxi_swarm *swarm, const uint8_t *keep);
/* "3,7,loss" or "none" to keep[] and back. False: no such fault or part, *wrong_at in the text. */
bool pxi_swarm_keep_parse (const pxi_swarm *swarm, const char *text, uint8_t *keep,
                           const char **wrong_at);
void pxi_swarm_keep_print (const pxi_swarm *swarm, const uint8_t *keep, char *text,
                           size_t text_size);
/* One line about the world that was drawn. */
void pxi_swarm_print (const pxi_swarm *swarm, char *text, size_t text_size);

#endif
