/* The kinds of file systems. */
#ifndef PXI_BASE_DISK_H
#define PXI_BASE_DISK_H

#include <stdbool.h>

/* Return true if a path, or its nearest existing ancestor, is on a file system that several hosts can mount. */
bool pxi_disk_is_networked (const char *path);

#endif
