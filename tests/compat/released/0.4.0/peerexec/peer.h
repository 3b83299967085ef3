#ifndef PEEREXEC_PEER_H
#define PEEREXEC_PEER_H
#include <peerexec/branch.h>
#include <peerexec/module.h>
#include <peerexec/stats.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef struct px_peer px_peer;
#define PX_FOREVER UINT64_MAX
#define PX_NAME_SIZE_MAX 31
#define PX_USER_SIZE 33
typedef enum px_log_level {
    PX_LOG_ERROR = 0,
    PX_LOG_WARNING = 1,
    PX_LOG_NOTICE = 2,
    PX_LOG_INFO = 3,
    PX_LOG_DEBUG = 4
} px_log_level;
typedef void px_log_fn (void *context, px_log_level level, const char *scope, const char *text);
typedef enum px_programs {
    PX_PROGRAMS_LOADED = 0,
    PX_PROGRAMS_ANY = 1,
    PX_PROGRAMS_NONE = 2
} px_programs;
typedef struct px_peer_options {
    size_t size;
    const char *name;
    const char *listen;
    const char *const *join;
    uint32_t slots;
    const char *const *modules;
    const px_module_def *module;
    const char *executor;
    px_log_fn *log;
    void *log_context;
    px_log_level log_level;
    uint64_t detect_ns;
    uint64_t join_timeout_ns;
    size_t stack_size;
    size_t input_size_max;
    size_t result_size_max;
    double load_max;
    const char *busy_file;
    uint64_t seed;
    int32_t branch_number;
    int speculation;
    const char *key;
    int tcp_only;
    const char *devices;
    const char *device_helper;
    int keep_joining;
    const char *announce;
    int return_output;
    const char *stack_option;
    uint64_t job_memory;
    uint32_t job_processes;
    uint32_t task_files;
    uint64_t task_ns;
    const char *task_user;
    int confine;
    const char *cluster;
    px_programs programs;
    int guest;
    const char *const *with;
    const char *const *also;
    const char *const *attributes;
    uint64_t results_size;
    const char *keep_results;
    uint64_t keep_results_size;
    uint64_t outcomes_ns;
    const char *journal;
    const char *refuse;
    uint64_t data_size;
    const char *guest_of;
    uint64_t keep_outcomes_size;
    const char *profile;
    int tune;
    const char *const *shares;
    uint64_t preempt_ns;
    uint64_t desktop_ns;
    const char *task_group;
} px_peer_options;
#define PX_PEER_OPTIONS_INIT                                                                       \
    {                                                                                              \
        sizeof (px_peer_options), NULL, NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL,               \
            PX_LOG_NOTICE, 0, 0, 0, 0, 0, 0.0, NULL, 0, PX_NUMBER_DEFAULT, 1, NULL, 0, NULL, NULL, \
            0, NULL, 0, NULL, 0, 0, 0, 0, NULL, 0, NULL, PX_PROGRAMS_LOADED, 0, NULL, NULL, NULL,  \
            UINT64_C (64) << 20, NULL, 0, 0, NULL, NULL, 0, NULL, 0, NULL, 0, NULL, 0, 0, NULL     \
    }
#define PX_WHY_SIZE 512
PX_API px_err px_peer_open (const px_peer_options *options, px_peer **peer, char why[PX_WHY_SIZE]);
PX_API px_err px_key_make (const char *path, char why[PX_WHY_SIZE]);
#define PX_PATH_SIZE 4096
PX_API px_err px_cluster_make (const char *cluster, const char *listen, char path[PX_PATH_SIZE],
                               char why[PX_WHY_SIZE]);
PX_API void px_peer_close (px_peer **peer, uint64_t deadline_ns);
PX_API const char *px_peer_address (const px_peer *peer);
PX_API const char *px_peer_name (const px_peer *peer);
PX_API px_err px_peer_task_name (const px_peer *peer, const char *task,
                                 char name[PX_TASK_NAME_SIZE], char why[PX_WHY_SIZE]);
PX_API px_err px_peer_wait (px_peer *peer, uint32_t n_peers, uint64_t deadline_ns);
PX_API px_err px_peer_join (px_peer *peer, const char *address);
PX_API px_err px_peer_stats (px_peer *peer, px_stats *stats);
typedef struct px_usage {
    size_t size;
    const char *user;
    const char *job;
    uint32_t running;
    uint32_t suspended;
    uint64_t slot_ns;
} px_usage;
typedef void px_usage_fn (void *context, const px_usage *usage);
PX_API px_err px_peer_usage (px_peer *peer, px_usage_fn *told, void *context);
typedef struct px_peer_other {
    uint64_t id, incarnation;
    char name[PX_NAME_SIZE_MAX + 1];
    uint32_t slots;
    int unresponsive;
    int same_host;
    uint64_t rtt_ns;
    int devices;
    uint32_t speed_percent;
    int foreign_guest;
} px_peer_other;
PX_API size_t px_peer_others_sized (px_peer *peer, void *others, size_t other_size, size_t n_max);
PX_INLINE size_t px_peer_others (px_peer *peer, px_peer_other *others, size_t n_max)
{
    return px_peer_others_sized (peer, others, sizeof (px_peer_other), n_max);
}
PX_API uint64_t px_now_ns (void);
PX_API uint64_t px_deadline_ns (uint64_t duration_ns);
#ifdef __cplusplus
}
#endif
#endif
