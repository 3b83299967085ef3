/* The process of a device helper, as its peer sees it. One thread; nothing here blocks but the end of
 * a process that was killed. */
#ifndef PXI_DEVICE_PROCESS_H
#define PXI_DEVICE_PROCESS_H

#include "base/child.h"
#include "device/message.h"

typedef struct pxi_device_program_config {
    const char *program;  /* path of px_device */
    const pxi_kept *file; /* the file that was there at first; NULL = whatever is there */
    const char *cache;    /* directory of binaries; NULL = px_device's own choice */
    uint32_t threads;     /* of a device that is the CPU; 0 = all */
    const char *user;     /* that kernels run as; NULL = ours. Stays the caller's */
    bool is_confined;     /* they can signal no other process */
    bool is_idle;         /* they get only the CPU time that nobody else wants */
} pxi_device_program_config;

typedef struct pxi_device_process {
    pxi_child child; /* pid 0 = none */
    int fd;          /* of the socket, not blocking */
} pxi_device_process;

#define PXI_DEVICE_PROCESS_NONE ((pxi_device_process){PXI_CHILD_NONE, -1})

enum { PXI_DEVICE_LIST = -1 }; /* in place of a device: list them and end */

/* PX_ESYSTEM: `why` (PX_WHY_SIZE) says what. */
px_err pxi_device_process_start (pxi_device_process *process,
                                 const pxi_device_program_config *config, int32_t device,
                                 char *why);
/* True: it has died, as `death` says, and is gone. */
bool pxi_device_process_reap (pxi_device_process *process, pxi_child_death *death);
/* Ends it if it is there, and waits for its death. */
void pxi_device_process_end (pxi_device_process *process);

#endif
