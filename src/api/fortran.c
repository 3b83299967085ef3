/* Reads the array descriptors of gfortran (peerexec/fortran.h).
 *
 * A stride counts units of `span` bytes, which is the size of a record if the array is a component. gfortran 12 to 16
 * leave the span undefined for a polymorphic array, and for one that an assignment such as `a = reshape (...)` has
 * allocated. Their elements are adjacent. So a span counts only if a record can have that size, and even then the
 * section is uncertain. */
#include <peerexec/fortran.h>

#include <stdbool.h>

#include "base/number.h"

enum { COMPLEX = 4, DERIVED = 5, CHARACTER = 6, UNKNOWN_TYPE = 10 }; /* numbers come first */
enum { RECORD_SIZE_MAX = 1 << 24, NUMBER_ALIGNMENT = 4 };

/* The layout since gfortran 8. A class(*) argument begins with it. */
typedef struct array {
    void *address;
    ptrdiff_t offset;
    size_t element_size;
    int version;
    int8_t rank, type;
    int16_t attribute;
    ptrdiff_t span;
    struct {
        ptrdiff_t stride, lower, upper;
    } dimensions[];
} array;

/* Return the size of the elements that the address refers to, which can be the records around a component. The
 * descriptor of a polymorphic array has the size of the declared type, or none. */
static size_t record_size (const array *of, size_t element_size)
{
    return !of->rank || of->type == UNKNOWN_TYPE ? element_size
                                                 : pxi_max (element_size, of->element_size);
}

static size_t span_of (const array *of, size_t record)
{
    const size_t span = (size_t)of->span;
    const bool is_aligned =
        of->type > COMPLEX || record % NUMBER_ALIGNMENT || span % NUMBER_ALIGNMENT == 0;
    return of->rank && span > record && span <= RECORD_SIZE_MAX && is_aligned ? span : record;
}

static void add_dimension (px_fortran_section *section, int64_t extent, int64_t stride)
{
    if (extent <= 0) {
        section->n_runs = 0;
    } else if (!section->rank && stride == (int64_t)section->run_size) {
        section->run_size *= (size_t)extent;
    } else if (extent > 1) {
        section->extents[section->rank] = extent;
        section->strides[section->rank++] = stride;
        section->n_runs *= extent;
    }
}

/* gfortran 12 has the length of a string only in the descriptor. Clearing the unused dimensions would slow down short
 * loops. */
void px_fortran_find_section (const void *descriptor, size_t element_size,
                              px_fortran_section *section)
{
    const array *of = descriptor;
    const size_t size = !element_size || of->type == CHARACTER ? of->element_size : element_size;
    const size_t record = record_size (of, size), span = span_of (of, record);
    section->address = of->address;
    section->element_size = section->run_size = size;
    section->slack = record - size;
    section->n_runs = size ? 1 : 0;
    section->rank = 0;
    section->type = (uint8_t)of->type;
    section->is_uncertain = span != size;
    section->is_like_copy = of->rank && of->type != DERIVED;
    for (int i = 0; i < of->rank; i++) {
        section->is_like_copy &= of->dimensions[i].lower == 0;
        add_dimension (section, of->dimensions[i].upper - of->dimensions[i].lower + 1,
                       of->dimensions[i].stride * (int64_t)span);
    }
}
