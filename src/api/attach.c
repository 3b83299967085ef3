/* Jobs that outlive the process that submitted them: handles of jobs of other processes. */
#include <peerexec/attach.h>

#include <assert.h>
#include <stdlib.h>

#include "agent/failover/listing.h"
#include "api/job.h"
#include "api/keep.h"
#include "api/peer.h"
#include "store/job_ids.h"
#include "wire/id.h"

static_assert (PX_JOB_ID_SIZE == PXI_ID_SIZE, "the public size of an id is the real one");

px_err px_job_id (px_job *job, char id[PX_JOB_ID_SIZE])
{
    const pxi_root *root = job->root;
    if (!root->n_copies && !root->is_attached)
        return PX_ESTATE;
    pxi_id_print (root->is_periodic ? pxi_job_occurrence (root->id, 0) : root->id, root->secret,
                  id);
    return PX_OK;
}

/* The search for the current occurrence of a series. */
typedef struct current {
    pxi_job_id series, found;
    bool is_open; /* the one that was found has not ended */
} current;

/* Take the latest occurrence, preferably one that has not ended. */
static void find_current (void *context, const px_job_info *job)
{
    current *search = context;
    pxi_job_id id;
    const bool is_open = job->state < PX_JOB_LOST;
    if (pxi_listing_occurrence (job, search->series, &id) &&
        (is_open != search->is_open ? is_open : id.number > search->found.number))
        *search = (current){search->series, id, is_open};
}

px_err px_job_attach (px_peer *peer, const char *id, px_job **job_p)
{
    PXI_KEEP_ERRNO;
    pxi_job_id number;
    uint64_t secret;
    if (!peer || !id || !job_p || pxi_id_read (id, &number, &secret, NULL) != PX_OK)
        return PX_EINVAL;
    if (!pxi_agent_is_here (peer->agent))
        return PX_ESTATE;
    const bool names_series = pxi_job_is_series (number);
    if (names_series) {
        current search = {number, number, false};
        px_jobs_list (peer, PX_FOREVER, find_current, &search, NULL);
        number = search.found;
    }
    px_job *job = calloc (1, sizeof *job);
    pxi_root *root = job ? pxi_root_new_attached (number, secret) : NULL;
    if (root)
        root->names_series = names_series;
    px_err err = root ? pxi_agent_attach (peer->agent, root) : PX_ENOMEM;
    if (err != PX_OK) {
        pxi_root_release (root);
        free (job);
        return err;
    }
    job->root = root;
    job->process = getpid ();
    job->on_fault = NULL;
    job->program = NULL;
    *job_p = job;
    return PX_OK;
}

px_err px_job_printed (px_job *job, px_output_fn *output, void *context)
{
    PXI_KEEP_ERRNO;
    if (!output || !job->root->is_attached)
        return PX_EINVAL;
    if (!pxi_root_is_done (job->root))
        return PX_ESTATE;
    pxi_root_printed (job->root, output, context);
    return PX_OK;
}

px_err px_job_detach (px_job **job_p, uint64_t deadline_ns)
{
    PXI_KEEP_ERRNO;
    px_job *job = *job_p;
    if (!pxi_job_is_here (job) || !job->root->n_copies)
        return PX_ESTATE;
    px_err err = pxi_root_wait_heir (job->root, deadline_ns);
    if (err != PX_OK)
        return err;
    pxi_job_ids_save (job->root->id, job->root->secret);
    pxi_agent_detach (job->root);
    pxi_root_trace_end (job->root);
    pxi_root_release (job->root);
    pxi_fault_leave (job->on_fault);
    free (job);
    *job_p = NULL;
    return PX_OK;
}

px_err px_jobs_list (px_peer *peer, uint64_t deadline_ns, px_jobs_fn *told, void *context,
                     uint64_t *n_left_out)
{
    PXI_KEEP_ERRNO;
    pxi_listing *listing = peer && told ? calloc (1, sizeof *listing) : NULL;
    if (!listing)
        return peer && told ? PX_ENOMEM : PX_EINVAL;
    px_err err = pxi_agent_is_here (peer->agent)
                     ? pxi_listing_ask (peer->agent, deadline_ns, listing)
                     : PX_ESTATE;
    for (uint32_t i = 0; err == PX_OK && i < listing->n; i++)
        told (context, pxi_listing_at (listing, i));
    if (err == PX_OK && n_left_out)
        *n_left_out = listing->n_left_out;
    pxi_listing_fini (listing);
    free (listing);
    return err;
}
