/* The files that executors are started from, and the limits and rights of tasks. */
#ifndef PXI_AGENT_PROGRAM_H
#define PXI_AGENT_PROGRAM_H

#include <peerexec/peer.h>

#include "base/child.h"
#include "module/load.h"

struct pxi_registry;

/* Limits that the host's owner sets for jobs; 0 = no limit. */
typedef struct pxi_limits {
    uint64_t job_memory_mib; /* of all processes that a job has here, */
    uint32_t job_processes;  /* and their number */
    uint64_t task_ms;        /* for a task to run without a pause */
    uint32_t task_files;     /* descriptors of a process that runs tasks */
} pxi_limits;

pxi_limits pxi_limits_of (const px_peer_options *options);

/* Rights that tasks have on this host. */
typedef struct pxi_rights {
    const char *user; /* user that tasks run as; NULL = ours */
    const char
        *home; /* in place of that user's own, "" = the job's temporary directory; NULL = none */
    bool is_confined; /* it can signal only processes of its job */
    bool is_idle;     /* it gets only the CPU time and the disk time that nobody else wants */
} pxi_rights;

typedef struct pxi_program {
    pxi_kept executor;
    pxi_kept library;  /* path NULL: it lies in no file of its own */
    pxi_kept inside;   /* px_program.so, which the executor has loaded into programs */
    pxi_kept commands; /* px_command.so, which stands in for other builds of itself */
    char interface[PXI_INTERFACE_SIZE]; /* of that file */
    bool is_heard;                      /* what executors print comes to their peer, with marks */
    const char *stack_option;           /* pxi_agent_config.stack_option; NULL = not known */
    uint32_t threads; /* that OpenMP uses in a task, unless the user has set it; 0 = as it likes */
    uint32_t n_lanes; /* threads of an executor that tell of their work; 0 = none */
    pxi_limits limits;
    pxi_rights rights;
} pxi_program;

#define PXI_PROGRAM_NONE                                                                           \
    ((pxi_program){.executor = PXI_KEPT_NONE,                                                      \
                   .library = PXI_KEPT_NONE,                                                       \
                   .inside = PXI_KEPT_NONE,                                                        \
                   .commands = PXI_KEPT_NONE})

/* Most descriptors that an executor begins with: px_executor's own, and a file each for what was replaced of the
 * executor, the library, px_program.so and the module. */
enum { PXI_PROGRAM_FDS_MAX = 6, PXI_TRIAL_TEXT_SIZE = 600 };

/* `path` stays the caller's. */
void pxi_program_open (pxi_program *program, const char *path);
void pxi_program_close (pxi_program *program);
/* Start an executor of a module. `fds` and `outputs` as in pxi_child_plan. Returns 0 or an errno. */
int pxi_program_start (const pxi_program *program, const pxi_module *module, const int *fds,
                       uint32_t n_fds, const int *outputs, pxi_child *child);
/* Start an executor once, with the rights of all others, and wait for its end, some ms. It tries to read modules.
 * PX_EINVAL, PX_ESYSTEM, PX_ENOMEM: tasks cannot run like this, and `why` (as for pxi_fail ()) says why. PX_OK: they
 * can, and each line of `lack` says what this host cannot keep them from, or count of them; "" = nothing. */
px_err pxi_program_try (const pxi_program *program, const struct pxi_registry *modules,
                        char lack[PXI_TRIAL_TEXT_SIZE], char *why);

#endif
