/* Starts sandboxes. A sandbox needs an empty address space, so it is a new program, which is written here: a list of
 * system calls, and a few instructions that make them. These unmap all else, map the snapshot, and call into it. */
#include "snapshot/worker/state.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include <asm/prctl.h>
#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define USER_SPACE_END UINT64_C (0x7ffffffff000)
#define NAME "px_sandbox"
enum { CODE_SIZE = 128, FIXED_STEPS = 8 };

/* A system call. The last step has the number -1, and calls a function: two arguments, 0, its stack, its address. */
typedef struct step {
    int64_t number;
    uint64_t arguments[6];
} step;

/* A failed step exits with its errno. The steps follow these CODE_SIZE bytes. */
__asm__(
    ".pushsection .rodata\n"
    ".globl pxi_sandbox_loader\n"
    ".hidden pxi_sandbox_loader\n"
    "pxi_sandbox_loader:\n"
    "0:  lea 3f(%rip), %rbx\n"
    "1:  mov (%rbx), %rax\n    mov 8(%rbx), %rdi\n    mov 16(%rbx), %rsi\n    mov 24(%rbx), %rdx\n"
    "    mov 32(%rbx), %r10\n    mov 40(%rbx), %r8\n    mov 48(%rbx), %r9\n    add $56, %rbx\n"
    "    test %rax, %rax\n    js 2f\n"
    "    syscall\n"
    "    cmp $-4095, %rax\n    jb 1b\n"
    "    neg %eax\n    mov %eax, %edi\n    mov $231, %eax\n    syscall\n"
    "2:  mov %r10, %rsp\n    call *%r8\n"
    "    .org 0b + 128\n"
    "3:\n"
    ".popsection\n");
extern const char pxi_sandbox_loader[CODE_SIZE] __attribute__ ((visibility ("hidden")));

typedef struct loader {
    Elf64_Ehdr header;
    Elf64_Phdr segments[2];
    char name[16];
    struct rlimit core_limit; /* zeros: a core dump would leave the snapshot on this host */
    char code[CODE_SIZE];
    step steps[]; /* followed by a pxi_sandbox_start */
} loader;

static void fill_header (loader *file, size_t size)
{
    file->header = (Elf64_Ehdr){
        .e_ident = {ELFMAG0, ELFMAG1, ELFMAG2, ELFMAG3, ELFCLASS64, ELFDATA2LSB, EV_CURRENT},
        .e_type = ET_EXEC,
        .e_machine = EM_X86_64,
        .e_version = EV_CURRENT,
        .e_entry = PXI_SANDBOX_BEGIN + offsetof (loader, code),
        .e_phoff = offsetof (loader, segments),
        .e_ehsize = sizeof file->header,
        .e_phentsize = sizeof (Elf64_Phdr),
        .e_phnum = 2};
    file->segments[0] =
        (Elf64_Phdr){PT_LOAD, PF_R | PF_X, 0, PXI_SANDBOX_BEGIN, 0, size, size, PXI_PAGE};
    file->segments[1] = (Elf64_Phdr){.p_type = PT_GNU_STACK, .p_flags = PF_R | PF_W};
    strcpy (file->name, NAME);
    memcpy (file->code, pxi_sandbox_loader, CODE_SIZE);
}

