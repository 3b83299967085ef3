/* Functions that several parts of the text need. */
#include "peer-top/top.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool top_wants (const struct top *top, const char *name)
{
    return !top->filter || strcasestr (name, top->filter);
}

const json_t *top_told (const struct top *top, const json_t *peer)
{
    return json_object_get (top->activity, text_of (peer, "id"));
}

const char *top_kind (const struct top *top, const json_t *object)
{
    json_int_t kind = top_number (object, "kind");
    const char *name =
        kind >= 0 ? json_string_value (json_array_get (top->cluster.kinds, (size_t)kind)) : NULL;
    return name ? name : "?";
}

struct placed {
    double number;
    const char *name;
    json_t *item;
};

static int by_place (const void *a, const void *b)
{
    const struct placed *left = a, *right = b;
    return left->number > right->number   ? -1
           : left->number < right->number ? 1
                                          : strcmp (left->name, right->name);
}

json_t *top_sorted (const json_t *array, const char *name,
                    double (*order) (const struct top *top, const json_t *item),
                    const struct top *top)
{
    size_t n = json_array_size (array);
    struct placed *all = calloc (n + 1, sizeof *all);
    json_t *sorted = json_array ();
    for (size_t i = 0; all && i < n; i++) {
        json_t *item = json_array_get (array, i);
        all[i] = (struct placed){order (top, item), text_of (item, name), item};
    }
    if (all)
        qsort (all, n, sizeof *all, by_place);
    for (size_t i = 0; all && i < n; i++)
        json_array_append (sorted, all[i].item);
    free (all);
    return sorted;
}

const char *top_mean (uint64_t us, char text[PXI_DURATION_SIZE])
{
    snprintf (text, PXI_DURATION_SIZE, "%u us", (unsigned)us);
    return us >= 2000 ? pxi_duration_print ((us + 500) / 1000, text) : us ? text : "";
}

const char *top_bytes (uint64_t bytes, char text[16])
{
    static const char units[] = "KMGTPE";
    double value = (double)bytes / 1024;
    size_t unit = 0;
    while (value >= 1000 && units[unit + 1]) {
        value /= 1024;
        unit++;
    }
    snprintf (text, 16, value < 10 ? "%.1f%c" : "%.0f%c", value, units[unit]);
    return bytes ? text : "";
}
