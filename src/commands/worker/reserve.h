/* The share of a command among all commands of its host, of any job and user: the number of its slot, the slots
 * of --cpus, the memory of --memory, and the GPU of --gpu. */
#ifndef PXI_COMMANDS_WORKER_RESERVE_H
#define PXI_COMMANDS_WORKER_RESERVE_H

#include <peerexec/branch.h>

#include "commands/worker/work.h"

typedef struct reservation {
    int fd, needs_fd; /* that hold the number and the rest; -1 = none */
    px_branch others; /* subtasks that keep further slots; id 0 = none */
} reservation;

/* Return the lowest number, from 1 on, that no command of this host has, or on the submitting host none of this
 * run; 0 = this host can't tell. */
uint32_t reserve_number (reservation *made, const work *of);
/* Return the number of GPUs that commands may use on this host. */
uint32_t reserve_count_gpus (const work *of);
/* Reserve what the plan asks for. False: other commands have too much of it now. With a GPU, set of->gpu, and choose
 * the slot of a persistent worker. */
bool reserve_needs (reservation *in, work *of);
void reserve_end (reservation *of);

#endif
