/* errno in tasks that wait: each waits until it has gone on in other threads, which have an errno of their own.
 *
 * Compiled by languages.py, with each compiler and each level of optimisation. */
#ifdef LATE /* <errno.h> comes last, so the program has to name peerexec's */
#include <peerexec/peerexec.h>
#include <peerexec/errno.h>
#else
#include <errno.h>
#include <peerexec/peerexec.h>
#endif
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { TASKS = 16, MOVES = 5, OWN_ERROR = 77 };

PX_MODULE ("waits", "1")

static px_err nothing (px_task *task, const void *input, size_t input_size)
{
    return px_task_sleep (task, 10000);
}
PX_TASK (nothing)

PX_TYPED_TASK (empty, int, int)
static px_err empty (px_task *task, const int *input, int *result)
{
    *result = *input;
    return px_task_sleep (task, 10000);
}

static px_err sleeps (px_task *task)
{
    return px_task_sleep (task, 10000);
}

static px_err joins (px_task *task)
{
    return px_for (task, "waits.joins", 0, 2, 1, nothing, NULL, 0, NULL, NULL);
}

static px_err syncs (px_task *task)
{
    int input = 1, result;
    px_subtask subtask;
    px_err err = px_spawn (task, &empty_task, &input, &subtask);
    return err == PX_OK ? px_sync (task, &subtask, &result) : err;
}

static px_err takes_outcomes (px_task *task)
{
    px_branch branch;
    px_outcome outcome;
    px_err err = px_branch_open (task, "waits.next", NULL, &branch);
    if (err == PX_OK)
        err = px_branch_add (branch, nothing, NULL, 0);
    if (err == PX_OK)
        err = px_branch_next (branch, NULL, &outcome);
    px_branch_close (branch);
    return err;
}

typedef px_err wait_fn (px_task *task);

/* Everything is in one function, so that the compiler may keep the address of errno. */
static px_err looks (px_task *task, const void *input, size_t input_size)
{
    static wait_fn *const waits[] = {sleeps, joins, syncs, takes_outcomes};
    wait_fn *wait = waits[*(const int *)input % 4];
    int moves = 0;
    while (moves < MOVES) {
        long thread = syscall (SYS_gettid);
        errno = OWN_ERROR;
        px_err err = wait (task);
        if (err != PX_OK)
            return err;
        if (errno != OWN_ERROR)
            return px_task_fail (task, "errno was %d before the wait and %d after it", OWN_ERROR,
                                 errno);
        errno = 0;
        if (close (-1) == 0 || errno != EBADF)
            return px_task_fail (task, "errno is %d after a call that failed with %d", errno,
                                 EBADF);
        moves += syscall (SYS_gettid) != thread;
    }
    return PX_OK;
}
PX_TASK (looks)

static px_err all (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "waits.all", NULL, &branch);
    for (int i = 0; i < TASKS && err == PX_OK; i++)
        err = px_branch_add (branch, looks, &i, sizeof i);
    return err == PX_OK ? px_branch_join (branch) : err;
}
PX_TASK (all)

int main (void)
{
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    px_peer *peer;
    px_job *job;
    px_outcome outcome;
    char text[2000] = "";
    options.module = &px_module_v1;
    options.slots = 4;
    if (px_peer_open (&options, &peer, NULL) != PX_OK ||
        px_job_submit (peer, "waits.all", NULL, 0, NULL, &job) != PX_OK ||
        px_job_wait (job, px_deadline_ns (UINT64_C (30000000000)), &outcome) != PX_OK)
        return 2;
    int failed = outcome.code != PX_OK;
    if (failed)
        px_outcome_print (&outcome, text, sizeof text);
    fputs (text, stderr);
    px_job_free (&job);
    px_peer_close (&peer, 0);
    return failed;
}
