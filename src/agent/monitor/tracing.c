/* Traced jobs: which attempts have ended, where and when; from every peer up the tree to the one that
 * keeps the root. A flag in the job's specification says that it is traced, and travels with each
 * attempt; nothing here is touched for other jobs.
 *
 * Each attempt that was sent has two records: the worker's (it ran from, until) and the master's (sent,
 * answered or given up). Each peer notes its own when they end, and hands on what it holds with each
 * run that ends: to that run's master, before the result, by the same link. So a result brings
 * everything below it that was known then. At most PENDING_MAX records wait at a peer and job;
 * more are counted. Records at a peer that is lost are lost with it; the root's peer sees which
 * attempts it heard of from one side only. Times stay readings of each peer's own clock until the
 * trace is written (agent/monitor/timeline.c). */
#include <stdlib.h>
#include <string.h>

#include "agent/jobs.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/state.h"
#include "agent/mail.h"
#include "agent/root.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/prng.h"
#include "wire/batch.h"
#include "wire/codec.h"

enum {
    PENDING_MAX = 1024, /* records that wait at one peer for one job: 96 KiB */
};

/* An attempt that this peer has sent, and that was not answered. */
typedef struct tracing_sent {
    struct pxi_tracing *tracing;
    pxi_traced record;
    uint64_t probe;   /* the probe that carried the attempt; 0 = the worker has accepted it */
    bool is_given_up; /* before its probe was answered; the record has its end already */
    pxi_list in_job;
} tracing_sent;

typedef struct pxi_tracing {
    pxi_job_id job;
    pxi_root *root;      /* the root, if it is here; NULL = records are passed on to the master */
    uint64_t master;     /* peer that sent the run which began or ended last; 0 = none yet */
    pxi_traced *pending; /* NULL = there was no record yet */
    uint32_t n_pending;
    uint64_t n_left_out;
    pxi_list sent;
} pxi_tracing;

/* ---- beginning ------------------------------------------------------------------------------- */

void pxi_tracing_begin (pxi_agent *agent, pxi_agent_job *job)
{
    if (job->tracing || !pxi_spec_is_traced (job->spec))
        return;
    job->tracing = calloc (1, sizeof *job->tracing);
    if (!job->tracing)
        return; /* out of memory: the job runs untraced */
    job->tracing->job = job->id;
    job->tracing->root = job->root ? pxi_root_acquire (job->root) : NULL;
    if (job->root) {
        pthread_mutex_lock (&job->root->lock);
        memcpy (job->root->peer_name, agent->name, sizeof agent->name);
        pthread_mutex_unlock (&job->root->lock);
    }
    pxi_list_init (&job->tracing->sent);
    agent->look->n_tracing++;
}

/* ---- passing on ------------------------------------------------------------------------------ */

/* Send records to the master. With the `address` of the result that follows, they take the same way and come first. */
static void pass_on (pxi_agent *agent, pxi_tracing *tracing, const pxi_address *address)
{
    bool anything = tracing->n_pending || tracing->n_left_out;
    pxi_trace_batch *batch = tracing->master && anything ? malloc (sizeof *batch) : NULL;
    if (!batch)
        return;
    const pxi_seen *seen = pxi_mail_seen (agent, tracing->master);
    uint64_t n_left_out = tracing->n_left_out;
    tracing->n_left_out = 0;
    for (uint32_t at = 0; at < tracing->n_pending || n_left_out; n_left_out = 0) {
        uint32_t left = tracing->n_pending - at;
        batch->job = tracing->job;
        batch->n_left_out = n_left_out;
        batch->n = left < PXI_TRACE_BATCH_MAX ? left : PXI_TRACE_BATCH_MAX;
        memcpy (batch->records, tracing->pending + at, batch->n * sizeof *batch->records);
        at += batch->n;
        if (!seen || !pxi_tell (agent, address, seen->link, PXI_TRACE, 0, pxi_trace_encode (batch)))
            tracing->n_left_out += batch->n + n_left_out;
    }
    tracing->n_pending = 0;
    free (batch);
}

