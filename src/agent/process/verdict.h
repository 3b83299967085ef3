/* Why an executor has ended, where its exit code or signal does not say enough. px_exec notes it in the memory that
 * it shares with its peer, behind px_executor_page. What a program of another release does not write is 0, and what
 * task code has written there is no more than text for people. */
#ifndef PXI_AGENT_VERDICT_H
#define PXI_AGENT_VERDICT_H

#include <assert.h>
#include <stdint.h>

#include <peerexec/executor.h>

#include "agent/program.h"
#include "base/activity.h"
#include "base/best.h"

/* Behind PXI_SHARED_PAGE_SIZE bytes there is a pxi_activity, unless the peer or the executor is of an earlier
 * release. */
enum { PXI_VERDICT_OFFSET = 64, PXI_BESTS_OFFSET = 2048, PXI_SHARED_PAGE_SIZE = 4096 };

typedef enum pxi_limit {
    PXI_LIMIT_NONE,
    PXI_LIMIT_MEMORY,
    PXI_LIMIT_PROCESSES,
    PXI_LIMIT_TIME,
} pxi_limit;

enum { PXI_VICTIMS_MAX = 64 };

/* The programs that tasks have started, under --job-memory. If a module asks for it, the largest program is killed with
 * its descendants in place of the whole job. */
typedef struct pxi_victims {
    uint64_t limit_mib;         /* 0 = there is none */
    _Atomic uint32_t is_wanted; /* set by the module */
    _Atomic uint32_t n;         /* killed so far; `all` is a ring */
    struct {
        int32_t pid;
        uint32_t is_over; /* 1 = it was over the limit without the other programs */
    } all[PXI_VICTIMS_MAX];
} pxi_victims;

/* Return the table of this executor. px_exec has this function for modules; that of release 0.2.0 does not. */
pxi_victims *px_exec_victims (void) __attribute__ ((weak, visibility ("default")));

typedef struct pxi_verdict {
    uint32_t out_of_memory; /* 1 = the kernel has killed it because memory ran out */
    uint32_t newer_code;    /* 1 = the processor does not know an instruction of its code */
    uint32_t limit;         /* pxi_limit that the job has broken */
    pxi_victims victims;
    uint64_t fault; /* address that a task could not access; 0 = none */
} pxi_verdict;
static_assert (PXI_VERDICT_OFFSET + sizeof (pxi_verdict) <= PXI_BESTS_OFFSET, "fits the page");

/* Return the table of px_best () in the memory that an executor shares with its peer. */
static inline pxi_bests *pxi_verdict_bests (px_executor_page *page)
{
    static_assert (PXI_BESTS_OFFSET + sizeof (pxi_bests) <= PXI_SHARED_PAGE_SIZE, "fits the page");
    return (pxi_bests *)(void *)((char *)page + PXI_BESTS_OFFSET);
}

/* Return the table in which an executor tells of its work, and for how many threads it has room; NULL = there
 * is none. */
static inline pxi_activity *pxi_verdict_activity (px_executor_page *page, size_t page_size,
                                                  uint32_t *n_lanes)
{
    size_t first = PXI_SHARED_PAGE_SIZE + pxi_activity_size (0);
    *n_lanes = page && page_size > first ? (uint32_t)((page_size - first) / sizeof (pxi_lane)) : 0;
    return *n_lanes ? (pxi_activity *)(void *)((char *)page + PXI_SHARED_PAGE_SIZE) : NULL;
}

#endif
