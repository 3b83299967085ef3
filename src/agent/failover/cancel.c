/* Cancelling a job from another peer than the one that runs its root.
 *
 * The sender does not know which peer that is, so it tells all peers in reach. The specification of a job with copies
 * has a digest of a secret (agent/spec.h). An application that has the secret can cancel the job from anywhere. Without
 * the secret, only a process of the user who runs the peer can cancel it there, from the same host: the kernel says who
 * is at the other end of such a link (net/socket.h). With a cluster's key, that process also needs the key.
 *
 * The administrator of a cluster can cancel each job (PXI_STATUS_CANCEL, agent/monitor/status.h). A tool asks all peers
 * that it reaches. The peer of the submitter may be reached by nobody but the peers that work for it, so these pass the
 * question on. A peer with a key obeys everybody who has that key: they can run any program here. A peer without a key
 * obeys its own user on its own host.
 *
 * An application that cancels a job with copies hears its outcome (agent/failover/outcomes.c). If the job has no
 * copies, the peer that has stopped it answers. A request for a whole series needs the secret, and every peer that
 * keeps a root of the series answers it. */
#include <jansson.h>
#include <string.h>

#include "agent/jobs.h"
#include "agent/blob.h"
#include "agent/failover/failover.h"
#include "agent/monitor/report.h"
#include "agent/monitor/status.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/root.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "wire/codec.h"
#include "wire/id.h"

enum { WORDS = 3 }; /* origin and number of the job, and its secret; 0 = none */

static bool runs_here (pxi_agent *agent, pxi_job_id id)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, id);
    return job && job->spec && pxi_core_root (agent->core, id).runs;
}

/* Cancel a job that runs here. Return true if it has no copies: then applications elsewhere hear nothing from
 * the core. */
static bool stop (pxi_agent *agent, pxi_job_id id, const char *why)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, id);
    bool has_copies = pxi_core_root (agent->core, id).tells_outcome;
    if (job->root) {
        pxi_root *root = pxi_root_acquire (job->root);
        pxi_jobs_cancel (agent, root, PX_ECANCELLED, why);
        pxi_root_release (root);
    } else {
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_JOB_CANCEL, .job = id});
    }
    return !has_copies;
}

/* Return as stop (); false if the job does not run here, or may not be cancelled. */
static bool cancel_here (pxi_agent *agent, pxi_job_id id, uint64_t secret, bool is_near)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, id);
    if (!runs_here (agent, id))
        return false;
    if (secret ? !pxi_spec_opens (job->spec, secret) : !is_near) {
        pxi_log (&agent->log, PX_LOG_WARNING, "job",
                 "refused a request from another peer to cancel a job, because %s",
                 secret ? "the last 13 digits of the job id, which authorise cancelling, are wrong"
                        : "the job id lacks its last 13 digits, which authorise cancelling");
        return false;
    }
    return stop (agent, id, "cancelled on request, by someone who has the job's id");
}

/* Between two occurrences no peer may be running a series, so every peer that keeps its root accepts the request. */
static bool opens_series (const pxi_agent *agent, pxi_job_id id, uint64_t secret)
{
    if (!secret || !pxi_job_is_series (id))
        return false;
    const pxi_blob root = pxi_blobs_get (&agent->blobs, pxi_core_series_root (agent->core, id));
    return root.first && pxi_spec_opens (root.first, secret);
}

/* A series gets a tombstone, which stops its current occurrence on any peer. */
static void has_ended (pxi_agent *agent, pxi_job_id id)
{
    if (pxi_job_is_series (id))
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_RECUR, .job = id});
    pxi_outcomes_end_attached (agent, id, PX_ECANCELLED,
                               "cancelled on request, by someone who has the job's id");
}

static void cancel_everywhere (pxi_agent *agent, pxi_job_id id, uint64_t secret)
{
    const uint64_t words[WORDS] = {id.origin, id.number, secret};
    pxi_tell_peers (agent, 0, PXI_CANCEL_JOB, words, WORDS);
    if (cancel_here (agent, id, secret, true) || opens_series (agent, id, secret))
        has_ended (agent, id);
}

