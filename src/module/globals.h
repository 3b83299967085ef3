/* Global variables that a program has set and that its tasks read. On other hosts the program starts anew, and its
 * tasks find what the variables began with.
 *
 * The variables that tasks read are found in the machine code of the program, where an instruction names a variable by
 * its distance: no instruction is executed, and no option of the compiler is needed. Variables of shared objects
 * are not looked at. */
#ifndef PXI_MODULE_GLOBALS_H
#define PXI_MODULE_GLOBALS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef struct pxi_module pxi_module;

typedef struct pxi_globals pxi_globals;

/* Keep what the variables of this program are now. `module` and `arguments` are its own, and stay the caller's; the
 * arguments end with NULL.
 * `keeps_results`: those of shared tasks may be an earlier run's. NULL = no memory. */
pxi_globals *pxi_globals_new (const pxi_module *module, char *const *arguments, bool keeps_results);
void pxi_globals_free (pxi_globals **globals_p);

/* The program submits a job, and `has_peers` if others can help with it. Write which variables tasks
 * read there that the program has set since then, or from its arguments, and what to do: "factor, table: pass them".
 * Without other peers, these are variables that shared tasks read, and that were set since results were kept. Each
 * variable is named once. False: there are none. Any thread. */
bool pxi_globals_begin (pxi_globals *globals, bool has_peers, char *text, size_t size);
/* That job has ended, and `has_peers` if others can have helped: they may have come later. Else as above. Variables
 * that tasks may write as well are named only here. */
bool pxi_globals_end (pxi_globals *globals, bool has_peers, char *text, size_t size);
/* Check the variables of this function, too, which tasks call through a pointer. */
void pxi_globals_reach (pxi_globals *globals, const void *function);
/* Return why the calls above could not check all variables. Return it only once; NULL = there is nothing to report. */
const char *pxi_globals_obstacle (pxi_globals *globals);
/* Return whether tasks read the variable at this offset, it has not been named yet, and it began with another value
 * than the one with this pxi_effects_portable (). */
bool pxi_globals_began_otherwise (pxi_globals *globals, uint64_t offset, uint64_t checksum);

/* Return whether the symbol is that of a function's static variable. */
bool pxi_globals_is_in_function (const char *name);

#endif
