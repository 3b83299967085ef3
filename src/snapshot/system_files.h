/* The mappings of a snapshot that equal a system library: a shared object of the system that every user may read. Their
 * pages contain no secret, so workers may take them from their own files, and keep them on disk. This runs in the
 * snapshot's child, and takes no lock. */
#ifndef PXI_SNAPSHOT_SYSTEM_FILES_H
#define PXI_SNAPSHOT_SYSTEM_FILES_H

#include <stdbool.h>

#include "snapshot/page_sum.h"

/* All 0 = there are none. */
typedef struct pxi_system_files {
    size_t n;
    uint64_t signature; /* pxi_layout.signature, once there is a file */
    bool has_names;     /* until then, the name of a library is its inode */
    pxi_library all[PXI_LIBRARIES_MAX];
} pxi_system_files;

/* Add a private mapping in which no page was ever written, if its file is a system library. */
void pxi_system_files_add (pxi_system_files *files, pxi_extent pages, uint64_t offset,
                           uint64_t inode, const char *path);
/* Set the names of all libraries. Those that other users cannot reach get the name 0. */
void pxi_system_files_name (pxi_system_files *files, const pxi_page_key *key);

#endif
