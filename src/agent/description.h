/* Descriptions of jobs (wire/description.h): how the peer of a root makes them, and their encoding. */
#ifndef PXI_AGENT_DESCRIPTION_H
#define PXI_AGENT_DESCRIPTION_H

#include "agent/types.h"
#include "base/bytes.h"
#include "wire/chain.h"
#include "wire/description.h"

struct json_t;

/* ---- description.c: the loop's thread, except where stated ----------------------------------- */

/* px_job_report () and px_job_report_running (), from any thread. */
px_err pxi_description_report (pxi_root *root, const px_report *report);
px_err pxi_description_report_running (pxi_root *root, const px_running *units, size_t n_units);
/* Take a pxi_task_report from the executor of the job's root. `job` may be NULL. */
void pxi_description_hear (pxi_agent_job *job, const pxi_bytes *report);
/* Describe a job whose root runs here. */
void pxi_description_of (pxi_agent *agent, const pxi_agent_job *job, pxi_description *to);
/* The same when its root ends with this code and chain. */
void pxi_description_end (pxi_agent *agent, const pxi_agent_job *job, uint32_t code,
                          const pxi_chain *chain, pxi_description *to);

/* ---- description_json.c: any thread. docs/reference/compatibility.md lists the format -------- */

/* Return NULL if out of memory. */
struct json_t *pxi_description_json (const pxi_description *of, bool with_details);
/* Return false, with all of `to` zero, if the object is NULL or has another version. */
bool pxi_description_read (const struct json_t *object, pxi_description *to);
/* The same two for JSON as text. The caller frees the text. */
char *pxi_description_print (const pxi_description *of, bool with_details);
bool pxi_description_parse (const char *text, pxi_description *to);

#endif