static void add (pxi_agent *agent, pxi_tracing *tracing, const pxi_traced *record)
{
    if (tracing->root) {
        pxi_root_trace_add (tracing->root, record);
        return;
    }
    if (!tracing->pending)
        tracing->pending = malloc (PENDING_MAX * sizeof *tracing->pending);
    if (tracing->n_pending == PENDING_MAX)
        pass_on (agent, tracing, NULL);
    if (!tracing->pending || tracing->n_pending == PENDING_MAX)
        tracing->n_left_out++;
    else
        tracing->pending[tracing->n_pending++] = *record;
}

static void add_left_out (pxi_tracing *tracing, uint64_t n)
{
    if (tracing->root)
        pxi_root_trace_left_out (tracing->root, n);
    else
        tracing->n_left_out += n;
}

/* ---- attempts sent --------------------------------------------------------------------------- */

static uint64_t hash_of (pxi_key key)
{
    return pxi_mix64 (key.subtask ^ pxi_mix64 (key.attempt));
}

/* Return an attempt in flight; NULL = not sent, not of a traced job, or answered already. */
static tracing_sent *find_sent (pxi_agent *agent, pxi_key key)
{
    tracing_sent *sent = pxi_map_pointer (&agent->look->traced_sent, hash_of (key));
    bool same =
        sent && sent->record.key.subtask == key.subtask && sent->record.key.attempt == key.attempt;
    return same ? sent : NULL;
}

static void sent_free (pxi_agent *agent, tracing_sent *sent)
{
    pxi_list_remove (&sent->in_job);
    pxi_map_remove (&agent->look->traced_sent, hash_of (sent->record.key), NULL);
    free (sent);
}

static void sent_ended (pxi_agent *agent, tracing_sent *sent, uint32_t end)
{
    if (!sent->is_given_up) {
        sent->record.end = (uint8_t)end;
        sent->record.end_ns = pxi_clock_ns ();
    }
    add (agent, sent->tracing, &sent->record);
    sent_free (agent, sent);
}

/* Remember that an attempt was sent. It may be sent again, if the first peer was busy or did not answer. */
static void note_sent (pxi_agent *agent, pxi_tracing *tracing, const pxi_message *message,
                       const pxi_attempt *attempt)
{
    uint64_t worker = message->to;
    tracing_sent *sent = find_sent (agent, attempt->key);
    if (!sent) {
        sent = calloc (1, sizeof *sent);
        if (!sent || pxi_map_pointer (&agent->look->traced_sent, hash_of (attempt->key)) ||
            !pxi_map_put_pointer (&agent->look->traced_sent, hash_of (attempt->key), sent)) {
            free (sent);
            add_left_out (tracing, 1);
            return;
        }
        sent->tracing = tracing;
        pxi_list_add_last (&tracing->sent, &sent->in_job);
    } else if (sent->record.worker == worker && !sent->probe) {
        return;
    }
    sent->probe = message->kind == PXI_PROBE ? message->probe.id : 0;
    sent->is_given_up = false;
    sent->record = (pxi_traced){.master = agent->id,
                                .worker = worker,
                                .key = attempt->key,
                                .begin_ns = pxi_clock_ns (),
                                .task = attempt->task,
                                .sent = true};
    memcpy (sent->record.worker_name, pxi_mail_name (agent, worker),
            strlen (pxi_mail_name (agent, worker)) + 1);
}

/* End an attempt. If no peer accepted it, it is no attempt, and leaves no record. */
static void given_up (pxi_agent *agent, tracing_sent *sent, uint32_t end)
{
    if (sent->probe)
        sent_free (agent, sent);
    else
        sent_ended (agent, sent, end);
}

/* A slow worker may still accept a probe that was given up for lack of an answer, so its attempts are kept. Such an
 * attempt leaves a record when the worker's record shows that it has run. */
static void key_given_up (pxi_agent *agent, pxi_key key, uint32_t end)
{
    tracing_sent *sent = find_sent (agent, key);
    if (!sent || sent->is_given_up)
        return;
    if (sent->probe) {
        sent->is_given_up = true;
        sent->record.end = (uint8_t)end;
        sent->record.end_ns = pxi_clock_ns ();
    } else {
        sent_ended (agent, sent, end);
    }
}

