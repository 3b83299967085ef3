/* Questions of tasks for the application of this peer: the answering side of dialog.h.
 *
 * A question waits in the queue, is with the application, and is then remembered until the last byte of its answer has
 * left. Only the loop frees it, and never while the application has it.
 *
 * A question that begins with PXI_CHECK_MARK goes to the job's executor instead (exec/purity/purity.h).
 *
 * Threads: the queue is under its lock. The application writes `answer` and `err` of a question that it has taken, and
 * hands it back through the inbox. All else is the loop's. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/agent.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/process/executors.h"
#include "agent/root.h"
#include "agent/transfer/state.h"
#include "base/thread.h"

/* Each slot has only a few questions. Beyond this number, askers repeat theirs until there is room. */
enum { QUESTIONS_MAX = 1 << 16 };

typedef struct pxi_question {
    px_question shown; /* first: the application's pointer is to this */
    pxi_list in_all, in_queue;
    pxi_agent *agent;
    pxi_root *root; /* NULL at an heir */
    pxi_bytes *bytes;
    char peer_name[PXI_NAME_SIZE];
    uint64_t peer, number, frame_max;
    pxi_link link;     /* by which the asking peer has spoken last, */
    uint64_t heard_ns; /* and when */
    enum { OPEN, ANSWERED, SENT } state;
    bool is_forgotten; /* its task no longer waits */
    bool is_shared;
    uint64_t executor, token; /* of a question that an executor answers; else 0 */
    pxi_piece_name name;      /* of its answer, if it is shared */
    pxi_bytes *answer;
    px_err err;
    pxi_dialog_sent sent;
    pxi_stall stall;      /* of px_question_note_idle () */
    atomic_uint deferred; /* its cause, if that is why the answer has to wait */
} pxi_question;

static void sweep (pxi_agent *agent, void *unused);

static void question_free (pxi_question *question)
{
    question->agent->travel->questions.n--;
    pxi_list_remove (&question->in_all);
    if (question->root)
        pxi_root_release (question->root);
    pxi_bytes_release (question->bytes);
    pxi_bytes_release (question->answer);
    free (question);
}

void pxi_questions_init (pxi_questions *questions)
{
    PXI_LISTS_INIT (&questions->all, &questions->queue);
    pxi_wait_init (&questions->lock, &questions->changed);
}

void pxi_questions_fini (pxi_agent *agent)
{
    pxi_questions *questions = &agent->travel->questions;
    PXI_LIST_EACH_OF_SAFE (pxi_question, question, in_all, &questions->all)
        question_free (question);
    pthread_cond_destroy (&questions->changed);
    pthread_mutex_destroy (&questions->lock);
}

/* Take an open question out of the queue. Return false if the application has it. */
static bool withdraw (pxi_question *question)
{
    pxi_questions *questions = &question->agent->travel->questions;
    pthread_mutex_lock (&questions->lock);
    bool is_queued = pxi_list_holds (&question->in_queue);
    pxi_list_remove (&question->in_queue);
    pthread_mutex_unlock (&questions->lock);
    return is_queued;
}

static void sweep_after (pxi_agent *agent, uint64_t wait_ns)
{
    pxi_dialog_wake (agent, &agent->travel->questions.due, sweep, pxi_clock_ns () + wait_ns);
}

/* ---- answers --------------------------------------------------------------------------------- */

/* If the transport refuses the answer, it is kept for another try. */
static void send_answer (pxi_agent *agent, void *argument)
{
    pxi_question *question = argument;
    const pxi_dialog_message message = {.kind = PXI_DIALOG_ANSWER,
                                        .peer = question->peer,
                                        .link = question->link,
                                        .number = question->number,
                                        .size = pxi_bytes_size (question->answer),
                                        .frame_max = question->frame_max,
                                        .err = question->err,
                                        .bytes = question->answer};
    if (question->stall.cause)
        pxi_core_note_stall (agent->core, pxi_clock_ns (), question->peer, &question->stall,
                             message.size);
    if (question->is_shared)
        pxi_relayed_sent (agent, question->name, question->answer);
    bool is_sent =
        question->is_forgotten || pxi_dialog_send (agent, &message, &question->sent) == PX_OK;
    if (is_sent && !question->sent.large.number) {
        question_free (question);
        return;
    }
    question->state = is_sent ? SENT : ANSWERED;
    if (is_sent) {
        pxi_bytes_release (question->answer);
        question->answer = NULL;
    }
    sweep_after (agent, PXI_DIALOG_RETRY_NS);
}

static void forget (pxi_agent *agent, pxi_question *question)
{
    question->is_forgotten = true;
    pxi_dialog_drop (agent, &question->sent);
    if (question->state != OPEN || withdraw (question))
        question_free (question);
}

