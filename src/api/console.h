/* The display of a program of px_main (): the text of tasks, progress, and crashes that were survived. */
#ifndef PXI_API_CONSOLE_H
#define PXI_API_CONSOLE_H

#include <stdatomic.h>

#include "agent/root.h"

typedef struct pxi_console {
    const char *program; /* name, as the user typed it */
    bool has_bar;
    atomic_bool is_drawn;    /* the bar stands in the terminal's last line */
    atomic_bool misses_text; /* tasks have printed text that did not arrive */
    _Atomic uint64_t listed; /* key of the digest of the failures that were listed last */
} pxi_console;

/* Write the text of a task to the stream that the task wrote it to. A px_output_fn. */
void pxi_console_print (void *console, const px_output *output);
/* Remove the progress bar from the terminal. */
void pxi_console_erase (pxi_console *console);
/* Do what pxi_root_wait () does, and show the progress meanwhile. */
px_err pxi_console_wait (pxi_console *console, pxi_root *root, uint64_t deadline_ns,
                         px_outcome *outcome);
/* List the crashes that a job has survived, and the faults of its kernels. */
void pxi_console_end (pxi_console *console, const pxi_root *root, const px_outcome *outcome);

#endif
