/* subtrees WAY: a task below the root starts three leaves in one of four ways, and waits for the witness before it
 * joins them. subtrees list N: each task forks the rest of a list, and computes one element. */
#include <peerexec/peerexec.hpp>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include <unistd.h>

#include "../../lib/attend.h"

enum { LEAVES = 3, MIDDLE = 100, LEAF_US = 30000 };

static long compute (int item)
{
    usleep (LEAF_US);
    std::printf ("leaf %d\n", item);
    attend (item);
    return 1L << item;
}

PX_VALUE_TASK (forked, int, long)
static long forked (px_scope *, int item)
{
    return compute (item);
}

static px_err spawned (px_task *, const int *item, long *result)
{
    *result = compute (*item);
    return PX_OK;
}
PX_TYPED_TASK (spawned, int, long)

static px_err added (px_task *task, const void *input, size_t)
{
    const long value = compute (*static_cast<const int *> (input));
    return px_task_return (task, &value, sizeof value);
}
PX_TASK (added)

PX_VALUE_TASK (by_fork, int, long)
static long by_fork (px_scope *scope, int item)
{
    if (item == LEAVES) {
        attend (MIDDLE);
        return 0;
    }
    PX_SUBTASK (forked) leaf = PX_FORK (scope, forked, item);
    const long rest = by_fork (scope, item + 1);
    return rest + PX_JOIN (scope, forked, leaf);
}

static px_err by_spawn (px_task *task, const int *, long *result)
{
    PX_SUBTASK (spawned) leaves[LEAVES];
    for (int item = 0; item < LEAVES; item++)
        PX_TRY (PX_SPAWN (task, spawned, item, &leaves[item]));
    attend (MIDDLE);
    *result = 0;
    for (int item = LEAVES; item--;) {
        long value;
        PX_TRY (PX_SYNC (task, &leaves[item], &value));
        *result += value;
    }
    return PX_OK;
}
PX_TYPED_TASK (by_spawn, int, long)

static px_err by_branch (px_task *task, const int *, long *result)
{
    px_branch branch;
    PX_TRY (px_branch_open (task, "subtrees.branch", nullptr, &branch));
    for (int item = 0; item < LEAVES; item++)
        PX_TRY (px_branch_add (branch, added, &item, sizeof item));
    attend (MIDDLE);
    PX_TRY (px_branch_join (branch));
    *result = 0;
    for (uint64_t item = 0; item < LEAVES; item++) {
        px_outcome outcome;
        PX_TRY (px_branch_result (branch, item, &outcome));
        *result += *static_cast<const long *> (outcome.bytes);
    }
    return PX_OK;
}
PX_TYPED_TASK (by_branch, int, long)

static long by_future ()
{
    std::vector<px::future<long>> leaves;
    leaves.reserve (LEAVES);
    for (int item = 0; item < LEAVES; item++)
        leaves.push_back (px::spawn (compute, item));
    attend (MIDDLE);
    long sum = 0;
    for (auto &leaf : leaves)
        sum += leaf.get ();
    return sum;
}

static long after_writing ()
{
    const std::ofstream file (std::filesystem::temp_directory_path () / "table");
    return by_future ();
}

PX_VALUE_TASK (list, int, long)
static long list (px_scope *scope, int n)
{
    if (!n)
        return 0;
    PX_SUBTASK (list) rest = PX_FORK (scope, list, n - 1);
    const long own = compute (n - 1);
    return own + PX_JOIN (scope, list, rest);
}

static int run (px_peer *peer, int, char **argv)
{
    const std::string way = argv[1];
    const int first = 0;
    long sum = 0;
    if (way == "list")
        PX_TRY (PX_RUN (peer, list, std::stoi (argv[2]), &sum));
    else if (way == "fork")
        PX_TRY (PX_MAP (peer, by_fork, &first, 1, &sum));
    else if (way == "spawn")
        PX_TRY (PX_MAP (peer, by_spawn, &first, 1, &sum));
    else if (way == "branch")
        PX_TRY (PX_MAP (peer, by_branch, &first, 1, &sum));
    else if (way == "written")
        sum = px::spawn (after_writing).get ();
    else
        sum = px::spawn (by_future).get ();
    std::printf ("sum %ld\n", sum);
    return 0;
}
PX_PROGRAM ("subtrees", run)
