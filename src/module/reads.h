/* Which global variables the tasks of a program read, found in its machine code.
 *
 * An instruction of x86-64 names a variable by its distance, so four bytes that lead to a variable behind an operand
 * byte of that kind are an access. Code is followed from the tasks on, through calls, and through addresses that lie in
 * variables. A variable of which code takes the address counts as read and written. */
#ifndef PXI_MODULE_READS_H
#define PXI_MODULE_READS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

typedef struct pxi_module pxi_module;

/* For functions that read all of the program's variables: AddressSanitizer leaves room between them, and complains if
 * anybody reads that. Tasks may be writing to them meanwhile. */
#define PXI_UNCHECKED __attribute__ ((no_sanitize_address, no_sanitize_thread))

enum { PXI_SNAPSHOTS = 5 };

typedef struct pxi_variable {
    const char *name; /* as the linker knows it */
    const void *at;
    size_t size;
    off_t file_at;   /* offset of its initial value in the program's file; -1 = it starts as 0 */
    bool is_written; /* by tasks, too */
    size_t offset; /* of its address from the program's base, which is the same in every process */
    bool is_read;  /* by tasks */
    bool is_read_outside, is_set_outside; /* by code that is no task's */
    /* The caller's. */
    uint64_t initial; /* pxi_effects_portable () of the value that it began with */
    bool is_given, is_set, is_told, is_summed;
    uint64_t checksums[PXI_SNAPSHOTS];
} pxi_variable;

typedef struct pxi_reads {
    pxi_variable *variables;
    size_t n;
    char *names;
    bool is_stripped;     /* the variables have no names, and their bounds are estimates */
    const char *obstacle; /* reason why variables may be missing, for people; NULL = none */
} pxi_reads;

/* Find the variables that tasks of this module read, or only those whose results are shared, that other code sets, and
 * that do not travel. If that is not possible, or only in part, reads->obstacle says why. `reached` has further
 * functions that the tasks call through pointers. */
void pxi_reads_find (const pxi_module *module, bool only_shared, const void *const *reached,
                     size_t n_reached, pxi_reads *reads);
/* Find all writable variables of the program, whoever uses them, except those of PX_GLOBAL () and PX_SCRATCH (). If the
 * machine code cannot be read, each counts as used in every way. */
void pxi_reads_find_all (const pxi_module *module, pxi_reads *reads);
void pxi_reads_fini (pxi_reads *reads);
/* Return the next record of PX_SCRATCH () in the initialized data from *at to `end`, and advance *at. NULL = none. */
const struct px_scratch_def *pxi_reads_next_scratch (uintptr_t *at, uintptr_t end);

#endif
