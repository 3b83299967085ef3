/* The packets of a run with --control and --packets, whose driver chooses where each task runs and which values stay on
 * the workers. tools/python/peerexecutor/messages.py is the other side. All numbers are little-endian.
 *
 *     task:    length, driven_task, px_data of each value, the names of --spool, the driver's own bytes
 *     answer:  length, driven_answer, the worker's own bytes
 *
 * A value is a file in the store of a host, named by the id of its px_data. A worker has the store open as descriptor
 * DRIVEN_STORE_FD. The store of peer-run's own slots is the directory of --spool. */
#ifndef PXI_COMMANDS_PROTOCOL_DRIVEN_H
#define PXI_COMMANDS_PROTOCOL_DRIVEN_H

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include <peerexec/publish.h>

#include "commands/protocol/protocol.h"

#define DRIVEN_FETCH_TASK "command.fetch"      /* its input is a px_data and the path of a store */
#define DRIVEN_STORE_VARIABLE "PEEREXEC_STORE" /* is set if the worker has a store */

enum { DRIVEN_STORE_FD = 4, DRIVEN_NAME_SIZE = 17 };

/* A persistent worker. */
typedef struct driven_worker {
    uint64_t peer; /* 0 = any */
    uint16_t slot; /* 0 = any */
    uint8_t lane;
    uint8_t reserved[5];
} driven_worker;

enum {
    DRIVEN_IS_ANCHORED =
        1, /* the task runs at `worker` unless that is lost, and never speculatively */
    DRIVEN_DROPS =
        2, /* the host removes the values instead of fetching them. The answer is empty */
};

typedef struct driven_task {
    driven_worker worker;
    uint64_t timeout_ns; /* replaces --timeout, except in a worker's first task; 0 = none */
    uint32_t n_values;
    uint32_t flags; /* DRIVEN_ */
} driven_task;

typedef struct driven_answer {
    driven_worker worker; /* set by the host */
    /* The worker names a new file by `id`, or leaves it 0. The host publishes it, and completes the reference. */
    px_data value;
    uint32_t
        is_suspended; /* the worker keeps this task, and is useless if the answer does not count */
    uint32_t n_suspended; /* tasks that it keeps */
} driven_answer;

/* Read the head of a task, which is all zero if the packet is too short for it. Return where its values begin. */
static inline const char *driven_read (const char *packet, size_t size, driven_task *head)
{
    size_t front = COMMAND_PACKET_HEAD + sizeof *head;
    if (size >= front)
        memcpy (head, packet + COMMAND_PACKET_HEAD, sizeof *head);
    if (size >= front && head->n_values <= (size - front) / sizeof (px_data))
        return packet + front;
    *head = (driven_task){0};
    return packet + size;
}

static inline const char *driven_name (uint64_t id, char name[DRIVEN_NAME_SIZE])
{
    snprintf (name, DRIVEN_NAME_SIZE, "%016" PRIx64, id);
    return name;
}

/* In a child: make `store` its DRIVEN_STORE_FD; 0 = there is none. Return false if that fails. */
static inline bool driven_pass_store (int store)
{
    return !store ||
           (dup2 (store, DRIVEN_STORE_FD) >= 0 && fcntl (DRIVEN_STORE_FD, F_SETFD, 0) == 0);
}

#endif
