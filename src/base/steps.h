/* A chain of requests as text: "way.length (2) -> way.length (3) -> way.length (2)". It says which requests need which,
 * so a person can find a task that asks for itself.
 *
 * The text grows at its front, since who finds such a chain knows its end first, and goes up from there. If it becomes
 * too long, steps after the first one give way to "...". */
#ifndef PXI_BASE_STEPS_H
#define PXI_BASE_STEPS_H

#include <stdbool.h>
#include <stddef.h>

enum {
    PXI_STEP_SIZE = 160,  /* of one request, with its NUL */
    PXI_STEPS_SIZE = 400, /* so that an explanation (PX_WHY_SIZE) has room for it */
};

/* The introduction of each failure with PX_ECYCLE. A chain follows that is closed, or has its beginning elsewhere. */
#define PXI_STEPS_SELF "depends on itself: "

/* Name a request by its task and its input. An input is shown as text, as numbers of 32 bits or as bytes, whatever it
 * looks like, and a long one by its size and digest. */
void pxi_step_name (char step[PXI_STEP_SIZE], const char *task, const void *input,
                    size_t input_size);
/* Put a step in front of the chain, which may be empty. */
void pxi_steps_add (char steps[PXI_STEPS_SIZE], const char *step);
/* Return whether the chain ends with the request that it begins with. */
bool pxi_steps_are_closed (const char *steps);

#endif
