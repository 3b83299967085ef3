#include "peer-bench/tasks/probe.h"

#include <fcntl.h>
#include <peerexec/peerexec.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cgroup.h"
#include "peer-bench/tasks.h"

enum { STEPS = 20000 /* between two readings of the clock */ };

static uint64_t steps_per_s (uint64_t duration_ns)
{
    const uint64_t began_ns = px_now_ns ();
    uint64_t steps = 0, passed_ns;
    do {
        grain_compute (STEPS);
        steps += STEPS;
    } while ((passed_ns = px_now_ns () - began_ns) <= duration_ns);
    return (uint64_t)((double)steps * 1e9 / (double)passed_ns);
}

static uint64_t kernel_of (const px_task *task)
{
    unsigned char id[64];
    uint64_t hash = 0;
    const int fd = open ("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    const ssize_t n = fd >= 0 ? read (fd, id, sizeof id) : 0;
    if (fd >= 0)
        close (fd);
    for (ssize_t i = 0; i < n; i++)
        hash = (hash ^ id[i]) * UINT64_C (0x100000001b3);
    return n > 0 ? hash : px_task_peer_id (task);
}

/* A tunnel may compress, so the bytes are random. */
static void fill_ballast (unsigned char *bytes, size_t size)
{
    uint64_t state = px_now_ns () | 1;
    for (size_t at = 0; at + sizeof state <= size; at += sizeof state) {
        state = state * UINT64_C (6364136223846793005) + 1;
        memcpy (bytes + at, &state, sizeof state);
    }
}

static px_err probe (px_task *task, const void *input, size_t input_size)
{
    probe_order order;
    probe_reply reply = {0};
    void *result;
    if (input_size < sizeof order)
        return px_task_fail (
            task,
            "the measurement request is too short; use the same peerexec version on all hosts");
    memcpy (&order, input, sizeof order);
    if (order.compute_ns) {
        /* The first third lets the clock rate rise, and uses up what a CPU quota has saved. */
        steps_per_s (order.compute_ns / 3);
        reply.steps_per_s = steps_per_s (order.compute_ns - order.compute_ns / 3);
    }
    if (order.wants_kernel) {
        reply.kernel = kernel_of (task);
        reply.quota_permille = pxi_cgroup_cpu_permille (&pxi_cgroup_own);
    }
    PX_TRY (px_task_result (task, sizeof reply + order.result_size, &result));
    const uint64_t began_ns = px_now_ns ();
    fill_ballast ((unsigned char *)result + sizeof reply, order.result_size);
    reply.elapsed_ns = px_now_ns () - began_ns; /* which the root subtracts */
    memcpy (result, &reply, sizeof reply);
    return PX_OK;
}
PX_TASK (probe)

static px_err call (px_task *task, const void *input, size_t size, probe_reply *reply)
{
    px_branch one;
    px_outcome outcome;
    uint64_t index;
    PX_TRY (px_branch_open (task, "bench.probes", NULL, &one));
    const uint64_t began_ns = px_now_ns ();
    PX_TRY (px_branch_add (one, probe, input, size));
    PX_TRY (px_branch_next (one, &index, &outcome));
    const uint64_t elapsed_ns = px_now_ns () - began_ns;
    PX_TRY (outcome.code);
    if (outcome.bytes_size < sizeof *reply)
        return px_task_fail (
            task, "the measurement reply is too short; use the same peerexec version on all hosts");
    memcpy (reply, outcome.bytes, sizeof *reply);
    reply->elapsed_ns = elapsed_ns - (reply->elapsed_ns < elapsed_ns ? reply->elapsed_ns : 0);
    return px_branch_close (one);
}

static px_err obey (px_task *task, const probe_order *order)
{
    probe_reply reply;
    unsigned char *input = calloc (1, sizeof *order + order->input_size);
    if (!input)
        return PX_ENOMEM;
    memcpy (input, order, sizeof *order);
    fill_ballast (input + sizeof *order, order->input_size);
    const px_err err = call (task, input, sizeof *order + order->input_size, &reply);
    free (input);
    return err == PX_OK ? px_task_tell (task, &reply, sizeof reply) : err;
}

static px_err prober (px_task *task, const void *input, size_t input_size)
{
    const void *heard;
    size_t size;
    px_err err;
    while ((err = px_task_hear (task, &heard, &size)) == PX_OK) {
        probe_order order = {0};
        memcpy (&order, heard, size < sizeof order ? size : sizeof order);
        PX_TRY (obey (task, &order));
    }
    return err == PX_EEND ? PX_OK : err;
}
PX_TASK (prober)
