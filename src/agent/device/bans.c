/* A failed chunk goes back with its reason, but that alone does not reach the author: idle slots repeat a chunk that
 * waits for the compiler, and later jobs send the device none. So the device's peer keeps the reason, and sends it to
 * each master that asks for a device for the task. Masters keep it, too, since they ask only once a minute after that.
 *
 * The message is a PXI_REASON whose sequence number is the module's key. Its frames are the task's index and
 * the chain. */
#include "agent/device/bans.h"

#include <stdlib.h>
#include <string.h>

#include "agent/jobs.h"
#include "agent/mail.h"
#include "agent/state.h"
#include "base/clock.h"
#include "wire/chain.h"
#include "wire/codec.h"

enum { BANS_MAX = 64 }; /* as many as the core keeps */
#define HEARD_NS                                                                                   \
    (70 * PXI_SECOND) /* until a master has asked again, and heard whether a ban still holds */
#define RESEND_NS PXI_SECOND /* to the same master, which may use another device for every chunk */

typedef struct ban {
    pxi_bytes *reason; /* NULL = a free entry */
    uint64_t module;
    uint32_t task, device; /* device 0 = one of another peer */
    uint64_t peer;         /* that the reason was last sent to */
    uint64_t at_ns;        /* time when the reason was last sent or received */
    uint64_t until_ns;     /* end of a ban on a device of this peer */
} ban;

/* If the table is full, the oldest entry is replaced. */
typedef struct ban_table {
    uint32_t n_added;
    ban all[BANS_MAX];
} ban_table;

struct pxi_bans {
    ban_table own;
    ban_table heard; /* one entry for each task: a hundred peers would say the same */
};

static ban *find (ban_table *table, uint64_t module, uint32_t task, uint32_t device)
{
    for (ban *at = table->all; at < table->all + BANS_MAX && at->reason; at++) {
        if (at->module == module && at->task == task && at->device == device)
            return at;
    }
    return NULL;
}

/* Keep a ban. Without memory the task is barred all the same, but only the log has the reason. */
static void keep (pxi_agent *agent, const ban *added)
{
    if (!added->reason || (!agent->bans && !(agent->bans = calloc (1, sizeof *agent->bans))))
        return;
    ban_table *table = added->device ? &agent->bans->own : &agent->bans->heard;
    ban *at = find (table, added->module, added->task, added->device);
    if (!at)
        at = &table->all[table->n_added++ % BANS_MAX];
    pxi_bytes_acquire (added->reason);
    pxi_bytes_release (at->reason);
    *at = *added;
}

void pxi_bans_add (pxi_agent *agent, uint64_t module, uint32_t task, uint32_t device,
                   pxi_bytes *reason, uint64_t until_ns)
{
    keep (agent, &(ban){.reason = reason,
                        .until_ns = until_ns,
                        .module = module,
                        .task = task,
                        .device = device});
}

pxi_bytes *pxi_bans_find (const pxi_agent *agent, uint64_t module, uint32_t task, uint32_t device)
{
    const ban *found = agent->bans ? find (&agent->bans->own, module, task, device) : NULL;
    return found && pxi_clock_ns () < found->until_ns ? found->reason : NULL;
}

/* ---- between peers --------------------------------------------------------------------------- */

static void send_reason (pxi_agent *agent, pxi_link link, const ban *sent)
{
    pxi_bytes *frames[] = {pxi_codec_encode_status (PXI_REASON, agent->id, sent->module),
                           pxi_words_encode (&(uint64_t){sent->task}, 1),
                           pxi_bytes_acquire (sent->reason)};
    if (frames[0] && frames[1])
        pxi_transport_send (agent->transport, &(pxi_address){0}, link, frames, 3);
    else
        pxi_bytes_release_all (frames, 3);
}

void pxi_bans_send (pxi_agent *agent, uint64_t peer, uint64_t module, uint32_t task)
{
    const pxi_seen *seen = agent->bans ? pxi_mail_seen (agent, peer) : NULL;
    if (!seen || !seen->link)
        return;
    uint64_t now_ns = pxi_clock_ns ();
    for (ban *at = agent->bans->own.all; at < agent->bans->own.all + BANS_MAX && at->reason; at++) {
        if (at->module != module || at->task != task || now_ns >= at->until_ns)
            continue;
        if (at->peer != peer || now_ns - at->at_ns >= RESEND_NS) {
            send_reason (agent, seen->link, at);
            at->peer = peer;
            at->at_ns = now_ns;
        }
        return;
    }
}

