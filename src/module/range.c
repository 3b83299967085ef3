/* A range task is described by its author, who hears of mistakes when the module is loaded. None is asserted. */
#include "module/range.h"

#include "base/error.h"
#include "base/sized.h"

enum { ELEMENT_SIZE_MAX = 1 << 16, ELEMENTS_MAX = 1 << 20 };

static const char *arg_fault (const px_arg *arg)
{
    static const uint32_t number_sizes[] = {0, 4, 8, 1};
    if (arg->kind < PX_ARG_SHARED || arg->kind > PX_ARG_COUNT)
        return "has an unknown kind";
    if (arg->element_size == 0 || arg->element_size > ELEMENT_SIZE_MAX)
        return "must have an element size from 1 to 65536 bytes";
    if (arg->elements == 0 || arg->elements > ELEMENTS_MAX)
        return "must have from 1 to 1048576 elements per index";
    if (arg->kind == PX_ARG_VALUE && arg->element_size > PX_VALUE_SIZE_MAX)
        return "is a value of more than 64 bytes: pass it as a shared buffer";
    if (arg->kind == PX_ARG_REDUCED && !arg->reduce)
        return "is a reduction, but has no reduce function";
    if ((uint32_t)arg->number >
            (arg->kind == PX_ARG_VALUE ? PX_NUMBER_INTEGER : PX_NUMBER_DOUBLE) ||
        (arg->number && arg->element_size % number_sizes[arg->number]))
        return "has an element size that does not match its number type";
    if (!(arg->absolute >= 0) || !(arg->relative >= 0))
        return "has a tolerance below 0";
    return NULL;
}

bool pxi_range_def_is_valid (const px_range_def *def, char *why)
{
    if (def && PXI_HAS (def, line) && def->name && pxi_range_def_is_kernel (def)) {
        bool is_named = def->source && *def->source && def->kernel && *def->kernel;
        if (!is_named)
            pxi_fail (PX_EINVAL, why,
                      "the declaration of kernel '%s' lacks the OpenCL source code, or the name of "
                      "the __kernel function in that code",
                      def->name);
        return is_named;
    }
    if (!def || !PXI_HAS (def, line) || !def->name || !def->run || !def->args || def->n_args == 0 ||
        def->n_args > PX_ARGS_MAX || def->items_elements == 0 || (def->source && !def->kernel)) {
        pxi_fail (
            PX_EINVAL, why,
            "a range task needs an implementation in C, 1 to %d arguments, at least one index "
            "per work item, and the name of its kernel",
            PX_ARGS_MAX);
        return false;
    }
    for (uint32_t i = 0; i < def->n_args; i++) {
        const char *fault = arg_fault (&def->args[i]);
        if (fault) {
            pxi_fail (PX_EINVAL, why, "argument %u of the range task '%s' %s", i + 1, def->name,
                      fault);
            return false;
        }
    }
    return true;
}
