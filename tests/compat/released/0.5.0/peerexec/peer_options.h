#ifndef PEEREXEC_PEER_OPTIONS_H
#define PEEREXEC_PEER_OPTIONS_H
#include <peerexec/branch.h>
#include <peerexec/module.h>
#ifdef __cplusplus
extern "C" {
#endif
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
    const char *transport;
} px_peer_options;
#define PX_PEER_OPTIONS_INIT                                                                       \
    {                                                                                              \
        sizeof (px_peer_options), NULL, NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL,               \
            PX_LOG_NOTICE, 0, 0, 0, 0, 0, 0.0, NULL, 0, PX_NUMBER_DEFAULT, 1, NULL, 0, NULL, NULL, \
            0, NULL, 0, NULL, 0, 0, 0, 0, NULL, 0, NULL, PX_PROGRAMS_LOADED, 0, NULL, NULL, NULL,  \
            UINT64_C (64) << 20, NULL, 0, 0, NULL, NULL, 0, NULL, 0, NULL, 0, NULL, 0, 0, NULL,    \
            NULL                                                                                   \
    }
#ifdef __cplusplus
}
#endif
#endif
