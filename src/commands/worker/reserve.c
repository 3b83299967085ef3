/* The peer reserves CPUs, memory and GPUs. A slot number is a lock (base/capacity.h), because all peers of a host
 * share the numbers. If a foreign program locks the whole file, or the system has no such locks, commands still run. */
#include "commands/worker/reserve.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/capacity.h"
#include "base/descriptor.h"
#include "commands/worker/setup.h"

/* Lock the first free byte of a region, and return its number from 1 on; 0 = none can be locked. */
static uint32_t lock_first (int fd, off_t region)
{
    for (off_t at = 0; at < RUN_SLOTS_MAX;) {
        struct flock range = {.l_type = F_WRLCK, .l_start = region + at, .l_len = 1};
        if (fcntl (fd, F_OFD_SETLK, &range) == 0)
            return (uint32_t)at + 1;
        if (errno != EAGAIN || fcntl (fd, F_OFD_GETLK, &range) != 0 ||
            (range.l_type != F_UNLCK && (range.l_start < region || !range.l_len)))
            return 0;
        if (range.l_type != F_UNLCK)
            at = range.l_start + range.l_len - region;
    }
    return 0;
}

uint32_t reserve_number (reservation *made, const work *of)
{
    made->fd = open ("/dev/null", O_RDWR | O_CLOEXEC);
    uint64_t owner = of->setup->is_same_host ? of->plan->nonce : of->setup->host.network;
    return lock_first (made->fd, pxi_capacity_region (owner, PXI_LOCK_NUMBERS, ""));
}

void reserve_note_grant (work *of)
{
    const px_resources granted = px_granted ();
    of->n_granted = granted.cpus;
    for (uint32_t i = 0; i < granted.gpus; i++)
        of->gpus |= UINT64_C (1) << px_granted_gpu (i);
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

/* A process that is just being started has the descriptor, too: so closing it would not be enough. */
void reserve_end (reservation *of)
{
    if (of->fd >= 0)
        fcntl (of->fd, F_OFD_SETLK, &(struct flock){.l_type = F_UNLCK});
    of->fd = pxi_descriptor_close (of->fd);
}
