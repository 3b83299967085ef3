/* The removed hosts of a cluster as text, in a daemon's state directory and between peers:
 *
 *     peerexec-removed 1
 *     removed 1767690000000 lab-3 tcp://10.0.0.7:7000
 *     added 1767693600000 * tcp://10.0.0.8:*
 *
 * The words of a line are the state, the stamp (Unix time in ms), the name and the address. '*' stands for no name, no
 * address, or all ports. */
#ifndef PXI_STORE_REMOVALS_H
#define PXI_STORE_REMOVALS_H

#include <stddef.h>

#include "core/members/removals.h"

enum { PXI_REMOVALS_TEXT_SIZE = (PXI_REMOVALS_MAX + 1) * 128 };

/* Return the text, which the caller frees. NULL = out of memory. */
char *pxi_removals_print (const pxi_removals *removals);
/* Write the address of an entry as the text has it. */
void pxi_removal_print_address (const pxi_removal *removal, char text[64]);
/* Add the entries of a text, which needs no NUL, and skip damaged lines. Return the number of entries that have changed
 * the list; -1 = the text is not of this format. */
int pxi_removals_merge (pxi_removals *removals, const char *text, size_t size);

#endif
