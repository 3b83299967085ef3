#ifndef PEEREXEC_PUBLISH_H
#define PEEREXEC_PUBLISH_H
#include <peerexec/data.h>
#include <peerexec/file.h>
#ifdef __cplusplus
extern "C" {
#endif
PX_API px_err px_task_publish (px_task *task, int fd, px_data *data) __attribute__ ((weak));
PX_API void px_task_unpublish (px_task *task, const px_data *data) __attribute__ ((weak));
PX_API px_err px_task_deliver_unhashed (px_task *task, const char *path, px_file *file)
    __attribute__ ((weak));
PX_API px_data px_data_anchor (uint64_t peer_id) __attribute__ ((weak));
#ifdef __cplusplus
}
#endif
#endif
