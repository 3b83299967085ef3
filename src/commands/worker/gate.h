/* Delays the start of commands and calls until this host has memory for them (policy/pacing.h), and measures what
 * they use. Without `learns` in the plan, every task starts at once, and nothing is measured. */
#ifndef PXI_COMMANDS_WORKER_GATE_H
#define PXI_COMMANDS_WORKER_GATE_H

#include "base/child.h"
#include "commands/worker/work.h"

/* Wait for room. False: the task is no longer wanted, or is to be given back. gate_end () follows in any case. */
bool gate_enter (work *of);
/* From now on this program works for the task. */
void gate_watch (work *of, pid_t pid);
/* Store in a result what it has used since then. `death` is NULL if it is a persistent worker. */
void gate_unwatch (work *of, const pxi_child_death *death, command_result *result);
/* Note that the persistent worker of a slot has ended. */
void gate_forget_worker (uint32_t slot);
/* Return true if the kernel has killed any process for lack of memory while the task's program was large. */
bool gate_has_seen_kill (const work *of);
/* Return true if other tasks, or their outputs, have taken memory beside it. */
bool gate_has_shared (const work *of);
/* Let the next task start. A second call does nothing. */
void gate_leave (work *of);
/* The same, once the outputs of the task are freed. */
void gate_end (work *of);

#endif
