/* The CPUs, memory and GPUs that a subtask needs, and that a peer has or uses. */
#ifndef PXI_CORE_RESOURCES_H
#define PXI_CORE_RESOURCES_H

#include <stdbool.h>
#include <stdint.h>

enum {
    PXI_GPUS_MAX = 64,    /* of one peer: a bit for each */
    PXI_DEMANDS_MAX = 16, /* in one message; further sizes follow when these have started */
};

/* The values are on the wire. */
enum {
    /* a task that holds resources may be waiting for this one. Set by the core, also without `cpus` */
    PXI_RESOURCES_NESTED = 1,
};

typedef struct pxi_resources {
    uint32_t memory_mib;
    uint16_t cpus; /* 0 = an ordinary subtask, which takes one slot and states nothing */
    uint8_t gpus;
    uint8_t pinned_gpu; /* the one GPU that it needs, from 1; 0 = any */
    uint8_t flags;
    /* Not 0: CPUs and memory are only an estimate, which shrinks to fit any host, and lapses when the subtask has run
     * for so many seconds.  */
    uint16_t lapse_s;
} pxi_resources;

/* Subtasks of one size that wait at a master. */
typedef struct pxi_demand {
    pxi_resources each;
    uint16_t count;
    bool may_drain;  /* the receiver is one of the few peers that should make room for them */
    bool is_overdue; /* many younger subtasks of their job have overtaken them */
} pxi_demand;

/* The resources that the tasks of one or more peers hold on their host. */
typedef struct pxi_host_use {
    uint64_t gpus, busy_gpus; /* a bit for each. Busy: its holder is not waiting for subtasks */
    uint32_t memory_mib, busy_memory_mib;
    uint32_t cpus;
    pxi_resources drain;   /* to be kept free for tasks that wait */
    uint64_t drain_ticket; /* the lower one is served first; 0 = no drain */
} pxi_host_use;

#endif
