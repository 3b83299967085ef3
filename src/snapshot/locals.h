/* The thread-local variables that the items of an inner loop inherit from their outer item: those of the executable,
 * and of the files that contain the loops. A serial inner loop would see them, so they are copied to other threads and
 * to sandboxes, as by OpenMP's copyin. */
#ifndef PXI_SNAPSHOT_LOCALS_H
#define PXI_SNAPSHOT_LOCALS_H

#include "snapshot/loop.h"

enum { PXI_LOCAL_PIECES_MAX = 16 };

/* Where these variables are, in any thread. */
typedef struct pxi_local_pieces {
    size_t n, size; /* the latter in bytes, of all pieces */
    struct pxi_local_piece {
        unsigned long module, offset; /* as the dynamic linker's __tls_get_addr () takes them */
        size_t size;
        pxi_extent initial;   /* the initial values of the whole module */
        pxi_extent constants; /* its code and literals */
    } all[PXI_LOCAL_PIECES_MAX];
    bool is_incomplete;
} pxi_local_pieces;

/* Their values in one thread. */
typedef struct pxi_locals pxi_locals;

/* Return the address of a byte of a file's storage in the calling thread. */
uintptr_t pxi_locals_address (unsigned long module, unsigned long offset);
/* Return whether an address of the calling thread is in a variable of this library. */
bool pxi_locals_are_own (uintptr_t address);

/* The result is valid only while the loop runs, since another library may later be loaded at the same address. */
void pxi_locals_find (pxi_local_pieces *pieces, const pxi_loop *loop);
/* Return a copy of the calling thread's values, which the caller frees. NULL = out of memory. */
pxi_locals *pxi_locals_read (const pxi_local_pieces *pieces);
/* These two accept NULL. */
void pxi_locals_write (const pxi_locals *locals);
bool pxi_locals_are_current (const pxi_locals *locals);
/* Return whether the calling thread may have stored a pointer in one of them. If it owns that memory, as a vector does,
 * two threads with a copy of the pointer would change the same memory. */
bool pxi_locals_have_pointers (const pxi_local_pieces *pieces);
/* Return whether an output of the loop is among the calling thread's variables. Items would write to their copies. */
bool pxi_locals_have_output (const pxi_local_pieces *pieces, const px_loop *def);

#endif
