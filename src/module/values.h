/* The values of global variables that travel with the jobs of a program (PX_GLOBAL), one after the other. The variables
 * are in the order in which the linker has collected them, which is the same wherever the same file runs. */
#ifndef PXI_MODULE_VALUES_H
#define PXI_MODULE_VALUES_H

#include <stdbool.h>
#include <stddef.h>

#include <peerexec/module.h>

typedef struct pxi_module pxi_module;

/* Take the variables of a module. Errors as of pxi_module_load (). */
px_err pxi_values_add (pxi_module *module, const px_module_def *def, char *why);
/* Write what they are now: module->values_size bytes. */
void pxi_values_get (const pxi_module *module, void *values);
/* Set them. False: these are not as many bytes as the module's variables have. */
bool pxi_values_set (const pxi_module *module, const void *values, size_t size);

#endif
