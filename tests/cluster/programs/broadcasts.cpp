/* broadcasts WAY MIB: every way to broadcast a large table. For each task, it prints whether its table was right, its
 * process, and the address and inode of the table there. */
#include <peerexec/peerexec.hpp>

#include <cinttypes>
#include <cstdio>
#include <cstring>
#include <numeric>
#include <string>
#include <vector>

#include <unistd.h>

#include "../../lib/attend.h"

enum { ITEMS = 12 };

struct seen {
    int is_right, pid;
    uint64_t address, inode; /* of the table, and of the file that is mapped there */
};

static seen look_at (const uint32_t *table, size_t n, int item)
{
    seen found = {n > 0, getpid (), reinterpret_cast<uintptr_t> (table), 0};
    for (size_t i = static_cast<size_t> (item); i < n; i += ITEMS)
        found.is_right &= table[i] == i + n;
    char line[512];
    FILE *maps = std::fopen ("/proc/self/maps", "r");
    for (uint64_t begin, end, inode; maps && std::fgets (line, sizeof line, maps);)
        if (std::sscanf (line, "%" SCNx64 "-%" SCNx64 " %*s %*s %*s %" SCNu64, &begin, &end,
                         &inode) == 3 &&
            begin <= found.address && found.address < end)
            found.inode = inode;
    if (maps)
        std::fclose (maps);
    return found;
}

static seen look (int item)
{
    size_t size;
    const void *table = px_shared (&size);
    return look_at (static_cast<const uint32_t *> (table), size / sizeof (uint32_t), item);
}
PX_FUNCTION (look, int, seen)

static seen look_when_released (int item)
{
    attend (item);
    return look (item);
}
PX_FUNCTION (look_when_released, int, seen)

static px_err pass_on (px_task *task, const int *item, seen *result)
{
    size_t size;
    const void *table = px_task_shared (task, &size);
    return PX_MAP_BROADCAST (task, look, item, 1, result, table, size);
}
PX_TYPED_TASK (pass_on, int, seen)

static std::vector<uint32_t> make_table (size_t mib)
{
    std::vector<uint32_t> table ((mib << 20) / sizeof (uint32_t));
    std::iota (table.begin (), table.end (), table.size ());
    return table;
}

struct all_seen {
    seen of[ITEMS];
};

static const int items[ITEMS] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11};

static px_err from_task (px_task *task, const int *mib, all_seen *all)
{
    const std::vector<uint32_t> table = make_table (static_cast<size_t> (*mib));
    return PX_MAP_BROADCAST (task, look, items, ITEMS, all->of, table.data (), table.size () * 4);
}
PX_TYPED_TASK (from_task, int, all_seen)

static px_err look_untyped (px_task *task, const void *input, size_t)
{
    const seen found = look (*static_cast<const int *> (input));
    return px_task_return (task, &found, sizeof found);
}
PX_TASK (look_untyped)

/* The branch has its own copy, so the table is overwritten at once. */
static px_err by_branch (px_task *task, const int *mib, all_seen *all)
{
    px_branch branch;
    px_outcome outcome;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    std::vector<uint32_t> table = make_table (static_cast<size_t> (*mib));
    options.shared = table.data ();
    options.shared_size = table.size () * 4;
    PX_TRY (px_branch_open (task, "broadcasts.branch", &options, &branch));
    table.assign (table.size (), 0);
    for (const int &item : items)
        PX_TRY (px_branch_add (branch, look_untyped, &item, sizeof item));
    PX_TRY (px_branch_join (branch));
    for (int item : items) {
        PX_TRY (px_branch_result (branch, static_cast<uint64_t> (item), &outcome));
        std::memcpy (&all->of[item], outcome.bytes, sizeof (seen));
    }
    return PX_OK;
}
PX_TYPED_TASK (by_branch, int, all_seen)

template <class Start> static void start_and_get (Start start, all_seen *all)
{
    std::vector<decltype (start (0))> futures;
    for (int item : items)
        futures.push_back (start (item));
    for (int item : items)
        all->of[item] = futures[static_cast<size_t> (item)].get ();
}

static px_err compute (px_peer *peer, const std::string &way, int mib, all_seen *all)
{
    if (way == "task")
        return PX_RUN (peer, from_task, mib, all);
    if (way == "branch")
        return PX_RUN (peer, by_branch, mib, all);
    const std::vector<uint32_t> table = make_table (static_cast<size_t> (mib));
    const size_t size = table.size () * 4;
    std::printf ("table %d %" PRIuPTR "\n", getpid (), reinterpret_cast<uintptr_t> (table.data ()));
    if (way == "nested")
        return PX_MAP_BROADCAST (peer, pass_on, items, ITEMS, all->of, table.data (), size);
    if (way == "held")
        return PX_MAP_BROADCAST (peer, look_when_released, items, ITEMS, all->of, table.data (),
                                 size);
    if (way == "twice")
        PX_TRY (PX_MAP_BROADCAST (peer, look, items, ITEMS, all->of, table.data (), size));
    if (way == "main" || way == "twice")
        return PX_MAP_BROADCAST (peer, look, items, ITEMS, all->of, table.data (), size);
    const auto call = [shared = px::broadcast (table)] (int item) {
        return look_at (shared->data (), shared->size (), item);
    };
    if (way == "spawn") {
        start_and_get ([&] (int item) { return px::spawn (call, item); }, all);
    } else if (way == "async") {
        start_and_get ([&] (int item) { return px::async (call, item); }, all);
    } else {
        const auto found = px::map (std::vector<int> (items, items + ITEMS), call);
        std::copy (found.begin (), found.end (), all->of);
    }
    return PX_OK;
}

static int run (px_peer *peer, int, char **argv)
{
    all_seen all;
    PX_TRY (compute (peer, argv[1], std::stoi (argv[2]), &all));
    for (const seen &one : all.of)
        std::printf ("%s %d %" PRIu64 " %" PRIu64 "\n", one.is_right ? "right" : "wrong", one.pid,
                     one.address, one.inode);
    return 0;
}
PX_PROGRAM ("broadcasts", run)
