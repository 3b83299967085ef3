/* Starting is base/child.c's. A helper ends by itself when it reads the end of the socket; it is killed
 * all the same, as it may be inside a kernel that never ends. */
#include "device/client.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/error.h"

enum { ARGUMENTS_MAX = 16 };

static int spawn (pxi_child *child, const pxi_device_program_config *config, int32_t device, int fd)
{
    char index[16], threads[16];
    snprintf (index, sizeof index, "%" PRId32, device);
    snprintf (threads, sizeof threads, "%" PRIu32, config->threads);
    char name[PXI_KEPT_NAME_SIZE];
    int fds[2] = {fd};
    uint32_t n_fds = 1;
    const char *program =
        config->file ? pxi_kept_lend (config->file, fds, &n_fds, name) : config->program;
    const char *arguments[ARGUMENTS_MAX] = {config->program, "--threads", threads};
    uint32_t n = 3;
    arguments[n++] = device == PXI_DEVICE_LIST ? "--list" : "--device";
    if (device != PXI_DEVICE_LIST)
        arguments[n++] = index;
    if (config->cache) {
        arguments[n++] = "--cache";
        arguments[n++] = config->cache;
    }
    if (config->user) {
        arguments[n++] = "--task-user";
        arguments[n++] = config->user;
    }
    if (config->is_confined)
        arguments[n++] = "--confine";
    if (config->is_idle)
        arguments[n++] = "--idle";
    const pxi_child_plan plan = {
        .program = program, .arguments = arguments, .fds = fds, .n_fds = n_fds, .is_helper = true};
    return pxi_child_start (child, &plan);
}

static int start (pxi_device_process *process, const pxi_device_program_config *config,
                  int32_t device)
{
    int sockets[2];
    if (socketpair (AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) != 0)
        return errno;
    sockets[0] = pxi_standard_avoid (sockets[0]);
    sockets[1] = pxi_child_fd (sockets[1]);
    int result = sockets[0] < 0 || sockets[1] < 0 || fcntl (sockets[0], F_SETFL, O_NONBLOCK) != 0
                     ? errno
                     : 0;
    if (!result)
        result = spawn (&process->child, config, device, sockets[1]);
    pxi_descriptor_close (sockets[1]);
    process->fd = result ? pxi_descriptor_close (sockets[0]) : sockets[0];
    return result;
}

px_err pxi_device_process_start (pxi_device_process *process,
                                 const pxi_device_program_config *config, int32_t device, char *why)
{
    *process = PXI_DEVICE_PROCESS_NONE;
    int result = start (process, config, device);
    if (!result)
        return PX_OK;
    *process = PXI_DEVICE_PROCESS_NONE;
    return pxi_fail (PX_ESYSTEM, why, "cannot start the OpenCL helper program %s: %s",
                     config->program, strerror (result));
}

static void forget (pxi_device_process *process)
{
    close (process->fd);
    pxi_child_close (&process->child);
    *process = PXI_DEVICE_PROCESS_NONE;
}

bool pxi_device_process_reap (pxi_device_process *process, pxi_child_death *death)
{
    if (!process->child.pid || !pxi_child_reap (&process->child, death))
        return false;
    forget (process);
    return true;
}

void pxi_device_process_end (pxi_device_process *process)
{
    if (!process->child.pid)
        return;
    pxi_child_end (&process->child);
    forget (process);
}

/* ---- which devices a host has: asked of a helper, which may crash in a driver like any other ----- */

void pxi_device_finder_start (pxi_device_finder *finder, const pxi_device_program_config *config,
                              uint64_t now_ns, uint64_t limit_ns)
{
    memset (finder, 0, sizeof *finder);
    finder->deadline_ns = limit_ns > UINT64_MAX - now_ns ? UINT64_MAX : now_ns + limit_ns;
    finder->done = pxi_device_process_start (&finder->process, config, PXI_DEVICE_LIST,
                                             finder->reason) != PX_OK;
}

void pxi_device_finder_end (pxi_device_finder *finder)
{
    pxi_device_process_end (&finder->process);
    finder->done = true;
}

static void take (pxi_device_finder *finder, const pxi_device_message *message)
{
    if (message->kind == PXI_DEVICE_MSG_DEVICE && finder->n_devices < PXI_HOST_DEVICES_MAX) {
        pxi_device_info *info = &finder->devices[finder->n_devices++];
        *info = message->info;
        info->name[PXI_DEVICE_NAME_SIZE - 1] = info->platform[PXI_DEVICE_NAME_SIZE - 1] = '\0';
    } else if (message->kind == PXI_DEVICE_MSG_LISTED) {
        snprintf (finder->reason, sizeof finder->reason, "%.500s", message->text);
        pxi_device_finder_end (finder);
    }
}

void pxi_device_finder_step (pxi_device_finder *finder, uint64_t now_ns)
{
    pxi_device_message message;
    pxi_device_receipt receipt = PXI_DEVICE_NOTHING;
    int memory = -1;
    while (!finder->done && (receipt = pxi_device_receive (finder->process.fd, &message,
                                                           &memory)) == PXI_DEVICE_RECEIVED) {
        pxi_descriptor_close (memory);
        take (finder, &message);
    }
    if (finder->done || (receipt == PXI_DEVICE_NOTHING && now_ns < finder->deadline_ns))
        return;
    snprintf (finder->reason, sizeof finder->reason,
              receipt == PXI_DEVICE_NOTHING
                  ? "the search for OpenCL devices took too long: check the drivers with clinfo"
                  : "the OpenCL helper process died while it looked for devices: check the drivers "
                    "with clinfo");
    finder->n_devices = 0;
    pxi_device_finder_end (finder);
}
