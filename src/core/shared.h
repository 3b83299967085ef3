/* Inputs that all subtasks of a branch share. */
#ifndef PXI_CORE_SHARED_H
#define PXI_CORE_SHARED_H

#include "core/state.h"

/* A shared input that is here or on its way. */
typedef struct pxi_shared {
    pxi_shared_name name;
    uint64_t blob;    /* 0 = not here */
    bool came;        /* fetched from another peer, so it is kept for a while after its last use */
    uint32_t n_users; /* subtasks and runs that name it */
    pxi_list waiting; /* runs that wait for it, in order of arrival */
    uint64_t asked;   /* peer that has been asked for it; 0 = no question in flight */
    uint32_t n_asked; /* questions so far, with the one in flight */
    uint64_t until_ns;
    pxi_timer timer;
    pxi_list in_core, in_kept;
} pxi_shared;

/* Register the shared input of a subtask that was handed over. Takes its blob. NULL = out of memory. */
pxi_shared *pxi_shared_own (pxi_core *core, const pxi_attempt *spec);
/* Register the shared input of a run, which waits if the input is not here. False = out of memory. */
bool pxi_shared_need (pxi_core *core, pxi_run *run);
void pxi_shared_leave (pxi_core *core, pxi_shared *shared);
bool pxi_shared_fits (const pxi_core *core,
                      const pxi_probe_message *message); /* of all attempts in it */
void pxi_shared_fetch (pxi_core *core, pxi_peer *worker, const pxi_shared_message *fetch);
void pxi_shared_came (pxi_core *core, pxi_peer *from, const pxi_message *message);
void pxi_shared_forget_peer (pxi_core *core, const pxi_peer *peer);

#endif
