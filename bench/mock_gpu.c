/* An OpenCL layer that gives any device the timing of a GPU: each begun wave of work items takes the same time. The
 * loader uses it if OPENCL_LAYERS names this library.
 *
 * MOCK_GPU names a file with three numbers: compute units, work items in a wave, and microseconds for a wave. The file
 * is read for each launch, so a device can change its speed.
 *
 * A launch sleeps for its time. If MOCK_GPU_QUEUES is set, it returns at once instead, as on a real GPU, and the calls
 * that wait sleep until the launches have had their time, one after the other. */
#define CL_TARGET_OPENCL_VERSION 300
#include <CL/cl_layer.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { RECENT = 64 };

typedef struct settings {
    unsigned long units, wave_items, wave_us;
} settings;

static cl_icd_dispatch real, mock;
static uint64_t busy_until_ns;
static struct {
    cl_event event;
    uint64_t end_ns;
} recent[RECENT]; /* launches, in a ring */
static size_t n_launches;

static settings read_settings (void)
{
    char line[100], *rest = line;
    settings found;
    const char *path = getenv ("MOCK_GPU");
    FILE *file = path ? fopen (path, "re") : NULL;
    if (!file || !fgets (line, sizeof line, file))
        abort ();
    fclose (file);
    found.units = strtoul (rest, &rest, 10);
    found.wave_items = strtoul (rest, &rest, 10);
    found.wave_us = strtoul (rest, &rest, 10);
    return found;
}

static uint64_t now_ns (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static void sleep_until (uint64_t end_ns)
{
    const struct timespec end = {(time_t)(end_ns / 1000000000), (long)(end_ns % 1000000000)};
    while (now_ns () < end_ns)
        clock_nanosleep (CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL);
}

static cl_int launch (cl_command_queue queue, cl_kernel kernel, cl_uint dims, const size_t *offset,
                      const size_t *global, const size_t *local, cl_uint n_events,
                      const cl_event *events, cl_event *event)
{
    const settings gpu = read_settings ();
    const uint64_t now = now_ns ();
    size_t n_items = 1;
    for (cl_uint i = 0; i < dims; i++)
        n_items *= global[i];
    busy_until_ns = (busy_until_ns > now ? busy_until_ns : now) +
                    (n_items + gpu.wave_items - 1) / gpu.wave_items * gpu.wave_us * 1000;
    if (!getenv ("MOCK_GPU_QUEUES"))
        sleep_until (busy_until_ns);
    const cl_int code = real.clEnqueueNDRangeKernel (queue, kernel, dims, offset, global, local,
                                                     n_events, events, event);
    recent[n_launches % RECENT].event = event && code == CL_SUCCESS ? *event : NULL;
    recent[n_launches++ % RECENT].end_ns = busy_until_ns;
    return code;
}

static cl_int finish (cl_command_queue queue)
{
    const cl_int code = real.clFinish (queue);
    sleep_until (busy_until_ns);
    return code;
}

static cl_int wait_for_events (cl_uint n, const cl_event *events)
{
    const cl_int code = real.clWaitForEvents (n, events);
    for (size_t i = 0; i < RECENT; i++) {
        if (n > 1 || recent[i].event == events[0])
            sleep_until (recent[i].end_ns);
    }
    return code;
}

static cl_int read_buffer (cl_command_queue queue, cl_mem mem, cl_bool blocks, size_t at,
                           size_t size, void *to, cl_uint n_events, const cl_event *events,
                           cl_event *event)
{
    const cl_int code =
        real.clEnqueueReadBuffer (queue, mem, blocks, at, size, to, n_events, events, event);
    if (blocks)
        sleep_until (busy_until_ns);
    return code;
}

static cl_int describe (cl_device_id device, cl_device_info what, size_t size, void *value,
                        size_t *used)
{
    const cl_int code = real.clGetDeviceInfo (device, what, size, value, used);
    if (code == CL_SUCCESS && value && what == CL_DEVICE_TYPE)
        *(cl_device_type *)value = CL_DEVICE_TYPE_GPU;
    if (code == CL_SUCCESS && value && what == CL_DEVICE_MAX_COMPUTE_UNITS)
        *(cl_uint *)value = (cl_uint)read_settings ().units;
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
    mock.clFinish = finish;
    mock.clWaitForEvents = wait_for_events;
    mock.clEnqueueReadBuffer = read_buffer;
    mock.clGetDeviceInfo = describe;
    *layer_dispatch_ret = &mock;
    return CL_SUCCESS;
}
