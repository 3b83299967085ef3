/* Jobs that outlive the process that submitted them (px_job_options.copies), and how other processes find them. */
#ifndef PEEREXEC_ATTACH_H
#define PEEREXEC_ATTACH_H

#include <peerexec/job.h>
#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_JOB_ID_SIZE 40 /* with the NUL */

/** Write the id of a job with copies: 39 digits. With them, any peer of the cluster can wait for the job and cancel it.
 *  The first 26 digits are enough to wait for the job, and lists show them. The others are the job's secret. A job that
 *  was attached without its secret has 26 digits. The id of a periodic job stands for its whole series.
 *  Errors:    PX_ESTATE the job has no copies
 *  Threads:   any
 *  Since:     0.2 */
PX_API px_err px_job_id (px_job *job, char id[PX_JOB_ID_SIZE]);

/** Get a handle of a job that another process has submitted, also after its end. px_job_wait () brings the outcome, and
 *  px_job_cancel () cancels the job. px_job_free () does not: the job goes on.
 *  px_job_progress_read () tells how far the job was a second ago; the counts begin anew when another peer goes on with
 *  it. `id` has 39 digits, or the first 26. With only these, the job can be cancelled on the host that runs it, by the
 *  user of the peer there.
 *  The outcome is PX_ELOST if no peer in reach knows the job, and PX_ESTATE if the job has no copies. If the outcome
 *  has expired or was evicted, it is PX_ELOST too, and the message of its failure says so.
 *  The id of a periodic series gives its running or next occurrence, and cancelling that ends the series. To find it,
 *  the call asks all peers, which takes up to 3 s.
 *  Ownership: *job is the caller's until px_job_free ()
 *  Errors:    PX_EINVAL the id is none; PX_EFULL, PX_ENOMEM, PX_ESTATE (peer is closing).
 *  Threads:   any
 *  Since:     0.2 */
PX_API px_err px_job_attach (px_peer *peer, const char *id, px_job **job);

/** Pass on what the tasks of an attached job printed last while no application was there to receive it: up to 32 KiB.
 *  `output` is called before this call returns, once for each piece. A further call passes on nothing.
 *  Errors:    PX_EINVAL the job was not attached, or there is no function; PX_ESTATE it has not ended
 *  Threads:   any but a task's
 *  Since:     0.2 */
PX_API px_err px_job_printed (px_job *job, px_output_fn *output, void *context);

/** Leave a job with copies alone: wait until another peer can go on with it, then free the handle without cancelling
 *  the job. When this peer is closed, the job goes on elsewhere: its root begins again there, or for the first time if
 *  the job was submitted with px_job_options.leave_ns.
 *  Units:     deadline_ns absolute, px_now_ns (); PX_FOREVER
 *  Ownership: *job is taken and nulled on PX_OK only
 *  Errors:    PX_ESTATE the job has no copies, or has ended; PX_ETIMEOUT no other peer can go on with it yet
 *  Threads:   any but a task's
 *  Since:     0.2 */
PX_API px_err px_job_detach (px_job **job, uint64_t deadline_ns);

typedef enum px_job_state {
    PX_JOB_WAITING = 1, /* for its start time */
    PX_JOB_RUNNING = 2, /* or about to go on at another peer */
    PX_JOB_LOST = 3,    /* a peer has worked for it, but none runs it or can go on with it */
    PX_JOB_DONE = 4,    /* its outcome is still known, as in the next two states */
    PX_JOB_FAILED = 5,
    PX_JOB_CANCELLED = 6
} px_job_state;

/* A job of any peer of the cluster. */
typedef struct px_job_info {
    size_t size;             /* of this struct */
    char id[PX_JOB_ID_SIZE]; /* 26 digits: without the secret that cancels the job */
    px_job_state state;
    /* "module.task"; only the module where more is not known */
    char name[PX_TASK_NAME_SIZE];
    /* name of the peer that has submitted the job; "" = not known */
    char submitter[PX_NAME_SIZE_MAX + 1];
    uint64_t submitted_s;   /* Unix time by the submitter's clock; 0 = not known */
    uint64_t starts_s;      /* Unix time before which it does not start; 0 = it starts at once */
    uint64_t subtasks_done; /* as in px_job_progress; of a running job only */
    uint64_t subtasks_known;
    uint32_t n_heirs; /* peers that can go on with it if the one that runs it is lost */
    /* Since 0.4 */
    /* The schedule of a periodic job, in Unix time; 0 for other jobs and for occurrences that have ended. */
    uint64_t every_s, next_s;
    uint64_t last_s;         /* start time of the previous occurrence; 0 = there is none */
    px_job_state last_state; /* PX_JOB_DONE or PX_JOB_FAILED */
    int32_t priority;
    char user[PX_USER_SIZE]; /* login name of the submitter; "" = not known */
} px_job_info;

/** Receives one job. The struct lives for the call. */
typedef void px_jobs_fn (void *context, const px_job_info *job);

/** Ask all peers in reach which jobs there are, and call `told` for each job, the oldest first. Jobs that have ended
 *  are among them if they have copies and their outcome is still known. `told` runs in the caller's thread.
 *  If not NULL, *n_left_out receives how many jobs are missing because a peer had more than 1,000.
 *  Units:     deadline_ns absolute, px_now_ns (): peers that have not answered by then are left out
 *  Errors:    PX_EINVAL, PX_ENOMEM, PX_ESTATE (peer is closed), PX_ESYSTEM. Then `told` has not been called.
 *  Threads:   any but a task's
 *  Since:     0.2 */
PX_API px_err px_jobs_list (px_peer *peer, uint64_t deadline_ns, px_jobs_fn *told, void *context,
                            uint64_t *n_left_out);

#ifdef __cplusplus
}
#endif
#endif
