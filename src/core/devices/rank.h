/* Ranks: which devices of a peer suit a data-parallel task, learned from its chunks by task, device and size. Measured
 * times include the copies, so a task that copies more than it computes shows itself. */
#ifndef PXI_CORE_DEVICES_RANK_H
#define PXI_CORE_DEVICES_RANK_H

#include "core/devices/timings.h"
#include "core/event.h"

enum {
    PXI_RANKS_MAX = 256, /* pairs of task and device that a peer remembers */
    PXI_RANK_SIZES = 48, /* doublings of the number of items */
    /* a device that is slower than the best by more disturbs more than it helps: it uses the memory and the bus
     * that the others wait for */
    PXI_RANK_LEAST = 4,
    /* the same of the slots: they need no copies, and 5 % is worth having */
    PXI_RANK_LEAST_SLOTS = 20,
    PXI_RANK_RETRY = 6, /* times what a trial may lose: as much work of the others pays for it */
    PXI_RANK_RETRY_DOUBLINGS = 8, /* of that, one for every few trials that found the same again */
};

typedef struct pxi_rank_entry {
    uint64_t task, device; /* task 0 = free */
    uint64_t used;
    pxi_speed speed;
    uint64_t item_costs
        [PXI_RANK_SIZES]; /* of chunks of this size, their fixed part included; 0 = none yet */
    uint64_t credit_ns;   /* time of chunks that others did, less what its own have used up of it */
    uint32_t n_worse;     /* chunks since it was last chosen, without small ones of its beginning */
    uint32_t n_offers;    /* of the device since its last chunk */
    bool
        is_doubted; /* its last chunk was its first, or far slower than expected: the next one decides */
    pxi_timings timings; /* of a device with waves, in place of item_costs */
} pxi_rank_entry;

typedef struct pxi_rank {
    uint64_t uses;
    uint32_t n_slots;
    uint32_t units[1 + PXI_DEVICES_MAX]; /* by device, as in pxi_device_look */
    pxi_rank_entry entries[PXI_RANKS_MAX];
} pxi_rank;

void pxi_rank_init (pxi_rank *rank, uint32_t n_slots);
/* The device has compiled the task's kernel, so the time of the next chunk is a measure. */
void pxi_rank_ready (pxi_rank *rank, uint64_t task, uint64_t device);
/* Learn from a chunk of n items on this device (0 = a slot, in C). task is a digest, not 0. alone_ns: the time that the
 * chunk would have taken at best if nothing else of this peer had been on its processor; took_ns if nothing was. */
void pxi_rank_learn (pxi_rank *rank, uint64_t task, uint64_t device, uint64_t n, uint64_t alone_ns,
                     uint64_t took_ns);
/* Return the expected time; UINT64_MAX = unknown. */
uint64_t pxi_rank_ns (const pxi_rank *rank, uint64_t task, uint64_t device, uint64_t n);
/* Return the measured speed, with which a plan begins; NULL = the task was never on this device. item_cost 0 = its
 * kernel is compiled, and nothing was measured yet. */
const pxi_speed *pxi_rank_speed (const pxi_rank *rank, uint64_t task, uint64_t device);

/* Return the speed with which a device is offered for n items. Its item_cost is 0, so that the device gets a trial,
 * while the size of its waves is a guess, or if many offers have brought it no chunk. */
pxi_speed pxi_rank_offer (pxi_rank *rank, uint64_t task, uint64_t device, uint64_t n);

typedef struct pxi_rank_choice {
    uint64_t device;
    uint32_t count;     /* of slots that do it; 1 for a device */
    uint32_t processor; /* those of one number are the same hardware: one of them at a time */
    pxi_rank_use use;   /* the answer */
} pxi_rank_choice;

/* Choose takers for a range of n items. At least one is used. Ties go to the first. */
void pxi_rank_choose (pxi_rank *rank, uint64_t task, uint64_t n, pxi_rank_choice *choices,
                      uint32_t n_choices);

#endif
