/* Uses each way to start subtasks, for ThreadSanitizer. Subtasks read what their parent has written, and write what it
 * reads afterwards. With the argument "race", two tasks that run at the same time write one variable. */
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peerexec.h>

enum { N = 300, DEPTH = 16, ROUNDS = 3, SHARED_SIZE = 1000 };

static int factor;
PX_GLOBAL (factor);

typedef struct block {
    long numbers[40]; /* larger than what fits a subtask without memory of its own */
} block;

static block scale (block in)
{
    const char *shared = px_shared (NULL);
    sched_yield ();
    in.numbers[0] = in.numbers[0] * factor + (shared ? shared[SHARED_SIZE - 1] : 0);
    return in;
}
PX_FUNCTION (scale, block, block)

static long count (px_range range)
{
    sched_yield ();
    return (long)(range.end - range.begin);
}
PX_FUNCTION (count, px_range, long)

PX_TYPED_TASK (spawns, long, long)
static px_err spawns (px_task *task, const long *n, long *result)
{
    PX_SUBTASK (spawns) first;
    long second = *n - 2, more;
    if (*n < 2)
        return sched_yield (), *result = *n, PX_OK;
    PX_TRY (PX_SPAWN (task, spawns, *n - 1, &first));
    PX_TRY (spawns (task, &second, &more));
    PX_TRY (PX_SYNC (task, &first, result));
    *result += more;
    return PX_OK;
}

PX_VALUE_TASK (forks, long, long)
static long forks (px_scope *scope, long n)
{
    if (n < 2)
        return sched_yield (), n;
    PX_SUBTASK (forks) first = PX_FORK (scope, forks, n - 1);
    const long second = forks (scope, n - 2);
    return PX_JOIN (scope, forks, first) + second;
}

static long same (long n)
{
    sched_yield ();
    return n;
}
PX_FUNCTION_SHARED (same, long, long)

static px_err tree (px_task *task, const void *input, size_t input_size)
{
    long depth = *(const long *)input - 1, total = 1;
    px_branch branch;
    px_outcome outcome;
    PX_TRY (px_branch_open (task, "tree", NULL, &branch));
    for (int i = 0; i < 3 && depth > 0; i++)
        PX_TRY (px_branch_add (branch, tree, &depth, sizeof depth));
    sched_yield ();
    PX_TRY (px_branch_join (branch));
    for (uint64_t i = 0; i < 3 && depth > 0; i++) {
        PX_TRY (px_branch_result (branch, i, &outcome));
        total += *(const long *)outcome.bytes;
    }
    px_branch_close (branch);
    return px_task_return (task, &total, sizeof total);
}
PX_TASK (tree)

static int contended;

static void wait_for_step (const atomic_long *step, long wanted)
{
    while (atomic_load_explicit (step, memory_order_relaxed) < wanted)
        sched_yield ();
}

/* Relaxed atomic operations order nothing, so the two writes are a race although the tasks take turns. */
static long race (long item)
{
    static atomic_long step;
    atomic_fetch_add_explicit (&step, 1, memory_order_relaxed);
    wait_for_step (&step, 2 + item);
    const long result = ++contended;
    atomic_fetch_add_explicit (&step, 1, memory_order_relaxed);
    wait_for_step (&step, 4);
    return result;
}
PX_FUNCTION (race, long, long)

static px_err run_all (px_peer *peer)
{
    static block blocks[N], scaled[N];
    static char shared[SHARED_SIZE];
    long items[N], results[N], counted, spawned, forked, depth = 6, n_nodes;
    for (long i = 0; i < N; i++) {
        blocks[i].numbers[0] = i;
        items[i] = i % 7;
    }
    shared[SHARED_SIZE - 1] = (char)factor;
    PX_TRY (PX_MAP_SHARED (peer, scale, blocks, N, scaled, shared, sizeof shared));
    PX_TRY (PX_MAP (peer, same, items, N, results));
    PX_TRY (PX_SUM (peer, count, 0, N, &counted));
    PX_TRY (PX_RUN (peer, spawns, DEPTH, &spawned));
    PX_TRY (PX_RUN (peer, forks, DEPTH, &forked));
    PX_TRY (
        px_job_run (peer, "sanitized.tree", &depth, sizeof depth, &n_nodes, sizeof n_nodes, NULL));
    printf ("%ld %ld %ld %ld %ld %ld\n", scaled[N - 1].numbers[0] / factor, results[N - 1], counted,
            spawned, forked, n_nodes);
    return PX_OK;
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    long items[] = {0, 1}, results[2];
    if (argc > 1 && strcmp (argv[1], "race") == 0)
        return PX_MAP (px_default_peer (), race, items, 2, results);
    for (factor = 1; factor <= ROUNDS; factor++)
        PX_TRY (run_all (px_default_peer ()));
    return 0;
}