/* Return the program, and set its size. NULL = out of memory. */
static loader *make_loader (const pxi_copy *copy, size_t *size)
{
    const pxi_layout *layout = copy->layout;
    const pxi_region *regions = (const pxi_region *)(layout + 1);
    const size_t n = layout->n_regions,
                 start_at = sizeof (loader) + (n + FIXED_STEPS) * sizeof (step);
    *size = start_at + sizeof (pxi_sandbox_start) + n * sizeof *regions;
    loader *file = calloc (1, *size);
    if (!file)
        return NULL;
    fill_header (file, *size);
    step *next = file->steps;
    *next++ = (step){SYS_prctl, {PR_SET_PDEATHSIG, SIGKILL}};
    *next++ = (step){SYS_prctl, {PR_SET_NAME, PXI_SANDBOX_BEGIN + offsetof (loader, name)}};
    *next++ =
        (step){SYS_setrlimit, {RLIMIT_CORE, PXI_SANDBOX_BEGIN + offsetof (loader, core_limit)}};
    *next++ = (step){SYS_munmap, {0, PXI_SANDBOX_BEGIN}};
    *next++ = (step){SYS_munmap, {PXI_SANDBOX_STACK, USER_SPACE_END - PXI_SANDBOX_STACK}};
    *next++ = (step){SYS_mmap,
                     {PXI_SANDBOX_STACK, PXI_SANDBOX_STACK_END - PXI_SANDBOX_STACK,
                      PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED | MAP_NORESERVE, UINT64_MAX}};
    for (const pxi_region *at = regions; at < regions + n; at++) {
        if (at->flags & PROT_READ)
            *next++ =
                (step){SYS_mmap,
                       {at->begin, at->end - at->begin, at->flags & (PROT_READ | PROT_EXEC),
                        MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE, PXI_SANDBOX_FD_IMAGE, at->begin}};
    }
    *next++ = (step){SYS_arch_prctl, {ARCH_SET_FS, layout->thread_pointer}};
    *next = (step){
        -1, {layout->plan, PXI_SANDBOX_BEGIN + start_at, 0, PXI_SANDBOX_STACK_END, layout->entry}};
    pxi_sandbox_start *start = (pxi_sandbox_start *)(void *)((char *)file + start_at);
    *start = (pxi_sandbox_start){copy->clock_offset_ns, n};
    memcpy (start->regions, regions, n * sizeof *regions);
    return file;
}

/* Return a descriptor of the program; -1 with errno. */
static int write_loader (const pxi_copy *copy)
{
    size_t size;
    loader *file = make_loader (copy, &size);
    int fd = file ? memfd_create (NAME, MFD_CLOEXEC) : -1;
    if (fd >= 0 && write (fd, file, size) != (ssize_t)size) {
        close (fd);
        fd = -1;
        errno = ENOMEM;
    }
    free (file);
    return fd;
}

/* The descriptors are first copied above all three, so that moving one never replaces another. Return 0 or an errno. */
static int spawn (pid_t *pid, const int fds[3])
{
    char path[32], name[] = NAME, *const arguments[] = {name, NULL};
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;
    int above[3], error = 0;
    posix_spawn_file_actions_init (&files);
    for (int i = 0; i < 3; i++) {
        above[i] = fcntl (fds[i], F_DUPFD_CLOEXEC, PXI_SANDBOX_FD_IMAGE + 1);
        if (!error && above[i] < 0)
            error = errno;
        if (!error && i < 2)
            error = posix_spawn_file_actions_adddup2 (&files, above[i], PXI_SANDBOX_FD_SOCKET + i);
    }
    sigemptyset (&none);
    posix_spawnattr_init (&attributes);
    posix_spawnattr_setsigmask (&attributes, &none);
    posix_spawnattr_setflags (&attributes, POSIX_SPAWN_SETSIGMASK);
    snprintf (path, sizeof path, "/proc/self/fd/%d", above[2]);
    if (!error)
        error = posix_spawn (pid, path, &files, &attributes, arguments, arguments + 1);
    posix_spawn_file_actions_destroy (&files);
    for (int i = 0; i < 3; i++)
        close (above[i]);
    return error;
}

pxi_sandbox *pxi_sandbox_launch (const pxi_copy *copy)
{
    int ends[2] = {-1, -1};
    pxi_sandbox *sandbox = calloc (1, sizeof *sandbox);
    const int program = sandbox ? write_loader (copy) : -1;
    const int error = program < 0 || socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0
                          ? errno
                          : spawn (&sandbox->pid, (const int[]){ends[1], copy->fd, program});
    close (program);
    close (ends[1]);
    if (error || !sandbox) {
        close (ends[0]);
        free (sandbox);
        errno = error;
        return NULL;
    }
    sandbox->socket = ends[0];
    return sandbox;
}

/* A sandbox that has closed its socket is exiting, and the signal no longer changes its status. */
int pxi_sandbox_end (pxi_sandbox *sandbox)
{
    int status = 0;
    kill (sandbox->pid, SIGKILL);
    while (waitpid (sandbox->pid, &status, 0) < 0 && errno == EINTR)
        continue;
    close (sandbox->socket);
    free (sandbox);
    return status;
}

#endif
