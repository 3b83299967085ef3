/* Progress reports for monitoring. By default, peer-jobs, peer-top and the dashboard count the subtasks of a job. If
 * your units of work are something else, such as commands that you batch or retry, report them yourself. The report
 * never changes the job's outcome.
 *
 *     px_report report = PX_REPORT_INIT;
 *     report.known = 20;
 *     report.is_total = 1;
 *     report.done = 3; */
#ifndef PEEREXEC_REPORT_H
#define PEEREXEC_REPORT_H

#include <peerexec/job.h>
#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct px_report {
    size_t size; /* size of this struct in bytes, set by PX_REPORT_INIT */
    /* Numbers of units that exist so far, that have finished, and that have failed. `done` includes `failed`. They
     * replace the numbers of the previous report. */
    uint64_t known, done, failed;
    int is_total; /* 1 = `known` is final, so monitors can show a percentage */
    /* Number of a unit that has just finished, from 1. The following fields describe it. 0 = none. */
    uint64_t number;
    const char *peer;        /* name of the peer that ran it; NULL = unknown */
    uint64_t run_ns, cpu_ns; /* elapsed time and CPU time in nanoseconds; 0 = unknown */
    uint64_t memory_bytes;   /* peak resident memory; 0 = unknown */
    /* One line without secrets, such as "exit code 3", which everybody can read. NULL = the unit has succeeded. */
    const char *error;
    /* Text about the error, such as a traceback. Its last 2,000 bytes are kept in memory, and are sent only to holders
     * of the cluster key, or without a key to the same user on the same host. */
    const char *detail;
    size_t detail_size;
    const char *name; /* new name of the job, only for px_job_report (); NULL = unchanged */
    /* For the daemons' log, only with px_job_report (): the attempts that the application has discarded so far, and a
     * line without secrets about the hosts that it has stopped using. NULL = none. Since 0.7 */
    uint64_t discarded;
    const char *unused;
} px_report;

#define PX_REPORT_INIT                                                                             \
    {                                                                                              \
        sizeof (px_report), 0, 0, 0, 0, 0, NULL, 0, 0, 0, NULL, NULL, 0, NULL, 0, NULL             \
    }

/** Report the progress of a job from the application that has submitted it. The call sends no message, so you can
 *  call it for every unit. Make the last report before the job ends.
 *  Ownership: The library copies the report.
 *  Errors:    PX_ESTATE if the handle comes from px_job_attach (). Also PX_EINVAL and PX_ENOMEM.
 *  Threads:   Call it from any thread.
 *  Since:     0.5 */
PX_API px_err px_job_report (px_job *job, const px_report *report);

/* A unit of work that is running. */
typedef struct px_running {
    uint64_t number, run_ns; /* its number, from 1, and its elapsed time so far in nanoseconds */
    const char *peer;        /* name of the peer that runs it; NULL = unknown */
    const char *input; /* its first 200 bytes are kept, and protected like `detail`; NULL = none */
} px_running;

/** Replace the list of a job's running units, of which monitors show the longest. Call it about once a second.
 *  Ownership: The library copies what it needs.
 *  Errors:    As for px_job_report ().
 *  Threads:   Call it from any thread.
 *  Since:     0.7 */
PX_API px_err px_job_report_running (px_job *job, const px_running *units, size_t n_units);

/** Report the progress of a job from its root task, even if the job is detached. Reports of subtasks are ignored.
 *  Ownership: The library copies the report.
 *  Errors:    PX_EINVAL and PX_ENOMEM.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_task_report (px_task *task, const px_report *report);

/** Do what px_task_show_failure () does, for a task that runs the unit `number` of a job that reports its own units.
 *  Monitors then list this failure and the error of the job's report as one. `summary` has at most 31 bytes without
 *  secrets, such as "exit code 3", which everybody can read.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API void px_task_show_unit_failure (px_task *task, uint64_t number, const char *summary,
                                       const char *message);

/** Say that a subtask from another host only prepares or declines work. This host then does not count it as finished,
 *  so it does not show `peer-up --slurm` that tasks fit into an allocation's time limit.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.7 */
PX_API void px_task_discount (px_task *task);

/** Count queued tasks for a metrics exporter: those of this peer's jobs, and of the submitters that use this peer. If
 *  several peers call this at least every two minutes, only one counts each task, so you can add their numbers.
 *  The call waits for the submitters until the deadline, and for one second at most.
 *  Units:     deadline_ns is absolute, on the clock of px_now_ns ().
 *  Errors:    PX_ESTATE if the peer is closed. Also PX_EINVAL.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.5 */
PX_API px_err px_peer_backlog (px_peer *peer, uint64_t deadline_ns, uint64_t *n_queued);

#ifdef __cplusplus
}
#endif
#endif
