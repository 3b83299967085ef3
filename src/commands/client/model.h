/* Estimates the memory, CPUs and run time of a program's commands or calls, from those that have been measured.
 *
 * The best evidence is an earlier run with the same input. Next is a line through the recent measurements of the kind,
 * if the size of the input explains them. Else their mean and maximum are used. Saved measurements are dropped when a
 * new one contradicts them. They are not reserved until this run has confirmed them, because a queued command cannot
 * lose its reservation. Nothing here does I/O or reads a clock. One thread at a time. */
#ifndef PXI_COMMANDS_CLIENT_MODEL_H
#define PXI_COMMANDS_CLIENT_MODEL_H

#include "commands/protocol/estimate.h"
#include "commands/support/table.h"
#include "store/learned.h"

enum {
    MODEL_RECENT = 64,       /* measurements of a kind that count */
    MODEL_KNOWN = 3,         /* of them, from which on the kind is known */
    MODEL_KINDS_MAX = 1024,  /* further kinds stay unknown */
    MODEL_RESERVED_MIB = 64, /* less is not worth a reservation, */
    MODEL_RESERVED_MS = 100, /* nor is a shorter run */
};

/* Zeros: nothing is known. */
typedef struct model {
    table kinds, inputs;
    uint64_t n_added, n_saved; /* the caller sets n_saved after adding those of earlier runs */
} model;

/* Return the hash of an input, which is too short to tell what the input was. */
uint64_t model_hash (uint64_t checksum);
/* Add a measurement. Its `input` is 0 if equal inputs are not expected. Without memory, it is dropped. */
void model_add (model *to, const pxi_learned_row *measured);
/* Estimate a task, of which `wanted` has the kind, the input and its size. */
estimate model_estimate (model *of, const pxi_learned_row *wanted);
/* Return the estimate for the next start of a task that was killed with `used_mib`, when it had `before`. */
estimate model_raise (const estimate *before, uint64_t used_mib);
/* Return the measurements to save, the oldest first. The caller frees the rows. False: out of memory. */
bool model_list (const model *of, pxi_learned *learned);
void model_clear (model *of);

#endif
