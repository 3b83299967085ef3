#include "peer-bench/amounts.h"

#include "base/print.h"

static amount scale (double value, const char *const *unit, const char *suffix)
{
    amount made = {""};
    for (; value >= 999.5 && unit[1]; unit++)
        value /= 1000;
    pxi_format (made.text, sizeof made.text, "%.*f %s%s", (value < 99.95) + (value < 9.995), value,
                *unit, suffix);
    return made;
}

amount amount_of_time (double seconds)
{
    return scale (seconds * 1e6, (const char *const[]){"us", "ms", "s", NULL}, "");
}

amount amount_of_bytes (double bytes, const char *suffix)
{
    return scale (bytes / 1e3, (const char *const[]){"kB", "MB", "GB", NULL}, suffix);
}
