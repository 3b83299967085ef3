/* Times and sizes as people write them, with the units of GNU parallel. */
#ifndef PXI_CLI_UNITS_H
#define PXI_CLI_UNITS_H

#include <stdbool.h>
#include <stdint.h>

#define UNITS_TIME_WANTED "expected a duration, such as 2.5 (seconds), 90s, 10m, 1h or 1d"
#define UNITS_SIZE_WANTED                                                                          \
    "expected a size, such as 500k, 10M or 1.5G; K, M and G are powers of 1024, and k, m and g "   \
    "of 1000"

bool units_read_time (const char *text, uint64_t *time_ns);
bool units_read_size (const char *text, uint64_t *size);
/* Read "4" or "1.5" into `load`, in hundredths, or "100%" into `percent`. */
bool units_read_load (const char *text, uint64_t *load, uint64_t *percent);

#endif