static void sweep (pxi_agent *agent, void *unused)
{
    pxi_questions *questions = &agent->travel->questions;
    uint64_t now_ns = pxi_clock_ns ();
    PXI_LIST_EACH_OF_SAFE (pxi_question, question, in_all, &questions->all) {
        if (pxi_core_waits_for_peer (agent->core, question->peer))
            question->heard_ns = now_ns;
        bool is_silent = question->peer != agent->id &&
                         now_ns - question->heard_ns > pxi_dialog_lost_ns (agent, question->peer);
        bool is_over = question->state == SENT   ? !pxi_dialog_is_sending (agent, &question->sent)
                       : question->state == OPEN ? is_silent && withdraw (question)
                                                 : is_silent;
        if (is_over)
            question_free (question);
        else if (question->state == ANSWERED)
            send_answer (agent, question);
    }
    if (questions->n)
        sweep_after (agent, PXI_DIALOG_CHECK_NS);
}

/* ---- messages -------------------------------------------------------------------------------- */

static void reply (pxi_agent *agent, const pxi_dialog_message *to, pxi_dialog_kind kind, px_err err)
{
    const pxi_dialog_message message = {.kind = kind,
                                        .peer = to->peer,
                                        .link = to->link,
                                        .number = to->number,
                                        .round = to->round,
                                        .err = err};
    pxi_dialog_send (agent, &message, NULL);
}

/* Return whether the application still takes questions, and put `question` into the queue if so. */
static bool enqueue (pxi_questions *questions, pxi_question *question)
{
    pthread_mutex_lock (&questions->lock);
    bool is_open = !questions->is_ended;
    if (is_open)
        pxi_list_add_last (&questions->queue, &question->in_queue);
    pthread_mutex_unlock (&questions->lock);
    pthread_cond_signal (&questions->changed);
    return is_open;
}

static bool is_check (const pxi_bytes *bytes)
{
    const uint64_t mark = PXI_CHECK_MARK;
    return pxi_bytes_size (bytes) >= sizeof mark &&
           !memcmp (pxi_bytes_data (bytes), &mark, sizeof mark);
}

static void pass_to_executor (pxi_agent_executor *executor, pxi_question *question)
{
    question->executor = executor->number;
    question->token = ++question->agent->travel->questions.n_checks;
    pxi_executors_submit (executor, PXI_COMMAND (CHECK, answer, .token = question->token,
                                                 .bytes = pxi_bytes_acquire (question->bytes)));
}

void pxi_questions_checked (pxi_agent *agent, uint64_t executor, const pxi_note_ask *answer)
{
    PXI_LIST_EACH_OF_SAFE (pxi_question, question, in_all, &agent->travel->questions.all) {
        if (question->executor != executor || (answer->token && question->token != answer->token))
            continue;
        question->executor = 0;
        question->err = answer->bytes ? PX_OK : PX_ELOST;
        question->answer = pxi_bytes_acquire (answer->bytes);
        send_answer (agent, question);
    }
}

static px_err add (pxi_agent *agent, const pxi_agent_job *job, const pxi_dialog_message *message)
{
    pxi_questions *questions = &agent->travel->questions;
    pxi_root *root = job->root;
    const bool is_for_executor = is_check (message->bytes);
    pxi_agent_executor *executor = pxi_map_pointer (&agent->executors, job->root_executor);
    if (is_for_executor ? !executor || executor->job != job : !root)
        return PX_ELOST;
    if (message->bytes && !is_for_executor && !root->question_context)
        return PX_ESTATE;
    pxi_question *question = message->bytes ? malloc (sizeof *question) : NULL;
    if (!question)
        return PX_ENOMEM;
    *question = (pxi_question){.shown = {root ? root->question_context : NULL, question->peer_name,
                                         pxi_bytes_data (message->bytes), message->size},
                               .agent = agent,
                               .root = root ? pxi_root_acquire (root) : NULL,
                               .bytes = pxi_bytes_acquire (message->bytes),
                               .peer = message->peer,
                               .number = message->number,
                               .frame_max = message->frame_max,
                               .link = message->link,
                               .heard_ns = pxi_clock_ns ()};
    question->is_shared = message->round != 0;
    if (question->is_shared)
        question->name = pxi_dialog_name (job->id, message->bytes);
    const char *name = pxi_core_name_of (agent->core, message->peer);
    snprintf (question->peer_name, sizeof question->peer_name, "%s",
              *name ? name : pxi_mail_name (agent, message->peer));
    pxi_list_init (&question->in_queue);
    pxi_list_add_last (&questions->all, &question->in_all);
    questions->n++;
    int is_fetching = -1;
    if (is_for_executor) {
        pass_to_executor (executor, question);
    } else if (root->module->take_question
                   ? !root->module->take_question (&question->shown, message->peer, &is_fetching)
                   : !enqueue (questions, question)) {
        question_free (question);
        return PX_ESTATE;
    }
    sweep_after (agent, PXI_DIALOG_CHECK_NS);
    if (is_fetching >= 0)
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_FETCHING,
                                            .job = job->id,
                                            .peer = message->peer,
                                            .flag = is_fetching});
    return PX_OK;
}

