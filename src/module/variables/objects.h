/* The files that this process has loaded, divided into functions and variables. The caller serializes all calls. */
#ifndef PXI_MODULE_VARIABLES_OBJECTS_H
#define PXI_MODULE_VARIABLES_OBJECTS_H

#include <link.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/names.h"
#include "module/elf_file.h"
#include "module/variables/code.h"

typedef struct pxi_module pxi_module;
typedef struct pxi_object pxi_object;

typedef enum pxi_unit_kind {
    PXI_UNIT_CODE,
    PXI_UNIT_CONSTANT, /* only the addresses in it matter */
    PXI_UNIT_LINK,     /* a word of the linker, with the address of the symbol `name` */
    PXI_UNIT_COPY,     /* the variable `name` of a library, which the linker has moved here */
    PXI_UNIT_VARIABLE,
    PXI_UNIT_SENT,    /* a variable of PX_GLOBAL () */
    PXI_UNIT_IGNORED, /* scratch, or a part of peerexec or of a compiler's runtime */
} pxi_unit_kind;

typedef struct pxi_edge {
    struct pxi_unit *to;
    uint8_t access;
} pxi_edge;

typedef struct pxi_unit {
    uintptr_t at;
    size_t size;
    const char *name; /* NULL = the file has none for it */
    pxi_object *object;
    pxi_unit_kind kind;
    /* The others belong to search.c. */
    bool has_edges, is_initializer;
    uint8_t access; /* in the search `mark` */
    uint32_t mark, n_edges;
    pxi_edge *edges;
} pxi_unit;

struct pxi_object {
    pxi_object *next;
    struct dl_phdr_info info;
    const char *key; /* name that is the same on every host; "" = the file of the module */
    uintptr_t begin, end;
    bool is_gone; /* it was unloaded */
    bool is_judged, is_private;
    bool is_divided;
    bool is_stripped; /* variables have no names, and each ends where code names another address */
    pxi_unit *units;  /* sorted, without overlaps */
    size_t n_units;
    char *names;
};

typedef struct pxi_objects {
    const pxi_module *module; /* NULL = none */
    uintptr_t code;           /* an address in the file of the module, or in its stead */
    pxi_object *first;
    uint64_t n_loads;
    bool lacks_memory; /* so units or objects are missing */
} pxi_objects;

/* Notice the files that were loaded or unloaded since the last call. */
void pxi_objects_update (pxi_objects *objects);
void pxi_objects_fini (pxi_objects *objects);
/* These return NULL if there is none. */
pxi_object *pxi_object_at (const pxi_objects *objects, uintptr_t address);
pxi_object *pxi_object_named (const pxi_objects *objects, const char *key);
/* Return whether a library is an allocator, a sanitizer or a runtime, whose state belongs to each process. */
bool pxi_library_is_support (const char *path);
/* Return whether the file is the module's, or a library of the user. Only their variables are compared. */
bool pxi_object_is_private (pxi_object *object);
/* Return whether the program can write to the address. */
bool pxi_object_is_writable (const pxi_object *object, uintptr_t address);
/* Return whether a library that is not private defines this variable. */
bool pxi_objects_provide (const pxi_objects *objects, const char *name);

/* units.c. Divide the file, unless that is done. */
void pxi_object_divide (pxi_objects *objects, pxi_object *object);
/* Read the symbols of the file, which the caller frees. The table may be empty. False: out of memory. */
bool pxi_object_read_symbols (const pxi_object *object, pxi_elf_table *table);
/* Return whether a variable is the user's, and not one of a compiler, its libraries or the headers of peerexec. */
bool pxi_name_is_users (const char *name);
/* Return whether these bytes of a variable are as the file has them. */
bool pxi_object_is_initial (const pxi_object *object, uintptr_t at, size_t size);
/* Return the index of the first unit that ends after the address; n_units = there is none. */
size_t pxi_unit_index (const pxi_object *object, uintptr_t address);
pxi_code pxi_unit_code (const pxi_object *object, uintptr_t at, size_t size);

/* Make room for one more than `n` items in an array that only this function allocates. False = out of memory. */
static inline bool pxi_array_grow (void *items_p, size_t n, size_t item_size)
{
    void **items = items_p;
    void *grown = n & (n + 1) ? *items : reallocarray (*items, 2 * n + 1, item_size);
    if (grown)
        *items = grown;
    return grown != NULL;
}

#define PXI_ARRAY_APPEND(items, n, ...)                                                            \
    (pxi_array_grow (&(items), n, sizeof *(items)) && ((items)[(n)++] = (__VA_ARGS__), true))

#endif
