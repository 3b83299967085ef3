/* The memory of input lists. */
#include "commands/input/inputs.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/cgroup.h"
#include "base/number.h"

bool inputs_fail (char why[PX_WHY_SIZE], const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (why, PX_WHY_SIZE, format, arguments);
    va_end (arguments);
    return false;
}

bool inputs_add (inputs *to, const char *added, char why[PX_WHY_SIZE])
{
    bool is_full = !(to->n & (to->n - 1)); /* the capacity is a power of two */
    char **items =
        is_full ? reallocarray (to->items, to->n ? 2 * to->n : 1, sizeof *items) : to->items;
    to->items = items ? items : to->items;
    if (!items || !(items[to->n] = strdup (added)))
        return inputs_fail (why, "%s", strerror (errno));
    to->n++;
    return true;
}

size_t inputs_size (const inputs *of)
{
    size_t size = of->block_size + INPUT_OVERHEAD_SIZE;
    for (size_t i = 0; i < of->n; i++)
        size += strlen (of->items[i]) + INPUT_OVERHEAD_SIZE;
    return size;
}

size_t inputs_size_max (void)
{
    struct rlimit space = {.rlim_cur = RLIM_INFINITY};
    getrlimit (RLIMIT_AS, &space);
    uint64_t memory = (uint64_t)sysconf (_SC_PHYS_PAGES) * (uint64_t)sysconf (_SC_PAGESIZE);
    memory = pxi_min (pxi_min (memory, space.rlim_cur), pxi_cgroup_memory (&pxi_cgroup_own));
    return pxi_min (memory / 4, INPUTS_SIZE_MAX);
}

void inputs_free_items (char **items, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        free (items[i]);
        items[i] = NULL;
    }
}

void inputs_free (inputs *of)
{
    inputs_free_items (of->items, of->n);
    free (of->items);
    free (of->block);
    *of = (inputs){0};
}
