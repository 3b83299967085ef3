/* A preloaded library that makes libfuse see pages of 64 KiB, as on many arm64 hosts. */
#include <dlfcn.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

int getpagesize (void)
{
    Dl_info caller;
    if (dladdr (__builtin_return_address (0), &caller) && strstr (caller.dli_fname, "fuse3"))
        return 64 << 10;
    return (int)getauxval (AT_PAGESZ);
}
