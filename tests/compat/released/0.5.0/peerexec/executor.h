#ifndef PEEREXEC_EXECUTOR_H
#define PEEREXEC_EXECUTOR_H
#include <peerexec/peer.h>
#ifdef __cplusplus
extern "C" {
#endif
enum { PX_EXECUTOR_FD_PIPE = 3, PX_EXECUTOR_FD_PAGE = 4 };
typedef struct px_executor_page {
    uint32_t claimed;
    uint32_t known;
    uint32_t task;
    uint32_t reserved;
    uint64_t run;
} px_executor_page;
PX_API px_err px_executor_serve (const char *path, uint64_t key, void (*thread_begin) (void),
                                 void (*thread_end) (void));
typedef struct px_executor_mark {
    char begins[8];
    uint64_t run;
    uint64_t owner;
    uint32_t task;
    uint16_t stream;
    uint16_t size;
} px_executor_mark;
#define PX_EXECUTOR_MARK "\0\33peer\33\0"
enum { PX_EXECUTOR_PIECE_MAX = 4096 };
PX_API int px_executor_printing (px_executor_mark *mark);
typedef enum px_file_use {
    PX_FILE_PROBED,
    PX_FILE_READ,
    PX_FILE_WRITTEN,
} px_file_use;
typedef struct px_used_file {
    const char *path;
    px_file_use use;
    int is_before_tasks;
} px_used_file;
typedef int px_used_file_fn (uint32_t index, px_used_file *file);
typedef struct px_executor_host {
    size_t size;
    void (*thread_begin) (void);
    void (*thread_end) (void);
    int (*job_end) (void);
    uint64_t task_ns;
    int task_signal;
    const px_module_def *module;
    const char *printed;
    px_executor_page *page;
    const char *files;
    size_t page_size;
    px_used_file_fn *used_file;
} px_executor_host;
PX_API px_err px_executor_serve_host (const char *path, uint64_t key, const px_executor_host *host);
PX_API int px_executor_current (uint64_t *run, uint32_t *task);
PX_API uint64_t px_executor_item (void);
#ifdef __cplusplus
}
#endif
#endif
