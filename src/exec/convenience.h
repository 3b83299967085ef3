/* The map behind px_map () and the typed calls. */
#ifndef PXI_EXEC_CONVENIENCE_H
#define PXI_EXEC_CONVENIENCE_H

#include <peerexec/branch.h>

typedef struct pxi_mapping {
    const void *items;
    size_t item_size, n_items;
    void *results;
    size_t result_size;
    const void *shared; /* for px_task_shared () */
    size_t shared_size;
} pxi_mapping;

/* Do what px_map () does, with bytes that all subtasks share. */
px_err pxi_map_shared (px_task *task, const char *point, px_task_fn *function,
                       const pxi_mapping *of);

#endif
