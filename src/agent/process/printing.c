/* The way of text that tasks print in executor processes (process/lines.c) to the application that submitted their
 * job.
 *
 * Text goes to the job's root, if that runs here, or to a master, which passes it on. It takes the way of the
 * results and leaves before them: so it has all arrived when the job has ended. Meanwhile it leaves every HOLD_NS.
 *
 * Every queue on the way is bounded. A task waits only while its pipe is full. Text that finds no room is counted,
 * and the count stands in its place. If the root runs here and no application waits for the job here, the last text
 * is kept and told with the outcome. Text goes to the log if its master is unknown, or no application wants it.
 *
 * A program of px_main () wants each line once. In its jobs, text names its attempt, and the master passes it on when
 * it uses that attempt's result (process/unsettled.c). Tasks of such a job wait while their text cannot leave. */
#include "agent/process/printing.h"

#include <stdlib.h>
#include <string.h>

#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/mail.h"
#include "agent/process/executors.h"
#include "agent/process/spare_text.h"
#include "agent/process/unsettled.h"
#include "agent/root.h"
#include "agent/state.h"
#include "base/clock.h"
#include "wire/codec.h"
#include "wire/text.h"

enum {
    HELD_MAX = 4 << 20, /* bytes for other peers, of one job */
    CLOGGED_AT = 64,    /* messages that wait for a master: the rest of its queue is for results */
    BACKLOG_MAX = 512 << 10, /* bytes for other peers, from which on tasks that print once wait */
    SHARE_MIN = 64 << 10,    /* bytes a second that a peer of a large cluster may send */
};
#define HOLD_NS (100 * PXI_MS)
#define RATE_MAX (UINT64_C (64) << 20) /* bytes a second that all peers together may send */

/* The last text that the tasks of a job have printed, and how many bytes came before it. */
struct pxi_last {
    pxi_outputs outputs;
    uint64_t left_out;
};

/* Text for another peer. */
typedef struct pxi_printing {
    pxi_outputs outputs;
    uint32_t n_hops;  /* that some of it has behind it */
    uint64_t paid_ns; /* until when this peer's share of the rate is used up */
} pxi_printing;

/* ---- the log --------------------------------------------------------------------------------- */

static void log_piece (pxi_agent *agent, const pxi_output *piece)
{
    const char *at = piece->text, *end = at + piece->size;
    while (at < end && pxi_log_wants (&agent->log, PX_LOG_NOTICE)) {
        const char *newline = memchr (at, '\n', (size_t)(end - at));
        const char *line_end = newline ? newline : end;
        char text[PXI_LOG_TEXT_MAX];
        pxi_text_clean (text, sizeof text - 1, at, (size_t)(line_end - at));
        pxi_log (&agent->log, PX_LOG_NOTICE, "output", "%s%s%s: %s", piece->task,
                 piece->task[0] ? " on " : "", piece->peer, text);
        at = line_end + 1;
    }
}

/* ---- passing on ------------------------------------------------------------------------------ */

/* Fill a message from the queue. The items are freed after it was sent. */
static void fill (pxi_outputs *outputs, pxi_output_batch *batch, pxi_outputs_item **items)
{
    size_t size = pxi_outputs_next_size (outputs);
    uint64_t master = pxi_outputs_next_master (outputs);
    for (batch->n = 0; batch->n < PXI_OUTPUT_BATCH_MAX && size <= PXI_OUTPUT_TEXT_MAX; batch->n++) {
        pxi_outputs_item *item =
            pxi_outputs_next_master (outputs) == master ? pxi_outputs_take (outputs) : NULL;
        if (!item)
            return;
        items[batch->n] = item;
        batch->pieces[batch->n] = item->piece;
        size += pxi_outputs_next_size (outputs);
    }
}

static bool is_clogged (pxi_agent *agent, uint64_t master)
{
    const pxi_seen *seen = pxi_mail_seen (agent, master);
    return seen && pxi_transport_waiting (agent->transport, seen->link) >= CLOGGED_AT;
}

/* Send text to `master`, unless it names another one. `address` is that of a result that follows, so that the text
 * takes the same way and comes first. */
