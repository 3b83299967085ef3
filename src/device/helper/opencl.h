/* OpenCL 1.2 as it is found at run time: the loader (libOpenCL.so.1) is opened, never linked, so that
 * px_device starts on a host that has none and says so. Any thread, once loaded. */
#ifndef PXI_DEVICE_HELPER_OPENCL_H
#define PXI_DEVICE_HELPER_OPENCL_H

#define CL_TARGET_OPENCL_VERSION 120
#include <CL/cl.h>

#include "device/message.h"

#define PXI_OPENCL_FUNCTIONS(X)                                                                    \
    X (BuildProgram)                                                                               \
    X (CreateBuffer)                                                                               \
    X (CreateCommandQueue)                                                                         \
    X (CreateContext)                                                                              \
    X (CreateKernel)                                                                               \
    X (CreateProgramWithSource)                                                                    \
    X (EnqueueCopyBuffer)                                                                          \
    X (EnqueueFillBuffer)                                                                          \
    X (EnqueueMapBuffer)                                                                           \
    X (EnqueueMarkerWithWaitList)                                                                  \
    X (EnqueueNDRangeKernel)                                                                       \
    X (EnqueueReadBuffer)                                                                          \
    X (EnqueueReadBufferRect)                                                                      \
    X (EnqueueUnmapMemObject)                                                                      \
    X (EnqueueWriteBuffer)                                                                         \
    X (EnqueueWriteBufferRect)                                                                     \
    X (Finish)                                                                                     \
    X (Flush)                                                                                      \
    X (GetDeviceIDs)                                                                               \
    X (GetDeviceInfo)                                                                              \
    X (GetEventProfilingInfo)                                                                      \
    X (GetKernelArgInfo)                                                                           \
    X (GetKernelInfo)                                                                              \
    X (GetKernelWorkGroupInfo)                                                                     \
    X (GetPlatformIDs)                                                                             \
    X (GetPlatformInfo)                                                                            \
    X (GetProgramBuildInfo)                                                                        \
    X (ReleaseCommandQueue)                                                                        \
    X (ReleaseContext)                                                                             \
    X (ReleaseEvent)                                                                               \
    X (ReleaseKernel)                                                                              \
    X (ReleaseMemObject)                                                                           \
    X (ReleaseProgram)                                                                             \
    X (RetainProgram)                                                                              \
    X (SetEventCallback)                                                                           \
    X (SetKernelArg)                                                                               \
    X (WaitForEvents)

typedef struct pxi_opencl {
#define PXI_OPENCL_MEMBER(name) __typeof__ (&cl##name) name;
    PXI_OPENCL_FUNCTIONS (PXI_OPENCL_MEMBER)
#undef PXI_OPENCL_MEMBER
    void *loader;
    uint32_t n_devices;
    cl_device_id devices[PXI_HOST_DEVICES_MAX];
    pxi_device_info info[PXI_HOST_DEVICES_MAX];
} pxi_opencl;

/* Opens the loader and finds the devices. False where there is none: `why` (PX_WHY_SIZE) says what is
 * missing. The loader stays open in either case: vendors' threads do not survive its closing. */
bool pxi_opencl_find (pxi_opencl *cl, char *why);

/* If a driver cannot offer its GPUs, put the cause and the remedy before the text in `why` (PX_WHY_SIZE).
 * Call it after pxi_opencl_find (), in which the driver may have created its device files. */
void pxi_opencl_explain_missing (char *why);

/* Write the device's and the driver's own versions into `text`: part of the name of a kernel's files. */
void pxi_opencl_version (const pxi_opencl *cl, cl_device_id device, char *text, size_t size);
/* In words, for those that users meet; the number otherwise. Valid until the thread's next call. */
const char *pxi_opencl_text (cl_int code);

#endif
