/* Copies of the arguments of px_kernel_enqueue (), which are checked only later. Any thread. */
#include <stdlib.h>
#include <string.h>

#include "exec/kernel/kernel.h"

static uint64_t scalar_size (const px_kernel_arg *arg)
{
    return arg->kind == PX_KERNEL_SCALAR ? arg->count * arg->element_size : 0;
}

/* A C version would see later values of the PX_GLOBAL () variables. */
bool pxi_kernel_may_queue (const pxi_kernel_request *request, const pxi_module *module)
{
    bool may = request->point && request->kernel && request->range &&
               request->range->size == sizeof (px_ndrange) && request->args &&
               request->n_args <= PX_KERNEL_ARGS_MAX &&
               !(request->kernel->run && module->n_globals);
    for (uint32_t i = 0; i < request->n_args && may; i++) {
        const px_kernel_arg *arg = &request->args[i];
        may = arg->kind == PX_KERNEL_SCALAR
                  ? arg->in && scalar_size (arg) <= PX_SCALAR_SIZE_MAX
                  : arg->kind == PX_KERNEL_LOCAL || arg->kind & PX_KERNEL_RESIDENT;
    }
    return may;
}

pxi_kernel_copy *pxi_kernel_copy_new (const pxi_kernel_request *request)
{
    size_t size = sizeof (pxi_kernel_copy) + strlen (request->point) + 1;
    for (uint32_t i = 0; i < request->n_args; i++)
        size += sizeof (px_kernel_arg) + scalar_size (&request->args[i]);
    pxi_kernel_copy *copy = malloc (size);
    if (!copy)
        return NULL;
    char *to = mempcpy (copy->args, request->args, request->n_args * sizeof *copy->args);
    for (px_kernel_arg *arg = copy->args; arg < copy->args + request->n_args; arg++) {
        if (arg->kind == PX_KERNEL_SCALAR)
            arg->in = memcpy (to, arg->in, scalar_size (arg));
        to += scalar_size (arg);
    }
    copy->range = *request->range;
    copy->request =
        (pxi_kernel_request){strcpy (to, request->point), pxi_kernel_acquire (request->kernel),
                             &copy->range, copy->args, request->n_args};
    return copy;
}

void pxi_kernel_copy_free (pxi_kernel_copy *copy)
{
    if (copy)
        px_kernel_free (&copy->request.kernel);
    free (copy);
}
