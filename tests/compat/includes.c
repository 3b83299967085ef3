/* A kernel in a file, launched only with functions that release 0.5.0 has. With an argument, it declares planes. */
#include <peerexec/peerexec.h>
#include <stdio.h>

PX_KERNEL (k, PX_SOURCE_FILE ("k.cl"), "k", "")

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    int a[128] = {0};
    const px_ndrange range = PX_NDRANGE_1D (64, 8);
    const px_kernel_arg arg = PX_PLANES (argc, PX_ROWS_OUT (a, 128, 1));
    PX_TRY (px_kernel_launch (NULL, "includes.k", PX_RANGE (k), &range, &arg, 1));
    printf ("%d\n", a[63]);
    return 0;
}
