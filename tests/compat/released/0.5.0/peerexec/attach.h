#ifndef PEEREXEC_ATTACH_H
#define PEEREXEC_ATTACH_H
#include <peerexec/job.h>
#include <peerexec/task.h>
#ifdef __cplusplus
extern "C" {
#endif
#define PX_JOB_ID_SIZE 40
PX_API px_err px_job_id (px_job *job, char id[PX_JOB_ID_SIZE]);
PX_API px_err px_job_attach (px_peer *peer, const char *id, px_job **job);
PX_API px_err px_job_printed (px_job *job, px_output_fn *output, void *context);
PX_API px_err px_job_detach (px_job **job, uint64_t deadline_ns);
typedef enum px_job_state {
    PX_JOB_WAITING = 1,
    PX_JOB_RUNNING = 2,
    PX_JOB_LOST = 3,
    PX_JOB_DONE = 4,
    PX_JOB_FAILED = 5,
    PX_JOB_CANCELLED = 6
} px_job_state;
typedef struct px_job_info {
    size_t size;
    char id[PX_JOB_ID_SIZE];
    px_job_state state;
    char name[PX_TASK_NAME_SIZE];
    char submitter[PX_NAME_SIZE_MAX + 1];
    uint64_t submitted_s;
    uint64_t starts_s;
    uint64_t subtasks_done;
    uint64_t subtasks_known;
    uint32_t n_heirs;
    uint64_t every_s, next_s;
    uint64_t last_s;
    px_job_state last_state;
    int32_t priority;
    char user[PX_USER_SIZE];
    uint64_t failed,
        last_failed;
    char job_name[PX_JOB_NAME_SIZE];
} px_job_info;
typedef void px_jobs_fn (void *context, const px_job_info *job);
PX_API px_err px_jobs_list (px_peer *peer, uint64_t deadline_ns, px_jobs_fn *told, void *context,
                            uint64_t *n_left_out);
#ifdef __cplusplus
}
#endif
#endif
