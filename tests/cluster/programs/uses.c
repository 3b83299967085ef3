/* Tasks that use more than a host may allow. */
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "../../lib/unwatched.h"

/* "N MS": how many of something, and for how long; without MS for ever. */
typedef struct wish {
    unsigned n, ms;
} wish;

static wish read_wish (const void *input, size_t input_size)
{
    char text[32];
    wish read = {0, 3600000};
    snprintf (text, sizeof text, "%.*s", (int)input_size, (const char *)input);
    return sscanf (text, "%u %u", &read.n, &read.ms) > 0 ? read : (wish){0};
}

static px_err end_after (px_task *task, unsigned ms)
{
    px_err err = px_task_sleep (task, UINT64_C (1000000) * ms);
    return err == PX_OK ? px_task_return (task, "", 0) : err;
}

/* In huge pages, if the system allows them: small ones take some hundred times as long. */
static void *fill (unsigned mib)
{
    size_t size = (size_t)mib << 20;
    volatile char *memory = aligned_alloc ((size_t)2 << 20, size);
    madvise ((void *)memory, size, MADV_HUGEPAGE);
    for (size_t i = 0; memory && i < size; i += 4096)
        memory[i] = 1;
    return (void *)memory;
}

/* N MiB in this process. */
static px_err use_memory (px_task *task, const void *input, size_t input_size)
{
    wish wanted = read_wish (input, input_size);
    void *memory = fill (wanted.n);
    px_err err = end_after (task, wanted.ms);
    free (memory);
    return err;
}
PX_TASK (use_memory)

/* Take N MiB once, and share them with four children. */
static px_err share_memory (px_task *task, const void *input, size_t input_size)
{
    void *memory = fill (read_wish (input, input_size).n);
    pid_t children[4];
    for (int i = 0; i < 4; i++) {
        children[i] = fork ();
        if (children[i] == 0) {
            usleep (500000);
            _exit (0);
        }
    }
    for (int i = 0; i < 4; i++)
        waitpid (children[i], NULL, 0);
    free (memory);
    return px_task_return (task, "shared", 6);
}
PX_TASK (share_memory)

/* N programs that do nothing. They end with the job. */
static px_err use_processes (px_task *task, const void *input, size_t input_size)
{
    wish wanted = read_wish (input, input_size);
    for (unsigned n = wanted.n; n; n--) {
        if (fork () == 0) {
            pause ();
            _exit (0);
        }
    }
    return end_after (task, wanted.ms);
}
PX_TASK (use_processes)

static px_err use_time (px_task *task, const void *input, size_t input_size)
{
    uint64_t until_ns = px_now_ns () + UINT64_C (1000000) * read_wish (input, input_size).ms;
    while (px_now_ns () < until_ns)
        continue;
    return px_task_return (task, "", 0);
}
PX_TASK (use_time)

static px_err tell_files (px_task *task, const void *input, size_t input_size)
{
    struct rlimit limit;
    (void)input, (void)input_size;
    if (getrlimit (RLIMIT_NOFILE, &limit) == 0)
        fprintf (stderr, "%lu files\n", (unsigned long)limit.rlim_cur);
    usleep (100000); /* it keeps its slot, so that others take some */
    return px_task_return (task, "", 0);
}
PX_TASK (tell_files)

/* "KIND N MS": eight tasks of a kind, some of which go to other peers. */
static px_err use_all (px_task *task, const void *input, size_t input_size)
{
    static const struct {
        const char *name;
        px_task_fn *function;
    } kinds[] = {{"memory ", use_memory},
                 {"processes ", use_processes},
                 {"time ", use_time},
                 {"files ", tell_files}};
    px_branch branch;
    px_err err = px_branch_open (task, "work.use_all", NULL, &branch);
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        size_t size = strlen (kinds[i].name);
        bool is_wanted = input_size > size && memcmp (input, kinds[i].name, size) == 0;
        for (int k = 0; k < 8 && is_wanted && err == PX_OK; k++)
            err = px_branch_add (branch, kinds[i].function, (const char *)input + size,
                                 input_size - size);
    }
    return err == PX_OK ? px_branch_join (branch) : err;
}
PX_TASK (use_all)

/* Many short subtasks, then some that are much longer. */
static px_err slow_down (px_task *task, const void *input, size_t input_size)
{
    px_err err = PX_OK;
    (void)input, (void)input_size;
    for (int phase = 0; phase < 2 && err == PX_OK; phase++) {
        px_branch branch;
        err = px_branch_open (task, "work.slow_down", NULL, &branch);
        for (int i = 0; i < (phase ? 40 : 50000) && err == PX_OK; i++)
            err = px_branch_add (branch, use_time, phase ? "0 20" : "0 0", phase ? 4 : 3);
        if (err == PX_OK)
            err = px_branch_join (branch);
        px_branch_close (branch);
    }
    return err == PX_OK ? px_task_return (task, "slower", 6) : err;
}
PX_TASK (slow_down)

/* Opens files until it may open no more, and returns how many those are. */
static px_err use_files (px_task *task, const void *input, size_t input_size)
{
    uint64_t highest = 0;
    (void)input, (void)input_size;
    for (int fd; (fd = open ("/dev/null", O_RDONLY | O_CLOEXEC)) >= 0;)
        highest = (uint64_t)fd;
    bool refused = errno == EMFILE;
    for (int fd = (int)highest; fd > STDERR_FILENO + 30; fd--)
        close (fd);
    return refused ? px_task_return (task, &highest, sizeof highest)
                   : px_task_fail (task, "no limit");
}
PX_TASK (use_files)

/* An instruction that no processor knows, and that no compiler writes on purpose. */
static px_err use_newer_code (px_task *task, const void *input, size_t input_size)
{
    (void)task, (void)input, (void)input_size;
    __asm__ volatile(".byte 0x0f, 0x04");
    return PX_OK;
}
PX_TASK (use_newer_code)

static px_err trap (px_task *task, const void *input, size_t input_size)
{
    (void)task, (void)input, (void)input_size;
    __builtin_trap ();
}
PX_TASK (trap)
