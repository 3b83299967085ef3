/* Programs that waste slots for one cause each: idle KIND [BRANCH NUMBER]. */
#include <peerexec/peerexec.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { N_TASKS = 24, TASK_US = 200000, ROW_BYTES = 1 << 20 };

static px_err nap (px_task *task, const void *input, size_t size)
{
    usleep (TASK_US);
    return PX_OK;
}
PX_TASK (nap)

static px_err naps (px_task *task, const void *input, size_t size)
{
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    memcpy (&options.number, input, sizeof options.number);
    PX_TRY (px_branch_open (task, "naps", &options, &branch));
    for (int i = 0; i < N_TASKS / (options.number ? 1 : 2); i++)
        PX_TRY (px_branch_add (branch, nap, &i, sizeof i));
    return px_branch_join (branch);
}
PX_TASK (naps)

enum { N_CANDIDATES = 4096, SOLUTION = 59, CANDIDATE_US = 50000 };

typedef struct candidates {
    int first, last;
    int prunes; /* 1 = px_best () prunes the candidates after a solution, 0 = their subtasks are cancelled */
} candidates;

/* Return the first solution, or N_CANDIDATES. */
PX_TYPED_TASK (search, candidates, int)
/* NOLINTNEXTLINE(misc-no-recursion): 12 levels */
static px_err search (px_task *task, const candidates *part, int *found)
{
    *found = N_CANDIDATES;
    if (px_task_cancelled (task))
        return PX_ECANCELLED;
    if (part->prunes && part->first > px_best (task, "first", *found))
        return PX_OK;
    if (part->last - part->first == 1) {
        usleep (CANDIDATE_US);
        *found = part->first == SOLUTION ? px_best (task, "first", part->first) : *found;
        return PX_OK;
    }
    const int middle = (part->first + part->last) / 2;
    int later;
    PX_SUBTASK (search) right;
    PX_TRY (PX_SPAWN (task, search, ((candidates){middle, part->last, part->prunes}), &right));
    PX_TRY (search (task, &(candidates){part->first, middle, part->prunes}, found));
    if (*found == SOLUTION && !part->prunes)
        return PX_OK;
    PX_TRY (PX_SYNC (task, &right, &later));
    *found = later < *found ? later : *found;
    return PX_OK;
}

static unsigned char *rows;
static long sums[N_TASKS];

static void add_row (size_t row, void *unused)
{
    for (size_t i = 0; i < ROW_BYTES; i++)
        sums[row] += rows[row * ROW_BYTES + i];
}

/* The rows are random, so that compression does not shorten their transfer. */
static px_err read_pages (void)
{
    uint64_t state = (uint64_t)getpid ();
    if (!(rows = malloc ((size_t)N_TASKS * ROW_BYTES)))
        return PX_ENOMEM;
    for (size_t i = 0; i < (size_t)N_TASKS * ROW_BYTES; i++)
        rows[i] = (unsigned char)((state = state * 6364136223846793005u + 1) >> 56);
    return px_parallel_for (0, N_TASKS, add_row, NULL, PX_WRITES_ROWS (sums, 1));
}

static int run (px_peer *peer, int argc, char **argv)
{
    px_job *job;
    px_outcome outcome;
    if (strcmp (argv[1], "pages") == 0)
        return read_pages ();
    int found;
    const int prunes = strcmp (argv[1], "prune") == 0;
    if (prunes || strcmp (argv[1], "cancel") == 0)
        return PX_RUN (peer, search, ((candidates){0, N_CANDIDATES, prunes}), &found);
    const int32_t number = argc > 2 ? atoi (argv[2]) : PX_NUMBER_DEFAULT;
    PX_TRY (px_job_submit (peer, "idle.naps", &number, sizeof number, NULL, &job));
    PX_TRY (px_job_wait (job, PX_FOREVER, &outcome));
    const px_err code = outcome.code;
    px_job_free (&job);
    return code;
}
PX_PROGRAM ("idle", run)
