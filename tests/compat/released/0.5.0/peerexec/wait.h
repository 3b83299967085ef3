#ifndef PEEREXEC_WAIT_H
#define PEEREXEC_WAIT_H
#include <peerexec/peer.h>
#include <peerexec/task.h>
#ifdef __cplusplus
extern "C" {
#endif
struct pollfd;
PX_API px_err px_task_poll (px_task *task, struct pollfd *fds, size_t n, uint64_t timeout_ns);
PX_API px_err px_task_park (px_task *task, uint64_t timeout_ns);
PX_API void px_task_wake (px_task *task);
#ifdef __cplusplus
}
#endif
#endif
