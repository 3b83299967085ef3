/* Which host runs which chunks of a loop. Each host has a contiguous range, so that it needs the same pages in each
 * call. A host that has finished its range helps with the longest rest, unless the call will probably end
 * before it could fetch the pages of that rest. A host that finishes more than its range gets a larger one. No I/O. */
#ifndef PXI_SNAPSHOT_HOMES_H
#define PXI_SNAPSHOT_HOMES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <peerexec/peer.h>

enum { PXI_HOMES_MAX = 128 };       /* further hosts only help */
#define PXI_HOME_LOCAL UINT64_C (0) /* in place of a peer's id */

typedef struct pxi_home {
    uint64_t peer;
    uint32_t slots;
    double weight; /* its part of the loop */
    double target; /* what that part should be, by the times of calls with refusals; 0 = unknown */
    size_t end;    /* of its range, which follows that of the previous host */
    size_t low, high; /* the chunks of that range that may be waiting */
    size_t n_done;
    uint64_t first_ns, done_ns; /* from the start of the call to the first and the last of these */
} pxi_home;

/* All 0 = the loop has not been a branch yet. The local host comes first. */
typedef struct pxi_homes {
    size_t n;
    uint64_t call_ns; /* of the last call, until its last result; 0 = unknown */
    /* Recent waits of a worker: for the pages of another range, and for its first pages in a call. */
    double move_ns, start_ns;
    double work_ns;   /* of the last call, if all its chunks had been as long as the longest */
    bool has_refused; /* a worker in this call */
    pxi_home all[PXI_HOMES_MAX];
} pxi_homes;

/* Replace the hosts by the local one and by `others`. Those that remain keep their order and their weights. */
void pxi_homes_update (pxi_homes *homes, uint32_t local_slots, const px_peer_other *others,
                       size_t n_others);
/* Begin a call, in which the local host gets at least the first `n_kept` chunks, or else none. */
void pxi_homes_divide (pxi_homes *homes, size_t n_chunks, size_t n_kept, bool has_local);
/* Return whether workers should keep to their own ranges at this time of the call. */
bool pxi_homes_is_late (const pxi_homes *homes, uint64_t elapsed_ns);
/* Choose one of the chunks that are waiting. False: there is none, or `refuses` and the worker's range has none. */
bool pxi_homes_pick (pxi_homes *homes, uint64_t peer, const bool *is_waiting, bool refuses,
                     size_t *index);
/* Note how long a worker has waited for the pages of a chunk. */
void pxi_homes_note_wait (pxi_homes *homes, uint64_t peer, size_t index, uint64_t wait_ns);
/* Note that a chunk is waiting again. */
void pxi_homes_give_back (pxi_homes *homes, size_t index);
/* Note that a host has finished a chunk, this long after the start of the call. */
void pxi_homes_count (pxi_homes *homes, uint64_t peer, uint64_t elapsed_ns);
size_t pxi_homes_n_done (pxi_homes *homes, uint64_t peer);
/* Return whether a worker has finished more than half as many chunks as its range has. */
bool pxi_homes_has_kept_up (pxi_homes *homes, uint64_t peer);
/* End a call, and adapt the ranges if they were clearly wrong. The times are the mean and the most of its chunks. */
void pxi_homes_learn (pxi_homes *homes, double chunk_ns, double longest_ns);

#endif
