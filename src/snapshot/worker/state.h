/* A worker's copy of the snapshot, and its sandboxes. Failures are those of a task, mostly by px_task_cannot (). */
#ifndef PXI_SNAPSHOT_WORKER_STATE_H
#define PXI_SNAPSHOT_WORKER_STATE_H

#include <stdbool.h>
#include <sys/types.h>

#include <peerexec/ask.h>
#include <peerexec/wait.h>

#include "snapshot/format.h"

/* The copy is a file in memory, with each page at the offset of its address. It has no name, so it disappears with
 * the job or the process. */
typedef struct pxi_copy {
    int fd;
    uint64_t snapshot; /* that is complete; 0 = none is */
    pxi_layout *layout;
    int64_t clock_offset_ns;
    pxi_segment *held; /* the versions in the file, in the order of the layout's segments */
    size_t n_held;
} pxi_copy;

/* ---- copy.c ---- */
/* Fetch what the copy is missing of a snapshot. After a failure, it keeps the segments that have arrived, unless
 * memory is short. */
px_err pxi_copy_update (pxi_copy *copy, px_task *task, uint64_t snapshot);
void pxi_copy_fini (pxi_copy *copy);

/* ---- launch.c ---- */
typedef struct pxi_sandbox {
    struct pxi_sandbox *next;
    pid_t pid;
    int socket;
} pxi_sandbox;

/* Start a sandbox for the complete snapshot. NULL: errno says why not. */
pxi_sandbox *pxi_sandbox_launch (const pxi_copy *copy);
/* Kill and free it, and return its status as waitpid () sets it. */
int pxi_sandbox_end (pxi_sandbox *sandbox);

/* ---- suitable.c ---- */
/* Write why this CPU cannot run the program, after a sandbox has met an unknown instruction in `library`, which may be
 * "". `cpu` has the submitter's features. */
void pxi_cpu_explain (const uint32_t cpu[PXI_CPU_WORDS], const char *library, char *why,
                      size_t size);
/* Return an error if this host cannot store or map the layout. */
px_err pxi_host_check (px_task *task, const pxi_layout *layout);
/* Return whether this host and its control groups have room for `size_bytes` more. If not, write the reason, in which
 * `what` needs `total_bytes`. */
bool pxi_host_has_room (uint64_t size_bytes, const char *what, uint64_t total_bytes,
                        char why[PX_BYSTANDER_WHY_SIZE]);

#endif
