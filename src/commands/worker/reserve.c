/* The core reserves CPUs, memory and GPUs, except in releases up to 0.4.0. There, a command takes locks
 * (base/capacity.h), as it does everywhere for its slot number.
 * If a foreign program locks the whole file, or the system has no such locks, nothing is reserved, and commands run. */
#include "commands/worker/reserve.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <peerexec/module.h>

#include "base/capacity.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "commands/worker/sampling.h"
#include "commands/worker/setup.h"
#include "commands/worker/slots.h"
#include "commands/worker/wait.h"

#pragma weak px_granted
#pragma weak px_granted_gpu

enum { NONE_FREE = -1, NO_LOCKS = -2 };

/* Lock the first range of `size` that is free among `capacity`, and return where it begins. */
static int64_t lock_first (int fd, off_t region, uint64_t size, uint64_t capacity)
{
    for (uint64_t at = 0; at + size <= capacity;) {
        struct flock range = {
            .l_type = F_WRLCK, .l_start = region + (off_t)at, .l_len = (off_t)size};
        if (fcntl (fd, F_OFD_SETLK, &range) == 0)
            return (int64_t)at;
        if (errno != EAGAIN || fcntl (fd, F_OFD_GETLK, &range) != 0 ||
            (range.l_type != F_UNLCK && (range.l_start < region || !range.l_len)))
            return NO_LOCKS;
        if (range.l_type != F_UNLCK)
            at = (uint64_t)(range.l_start + range.l_len - region);
    }
    return NONE_FREE;
}

/* A process that is just being started has the descriptor, too: so closing it would not be enough. Return -1. */
static int unlock (int fd)
{
    if (fd >= 0)
        fcntl (fd, F_OFD_SETLK, &(struct flock){.l_type = F_UNLCK});
    return pxi_descriptor_close (fd);
}

uint32_t reserve_number (reservation *made, const work *of)
{
    *made = (reservation){.fd = open ("/dev/null", O_RDWR | O_CLOEXEC), .needs_fd = -1};
    uint64_t owner = of->setup->is_same_host ? of->plan->nonce : of->setup->host.network;
    int64_t at =
        lock_first (made->fd, pxi_capacity_region (owner, PXI_LOCK_NUMBERS, ""), 1, RUN_SLOTS_MAX);
    return at < 0 ? 0 : (uint32_t)at + 1;
}

bool reserve_is_needed (const work *of)
{
    return !of->n_granted && (of->needs.cpus > 1 || of->needs.memory || of->needs.gpus);
}

static uint64_t needed_mib (const work *of)
{
    return (of->needs.memory + PX_MIB - 1) / PX_MIB;
}

static uint64_t job_limit_mib (void)
{
    return sampling_limit_mib () ? sampling_limit_mib () : UINT64_MAX;
}

const char *reserve_begin (work *of)
{
    pxi_gpus gpus;
    const px_resources granted = px_granted ? px_granted () : (px_resources){0};
    of->n_granted = granted.cpus;
    for (uint32_t i = 0; i < granted.gpus; i++)
        of->gpus |= UINT64_C (1) << px_granted_gpu (i);
    if (!reserve_is_needed (of))
        return NULL;
    pxi_capacity_gpus (&gpus);
    if (of->needs.gpus > gpus.n)
        return COMMAND_LACKS "a GPU: there is no /dev/nvidia0, or CUDA_VISIBLE_DEVICES is empty";
    return needed_mib (of) > pxi_min (pxi_capacity_memory_bytes () / PX_MIB, job_limit_mib ())
               ? COMMAND_LACKS "the memory that a command asks for"
               : NULL;
}

bool reserve_name_gpus (work *of)
{
    pxi_gpus gpus;
    if (!of->gpus)
        return true;
    pxi_capacity_gpus (&gpus);
    text_put (&of->gpu_variable, PXI_GPU_VARIABLE "=");
    for (uint32_t i = 0, n = 0; i < gpus.n; i++) {
        if (of->gpus >> i & 1) {
            text_put (&of->gpu_variable, n++ ? "," : "");
            text_put (&of->gpu_variable, gpus.names[i]);
        }
    }
    return !of->gpu_variable.failed;
}

/* ---- with released peers ---------------------------------------------------------------------- */

static bool lock_gpus (int fd, work *of)
{
    pxi_gpus gpus;
    uint32_t n = 0;
    const uint32_t wanted =
        work_wanted_slot (of) && of->needs.gpus == 1 ? of->driven.worker.gpu : 0;
    pxi_capacity_gpus (&gpus);
    of->gpus = 0;
    for (uint32_t i = 0; i < gpus.n && n < of->needs.gpus; i++) {
        const off_t region =
            pxi_capacity_region (of->setup->host.network, PXI_LOCK_GPU, gpus.names[i]);
        if ((wanted && wanted != i + 1) || lock_first (fd, region, 1, 1) == NONE_FREE)
            continue;
        of->gpus |= UINT64_C (1) << i;
        n++;
    }
    return n == of->needs.gpus;
}

/* Keep a slot until the branch is closed. */
static px_err hold (px_task *task, const void *input, size_t input_size)
{
    while (!px_task_cancelled (task))
        wait_poll (task, NULL, 0, UINT64_MAX);
    return PX_OK;
}
PX_TASK (hold)

/* Have the peer see that further slots are in use: it then takes no other work for them. */
static void hold_slots (reservation *in, px_task *task, uint64_t n)
{
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.number = 0;
    if (n && px_branch_open (task, "command.slots", &options, &in->others) == PX_OK) {
        while (n-- && px_branch_add (in->others, hold, &n, sizeof n) == PX_OK)
            continue;
    }
}

/* A command that wants more slots than there are takes all. */
bool reserve_needs (reservation *in, work *of)
{
    if (!reserve_is_needed (of))
        return true;
    const uint64_t host = of->setup->host.network, n_slots = slots_of_peer (of),
                   mib = needed_mib (of);
    const uint64_t n = of->needs.cpus < 2 ? 0 : pxi_min (of->needs.cpus, n_slots);
    if (of->setup->n_running * mib > job_limit_mib ())
        return false;
    int fd = open ("/dev/null", O_RDWR | O_CLOEXEC);
    bool is_free = (!n || lock_first (fd, pxi_capacity_region (host, PXI_LOCK_SLOTS, ""), n,
                                      n_slots) != NONE_FREE) &&
                   (!mib || lock_first (fd, pxi_capacity_region (host, PXI_LOCK_MEMORY, ""), mib,
                                        pxi_capacity_memory_bytes () / PX_MIB) != NONE_FREE) &&
                   (!of->needs.gpus || lock_gpus (fd, of));
    in->needs_fd = fd;
    if (is_free)
        hold_slots (in, of->task, n ? n - 1 : 0);
    else
        in->needs_fd = unlock (fd);
    return is_free;
}

void reserve_end (reservation *of)
{
    if (of->others.id)
        px_branch_close (of->others);
    unlock (of->needs_fd);
    unlock (of->fd);
}
