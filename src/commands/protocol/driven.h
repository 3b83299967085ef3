/* The packets of a run with --driver and --spool, whose driver chooses where each task runs and which values stay on
 * the workers. tools/python/peerexecutor/messages.py is the other side. All numbers are little-endian.
 *
 *     task:    length, driven_task, px_data of each value, driven_file of each large file, the names of --spool,
 *              the driver's own bytes
 *     answer:  length, driven_answer, the worker's own bytes, px_data of each further value
 *
 * A value is a file in the store of a host, named by the id of its px_data. A worker has the store open as descriptor
 * DRIVEN_STORE_FD. The store of peer-run's own slots is the directory of --spool.
 *
 * A large file of --spool is copied into the store as DRIVEN_FILE_PREFIX and its name, which is faster than a virtual
 * root. That copy may be missing, so the worker must also be able to read the original. */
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
#define DRIVEN_FILE_PREFIX "spool-"

enum { DRIVEN_STORE_FD = 4, DRIVEN_NAME_SIZE = 17, DRIVEN_FILE_NAME_SIZE = 31 };

/* A persistent worker. */
typedef struct driven_worker {
    uint64_t peer; /* 0 = any */
    uint16_t slot; /* 0 = any */
    uint8_t lane;
    uint8_t gpu;       /* its GPU, from 1 on; 0 = none */
    uint32_t n_values; /* only in an answer: its further values, which are handled like its first */
} driven_worker;

enum {
    DRIVEN_IS_ANCHORED =
        1, /* the task runs at `worker` unless that is lost, and never speculatively */
    DRIVEN_DROPS =
        2, /* the host removes the values instead of fetching them. The answer is empty */
    /* The host removes its copies of the files. `worker` gets the task only if it still runs; else the answer is
     * empty */
    DRIVEN_RELEASES = 4,
    /* Set by peer-run: no attempt of this task will run in place, so an answer without files needs no verdict */
    DRIVEN_IS_UNCLAIMED = 8,
    /* A worker that is not ready declines the task with DRIVEN_IS_DECLINED. So does a host without an idle one */
    DRIVEN_NEEDS_READY = 0x10,
    /* The task only gets `worker` ready. It is not counted, and a cancellation does not wait for its host */
    DRIVEN_PREPARES = 0x20,
    /* With that: `worker` has state to lose, so a cancellation only sends it SIGURG, and the run waits for it */
    DRIVEN_INTERRUPTS = 0x40,
    /* `worker` exits when it has read the task, and the host sends an empty answer afterwards. No worker is started */
    DRIVEN_EXITS = 0x100,
};

typedef struct driven_task {
    driven_worker worker;
    uint64_t timeout_ns; /* replaces --timeout, except in a worker's first task; 0 = none */
    uint32_t n_values;
    uint16_t flags; /* DRIVEN_ */
    uint16_t n_files;
} driven_task;

/* A file of --spool that never changes, and whose name is not used again. */
typedef struct driven_file {
    px_data data; /* set by the root of the job; size 0 = it could not be published */
    char name[DRIVEN_FILE_NAME_SIZE];
    uint8_t is_reused; /* later tasks will need it, too; otherwise they may */
} driven_file;

enum {
    DRIVEN_IS_SUSPENDED =
        1, /* the worker keeps this task, and is useless if the answer does not count */
    DRIVEN_IS_IMPATIENT =
        2, /* it keeps a task that should not have to wait for another one to end */
    DRIVEN_IS_DECLINED = 4, /* the task has not begun, and the answer has only this head */
    DRIVEN_IS_OWN = 8,      /* set by the host: the worker has a slot of peer-run itself */
};

/* Why the host has ended the previous worker of a slot. */
typedef enum driven_restart {
    DRIVEN_RESTART_NONE,
    DRIVEN_RESTART_UNWANTED, /* its task was cancelled, or another attempt has finished first */
    DRIVEN_RESTART_CRASH,
    DRIVEN_RESTART_TIMEOUT,
    DRIVEN_RESTART_FILES, /* a conflict or an abort */
    DRIVEN_RESTART_MEMORY,
} driven_restart;

typedef struct driven_answer {
    driven_worker worker; /* set by the host */
    /* The worker names a new file by `id`, or leaves it 0. The host publishes it, and completes the reference. */
    px_data value;
    uint16_t flags;
    uint16_t restart;     /* set by the host: a driven_restart */
    uint32_t n_suspended; /* tasks that it keeps */
} driven_answer;

/* Return the size of the values and files of a task. */
static inline uint64_t driven_size (const driven_task *head)
{
    return (uint64_t)head->n_values * sizeof (px_data) + head->n_files * sizeof (driven_file);
}

/* Read the head of a task, which is all zero if the packet is too short for it. Return where its values begin. */
static inline const char *driven_read (const char *packet, size_t size, driven_task *head)
{
    size_t front = COMMAND_PACKET_HEAD + sizeof *head;
    if (size >= front)
        memcpy (head, packet + COMMAND_PACKET_HEAD, sizeof *head);
    if (size >= front && driven_size (head) <= size - front)
        return packet + front;
    *head = (driven_task){0};
    return packet + size;
}

/* Read the head of an answer. Return false if the packet is too short for it. */
static inline bool driven_read_answer (const char *packet, size_t size, driven_answer *head)
{
    if (size < COMMAND_PACKET_HEAD + sizeof *head)
        return false;
    memcpy (head, packet + COMMAND_PACKET_HEAD, sizeof *head);
    return true;
}

static inline bool driven_is_declined (const char *packet, size_t size)
{
    driven_answer head;
    return driven_read_answer (packet, size, &head) && (head.flags & DRIVEN_IS_DECLINED);
}

/* Return how long to wait for a call that is no longer wanted, instead of killing its worker. It is expected within
 * twice the time of the worker's last call, and waiting must cost less than a new worker. The job's end waits, too. */
static inline uint64_t driven_grace_ns (uint64_t age_ns, uint64_t last_ns, uint64_t prepare_ns)
{
    const uint64_t most_ns = UINT64_C (3000000000);
    const uint64_t rest_ns = 2 * last_ns > age_ns ? 2 * last_ns - age_ns : 0;
    return rest_ns <= prepare_ns && rest_ns <= most_ns ? rest_ns : 0;
}

/* Read one of the files of a task. Return false if its name is malformed. */
static inline bool driven_read_file (const char *files, size_t index, driven_file *file)
{
    memcpy (file, files + index * sizeof *file, sizeof *file);
    return memchr (file->name, 0, sizeof file->name) && !strchr (file->name, '/');
}

/* With --spool, a packet begins with names, each with a NUL byte, and an empty one. Return the name behind `after`,
 * which is NULL at first. NULL = there is none. */
static inline const char *driven_next_spooled (const char *packet, size_t size, bool is_driven,
                                               const char *after)
{
    driven_task head = {0};
    const char *end = packet + size, *at = after       ? after + strlen (after) + 1
                                           : is_driven ? driven_read (packet, size, &head)
                                                       : packet + COMMAND_PACKET_HEAD;
    at += driven_size (&head);
    return at < end && *at && memchr (at, 0, (size_t)(end - at)) && !strchr (at, '/') ? at : NULL;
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
