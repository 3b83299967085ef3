/* Tests whether a page can be read, by reading it. The protection of its mapping does not tell: a readable mapping can
 * contain guard pages, and pages beyond the end of its file. */
#ifndef PXI_SNAPSHOT_PROBE_H
#define PXI_SNAPSHOT_PROBE_H

#include <stdbool.h>
#include <stdint.h>

/* Return the signal that reading the address raises; 0 = none. The handlers of SIGSEGV and SIGBUS must call
 * pxi_probe_recover (). */
int pxi_probe_read (uintptr_t address);
/* If the signal with this context comes from pxi_probe_read (), let that function return it, and return true. */
bool pxi_probe_recover (int signal, void *context);

#endif
