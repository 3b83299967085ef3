/* The data that the files of this directory share. All of it is under variables->lock, unless it is atomic. */
#ifndef PXI_MODULE_VARIABLES_STATE_H
#define PXI_MODULE_VARIABLES_STATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "module/variables/contents.h"
#include "module/variables/search.h"
#include "module/variables/variables.h"

typedef struct pxi_variable {
    struct pxi_variable *next;
    pxi_span span;
    const char *name; /* as the linker knows it; NULL = the file is stripped */
    pxi_object *object;
    pxi_contents contents; /* empty before they are first read */
    pxi_sums first;
    uint64_t round;      /* variables->round when it was last checked */
    uint32_t n_changes;  /* that were found */
    uint64_t filed_raw;  /* contents.raw when `is_initial` was found */
    bool is_initial;     /* its value is that in the file */
    bool is_stale;       /* it is known to have changed since `contents` */
    bool has_new_blocks; /* it had none before tasks changed it */
    /* At the submitter. */
    uint64_t glance; /* checksum of its first bytes when a job last began or ended; 0 = none */
    bool is_built;   /* as in pxi_evidence */
    bool is_final;   /* it was built, and `contents` were read after that job */
    bool is_set;     /* the program has changed it between jobs */
    /* At a worker. */
    bool is_listed, is_settled, is_changed_again;
} pxi_variable;

typedef struct pxi_use {
    pxi_variable *variable; /* in a worker's list, NULL = this build has none of that name */
    uint8_t access;
    bool is_watched; /* in a worker's list: else only its first value matters */
    uint64_t key;    /* in a worker's list: names it to the submitter */
} pxi_use;

typedef struct pxi_task_variables {
    /* Those that the code of this process leads to. */
    pxi_use *uses;
    size_t n_uses;
    const char *foreign; /* as in pxi_search */
    uintptr_t *roots;    /* addresses that were found in variables or given as functions, sorted */
    size_t n_roots;
    bool is_found; /* `uses` follow from all of `roots` */
    size_t n_calls_seen;
    atomic_size_t pure_until; /* 1 + n_calls_seen if it uses none; else 0 */
    /* Those that a submitter has listed. */
    pxi_use *watched;
    size_t n_watched;
    uint64_t n_changes; /* sum of theirs at the last check */
    _Atomic uint64_t stamp, n_checks;
} pxi_task_variables;

typedef struct pxi_pointer_call {
    uint32_t task;
    uintptr_t function;
} pxi_pointer_call;

struct pxi_variables {
    pthread_mutex_t lock;
    pxi_objects objects;
    pxi_search search;
    pxi_memory memory;
    pxi_variable *all;
    pxi_map by_span;
    pxi_task_variables *tasks;
    uint32_t n_jobs; /* that this process has submitted, and that have not ended */
    uint64_t nonce;  /* differs between all jobs of all processes */
    _Atomic uint32_t version;
    _Atomic uint64_t round; /* large variables are checked once in each */
    uint64_t round_ns;      /* when the next one is due */
    /* A lock of its own, since the other one may be held for long. */
    pthread_mutex_t calls_lock;
    pxi_pointer_call *calls;
    atomic_size_t n_calls;
    bool lacks_calls; /* for want of memory */
};

/* Take the lock, and notice libraries that were loaded or unloaded. */
void pxi_variables_lock (pxi_variables *variables);
/* NULL = out of memory. */
pxi_variable *pxi_variable_at (pxi_variables *variables, pxi_object *object, pxi_span span,
                               const char *name);
/* Bring its contents up to date. */
void pxi_variable_check (pxi_variables *variables, pxi_variable *variable);
/* Note whether its first bytes have changed: by tasks if a job runs, else by the program. */
void pxi_variable_glance (pxi_variables *variables, pxi_variable *variable);
/* Return the variables of a task, with their contents up to date. */
pxi_task_variables *pxi_variables_of (pxi_variables *variables, uint32_t task);
/* Search from a task, and from the addresses that were found for it. */
void pxi_variables_search (pxi_variables *variables, uint32_t task);

#endif
