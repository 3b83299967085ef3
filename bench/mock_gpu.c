/* An OpenCL layer that gives any device the timing of a GPU: each begun wave of work items takes the same time. The
 * loader uses it if OPENCL_LAYERS names this library.
 *
 * MOCK_GPU names a file with three numbers: compute units, work items in a wave, and microseconds for a wave. The file
 * is read for each launch, so a device can change its speed. */
#define CL_TARGET_OPENCL_VERSION 300
#include <CL/cl_layer.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { UNITS, WAVE_ITEMS, WAVE_US };

static cl_icd_dispatch real, mock;

static unsigned long setting (int index)
{
    char line[100], *rest = line;
    const char *path = getenv ("MOCK_GPU");
    FILE *file = path ? fopen (path, "re") : NULL;
    if (!file || !fgets (line, sizeof line, file))
        abort ();
    fclose (file);
    for (int i = 0; i < index; i++)
        strtoul (rest, &rest, 10);
    return strtoul (rest, NULL, 10);
}

static cl_int launch (cl_command_queue queue, cl_kernel kernel, cl_uint dims, const size_t *offset,
                      const size_t *global, const size_t *local, cl_uint n_events,
                      const cl_event *events, cl_event *event)
{
    const size_t wave = setting (WAVE_ITEMS);
    size_t n_items = 1;
    for (cl_uint i = 0; i < dims; i++)
        n_items *= global[i];
    usleep ((useconds_t)((n_items + wave - 1) / wave * setting (WAVE_US)));
    return real.clEnqueueNDRangeKernel (queue, kernel, dims, offset, global, local, n_events,
                                        events, event);
}

static cl_int describe (cl_device_id device, cl_device_info what, size_t size, void *value,
                        size_t *used)
{
    const cl_int code = real.clGetDeviceInfo (device, what, size, value, used);
    if (code == CL_SUCCESS && value && what == CL_DEVICE_TYPE)
        *(cl_device_type *)value = CL_DEVICE_TYPE_GPU;
    if (code == CL_SUCCESS && value && what == CL_DEVICE_MAX_COMPUTE_UNITS)
        *(cl_uint *)value = (cl_uint)setting (UNITS);
    return code;
}

cl_int clGetLayerInfo (cl_layer_info param_name, size_t param_value_size, void *param_value,
                       size_t *param_value_size_ret)
{
    if (param_name != CL_LAYER_API_VERSION)
        return CL_INVALID_VALUE;
    if (param_value)
        *(cl_layer_api_version *)param_value = CL_LAYER_API_VERSION_100;
    if (param_value_size_ret)
        *param_value_size_ret = sizeof (cl_layer_api_version);
    return CL_SUCCESS;
}

cl_int clInitLayer (cl_uint num_entries, const cl_icd_dispatch *target_dispatch,
                    cl_uint *num_entries_ret, const cl_icd_dispatch **layer_dispatch_ret)
{
    const cl_uint known = sizeof real / sizeof (void *);
    *num_entries_ret = num_entries < known ? num_entries : known;
    memcpy (&real, target_dispatch, *num_entries_ret * sizeof (void *));
    mock = real;
    mock.clEnqueueNDRangeKernel = launch;
    mock.clGetDeviceInfo = describe;
    *layer_dispatch_ret = &mock;
    return CL_SUCCESS;
}
