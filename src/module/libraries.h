/* The private shared libraries of a program or module: those that the dynamic linker of this process finds outside the
 * system's directories. They are shipped with the program, so that tasks on all hosts use the same code. */
#ifndef PXI_MODULE_LIBRARIES_H
#define PXI_MODULE_LIBRARIES_H

#include <stdbool.h>

#include <peerexec/error.h>

#include "module/bundle.h"

/* Find the private libraries of the ELF file at `path`, direct and indirect. If this process has loaded the file
 * (`is_loaded`), they are the libraries in its memory; otherwise the dynamic linker is started to list them. Libraries
 * that are missing are left out. PX_ENOMEM; PX_ESYSTEM; `why` as for pxi_fail (). After an error, the list is empty. */
px_err pxi_libraries_find (const char *path, bool is_loaded, pxi_libraries *found, char *why);
/* Return whether each host uses its own copy of the library at this path. */
bool pxi_library_is_system (const char *path);
void pxi_libraries_fini (pxi_libraries *libraries);

#endif
