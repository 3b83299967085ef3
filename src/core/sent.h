/* Sending results to their masters. */
#ifndef PXI_CORE_SENT_H
#define PXI_CORE_SENT_H

#include "core/state.h"

/* A result that was sent, and is kept for a while in case it was lost. Of a large one only the fact is kept, so that
 * its master hears that it is on its way: without a blob it is computed again. */
typedef struct pxi_sent_result {
    pxi_list in_core;
    uint64_t peer, peer_incarnation;
    pxi_returned returned;
    uint64_t sent_ns, until_ns;
    bool bare;       /* its bytes are not kept */
    bool was_missed; /* its master was silent when it last lapsed */
} pxi_sent_result;

enum {
    PXI_SENT_MAX = 4096,       /* results kept for sending again */
    PXI_SENT_SIZE_MAX = 65536, /* bytes of such a result: a larger one is computed again if lost */
};

/* Send results that are not kept. Without memory they are lost, and the master will ask. */
void pxi_sent_send (pxi_core *core, const pxi_peer *master, const pxi_returned *results,
                    uint32_t n_results, uint32_t n_slots);
/* Send a result whose blob stays the caller's, and keep only the fact. */
void pxi_sent_once (pxi_core *core, const pxi_peer *master, const pxi_returned *returned);
/* Gather results that follow each other quickly in one message. The driver says when no further one is at hand. Takes
 * the blob. */
void pxi_sent_gather (pxi_core *core, pxi_peer *master, const pxi_returned *returned);
void pxi_sent_flush (pxi_core *core);
bool pxi_sent_has (pxi_core *core, const pxi_peer *master, pxi_key key);
/* The master lists an attempt that ended here. Return true if its result is on its way, perhaps again. */
bool pxi_sent_again (pxi_core *core, pxi_peer *master, pxi_key key);

#endif
