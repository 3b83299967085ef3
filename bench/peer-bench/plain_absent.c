/* A build without OpenCL has no device to measure alone. */
#include <stdio.h>

#include "peer-bench/plain.h"

bool plain_measure (uint32_t device, const plain_sizes_t *sizes, device_figures_t *figures)
{
    (void)device, (void)sizes, (void)figures;
    fputs ("peer-bench devices: cannot measure devices, because this peer-bench was built without "
           "OpenCL; rebuild it with the OpenCL headers installed\n",
           stderr);
    return false;
}
