/* Knows which of the program's libraries are scratch, and which are unsafe in threads. Threads: any. */
#ifndef PXI_SNAPSHOT_LIBRARIES_H
#define PXI_SNAPSHOT_LIBRARIES_H

#include <stdbool.h>

#include <peerexec/error.h>

/* Declare a library. The errors are those of px_scratch_library (). */
px_err pxi_library_declare (const char *name);
/* Return whether the library with this path or file name has been declared. */
bool pxi_library_is_scratch (const char *path);
/* Return whether it is the runtime of C, C++, Fortran or OpenMP, or this library. Results depend on their state. */
bool pxi_library_is_runtime (const char *path);
/* Return the path of a loaded OpenBLAS that has no locks, so that threads share its buffers; NULL = there is none. */
const char *pxi_library_unlocked_blas (void);

#endif
