/* The names under which journals store the results of a root's subtasks (exec/keep.c). They never change. */
#ifndef PXI_EXEC_KEEP_H
#define PXI_EXEC_KEEP_H

#include "core/message.h"

/* Return what the names of all subtasks share that call `task` with this broadcast data. */
pxi_request_name pxi_keep_name_branch (const void *shared, size_t size, const char *task);
/* Return the name of the first such subtask with this input, which reads no resident data. */
pxi_request_name pxi_keep_name_first (const pxi_request_name *branch, const void *input,
                                      size_t size);

#endif
