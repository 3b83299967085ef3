#include "plain_launch.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <peerexec/module.h>
#include <peerexec/peer.h>

#include "device/helper/helper.h"
#include "device/helper/opencl.h"

static pxi_opencl cl;
static cl_context context;
static cl_command_queue queue;
/* Otherwise, the end of a job would compare the whole heap of the driver, to which these variables lead. */
PX_SCRATCH (cl);
PX_SCRATCH (context);
PX_SCRATCH (queue);

static void check (cl_int code, const char *what)
{
    if (code == CL_SUCCESS)
        return;
    fprintf (stderr, "plain OpenCL: %s: %s\n", what, pxi_opencl_text (code));
    _exit (1);
}

static void open_device (void)
{
    char cache[PATH_MAX], why[PX_WHY_SIZE] = "no writable directory for compiled kernels";
    cl_int code;
    if (!pxi_helper_prepare (NULL, NULL, cache) || !pxi_opencl_find (&cl, why))
        check (CL_DEVICE_NOT_FOUND, why);
    context = cl.CreateContext (NULL, 1, cl.devices, NULL, NULL, &code);
    check (code, "context");
    queue = cl.CreateCommandQueue (context, cl.devices[0], 0, &code);
    check (code, "queue");
}

static cl_kernel build (const px_range_def *def)
{
    static const px_range_def *built;
    static cl_kernel kernel;
    PX_SCRATCH (kernel);
    const char *source = def->source;
    cl_int code;
    if (built == def)
        return kernel;
    if (!context)
        open_device ();
    cl_program program = cl.CreateProgramWithSource (context, 1, &source, NULL, &code);
    check (code, "program");
    check (cl.BuildProgram (program, 1, cl.devices, def->options, NULL, NULL), "build");
    kernel = cl.CreateKernel (program, def->kernel, &code);
    check (code, def->kernel);
    built = def;
    return kernel;
}

/* Return the buffer of an argument; NULL = it is none. Outputs are copied, too, since a kernel may skip elements. */
static cl_mem set_arg (cl_kernel kernel, cl_uint index, const px_kernel_arg *arg)
{
    size_t size = arg->count * arg->element_size;
    cl_int code = CL_SUCCESS;
    if (arg->kind == PX_KERNEL_SCALAR || arg->kind == PX_KERNEL_LOCAL) {
        check (cl.SetKernelArg (kernel, index, size, arg->in), "argument");
        return NULL;
    }
    if (arg->kind & PX_KERNEL_RESIDENT) {
        check (cl.SetKernelArg (kernel, index, sizeof (cl_mem),
                                &(cl_mem){(cl_mem)(uintptr_t)arg->count}),
               "argument");
        return NULL;
    }
    void *data = arg->out ? arg->out : (void *)(uintptr_t)arg->in;
    cl_mem buffer = size ? cl.CreateBuffer (context, CL_MEM_READ_WRITE | CL_MEM_COPY_HOST_PTR, size,
                                            data, &code)
                         : NULL;
    check (code, "buffer");
    check (cl.SetKernelArg (kernel, index, sizeof buffer, &buffer), "argument");
    return buffer;
}

void plain_launch (const px_range_def *kernel, const px_ndrange *range, const px_kernel_arg *args,
                   uint32_t n_args)
{
    cl_kernel built = build (kernel);
    cl_mem buffers[PX_KERNEL_ARGS_MAX];
    size_t offset[3], global[3], local[3];
    for (uint32_t i = 0; i < 3; i++) {
        offset[i] = range->offset[i];
        global[i] = range->global[i];
        local[i] = range->local[i];
    }
    for (uint32_t i = 0; i < n_args; i++)
        buffers[i] = set_arg (built, i, &args[i]);
    check (cl.EnqueueNDRangeKernel (queue, built, range->dims, offset, global,
                                    local[0] ? local : NULL, 0, NULL, NULL),
           "launch");
    for (uint32_t i = 0; i < n_args; i++) {
        if (buffers[i] && args[i].out)
            check (cl.EnqueueReadBuffer (queue, buffers[i], CL_TRUE, 0,
                                         args[i].count * args[i].element_size, args[i].out, 0, NULL,
                                         NULL),
                   "read");
        if (buffers[i])
            cl.ReleaseMemObject (buffers[i]);
    }
}

px_buffer plain_buffer_new (void *data, size_t size)
{
    cl_int code;
    if (!context)
        open_device ();
    cl_mem buffer =
        cl.CreateBuffer (context, CL_MEM_READ_WRITE | CL_MEM_COPY_HOST_PTR, size, data, &code);
    check (code, "buffer");
    return (px_buffer){(uintptr_t)buffer};
}

void plain_buffer_read (px_buffer buffer, void *to, size_t size)
{
    check (cl.EnqueueReadBuffer (queue, (cl_mem)(uintptr_t)buffer.id, CL_TRUE, 0, size, to, 0, NULL,
                                 NULL),
           "read");
}

void plain_buffer_free (px_buffer buffer)
{
    cl.ReleaseMemObject ((cl_mem)(uintptr_t)buffer.id);
}
