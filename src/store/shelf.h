/* The files of a folder with results, and the index of what lies in them.
 *
 * Each process appends to a file of its own and reads those of all. Once the files are as large as they may be, the
 * oldest one goes: its most valuable half is written again, and so is what was used lately. The value is the time that
 * a result saves for each KiB.
 *
 * One thread, the store's, except where it says so. */
#ifndef PXI_STORE_SHELF_H
#define PXI_STORE_SHELF_H

#include <pthread.h>

#include "base/map.h"
#include "store/records.h"
#include "store/results.h"

enum {
    PXI_SHELF_FILES_MAX = 64,
    /* a file takes this part of the folder's size, and so does the largest result */
    PXI_SHELF_PARTS = 8,
    PXI_SHELF_INDEX_MAX = 1 << 20, /* results, however small they are: 32 MiB of memory */
    PXI_SHELF_NOTES_MAX = 256,     /* tasks */
};

typedef struct pxi_shelf_file {
    uint64_t number; /* part of its name, in order of creation; 0 = none */
    uint64_t size;
    uint64_t changed_ns;  /* time of the last change; only compared */
    pxi_records *records; /* NULL = of another version, or damaged */
} pxi_shelf_file;

typedef struct pxi_shelf {
    const pxi_results_config *config;
    pxi_shelf_file files[PXI_SHELF_FILES_MAX];
    int writer;         /* file to which this process appends; -1 = none yet */
    uint64_t n_written; /* number of the latest record, here or in other processes */
    int told_errno;     /* the log says so already; 0 = writing works */
    pthread_mutex_t lock;
    pxi_map index;                            /* under lock: by name, the places of results */
    pxi_task_note notes[PXI_SHELF_NOTES_MAX]; /* under lock */
    uint64_t note_numbers[PXI_SHELF_NOTES_MAX];
    uint32_t n_notes;
} pxi_shelf;

/* `config` outlives the shelf. Errors as for pxi_results_open (). */
px_err pxi_shelf_open (pxi_shelf *shelf, const pxi_results_config *config, char *why);
void pxi_shelf_close (pxi_shelf *shelf);
/* Learn of results that other processes have written meanwhile; at first, of all. Files that were changed last come
 * first. `next` is called after each of them, unless a later one may have another result for the same request; it may
 * be NULL. */
void pxi_shelf_refresh (pxi_shelf *shelf, void (*next) (void *context), void *context);
/* The next result that is written replaces another one. */
void pxi_shelf_replace (pxi_shelf *shelf);
bool pxi_shelf_has (pxi_shelf *shelf, const pxi_request_name *name); /* any thread */
/* NULL = there is none, or it is damaged. */
pxi_bytes *pxi_shelf_read (pxi_shelf *shelf, const pxi_request_name *name, uint64_t *run_ns);
void pxi_shelf_write (pxi_shelf *shelf, const pxi_request_name *name, const pxi_bytes *value,
                      uint64_t run_ns);
/* `run_ns` is that of the result. */
void pxi_shelf_remove (pxi_shelf *shelf, const pxi_request_name *name, uint64_t run_ns);
bool pxi_shelf_noted (pxi_shelf *shelf, uint64_t task, pxi_task_note *note); /* any thread */
void pxi_shelf_note (pxi_shelf *shelf, const pxi_task_note *note);

#endif
