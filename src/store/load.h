/* The load of a peer: what it has, uses and waits for. Peers of a cluster that peer-up manages publish it in the
 * rendezvous directory (store/rendezvous.h), and peer-up submits Slurm allocations accordingly. */
#ifndef PXI_STORE_LOAD_H
#define PXI_STORE_LOAD_H

#include <stdbool.h>
#include <stdint.h>

enum {
    PXI_LOAD_SIZES_MAX = 8,
    PXI_LOAD_REFRESH_S = 4, /* after which a node writes its load even if nothing has changed */
};

typedef struct pxi_amount {
    uint64_t cpus, memory_mib, gpus;
} pxi_amount;

typedef struct pxi_queued_tasks {
    uint64_t n; /* 0 = unused, as are all that follow */
    pxi_amount each;
} pxi_queued_tasks;

/* All fields are 64-bit words. New ones go to the end. */
typedef struct pxi_load {
    uint64_t serial; /* changes with each write, so that readers need not compare clocks */
    pxi_amount capacity, used;
    uint64_t n_running;  /* tasks of the peer's own jobs on other peers */
    uint64_t n_finished; /* tasks that have run to their end on this peer */
    uint64_t is_reached; /* a submitter has connected to the peer */
    uint64_t has_left;
    pxi_queued_tasks queued[PXI_LOAD_SIZES_MAX];
} pxi_load;

/* Count `n` more queued tasks. If there are too many sizes, they are counted with the last one. */
void pxi_load_add (pxi_queued_tasks queued[PXI_LOAD_SIZES_MAX], pxi_amount each, uint64_t n);
/* Write an entry, and refresh its time. Return false if the entry does not exist afterwards. */
bool pxi_load_write (const char *path, const pxi_load *load, bool creates);
/* Return false, and leave `load` as it is, if the entry is missing, empty or being written. */
bool pxi_load_read (const char *path, pxi_load *load);

#endif
