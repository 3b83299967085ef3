/* Starts sandboxes. A sandbox needs an empty address space, so it is a new program, which is written here: a list of
 * system calls, and a few instructions that make them. These unmap all else, map the base of the snapshot, and
 * call into it. */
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

#include "snapshot/worker/reaper.h"

#define USER_SPACE_END UINT64_C (0x7ffffffff000)
#define NAME "px_sandbox"
enum { CODE_SIZE = 128, FIXED_STEPS = 9 };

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
    uint64_t blocked_signals; /* none */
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

/* Map each run of the base's pages that have the same layer. Return the number of steps; `steps` may be NULL. */
static size_t map_base (const pxi_copy *copy, step *steps)
{
    const pxi_extent *base = copy->base->layout->base;
    uint16_t layers[PXI_SEGMENT_PAGES];
    size_t n = 0;
    for (size_t i = 0; i < PXI_BASE_EXTENTS; i++) {
        for (uint64_t at = base[i].begin, end; at < base[i].end; at = end) {
            const pxi_region *region = pxi_copy_region (copy, at);
            pxi_copy_layers (copy, at, layers);
            const unsigned layer = layers[PXI_PAGE_INDEX (at)];
            end = at + PXI_PAGE;
            if (!region || layer > PXI_LAYERS_MAX)
                continue;
            while (end < base[i].end && end < region->end && PXI_PAGE_INDEX (end) &&
                   layers[PXI_PAGE_INDEX (end)] == layer)
                end += PXI_PAGE;
            if (steps)
                steps[n] = (step){SYS_mmap,
                                  {at, end - at, region->flags & (PROT_READ | PROT_EXEC),
                                   MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE, PXI_SANDBOX_FD_IMAGE,
                                   (uint64_t)pxi_layer_offset (layer, at)}};
            n++;
        }
    }
    return n;
}

