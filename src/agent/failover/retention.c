/* The fate of the outcome of a finished job: this peer holds it, or it has expired, or it was evicted.
 *
 * An application that waits for a job asks all peers about it once a second (agent/failover/follow.c). Their answers
 * lead it to a holder that the outcome's home does not know, or explain why no peer has the outcome.
 *
 * These answers are no part of the protocol. An "evicted" outcome in the core would spread like any other, and could
 * hide the real one at a peer with a larger quota. */
#include <inttypes.h>
#include <stdio.h>

#include "agent/failover/failover.h"
#include "agent/failover/state.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/number.h"
#include "core/requests/name.h"
#include "wire/codec.h"

enum { ORIGIN, NUMBER, FATE, ANSWER_WORDS, QUESTION_WORDS = FATE };
#define ANSWERS_NS (900 * PXI_MS)           /* for all peers to answer one question */
#define REMEMBERED_NS (30 * PXI_OUTCOME_NS) /* for which a journal says why an outcome is gone */

static uint64_t key_of (pxi_job_id job)
{
    const pxi_request_name name = pxi_outcome_name (job);
    return pxi_request_key (&name);
}

/* ---- the peer that had the outcome ----------------------------------------------------------- */

static void remember (pxi_agent *agent, uint64_t key, pxi_outcome_fate fate)
{
    struct pxi_lasting *lasting = agent->lasting;
    lasting->dropped[lasting->n_dropped++ % PXI_FATES_MAX] = (pxi_dropped_outcome){key, fate};
}

void pxi_retention_restore (pxi_agent *agent, const pxi_entry *entry)
{
    remember (agent, key_of (entry->job),
              entry->kind == PXI_ENTRY_EXPIRED ? PXI_OUTCOME_EXPIRED : PXI_OUTCOME_EVICTED);
}

void pxi_retention_dropped (pxi_agent *agent, const pxi_action *forget)
{
    bool is_expired = forget->count == PXI_OUTCOME_EXPIRED;
    const pxi_entry entry = {.kind = is_expired ? PXI_ENTRY_EXPIRED : PXI_ENTRY_EVICTED,
                             .job = forget->job,
                             .limit_ns = REMEMBERED_NS};
    remember (agent, forget->token, forget->count);
    if (forget->job.origin && agent->recorder)
        pxi_recorder_write (agent, &(pxi_action){.entry = &entry});
    if (!is_expired && !agent->config.guest)
        pxi_log (&agent->log, PX_LOG_WARNING, "jobs",
                 "the result of a finished job (%" PRIu32 " KiB) is evicted before it expires: %s",
                 forget->size_bytes / 1024 + (forget->size_bytes % 1024 != 0),
                 forget->size_bytes > PXI_OUTCOME_SMALL_BYTES
                     ? "raise --keep-outcomes-mib, or free disk space"
                     : "this peer has reached its limit on the number of stored results; fetch "
                       "results sooner");
}

/* Return 0 if this peer knows nothing of the outcome. */
static pxi_outcome_fate fate_of (const pxi_agent *agent, pxi_job_id job)
{
    const struct pxi_lasting *lasting = agent->lasting;
    uint64_t key = key_of (job);
    /* Nobody claims the outcome of a root that waits for an upgrade, but its job is not lost. */
    if (pxi_core_outcome (agent->core, job) || pxi_core_root (agent->core, job).is_postponed)
        return PXI_OUTCOME_HELD;
    for (uint64_t age = 1; age <= pxi_min (lasting->n_dropped, PXI_FATES_MAX); age++) {
        const pxi_dropped_outcome *at =
            &lasting->dropped[(lasting->n_dropped - age) % PXI_FATES_MAX];
        if (at->key == key)
            return at->fate;
    }
    return 0;
}

bool pxi_retention_answers (pxi_agent *agent, pxi_link link, const pxi_bytes *body)
{
    uint64_t words[ANSWER_WORDS];
    if (!pxi_words_decode (body, words, QUESTION_WORDS))
        return false;
    words[FATE] = fate_of (agent, (pxi_job_id){words[ORIGIN], words[NUMBER]});
    if (words[FATE])
        pxi_tell (agent, &(pxi_address){0}, link, PXI_JOB_TOLD, PXI_RETENTION_SEQUENCE,
                  pxi_words_encode (words, ANSWER_WORDS));
    return true;
}

/* ---- the peer that wants it ------------------------------------------------------------------ */

/* Expiry is the better explanation: one peer has kept the outcome for as long as was promised. */
static void note (pxi_root *root, uint64_t from, uint64_t fate)
{
    if (fate == PXI_OUTCOME_HELD)
        root->held_ns = pxi_clock_ns ();
    if ((fate != PXI_OUTCOME_EXPIRED && fate != PXI_OUTCOME_EVICTED) ||
        root->fate == PXI_OUTCOME_EXPIRED)
        return;
    root->fate_ns = root->fate ? root->fate_ns : pxi_clock_ns ();
    root->fate = (pxi_outcome_fate)fate;
    root->fate_peer = from;
}

bool pxi_retention_hears (pxi_agent *agent, uint64_t from, const pxi_bytes *body)
{
    uint64_t words[ANSWER_WORDS];
    if (!pxi_words_decode (body, words, ANSWER_WORDS))
        return false;
    const pxi_job_id job = {words[ORIGIN], words[NUMBER]};
    for (pxi_root *root = NULL; (root = pxi_outcomes_next (agent, job, root));)
        note (root, from, words[FATE]);
    if (words[FATE] == PXI_OUTCOME_HELD && from && pxi_outcomes_next (agent, job, NULL))
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_OUTCOME, .job = job, .peer = from});
    return true;
}

bool pxi_retention_is_gone (const pxi_agent *agent, pxi_root *root)
{
    uint64_t now_ns = pxi_clock_ns ();
    pxi_outcome_fate here = fate_of (agent, root->id);
    note (root, agent->id, here);
    return root->fate && now_ns - root->fate_ns >= ANSWERS_NS &&
           (!root->held_ns || now_ns - root->held_ns >= 3 * ANSWERS_NS) &&
           pxi_core_root (agent->core, root->id).is_unknown;
}

void pxi_retention_explain (pxi_agent *agent, const pxi_root *root, char why[PX_WHY_SIZE])
{
    const char *peer = root && root->fate ? pxi_mail_name (agent, root->fate_peer) : NULL;
    if (!peer)
        snprintf (why, PX_WHY_SIZE,
                  "no reachable peer knows this job, or can continue it: its result may have "
                  "expired (peerd --keep-outcomes), or its peers were lost or restarted without "
                  "--journal; see their logs");
    else if (root->fate == PXI_OUTCOME_EXPIRED)
        snprintf (why, PX_WHY_SIZE,
                  "the job has ended, but its result has expired on %s: run the job again; peerd "
                  "--keep-outcomes HOURS keeps results longer",
                  peer);
    else
        snprintf (why, PX_WHY_SIZE,
                  "the job has ended, but its result was evicted on %s for lack of space: run the "
                  "job again; to keep more results, raise peerd --keep-outcomes-mib or free disk "
                  "space on that host",
                  peer);
}
