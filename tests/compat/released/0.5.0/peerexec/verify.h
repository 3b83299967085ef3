#ifndef PEEREXEC_VERIFY_H
#define PEEREXEC_VERIFY_H
#include <peerexec/job.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef struct px_job_verified {
    size_t size;
    uint64_t alike;
    uint64_t impure;
    uint64_t failed;
    uint64_t exempt;
    uint64_t alone;
    uint64_t late;
} px_job_verified;
PX_API px_err px_job_verified_read (px_job *job, px_job_verified *verified);
#define PX_EXCERPT_SIZE 160
typedef struct px_difference {
    char task[PX_TASK_NAME_SIZE];
    char input[PX_EXCERPT_SIZE];
    char peers[2][PX_NAME_SIZE_MAX + 1];
    char results[2][PX_EXCERPT_SIZE];
    uint64_t sizes[2];
    uint64_t at;
    int failed;
} px_difference;
PX_API size_t px_job_differences (px_job *job, px_difference *differences, size_t n_max);
PX_API size_t px_job_verified_print (px_job *job, char *text, size_t size);
#ifdef __cplusplus
}
#endif
#endif
