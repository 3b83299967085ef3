/* A sandbox is the process in which a worker runs items. It has no code of its own: it maps a snapshot read-only at the
 * original addresses, and calls the copy of this directory that the snapshot contains. */
#ifndef PXI_SNAPSHOT_SANDBOX_SANDBOX_H
#define PXI_SNAPSHOT_SANDBOX_SANDBOX_H

#include "snapshot/format.h"
#include "snapshot/plan.h"

/* Run chunks until one does not succeed, or the worker closes the socket. */
_Noreturn void pxi_sandbox_main (const pxi_snapshot_plan *plan, const pxi_sandbox_start *start);
/* In a sandbox: run a valid loop with at least one item, as px_loop_run () does. */
px_err pxi_sandbox_run_loop (const px_loop *def, void **total);
/* The replacement of pthread_self (). */
uintptr_t pxi_sandbox_thread (void);

typedef struct pxi_replacement {
    const char *name;
    void (*function) (void);
} pxi_replacement;

/* Functions that a sandbox replaces in every file that defines the functions `marker` and `measure`. */
typedef struct pxi_known_allocator {
    const char *marker, *prefix;         /* the latter precedes each name */
    const pxi_replacement *replacements; /* a NULL name ends them */
    const char *measure; /* the name of its malloc_usable_size (); NULL = it has none */
    const char *file;    /* a part of the file's path; NULL = any file */
} pxi_known_allocator;

/* A NULL marker ends the list. */
extern const pxi_known_allocator pxi_known_allocators[];

#endif
