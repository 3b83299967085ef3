/* Preloaded into a program: kept results cannot be read before the file PX_TEST_DISK is there. */
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_of_results (int fd)
{
    char link[64], path[4096];
    snprintf (link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t size = readlink (link, path, sizeof path - 1);
    path[size > 0 ? size : 0] = '\0';
    return strstr (path, "/results-") != NULL;
}

/* The test reads what the program prints before it ends. */
__attribute__ ((constructor)) static void print_lines (void)
{
    setvbuf (stdout, NULL, _IOLBF, 0);
}

ssize_t pread64 (int fd, void *to, size_t size, off64_t at)
{
    const char *gate = getenv ("PX_TEST_DISK");
    while (gate && is_of_results (fd) && access (gate, F_OK) != 0)
        poll (NULL, 0, 1);
    return (ssize_t)syscall (SYS_pread64, fd, to, size, at);
}
