#ifndef PEEREXEC_TASK_H
#define PEEREXEC_TASK_H
#include <peerexec/error.h>
#ifdef errno
#include <peerexec/errno.h>
#endif
#ifdef __cplusplus
extern "C" {
#endif
typedef struct px_task px_task;
typedef px_err px_task_fn (px_task *task, const void *input, size_t input_size);
PX_API px_err px_task_return (px_task *task, const void *bytes, size_t size);
PX_API px_err px_task_result (px_task *task, size_t size, void **bytes);
#define px_task_fail(task, ...) px_task_fail_at ((task), __FILE__, __LINE__, __VA_ARGS__)
PX_API px_err px_task_fail_at (px_task *task, const char *file, int line, const char *format, ...)
    PX_PRINTF (4, 5);
PX_API px_err px_task_cannot (px_task *task, const char *format, ...) PX_PRINTF (2, 3);
PX_API void px_task_show_failure (px_task *task, const char *message);
PX_API int px_task_cancelled (const px_task *task);
PX_API const char *px_task_peer_name (const px_task *task);
PX_API uint64_t px_task_peer_id (const px_task *task);
PX_API uint32_t px_task_peer_slots (const px_task *task);
PX_API const char *px_task_file (const px_task *task, const char *name);
PX_API void *px_task_job_state (px_task *task, void *(*make) (void), void (*release) (void *state));
#define PX_TUNABLE_MAX (1 << 30)
PX_API uint64_t px_tunable (px_task *task, const char *name, uint64_t standard);
#define px_best(task, name, value)                                                                 \
    __extension__({                                                                                \
        const __typeof__ ((value) + 0) px_own = (value);                                           \
        const double px_bound = px_best_at ? px_best_at ((task), (name), (double)px_own,           \
                                                         PX_PRECISION (__typeof__ ((value) + 0)))  \
                                           : (double)px_own;                                       \
        px_bound < (double)px_own ? (__typeof__ ((value) + 0))px_bound : px_own;                   \
    })
#define PX_BESTS_MAX 8
#define PX_BEST_NAME_SIZE_MAX 31
#define PX_PRECISION(type) ((type)0.5 > 0 ? sizeof (type) : 0)
PX_API double px_best_at (px_task *task, const char *name, double value, size_t precision)
    __attribute__ ((weak));
PX_API px_err px_task_sleep (px_task *task, uint64_t duration_ns);
#define PX_TASK_NAME_SIZE 64
PX_API size_t px_stack_overflow (const void *address, char name[PX_TASK_NAME_SIZE]);
#ifdef __cplusplus
}
#endif
#endif
