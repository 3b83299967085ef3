#ifndef PEEREXEC_JOB_H
#define PEEREXEC_JOB_H
#include <peerexec/main.h>
#include <peerexec/peer.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef struct px_job px_job;
typedef struct px_point_number {
    const char *point;
    int32_t number;
} px_point_number;
typedef struct px_output {
    size_t size;
    const char *peer;
    const char *task;
    int stream;
    const char *text;
    size_t text_size;
    uint64_t left_out;
} px_output;
typedef void px_output_fn (void *context, const px_output *output);
#define PX_JOB_NAME_SIZE 56
typedef struct px_job_options {
    size_t size;
    const px_point_number *numbers;
    size_t n_numbers;
    uint64_t timeout_ns;
    int trace;
    const char *profile;
    int fixed_numbers;
    char *why;
    px_output_fn *output;
    void *output_context;
    uint64_t output_size_max;
    uint32_t want;
    const char *need;
    int compute_again;
    double verify;
    uint32_t copies;
    uint64_t start_ns;
    int talks;
    uint64_t leave_ns;
    void *question_context;
    int32_t priority;
    uint64_t every_ns;
    const char *name;
    uint64_t total;
    px_job *part_of;
} px_job_options;
#define PX_JOB_OPTIONS_INIT                                                                        \
    {                                                                                              \
        sizeof (px_job_options), NULL, 0, 0, 0, NULL, 0, NULL, NULL, NULL, 0, 0, NULL, 0, 0, 0, 0, \
            0, 0, NULL, 0, 0, NULL, 0, NULL                                                        \
    }
PX_API px_err px_job_submit (px_peer *peer, const char *task, const void *input, size_t input_size,
                             const px_job_options *options, px_job **job);
PX_API px_err px_job_wait (px_job *job, uint64_t deadline_ns, px_outcome *outcome);
PX_API px_err px_job_fd (px_job *job, int *fd);
PX_API px_err px_job_run (px_peer *peer, const char *task, const void *input, size_t input_size,
                          void *result, size_t result_size, const px_job_options *options);
PX_API void px_job_cancel (px_job *job);
typedef struct px_job_progress {
    size_t size;
    uint64_t subtasks_known;
    uint64_t subtasks_done;
    uint64_t attempts_away;
    uint64_t peers_working;
    uint64_t redone;
    uint64_t peers_there;
    uint64_t work_ns;
    uint64_t scheduling_ns;
    uint64_t duplicate_ns;
} px_job_progress;
PX_API px_err px_job_progress_read (px_job *job, px_job_progress *progress);
typedef struct px_job_share {
    uint64_t peer_id;
    char peer_name[PX_NAME_SIZE_MAX + 1];
    uint64_t subtasks;
    uint64_t work_ns;
} px_job_share;
PX_API size_t px_job_shares (px_job *job, px_job_share *shares, size_t n_max);
typedef enum px_bystander_cause {
    PX_BYSTANDER_UNABLE = 1,
    PX_BYSTANDER_REFUSES = 2,
    PX_BYSTANDER_RELEASE = 3,
    PX_BYSTANDER_NO_KEY = 4,
    PX_BYSTANDER_TOO_LARGE = 5,
    PX_BYSTANDER_BUSY = 6,
    PX_BYSTANDER_LATE = 7,
    PX_BYSTANDER_SILENT = 8,
    PX_BYSTANDER_UNMET = 9,
    PX_BYSTANDER_UNFIT = 10,
    PX_BYSTANDER_OLDER = 11
} px_bystander_cause;
#define PX_BYSTANDER_WHY_SIZE 200
typedef struct px_bystander {
    uint64_t peer_id;
    char peer_name[PX_NAME_SIZE_MAX + 1];
    px_bystander_cause cause;
    char why[PX_BYSTANDER_WHY_SIZE];
} px_bystander;
PX_API size_t px_job_bystanders (px_job *job, px_bystander *bystanders, size_t n_max);
PX_API size_t px_job_bystanders_print (px_job *job, char *text, size_t size);
typedef enum px_answer {
    PX_ANSWER_MEMORY = 1,
    PX_ANSWER_DISK = 2,
    PX_ANSWER_PEER = 3,
    PX_ANSWER_FIRST = 4,
    PX_ANSWER_PROGRAM = 5,
    PX_ANSWER_SHARED = 6,
    PX_ANSWER_INPUT = 7,
    PX_ANSWER_ROOM = 8,
    PX_ANSWER_QUICK = 9,
    PX_ANSWER_BOUND = 10,
    PX_ANSWER_AGAIN = 11,
    PX_ANSWERS_MAX = 16
} px_answer;
typedef struct px_job_request {
    char task[PX_TASK_NAME_SIZE];
    uint64_t n[PX_ANSWERS_MAX];
} px_job_request;
PX_API size_t px_job_requests (px_job *job, px_job_request *requests, size_t n_max);
#define PX_POINT_SIZE_MAX 63
typedef struct px_job_point {
    char point[PX_POINT_SIZE_MAX + 1];
    int32_t number;
    int fixed;
    uint64_t branches;
    uint64_t offered;
    uint64_t elsewhere;
    int32_t least, most, last;
    int tunable;
} px_job_point;
PX_API size_t px_job_points (px_job *job, px_job_point *points, size_t n_max);
PX_API px_err px_job_trace (px_job *job, const char *path);
PX_API void px_job_free (px_job **job);
#ifdef __cplusplus
}
#endif
#endif
