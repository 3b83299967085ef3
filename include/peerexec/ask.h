/* Requests from a task to the application that submitted its job. Any task, on any peer and at any depth, can ask a
 * question and wait for the answer. Use this when a task needs something that only the application has, and you cannot
 * pass it as input in advance.
 *
 * The application sets px_job_options.question_context, submits the job, and answers in one of its threads:
 *
 *     static void answer_questions (px_peer *peer)
 *     {
 *         px_question *question;
 *         while (px_peer_question (peer, PX_FOREVER, &question) == PX_OK)
 *             px_question_answer (&question, "yes", 3);
 *     }
 *
 *     static px_err curious (px_task *task, const void *input, size_t input_size)
 *     {
 *         const void *answer;
 *         size_t size;
 *         PX_TRY (px_task_ask (task, "ready?", 6, &answer, &size));
 *         return px_task_return (task, answer, size);
 *     }
 *
 * A question is delivered at least once, so handlers must be idempotent. It is delivered again if a broken connection
 * loses the question or its answer, or if the task is retried. A slow link or a slow application does not cause a
 * repeat.
 *
 * As with files (see file.h), two peers exchange questions only if they have the same key, or belong to the same user
 * on the same host. Other jobs never reuse the result of a task that has asked a question. */
#ifndef PEEREXEC_ASK_H
#define PEEREXEC_ASK_H

#include <peerexec/job.h>
#include <peerexec/peer.h>
#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

/* A question from a task. Only the library creates this struct. All its fields are valid until
 * px_question_answer (). */
typedef struct px_question {
    void *context;         /* px_job_options.question_context of the task's job */
    const char *peer_name; /* name of the peer that runs the task */
    const void *bytes;     /* contents of the question, aligned to 8 bytes */
    size_t size;
} px_question;

/** Send a question to the application that submitted the job, and wait for its answer. There is no timeout, and the
 *  task keeps its slot while it waits. Both the question and the answer may be empty.
 *  Ownership: The library copies the question. The answer is aligned to 8 bytes, and is valid until the task asks again
 *             or returns.
 *  Errors:    PX_ELOST if the submitting peer is gone or no longer has the job.
 *             PX_ESTATE if the job accepts no questions, or if the two peers may not exchange questions.
 *             PX_ETOOBIG if the question exceeds result_size_max of the submitting peer.
 *             Also PX_EINVAL, PX_ENOMEM, PX_ECANCELLED, and any error of px_question_answer ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_task_ask (px_task *task, const void *bytes, size_t size, const void **answer,
                           size_t *answer_size);

/* Provide the next question, which must stay valid until the next call. Return 0 if there are no more. */
typedef int px_ask_next_fn (void *context, const void **bytes, size_t *size);
/* Take an answer, which is valid only during the call. */
typedef void px_ask_answer_fn (void *context, const void *answer, size_t size);

enum { PX_ASK_AHEAD_MAX = 16 };

/** Send a series of questions, with up to `n_ahead` of them unanswered at a time, and wait for all answers. Use this to
 *  stream data to the application without waiting a round trip for each part. The application may get the questions
 *  in any order, but `take` gets the answers in the order of the questions. After an error, neither function is called
 *  again.
 *  Ownership: The library copies each question.
 *  Errors:    PX_EINVAL if `n_ahead` is 0 or exceeds PX_ASK_AHEAD_MAX. Otherwise as for px_task_ask ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_task_ask_pipelined (px_task *task, unsigned n_ahead, px_ask_next_fn *next,
                                     px_ask_answer_fn *take, void *context);

/** Work like px_task_ask_pipelined (), for questions that tasks on many hosts ask. The application must give equal
 *  questions of one job equal answers. A task may then get an answer from another host that has asked the same
 *  question, so the application sends it about once. This is worthwhile for answers of about 1 MiB. Empty answers are
 *  not shared.
 *  Ownership: The library copies each question.
 *  Errors:    The same as for px_task_ask_pipelined ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_task_ask_shared (px_task *task, unsigned n_ahead, px_ask_next_fn *next,
                                  px_ask_answer_fn *take, void *context);

/** Wait for the next question from any job of this peer. Questions of jobs that have ended are skipped. However, a job
 *  may end just as this call returns. Keep each job's context valid until all threads that handle questions have
 *  finished using it.
 *  Units:     `deadline_ns` is a time of px_now_ns (). With 0 the call only polls, and PX_FOREVER means no limit.
 *  Ownership: The caller owns *question, and must answer it before px_peer_close ().
 *  Errors:    PX_EEND if px_peer_questions_end () was called.
 *             PX_ESTATE if another process opened the peer.
 *             Also PX_EINVAL and PX_ETIMEOUT.
 *  Threads:   Call it from any thread, but not from a task. Several threads may wait at once, and all of them must have
 *             returned before px_peer_close ().
 *  Since:     0.4 */
PX_API px_err px_peer_question (px_peer *peer, uint64_t deadline_ns, px_question **question);

/** Send the answer to a question. You may answer questions at any time and in any order. It is not an error if the job
 *  has been freed or the task no longer exists.
 *  Ownership: The library copies the answer. It frees *question and sets it to NULL, even after an error.
 *  Errors:    PX_EINVAL, PX_ENOMEM, or PX_ETOOBIG if the answer exceeds 128 MiB. The task gets the same error.
 *             PX_ESTATE if another process opened the peer.
 *  Threads:   Call it from any thread.
 *  Since:     0.4 */
PX_API px_err px_question_answer (px_question **question, const void *bytes, size_t size);

/** Work like px_question_answer (), but without copying the answer. Use this for answers of megabytes.
 *  Ownership: `bytes` must come from malloc (). The library frees it, even after an error.
 *  Errors:    The same as for px_question_answer ().
 *  Threads:   Call it from any thread.
 *  Since:     0.6 */
PX_API px_err px_question_answer_owned (px_question **question, void *bytes, size_t size);

/** Stop accepting questions. From now on px_peer_question () returns PX_EEND, also in threads that are already waiting.
 *  Tasks whose questions are still queued get PX_ESTATE. You must still answer the questions that you have already
 *  received.
 *  Threads:   Call it from any thread.
 *  Since:     0.4 */
PX_API void px_peer_questions_end (px_peer *peer);

#ifdef __cplusplus
}
#endif
#endif
