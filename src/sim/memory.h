/* Memory of virtual clusters, which cannot go on without it. */
#ifndef PXI_SIM_MEMORY_H
#define PXI_SIM_MEMORY_H

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

/* Return n zeroed objects, also for n = 0. Single objects come and go with each message: malloc () has a cache for
 * them, and calloc () has none. Compilers would make calloc () of malloc () and memset (). */
static inline void *pxi_sim_zeroed (size_t n, size_t size)
{
    void *objects = n > 1 ? calloc (n, size) : malloc (size);
    PXI_ASSERT (objects);
    if (n <= 1)
        explicit_bzero (objects, size);
    return objects;
}

#endif
