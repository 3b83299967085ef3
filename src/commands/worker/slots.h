/* The slot numbers of the commands in this process, which runs all commands of a job on its host. With --server, each
 * number has a persistent worker. */
#ifndef PXI_COMMANDS_WORKER_SLOTS_H
#define PXI_COMMANDS_WORKER_SLOTS_H

#include "commands/worker/work.h"

/* Set of->slot to the number that the piece names, or else to the lowest free one whose worker has the same CPUs and
 * GPUs. False: the task is cancelled. */
bool slots_take (work *of);
/* Note that the worker of the task's slot has answered, and will be free after the verdict. */
void slots_note_answer (const work *of);
void slots_release (work *of);
/* Take a further number if it is free and no task waits for it, and give it back. */
bool slots_borrow (uint32_t number);
void slots_return (uint32_t number);

/* Return how many slots have been released so far. */
uint64_t slots_count_releases (void);
/* Wait until that count differs from `n_seen`, or until the deadline. May return early. */
void slots_await_release (const work *of, uint64_t n_seen, uint64_t until_ns);

#endif
