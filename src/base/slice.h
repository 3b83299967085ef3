/* Borrowed bytes, and their lines: for comparing what two runs of a program have printed. */
#ifndef PXI_BASE_SLICE_H
#define PXI_BASE_SLICE_H

#include <stdbool.h>
#include <stddef.h>

typedef struct pxi_slice {
    const char *at;
    size_t size;
} pxi_slice;

/* Map a whole file. The slice is empty if that fails. */
pxi_slice pxi_slice_map (int fd);
void pxi_slice_unmap (pxi_slice *mapped);
/* Compare two slices, as qsort () wants it. */
int pxi_slice_compare (const void *a, const void *b);
/* Remove the first line, and return it without its newline. */
pxi_slice pxi_slice_take_line (pxi_slice *from);

typedef struct pxi_sorted_lines {
    pxi_slice *all; /* to be freed; NULL = out of memory */
    size_t n;
} pxi_sorted_lines;

pxi_sorted_lines pxi_slice_sort_lines (pxi_slice text);
bool pxi_sorted_lines_have (const pxi_sorted_lines *lines, pxi_slice line);

#endif
