/* The share of a command among all commands of its host: its slot number, CPUs, memory and GPUs. */
#ifndef PXI_COMMANDS_WORKER_RESERVE_H
#define PXI_COMMANDS_WORKER_RESERVE_H

#include "commands/worker/work.h"

typedef struct reservation {
    int fd; /* that holds the slot number; -1 = none */
} reservation;

/* Return the lowest number, from 1 on, that no command of this host has, or on the submitting host none of this
 * run; 0 = this host can't tell. */
uint32_t reserve_number (reservation *made, const work *of);
/* Note in `of` what the peer has reserved. */
void reserve_note_grant (work *of);
/* Set of->gpu_variable. False: out of memory. */
bool reserve_name_gpus (work *of);
void reserve_end (reservation *of);

#endif
