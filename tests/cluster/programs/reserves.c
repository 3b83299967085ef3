/* Subtasks with resources: reserves WAY CPUS GPUS MIB
 *
 * Prints for each subtask its CPUs, GPUs, MiB and first GPU, and how many subtasks its process ran at its start. */
#include <peerexec/peerexec.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { N = 6 };

typedef struct order {
    char way[16];
    px_resources each;
} order;

typedef struct seen {
    px_resources granted;
    int n_running, gpu;
} seen;

typedef struct all_seen {
    seen of[N];
} all_seen;

static seen look (int unused)
{
    static atomic_int n_running;
    PX_SCRATCH (n_running);
    const seen found = {px_granted (), ++n_running, px_granted_gpu (0)};
    poll (NULL, 0, 20);
    n_running--;
    return found;
}
PX_FUNCTION (look, int, seen)

PX_TYPED_TASK_MEMOIZED (known, int, seen)
static px_err known (px_task *task, const int *number, seen *found)
{
    *found = look (*number);
    return *number < 0 ? px_task_fail (task, "negative") : PX_OK;
}

/* Each level needs as much as its parent, which waits for it. */
PX_TYPED_TASK (nest, int, seen)
static px_err nest (px_task *task, const int *depth, seen *found)
{
    const px_resources each = px_granted ();
    const int below = *depth - 1;
    if (*depth)
        return PX_MAP_REQUIRING (task, &each, nest, &below, 1, found);
    *found = look (0);
    return PX_OK;
}

/* With `alternates`, every second subtask is an ordinary one. */
static px_err spawn_all (px_task *task, const order *given, int alternates, all_seen *all)
{
    PX_SUBTASK (look) subtasks[N];
    for (int i = 0; i < N; i++) {
        PX_TRY (px_task_require (task, alternates && i % 2 ? NULL : &given->each));
        PX_TRY (PX_SPAWN (task, look, i, &subtasks[i]));
    }
    for (int i = N; strcmp (given->way, "abandon") != 0 && i--;)
        PX_TRY (PX_SYNC (task, &subtasks[i], &all->of[i]));
    return PX_OK;
}

PX_TYPED_TASK (root, order, all_seen)
static px_err root (px_task *task, const order *given, all_seen *all)
{
    static const int pairs[N] = {1, 1, 2, 2, 3, 3}, negative[N] = {-1, -1, -1, -1, -1, -1};
    memset (all, 0, sizeof *all);
    PX_TRY (px_task_require (task, &given->each));
    if (!strcmp (given->way, "map"))
        return PX_MAP (task, look, pairs, N, all->of);
    if (!strcmp (given->way, "nested"))
        return PX_MAP (task, nest, pairs, N, all->of);
    if (!strcmp (given->way, "memoized"))
        return PX_MAP (task, known, pairs, N, all->of);
    if (!strcmp (given->way, "failing"))
        return PX_MAP (task, known, negative, N, all->of);
    return spawn_all (task, given, !strcmp (given->way, "mixed"), all);
}

static int run (px_peer *peer, int argc, char **argv)
{
    static const int items[N];
    all_seen all = {0};
    if (argc != 5)
        return 2;
    order given = {.each = {(uint32_t)strtoul (argv[2], NULL, 10),
                            (uint32_t)strtoul (argv[3], NULL, 10),
                            strtoull (argv[4], NULL, 10) * PX_MIB}};
    snprintf (given.way, sizeof given.way, "%s", argv[1]);
    if (!strcmp (given.way, "main"))
        PX_TRY (PX_MAP_REQUIRING (peer, &given.each, look, items, N, all.of));
    else
        PX_TRY (PX_RUN (peer, root, given, &all));
    for (const seen *one = all.of; one < all.of + N; one++)
        printf ("%u %u %u %d %d\n", one->granted.cpus, one->granted.gpus,
                (unsigned)(one->granted.memory / PX_MIB), one->gpu, one->n_running);
    return 0;
}
PX_PROGRAM ("reserves", run)
