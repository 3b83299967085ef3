/* Jobs as JSON: the members that --json of peer-run and of peer-jobs, the page of peerd and peer-top share. */
#ifndef PXI_CLI_JOB_JSON_H
#define PXI_CLI_JOB_JSON_H

#include <jansson.h>

#include <peerexec/attach.h>
#include <peerexec/job.h>

json_t *job_json_info (const px_job_info *job);
/* Return why a peer did not help with a job. */
json_t *job_json_bystander (const char *peer, const char *cause, const char *why);
json_t *job_json_bystanders (const px_bystander *all, size_t n);
/* Add the keys for the overhead of a finished job to its summary. */
void job_json_add_overhead (json_t *summary, const px_job_progress *progress);

#endif
