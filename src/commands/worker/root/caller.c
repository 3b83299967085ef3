/* The facts in /proc about the thread whose request the kernel has sent. That thread is still in its system call.
 *
 * Do not call these for a request of execve (), during which some kernels lock those files. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/worker/root/state.h"

bool caller_is (const vroot *in, const char *pattern)
{
    char link[64], path[PATH_MAX];
    pxi_format (link, sizeof link, "/proc/%u/exe", in->caller);
    const ssize_t size = readlink (link, path, sizeof path - 1);
    path[size > 0 ? size : 0] = '\0';
    const char *slash = strrchr (path, '/');
    return slash && fnmatch (pattern, slash + 1, FNM_EXTMATCH) == 0;
}

system_call caller_read_call (const vroot *in)
{
    char path[64], line[256] = "", *at = line;
    system_call found = {.number = -1};
    pxi_format (path, sizeof path, "/proc/%u/syscall", in->caller);
    const int fd = open (path, O_RDONLY | O_CLOEXEC);
    const ssize_t size = fd < 0 ? -1 : pxi_file_read (fd, line, sizeof line - 1);
    pxi_descriptor_close (fd);
    if (size <= 0 || *line == 'r') /* "running" */
        return found;
    found.number = strtol (at, &at, 0);
    for (size_t i = 0; i < sizeof found.arguments / sizeof *found.arguments; i++)
        found.arguments[i] = strtoull (at, &at, 0);
    return found;
}

int caller_read_byte (const vroot *in, uint64_t address)
{
    unsigned char byte;
    const struct iovec own = {&byte, 1}, theirs = {(void *)(uintptr_t)address, 1};
    return process_vm_readv ((pid_t)in->caller, &own, 1, &theirs, 1, 0) == 1 ? byte : -1;
}
