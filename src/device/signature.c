/* A doubt about a type lets the argument pass. A doubt about an index makes the buffer irregular. */
#include "device/signature.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"

/* Return the number of parameters. 0 = the kernel has no definition, or several that differ in that number. */
static uint32_t count_parameters (pxi_token_span code, const char *kernel)
{
    uint32_t found = 0;
    for (const pxi_token *name; (name = pxi_tokens_next_function (&code));) {
        uint32_t n = 0;
        if (!pxi_token_is (name, kernel))
            continue;
        while (pxi_tokens_item (name + 1, code.end, n).first)
            n++;
        if (n > PX_KERNEL_ARGS_MAX || (found && n != found))
            return 0;
        found = n;
    }
    return found;
}

/* False: out of memory. */
static bool describe (const pxi_preprocessed *code, const char *kernel, bool with_accesses,
                      pxi_signature *signature)
{
    const pxi_token_span all = pxi_tokens_span (&code->tokens);
    uint32_t buffers = 0;
    *signature =
        (pxi_signature){.n_parameters = code->is_incomplete ? 0 : count_parameters (all, kernel)};
    for (uint32_t i = 0; i < signature->n_parameters; i++) {
        signature->types[i] = pxi_type_of (all, kernel, i);
        buffers |= (uint32_t)signature->types[i].is_pointer << i;
    }
    if (!signature->n_parameters || !with_accesses)
        return true;
    const px_err err = pxi_accesses_find (all, kernel, buffers, &signature->accesses);
    signature->has_accesses = err == PX_OK;
    return err != PX_ENOMEM;
}

pxi_bytes *pxi_signature_read (const pxi_source *source, bool with_accesses)
{
    pxi_signature signature;
    pxi_preprocessed code = pxi_preprocess (source);
    const bool is_read =
        !code.tokens.failed && describe (&code, source->kernel, with_accesses, &signature);
    pxi_preprocessed_fini (&code);
    return is_read ? pxi_bytes_copy (&signature, sizeof signature) : NULL;
}

px_err pxi_signature_check_scalar (const pxi_signature *signature, uint32_t index, uint32_t n_args,
                                   px_element element, uint64_t size, char *why)
{
    const pxi_type *type = &signature->types[index];
    const uint32_t given = element == PX_ELEMENT_INTEGER ? PXI_HAS_INTEGERS
                           : element != PX_ELEMENT_REAL  ? 0
                           : size == sizeof (float)      ? PXI_HAS_FLOATS
                           : size == sizeof (double)     ? PXI_HAS_DOUBLES
                                                         : 0;
    char integer[40];
    if (n_args != signature->n_parameters || type->is_pointer || !type->kinds || !given ||
        type->kinds & given)
        return PX_OK;
    snprintf (integer, sizeof integer, "an integer of %" PRIu64 " bits", 8 * size);
    return pxi_fail (PX_EINVAL, why,
                     "argument %u is %s, but the kernel's parameter has the type %s: use a "
                     "variable of that type",
                     index + 1,
                     given == PXI_HAS_INTEGERS ? integer
                     : given == PXI_HAS_FLOATS ? "a float"
                                               : "a double",
                     type->name);
}

/* Return whether an argument declares that each row uses only its own single element. */
static bool is_elementwise (const pxi_launch *launch, uint32_t index)
{
    const pxi_launch_arg *arg = &launch->args[index];
    return arg->stride == arg->element_size && !arg->halo && !arg->per_group &&
           pxi_launch_planes (launch, index) == 1;
}

/* Elementwise arguments all need the same index. So another one, after a condition, is probably an exception. */
static bool has_exceptions (const pxi_accesses *accesses, const pxi_launch *launch, uint32_t index)
{
    bool differs = false;
    if (!(accesses->conditional >> index & 1) || !is_elementwise (launch, index))
        return false;
    for (uint32_t i = 0; i < launch->n_args; i++)
        differs |= accesses->used >> i & 1 && is_elementwise (launch, i) &&
                   accesses->formulas[i] != accesses->formulas[index];
    return accesses->mixed >> index & 1 || (differs && !(accesses->by_global_id >> index & 1));
}

uint32_t pxi_signature_irregular (const pxi_signature *signature, const pxi_launch *launch)
{
    if (!signature->has_accesses || signature->n_parameters != launch->n_args)
        return UINT32_MAX;
    uint32_t irregular = signature->accesses.indirect;
    for (uint32_t i = 0; i < launch->n_args; i++)
        irregular |= (uint32_t)has_exceptions (&signature->accesses, launch, i) << i;
    return irregular;
}
