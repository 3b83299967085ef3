/* The share of a command among all commands of its host: its slot number, CPUs, memory and GPUs. */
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
/* Note in `of` what the peer has reserved. Return why this host can never run the command; NULL = it can. */
const char *reserve_begin (work *of);
/* Return whether the command has to reserve for itself, since a peer of a release up to 0.4.0 runs or has sent it. */
bool reserve_is_needed (const work *of);
/* Do so, if needed. False: other commands have too much now. */
bool reserve_needs (reservation *in, work *of);
/* Set of->gpu_variable. False: out of memory. */
bool reserve_name_gpus (work *of);
void reserve_end (reservation *of);

#endif
