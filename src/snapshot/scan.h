/* The child process that holds a snapshot. It compares and sends the pages that workers ask for. */
#ifndef PXI_SNAPSHOT_SCAN_H
#define PXI_SNAPSHOT_SCAN_H

#include <sys/types.h>

#include "snapshot/page_pack.h"
#include "snapshot/plan.h"
#include "snapshot/trial.h"
#include "snapshot/withhold.h"

/* The states of the pages, and the sent ones. */
enum { PXI_PAGES_ANSWER_MAX = PXI_QUESTION_PAGES + PXI_ANSWER_PAGES * PXI_PACKED_PAGE_MAX };

/* A question with its pages follows it. */
typedef struct pxi_scan_request {
    uint8_t *answer; /* shared memory for the answer about pages; NULL = it follows the reply */
    pxi_trial trial; /* of PXI_ASK_TRIAL */
} pxi_scan_request;

typedef struct pxi_scan {
    int socket; /* receives a pxi_scan_request; sends a pxi_scan_reply */
    pid_t parent;
    const pxi_snapshot_plan *plan;
    const pxi_withheld *withheld;
    pxi_held *held; /* in shared memory; only one child at a time is asked */
    uint64_t live[PXI_SNAPSHOTS_MAX];
} pxi_scan;

typedef struct pxi_scan_reply {
    uint64_t size;   /* of the answer, in bytes */
    uint64_t cpu_ns; /* that the answer has cost */
    uint32_t is_void, has_read_files;
} pxi_scan_reply;

/* Answer questions until the parent is gone. Other threads may have held any lock, so this uses none. */
_Noreturn void pxi_scan_serve (const pxi_scan *scan);

#endif
