/* The text of runs whose result another master may adopt (core/orphans/orphans.h). The first master may have lost that
 * text, and the run is not repeated. So a copy stays with the spare handle of the result, and precedes it. */
#ifndef PXI_AGENT_PROCESS_SPARE_TEXT_H
#define PXI_AGENT_PROCESS_SPARE_TEXT_H

#include "agent/jobs.h"
#include "agent/process/outputs.h"

typedef struct pxi_spare_text {
    pxi_outputs outputs;
    pxi_job_id job;
    bool prints_once;
    uint64_t blob;
    pxi_list in_agent;
} pxi_spare_text;

/* Keep a copy of a piece, if the run has a family. */
void pxi_spare_text_add (pxi_agent *agent, pxi_agent_run *run, const pxi_output *piece);
/* A run has ended. Set event->spare, unless its result or its text cannot serve another master. */
void pxi_spare_text_finish (pxi_agent *agent, pxi_agent_run *run, const pxi_outcome *outcome,
                            pxi_event *event);
/* Return the text of a spare handle; NULL = it has none. */
pxi_spare_text *pxi_spare_text_find (const pxi_agent *agent, uint64_t blob);
/* The handle is gone. */
void pxi_spare_text_forget (pxi_agent *agent, uint64_t blob);
void pxi_spare_text_fini (pxi_agent *agent);

#endif
