/* Whether the program has opted in to nested parallel loops. Without that, they are serial. Any thread. */
#ifndef PXI_SNAPSHOT_NEST_H
#define PXI_SNAPSHOT_NEST_H

#include <stdbool.h>

/* Opt in for the rest of the process's life. */
void pxi_nest_enable (void);
/* Return whether this process has opted in, or the submitter of the calling task's job. This writes no memory. */
bool pxi_nest_is_enabled (void);

#endif