static void pass_on (pxi_agent *agent, pxi_agent_job *job, uint64_t master,
                     const pxi_address *address)
{
    pxi_printing *printing = job->printing;
    pxi_outputs_item *items[PXI_OUTPUT_BATCH_MAX];
    pxi_output_batch *batch = malloc (sizeof *batch);
    while (batch && !pxi_outputs_is_empty (&printing->outputs)) {
        uint64_t named = pxi_outputs_next_master (&printing->outputs), to = named ? named : master;
        const pxi_seen *seen = pxi_mail_seen (agent, to);
        *batch = (pxi_output_batch){.job = job->id, .n_hops = printing->n_hops};
        fill (&printing->outputs, batch, items);
        if (seen)
            pxi_tell (agent, to == master ? address : NULL, seen->link, PXI_OUTPUT, 0,
                      pxi_output_encode (batch));
        for (uint32_t i = 0; i < batch->n; i++) {
            if (!seen)
                log_piece (agent, &items[i]->piece);
            free (items[i]);
        }
    }
    printing->n_hops = 0;
    free (batch);
}

static bool has_printed (const pxi_agent_job *job)
{
    return job->printing && !pxi_outputs_is_empty (&job->printing->outputs);
}

/* The master of the oldest run here: its result is the last that is waited for. */
static uint64_t master_of (const pxi_agent_job *job)
{
    const pxi_list *link = job->executor ? pxi_list_first (&job->executor->runs) : NULL;
    const pxi_agent_run *oldest = link ? PXI_LIST_ENTRY (link, pxi_agent_run, in_executor) : NULL;
    return oldest && oldest->master ? oldest->master : job->masters[0];
}

static bool is_master (const pxi_agent_job *job, uint64_t peer)
{
    for (uint32_t i = 0; i < PXI_MASTERS_MAX; i++) {
        if (job->masters[i] == peer)
            return true;
    }
    return false;
}

/* ---- the last text of a job ------------------------------------------------------------------ */

/* Keep the last text of a job, if this peer tells others the outcome. */
static void keep_last (pxi_agent *agent, pxi_agent_job *job, const pxi_output *piece)
{
    if (!job->last && pxi_core_root (agent->core, job->id).tells_outcome) {
        job->last = calloc (1, sizeof *job->last);
        if (job->last)
            pxi_outputs_init (&job->last->outputs, HELD_MAX);
    }
    if (!job->last)
        return;
    pxi_outputs_add (&job->last->outputs, piece);
    while (job->last->outputs.size > PXI_OUTPUT_TEXT_MAX) {
        pxi_outputs_item *oldest = pxi_outputs_take (&job->last->outputs);
        job->last->left_out += oldest->piece.left_out + oldest->piece.size;
        free (oldest);
    }
}

pxi_bytes *pxi_printing_last (const pxi_agent_job *job)
{
    pxi_outputs_item *items[PXI_OUTPUT_BATCH_MAX];
    pxi_output_batch *batch = job && job->last ? malloc (sizeof *batch) : NULL;
    if (!batch)
        return NULL;
    *batch = (pxi_output_batch){.job = job->id};
    fill (&job->last->outputs, batch, items);
    if (batch->n)
        batch->pieces[0].left_out += job->last->left_out;
    pxi_bytes *encoded = batch->n ? pxi_output_encode (batch) : NULL;
    for (uint32_t i = 0; i < batch->n; i++)
        free (items[i]);
    free (batch);
    return encoded;
}

/* ---- while the job is here ------------------------------------------------------------------- */

/* Send the text of an adopted result, which is sent in a message of its own, and only once. */
static void send_spare_text (pxi_agent *agent, const pxi_action *send, const pxi_returned *result)
{
    pxi_spare_text *text = pxi_spare_text_find (agent, result->blob);
    const pxi_seen *seen = text ? pxi_mail_seen (agent, send->message.to) : NULL;
    pxi_output_batch *batch = seen ? malloc (sizeof *batch) : NULL;
    if (!batch)
        return;
    pxi_outputs copy;
    pxi_outputs_item *items[PXI_OUTPUT_BATCH_MAX];
    pxi_outputs_init (&copy, UINT64_MAX);
    PXI_LIST_EACH_OF (const pxi_outputs_item, item, in_outputs, &text->outputs.items) {
        pxi_output piece = item->piece;
        piece.key = text->prints_once ? result->key : (pxi_key){0};
        pxi_outputs_add (&copy, &piece);
    }
    while (!pxi_outputs_is_empty (&copy)) {
        *batch = (pxi_output_batch){.job = text->job};
        fill (&copy, batch, items);
        pxi_tell (agent, &send->address, seen->link, PXI_OUTPUT, 0, pxi_output_encode (batch));
        for (uint32_t i = 0; i < batch->n; i++)
            free (items[i]);
    }
    free (batch);
}

void pxi_printing_sends (pxi_agent *agent, const pxi_action *action)
{
    if (action->message.kind == PXI_RESULT)
        send_spare_text (agent, action, action->message.result.results);
    if (!agent->n_printing || action->message.kind != PXI_RESULT)
        return;
    PXI_LIST_EACH_OF (pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (!has_printed (job) || !(job->prints_once || is_master (job, action->message.to)))
            continue;
        if (is_clogged (agent, action->message.to) && !job->prints_once)
            pxi_outputs_drop (&job->printing->outputs);
        pass_on (agent, job, action->message.to, &action->address);
    }
}

