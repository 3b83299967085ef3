/* Why a GPU may be missing from the devices. A driver that cannot open its device files lists none, without a reason.
 *
 * NVIDIA's driver needs /dev/nvidia-uvm, and creates that file on first use through nvidia-modprobe, a setuid program.
 * In a process with no_new_privs this fails. */
#include <errno.h>
#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "device/helper/opencl.h"

static bool exists (const char *path)
{
    return access (path, F_OK) == 0;
}

static bool lacks_nvidia_file (char *cause, size_t size)
{
    bool has_driver = exists ("/proc/driver/nvidia") || exists ("/dev/nvidiactl");
    bool is_restricted = prctl (PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 1;
    if (!has_driver || exists ("/dev/nvidia-uvm") ||
        (!is_restricted && !exists ("/etc/OpenCL/vendors/nvidia.icd")))
        return false;
    snprintf (cause, size,
              "NVIDIA GPUs cannot be used: /dev/nvidia-uvm is missing%s. Run 'nvidia-modprobe -u "
              "-c 0' as root",
              is_restricted
                  ? ", and NoNewPrivileges (of the service, or of --confine) keeps the driver "
                    "from creating it"
                  : "");
    return true;
}

static bool is_forbidden (const char *path, char *cause, size_t size)
{
    struct stat file;
    if (access (path, R_OK | W_OK) == 0 || errno != EACCES || stat (path, &file) != 0)
        return false;
    const struct passwd *user = getpwuid (geteuid ());
    const struct group *group =
        file.st_gid && file.st_mode & S_IWGRP ? getgrgid (file.st_gid) : NULL;
    snprintf (cause, size, "a GPU cannot be used: the user %.32s may not open %.64s. %s%.32s",
              user ? user->pw_name : "of this peer", path,
              group ? "Add that user to the group " : "Give that user access to the file",
              group ? group->gr_name : "");
    return true;
}

void pxi_opencl_explain_missing (char *why)
{
    char cause[PX_WHY_SIZE / 2], other[PX_WHY_SIZE];
    glob_t files = {0};
    bool is_found = lacks_nvidia_file (cause, sizeof cause);
    glob ("/dev/{dri/renderD*,kfd,nvidiactl,nvidia-uvm,nvidia[0-9]*}", GLOB_BRACE, NULL, &files);
    for (size_t i = 0; i < files.gl_pathc && !is_found; i++)
        is_found = is_forbidden (files.gl_pathv[i], cause, sizeof cause);
    globfree (&files);
    snprintf (other, sizeof other, "%s", why);
    if (is_found)
        snprintf (why, PX_WHY_SIZE, "%s, then restart this peer%s%.200s", cause,
                  other[0] ? "; " : "", other);
}
