/* All jobs of a cluster, joined from what its peers tell (agent/failover/roster.c). */
#ifndef PXI_AGENT_FAILOVER_LISTING_H
#define PXI_AGENT_FAILOVER_LISTING_H

#include <stdbool.h>

#include <peerexec/attach.h>

#include "agent/monitor/status.h"
#include "agent/types.h"
#include "core/message.h"

/* Begins as zeros. */
typedef struct pxi_listing {
    struct pxi_listed_job *jobs; /* by a peer each, until they are joined: then one for each job */
    uint32_t n, n_max;
    uint64_t n_left_out; /* jobs that peers had no room for */
    bool is_out_of_memory;
    uint64_t peers[PXI_STATUS_PEERS_MAX]; /* that have answered */
    uint32_t n_peers;
    struct json_t *users; /* as of pxi_listing_add_users (); NULL = no peer has answered */
} pxi_listing;

/* Return how much a peer's word for what it has of a job counts, from 1; 0 = the word is unknown. Also write the state
 * that the word stands for, unless `state` is NULL. */
uint32_t pxi_listing_weigh (const char *has, px_job_state *state);
/* Take the answer of a peer to a question about jobs: for pxi_status_question.answer, with the listing as context. */
void pxi_listing_take (void *listing, const char *address, const struct json_t *answer);
/* The same for PXI_STATUS_FINISHED, afterwards: add the jobs that have ended without a stored outcome. */
void pxi_listing_take_finished (void *listing, const char *address, const struct json_t *answer);
/* Make one entry of what was told of each job, the oldest job first. */
void pxi_listing_join (pxi_listing *listing);
/* After joining; i < n. */
const px_job_info *pxi_listing_at (const pxi_listing *listing, uint32_t i);
/* Return its description (agent/description.h), which the listing owns; NULL = no peer has one. */
const struct json_t *pxi_listing_description (const pxi_listing *listing, uint32_t i);
/* Add the slot time of the users in a peer's answer to *sums: an array in the order of their names, or NULL at
 * first. */
void pxi_listing_add_users (struct json_t **sums, const struct json_t *answer);
/* Return whether a job is an occurrence of this series, and write its id. */
bool pxi_listing_occurrence (const px_job_info *job, pxi_job_id series, pxi_job_id *found);
void pxi_listing_fini (pxi_listing *listing);
/* roster.c: ask this peer and all in reach, at most until the deadline. Not for the loop's own thread. PX_ENOMEM,
 * PX_ESYSTEM. */
px_err pxi_listing_ask (pxi_agent *agent, uint64_t deadline_ns, pxi_listing *listing);
/* Return true if a job of the joined list is known only from its workers. The question has made them ask its peer, so a
 * second question gets a better answer. */
bool pxi_listing_has_hearsay (const pxi_listing *listing);

#endif
