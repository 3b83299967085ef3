/* Asks the OpenCL loader for a device. A test that asked peerexec would be skipped whenever peerexec
 * is broken. */
#ifndef TESTS_OPENCL_H
#define TESTS_OPENCL_H

#include <criterion/criterion.h>
#include <dlfcn.h>
#include <stdint.h>
#include <string.h>

static inline bool opencl_has_device (void)
{
    enum { PLATFORMS_MAX = 16 };
    void *loader = dlopen ("libOpenCL.so.1", RTLD_NOW), *platforms[PLATFORMS_MAX] = {0};
    if (!loader)
        return false;
    int32_t (*get_platforms) (uint32_t, void **, uint32_t *);
    int32_t (*get_devices) (void *, uint64_t, uint32_t, void **, uint32_t *);
    *(void **)&get_platforms = dlsym (loader, "clGetPlatformIDs");
    *(void **)&get_devices = dlsym (loader, "clGetDeviceIDs");
    uint32_t n_devices = 0;
    get_platforms (PLATFORMS_MAX, platforms, NULL);
    for (int i = 0; i < PLATFORMS_MAX && platforms[i] && !n_devices; i++)
        get_devices (platforms[i], UINT32_MAX, 0, NULL, &n_devices); /* of all types */
    return n_devices > 0;
}

/* End a test in which peerexec found no device: as skipped, or as failed if the loader finds one. */
static inline void opencl_end_without_device (const char *message)
{
    if (strstr (message, "built without OpenCL"))
        cr_skip ("built without OpenCL");
    cr_assert (!opencl_has_device (), "the OpenCL loader has a device, but peerexec says: %s",
               message);
    cr_skip ("the OpenCL loader has no device");
}

#endif
