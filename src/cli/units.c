#include "cli/units.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#define VALUE_MAX 1.8e19 /* nanoseconds, or bytes */
#define LOAD_MAX 1e6
#define LOAD_LEAST 1 /* GNU parallel reads 0 as 0.01 */

typedef struct unit {
    const char *name;
    double factor;
} unit;

/* Read a number with one of the units. The last unit has no name. */
static bool read_value (const char *text, const unit *units, uint64_t *value)
{
    char *end;
    double number = strtod (text, &end);
    if (end == text || !(number >= 0))
        return false;
    while (units->name && strcmp (end, units->name))
        units++;
    if (!units->name || !(number * units->factor < VALUE_MAX))
        return false;
    *value = (uint64_t)(number * units->factor);
    return true;
}

bool units_read_time (const char *text, uint64_t *time_ns)
{
    static const unit units[] = {{"", 1e9},     {"s", 1e9},     {"m", 60e9},
                                 {"h", 3600e9}, {"d", 86400e9}, {NULL, 0}};
    return read_value (text, units, time_ns);
}

/* Other spellings of a unit, which the sizes of peerd have too. */
#define BINARY(letter, factor)                                                                     \
    {letter "B", factor},                                                                          \
    {                                                                                              \
        letter "iB", factor                                                                        \
    }

bool units_read_size (const char *text, uint64_t *size)
{
    static const unit units[] = {{"", 1},
                                 {"k", 1e3},
                                 {"m", 1e6},
                                 {"g", 1e9},
                                 {"t", 1e12},
                                 {"K", 1024},
                                 {"M", 0x1p20},
                                 {"G", 0x1p30},
                                 {"T", 0x1p40},
                                 BINARY ("K", 1024),
                                 BINARY ("M", 0x1p20),
                                 BINARY ("G", 0x1p30),
                                 BINARY ("T", 0x1p40),
                                 {NULL, 0}};
    return read_value (text, units, size);
}

bool units_read_load (const char *text, uint64_t *load, uint64_t *percent)
{
    char *end;
    double value = strtod (text, &end);
    bool is_percent = end > text && !strcmp (end, "%");
    if (end == text || end[is_percent] || !(value >= 0 && value <= LOAD_MAX))
        return false;
    uint64_t read = (uint64_t)(value * (is_percent ? 1 : 100));
    *(is_percent ? percent : load) = read ? read : LOAD_LEAST;
    return true;
}
