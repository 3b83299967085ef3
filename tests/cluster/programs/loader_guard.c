/* A preloaded library that ends a program if it allocates memory in a callback of dl_iterate_phdr (). With tcmalloc,
 * that is a rare deadlock: it unwinds the stack under its own lock, and the unwinder calls dl_iterate_phdr (). */
#include <dlfcn.h>
#include <link.h>
#include <stdlib.h>

typedef int callback_fn (struct dl_phdr_info *info, size_t size, void *context);

static _Thread_local int depth __attribute__ ((tls_model ("initial-exec")));

int dl_iterate_phdr (callback_fn *callback, void *context)
{
    int (*iterate) (callback_fn *, void *);
    *(void **)&iterate = dlsym (RTLD_NEXT, "dl_iterate_phdr");
    depth++;
    const int result = iterate (callback, context);
    depth--;
    return result;
}

#define GUARD(name, parameters, ...)                                                               \
    void *__libc_##name parameters;                                                                \
    void *name parameters                                                                          \
    {                                                                                              \
        if (depth)                                                                                 \
            abort ();                                                                              \
        return __libc_##name (__VA_ARGS__);                                                        \
    }

GUARD (malloc, (size_t size), size)
GUARD (calloc, (size_t n, size_t size), n, size)
GUARD (realloc, (void *block, size_t size), block, size)