void pxi_tracing_sends (pxi_agent *agent, const pxi_action *action)
{
    const pxi_message *message = &action->message;
    const pxi_attempt_list attempts = pxi_message_attempts (message);
    if (!agent->look->n_tracing || message->kind == PXI_INHERIT)
        return;
    PXI_LIST_EACH_OF (pxi_agent_job, job, in_agent, &agent->all_jobs) {
        pxi_tracing *tracing = message->kind == PXI_RESULT ? job->tracing : NULL;
        if (tracing && !tracing->root && tracing->master == message->to)
            pass_on (agent, tracing, &action->address);
    }
    for (uint32_t i = 0; i < attempts.n; i++) {
        pxi_agent_job *job = pxi_jobs_find (agent, attempts.items[i].job);
        if (job && job->tracing)
            note_sent (agent, job->tracing, message, &attempts.items[i]);
    }
    for (uint32_t i = 0; message->kind == PXI_CANCEL && i < message->cancel.n_keys; i++)
        key_given_up (agent, message->cancel.keys[i], PXI_TRACED_CANCELLED);
}

/* Note that the worker has accepted or refused all attempts of a probe. */
static void probe_answered (pxi_agent *agent, pxi_tracing *tracing, const pxi_message *answer)
{
    PXI_LIST_EACH_OF_SAFE (tracing_sent, sent, in_job, &tracing->sent) {
        if (sent->probe != pxi_message_answers (answer) || sent->record.worker != answer->from)
            continue;
        if (answer->kind != PXI_OFFER || !answer->offer.has_started)
            sent_free (agent, sent);
        else if (!sent->is_given_up)
            sent->probe = 0;
    }
}

void pxi_tracing_hears (pxi_agent *agent, const pxi_message *message)
{
    const pxi_result_list results = pxi_message_results (message);
    if (!agent->look->n_tracing)
        return;
    PXI_LIST_EACH_OF (pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (pxi_message_answers (message) && job->tracing)
            probe_answered (agent, job->tracing, message);
    }
    for (uint32_t i = 0; i < results.n; i++) {
        tracing_sent *sent = find_sent (agent, results.items[i].key);
        if (sent && !sent->is_given_up && sent->record.worker == message->from)
            sent_ended (agent, sent, (uint32_t)results.items[i].result);
    }
}

void pxi_tracing_settle (pxi_agent *agent, uint64_t subtask, uint32_t n_attempts)
{
    if (!agent->look->n_tracing)
        return;
    /* one more, since the number of a refused probe is used again */
    for (uint32_t number = 1; number <= n_attempts + 1; number++)
        key_given_up (agent, (pxi_key){subtask, number}, PXI_RESULT_LOST);
}

/* ---- runs ------------------------------------------------------------------------------------ */

void pxi_tracing_run_begins (pxi_agent *agent, const pxi_agent_run *run)
{
    pxi_agent_job *job = agent->look->n_tracing ? pxi_jobs_find (agent, run->attempt.job) : NULL;
    if (job && job->tracing && run->master)
        job->tracing->master = run->master;
}

void pxi_tracing_run_ended (pxi_agent *agent, const pxi_agent_run *run, pxi_result result)
{
    pxi_agent_job *job = agent->look->n_tracing ? pxi_jobs_find (agent, run->attempt.job) : NULL;
    if (!job || !job->tracing)
        return;
    pxi_traced record = {.master = run->master ? run->master : agent->id,
                         .worker = agent->id,
                         .key = run->attempt.key,
                         .begin_ns = run->begun_ns,
                         .end_ns = pxi_clock_ns (),
                         .task = run->attempt.task,
                         .end = (uint8_t)(run->stopped ? PXI_TRACED_CANCELLED : result)};
    memcpy (record.worker_name, agent->name, sizeof record.worker_name);
    add (agent, job->tracing, &record);
    if (!run->master)
        return;
    job->tracing->master = run->master;
    if (run->stopped && !job->tracing->root) /* no result follows */
        pass_on (agent, job->tracing, NULL);
}

