// The macros of peerexec/kernel.h and buffer.h in C++, for tests/cluster/devices/test_launches.py.
#include <cstdio>
#include <numeric>
#include <peerexec/peerexec.h>
#include <stdexcept>
#include <vector>

static const char source[] = "kernel void scale (global const int *in, global int *out, int by)\n"
                             "{\n"
                             "    out[get_global_id (0)] = by * in[get_global_id (0)];\n"
                             "}\n";

static px_err throws (px_task *, const px_chunk *)
{
    throw std::runtime_error ("thrown in C");
}

PX_KERNEL (scale, source, "scale", "")
PX_KERNEL_WITH_C (throwing, "does not compile", "scale", "", throws)

PX_TYPED_TASK (last_scaled, int, int)
static px_err last_scaled (px_task *task, const int *by, int *last)
{
    std::vector<int> in (100), out (100);
    std::iota (in.begin (), in.end (), 0);
    const px_ndrange range = PX_NDRANGE_1D (in.size (), 10);
    px_buffer buffer;
    PX_TRY (PX_BUFFER_NEW (task, int, in.size (), in.data (), &buffer));
    const px_kernel_arg args[] = {PX_PLANES (1, PX_BUFFER_IN (buffer, 1, 0)),
                                  PX_ROWS_OUT (out.data (), out.size (), 1), PX_SCALAR (*by)};
    const float real = 2;
    const px_kernel_arg mistyped[] = {args[0], args[1], PX_SCALAR (real)};
    if (*by && px_kernel_launch (task, "launches.scale", PX_RANGE (scale), &range, mistyped, 3) !=
                   PX_EINVAL)
        return px_task_fail (task, "a float has passed for an int");
    PX_TRY (px_kernel_launch (task, "launches.scale", *by ? PX_RANGE (scale) : PX_RANGE (throwing),
                              &range, args, 3));
    *last = out.back ();
    return PX_OK;
}

static int run (px_peer *peer, int, char **)
{
    int last;
    PX_TRY (PX_RUN (peer, last_scaled, 2, &last));
    std::printf ("%d\n", last);
    return PX_RUN (peer, last_scaled, 0, &last);
}
PX_PROGRAM ("launches", run)
