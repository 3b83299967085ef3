#ifndef PEEREXEC_FILE_H
#define PEEREXEC_FILE_H
#include <peerexec/job.h>
#include <peerexec/peer.h>
#include <peerexec/task.h>
#ifdef __cplusplus
extern "C" {
#endif
#define PX_FILE_PATH_SIZE 4096
typedef struct px_file {
    uint8_t digest[32];
    uint64_t size;
    uint64_t peer;
} px_file;
PX_API px_err px_peer_offer (px_peer *peer, const char *path, px_file *file, char *why);
PX_API px_err px_peer_withdraw (px_peer *peer, const px_file *file);
PX_API px_err px_task_fetch (px_task *task, const px_file *file, int *fd,
                             char path[PX_FILE_PATH_SIZE]);
PX_API px_err px_task_deliver (px_task *task, const char *path, px_file *file);
PX_API px_err px_job_take_file (px_job *job, const px_file *file, const char *path, char *why);
#ifdef __cplusplus
}
#endif
#endif
