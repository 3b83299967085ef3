/* Environments of commands: arrays of "NAME=VALUE", NULL last. */
#ifndef PXI_COMMANDS_HOST_VARIABLES_H
#define PXI_COMMANDS_HOST_VARIABLES_H

#include <stdbool.h>
#include <stddef.h>

/* An environment that owns its strings. Zeros: an empty one. */
typedef struct variables {
    char **all; /* NULL = nothing was put yet */
    size_t n;
    bool failed; /* out of memory */
} variables;

/* Put "NAME=VALUE", or "NAME" alone, in place of what there is of this name. */
void variables_put (variables *to, const char *variable);
void variables_set (variables *to, const char *name, const char *value);
void variables_free (variables *of);

/* Return true if both have the same name. */
bool variable_is (const char *variable, const char *other);
/* Return true for a variable that each host has for itself, as TMPDIR. */
bool variable_is_of_host (const char *variable);
/* Return true for one that describes a host or a session on it, as DISPLAY and CUDA_VISIBLE_DEVICES do. */
bool variable_describes_host (const char *variable);
/* Return true for a variable of Slurm, PBS or LSF. All of those count as describing a host. */
bool variable_is_of_batch_system (const char *variable);
/* Return true for one of those that says what a job is to do, as its array index does, and nothing about its hosts. */
bool variable_describes_job (const char *variable);
/* Return true for one that says where the user's files are, as HOME does. It is wrong outside a virtual root. */
bool variable_is_location (const char *variable);
/* Return the value of the variable whose name has `size` bytes; NULL = it is not set. */
const char *variables_get (char *const *all, const char *name, size_t size);
/* Return the body of a function that bash has exported; NULL = there is none of this name. */
const char *variables_function (char *const *all, const char *name);
/* Put the variables of this process that a text names, as $NAME, ${NAME} or ~, and those that the functions in it
 * name. */
void variables_put_named (variables *to, const char *command);

#endif
