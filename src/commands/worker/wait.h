/* The waits of peerexec/wait.h with deadlines and queues. Deadlines are times of pxi_clock_ns (); UINT64_MAX = none. */
#ifndef PXI_COMMANDS_WORKER_WAIT_H
#define PXI_COMMANDS_WORKER_WAIT_H

#include <pthread.h>

#include <peerexec/wait.h>

#include "base/list.h"
#include "base/wait.h"
#include "core/limits.h"

/* Returns as px_task_poll () does. */
px_err wait_poll (px_task *task, struct pollfd *fds, size_t n, uint64_t until_ns);

/* Wait as on a condition variable; `held` protects `queue`. False: the task is cancelled. */
bool wait_on (pxi_list *queue, pthread_mutex_t *held, px_task *task, uint64_t until_ns);
/* The same, but other tasks can use the slot meanwhile. */
bool wait_parked (pxi_list *queue, pthread_mutex_t *held, px_task *task, uint64_t until_ns);
/* Wake all tasks of a queue, whose mutex is held. */
void wait_notify (pxi_list *queue);

#endif
