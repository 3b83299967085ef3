/* Data that an attempt sends to the submitter while its command runs. */
#ifndef PXI_COMMANDS_WORKER_OUTFLOW_H
#define PXI_COMMANDS_WORKER_OUTFLOW_H

#include "commands/worker/work.h"

/* Wait as watch_poll () does, and meanwhile stream large outputs and publish live files. */
bool outflow_poll (work *of, struct pollfd *fds, nfds_t n, uint64_t until_ns);
/* Send the rest of the large outputs of a command that has ended, for at most a second. The log gets what is left. */
void outflow_drain (work *of);

#endif
