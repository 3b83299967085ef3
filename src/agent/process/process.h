/* An executor in a process of its own, as the agent sees it: a program (px_exec) that has loaded one module and hosts
 * the pool of one job at a time. When a task takes it down, that is an error of the attempt, and nothing else of this
 * peer is touched. All calls are the loop thread's; none blocks. */
#ifndef PXI_AGENT_PROCESS_H
#define PXI_AGENT_PROCESS_H

#include <peerexec/executor.h>

#include "agent/process/pipe.h"
#include "agent/program.h"
#include "exec/port.h"
#include "module/load.h"
#include "wire/reason.h"

typedef enum pxi_process_state {
    PXI_PROCESS_IDLE,   /* no job: may be opened for one of its module */
    PXI_PROCESS_OPEN,   /* hosts a job */
    PXI_PROCESS_ENDING, /* its pipe is broken or it was told to go: wait for its death */
} pxi_process_state;

typedef struct pxi_process {
    pxi_executor executor; /* the job's, while open */
    const pxi_module *module;
    const char *stack_option; /* pxi_program.stack_option */
    pxi_child child;
    pxi_process_state state;
    bool unflushed;       /* commands wait for pxi_process_flush () */
    bool writable_wanted; /* the pipe is full: poll it for writing too */
    bool killed;          /* by us: its death says nothing about its tasks */
    bool spent;           /* it says that it can serve no other job */
    /* it was told to end at once: when it is killed if it has not; 0 = it was not told */
    uint64_t end_by_ns;
    pxi_pipe pipe;
    bool is_heard;           /* what it prints comes to us, */
    int printed[2];          /* by these: its standard output and error. Reading does not block */
    px_executor_page *page;  /* and behind it a pxi_verdict, and a pxi_bests */
    struct pxi_sheet *sheet; /* which has the memory of `page` */
    pxi_limits limits;
    struct {
        uint64_t id, used;         /* id 0 = none */
    } shared[PXI_PIPE_SHARED_MAX]; /* what it keeps */
    uint64_t n_shared_used;
    pxi_notify_fn *notify; /* of the job */
    void *notify_context;
    bool starved; /* it ends because there was no memory, in it or here */
    bool ready;   /* it has loaded the module */
    bool has_key; /* it has answered pxi_process_ask_key () */
    uint64_t variables_key;
    /* The table of its tasks (module/told.h). */
    pxi_bytes *table;
    /* Text that the program printed before it called px_main (); NULL = none. */
    pxi_bytes *printed_first;
    char refused[240]; /* why it could not; "" = it could, or has not said */
    px_reason lacked;  /* the same as a code, if a library is missing */
    px_err refused_err;
} pxi_process;

/* Start `program` for a module that lies in a file. PX_ESYSTEM, PX_ENOMEM; `why` as for pxi_fail (). */
px_err pxi_process_start (const pxi_program *program, const pxi_module *module,
                          uint64_t part_size_max, pxi_process **process_p, char *why);
/* Open an idle process for a job. Its commands may be submitted at once. The executor's destroy makes the process
 * idle again, after PXI_NOTE_CLOSED; after PXI_NOTE_DIED it only lets go of it. */
px_err pxi_process_open (pxi_process *process, const pxi_executor_config *config, pxi_bytes *spec);

/* The socket is readable or writable: read at most `budget` notices, and write commands. Return true if there may be
 * more notices. */
bool pxi_process_step (pxi_process *process, uint32_t budget);
/* Writes what was submitted since the last time: so commands that come together go together. */
void pxi_process_flush (pxi_process *process);
/* Ends an idle process the gentle way, a busy one with its next read. */
void pxi_process_end (pxi_process *process);
/* Ends it at once, and all processes that its tasks have started. */
void pxi_process_kill (pxi_process *process);
/* Does so with force if it was told and is still there. */
void pxi_process_insist (pxi_process *process);
/* The process may have died: then read its last notices, and if it was open, send PXI_NOTE_DIED. Return false if it
 * lives. */
bool pxi_process_reap (pxi_process *process);
/* After it was reaped, only. */
void pxi_process_free (pxi_process **process_p);
/* Return true if the process has died of an instruction that this host's processor does not know. */
bool pxi_process_needs_newer (const pxi_process *process);
/* Return the address that a task of a dead process could not access; 0 = none. */
uint64_t pxi_process_fault (const pxi_process *process);
/* After its death: return the item of a loop at which it crashed, from 1; 0 = none. */
uint64_t pxi_process_item (const pxi_process *process);
/* After its death: append the backtrace of its crash to a text, as far as whole lines fit. */
void pxi_process_add_backtrace (const pxi_process *process, char *text, size_t size);
/* Ask a process that is ready for the key of the variables that a task reads. */
void pxi_process_ask_key (pxi_process *process, uint32_t task);

#endif
