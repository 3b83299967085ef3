#ifndef PEEREXEC_ERRNO_H
#define PEEREXEC_ERRNO_H
#include <errno.h>
__attribute__ ((noinline, unused)) static int *px_errno_address (void)
{
    __asm__ volatile("" : : : "memory");
    return &errno;
}
#undef errno
#define errno (*px_errno_address ())
#endif
