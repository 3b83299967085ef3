#ifndef PEEREXEC_TALK_H
#define PEEREXEC_TALK_H
#include <peerexec/job.h>
#include <peerexec/task.h>
#ifdef __cplusplus
extern "C" {
#endif
#define PX_TALK_SIZE (1 << 20)
PX_API px_err px_job_tell (px_job *job, const void *bytes, size_t size, uint64_t deadline_ns);
PX_API px_err px_job_tell_end (px_job *job);
PX_API px_err px_job_hear (px_job *job, uint64_t deadline_ns, const void **bytes, size_t *size);
PX_API px_err px_task_hear (px_task *task, const void **bytes, size_t *size);
PX_API px_err px_task_tell (px_task *task, const void *bytes, size_t size);
#ifdef __cplusplus
}
#endif
#endif
