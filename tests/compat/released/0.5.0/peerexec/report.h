#ifndef PEEREXEC_REPORT_H
#define PEEREXEC_REPORT_H
#include <peerexec/job.h>
#include <peerexec/task.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef struct px_report {
    size_t size;
    uint64_t known, done, failed;
    int is_total;
    uint64_t number;
    const char *peer;
    uint64_t run_ns, cpu_ns;
    uint64_t memory_bytes;
    const char *error;
    const char *detail;
    size_t detail_size;
    const char *name;
} px_report;
#define PX_REPORT_INIT                                                                             \
    {                                                                                              \
        sizeof (px_report), 0, 0, 0, 0, 0, NULL, 0, 0, 0, NULL, NULL, 0, NULL                      \
    }
PX_API px_err px_job_report (px_job *job, const px_report *report);
PX_API px_err px_task_report (px_task *task, const px_report *report);
PX_API px_err px_peer_backlog (px_peer *peer, uint64_t deadline_ns, uint64_t *n_queued);
#ifdef __cplusplus
}
#endif
#endif