/* ---- records of others ----------------------------------------------------------------------- */

static pxi_root *find_late (pxi_agent *agent, pxi_job_id id)
{
    for (uint32_t i = 0; i < PXI_TRACED_LATE_MAX; i++) {
        pxi_root *root = agent->look->traced_late[i];
        if (root && pxi_same_job (root->id, id))
            return root;
    }
    return NULL;
}

/* Send records straight to the job's origin. A master closes the job with its last run, and does not wait for the
 * records of attempts that it has cancelled. The origin forwards nothing, so records cannot circulate. */
static void forward_to_origin (pxi_agent *agent, const pxi_trace_batch *batch)
{
    if (batch->job.origin == agent->id)
        return;
    const pxi_seen *seen = pxi_mail_seen (agent, batch->job.origin);
    const pxi_address *address = NULL;
    uint32_t n_peers;
    pxi_peer_look *peers = pxi_members_read (agent, &n_peers);
    for (uint32_t i = 0; i < n_peers; i++) {
        if (peers[i].record.id == batch->job.origin)
            address = &peers[i].record.address;
    }
    if (address || seen)
        pxi_tell (agent, address, seen ? seen->link : 0, PXI_TRACE, 0, pxi_trace_encode (batch));
    free (peers);
}

static void take_batch (pxi_agent *agent, pxi_tracing *tracing, const pxi_trace_batch *batch)
{
    for (uint32_t i = 0; i < batch->n; i++) {
        const pxi_traced *record = &batch->records[i];
        tracing_sent *sent = record->master == agent->id ? find_sent (agent, record->key) : NULL;
        if (sent && sent->is_given_up && sent->record.worker == record->worker)
            sent_ended (agent, sent, sent->record.end);
        add (agent, tracing, record);
    }
    add_left_out (tracing, batch->n_left_out);
    if (tracing->n_pending >= PXI_TRACE_BATCH_MAX)
        pass_on (agent, tracing, NULL);
}

bool pxi_tracing_receives (pxi_agent *agent, const pxi_bytes *body)
{
    pxi_trace_batch *batch = malloc (sizeof *batch);
    px_err err =
        batch ? pxi_trace_decode (pxi_bytes_data (body), pxi_bytes_size (body), batch) : PX_ENOMEM;
    if (err == PX_OK) {
        pxi_agent_job *job = pxi_jobs_find (agent, batch->job);
        bool is_here = job && job->tracing;
        pxi_root *late = is_here ? NULL : find_late (agent, batch->job);
        if (is_here)
            take_batch (agent, job->tracing, batch);
        else if (!late)
            forward_to_origin (agent, batch);
        for (uint32_t i = 0; late && i < batch->n; i++)
            pxi_root_trace_add (late, &batch->records[i]);
        if (late)
            pxi_root_trace_left_out (late, batch->n_left_out);
    }
    free (batch);
    return err == PX_OK || err == PX_ENOMEM;
}

/* ---- the end --------------------------------------------------------------------------------- */

void pxi_tracing_end (pxi_agent *agent, pxi_agent_job *job)
{
    pxi_tracing *tracing = job->tracing;
    if (!tracing)
        return;
    for (pxi_list *link; (link = pxi_list_first (&tracing->sent));)
        given_up (agent, PXI_LIST_ENTRY (link, tracing_sent, in_job), PXI_TRACED_CANCELLED);
    if (tracing->root) { /* records of cancelled attempts still arrive */
        pxi_root **place =
            &agent->look->traced_late[agent->look->n_traced_late++ % PXI_TRACED_LATE_MAX];
        pxi_root_release (*place);
        *place = tracing->root;
    } else {
        pass_on (agent, tracing, NULL);
    }
    agent->look->n_tracing--;
    job->tracing = NULL;
    free (tracing->pending);
    free (tracing);
}

void pxi_tracing_fini (pxi_agent *agent)
{
    PXI_ASSERT (agent->look->n_tracing == 0);
    for (uint32_t i = 0; i < PXI_TRACED_LATE_MAX; i++)
        pxi_root_release (agent->look->traced_late[i]);
    pxi_map_fini (&agent->look->traced_sent);
}
