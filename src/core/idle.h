/* Why slots of the cluster are idle while tasks of a job wait. All views take their reasons from here. */
#ifndef PXI_CORE_IDLE_H
#define PXI_CORE_IDLE_H

#include <peerexec/idle.h>

#include "core/core.h"

enum { PXI_IDLE_CAUSES = PX_IDLE_SUBMITTER + 1 };

/* Further causes, for which tasks wait at a peer although no slot need be idle. They continue px_idle_cause. */
enum {
    PXI_IDLE_NO_PEER = PXI_IDLE_CAUSES,
    PXI_IDLE_NO_ANSWER,
    PXI_IDLE_DATA_ELSEWHERE,
    PXI_IDLE_OWNER,
    PXI_IDLE_OTHER_USER,
    PXI_IDLE_OTHER_JOBS,
    PXI_IDLE_OTHER_PROGRAMS,
    PXI_IDLE_DRAINING,
    PXI_IDLE_ALL_CAUSES
};

/* Tasks of this peer that hold slots of another one, but only wait. */
typedef struct pxi_stall {
    px_idle_cause cause;
    uint32_t n;
    uint64_t for_ns;
} pxi_stall;

/* The facts about a job that only the driver knows. */
typedef struct pxi_idle_hints {
    px_idle_cause held; /* why tasks wait outside the core */
    bool is_exhausted;  /* all of the job's subtasks have started */
    bool is_saturated;  /* the driver's event loop hardly rests */
    pxi_stall deferred; /* tasks that wait for answers which the application defers */
    uint32_t n_cpus;    /* of this host; 0 = not known */
} pxi_idle_hints;

typedef struct pxi_idle {
    uint32_t slots[PXI_IDLE_CAUSES];
    uint32_t n_stalled;   /* those of them that a task holds, which only waits */
    uint32_t n_slots;     /* all slots that the job could use, including the busy ones */
    uint32_t n_saturated; /* 1 if the submitter is saturated, even without an idle slot */
    uint32_t n_unseen; /* of PX_IDLE_BUSY, those that may run subtasks of the job's remote tasks */
    uint32_t n_unstarted; /* of n_stalled, those whose task has not begun its work */
    /* The slots of PX_IDLE_REQUESTED or PX_IDLE_LEARNED that tasks with several CPUs have reserved. */
    uint32_t n_reserved;
    uint32_t n_capped; /* CPUs of this host for which the submitter has opened no slots */
} pxi_idle;

pxi_idle pxi_core_idle (const pxi_core *core, uint64_t now_ns, pxi_job_id job,
                        const pxi_idle_hints *hints);
/* Write the ids of at most `max` peers with slots of the cause PX_IDLE_BUSY, and return their number. */
uint32_t pxi_core_busy_peers (const pxi_core *core, uint64_t now_ns, pxi_job_id job,
                              const pxi_idle_hints *hints, uint64_t *peers, uint32_t max);
/* Note a stall that begins when `size_bytes` are sent to the peer. */
void pxi_core_note_stall (pxi_core *core, uint64_t now_ns, uint64_t peer, const pxi_stall *stall,
                          uint64_t size_bytes);
/* Return the cause with the most slots; PX_IDLE_NONE = no slot is idle. */
px_idle_cause pxi_idle_largest (const pxi_idle *of);

/* Return the words that follow "because", for a px_idle_cause or a further cause. */
static inline const char *pxi_idle_explain (uint32_t cause)
{
    static const char *const words[PXI_IDLE_ALL_CAUSES] = {
        [PX_IDLE_NONE] = "all slots that the job can use are busy",
        [PX_IDLE_TRANSFER] = "tasks and their data are on their way",
        [PX_IDLE_SHORT] = "the tasks are too short, or their data too large, to be worth sending",
        [PX_IDLE_UNUSABLE] = "hosts cannot run the job, or do not respond",
        [PX_IDLE_BUSY] = "hosts are busy with other work, or paused by their owners",
        [PX_IDLE_NUMBER] = "the branch number limits the subtasks that run remotely at once",
        [PX_IDLE_REQUESTED] = "the tasks request more CPUs, memory or GPUs than are left",
        [PX_IDLE_LEARNED] =
            "the learned needs of the tasks exceed the CPUs or memory that are left",
        [PX_IDLE_OPTION] = "an option such as -j, --delay, --load or --memfree limits the starts",
        [PX_IDLE_FETCHING] = "hosts are still fetching the program, its software or memory pages",
        [PX_IDLE_SUBMITTER] = "the submitter is saturated, and cannot hand out tasks fast enough",
        [PXI_IDLE_NO_PEER] = "no other peer is known",
        [PXI_IDLE_NO_ANSWER] = "no known peer answers",
        [PXI_IDLE_DATA_ELSEWHERE] = "the peers that hold their input data are busy, and "
                                    "transferring the data would take longer than waiting",
        [PXI_IDLE_OWNER] = "this host is paused by its owner",
        [PXI_IDLE_OTHER_USER] = "it is another user's turn",
        [PXI_IDLE_OTHER_JOBS] = "other jobs are using this peer's slots",
        [PXI_IDLE_OTHER_PROGRAMS] = "other programs on this host are using its CPUs",
        [PXI_IDLE_DRAINING] = "this host is freeing slots for a larger task",
    };
    return words[cause];
}

#endif