static void wait_for_more (pxi_agent *agent)
{
    if (!pxi_heap_holds (&agent->printing.node))
        pxi_agent_alarm_after (agent, &agent->printing, pxi_printing_alarm, agent, HOLD_NS);
}

void pxi_printing_alarm (pxi_agent *agent, void *unused)
{
    PXI_LIST_EACH_OF (pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (!has_printed (job))
            continue;
        if (is_clogged (agent, master_of (job)))
            wait_for_more (agent);
        else
            pass_on (agent, job, master_of (job), NULL);
    }
}

void pxi_printing_end (pxi_agent *agent, pxi_agent_job *job)
{
    pxi_unsettled_free (&job->unsettled);
    if (job->last)
        pxi_outputs_fini (&job->last->outputs);
    free (job->last);
    job->last = NULL;
    if (!job->printing)
        return;
    if (has_printed (job))
        pass_on (agent, job, master_of (job), NULL);
    pxi_outputs_fini (&job->printing->outputs);
    free (job->printing);
    job->printing = NULL;
    agent->n_printing--;
}

/* ---- taking ---------------------------------------------------------------------------------- */

static bool ensure_printing (pxi_agent *agent, pxi_agent_job *job)
{
    if (job->printing)
        return true;
    job->printing = calloc (1, sizeof *job->printing);
    if (!job->printing)
        return false;
    pxi_outputs_init (&job->printing->outputs, HELD_MAX);
    agent->n_printing++;
    return true;
}

/* Each peer has an equal share of the rate, and may send that of a second at once. */
static bool may_come (const pxi_agent *agent, pxi_printing *printing, uint64_t size)
{
    uint64_t share = RATE_MAX / (agent->n_peers + 1), now_ns = pxi_clock_ns ();
    uint64_t from_ns = printing->paid_ns > now_ns ? printing->paid_ns : now_ns;
    uint64_t cost_ns = size * PXI_SECOND / (share > SHARE_MIN ? share : SHARE_MIN);
    if (from_ns + cost_ns > now_ns + PXI_SECOND)
        return false;
    printing->paid_ns = from_ns + cost_ns;
    return true;
}

static void hold (pxi_agent *agent, pxi_agent_job *job, const pxi_output *piece, uint32_t n_hops)
{
    if (!ensure_printing (agent, job))
        return;
    pxi_printing *printing = job->printing;
    printing->n_hops = n_hops > printing->n_hops ? n_hops : printing->n_hops;
    if (job->prints_once || may_come (agent, printing, piece->size))
        pxi_outputs_add (&printing->outputs, piece);
    else
        printing->outputs.left_out += piece->left_out + piece->size;
    if (printing->outputs.size < PXI_OUTPUT_TEXT_MAX || is_clogged (agent, master_of (job)))
        wait_for_more (agent);
    else
        pass_on (agent, job, master_of (job), NULL);
}

void pxi_printing_take (pxi_agent *agent, pxi_job_id id, const pxi_output *piece, uint32_t n_hops)
{
    pxi_agent_job *job = pxi_jobs_find (agent, id);
    if (job && !job->root)
        keep_last (agent, job, piece);
    if (job && !job->root && n_hops < PXI_OUTPUT_HOPS_MAX)
        hold (agent, job, piece, n_hops);
    else if (!job || !job->root || !pxi_root_print (job->root, piece))
        log_piece (agent, piece);
}

bool pxi_printing_is_behind (pxi_agent *agent, pxi_job_id id)
{
    const pxi_agent_job *job = agent->n_printing ? pxi_jobs_find (agent, id) : NULL;
    return job && job->prints_once && job->printing && job->printing->outputs.size >= BACKLOG_MAX;
}

/* ---- each line once -------------------------------------------------------------------------- */

/* Keep text until its subtask has an outcome. If there is no room, it is used at once, after the attempt's earlier
 * text. */
static void keep (pxi_agent *agent, pxi_agent_job *job, uint64_t worker, pxi_output piece)
{
    pxi_outputs earlier;
    if (piece.left_out) /* perhaps of another attempt */
        pxi_printing_take (agent, job->id,
                           &(pxi_output){.stream = 1, .left_out = piece.left_out, .text = ""}, 0);
    piece.left_out = 0;
    if (pxi_unsettled_add (&job->unsettled, worker, &piece))
        return;
    pxi_unsettled_take (job->unsettled, piece.key.subtask, worker, &earlier);
    pxi_outputs_add (&earlier, &piece);
    for (pxi_outputs_item *item; (item = pxi_outputs_take (&earlier)); free (item)) {
        item->piece.key = (pxi_key){0};
        pxi_printing_take (agent, job->id, &item->piece, 0);
    }
}

