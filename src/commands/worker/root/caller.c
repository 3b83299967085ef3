/* The facts in /proc about the thread whose request the kernel has sent. That thread is still in its system call.
 *
 * Do not call these for a request of execve (), during which some kernels lock those files. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/worker/patterns.h"
#include "commands/worker/root/state.h"

typedef struct system_call {
    long number; /* -1 = not known */
    uint64_t arguments[3];
} system_call;

bool caller_is (const file_model *model, const char *pattern)
{
    char link[64], path[PATH_MAX];
    pxi_format (link, sizeof link, "/proc/%u/exe", model->caller);
    const ssize_t size = readlink (link, path, sizeof path - 1);
    path[size > 0 ? size : 0] = '\0';
    const char *slash = strrchr (path, '/');
    return slash && fnmatch (pattern, slash + 1, FNM_EXTMATCH) == 0;
}

static system_call read_call (const vroot *in)
{
    char path[64], line[256] = "", *at = line;
    system_call found = {.number = -1};
    pxi_format (path, sizeof path, "/proc/%u/syscall", in->model.caller);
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

/* Return a byte of the caller's memory, or -1. Call it only while in->n_mappable is 0, because munmap () locks that
 * memory while it waits for this file system. */
static int read_byte (const vroot *in, uint64_t address)
{
    unsigned char byte;
    const struct iovec own = {&byte, 1}, theirs = {(void *)(uintptr_t)address, 1};
    return process_vm_readv ((pid_t)in->model.caller, &own, 1, &theirs, 1, 0) == 1 ? byte : -1;
}

/* Return true if the caller is `mkdir -p` without other options. */
static bool makes_parents (const vroot *in)
{
    char path[64], words[4096];
    pxi_format (path, sizeof path, "/proc/%u/cmdline", in->model.caller);
    int fd = open (path, O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : pxi_file_read (fd, words, sizeof words);
    pxi_descriptor_close (fd);
    if (size <= 0 || words[size - 1] || size == sizeof words)
        return false;
    const char *slash = strrchr (words, '/');
    bool has_parents = false;
    for (const char *at = words; (at += strlen (at) + 1) < words + size && strcmp (at, "--");) {
        if (*at == '-' && strcmp (at, "-p") && strcmp (at, "--parents"))
            return false;
        has_parents |= *at == '-';
    }
    return has_parents && !strcmp (slash ? slash + 1 : words, "mkdir");
}

/* The kernel passes neither the flags of an open () to its lookup, nor a descriptor to a stat (). */
bool caller_does (const file_model *model, caller_action action)
{
    const vroot *in = root_of_model (model);
    if (action == CALLER_MAKES_PARENTS)
        return makes_parents (in);
    if (action == CALLER_IS_DENIED_ACL && in->unanswered != model->caller)
        return false;
    const system_call call = read_call (in);
    if (action == CALLER_IS_DENIED_ACL)
        return call.number == SYS_getxattr || call.number == SYS_lgetxattr;
    if (action == CALLER_TRUNCATES)
        return call.number == SYS_openat && (call.arguments[2] & O_TRUNC);
    return (int)call.arguments[0] > STDERR_FILENO;
}

/* Python examines each directory of sys.path by its absolute path, and then lists it. */
bool caller_is_importing (const vroot *in, const node *directory)
{
    if (!directory->origin || directory->has_unseen_change ||
        !patterns_is_python ((pid_t)in->model.caller))
        return false;
    if (in->n_mappable || !(directory->flags & FILE_TAKES_NEW))
        return true;
    const system_call call = read_call (in);
    return call.number != SYS_openat || read_byte (in, call.arguments[1]) == '/';
}
