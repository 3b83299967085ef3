/* Peers that do not help with a job, and why. */
#ifndef PXI_CORE_BYSTANDER_H
#define PXI_CORE_BYSTANDER_H

#include "core/state.h"

/* Answers of other peers about a job that was submitted here (core/bystander.c). */
typedef struct pxi_job_bystanders {
    uint64_t waited_ns, since_ns; /* for so long subtasks have waited here, up to since_ns */
    uint32_t n_wanted;            /* peers that are to have the program, whatever waits */
    bool lacks_heirs;             /* the same: no peer that has it can be an heir */
    /* A peer that has helped is still reported if it cannot run later subtasks, and nobody waits for it. The job of a
     * program's loops is like that: a later loop may need more memory, or other instructions. */
    bool refusals_last;
    bool wants_devices; /* peers whose devices it cannot use are reported, whatever has waited */
    uint32_t n;
    struct {
        uint64_t peer;
        uint32_t cause;
        bool refuses; /* by its latest answer, although it may have helped before */
        /* The last cause other than load, until the peer has helped: a later offer of slots does not refute it. */
        uint8_t obstacle;
    } of[PXI_BYSTANDERS_MAX];
} pxi_job_bystanders;

/* Call this before place.surplus, place.dry or data->n_queued of the job changes. */
void pxi_bystander_waits (const pxi_core *core, pxi_job *job);
/* Note what a peer said to a question. */
void pxi_bystander_answered (pxi_core *core, const pxi_peer *from, const pxi_probe *probe,
                             const pxi_message *message);
/* Return the px_bystander_cause that the peer's answers have shown and nothing has refuted; 0 = none. */
uint32_t pxi_bystander_told (const pxi_job *job, const pxi_peer *peer);
/* A result of the peer was used. */
void pxi_bystander_helped (const pxi_core *core, pxi_job *job, const pxi_peer *peer);
/* No waiting subtask fits the peer's resources, or the peer is too old to reserve them. */
void pxi_bystander_too_small (pxi_job *job, const pxi_peer *peer);
/* The peer cannot run subtasks of the job; err says why. */
void pxi_bystander_cannot (pxi_job *job, const pxi_peer *peer, uint32_t err);

#endif
