/* The memory and GPUs that tasks can reserve on this host, and the locks by which its processes show each other their
 * reservations. These are byte-range locks on /dev/null: all users can open it, and the kernel releases the locks of a
 * process that dies. */
#ifndef PXI_BASE_CAPACITY_H
#define PXI_BASE_CAPACITY_H

#include <stdint.h>
#include <sys/types.h>

#define PXI_GPU_VARIABLE "CUDA_VISIBLE_DEVICES"

enum { PXI_GPU_NAMES_MAX = 64, PXI_GPU_NAME_SIZE = 96 };

typedef struct pxi_gpus {
    uint32_t n;
    char names[PXI_GPU_NAMES_MAX][PXI_GPU_NAME_SIZE];
} pxi_gpus;

/* Return the physical memory, or the limit of the control group if that is lower. */
uint64_t pxi_capacity_memory_bytes (void);
/* Return the resident memory of a process, or of the caller for pid 0. Return 0 if it is not known. */
uint64_t pxi_capacity_resident_bytes (pid_t pid);
/* List the GPUs in this process's CUDA_VISIBLE_DEVICES, or else all. */
void pxi_capacity_gpus (pxi_gpus *gpus);
/* Return the id of the Slurm job that this process belongs to; 0 = none. */
uint64_t pxi_capacity_allocation (void);

/* The values never change, because different releases can share a host. */
typedef enum pxi_lock_kind { PXI_LOCK_NUMBERS = 0, PXI_LOCK_GPU = 3 } pxi_lock_kind;

/* Return the offset of the 2^32 bytes for one resource of a host, which is below 2^62. `name` is a GPU's, or "". */
int64_t pxi_capacity_region (uint64_t host, pxi_lock_kind kind, const char *name);

#endif
