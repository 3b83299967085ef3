/* Delay points: named places where one thread or process hands work to another. Tests slow a thread down or stop it
 * there, to produce orders of events that are otherwise rare. docs/CONTRIBUTING.md says how to use them.
 *
 * They exist only with the meson option delay_points. Include this header from .c files only, so that the option
 * changes few objects. */
#ifndef PXI_BASE_DELAY_H
#define PXI_BASE_DELAY_H

#include <stdint.h>

#if __has_include("base/delay_config.h") /* missing when a file is compiled without meson */
#include "base/delay_config.h"
#endif

#if defined(PXI_DELAY_POINTS) && PXI_DELAY_POINTS
#define PXI_DELAY(point) pxi_delay (point)
#else
#define PXI_DELAY(point) ((void)0)
#endif

/* A handler runs on the thread that reaches a point, with the locks that this thread holds. */
typedef void pxi_delay_fn (const char *point);

/* Call the handler, if there is one. Preserves errno. */
void pxi_delay (const char *point);
/* Replace the handler that PX_DELAY_SEED and PX_DELAY_HOLD install. NULL = none. */
void pxi_delay_set_handler (pxi_delay_fn *handler);
/* Return the delay that a seed gives to a visit of a point. Visits count from 0 in each process. */
uint64_t pxi_delay_draw_ns (uint64_t seed, const char *point, uint64_t visit);

#endif
