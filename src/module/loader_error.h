/* The messages of the dynamic linker, which has no error codes. */
#ifndef PXI_MODULE_LOADER_ERROR_H
#define PXI_MODULE_LOADER_ERROR_H

#include <string.h>

/* Find the library that the dynamic linker says is missing. Return the size of its name; 0 = it says something else. */
static inline int pxi_loader_find_missing (const char *message, const char **name)
{
    const char *end = strstr (message, ": cannot open shared object file: No such file");
    const char *blank = end ? memrchr (message, ' ', (size_t)(end - message)) : NULL;
    *name = blank ? blank + 1 : message;
    return end ? (int)(end - *name) : 0;
}

#endif
