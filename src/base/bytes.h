/* Counted byte buffers, which nobody changes once they are made: payloads travel by reference between threads. Their
 * bytes are aligned to 16. */
#ifndef PXI_BASE_BYTES_H
#define PXI_BASE_BYTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef struct pxi_bytes pxi_bytes;

/* Room for `size` bytes, not initialised; NULL when out of memory. One reference, the caller's. */
pxi_bytes *pxi_bytes_new (size_t size);
/* A copy of `size` bytes. */
pxi_bytes *pxi_bytes_copy (const void *data, size_t size);
/* A part of other bytes, which it keeps; it need not be aligned. NULL = out of memory, or they have no such part. */
pxi_bytes *pxi_bytes_part (pxi_bytes *whole, size_t offset, size_t size);
/* A file that nobody shortens, and that is not empty. `fd` stays the caller's. NULL: errno says why. */
pxi_bytes *pxi_bytes_map (int fd);
/* Return a buffer for memory of `owner`, which gets it back by a call of `give_back` in the thread that releases the
 * last reference. NULL = out of memory: then there is no such call. */
pxi_bytes *pxi_bytes_borrow (void *data, size_t size, void (*give_back) (void *owner), void *owner);
/* Return the owner of a buffer that was borrowed with this `give_back`; NULL for any other buffer, and for NULL. */
void *pxi_bytes_lender (const pxi_bytes *bytes, void (*give_back) (void *owner));
/* Return the bytes or a copy at a multiple of 16, as tasks are promised. NULL = out of memory, or `bytes` is NULL. */
pxi_bytes *pxi_bytes_aligned (pxi_bytes *bytes);
pxi_bytes *pxi_bytes_acquire (pxi_bytes *bytes);
/* NULL is fine. */
void pxi_bytes_release (pxi_bytes *bytes);
void *pxi_bytes_data (const pxi_bytes *bytes);  /* NULL for NULL */
size_t pxi_bytes_size (const pxi_bytes *bytes); /* 0 for NULL */
/* Also true for NULL and no bytes. */
bool pxi_bytes_are_same (const pxi_bytes *a, const pxi_bytes *b);
/* A name that these bytes keep as long as they live: `fresh`, which is not 0, if they have none yet. */
uint64_t pxi_bytes_name (pxi_bytes *bytes, uint64_t fresh);

/* For several buffers, such as the frames of a message: release a reference of each; return the bytes of all. */
void pxi_bytes_release_all (pxi_bytes *const *all, uint32_t n);
uint64_t pxi_bytes_size_all (pxi_bytes *const *all, uint32_t n);

/* Buffers that wait in the order in which they came. The owner bounds them, and has a lock if it needs one. */
typedef struct pxi_piece pxi_piece;

/* All 0 = empty. */
typedef struct pxi_pieces {
    pxi_piece *first, *last;
} pxi_pieces;

/* Takes the reference. False = out of memory: then nothing has changed. */
bool pxi_pieces_add (pxi_pieces *pieces, pxi_bytes *bytes);
/* Return the oldest one, whose reference is the caller's. NULL = there is none. */
pxi_bytes *pxi_pieces_take (pxi_pieces *pieces);
void pxi_pieces_fini (pxi_pieces *pieces);

/* Ask for huge pages for large memory that is about to be filled. */
void pxi_want_huge_pages (void *data, size_t size);

#endif
