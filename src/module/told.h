/* Modules whose file is not loaded in this process. An executor of such a module tells the table of its tasks, and only
 * executors run them. */
#ifndef PXI_MODULE_TOLD_H
#define PXI_MODULE_TOLD_H

#include "base/bytes.h"
#include "module/load.h"

enum {
    PXI_KERNELS_SIZE_MAX = 16 << 20,
    PXI_TABLE_SIZE_MAX = (PXI_TASKS_MAX + 3) * (PX_NAME_SIZE_MAX + 1) + PXI_KERNELS_SIZE_MAX
};

/* Return the table of a module as text: its name, its version, the names of its tasks in their order, an empty text and
 * its kernels, with a NUL behind each. NULL: out of memory. */
pxi_bytes *pxi_module_tell (const pxi_module *module);

/* Make a module from such text, which is copied, and from the path and digest of its file. Without a table (`size` 0)
 * it has no tasks, and the name of its file: enough to start the executor that tells the table. `why` as for
 * pxi_fail ().
 * PX_EINVAL the text is no table; PX_ENOMEM; of a bundle, errors as for pxi_files_unpack (). */
px_err pxi_module_told (const char *table, size_t size, const char *path, const pxi_digest *digest,
                        pxi_module **module_p, char *why);
/* Give a module without tasks its table. The module keeps its address, and its file is not opened again. On an error
 * nothing has changed. PX_EINVAL, PX_ENOMEM; PX_ENOMODULE: its name is `refused`, which may be NULL. */
px_err pxi_module_learn (pxi_module *module, const pxi_bytes *table, const char *refused,
                         char *why);

#endif
