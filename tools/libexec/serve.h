/* Tasks are served in the same way by px_exec and by a program that px_exec has executed. */
#ifndef TOOLS_LIBEXEC_SERVE_H
#define TOOLS_LIBEXEC_SERVE_H

#include <stdbool.h>
#include <stddef.h>

#include <peerexec/executor.h>

#include "cli/scratch.h"

typedef struct serve_plan {
    const char *path; /* of the module; NULL = it is `module`, which this program has inside */
    const px_module_def *module;
    /* path of the program or module beside which the files lie that came with it; NULL = none */
    const char *files;
    uint64_t key, task_ms;
    bool marks;
    px_executor_page *page;
    size_t page_size;
    const scratch *folder;
    const char *printed; /* by this program before its px_main (); NULL = nothing */
} serve_plan;

/* Run tasks until the peer closes the pipe, and end this process. */
_Noreturn void serve (const serve_plan *plan);

/* Map the memory that this executor shares with its peer: more than PXI_SHARED_PAGE_SIZE bytes if the peer wants to
 * hear of the executor's work. NULL: that failed. */
px_executor_page *page_map (size_t *size);

/* print.c: mark the text that tasks print to standard output and error from now on with the task that prints it.
 * `printing` says which task the calling thread runs, as px_executor_printing () does. */
void print_marks (int (*printing) (px_executor_mark *mark));

#endif
