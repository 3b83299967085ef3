/* An OpenCL layer with the habits of real GPU drivers. The loader uses it if OPENCL_LAYERS names this library.
 *
 * ODD_GPU names a directory, whose files choose the habits while the process runs:
 *
 *     reset      a number. A context from before its last change answers each command with CL_OUT_OF_RESOURCES
 *     absent     no context can be created
 *     exclusive  a context holds the lock of this file
 *     free       the bytes that other programs leave. A buffer gets its memory at its first write
 *     code       the negated error code for a lack of memory; CL_MEM_OBJECT_ALLOCATION_FAILURE by default
 *     modest     the limits of work groups and memory are reported as tiny, but not enforced
 *     reorders   a number n: in one of n launches, the work groups of a row run backwards
 *
 * The file `log` gets a line for each build, wait and transfer. */
#define CL_TARGET_OPENCL_VERSION 300
#include <CL/cl_layer.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

enum { BUFFERS_MAX = 256 };

static cl_icd_dispatch real, odd;
static long resets; /* when the context was created */
static struct buffer {
    cl_mem mem;
    size_t size;
} placed[BUFFERS_MAX];

static int open_file (const char *name, int flags)
{
    char path[4096];
    snprintf (path, sizeof path, "%s/%s", getenv ("ODD_GPU"), name);
    return open (path, flags | O_CLOEXEC, 0600);
}

/* Return the number in a file; -1 = there is no such file. */
static long habit (const char *name)
{
    char text[32] = "";
    const int fd = open_file (name, O_RDONLY);
    if (fd < 0)
        return -1;
    const long number = read (fd, text, sizeof text - 1) > 0 ? strtol (text, NULL, 10) : 0;
    close (fd);
    return number;
}

static void note (const char *what, size_t size)
{
    const int fd = open_file ("log", O_WRONLY | O_APPEND | O_CREAT);
    dprintf (fd, "%s %zu\n", what, size);
    close (fd);
}

static cl_context create_context (const cl_context_properties *properties, cl_uint n,
                                  const cl_device_id *devices,
                                  void (*notify) (const char *, const void *, size_t, void *),
                                  void *data, cl_int *code)
{
    const int lock = open_file ("exclusive", O_RDONLY);
    resets = habit ("reset");
    if (habit ("absent") < 0 && (lock < 0 || flock (lock, LOCK_EX | LOCK_NB) == 0))
        return real.clCreateContext (properties, n, devices, notify, data, code);
    *code = CL_INVALID_DEVICE;
    return NULL;
}

static cl_int use (cl_mem mem)
{
    struct buffer *free_place = NULL;
    size_t size = 0, used = 0;
    if (resets != habit ("reset"))
        return CL_OUT_OF_RESOURCES;
    for (struct buffer *one = placed; one < placed + BUFFERS_MAX; one++) {
        if (one->mem == mem)
            return CL_SUCCESS;
        used += one->size;
        free_place = one->mem ? free_place : one;
    }
    real.clGetMemObjectInfo (mem, CL_MEM_SIZE, sizeof size, &size, NULL);
    if (!free_place || used + size > (size_t)habit ("free"))
        return habit ("code") > 0 ? (cl_int)-habit ("code") : CL_MEM_OBJECT_ALLOCATION_FAILURE;
    *free_place = (struct buffer){mem, size};
    return CL_SUCCESS;
}

static cl_int release_buffer (cl_mem mem)
{
    for (struct buffer *one = placed; one < placed + BUFFERS_MAX; one++)
        *one = one->mem == mem ? (struct buffer){0} : *one;
    return real.clReleaseMemObject (mem);
}

static cl_int write_buffer (cl_command_queue queue, cl_mem mem, cl_bool blocks, size_t at,
                            size_t size, const void *from, cl_uint n_events, const cl_event *events,
                            cl_event *event)
{
    const cl_int code = use (mem);
    note ("copy", size);
    return code ? code
                : real.clEnqueueWriteBuffer (queue, mem, blocks, at, size, from, n_events, events,
                                             event);
}

static cl_int read_buffer (cl_command_queue queue, cl_mem mem, cl_bool blocks, size_t at,
                           size_t size, void *to, cl_uint n_events, const cl_event *events,
                           cl_event *event)
{
    const cl_int code = use (mem);
    note ("copy", size);
    return code ? code
                : real.clEnqueueReadBuffer (queue, mem, blocks, at, size, to, n_events, events,
                                            event);
}

