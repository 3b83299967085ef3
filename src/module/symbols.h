/* Names of functions and variables, by their address. They come from the file's table of all symbols, which includes
 * static ones, or else from its dynamic symbols. Every call reads the file, so use it for messages only. */
#ifndef PXI_MODULE_SYMBOLS_H
#define PXI_MODULE_SYMBOLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { PXI_SYMBOL_SIZE = 1024 }; /* of a mangled name that can be demangled; longer ones are cut */

typedef struct pxi_symbol_found {
    char name[PXI_SYMBOL_SIZE]; /* as in the file */
    size_t offset;              /* of the address from the symbol's beginning, in bytes */
    size_t size;                /* of the symbol, in bytes */
    bool is_function;
} pxi_symbol_found;

/* Find the loaded file that contains an address of this process. Set *path, and set *in_file to the address that the
 * file's symbols use for it. False: no file contains the address, as with the heap. It allocates no memory. */
bool pxi_symbol_file_of (const void *address, const char **path, uint64_t *in_file);
/* Return whether the loaded file that contains an address, or else the program, imports or exports a name with this
 * prefix. */
bool pxi_symbol_is_dynamic (const void *address, const char *prefix);
/* Find the function or variable of an ELF file that contains an address. It is async-signal-safe. */
bool pxi_symbol_find (const char *path, uint64_t in_file, pxi_symbol_found *found);
/* Write a symbol as the source code names it, cut to `size`: without the compiler's suffixes, and demangled if the
 * process has a C++ runtime. It allocates memory only to demangle. */
void pxi_symbol_plain (const char *symbol, bool is_function, char *name, size_t size);

/* Do all three: write the name of the function or variable that contains an address of this process, and set *offset
 * unless it is NULL. False: there is no such symbol, and nothing is written. */
bool pxi_symbol_at (const void *address, char *name, size_t size, size_t *offset);

#endif
