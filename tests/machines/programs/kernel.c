/* Squares 256 numbers with an OpenCL kernel, and prints their sum. The program opens no device itself. */
#include <peerexec/peerexec.h>
#include <stdio.h>

static const char source[] = "kernel void square (global int *out)\n"
                             "{\n"
                             "    out[get_global_id (0)] = get_global_id (0) * get_global_id (0);\n"
                             "}\n";
PX_KERNEL (square, source, "square", "")

enum { COUNT = 256, GROUP_SIZE = 16 };

PX_TYPED_TASK (launch, int, long)
static px_err launch (px_task *task, const int *first, long *sum)
{
    int squares[COUNT] = {0};
    const px_ndrange range = PX_NDRANGE_1D (COUNT, GROUP_SIZE);
    const px_kernel_arg args[] = {PX_ROWS_OUT (squares, COUNT, 1)};
    PX_TRY (px_kernel_launch (task, "kernel.square", PX_RANGE (square), &range, args, 1));
    *sum = 0;
    for (int i = *first; i < COUNT; i++)
        *sum += squares[i];
    return PX_OK;
}

static int run (px_peer *peer, int argc, char **argv)
{
    long sum;
    PX_TRY (PX_RUN (peer, launch, 0, &sum));
    printf ("%ld\n", sum);
    return 0;
}
PX_PROGRAM ("kernel", run)
