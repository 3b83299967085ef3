/* Why an executor has ended, where its exit code or signal does not say enough. px_exec notes it in the memory that
 * it shares with its peer, behind px_executor_page. What task code has written there is no more than text for
 * people. The command modules of stored jobs use the px_exec_ functions, so those and their structs must not change. */
#ifndef PXI_AGENT_VERDICT_H
#define PXI_AGENT_VERDICT_H

#include <assert.h>
#include <stdint.h>

#include <peerexec/executor.h>

#include "agent/program.h"
#include "base/activity.h"
#include "base/best.h"
#include "exec/port.h"

/* Behind PXI_SHARED_PAGE_SIZE bytes there is a pxi_activity. */
enum {
    PXI_VERDICT_OFFSET = 64,
    PXI_HANDBACK_OFFSET = 1408,
    PXI_SUSPENSION_OFFSET = 1984,
    PXI_BESTS_OFFSET = 2048,
    PXI_BOARD_OFFSET = 2560,
    PXI_BACKTRACE_OFFSET = 3072,
    PXI_SHARED_PAGE_SIZE = 4096,
    PXI_BACKTRACE_SIZE = PXI_SHARED_PAGE_SIZE - PXI_BACKTRACE_OFFSET
};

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

/* Return the table of this executor. Only px_exec has these functions, so they are weak. */
pxi_victims *px_exec_victims (void) __attribute__ ((weak, visibility ("default")));

/* A host that shuts down sends SIGTERM to its processes in any order. A failure that may come from that signal waits so
 * long for the peer to get it, too. */
#define PXI_SHUTDOWN_GRACE_NS UINT64_C (2000000000)

/* The evidence that this host shuts down (agent/process/shutdown.h). */
typedef struct pxi_shutdown {
    _Atomic uint64_t
        signalled_ns; /* when the reaper last got SIGTERM, which its peer never sends; 0 = never */
    _Atomic uint32_t is_leaving;   /* set by the peer when it drains */
    _Atomic uint32_t has_children; /* set by the executor: tasks have waited for other processes */
} pxi_shutdown;

/* Return the evidence of this executor. */
const pxi_shutdown *px_exec_shutdown (void) __attribute__ ((weak, visibility ("default")));

/* Tasks that stand still (agent/process/suspension.c). */
typedef struct pxi_suspension {
    _Atomic uint64_t total_ns;   /* time in which any did: time limits do not count it */
    _Atomic uint32_t n_tasks;    /* that are to stand still now; set by the peer */
    _Atomic uint32_t is_handled; /* set by a module that suspends its tasks itself */
} pxi_suspension;

/* Return the suspensions of this executor. */
pxi_suspension *px_exec_suspension (void) __attribute__ ((weak, visibility ("default")));

typedef struct pxi_verdict {
    uint32_t out_of_memory; /* 1 = the kernel has killed it because memory ran out */
    uint32_t newer_code;    /* 1 = the processor does not know an instruction of its code */
    uint32_t limit;         /* pxi_limit that the job has broken */
    pxi_victims victims;
    uint64_t fault; /* address that a task could not access; 0 = none */
    pxi_shutdown shutdown;
    uint64_t item; /* of a loop, at which the crashed run was, from 1; 0 = none */
} pxi_verdict;
static_assert (PXI_VERDICT_OFFSET + sizeof (pxi_verdict) <= PXI_BESTS_OFFSET, "fits the page");

static inline pxi_shutdown *pxi_verdict_shutdown (px_executor_page *page)
{
    return page ? &((pxi_verdict *)(void *)((char *)page + PXI_VERDICT_OFFSET))->shutdown : NULL;
}

static inline pxi_suspension *pxi_verdict_suspension (px_executor_page *page)
{
    static_assert (PXI_SUSPENSION_OFFSET + sizeof (pxi_suspension) <= PXI_BESTS_OFFSET,
                   "fits the page");
    return page ? (pxi_suspension *)(void *)((char *)page + PXI_SUSPENSION_OFFSET) : NULL;
}

static inline pxi_handback *pxi_verdict_handback (px_executor_page *page)
{
    static_assert (PXI_HANDBACK_OFFSET + sizeof (pxi_handback) <= PXI_SUSPENSION_OFFSET,
                   "fits the page");
    return page ? (pxi_handback *)(void *)((char *)page + PXI_HANDBACK_OFFSET) : NULL;
}

/* Return the table of px_best () in the memory that an executor shares with its peer. */
static inline pxi_bests *pxi_verdict_bests (px_executor_page *page)
{
    static_assert (PXI_BESTS_OFFSET + sizeof (pxi_bests) <= PXI_BOARD_OFFSET, "fits the page");
    return (pxi_bests *)(void *)((char *)page + PXI_BESTS_OFFSET);
}

/* The same for the job's bulletin. */
static inline pxi_board *pxi_verdict_board (px_executor_page *page)
{
    static_assert (PXI_BOARD_OFFSET + sizeof (pxi_board) <= PXI_BACKTRACE_OFFSET, "fits the page");
    return (pxi_board *)(void *)((char *)page + PXI_BOARD_OFFSET);
}

/* Return the backtrace of a crash. Each of its lines begins with a newline. */
static inline char *pxi_verdict_backtrace (px_executor_page *page)
{
    return (char *)page + PXI_BACKTRACE_OFFSET;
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
