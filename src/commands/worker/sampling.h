/* Measurements of running programs and of this host's memory, from /proc. */
#ifndef PXI_COMMANDS_WORKER_SAMPLING_H
#define PXI_COMMANDS_WORKER_SAMPLING_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* Memory counts as whoever would kill the program counts it: with mapped files under --job-memory, else without. */
typedef struct sampled {
    uint64_t used_mib;
    uint64_t peak_mib;   /* of the first process, in its whole life, with its mapped files */
    uint64_t files_mib;  /* the most mapped files of one process, if they do not count */
    uint32_t n_runnable; /* threads */
} sampled;

/* Measure a process with its descendants. This may wait for a page fault of theirs, so the thread that serves their
 * files must not call it. One thread at a time. */
sampled sampling_read_tree (pid_t pid);
/* Measure one process, but not its threads. This never waits. */
sampled sampling_read_process (pid_t pid);
/* Return --job-memory of this host; 0 = it has none. */
uint64_t sampling_limit_mib (void);
/* Return how many processes the kernel has killed because memory ran out. */
uint64_t sampling_count_kills (void);

#endif