/* Take an ASK or a CHECK of a question that is not here. */
static px_err take_new (pxi_agent *agent, const pxi_dialog_message *message)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, message->job);
    if (!job || (!job->root && !job->root_executor))
        return PX_ELOST;
    if (message->size > agent->config.result_size_max)
        return PX_ETOOBIG;
    bool has_room = agent->travel->questions.n < QUESTIONS_MAX || message->peer == agent->id;
    if (has_room && message->kind == PXI_DIALOG_ASK)
        return add (agent, job, message);
    reply (agent, message, has_room ? PXI_DIALOG_LACK : PXI_DIALOG_HAVE, PX_OK);
    return PX_OK;
}

void pxi_questions_receive (pxi_agent *agent, const pxi_dialog_message *message)
{
    if (!message->is_trusted) {
        reply (agent, message, PXI_DIALOG_ANSWER, PX_ESTATE);
        return;
    }
    pxi_question *question =
        PXI_LIST_FIND (pxi_question, one, in_all, &agent->travel->questions.all,
                       one->number == message->number && one->peer == message->peer);
    if (message->kind == PXI_DIALOG_FORGET) {
        if (question)
            forget (agent, question);
    } else if (question) {
        question->link = message->link;
        question->heard_ns = pxi_clock_ns ();
        reply (agent, message, PXI_DIALOG_HAVE, PX_OK);
    } else {
        px_err err = take_new (agent, message);
        if (err != PX_OK)
            reply (agent, message, PXI_DIALOG_ANSWER, err);
    }
}

/* ---- applications ---------------------------------------------------------------------------- */

/* Give a question that was taken out of the queue back to the loop. Takes the reference of `answer`. */
static void hand_back (pxi_question *question, px_err err, pxi_bytes *answer)
{
    question->err = err;
    question->answer = answer;
    if (!pxi_agent_post (question->agent, send_answer, question))
        pxi_agent_call (question->agent, send_answer, question); /* which needs no memory */
}

/* With the lock. NULL = the queue is empty. */
static pxi_question *dequeue (pxi_questions *questions)
{
    pxi_question *question = PXI_LIST_FIRST (pxi_question, in_queue, &questions->queue);
    if (question)
        pxi_list_remove (&question->in_queue);
    return question;
}

px_err pxi_questions_next (pxi_agent *agent, uint64_t deadline_ns, px_question **next)
{
    pxi_questions *questions = &agent->travel->questions;
    for (;;) {
        pthread_mutex_lock (&questions->lock);
        while (!questions->is_ended && pxi_list_is_empty (&questions->queue) && deadline_ns &&
               pxi_wait (&questions->lock, &questions->changed, deadline_ns))
            continue;
        bool is_ended = questions->is_ended;
        pxi_question *question = is_ended ? NULL : dequeue (questions);
        pthread_mutex_unlock (&questions->lock);
        if (!question)
            return is_ended ? PX_EEND : PX_ETIMEOUT;
        if (!pxi_root_is_done (question->root)) {
            *next = &question->shown;
            return PX_OK;
        }
        hand_back (question, PX_ELOST, NULL);
    }
}

void pxi_questions_note_stall (px_question *shown, const pxi_stall *stall)
{
    pxi_question *question = (pxi_question *)shown;
    question->stall = *stall;
    question->deferred = stall->n ? PX_IDLE_NONE : stall->cause;
}

pxi_stall pxi_questions_deferred (const pxi_agent *agent, const pxi_root *root)
{
    pxi_stall found = {0};
    PXI_LIST_EACH_OF (const pxi_question, question, in_all, &agent->travel->questions.all) {
        const px_idle_cause cause = question->deferred;
        if (cause && question->root == root && question->state == OPEN && !question->is_forgotten)
            found = (pxi_stall){.cause = cause, .n = found.n + 1};
    }
    return found;
}

void pxi_questions_answer_bytes (px_question *shown, px_err err, pxi_bytes *answer)
{
    pxi_question *question = (pxi_question *)shown;
    pxi_bytes_release (question->bytes);
    question->bytes = NULL;
    hand_back (question, err, answer);
}

px_err pxi_questions_answer (px_question *shown, const void *bytes, size_t size, void *owned)
{
    pxi_question *question = (pxi_question *)shown;
    if (!pxi_agent_is_here (question->agent)) {
        free (owned);
        return PX_ESTATE;
    }
    px_err err = size && !bytes ? PX_EINVAL : size > PXI_DIALOG_ANSWER_MAX ? PX_ETOOBIG : PX_OK;
    pxi_bytes *answer = err != PX_OK ? NULL
                        : owned      ? pxi_bytes_borrow (owned, size, free, owned)
                                     : pxi_bytes_copy (bytes, size);
    if (!answer)
        free (owned);
    if (err == PX_OK && !answer)
        err = PX_ENOMEM;
    pxi_questions_answer_bytes (shown, err, answer);
    return err;
}

void pxi_questions_end (pxi_agent *agent)
{
    pxi_questions *questions = &agent->travel->questions;
    for (;;) {
        pthread_mutex_lock (&questions->lock);
        questions->is_ended = true;
        pthread_cond_broadcast (&questions->changed);
        pxi_question *question = dequeue (questions);
        pthread_mutex_unlock (&questions->lock);
        if (!question)
            return;
        hand_back (question, PX_ESTATE, NULL);
    }
}
