/* The hosts that have run no commands of a job, with the reasons that they have sent (wire/reason.h). */
#ifndef PXI_COMMANDS_PROTOCOL_UNUSED_H
#define PXI_COMMANDS_PROTOCOL_UNUSED_H

#include "wire/reason.h"

/* Return the peers that a finished job did not use, which the caller frees. Without memory, there are none. */
pxi_unused *unused_list (px_job *job, size_t *n);

#endif
