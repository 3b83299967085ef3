/* Finds the instructions with which the items of a loop may depend on their thread, or on each other. A sandbox puts a
 * breakpoint on each of them (sandbox/traps.c), so an instruction that no item executes costs nothing. Any thread. */
#ifndef PXI_SNAPSHOT_CODE_TRAPS_H
#define PXI_SNAPSHOT_CODE_TRAPS_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef enum pxi_trap_kind {
    PXI_TRAP_VARIABLE, /* uses a thread-local variable that it shares with a region outside the loop */
    PXI_TRAP_CALLERS_VARIABLE, /* or with serial code */
    PXI_TRAP_LIBRARY,          /* calls a library that may share its thread's state with a region */
    PXI_TRAP_LOCALE,           /* begins an item, after a region may have called uselocale () */
    PXI_TRAP_NUMBER,           /* asks OpenMP about its thread or team */
    PXI_TRAP_SIGNAL,           /* wakes other items, which wait for a condition variable */
    PXI_TRAP_LOCK,
    PXI_TRAP_UNLOCK,
    PXI_TRAP_BARRIER, /* is like a lock whose release is not seen, as that of a spin lock */
} pxi_trap_kind;

enum { PXI_TRAP_NAME_SIZE = 80 };

typedef struct pxi_trap {
    uintptr_t at;
    pxi_trap_kind kind;
    /* For variables and other state of the thread. */
    uintptr_t user;                /* a function outside the loop */
    uintptr_t distance;            /* from the thread pointer */
    char name[PXI_TRAP_NAME_SIZE]; /* "" = the file has none */
} pxi_trap;

typedef struct pxi_traps {
    struct pxi_traps *next;
    uintptr_t body;
    uint64_t files;   /* signature of those that were read */
    uint64_t n_loads; /* pxi_loads_count () when that was last confirmed */
    pxi_trap *all;
    size_t n;
    bool needs_openmp; /* the items are right only in the threads of OpenMP's team */
    bool shares_work;  /* they have a directive that would bind to that team, such as "omp for" */
    bool may_wait;     /* they call a function that waits for another thread */
} pxi_traps;

/* The findings in the program's code. Initialize the lock, and set the rest to zeros. */
typedef struct pxi_traps_cache {
    pthread_mutex_t lock;
    struct pxi_functions *functions; /* that were read last */
    pxi_traps *first;
} pxi_traps_cache;

/* Return the traps of the loop with this px_loop.code. They last as long as the process. The first call reads all the
 * program's code. NULL = out of memory. */
const pxi_traps *pxi_traps_find (pxi_traps_cache *cache, void (*code) (void));

#endif
