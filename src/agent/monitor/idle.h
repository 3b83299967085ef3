/* The idle slots of the jobs that were submitted at this peer (core/idle.h). */
#ifndef PXI_AGENT_MONITOR_IDLE_H
#define PXI_AGENT_MONITOR_IDLE_H

#include "agent/types.h"
#include "core/why.h"
#include "wire/description.h"

/* Subtasks of the branches that this peer has opened, wherever they run. */
typedef struct pxi_opened {
    uint64_t known, done;
    int32_t number; /* of the newest branch point; -1 = none */
} pxi_opened;

/* These are for the loop's thread. */
pxi_opened pxi_idle_count_opened (const pxi_agent *agent, pxi_job_id job);
/* Return the tasks of a job that hold a slot, and have begun their work. */
uint64_t pxi_idle_count_started (pxi_agent *agent, pxi_job_id job);
/* Write why a job is not faster, as far as this peer can tell. */
void pxi_idle_explain_job (pxi_agent *agent, pxi_job_id job, char *text, size_t size);
/* Set `why` and `busy` of a job whose root runs here. The counts of the description are set. */
void pxi_idle_describe (pxi_agent *agent, const pxi_agent_job *job, pxi_description *to);
/* Return the idle slots of the job that could use the most of them. */
pxi_idle pxi_idle_of_all (pxi_agent *agent);
void pxi_idle_fini (pxi_agent *agent);

/* For --px-report, from an application's thread: begin to add up the idle time, and log it. */
void pxi_idle_begin_totals (pxi_agent *agent);
void pxi_idle_report (pxi_agent *agent);

#endif
