/* Why slots are idle although a job has tasks that wait. peer-top, the dashboard, peer-bench and --px-report show these
 * causes. The library finds most of them itself. An application that holds tasks back, or whose tasks wait inside their
 * slots, can add what only it knows. This never changes how the job runs. */
#ifndef PEEREXEC_IDLE_H
#define PEEREXEC_IDLE_H

#include <peerexec/ask.h>
#include <peerexec/job.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum px_idle_cause {
    PX_IDLE_NONE = 0,
    PX_IDLE_TRANSFER = 1,  /* tasks and their data are on their way */
    PX_IDLE_SHORT = 2,     /* the tasks are not worth sending */
    PX_IDLE_UNUSABLE = 3,  /* the host cannot run the job: see px_job_bystanders () */
    PX_IDLE_BUSY = 4,      /* other work uses the slot */
    PX_IDLE_NUMBER = 5,    /* a branch number limits the remote subtasks */
    PX_IDLE_REQUESTED = 6, /* the tasks request more CPUs, memory or GPUs than are left */
    PX_IDLE_LEARNED = 7,   /* the same for the needs that were learned from earlier tasks */
    PX_IDLE_OPTION = 8,    /* an option of the application limits the starts */
    PX_IDLE_FETCHING = 9,  /* the host fetches the program, its software or its memory pages */
    PX_IDLE_SUBMITTER = 10 /* the submitting process does not hand out tasks fast enough */
} px_idle_cause;

/** Say why the application holds back further tasks of a job. The cause holds until the next call; PX_IDLE_NONE ends
 *  it. The call sends no message.
 *  Errors:    PX_EINVAL if the job is NULL, or the cause is unknown.
 *  Threads:   Call it from any thread.
 *  Since:     0.7 */
PX_API px_err px_job_note_idle (px_job *job, px_idle_cause cause);

/** Write why a job is not faster, in the words of peer-top. The text is renewed about once a second. It is empty
 *  during the job's first second, and if the job's root task runs on another peer.
 *  Errors:    PX_EINVAL if an argument is NULL, or `size` is 0. PX_ESTATE in a child of fork ().
 *  Threads:   Call it from any thread.
 *  Since:     0.8 */
PX_API px_err px_job_why (px_job *job, char *text, size_t size);

/** Say that `n_tasks` tasks hold slots of the asking peer, but only wait. Call it before you answer the question. The
 *  note expires when the answer should have arrived, plus `for_ns`. With `n_tasks` 0, the note says why you defer the
 *  answer: the asking task counts as waiting from now until you answer.
 *  Units:     for_ns is a duration in nanoseconds.
 *  Errors:    PX_EINVAL if the question is NULL, or the cause is unknown.
 *  Threads:   Call it from the thread that answers the question.
 *  Since:     0.7 */
PX_API px_err px_question_note_idle (px_question *question, px_idle_cause cause, uint32_t n_tasks,
                                     uint64_t for_ns);

#ifdef __cplusplus
}
#endif
#endif
