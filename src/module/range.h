/* Definitions of data-parallel tasks, as their authors write them. Any thread. */
#ifndef PXI_MODULE_RANGE_H
#define PXI_MODULE_RANGE_H

#include <stdbool.h>

#include <peerexec/device.h>

/* Return whether PX_KERNEL () has made the definition. Its launches bring their arguments, and `run` may be NULL. */
static inline bool pxi_range_def_is_kernel (const px_range_def *def)
{
    return !def->n_args && !def->items_elements;
}

/* False, and a sentence in `why` (PX_WHY_SIZE, or NULL). */
bool pxi_range_def_is_valid (const px_range_def *def, char *why);

#endif
