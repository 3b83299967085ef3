/* A module that only another process has loaded has no variables here. */
#include "module/values.h"

#include <string.h>

#include "base/error.h"
#include "base/sized.h"
#include "module/load.h"
#include "module/variables/variables.h"

px_err pxi_values_add (pxi_module *module, const px_module_def *def, char *why)
{
    if (!PXI_HAS (def, globals_end) || !def->globals_begin)
        return PX_OK;
    module->globals = def->globals_begin;
    module->n_globals = (size_t)(def->globals_end - def->globals_begin);
    for (size_t i = 0; i < module->n_globals; i++) {
        const px_global_def *global = module->globals[i];
        if (!global || !PXI_HAS (global, value_size) || !global->address ||
            global->value_size > PX_GLOBALS_SIZE_MAX)
            return pxi_fail (PX_EINVAL, why,
                             "%s: a global variable of module '%s' is too large or wrongly "
                             "registered: register only small variables, with PX_GLOBAL ()",
                             module->path, module->name);
        module->values_size += global->value_size;
        if (module->values_size > PX_GLOBALS_SIZE_MAX)
            return pxi_fail (PX_ETOOBIG, why,
                             "%s: the variables of PX_GLOBAL () exceed the limit of %d bytes when "
                             "'%s' is added: pass large ones as input",
                             module->path, PX_GLOBALS_SIZE_MAX, global->name);
    }
    return PX_OK;
}

void pxi_values_get (const pxi_module *module, void *values)
{
    char *at = values;
    for (size_t i = 0; i < module->n_globals; at += module->globals[i++]->value_size)
        memcpy (at, module->globals[i]->address, module->globals[i]->value_size);
}

bool pxi_values_set (const pxi_module *module, const void *values, size_t size)
{
    const char *at = values;
    if (size != module->values_size)
        return false;
    for (size_t i = 0; i < module->n_globals; at += module->globals[i++]->value_size) {
        const px_global_def *global = module->globals[i];
        if (memcmp (global->address, at, global->value_size) == 0)
            continue;
        memcpy (global->address, at, global->value_size);
        if (module->variables)
            pxi_variables_forget (module->variables, global->address);
    }
    return true;
}
