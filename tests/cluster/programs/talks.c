/* Tasks that print, for talker.c. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <unistd.h>

PX_MODULE ("talks", "1.0")

static px_err item (px_task *task, const void *input, size_t input_size)
{
    (void)input_size;
    printf ("item %d\x1b\n", *(const int *)input);
    usleep (20000); /* it keeps its slot, so that others take some */
    return px_task_return (task, "", 0);
}
PX_TASK (item)

static px_err all (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    (void)input, (void)input_size;
    px_err err = px_branch_open (task, "talks.all", NULL, &branch);
    for (int i = 0; i < 50 && err == PX_OK; i++)
        err = px_branch_add (branch, item, &i, sizeof i);
    return err == PX_OK ? px_branch_join (branch) : err;
}
PX_TASK (all)

/* A program that named px_module_v1 would get a copy of its own, which lies in another file. */
const px_module_def *talks_module (void);
const px_module_def *talks_module (void)
{
    return &px_module_v1;
}
