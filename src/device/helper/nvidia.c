/* Why an NVIDIA GPU may be missing from the devices. Its OpenCL driver needs /dev/nvidia-uvm, and creates that file on
 * first use through nvidia-modprobe, a setuid program. In a process with no_new_privs this fails, and the driver hides
 * its platform without a message. */
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "device/helper/opencl.h"

static bool exists (const char *path)
{
    return access (path, F_OK) == 0;
}

void pxi_nvidia_explain (char *why)
{
    bool has_driver = exists ("/proc/driver/nvidia") || exists ("/dev/nvidiactl");
    bool is_restricted = prctl (PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 1;
    if (!has_driver || exists ("/dev/nvidia-uvm") ||
        (!is_restricted && !exists ("/etc/OpenCL/vendors/nvidia.icd")))
        return;
    char other[PX_WHY_SIZE];
    snprintf (other, sizeof other, "%s", why);
    snprintf (
        why, PX_WHY_SIZE,
        "NVIDIA GPUs cannot be used: /dev/nvidia-uvm is missing%s. Run 'nvidia-modprobe -u -c 0' "
        "as root, then restart this peer%s%.200s",
        is_restricted ? ", and NoNewPrivileges (of the service, or of --confine) keeps the driver "
                        "from creating it"
                      : "",
        other[0] ? "; " : "", other);
}