static cl_int launch (cl_command_queue queue, cl_kernel kernel, cl_uint dims, const size_t *offset,
                      const size_t *global, const size_t *local, cl_uint n_events,
                      const cl_event *events, cl_event *event)
{
    static unsigned seed = 1;
    const long period = habit ("reorders");
    if (resets != habit ("reset"))
        return CL_OUT_OF_RESOURCES;
    if (period <= 0 || rand_r (&seed) % period)
        return real.clEnqueueNDRangeKernel (queue, kernel, dims, offset, global, local, n_events,
                                            events, event);
    size_t at[3], size[3];
    cl_int code = CL_SUCCESS;
    memcpy (at, offset, dims * sizeof *at);
    memcpy (size, global, dims * sizeof *size);
    size[0] = local[0];
    for (size_t n = global[0] / local[0]; n-- && code == CL_SUCCESS;) {
        at[0] = offset[0] + n * local[0];
        code = real.clEnqueueNDRangeKernel (queue, kernel, dims, at, size, local, n_events, events,
                                            n ? NULL : event);
    }
    return code;
}

static cl_int finish (cl_command_queue queue)
{
    note ("wait", 1);
    return real.clFinish (queue);
}

static cl_int build (cl_program program, cl_uint n, const cl_device_id *devices,
                     const char *options, void (*notify) (cl_program, void *), void *data)
{
    note ("build", 1);
    return resets != habit ("reset")
               ? CL_OUT_OF_RESOURCES
               : real.clBuildProgram (program, n, devices, options, notify, data);
}

static cl_int describe (cl_device_id device, cl_device_info what, size_t size, void *value,
                        size_t *used)
{
    const cl_int code = real.clGetDeviceInfo (device, what, size, value, used);
    if (code != CL_SUCCESS || !value)
        return code;
    if (what == CL_DEVICE_TYPE)
        *(cl_device_type *)value = CL_DEVICE_TYPE_GPU;
    if (what == CL_DEVICE_HOST_UNIFIED_MEMORY)
        *(cl_bool *)value = CL_FALSE;
    if (habit ("modest") >= 0 &&
        (what == CL_DEVICE_LOCAL_MEM_SIZE || what == CL_DEVICE_MAX_MEM_ALLOC_SIZE ||
         what == CL_DEVICE_GLOBAL_MEM_SIZE))
        *(cl_ulong *)value = 16;
    return code;
}

static cl_int describe_kernel (cl_kernel kernel, cl_device_id device,
                               cl_kernel_work_group_info what, size_t size, void *value,
                               size_t *used)
{
    const cl_int code = real.clGetKernelWorkGroupInfo (kernel, device, what, size, value, used);
    if (code == CL_SUCCESS && value && what == CL_KERNEL_WORK_GROUP_SIZE && habit ("modest") >= 0)
        *(size_t *)value = 2;
    return code;
}

cl_int clGetLayerInfo (cl_layer_info param_name, size_t param_value_size, void *param_value,
                       size_t *param_value_size_ret)
{
    if (param_value_size_ret)
        *param_value_size_ret = sizeof (cl_layer_api_version);
    if (param_value && param_name == CL_LAYER_API_VERSION)
        *(cl_layer_api_version *)param_value = CL_LAYER_API_VERSION_100;
    return param_name == CL_LAYER_API_VERSION ? CL_SUCCESS : CL_INVALID_VALUE;
}

cl_int clInitLayer (cl_uint num_entries, const cl_icd_dispatch *target_dispatch,
                    cl_uint *num_entries_ret, const cl_icd_dispatch **layer_dispatch_ret)
{
    *num_entries_ret =
        num_entries < sizeof real / sizeof (void *) ? num_entries : sizeof real / sizeof (void *);
    memcpy (&real, target_dispatch, *num_entries_ret * sizeof (void *));
    odd = real;
    odd.clCreateContext = create_context;
    odd.clReleaseMemObject = release_buffer;
    odd.clEnqueueWriteBuffer = write_buffer;
    odd.clEnqueueReadBuffer = read_buffer;
    odd.clEnqueueNDRangeKernel = launch;
    odd.clFinish = finish;
    odd.clBuildProgram = build;
    odd.clGetDeviceInfo = describe;
    odd.clGetKernelWorkGroupInfo = describe_kernel;
    *layer_dispatch_ret = &odd;
    return CL_SUCCESS;
}
