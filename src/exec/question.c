/* The task's side of peerexec/ask.h. The agent passes the question on, and answers exactly once. The task keeps its
 * slot meanwhile, so a peer has at most PX_ASK_AHEAD_MAX questions for each slot.
 *
 * Threads: waiters are under pool->lock; each lies on the stack of its task. */
#include <peerexec/ask.h>

#include "base/thread.h"
#include "exec/fiber.h"
#include "exec/talk.h"
#include "exec/task.h"
#include "exec/wait.h"

/* Between two looks of a thread without a task at whether the job goes on. */
#define LOOK_NS (100 * PXI_MS)
#define GRACE_NS PXI_SECOND /* for which a cancelled task still waits */

typedef struct waiter {
    pxi_list in_pool;
    pxi_cmd_answer answer;
    bool is_answered;
    pthread_cond_t answered;
} waiter;

void pxi_question_answered (pxi_pool *pool, pxi_cmd_answer *answer)
{
    waiter *found =
        PXI_LIST_FIND (waiter, one, in_pool, &pool->questions, one->answer.token == answer->token);
    if (!found || found->is_answered)
        return;
    found->answer = *answer;
    found->is_answered = true;
    answer->bytes = NULL;
    pthread_cond_signal (&found->answered);
}

/* Wait for the answer, whose reference is the caller's, unless it is not wanted. */
static px_err await (pxi_pool *pool, const px_task *task, waiter *own, bool is_wanted)
{
    pthread_mutex_lock (&pool->lock);
    while (!own->is_answered && is_wanted) {
        if (!task)
            pxi_wait (&pool->lock, &own->answered, px_deadline_ns (LOOK_NS));
        is_wanted = task ? pxi_task_wait (task, &own->answered) : !pool->close_asked;
    }
    if (!own->is_answered)
        pxi_pool_notify (pool, &PXI_NOTICE (ASK, ask, .token = own->answer.token));
    pxi_list_remove (&own->in_pool);
    pthread_mutex_unlock (&pool->lock);
    pthread_cond_destroy (&own->answered);
    return is_wanted ? (px_err)own->answer.err : PX_ECANCELLED;
}

static px_err fail (px_task *task, px_err err)
{
    const char *why = px_err_text (err);
    if (err == PX_ELOST)
        why = "the application's peer does not answer, or no longer has the job";
    else if (err == PX_ESTATE)
        why = "either the job does not accept questions (see px_job_options.question_context), or "
              "the peers are on different hosts and have no key";
    else if (err == PX_ETOOBIG)
        why = "the question or its answer is too large: " PXI_RESULT_RAISED;
    if (err != PX_ECANCELLED)
        px_task_fail_at (task, "", 0, "cannot send a question to the application: %s", why);
    return err;
}

/* Takes the question. await () must follow. */
static void post (pxi_pool *pool, pxi_note_ask question, waiter *own)
{
    *own = (waiter){0};
    pxi_wait_init_condition (&own->answered);
    pthread_mutex_lock (&pool->lock);
    own->answer.token = pool->config.id_base + ++pool->next_id;
    pxi_list_add_last (&pool->questions, &own->in_pool);
    question.token = own->answer.token;
    pxi_pool_notify (pool, &(pxi_notice){.kind = PXI_NOTE_ASK, .ask = question});
    pthread_mutex_unlock (&pool->lock);
}

/* After PX_OK, await () must follow. */
static px_err send_question (px_task *task, const void *bytes, size_t size, bool is_shared,
                             waiter *own)
{
    pxi_pool *pool = task->fiber->pool;
    pxi_fiber_bind (task->fiber); /* another application would answer differently */
    if (px_task_cancelled (task))
        return PX_ECANCELLED;
    if (size > PXI_QUESTION_SIZE_MAX)
        return fail (task, PX_ETOOBIG);
    pxi_bytes *question = pxi_task_trouble (task) ? pxi_bytes_copy (bytes, size) : NULL;
    if (!question)
        return PX_ENOMEM;
    post (pool, (pxi_note_ask){.bytes = question, .is_shared = is_shared}, own);
    return PX_OK;
}

