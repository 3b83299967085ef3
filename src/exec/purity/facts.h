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

typedef enum pxi_path_verdict {
    PXI_PATH_SAME,
    PXI_PATH_IF_EQUAL, /* in content */
    PXI_PATH_DIFFERS,
} pxi_path_verdict;

/* No I/O. */
pxi_path_verdict pxi_path_verdict_of (const pxi_path_facts *submitter, const pxi_path_facts *worker,
                                      pxi_file_access access);

#endif
