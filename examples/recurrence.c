/* Shared results: each request asks for all requests of the level below, so 160 are asked for, and 16 are different.
 * Each of these is computed once, on whichever peer. An argument sets another number of requests at the highest level.
 */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { LEVEL = 3, ROOTS = 10, PEERS_MAX = 64 };
enum { WORK_US = 200 }; /* stands for real work: quicker results are not kept on disk */

typedef struct request {
    uint64_t level, place;
} request;

static px_err add_up (void *total, uint64_t index, const px_outcome *outcome)
{
    if (outcome->code == PX_OK)
        *(uint64_t *)total += *(const uint64_t *)outcome->bytes;
    return PX_OK;
}

static px_err value (px_task *task, const void *input, size_t input_size);

/* Add the values of the first n requests of a level to *total. */
static px_err ask (px_task *task, uint64_t level, uint64_t n, uint64_t *total)
{
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = add_up;
    options.react_context = total;
    PX_TRY (px_branch_open (task, "recurrence.below", &options, &branch));
    for (request below = {level, 0}; below.place < n; below.place++)
        PX_TRY (px_branch_add (branch, value, &below, sizeof below));
    return px_branch_join (branch);
}

static px_err value (px_task *task, const void *input, size_t input_size)
{
    const request *own = input;
    uint64_t total = own->place + 1;
    usleep (WORK_US);
    if (own->level)
        PX_TRY (ask (task, own->level - 1, own->level, &total));
    return px_task_return (task, &total, sizeof total);
}
PX_TASK_MEMOIZED (value)

static px_err all (px_task *task, const void *input, size_t input_size)
{
    uint64_t total = 0;
    PX_TRY (ask (task, LEVEL, *(const uint64_t *)input, &total));
    return px_task_return (task, &total, sizeof total);
}
PX_TASK (all)

/* Return how many subtasks have run on any peer, without the first one. */
static uint64_t evaluations (px_job *job)
{
    px_job_share shares[PEERS_MAX];
    uint64_t n = 0;
    size_t n_peers = px_job_shares (job, shares, PEERS_MAX);
    for (size_t i = 0; i < n_peers && i < PEERS_MAX; i++)
        n += shares[i].subtasks;
    return n - 1;
}

static int run (px_peer *peer, int argc, char **argv)
{
    px_job *job;
    px_outcome outcome;
    uint64_t n = argc > 1 ? strtoull (argv[1], NULL, 10) : ROOTS;
    PX_TRY (px_job_submit (peer, "recurrence.all", &n, sizeof n, NULL, &job));
    px_err err = px_job_wait (job, PX_FOREVER, &outcome);
    if (err == PX_OK && (err = outcome.code) == PX_OK)
        printf ("value %llu, evaluations %llu\n",
                (unsigned long long)*(const uint64_t *)outcome.bytes,
                (unsigned long long)evaluations (job));
    px_job_free (&job);
    return err;
}
PX_PROGRAM ("recurrence", run)
