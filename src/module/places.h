/* The places in the source code that start each C++ call of a module, for --px-report. Any thread may use them. */
#ifndef PXI_MODULE_PLACES_H
#define PXI_MODULE_PLACES_H

#include <stdint.h>

enum {
    PXI_PLACES_MAX = 4,       /* kept for one task: what fits into a line of the report */
    PXI_PLACE_NAME_SIZE = 48, /* of a file's name without its directory; a longer one is cut */
    PXI_PLACES_TEXT_SIZE = PXI_PLACES_MAX * (PXI_PLACE_NAME_SIZE + sizeof ":-2147483648, "),
};

typedef struct pxi_places pxi_places;

pxi_places *pxi_places_new (uint32_t n_tasks); /* NULL = out of memory */
void pxi_places_free (pxi_places **places_p);
/* Add a place, unless the task has it or has no room. Neither of these cases takes a lock. */
void pxi_places_add (pxi_places *places, uint32_t task, const char *file, int line);
/* Write "a.cpp:7, a.cpp:12", sorted; "" = the task has no place. */
void pxi_places_print (const pxi_places *places, uint32_t task, char text[PXI_PLACES_TEXT_SIZE]);

#endif
