/* The meaning of a driver's errors. Only the driver refuses work: many allow more than the limits that they report.
 *
 * After a reset or a suspend, a context answers with the same codes as after a faulty kernel. So an error that does not
 * name a mistake of the request ends the helper. It counts as a crash, and the request is tried in a new context. */
#include "base/error.h"
#include "device/helper/state.h"

static bool is_too_large (cl_int code)
{
    return code == CL_MEM_OBJECT_ALLOCATION_FAILURE || code == CL_INVALID_BUFFER_SIZE ||
           code == CL_INVALID_WORK_GROUP_SIZE || code == CL_INVALID_WORK_ITEM_SIZE;
}

static bool is_mistake (cl_int code)
{
    return code == CL_BUILD_PROGRAM_FAILURE ||
           (code <= CL_INVALID_VALUE && code >= CL_INVALID_DEVICE_PARTITION_COUNT &&
            code != CL_INVALID_DEVICE && code != CL_INVALID_CONTEXT &&
            code != CL_INVALID_COMMAND_QUEUE);
}

/* Some drivers allocate a buffer only at its first use. */
cl_mem pxi_helper_create (const pxi_helper *helper, uint64_t size, cl_int *code)
{
    const pxi_opencl *cl = helper->cl;
    cl_mem mem = cl->CreateBuffer (helper->context, CL_MEM_READ_WRITE, size, NULL, code);
    if (*code != CL_SUCCESS)
        return NULL;
    *code = cl->EnqueueWriteBuffer (helper->queues[0], mem, CL_TRUE, 0, 1, "", 0, NULL, NULL);
    if (*code == CL_SUCCESS)
        return mem;
    cl->ReleaseMemObject (mem);
    return NULL;
}

cl_int pxi_helper_probe (const pxi_helper *helper)
{
    cl_int code;
    cl_mem mem = pxi_helper_create (helper, 1, &code);
    if (mem)
        helper->cl->ReleaseMemObject (mem);
    return code == CL_MEM_OBJECT_ALLOCATION_FAILURE ? CL_SUCCESS : code;
}

px_err pxi_helper_judge (pxi_helper *helper, cl_int code, const char *what, char *why)
{
    if (code == CL_SUCCESS)
        return PX_OK;
    const bool works = pxi_helper_probe (helper) == CL_SUCCESS;
    helper->has_failed |= !works;
    if (!works && !helper->has_started)
        return pxi_fail (
            PX_ELOST, why,
            "the device has stopped working, as after a reset or a suspend, and is opened again");
    const px_err err = is_too_large (code) ? PX_ETOOBIG
                       : is_mistake (code) ? PX_EFAILED
                                           : PX_ECRASH;
    return pxi_fail (works ? err : PX_ECRASH, why, "%s: %s", what, pxi_opencl_text (code));
}

px_err pxi_helper_judge_allocation (pxi_helper *helper, cl_int code, uint64_t size, char *why)
{
    const px_err err = pxi_helper_judge (helper, code, "cannot allocate a buffer", why);
    const double mib = 1 << 20;
    if (err == PX_OK || helper->has_failed)
        return err;
    return pxi_fail (
        PX_ETOOBIG, why,
        "the driver has refused a buffer of %.1f MiB: the device has %.1f MiB of memory, of which "
        "peerexec holds %.1f MiB, and allows buffers of at most %.1f MiB",
        (double)size / mib, (double)helper->info.memory_size / mib,
        (double)helper->memory_used / mib, (double)helper->info.alloc_size_max / mib);
}
