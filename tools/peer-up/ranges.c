#include "peer-up/ranges.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"

enum { DIGITS_MAX = 9, BRACKETS_MAX = 8, NAMES_MAX = 1 << 16 };
#define MALFORMED "expected a range of ascending numbers, such as node[1-3,7]"

typedef struct expansion {
    ranges_take *take;
    void *context;
    unsigned n_names; /* bounds the work, since `take` may skip duplicates */
} expansion;

/* Read a number and advance. Return its digits; 0 = there is no number. */
static int read_number (const char **at, unsigned long *number)
{
    const size_t n = strspn (*at, "0123456789");
    *number = strtoul (*at, NULL, 10);
    *at += n;
    return n <= DIGITS_MAX ? (int)n : 0;
}

/* Return the first bracket that does not enclose an IPv6 address; NULL = none. */
static const char *find_range (const char *pattern)
{
    const char *open = strchr (pattern, '[');
    return open && open[strcspn (open, ":]")] == ':' ? NULL : open;
}

/* NOLINTNEXTLINE(misc-no-recursion): at most BRACKETS_MAX levels */
static const char *expand (expansion *in, const char *pattern, unsigned depth)
{
    char name[RANGES_NAME_SIZE];
    const char *open = find_range (pattern), *close = open ? strchr (open, ']') : NULL;
    if (!open) {
        pxi_format (name, sizeof name, "%s", pattern);
        return ++in->n_names > NAMES_MAX
                   ? "the range is too large: it expands to more than 65,536 hosts"
                   : in->take (in->context, name);
    }
    if (!close || depth == BRACKETS_MAX)
        return MALFORMED;
    for (const char *at = open; at < close;) {
        unsigned long first, last;
        at++;
        const int width = read_number (&at, &first); /* leading zeros are kept */
        const bool has_end = *at == '-';
        at += has_end;
        last = first;
        if (!width || (has_end && !read_number (&at, &last)) || last < first ||
            (*at != ',' && at != close))
            return MALFORMED;
        for (unsigned long i = first; i <= last; i++) {
            pxi_format (name, sizeof name, "%.*s%0*lu%s", (int)(open - pattern), pattern, width, i,
                        close + 1);
            const char *fault = expand (in, name, depth + 1);
            if (fault)
                return fault;
        }
    }
    return NULL;
}

const char *ranges_expand (const char *pattern, ranges_take *take, void *context)
{
    return expand (&(expansion){.take = take, .context = context}, pattern, 0);
}
