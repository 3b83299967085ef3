/* Which variables a task can use, found in the machine code. Code is followed from the task on, through calls and
 * through the addresses in constants. In doubt, a variable counts as used. The caller serializes all calls. */
#ifndef PXI_MODULE_VARIABLES_SEARCH_H
#define PXI_MODULE_VARIABLES_SEARCH_H

#include "module/variables/objects.h"

/* A variable, or in a stripped file several that follow each other. */
typedef struct pxi_found {
    const pxi_unit *unit; /* the first */
    size_t size;
    uint8_t access;
} pxi_found;

typedef struct pxi_search {
    pxi_objects *objects;
    uint32_t mark;      /* of the current search */
    pxi_unit **visited; /* by it */
    size_t n_visited, n_done;
    const char
        *foreign; /* something that it has reached, and that no other process has; NULL = nothing */
    bool
        has_stores; /* the variables of PX_GLOBAL () that tasks assign to are ordinary ones by now */
} pxi_search;

/* Begin a search, and continue it from a task or from an address. */
void pxi_search_begin (pxi_search *search);
void pxi_search_task (pxi_search *search, uint32_t task);
void pxi_search_address (pxi_search *search, uintptr_t address);
/* Return whether the search has reached the function or variable at this address. */
bool pxi_search_has (pxi_search *search, uintptr_t address);
/* Return the variables that it has reached, in an order that is the same in every process. The caller frees them. */
pxi_found *pxi_search_variables (pxi_search *search, size_t *n);
/* Return whether a function reads these bytes, which the search has not reached, or else `anywhere`. Constructors of
 * global objects do not count. */
bool pxi_search_is_read (pxi_search *search, uintptr_t at, size_t size, bool anywhere);
void pxi_search_fini (pxi_search *search);

#endif