void pxi_printing_of_run (pxi_agent *agent, pxi_job_id id, uint64_t run_id, const pxi_output *piece)
{
    pxi_agent_job *job = pxi_jobs_find (agent, id);
    pxi_agent_run *run = job ? pxi_map_pointer (&agent->runs, run_id) : NULL;
    bool is_attempt = run && !run->root && job->prints_once;
    pxi_output named = *piece;
    named.key = (pxi_key){0};
    named.master = 0;
    if (run)
        pxi_spare_text_add (agent, run, &named);
    named.key = is_attempt ? run->attempt.key : (pxi_key){0};
    named.master = is_attempt ? run->master : 0;
    if (is_attempt && !run->master)
        keep (agent, job, agent->id, named);
    else
        pxi_printing_take (agent, id, &named, 0);
}

static void use (pxi_agent *agent, pxi_agent_job *job, uint64_t subtask, uint64_t worker,
                 uint64_t run)
{
    pxi_outputs text;
    pxi_unsettled_take (job->unsettled, subtask, worker, &text);
    for (pxi_outputs_item *item; (item = pxi_outputs_take (&text)); free (item))
        pxi_printing_of_run (agent, job->id, run, &item->piece);
}

void pxi_printing_settle (pxi_agent *agent, pxi_agent_executor *executor, const pxi_action *outcome)
{
    if (executor->job && executor->job->unsettled)
        use (agent, executor->job, outcome->subtask,
             outcome->kind == PXI_DO_COMPLETE ? outcome->peer : 0, outcome->run);
}

void pxi_printing_adopted (pxi_agent *agent, const pxi_action *complete)
{
    const pxi_spare_text *text = pxi_spare_text_find (agent, complete->blob);
    if (!text)
        return;
    PXI_LIST_EACH_OF (const pxi_outputs_item, item, in_outputs, &text->outputs.items)
        pxi_printing_of_run (agent, text->job, complete->run, &item->piece);
    pxi_spare_text_forget (agent, complete->blob);
}

bool pxi_printing_is_direct (const pxi_agent_run *run)
{
    return run->executor->prints_once && !run->executor->process && !run->master && !run->root;
}

bool pxi_printing_hold (pxi_agent *agent, pxi_agent_executor *executor, const pxi_action *outcome,
                        const pxi_command *completion)
{
    if (!executor->job || !pxi_unsettled_has (executor->job->unsettled, outcome->subtask))
        return false;
    /* Only a retry whose stop has not been submitted yet can go on. */
    pxi_agent_run *retry =
        PXI_LIST_FIND (pxi_agent_run, run, in_executor, &executor->runs,
                       run->attempt.key.subtask == outcome->subtask &&
                           pxi_printing_is_direct (run) && pxi_heap_holds (&run->stop.node));
    if (!retry || !(retry->completion = malloc (sizeof *completion)))
        return false;
    *retry->completion = *completion;
    retry->below = outcome->run;
    pxi_agent_alarm_off (agent, &retry->stop);
    return true;
}

void pxi_printing_run_ended (pxi_agent *agent, const pxi_agent_run *run, pxi_result result)
{
    if (!run->completion)
        return;
    pxi_agent_job *job = pxi_jobs_find (agent, run->attempt.job);
    if (job)
        use (agent, job, run->attempt.key.subtask,
             result == PXI_RESULT_OK ? agent->id : run->completion->complete.who.peer, run->below);
    pxi_executors_submit (run->executor, *run->completion);
    free (run->completion);
}

bool pxi_printing_receives (pxi_agent *agent, uint64_t from, const pxi_bytes *body)
{
    pxi_output_batch *batch = malloc (sizeof *batch);
    px_err err =
        batch ? pxi_output_decode (pxi_bytes_data (body), pxi_bytes_size (body), batch) : PX_ENOMEM;
    for (uint32_t i = 0; err == PX_OK && i < batch->n; i++) {
        const pxi_output *piece = &batch->pieces[i];
        pxi_agent_job *job = pxi_jobs_find (agent, batch->job);
        if (!piece->key.subtask)
            pxi_printing_take (agent, batch->job, piece, batch->n_hops + 1);
        else if (job)
            keep (agent, job, from, *piece);
    }
    if (err == PX_OK)
        pxi_output_fini (batch);
    free (batch);
    return err == PX_OK || err == PX_ENOMEM;
}
