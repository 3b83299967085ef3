/* The hosts of -S and --px-ssh. A peer-up starts them, and keeps them for as long as this process lives. */
#ifndef PXI_API_UP_H
#define PXI_API_UP_H

#include <limits.h>

#include "base/child.h"

typedef struct pxi_up {
    pxi_child child; /* pid 0 = none was started */
    int socket;
    char cluster[PATH_MAX]; /* the cluster file of the hosts */
} pxi_up;

/* Start `program`, which is peer-up, with options that end with NULL. The hosts join later. False: the reason was
 * printed on standard error. */
bool pxi_up_start (pxi_up *up, const char *program, const char *const *options);
/* Release the hosts. Harmless for zeros. */
void pxi_up_end (pxi_up *up);

#endif
