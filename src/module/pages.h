/* Copies and checksums of a program's writable memory. Pages that were never touched are zero, and are not read. */
#ifndef PXI_MODULE_PAGES_H
#define PXI_MODULE_PAGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Bytes that can be copied or read for each job without a noticeable cost. */
enum { PXI_PAGES_CHEAP_SIZE = 1 << 20 };

/* The writable pages of the program. */
typedef struct pxi_pages {
    const char *begin; /* NULL = they cannot be copied: they are too many, or not contiguous */
    size_t size;
    size_t file_size; /* bytes at the beginning that are mapped from the program's file */
} pxi_pages;

pxi_pages pxi_pages_of_program (void);
/* Copy the pages to *copy_p, which is NULL or an earlier copy. Return false, and free that copy, if more than
 * PXI_PAGES_CHEAP_SIZE bytes are touched or memory is short. */
bool pxi_pages_copy (const pxi_pages *pages, char **copy_p);
void pxi_pages_free_copy (const pxi_pages *pages, char **copy_p);
bool pxi_pages_equal_copy (const pxi_pages *pages, const char *copy);
/* Return a checksum of bytes of the program or of a copy, and add the number of bytes read to *n_read. `from_file`:
 * their untouched pages are not zero. */
uint64_t pxi_pages_checksum (const char *bytes, size_t size, bool from_file, uint64_t *n_read);

/* Copy bytes of the program's variables. In a program with AddressSanitizer, memcpy () and memcmp () would abort at the
 * red zones between them. */
void pxi_pages_read (void *to, const void *from, size_t size);

#endif