/* Return whether the answer has come. A cancelled task may want to remove its files, or to save its state. */
static bool await_with_grace (pxi_pool *pool, const px_task *task, waiter *own)
{
    pthread_mutex_lock (&pool->lock);
    while (!own->is_answered && pxi_task_wait (task, &own->answered))
        continue;
    const uint64_t until_ns = px_deadline_ns (GRACE_NS);
    while (!own->is_answered && px_now_ns () < until_ns)
        pxi_wait (&pool->lock, &own->answered, until_ns);
    const bool is_answered = own->is_answered;
    pthread_mutex_unlock (&pool->lock);
    return is_answered;
}

px_err pxi_question_ask (pxi_pool *pool, const px_task *task, uint64_t heir, pxi_bytes *question,
                         pxi_bytes **answer)
{
    waiter own;
    post (pool, (pxi_note_ask){.bytes = question, .heir = heir}, &own);
    const px_err err = await (pool, task, &own, !task || await_with_grace (pool, task, &own));
    if (err == PX_OK)
        *answer = own.answer.bytes;
    else
        pxi_bytes_release (own.answer.bytes);
    return err;
}

px_err px_task_ask (px_task *task, const void *bytes, size_t size, const void **answer,
                    size_t *answer_size)
{
    waiter own;
    if (!task || (size && !bytes) || !answer || !answer_size)
        return PX_EINVAL;
    pxi_task_check_thread (task);
    px_err err = send_question (task, bytes, size, false, &own);
    if (err != PX_OK)
        return err;
    pxi_trouble *trouble = pxi_task_trouble (task);
    pxi_bytes_release (trouble->answer); /* only now: the question may be a part of it */
    err = await (task->fiber->pool, task, &own, true);
    trouble->answer = own.answer.bytes;
    if (err != PX_OK)
        return fail (task, err);
    *answer = pxi_bytes_data (trouble->answer);
    *answer_size = pxi_bytes_size (trouble->answer);
    return PX_OK;
}

static px_err ask_series (px_task *task, unsigned n_ahead, bool is_shared, px_ask_next_fn *next,
                          px_ask_answer_fn *take, void *context)
{
    waiter ring[PX_ASK_AHEAD_MAX];
    size_t n_sent = 0, n_done = 0;
    px_err err = PX_OK;
    if (!task || !n_ahead || n_ahead > PX_ASK_AHEAD_MAX || !next || !take)
        return PX_EINVAL;
    pxi_task_check_thread (task);
    for (bool has_more = true;;) {
        const void *bytes = NULL;
        size_t size = 0;
        while (err == PX_OK && has_more && n_sent - n_done < n_ahead &&
               (has_more = next (context, &bytes, &size))) {
            err = size && !bytes
                      ? PX_EINVAL
                      : send_question (task, bytes, size, is_shared, &ring[n_sent % n_ahead]);
            n_sent += err == PX_OK;
        }
        if (n_done == n_sent)
            return err;
        waiter *oldest = &ring[n_done++ % n_ahead];
        px_err found = await (task->fiber->pool, task, oldest, err == PX_OK);
        if (found == PX_OK)
            take (context, pxi_bytes_data (oldest->answer.bytes),
                  pxi_bytes_size (oldest->answer.bytes));
        else if (err == PX_OK)
            err = fail (task, found);
        pxi_bytes_release (oldest->answer.bytes);
    }
}

px_err px_task_ask_pipelined (px_task *task, unsigned n_ahead, px_ask_next_fn *next,
                              px_ask_answer_fn *take, void *context)
{
    return ask_series (task, n_ahead, false, next, take, context);
}

px_err px_task_ask_shared (px_task *task, unsigned n_ahead, px_ask_next_fn *next,
                           px_ask_answer_fn *take, void *context)
{
    return ask_series (task, n_ahead, true, next, take, context);
}
