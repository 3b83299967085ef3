/* px_peer_backlog (): the queued tasks of the cluster, divided among the peers that export metrics.
 *
 * An exporter asks the peers that are likely to have jobs, and only when it is scraped. Each of these gives its number
 * to one exporter, and 0 to the others: to the first that asks, for as long as that one keeps asking. So the sum counts
 * a task once, whichever daemons are scraped, and an idle cluster sends nothing. */
#include <stdlib.h>

#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/monitor/state.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/thread.h"
#include "wire/codec.h"

#define LEASE_NS (150 * PXI_SECOND) /* longer than the usual intervals between scrapes */

/* Return the number of tasks queued here that this exporter has to count. */
static uint64_t claim (pxi_agent *agent, uint64_t exporter)
{
    pxi_backlog *backlog = &agent->look->backlog;
    uint64_t n = 0;
    if (backlog->exporter != exporter && pxi_clock_ns () < backlog->until_ns &&
        (backlog->exporter == agent->id || pxi_core_answers (agent->core, backlog->exporter)))
        return 0;
    pxi_description *description = malloc (sizeof *description);
    PXI_LIST_EACH_OF (const pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (!description || !pxi_core_root (agent->core, job->id).runs ||
            (pxi_starts_at_ns (job) && !pxi_core_is_queued (agent->core, job->id)))
            continue;
        pxi_description_of (agent, job, description);
        n += description->part_of ? 0 : description->queued;
    }
    free (description);
    backlog->exporter = exporter;
    backlog->until_ns = n ? pxi_clock_ns () + LEASE_NS : 0;
    return n;
}

void pxi_backlog_answer (pxi_agent *agent, pxi_link link, uint64_t from)
{
    const uint64_t n = claim (agent, from);
    pxi_tell (agent, &(pxi_address){0}, link, PXI_STATUS, PXI_MONITOR_BACKLOG,
              pxi_words_encode (&n, 1));
}

static pxi_backlog_source *find (pxi_backlog *in, uint64_t peer)
{
    for (uint32_t i = 0; i < in->n_sources; i++) {
        if (in->sources[i].peer == peer)
            return &in->sources[i];
    }
    return NULL;
}

void pxi_backlog_receive (pxi_agent *agent, uint64_t from, const pxi_bytes *body)
{
    pxi_backlog *backlog = &agent->look->backlog;
    pxi_backlog_source *source = find (backlog, from);
    pthread_mutex_lock (&agent->lock);
    if (source && pxi_words_decode (body, &source->n_queued, 1)) {
        backlog->n_awaited -= source->is_awaited;
        source->is_awaited = false;
        pthread_cond_broadcast (&agent->changed);
    }
    pthread_mutex_unlock (&agent->lock);
}

/* A peer that answers late counts with its previous number. */
static void ask_all (pxi_agent *agent, void *n_own)
{
    pxi_backlog *backlog = &agent->look->backlog;
    uint32_t n_peers, n = 0;
    pxi_peer_look *peers = pxi_members_read (agent, &n_peers);
    pxi_backlog_source *asked = calloc (n_peers + 1, sizeof *asked);
    for (uint32_t i = 0; asked && i < n_peers; i++) {
        const pxi_peer_record *record = &peers[i].record;
        const pxi_backlog_source *before = find (backlog, record->id);
        const pxi_seen *seen = pxi_mail_seen (agent, record->id);
        const uint64_t n_before = before ? before->n_queued : 0;
        const bool may_have_jobs = peers[i].master || record->flags & PXI_PEER_GUEST || n_before;
        if (may_have_jobs && seen && !peers[i].unresponsive && !peers[i].leaving &&
            pxi_tell (agent, &record->address, seen->link, PXI_STATUS, PXI_MONITOR_BACKLOG_ASK,
                      pxi_bytes_acquire (agent->empty)))
            asked[n++] = (pxi_backlog_source){record->id, n_before, true};
    }
    free (peers);
    *(uint64_t *)n_own = claim (agent, agent->id);
    pthread_mutex_lock (&agent->lock);
    free (backlog->sources);
    backlog->sources = asked;
    backlog->n_sources = backlog->n_awaited = n;
    pthread_mutex_unlock (&agent->lock);
}

uint64_t pxi_backlog_collect (pxi_agent *agent, uint64_t deadline_ns)
{
    const pxi_backlog *backlog = &agent->look->backlog;
    const uint64_t limit_ns = pxi_clock_ns () + PXI_SECOND; /* a question may be lost */
    uint64_t n = 0;
    pxi_agent_call (agent, ask_all, &n);
    pthread_mutex_lock (&agent->lock);
    while (backlog->n_awaited && pxi_wait (&agent->lock, &agent->changed,
                                           deadline_ns < limit_ns ? deadline_ns : limit_ns))
        continue;
    for (uint32_t i = 0; i < backlog->n_sources; i++)
        n += backlog->sources[i].n_queued;
    pthread_mutex_unlock (&agent->lock);
    return n;
}
