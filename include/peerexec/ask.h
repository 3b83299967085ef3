/* Request and reply from any task to the application that submitted its job.
 *
 *     task, at any peer and any depth               application
 *                                                   px_job_options.question_context = ..., px_job_submit ()
 *     px_task_ask ()                        --->    px_peer_question ()
 *                                           <---    px_question_answer ()
 *
 * A question is delivered at least once. It comes again if it or its answer was lost with a connection, and if its task
 * runs again. So handlers must be idempotent. A slow link or a slow application repeats nothing.
 *
 * Only peers that exchange files (peerexec/file.h) exchange questions: those with the same key, or of one user on one
 * host. The result of a task that has asked is not reused by other jobs. */
#ifndef PEEREXEC_ASK_H
#define PEEREXEC_ASK_H

#include <peerexec/job.h>
#include <peerexec/peer.h>
#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Made by the library only. All of it is valid until px_question_answer (). */
typedef struct px_question {
    void *context;         /* px_job_options.question_context of the task's job */
    const char *peer_name; /* where the task runs */
    const void *bytes;     /* aligned to 8 */
    size_t size;
} px_question;

/** Ask the application that submitted the job. Waits for the answer, however long the application takes, and keeps the
 *  slot meanwhile. Question and answer may be empty.
 *  Ownership: the bytes are copied; the answer is aligned to 8, and is the task's until its next call or its end
 *  Errors:    PX_EINVAL, PX_ENOMEM, PX_ECANCELLED, PX_ELOST the submitting peer is gone or no longer has the job,
 *             PX_ESTATE the job takes no questions, or one of the two peers is of an earlier release or may not ask,
 *             PX_ETOOBIG over result_size_max of the submitting peer. Also the error of px_question_answer ()
 *  Threads:   the task's own
 *  Since:     0.4 */
PX_API px_err px_task_ask (px_task *task, const void *bytes, size_t size, const void **answer,
                           size_t *answer_size);

/** Take the next question of any job of this peer. Questions of jobs that have ended are skipped, but a job may end
 *  while this call returns: keep its context valid until the threads that take questions are done with it.
 *  Units:     deadline_ns absolute, px_now_ns (); 0 = do not wait; PX_FOREVER
 *  Ownership: *question is the caller's, who must answer it before px_peer_close ()
 *  Errors:    PX_EINVAL, PX_ETIMEOUT, PX_EEND px_peer_questions_end () was called, PX_ESTATE another process has opened
 *             the peer
 *  Threads:   any but a task's, also several at once. All must have returned before px_peer_close ()
 *  Since:     0.4 */
PX_API px_err px_peer_question (px_peer *peer, uint64_t deadline_ns, px_question **question);

/** Answer a question, at any time and in any order. It is no error if the job was freed or the task is gone.
 *  Ownership: the bytes are copied; the question is freed and set to NULL, also on error
 *  Errors:    PX_EINVAL, PX_ENOMEM, PX_ETOOBIG over 128 MiB: the task gets the same error. PX_ESTATE another process
 *             has opened the peer
 *  Threads:   any
 *  Since:     0.4 */
PX_API px_err px_question_answer (px_question **question, const void *bytes, size_t size);

/** Take no more questions: px_peer_question () returns PX_EEND, also in threads that wait. Tasks whose questions were
 *  not taken get PX_ESTATE. Questions that were taken must still be answered.
 *  Threads:   any
 *  Since:     0.4 */
PX_API void px_peer_questions_end (px_peer *peer);

#ifdef __cplusplus
}
#endif
#endif
