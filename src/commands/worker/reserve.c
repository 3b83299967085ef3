/* Reservations are locks on ranges of bytes of /dev/null: all users can open it, and the kernel gives up the locks of a
 * process that dies. Each resource of each host has a region of its own, in which a byte stands for a slot or a MiB.
 * If a foreign program locks the whole file, or the system has no such locks, nothing is reserved, and commands run. */
#include "commands/worker/reserve.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <unistd.h>

#include <peerexec/module.h>

#include "agent/process/verdict.h"
#include "base/cgroup.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/worker/setup.h"

#pragma weak px_task_peer_slots /* release 0.2.0 lacks it */

#define GPU_VARIABLE "CUDA_VISIBLE_DEVICES"

enum { REGION_BITS = 32, LOOK_MS = 10, GPUS_MAX = 64, GPU_NAME_SIZE = 96 };
enum { NONE_FREE = -1, NO_LOCKS = -2 };
typedef enum resource { RESOURCE_NUMBERS, RESOURCE_SLOTS, RESOURCE_MEMORY, RESOURCE_GPU } resource;

/* Lock the first range of `size` that is free among `capacity`, and return where it begins. */
static int64_t lock_first (int fd, uint64_t owner, resource kind, uint64_t size, uint64_t capacity)
{
    off_t region = (off_t)((pxi_mix64 (owner ^ pxi_mix64 (kind)) >> 34 | 1) << REGION_BITS);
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
    int64_t at = lock_first (made->fd, owner, RESOURCE_NUMBERS, 1, RUN_SLOTS_MAX);
    return at < 0 ? 0 : (uint32_t)at + 1;
}

static uint64_t memory_mib (void)
{
    uint64_t bytes = (uint64_t)sysconf (_SC_PHYS_PAGES) * (uint64_t)sysconf (_SC_PAGESIZE);
    return pxi_min (bytes, pxi_cgroup_memory (&pxi_cgroup_own)) >> 20;
}

/* List the GPUs as CUDA names them: those of the peer's own CUDA_VISIBLE_DEVICES, or else all. */
static uint32_t list_gpus (const work *of, char names[GPUS_MAX][GPU_NAME_SIZE])
{
    glob_t devices;
    uint32_t n = 0;
    const char *at =
        variables_get (of->setup->environment.all, GPU_VARIABLE, strlen (GPU_VARIABLE));
    for (size_t size; at && n < GPUS_MAX && *at != '-' && (size = strcspn (at, ","));
         at += size + !!at[size])
        pxi_format (names[n++], GPU_NAME_SIZE, "%.*s", (int)size, at);
    if (at || glob ("/dev/nvidia[0-9]*", GLOB_NOSORT, NULL, &devices) != 0)
        return n;
    for (; n < devices.gl_pathc && n < GPUS_MAX; n++)
        pxi_format (names[n], GPU_NAME_SIZE, "%u", n);
    globfree (&devices);
    return n;
}

uint32_t reserve_count_gpus (const work *of)
{
    char names[GPUS_MAX][GPU_NAME_SIZE];
    return list_gpus (of, names);
}

/* A persistent worker keeps its GPU, so the GPU's number is its slot. Without locks, the slot chooses the GPU. */
static bool lock_gpu (int fd, work *of)
{
    char names[GPUS_MAX][GPU_NAME_SIZE];
    uint32_t n = list_gpus (of, names), wanted = work_wanted_slot (of);
    for (uint32_t i = 0; i < n; i++) {
        uint64_t owner = of->setup->host.network;
        for (const char *at = names[i]; *at; at++)
            owner = pxi_mix64 (owner ^ (unsigned char)*at);
        int64_t found =
            wanted && wanted != i + 1 ? NONE_FREE : lock_first (fd, owner, RESOURCE_GPU, 1, 1);
        if (found == NONE_FREE || (found == NO_LOCKS && of->result.slot != i + 1))
            continue;
        pxi_format (of->gpu, sizeof of->gpu, GPU_VARIABLE "=%s", names[i]);
        of->result.slot = of->plan->server ? i + 1 : of->result.slot;
        return true;
    }
    return false;
}

/* Keep a slot until the branch is closed. */
static px_err hold (px_task *task, const void *input, size_t input_size)
{
    while (!px_task_cancelled (task))
        poll (NULL, 0, LOOK_MS);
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

/* A command that wants more slots than there are takes all. The need of the job keeps it from hosts with too little
 * memory. */
bool reserve_needs (reservation *in, work *of)
{
    const command_plan *plan = of->plan;
    if (plan->cpus < 2 && !plan->memory && !plan->needs_gpu)
        return true;
    uint64_t host = of->setup->host.network;
    uint64_t n_slots = px_task_peer_slots ? px_task_peer_slots (of->task) : pxi_processors ();
    uint64_t n = plan->cpus < 2 ? 0 : pxi_min (plan->cpus, n_slots), all_mib = memory_mib ();
    uint64_t mib = pxi_min ((plan->memory + (1 << 20) - 1) >> 20, all_mib);
    const pxi_victims *limit = px_exec_victims ? px_exec_victims () : NULL;
    if (mib && limit && limit->limit_mib && of->setup->n_running * mib > limit->limit_mib &&
        of->setup->n_running > 1)
        return false;
    int fd = open ("/dev/null", O_RDWR | O_CLOEXEC);
    bool is_free = (!n || lock_first (fd, host, RESOURCE_SLOTS, n, n_slots) != NONE_FREE) &&
                   (!mib || lock_first (fd, host, RESOURCE_MEMORY, mib, all_mib) != NONE_FREE) &&
                   (!plan->needs_gpu || lock_gpu (fd, of));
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
