/* Comparisons for a job of this peer: this file hands them to the application, and writes them as text. */
#ifndef PXI_AGENT_COMPARE_H
#define PXI_AGENT_COMPARE_H

#include <peerexec/verify.h>

#include "agent/types.h"
#include "core/action.h"

enum { PXI_DIFFERENCES_MAX = 64 };

typedef struct pxi_compared {
    double wanted;    /* px_job_options.verify */
    bool has_kernels; /* the program has a PX_KERNEL () */
    pxi_verified counts;
    px_difference *differences; /* room for PXI_DIFFERENCES_MAX; NULL = none */
    size_t n;
} pxi_compared;

px_job_verified pxi_compared_read (const pxi_compared *compared);
/* Write lines without a last newline. Return their length as snprintf () does; 0 = nothing to say. */
size_t pxi_compared_print (const pxi_compared *compared, char *text, size_t size);

/* Compare the bytes of two results, and tell the core what came of it. */
void pxi_compare_results (pxi_agent *agent, const pxi_action *action);
/* The job has ended: tell the log what was compared, if this was asked for. */
void pxi_compare_summary (pxi_agent *agent, pxi_root *root);
/* Keep what has been compared for a job of this peer. */
void pxi_compare_keep (pxi_agent *agent, const pxi_action *action);

#endif
