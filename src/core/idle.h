/* Why slots of the cluster are idle while tasks of a job wait. All views take their reasons from here. */
#ifndef PXI_CORE_IDLE_H
#define PXI_CORE_IDLE_H

#include <peerexec/idle.h>

#include "core/core.h"

enum { PXI_IDLE_CAUSES = PX_IDLE_SUBMITTER + 1 };

/* The facts about a job that only the driver knows. */
typedef struct pxi_idle_hints {
    px_idle_cause held; /* why tasks wait outside the core */
    bool is_exhausted;  /* all of the job's subtasks have started */
    bool is_saturated;  /* the driver's event loop hardly rests */
} pxi_idle_hints;

typedef struct pxi_idle {
    uint32_t slots[PXI_IDLE_CAUSES];
    uint32_t n_stalled;   /* those of them that a task holds, which only waits */
    uint32_t n_slots;     /* all slots that the job could use, including the busy ones */
    uint32_t n_saturated; /* 1 if the submitter is saturated, even without an idle slot */
    uint32_t n_unseen; /* of PX_IDLE_BUSY, those that may run subtasks of the job's remote tasks */
} pxi_idle;

/* Tasks of this peer that hold slots of another one, but only wait. */
typedef struct pxi_stall {
    px_idle_cause cause;
    uint32_t n;
    uint64_t for_ns;
} pxi_stall;

pxi_idle pxi_core_idle (const pxi_core *core, uint64_t now_ns, pxi_job_id job,
                        const pxi_idle_hints *hints);
/* Note a stall that begins when `size_bytes` are sent to the peer. */
void pxi_core_note_stall (pxi_core *core, uint64_t now_ns, uint64_t peer, const pxi_stall *stall,
                          uint64_t size_bytes);
/* Return the cause with the most slots; PX_IDLE_NONE = no slot is idle. */
px_idle_cause pxi_idle_largest (const pxi_idle *of);
/* Write why a job is not faster, as far as this peer can tell; "" = it has nothing here. */
void pxi_core_why_job (const pxi_core *core, uint64_t now_ns, pxi_job_id job,
                       const pxi_idle_hints *hints, char *text, uint32_t text_size);

/* Return the words that follow "because". */
static inline const char *pxi_idle_explain (px_idle_cause cause)
{
    static const char *const words[PXI_IDLE_CAUSES] = {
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
    };
    return words[cause];
}

#endif
