/* Preloaded into a program: the disk turns out to be full when a file is closed whose path has PX_TEST_FULL in it. Some
 * network file systems write only then. */
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_full (int fd)
{
    char link[64], path[4096];
    const char *full = getenv ("PX_TEST_FULL");
    snprintf (link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t size = readlink (link, path, sizeof path - 1);
    path[size > 0 ? size : 0] = '\0';
    return full && strstr (path, full) != NULL;
}

int close (int fd)
{
    int fails = is_full (fd), result = (int)syscall (SYS_close, fd);
    if (fails)
        errno = ENOSPC;
    return fails ? -1 : result;
}

int fclose (FILE *file)
{
    static int (*next) (FILE * file);
    if (!next)
        *(void **)&next = dlsym (RTLD_NEXT, "fclose");
    int fails = is_full (fileno (file)), result = next (file);
    if (fails)
        errno = ENOSPC;
    return fails ? EOF : result;
}