bool pxi_bans_receive (pxi_agent *agent, uint64_t module, pxi_bytes *const *frames)
{
    uint64_t task;
    pxi_chain chain;
    if (!pxi_words_decode (frames[0], &task, 1) || task > UINT32_MAX ||
        pxi_chain_decode (frames[1], &chain) != PX_OK)
        return false;
    bool is_valid = chain.n_failures == 1;
    if (is_valid) {
        const px_failure *failure = &chain.failures[0];
        if (!agent->bans || !find (&agent->bans->heard, module, (uint32_t)task, 0))
            pxi_log (&agent->log, PX_LOG_WARNING, "device",
                     "task %s no longer runs on a device of peer %s: %s", failure->task,
                     failure->peer, failure->message);
        keep (agent, &(ban){.reason = frames[1],
                            .module = module,
                            .task = (uint32_t)task,
                            .at_ns = pxi_clock_ns ()});
    }
    pxi_chain_fini (&chain);
    return is_valid;
}

/* ---- outcomes -------------------------------------------------------------------------------- */

static uint64_t bit_of (uint32_t task)
{
    return UINT64_C (1) << task % 64;
}

void pxi_bans_use (pxi_agent_job *job, uint32_t task)
{
    if (!job->range_tasks)
        job->first_range_ns = pxi_clock_ns ();
    job->range_tasks |= bit_of (task);
}

/* Return whether the chain has a failure of this task on this peer: the chunk's own reason has come in time. */
static bool mentions (const pxi_chain *chain, const px_failure *failure)
{
    for (size_t i = 0; i < chain->n_failures; i++) {
        const px_failure *other = &chain->failures[i];
        if (other->code == failure->code && !strcmp (other->task, failure->task) &&
            !strcmp (other->peer, failure->peer))
            return true;
    }
    return false;
}

/* Return the chain with the reason's failure at its end, unless it has that already. Takes `bytes`. */
static pxi_bytes *append (pxi_bytes *bytes, const pxi_bytes *reason)
{
    pxi_chain chain = {0}, added = {0};
    pxi_bytes *made = NULL;
    if (pxi_chain_decode (bytes, &chain) == PX_OK && pxi_chain_decode (reason, &added) == PX_OK &&
        !mentions (&chain, added.failures)) {
        pxi_chain both = chain;
        both.has_device_fault |= added.has_device_fault;
        both.failures = calloc (++both.n_failures, sizeof *both.failures);
        for (size_t i = 0; both.failures && i < both.n_failures; i++)
            both.failures[i] = i < chain.n_failures ? chain.failures[i] : added.failures[0];
        made = both.failures ? pxi_chain_encode (&both) : NULL;
        free (both.failures);
    }
    pxi_chain_fini (&chain);
    pxi_chain_fini (&added);
    if (made)
        pxi_bytes_release (bytes);
    return made ? made : bytes;
}

static bool concerns (const ban *at, const pxi_agent_job *job)
{
    return at->module == job->module->key &&
           (at->device || at->at_ns + HEARD_NS > job->first_range_ns);
}

pxi_bytes *pxi_bans_reason (const pxi_agent *agent, const pxi_agent_job *job, uint32_t task)
{
    for (uint32_t i = 0; agent->bans && i < 2 * BANS_MAX; i++) {
        const ban *at =
            &(i < BANS_MAX ? &agent->bans->own : &agent->bans->heard)->all[i % BANS_MAX];
        if (at->reason && at->task == task && concerns (at, job))
            return pxi_bytes_acquire (at->reason);
    }
    return NULL;
}

static pxi_bytes *append_all (const ban_table *table, const pxi_agent_job *job, pxi_bytes *chain)
{
    for (const ban *at = table->all; at < table->all + BANS_MAX && at->reason; at++) {
        if (concerns (at, job) && (job->range_tasks & bit_of (at->task)))
            chain = append (chain, at->reason);
    }
    return chain;
}

/* A run without a chain had no subtasks, and so no range. */
pxi_bytes *pxi_bans_explain (const pxi_agent *agent, const pxi_agent_job *job, pxi_bytes *chain)
{
    if (!agent->bans || !job || !job->range_tasks || !pxi_bytes_size (chain))
        return chain;
    chain = append_all (&agent->bans->own, job, chain);
    return append_all (&agent->bans->heard, job, chain);
}

void pxi_bans_free (pxi_agent *agent)
{
    for (uint32_t i = 0; agent->bans && i < BANS_MAX; i++) {
        pxi_bytes_release (agent->bans->own.all[i].reason);
        pxi_bytes_release (agent->bans->heard.all[i].reason);
    }
    free (agent->bans);
    agent->bans = NULL;
}
