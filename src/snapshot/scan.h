/* The child process that holds a snapshot. It finds the pages that have changed, and sends them to its parent. */
#ifndef PXI_SNAPSHOT_SCAN_H
#define PXI_SNAPSHOT_SCAN_H

#include <sys/types.h>

#include "snapshot/format.h"
#include "snapshot/plan.h"
#include "snapshot/withhold.h"

typedef struct pxi_scan {
    int socket; /* receives a pxi_snapshot_question; sends the answer's size in 8 bytes, and the answer */
    int versions; /* a file that is empty at first, and that each child leaves to the next */
    uint64_t number;
    pid_t parent;
    const pxi_snapshot_plan *plan;
    const pxi_withheld *withheld;
} pxi_scan;

/* Answer questions until the parent is gone. Other threads may have held any lock, so this uses none. */
_Noreturn void pxi_scan_serve (const pxi_scan *scan);

#endif
