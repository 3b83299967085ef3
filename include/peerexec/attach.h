/* Detached jobs, which continue after the process that submitted them has exited. A job can be detached if it has
 * replicas on other peers (px_job_options.copies). Another process can later attach to the job by its id, to wait for
 * it or cancel it.
 *
 *     static px_err start (px_peer *peer, double x, char id[PX_JOB_ID_SIZE])
 *     {
 *         px_job *job;
 *         px_job_options options = PX_JOB_OPTIONS_INIT;
 *         options.copies = 2;
 *         PX_TRY (px_job_submit (peer, "demo.square", &x, sizeof x, &options, &job));
 *         PX_TRY (px_job_id (job, id));
 *         return px_job_detach (&job, PX_FOREVER);
 *     }
 *
 * Later, any process in the cluster calls `px_job_attach (peer, id, &job)` and then px_job_wait (). */
#ifndef PEEREXEC_ATTACH_H
#define PEEREXEC_ATTACH_H

#include <peerexec/job.h>
#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_JOB_ID_SIZE 40 /* size of a buffer for a job id, in bytes including the NUL */

/** Write the id of a replicated job to `id`. The id has 39 digits, with which any peer of the cluster can wait for the
 *  job or cancel it.
 *
 *  The first 26 digits are public. They appear in job lists, and are enough to wait for the job. The remaining digits
 *  are the job's secret. If the handle was attached without the secret, the function writes only 26 digits. The id of a
 *  periodic job identifies the whole series.
 *  Errors:    PX_ESTATE if the job has no replicas.
 *  Threads:   Call it from any thread.
 *  Since:     0.2 */
PX_API px_err px_job_id (px_job *job, char id[PX_JOB_ID_SIZE]);

/** Get a handle for a job that another process has submitted, even if the job has already ended. With the handle,
 *  px_job_wait () returns the outcome and px_job_cancel () cancels the job. px_job_free () frees only the handle, and
 *  the job continues. px_job_progress_read () reports the progress of about a second ago, and its counts restart after
 *  a failover.
 *
 *  `id` is the full id of 39 digits, or its first 26 digits. With the short form, you can cancel the job only on the
 *  host that runs it, and only as the user of that host's peer.
 *
 *  The outcome is PX_ESTATE if the job has no replicas, and PX_ELOST if no reachable peer knows the job. It is also
 *  PX_ELOST if the outcome has expired or was evicted, and the failure's message then says so.
 *
 *  The id of a periodic job selects its running or next occurrence. Cancelling that occurrence ends the whole series.
 *  To find the occurrence, the call asks all peers, which takes up to 3 seconds. If this peer knows that the series was
 *  cancelled, the outcome is PX_ECANCELLED at once.
 *  Ownership: The caller must free *job with px_job_free ().
 *  Errors:    PX_EINVAL if `id` is not a valid id. PX_ESTATE if the peer is closing. Also PX_EFULL and PX_ENOMEM.
 *  Threads:   Call it from any thread.
 *  Since:     0.2 */
PX_API px_err px_job_attach (px_peer *peer, const char *id, px_job **job);

/** Get the output that a job's tasks printed while no application was attached. Only the last 32 KiB are kept. The
 *  function calls `output` once for each piece of text before it returns. A second call delivers nothing.
 *  Errors:    PX_EINVAL if the handle does not come from px_job_attach (), or if `output` is NULL.
 *             PX_ESTATE if the job has not ended.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.2 */
PX_API px_err px_job_printed (px_job *job, px_output_fn *output, void *context);

/** Detach from a replicated job, so that it continues without this process. The call waits until another peer is ready
 *  to take over, and then frees the handle without cancelling the job. If the cluster has journals, it waits up to two
 *  more seconds for one to store the job, and logs a warning otherwise.
 *
 *  When this peer is closed, the other peer restarts the root task. If the job was submitted with
 *  px_job_options.leave_ns, that is the root task's first start.
 *  Units:     `deadline_ns` is a time of px_now_ns (), or PX_FOREVER for no limit.
 *  Ownership: On success, the call frees *job and sets it to NULL. After an error, the caller still owns it.
 *  Errors:    PX_ESTATE if the job has no replicas or has ended.
 *             PX_ETIMEOUT if no other peer is ready to take over by the deadline.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.2 */
PX_API px_err px_job_detach (px_job **job, uint64_t deadline_ns);

typedef enum px_job_state {
    PX_JOB_WAITING = 1, /* the job is waiting for its start time */
    PX_JOB_RUNNING = 2, /* the job is running, or a standby is about to take over */
    PX_JOB_LOST = 3,    /* a peer has worked on the job, but none runs it or can take over */
    PX_JOB_DONE = 4, /* the job succeeded; in this and the next two states, its outcome is known */
    PX_JOB_FAILED = 5,
    PX_JOB_CANCELLED = 6
} px_job_state;

/* Information about a job on any peer of the cluster. */
typedef struct px_job_info {
    size_t size;             /* size of this struct in bytes */
    char id[PX_JOB_ID_SIZE]; /* public id of 26 digits, without the secret for cancelling */
    px_job_state state;
    /* Name of the root task, as "module.task". It is only the module's name if the task is unknown. */
    char name[PX_TASK_NAME_SIZE];
    /* Name of the peer that submitted the job. "" = unknown. */
    char submitter[PX_NAME_SIZE_MAX + 1];
    uint64_t submitted_s;   /* submission in Unix seconds, by the submitter's clock; 0 = unknown */
    uint64_t starts_s;      /* earliest start in Unix seconds; 0 = the job starts at once */
    uint64_t subtasks_done; /* as in px_job_progress, for a running job only */
    uint64_t subtasks_known;
    uint32_t n_heirs; /* number of standby peers that can take over if the job's peer is lost */
    /* The following fields exist since 0.4. */
    /* Interval in seconds and next start in Unix seconds of a periodic job. Both are 0 for other jobs and for
     * occurrences that have ended. */
    uint64_t every_s, next_s;
    uint64_t last_s;         /* start of the previous occurrence in Unix seconds; 0 = none */
    px_job_state last_state; /* state of that occurrence, PX_JOB_DONE or PX_JOB_FAILED */
    int32_t priority;
    char user[PX_USER_SIZE]; /* login name of the submitter; "" = unknown */
    /* The following fields exist since 0.5. */
    uint64_t failed,
        last_failed; /* number of failed tasks of the job, and of its previous occurrence */
    char job_name[PX_JOB_NAME_SIZE]; /* px_job_options.name or its default; "" = unknown */
} px_job_info;

/** The type of the callback of px_jobs_list (). `job` is valid only during the call. */
typedef void px_jobs_fn (void *context, const px_job_info *job);

/** List the jobs of all reachable peers. The function calls `told` for each job, oldest first, in the caller's thread.
 *  The list includes replicated jobs that have ended, as long as their outcome is kept.
 *
 *  Each peer reports at most 1,000 jobs. *n_left_out receives the number of jobs that were omitted for that reason.
 *  `n_left_out` may be NULL.
 *  Units:     `deadline_ns` is a time of px_now_ns (). Peers that have not answered by then are skipped.
 *  Errors:    PX_ESTATE if the peer is closed. Also PX_EINVAL, PX_ENOMEM and PX_ESYSTEM. After an error, `told` has not
 *             been called.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.2 */
PX_API px_err px_jobs_list (px_peer *peer, uint64_t deadline_ns, px_jobs_fn *told, void *context,
                            uint64_t *n_left_out);

#ifdef __cplusplus
}
#endif
#endif
