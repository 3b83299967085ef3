/* The limits that control groups set for this process, version 1 and 2. No other system call tells those of containers
 * and systemd units. Also the host's free memory, which those limits reduce. */
#ifndef PXI_BASE_CGROUP_H
#define PXI_BASE_CGROUP_H

#include <stdint.h>

/* Where the kernel says which groups there are: for tests. */
typedef struct pxi_cgroup_files {
    const char *groups; /* as /proc/self/cgroup */
    const char *mounts; /* as /proc/self/mountinfo */
    const char *proc;   /* as /proc, for the memory of the host */
} pxi_cgroup_files;

extern const pxi_cgroup_files pxi_cgroup_own;

/* Return how many processors the group and those above it may use at once, rounded up; UINT32_MAX = no limit. */
uint32_t pxi_cgroup_processors (const pxi_cgroup_files *files);
/* The same in thousandths of a processor; UINT64_MAX = no limit. */
uint64_t pxi_cgroup_cpu_permille (const pxi_cgroup_files *files);
/* Return how much memory the group and those above it may use, in bytes; UINT64_MAX = no limit. */
uint64_t pxi_cgroup_memory (const pxi_cgroup_files *files);
/* Return how much more memory the group and those above it may use, in bytes. Caches that the kernel can reclaim
 * count as free. UINT64_MAX = no limit. */
uint64_t pxi_cgroup_memory_left (const pxi_cgroup_files *files);
/* Return how many processes of the group the kernel has killed because memory ran out. */
uint64_t pxi_cgroup_out_of_memory (const pxi_cgroup_files *files);

/* Return the bytes that the host has available, including reclaimable caches; nearly UINT64_MAX = it does not tell. */
uint64_t pxi_memory_available (void);
/* The same, from another directory than /proc: for tests. */
uint64_t pxi_memory_available_in (const char *proc);
/* Return the available bytes within the limits of this process's control groups. */
uint64_t pxi_memory_left (void);
/* Return the size of the host's memory in bytes, within the same limits; nearly UINT64_MAX = it does not tell. */
uint64_t pxi_memory_total (void);
/* Return how many processors this process may use, at least 1: those that it may run on, and no more than the quota of
 * its control groups lets work at once. */
uint32_t pxi_processors (void);

#endif
