/* Knows which of the program's variables and libraries are scratch, and which libraries are unsafe in threads.
 * Threads: any. */
#ifndef PXI_MODULE_SCRATCH_H
#define PXI_MODULE_SCRATCH_H

#include <stdbool.h>

#include <peerexec/module.h>

/* For functions that read all of the program's variables: AddressSanitizer leaves room between them, and complains if
 * anybody reads that. Tasks may be writing to them meanwhile. */
#define PXI_UNCHECKED __attribute__ ((no_sanitize_address, no_sanitize_thread))

/* Return the next record of PX_SCRATCH () in the initialized data from *at to `end`, and advance *at. NULL = none. */
const px_scratch_def *pxi_scratch_next (uintptr_t *at, uintptr_t end);

/* "libfoo" names libfoo.so.1 and libfoo-2.so, but not libfoobar.so. */
bool pxi_library_is_named (const char *path, const char *name);
/* Declare a library. The errors are those of px_scratch_library (). */
px_err pxi_library_declare (const char *name);
/* Return whether the library with this path or file name has been declared. */
bool pxi_library_is_scratch (const char *path);
/* Return whether it is the runtime of C, C++, Fortran or OpenMP, or this library. Results depend on their state. */
bool pxi_library_is_runtime (const char *path);
/* Return the path of a loaded OpenBLAS that has no locks, so that threads share its buffers; NULL = there is none. */
const char *pxi_library_unlocked_blas (void);

#endif