/* Return the program, and set its size. NULL = out of memory. */
static loader *make_loader (const pxi_copy *copy, size_t *size)
{
    const pxi_layout *layout = copy->base->layout;
    const pxi_region *regions = (const pxi_region *)(layout + 1);
    const size_t n = layout->n_regions,
                 start_at = sizeof (loader) + (map_base (copy, NULL) + FIXED_STEPS) * sizeof (step);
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
    *next++ = (step){SYS_rt_sigprocmask,
                     {SIG_SETMASK, PXI_SANDBOX_BEGIN + offsetof (loader, blocked_signals), 0,
                      sizeof file->blocked_signals}};
    *next++ = (step){SYS_munmap, {0, PXI_SANDBOX_BEGIN}};
    *next++ = (step){SYS_munmap, {PXI_SANDBOX_STACK, USER_SPACE_END - PXI_SANDBOX_STACK}};
    *next++ = (step){SYS_mmap,
                     {PXI_SANDBOX_STACK, PXI_SANDBOX_STACK_END - PXI_SANDBOX_STACK,
                      PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED | MAP_NORESERVE, UINT64_MAX}};
    next += map_base (copy, next);
    *next++ = (step){SYS_arch_prctl, {ARCH_SET_FS, layout->thread_pointer}};
    *next = (step){
        -1, {layout->plan, PXI_SANDBOX_BEGIN + start_at, 0, PXI_SANDBOX_STACK_END, layout->entry}};
    pxi_sandbox_start *start = (pxi_sandbox_start *)(void *)((char *)file + start_at);
    *start = (pxi_sandbox_start){.clock_offset_ns = copy->base->clock_offset_ns,
                                 .inherited = copy->delta.inherited,
                                 .n_regions = n};
    memcpy (start->base, layout->base, sizeof start->base);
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

#if defined(PXI_LOOP_OBJECT) /* on a worker */
enum { END_SIGNAL = SIGKILL };

static int start_process (pxi_sandbox *sandbox, const int fds[3])
{
    char path[32], name[] = NAME, *const arguments[] = {name, NULL};
    posix_spawn_file_actions_t files;
    int error = 0;
    posix_spawn_file_actions_init (&files);
    for (int i = 0; i < 2 && !error; i++)
        error = posix_spawn_file_actions_adddup2 (&files, fds[i], PXI_SANDBOX_FD_SOCKET + i);
    snprintf (path, sizeof path, "/proc/self/fd/%d", fds[2]);
    if (!error)
        error = posix_spawn (&sandbox->pid, path, &files, NULL, arguments, arguments + 1);
    posix_spawn_file_actions_destroy (&files);
    return error;
}

static int finish_process (const pxi_sandbox *sandbox, int status)
{
    return status;
}
#else /* on the submitter */
enum { END_SIGNAL = PXI_REAPER_SIGNAL };

static int start_process (pxi_sandbox *sandbox, const int fds[3])
{
    sandbox->reaper = pxi_reaper_start (fds, &sandbox->pid);
    return sandbox->reaper ? 0 : errno;
}

static int finish_process (const pxi_sandbox *sandbox, int status)
{
    return pxi_reaper_free (sandbox->reaper);
}
#endif

/* The descriptors are first copied above all three, so that moving one never replaces another. Return 0 or an errno. */
static int spawn (pxi_sandbox *sandbox, const int fds[3])
{
    int above[3], error = 0;
    for (int i = 0; i < 3; i++) {
        above[i] = fcntl (fds[i], F_DUPFD_CLOEXEC, PXI_SANDBOX_FD_IMAGE + 1);
        if (!error && above[i] < 0)
            error = errno;
    }
    if (!error)
        error = start_process (sandbox, above);
    for (int i = 0; i < 3; i++)
        close (above[i]);
    return error;
}

pxi_sandbox *pxi_sandbox_launch (const pxi_visit *visit)
{
    int ends[2] = {-1, -1};
    pxi_sandbox *sandbox = calloc (1, sizeof *sandbox);
    const int program = sandbox ? write_loader (visit->copy) : -1;
    const int pages = program < 0 ? -1 : fcntl (visit->worker->cache.fd, F_DUPFD_CLOEXEC, 0);
    pthread_mutex_unlock (&visit->worker->lock);
    const int error = pages < 0 || socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0
                          ? errno
                          : spawn (sandbox, (const int[]){ends[1], pages, program});
    close (pages);
    close (program);
    close (ends[1]);
    pthread_mutex_lock (&visit->worker->lock);
    if (error || !sandbox) {
        close (ends[0]);
        free (sandbox);
        errno = error;
        return NULL;
    }
    sandbox->socket = ends[0];
    sandbox->site = visit->chunk->site;
    return sandbox;
}

static int free_reaped (pxi_sandbox *sandbox, int status)
{
    status = finish_process (sandbox, status);
    close (sandbox->socket);
    free (sandbox);
    return status;
}

void pxi_sandboxes_kill (pxi_worker *worker, pxi_sandbox **list)
{
    for (pxi_sandbox **at = &worker->killed, *sandbox; (sandbox = *at);) {
        if (waitpid (sandbox->pid, NULL, __WALL | WNOHANG) == 0) {
            at = &sandbox->next;
            continue;
        }
        *at = sandbox->next;
        free_reaped (sandbox, 0);
    }
    for (pxi_sandbox *sandbox; (sandbox = *list); worker->killed = sandbox) {
        *list = sandbox->next;
        sandbox->next = worker->killed;
        kill (sandbox->pid, END_SIGNAL);
    }
}

/* A sandbox that has closed its socket is exiting, and the signal no longer changes its status. */
int pxi_sandbox_end (pxi_sandbox *sandbox)
{
    int status = 0;
    kill (sandbox->pid, END_SIGNAL);
    while (waitpid (sandbox->pid, &status, __WALL) < 0 && errno == EINTR)
        continue;
    return free_reaped (sandbox, status);
}

#endif
