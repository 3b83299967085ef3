/* The mappings of the child that holds a snapshot, and which of them workers may read. */
#ifndef PXI_SNAPSHOT_MAPPINGS_H
#define PXI_SNAPSHOT_MAPPINGS_H

#include <limits.h>
#include <stdbool.h>
#include <sys/stat.h>

#include "snapshot/system_files.h"

enum { PXI_REGIONS_MAX = 1 << 18, PXI_MAPPED_FILES_MAX = 512 };

/* A read-only shared mapping of a regular file. */
typedef struct pxi_mapped_file {
    pxi_extent pages;
    int fd;
    struct stat status; /* before any page was read */
    bool is_read;
} pxi_mapped_file;

/* All 0 = there are none. */
typedef struct pxi_mappings {
    size_t n_regions, n_files;
    pxi_mapped_file files[PXI_MAPPED_FILES_MAX];
    pxi_system_files libraries;
    /* The file of the mapping that is being read, while that may equal it; otherwise the path is "". */
    uint64_t offset, inode;
    char path[PATH_MAX];
    pxi_region regions[PXI_REGIONS_MAX]; /* ascending; neighbours with equal flags are merged */
} pxi_mappings;

/* Read the mappings of this process, without taking a lock. `traps` is pxi_withheld.traps. False: that has failed. */
bool pxi_mappings_read (pxi_mappings *mappings, pxi_extent traps);
/* Note that a worker reads the page at an address of a region with PXI_REGION_FILE. */
void pxi_mappings_note_read (pxi_mappings *mappings, uintptr_t address);
/* Return the address of such a file whose size or modification time has changed; 0 = there is none. */
uintptr_t pxi_mappings_find_modified (const pxi_mappings *mappings);

#endif
