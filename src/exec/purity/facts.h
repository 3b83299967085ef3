/* A host's facts about a path, and the rule that says from two such records whether a task may use it. */
#ifndef PXI_EXEC_PURITY_FACTS_H
#define PXI_EXEC_PURITY_FACTS_H

#include "exec/purity/state.h"

typedef struct pxi_file_facts {
    uint64_t device, inode, size;
    uint64_t born_ns, written_ns; /* the first is 0 if it is not known */
    uint32_t type;                /* of S_IFMT; 0 = the file is missing */
    uint8_t is_on_network, can_read, can_write;
} pxi_file_facts;

typedef struct pxi_path_facts {
    uint64_t kernel; /* names a host until it reboots */
    pxi_file_facts file, parent;
    char directory[PATH_MAX]; /* the working directory; "" = it has no path */
} pxi_path_facts;

void pxi_path_facts_read (const char *path, pxi_path_facts *facts);

/* Enough to tell whether another process has the same local file systems. */
typedef struct pxi_host_facts {
    uint64_t kernel;
    uint64_t devices[2]; /* of / and /tmp */
} pxi_host_facts;

pxi_host_facts pxi_host_facts_read (void);

typedef enum pxi_path_verdict {
    PXI_PATH_SAME,
    PXI_PATH_IF_EQUAL, /* in content */
    PXI_PATH_DIFFERS,
} pxi_path_verdict;

/* No I/O. */
pxi_path_verdict pxi_path_verdict_of (const pxi_path_facts *submitter, const pxi_path_facts *worker,
                                      pxi_file_access access);
/* Return whether two facts describe the very same file. */
bool pxi_file_is_same (const pxi_file_facts *a, const pxi_file_facts *b, bool share_kernel);
/* Return whether the submitter can be taken to have the file system of a worker's file. */
bool pxi_file_is_shared (const pxi_host_facts *submitter, uint64_t kernel,
                         const pxi_file_facts *file);

#endif
