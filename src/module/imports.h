/* The symbols that a loaded file gets from the dynamic linker. Any thread. */
#ifndef PXI_MODULE_IMPORTS_H
#define PXI_MODULE_IMPORTS_H

#include <link.h>
#include <stdbool.h>
#include <stdint.h>

typedef struct pxi_import {
    const char *name;
    uintptr_t at; /* of the word that has the symbol's address, or of the copy */
    size_t size;
    bool is_copy;  /* the variable itself was moved into the program */
    bool is_table; /* the word is in the linker's tables, and not in the file's data */
} pxi_import;

typedef void pxi_import_fn (void *context, const pxi_import *import);

void pxi_imports_each (const struct dl_phdr_info *object, pxi_import_fn *take, void *context);
/* Make the word of an import lead to another function. Return false if the system refuses. */
bool pxi_imports_redirect (const struct dl_phdr_info *object, const pxi_import *import,
                           uintptr_t function);
/* Return the function that calls of this name arrive at; 0 = there is none. */
uintptr_t pxi_imports_function (const char *name);
/* Return the first segment of a type that contains the address; NULL = none does. */
const ElfW (Phdr) *
    pxi_segment_at (const struct dl_phdr_info *object, uint32_t type, uintptr_t address);
/* Return the address in an entry of the dynamic section; 0 = there is no such entry. */
uintptr_t pxi_dynamic_address (const struct dl_phdr_info *object, int64_t tag);
uint64_t pxi_dynamic_number (const struct dl_phdr_info *object, int64_t tag);
/* Return a number that rises whenever the process loads or unloads a file. */
uint64_t pxi_loads_count (void);

#endif