/* The occurrence that was found for a series may have ended since, so the series is named, too. */
void pxi_cancel_elsewhere (pxi_agent *agent, pxi_root *root)
{
    root->is_cancelled = true;
    cancel_everywhere (agent, root->id, root->secret);
    if (root->names_series)
        cancel_everywhere (agent, pxi_job_occurrence (root->id, 0), root->secret);
}

bool pxi_cancel_receives (pxi_agent *agent, pxi_link link, const pxi_bytes *body)
{
    uint64_t words[WORDS];
    if (!pxi_words_decode (body, words, WORDS))
        return false;
    const pxi_job_id id = {words[0], words[1]};
    const bool is_series = opens_series (agent, id, words[2]);
    if (is_series)
        has_ended (agent, id);
    if (is_series ||
        cancel_here (agent, id, words[2], pxi_transport_is_near (agent->transport, link)))
        pxi_tell_back (agent, link, PXI_JOB_CANCELLED, words, WORDS - 1);
    return true;
}

bool pxi_cancel_hears (pxi_agent *agent, const pxi_bytes *body)
{
    uint64_t words[WORDS - 1];
    if (!pxi_words_decode (body, words, WORDS - 1))
        return false;
    has_ended (agent, (pxi_job_id){words[0], words[1]});
    return true;
}

/* ---- for the administrator ------------------------------------------------------------------- */

/* Pass the question on to the peer where the job was submitted, along the link by which it gives work to this one. */
static bool pass_on (pxi_agent *agent, uint64_t origin, const pxi_bytes *question)
{
    const pxi_seen *seen = origin == agent->id ? NULL : pxi_mail_seen (agent, origin);
    if (!seen || !seen->link || !pxi_link_is_trusted (agent, seen->link))
        return false;
    return pxi_tell (agent, &(pxi_address){0}, seen->link, PXI_STATUS_ASK, 0,
                     pxi_bytes_copy (pxi_bytes_data (question), pxi_bytes_size (question)));
}

/* Return the word for the result of the question; for "refused", `why` has the reason. */
static const char *obey (pxi_agent *agent, pxi_link link, pxi_job_id id, const pxi_bytes *question,
                         const char **why)
{
    bool may = pxi_link_is_trusted (agent, link);
    if (!runs_here (agent, id))
        return may && pass_on (agent, id.origin, question) ? "told" : "unknown";
    if (!may) {
        pxi_log (&agent->log, PX_LOG_WARNING, "job",
                 "refused a request from another host or user to cancel a job, because this "
                 "cluster has no key");
        *why = "this cluster has no key, so the job can be cancelled only on the host where it "
               "runs, by the user who started the peer there";
        return "refused";
    }
    static const char how[] = "cancelled by an administrator of the cluster";
    if (stop (agent, id, how))
        pxi_outcomes_end_attached (agent, id, PX_ECANCELLED, how);
    return "cancelled";
}

pxi_bytes *pxi_cancel_answer (pxi_agent *agent, pxi_link link, const pxi_bytes *question)
{
    const size_t word_size = sizeof PXI_STATUS_CANCEL, size = pxi_bytes_size (question);
    char text[sizeof PXI_STATUS_CANCEL + PXI_ID_SIZE] = "";
    const char *why = "", *end = "refused";
    char wrong[PX_WHY_SIZE];
    pxi_job_id id;
    uint64_t secret;
    if (size < word_size ||
        memcmp (pxi_bytes_data (question), PXI_STATUS_CANCEL " ", word_size) != 0)
        return NULL;
    memcpy (text, pxi_bytes_data (question), size < sizeof text ? size : sizeof text - 1);
    if (pxi_id_read (text + word_size, &id, &secret, wrong) == PX_OK)
        end = obey (agent, link, id, question, &why);
    else
        why = wrong;
    json_t *answer = json_pack ("{s:s, s:s, s:s, s:s}", "name", agent->name, "version",
                                PX_VERSION_TEXT, "cancel", end, "why", why);
    return pxi_report_pack (answer, PXI_STATUS_SIZE_MAX);
}
