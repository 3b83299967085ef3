/* Lines may contain any byte but the newline, so binary output is compared as well. */
#include "base/slice.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

pxi_slice pxi_slice_map (int fd)
{
    struct stat status;
    void *all = MAP_FAILED;
    if (fstat (fd, &status) == 0 && status.st_size)
        all = mmap (NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    return all == MAP_FAILED ? (pxi_slice){"", 0} : (pxi_slice){all, (size_t)status.st_size};
}

void pxi_slice_unmap (pxi_slice *mapped)
{
    if (mapped->size)
        munmap ((void *)(uintptr_t)mapped->at, mapped->size);
    *mapped = (pxi_slice){"", 0};
}

int pxi_slice_compare (const void *a, const void *b)
{
    const pxi_slice *one = a, *other = b;
    size_t size = one->size < other->size ? one->size : other->size;
    int order = memcmp (one->at, other->at, size);
    return order ? order : (one->size > other->size) - (one->size < other->size);
}

pxi_slice pxi_slice_take_line (pxi_slice *from)
{
    const char *end = memchr (from->at, '\n', from->size);
    pxi_slice line = {from->at, end ? (size_t)(end - from->at) : from->size};
    size_t size = line.size + (end != NULL);
    *from = (pxi_slice){from->at + size, from->size - size};
    return line;
}

pxi_sorted_lines pxi_slice_sort_lines (pxi_slice text)
{
    pxi_sorted_lines found = {NULL, 0};
    for (pxi_slice rest = text; rest.size; found.n++)
        pxi_slice_take_line (&rest);
    found.all = calloc (found.n + 1, sizeof *found.all);
    if (!found.all)
        return (pxi_sorted_lines){NULL, 0};
    for (size_t i = 0; i < found.n; i++)
        found.all[i] = pxi_slice_take_line (&text);
    qsort (found.all, found.n, sizeof *found.all, pxi_slice_compare);
    return found;
}

bool pxi_sorted_lines_have (const pxi_sorted_lines *lines, pxi_slice line)
{
    return lines->n && bsearch (&line, lines->all, lines->n, sizeof line, pxi_slice_compare);
}
