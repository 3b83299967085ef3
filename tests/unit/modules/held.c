/* Tasks for an executor process: one that keeps its slot and its subtask until it is cancelled, and some that tell of
 * their shared input and of the process's memory. */
#include <malloc.h>
#include <sched.h>

#include <peerexec/branch.h>
#include <peerexec/module.h>

#if !__GLIBC_PREREQ(2, 33)
#define mallinfo2 mallinfo
#endif

PX_MODULE ("held", "1.0")

static px_err echo (px_task *task, const void *input, size_t input_size)
{
    return px_task_return (task, input, input_size);
}
PX_TASK (echo)

static px_err holds (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "held.holds", NULL, &branch);
    if (err == PX_OK)
        err = px_branch_add (branch, echo, "subtask", 8);
    while (err == PX_OK && !px_task_cancelled (task))
        sched_yield ();
    return err;
}
PX_TASK (holds)

static px_err tell_shared (px_task *task, const void *input, size_t input_size)
{
    size_t size;
    const char *shared = px_task_shared (task, &size);
    return px_task_return (task, shared, size ? 1 : 0);
}
PX_TASK (tell_shared)

static px_err tell_memory (px_task *task, const void *input, size_t input_size)
{
    struct mallinfo2 info = mallinfo2 ();
    uint64_t in_use = (size_t)info.uordblks + (size_t)info.hblkhd;
    return px_task_return (task, &in_use, sizeof in_use);
}
PX_TASK (tell_memory)
