/* The source of a kernel together with the headers that it includes, as one block of bytes that any host can compile.
 *
 *     one byte of flags | kernel, options, file name | source | header 1 | header 2 ...      each string with its NUL
 *
 * A directive that includes header N names it by the macro PX_HEADER_N, which the device's process defines. Any
 * thread. */
#ifndef PXI_DEVICE_SOURCE_H
#define PXI_DEVICE_SOURCE_H

#include <peerexec/device.h>

#include "base/bytes.h"
#include "module/load.h"

#define PXI_SOURCE_HEADER "PX_HEADER_"
/* The file in a program's bundle that has the sources of its kernels with headers. */
#define PXI_SOURCE_SHIPPED ".peerexec-kernels"

enum { PXI_SOURCE_OPTIONS_MAX = 8000, PXI_SOURCE_NAME_MAX = 1000 }; /* bytes */

enum {
    PXI_SOURCE_HAS_HEADERS = 1,
    PXI_SOURCE_IS_OPEN =
        2, /* a directive is left to the compiler, which may read a file of its host */
    PXI_SOURCE_IS_COMPUTED = 4, /* macros hide the file that such a directive names */
};

typedef struct pxi_source {
    uint32_t flags;
    const char *kernel, *options, *file;
    const char *text; /* the source, and after its NUL the headers */
    size_t size;      /* of `text`, without the last NUL */
} pxi_source;

/* Return the source of a definition as it is, without headers. */
pxi_source pxi_source_of (const px_range_def *def);
/* Read the headers of a source from this host. Without `text`, the source is read from `file`. PX_EINVAL: a file cannot
 * be used. Also PX_ENOMEM. `why` gets the reason. */
px_err pxi_source_pack (const pxi_source *source, pxi_bytes **packed, char *why);
/* False: the bytes are malformed. */
bool pxi_source_parse (const pxi_bytes *packed, pxi_source *source);

/* Write PXI_SOURCE_SHIPPED for a module to an anonymous file, and return that. -1 = no kernel has headers. */
int pxi_source_ship (const pxi_module *module);
/* Return the packed source of a task from the module's bundle; NULL = it has none. */
pxi_bytes *pxi_source_shipped (const pxi_module *module, const char *task);
/* Pack the source of a definition as the user has it: from this host in the module's origin, and otherwise from the
 * bundle. Errors as of pxi_source_pack (). */
px_err pxi_source_find (const pxi_module *module, const px_range_def *def, pxi_bytes **packed,
                        char *why);
/* Update module->has_new_sources. */
void pxi_source_look (const pxi_module *module);

#endif
