/* When the declarations of a launch are checked (device/stage.h), and in which row. Any thread. */
#ifndef PXI_DEVICE_HISTORY_H
#define PXI_DEVICE_HISTORY_H

#include <stdatomic.h>

#include "device/launch.h"

/* The launches that were checked lately. All 0 at first. Threads may share it. A collision costs a further check. */
typedef struct pxi_history {
    _Atomic uint64_t shapes[256]; /* a hash, and in its low bits the chunks since the last check */
    _Atomic uint64_t parameters[512]; /* hashes of a shape and the values in its last check */
    struct pxi_budget {
        _Atomic uint64_t key, n_occasions;
        _Atomic uint64_t
            last_row; /* of the last chunk; one that is not beyond it begins a launch */
        _Atomic uint64_t
            paid_ns; /* time when the checks of one cause are within their share again */
    } budgets[256];
} pxi_history;

/* Checks over whole buffers that a kernel has passed, in any run: checksums of their launches and their data. */
typedef struct pxi_passed_checks {
    uint64_t sums[256];
    bool has_news;
} pxi_passed_checks;

typedef struct pxi_check {
    /* Set by the caller. */
    pxi_history *history;
    const pxi_launch *launch; /* with the rows of the chunk */
    uint64_t kernel, job;
    pxi_passed_checks *passed; /* needed if data is added */
    bool has_written;          /* the checked row has changed an output */
    bool only_times;           /* it has passed before, so its rows run once, for their duration */
    /* Set by pxi_history_plan (). */
    uint64_t row;  /* first of one row of work groups */
    bool is_whole; /* the guards cover the whole buffers */
    bool suspects_planes;
    bool is_wide;     /* all work groups of the row run, not only some */
    uint32_t n_edges; /* of the range that have been considered */
    uint64_t parameters[PX_KERNEL_ARGS_MAX], declarations, shape, causes, began_ns, sum;
} pxi_check;

/* Return whether an argument is a scalar, or a whole input as small as one, which often holds parameters. */
bool pxi_history_is_parameter (const pxi_launch_arg *arg);
void pxi_history_add_parameter (pxi_check *check, uint32_t index, const void *value);
/* Count a chunk, and return whether it has to be checked. */
bool pxi_history_plan (pxi_check *check, uint64_t now_ns);
/* Add data that a planned check over whole buffers depends on. */
void pxi_history_add_data (pxi_check *check, const void *bytes, size_t size);
/* Return whether that check has passed before with the same data. */
bool pxi_history_has_passed (const pxi_check *check);
/* The same, but then the check counts as passed now. */
bool pxi_history_recalls (pxi_check *check, uint64_t now_ns);
/* Record a check that has passed. True: check again, with the fields as they are now. */
bool pxi_history_passed (pxi_check *check, uint64_t now_ns);

#endif
