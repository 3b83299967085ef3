/* The arithmetic uses integers, so the text does not depend on the locale. */
#include "base/duration.h"

#include <inttypes.h>
#include <stdio.h>

const char *pxi_duration_print (uint64_t ms, char text[PXI_DURATION_SIZE])
{
    static const struct unit {
        uint64_t from_ms, ms;
        const char *name;
    } units[] = {{172800000, 86400000, "d"},
                 {7200000, 3600000, "h"},
                 {120000, 60000, "min"},
                 {1000, 1000, "s"},
                 {1, 1, "ms"},
                 {0, 1000, "s"}};
    const struct unit *unit = units;
    while (ms < unit->from_ms)
        unit++;
    const uint64_t whole = ms / unit->ms, rest = ms % unit->ms;
    const uint64_t tenths = whole < 10 ? 10 * whole + (10 * rest + unit->ms / 2) / unit->ms : 0;
    if (tenths % 10)
        snprintf (text, PXI_DURATION_SIZE, "%u.%u %s", (unsigned)tenths / 10, (unsigned)tenths % 10,
                  unit->name);
    else
        snprintf (text, PXI_DURATION_SIZE, "%" PRIu64 " %s", whole + (2 * rest >= unit->ms),
                  unit->name);
    return text;
}
