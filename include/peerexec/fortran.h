/* The C part of the Fortran module, peerexec.f90. Programs do not include this header.
 *
 * Fortran cannot ask for the strides of an array, so the module passes gfortran's descriptor of it to the library. */
#ifndef PEEREXEC_FORTRAN_H
#define PEEREXEC_FORTRAN_H

#include <peerexec/version.h>

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_FORTRAN_RANK_MAX 15

/* The elements of a variable in their order, as runs of adjacent bytes. */
typedef struct px_fortran_section {
    void *address; /* of the first element */
    size_t element_size, run_size;
    size_t slack;   /* bytes by which each element may lie after its address, in a record */
    int64_t n_runs; /* 1 = the variable is contiguous; 0 = it is empty, or has an assumed size */
    int32_t rank;   /* of the array of runs */
    int32_t type;   /* 1 = integer, 3 = real, 4 = complex; other values for other types */
    int32_t is_uncertain; /* 1 = there is slack, or the descriptor's strides may be undefined */
    int32_t is_like_copy; /* 1 = an array of an intrinsic type whose lower bounds are 0 */
    int64_t extents[PX_FORTRAN_RANK_MAX], strides[PX_FORTRAN_RANK_MAX]; /* strides are in bytes */
} px_fortran_section;

/** Find the elements of an assumed-rank argument of a Fortran procedure. `element_size` is the storage size in bytes
 *  of a class(*) argument, and else 0.
 *  Threads:   Call it from any thread.
 *  Since:     0.8 */
PX_API void px_fortran_find_section (const void *descriptor, size_t element_size,
                                     px_fortran_section *section);

#ifdef __cplusplus
}
#endif
#endif
