/* A job that is drawn: tests/worlds/jobs.py says what its root does, and all below follows by mixing bits. The value of
 * a task is made of its input and the results of its subtasks, which it makes in any way that there is.
 *
 *     drawn SALT TEXT TALK [SIZE]...         a program of px_main (), and a module: its task `all` has TEXT as input
 *     drawn --serial SALT TEXT INPUT_MAX RESULT_MAX [SIZE]...       the same by plain calls, without a peer
 *
 * TEXT has a line for each step, with the numbers of its plan. TALK: the root hears one line at a time, in pieces of so
 * many bytes; 0 = it has them all as input. Tasks deliver files of these sizes. The environment has a folder, DRAWN,
 * for what is to happen once. In there may be "data", a file that travels with the program, and "table", one that tasks
 * fetch. */
#include <errno.h>
#include <fcntl.h>
#include <peerexec/peerexec.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

PX_MODULE ("drawn", "1")

/* The ways to make subtasks. Up to FOR_REDUCE their inputs are alike in size, and so are their results. */
enum {
    SPAWN,
    TYPED,
    SUM,
    MAP,
    REDUCE,
    REDUCE_ANY,
    FOR,
    FOR_REDUCE,
    JOIN,
    NEXT,
    REACT,
    SHARED,
    VERSION,
    ONCE,
    SEARCH,
    SAY
};

typedef struct plan {
    uint64_t way, n, depth, us, input, result, shared, most, number, fails, distinct, grain;
} plan_t;

/* An input, behind which further bytes may follow. A shorter one has no subtasks. */
typedef struct node {
    uint64_t seed;
    plan_t plan;
} node_t;

typedef struct bytes {
    size_t size;
    uint8_t *at;
} bytes_t;

enum { FILES_MAX = 4, LINE_SIZE = 17 };

typedef struct files {
    px_file table; /* size 0: there is none */
    uint64_t n, sizes[FILES_MAX];
} files_t;

static uint64_t salt;
PX_GLOBAL (salt);
static files_t files;
PX_GLOBAL (files);
static uint64_t input_max, result_max; /* of a serial run */
static bytes_t inherited;              /* in a serial run, the broadcast data of the caller */
PX_SCRATCH (input_max);
PX_SCRATCH (result_max);
PX_SCRATCH (inherited);

/* ---- numbers --------------------------------------------------------------------------------------- */

static uint64_t mix (uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C (0xbf58476d1ce4e5b9) + 1;
    x = (x ^ x >> 27) * UINT64_C (0x94d049bb133111eb);
    return x ^ x >> 31;
}

static void fill (void *to, size_t size, uint64_t seed)
{
    for (size_t at = 0; at < size; at += sizeof seed) {
        seed = seed * UINT64_C (0xd1342543de82ef95) + 1;
        memcpy ((uint8_t *)to + at, &seed, size - at < sizeof seed ? size - at : sizeof seed);
    }
}

static bytes_t filled (size_t size, uint64_t seed)
{
    bytes_t made = {size, malloc (size + 1)};
    fill (made.at, size, seed);
    return made;
}

static uint64_t digest (const void *from, size_t size)
{
    uint64_t sum = size;
    for (size_t at = 0; at < size; at += sizeof sum) {
        uint64_t word = 0;
        memcpy (&word, (const uint8_t *)from + at,
                size - at < sizeof word ? size - at : sizeof word);
        sum = (sum ^ word) * UINT64_C (0x9e3779b97f4a7c15);
        sum ^= sum >> 32;
    }
    return mix (sum);
}

static uint64_t part_of (px_err err, uint64_t index, const void *result, size_t size)
{
    return mix (mix (index) ^ (err == PX_OK ? digest (result, size) : PX_EFAILED));
}

/* Where sizes may differ, half of them are smaller than the plan says. */
static size_t size_of (const plan_t *plan, uint64_t size, uint64_t seed)
{
    return plan->way < JOIN || plan->way == ONCE || seed & 1 ? size : size >> (seed >> 1) % 24;
}

/* ---- the value of a task ------------------------------------------------------------------------------ */

static px_err sum_of (px_task *task, uint64_t seed, plan_t plan, uint64_t *sum);

static void work (px_task *task, uint64_t us, uint64_t seed)
{
    const uint64_t ns = us * 1000 * (seed % 4 + 1) / 4, until_ns = px_now_ns () + ns;
    const struct timespec while_it = {0, (long)ns};
    if (us >= 1000 && seed & 64)
        px_task_sleep (task, ns);
    else if (us >= 1000)
        nanosleep (&while_it, NULL);
    while (us && px_now_ns () < until_ns)
        continue;
}

/* ---- files ---------------------------------------------------------------------------------------------- */

static const char *in_folder (const char *name, char path[4200])
{
    snprintf (path, 4200, "%s/%s", getenv ("DRAWN"), name);
    return path;
}

/* A number for a file, by its size and its end. */
static uint64_t end_of (int fd)
{
    char end[4096];
    const off_t size = fd < 0 ? 0 : lseek (fd, 0, SEEK_END), most = sizeof end;
    ssize_t n = fd < 0 ? 0 : pread (fd, end, sizeof end, size > most ? size - most : 0);
    if (fd >= 0)
        close (fd);
    return digest (end, n > 0 ? (size_t)n : 0) ^ (uint64_t)size;
}

static uint64_t data_of (const px_task *task)
{
    char path[4200];
    const char *name = task ? px_task_file (task, "data") : in_folder ("data", path);
    return end_of (name ? open (name, O_RDONLY) : -1);
}

static px_err table_of (px_task *task, uint64_t *value)
{
    char path[4200];
    int fd = -1;
    if (task)
        PX_TRY (px_task_fetch (task, &files.table, &fd, NULL));
    *value = end_of (task ? fd : open (in_folder ("table", path), O_RDONLY));
    return PX_OK;
}

/* Half of them have the same bytes, if their sizes are alike. */
static int make_file (uint64_t number, char path[4200])
{
    bytes_t bytes = filled (files.sizes[number], mix (number / 2));
    int fd = mkstemp (strcpy (path, in_folder ("made-XXXXXX", (char[4200]){""})));
    bool written = fd >= 0 && write (fd, bytes.at, bytes.size) == (ssize_t)bytes.size;
    free (bytes.at);
    return written ? fd : -1;
}

/* One level down are few subtasks, made in another way, with small inputs and results. */
static plan_t below (const node_t *node)
{
    plan_t plan = node->plan;
    const uint64_t seed = mix (node->seed + 1);
    if (plan.way != ONCE || seed & 1 << 20)
        plan.way = seed % ONCE; /* so those that follow it are only made by the root */
    plan.depth--;
    plan.n = seed >> 8 & 7;
    plan.input = plan.input > UINT16_MAX ? seed >> 16 & UINT16_MAX : plan.input;
    plan.result = plan.result > UINT16_MAX ? seed >> 32 & UINT16_MAX : plan.result;
    plan.shared = plan.shared > UINT16_MAX ? seed >> 48 : plan.shared;
    return plan;
}

static px_err value_of (px_task *task, const void *input, size_t size, uint64_t shared,
                        uint64_t *value)
{
    node_t self;
    uint64_t sum = 0;
    *value = digest (input, size) ^ shared ^ salt;
    if (size < sizeof self)
        return PX_OK;
    memcpy (&self, input, sizeof self);
    if (task)
        work (task, self.plan.us, *value);
    if (task && self.seed % 64 == 1)
        fprintf (stderr, "%s of %zu bytes\n", px_task_peer_name (task), size);
    if (task && self.seed % 64 == 2 && px_best (task, "drawn", self.seed) > self.seed)
        return px_task_fail (task, "the bound is above the task's own value");
    if (task && self.seed % 16 == 5 && px_best (task, "salt", 2 * salt) < 2 * salt)
        return px_task_fail (task, "the bound is that of another job");
    if (mix (self.seed) % 1000 < self.plan.fails)
        return task ? px_task_fail (task, "drawn to fail") : PX_EFAILED;
    if (self.plan.depth)
        PX_TRY (sum_of (task, self.seed, below (&self), &sum));
    *value = mix (*value ^ sum ^ (self.seed & 1 ? data_of (task) : 0));
    if (files.table.size && self.seed % 8 == 3) {
        PX_TRY (table_of (task, &sum));
        *value ^= sum;
    }
    return PX_OK;
}

static size_t result_size (const void *input, size_t size)
{
    node_t self;
    if (size < sizeof self)
        return size;
    memcpy (&self, input, sizeof self);
    return size_of (&self.plan, self.plan.result, mix (self.seed + 2));
}

/* ---- tasks ---------------------------------------------------------------------------------------------- */

static px_err sized (px_task *task, const void *input, size_t input_size)
{
    size_t size;
    (void)input;
    (void)input_size;
    px_task_shared (task, &size);
    return px_task_return (task, &size, sizeof size);
}
PX_TASK (sized)

/* Hand on so many of the shared bytes. */
static px_err hand_on (px_task *task, const void *shared, uint64_t size)
{
    const uint64_t none = 0;
    uint64_t found = 0;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    px_outcome outcome;
    options.shared = shared;
    options.shared_size = size;
    PX_TRY (px_branch_open (task, "drawn.part", &options, &branch));
    PX_TRY (px_branch_add (branch, sized, &none, sizeof none));
    PX_TRY (px_branch_join (branch));
    PX_TRY (px_branch_result (branch, 0, &outcome));
    memcpy (&found, outcome.bytes, sizeof found);
    px_branch_close (branch);
    return found == size ? PX_OK : px_task_fail (task, "a part of the shared bytes became larger");
}

static px_err item (px_task *task, const void *input, size_t input_size)
{
    uint64_t value;
    void *result;
    size_t shared_size, size = result_size (input, input_size);
    const void *shared = px_task_shared (task, &shared_size);
    PX_TRY (value_of (task, input, input_size, digest (shared, shared_size), &value));
    if (shared_size > 1 && value % 16 == 0)
        PX_TRY (hand_on (task, shared, shared_size / 2));
    PX_TRY (px_task_result (task, size, &result));
    fill (result, size, value);
    return PX_OK;
}
PX_TASK (item)

static px_err known (px_task *task, const void *input, size_t input_size)
{
    return item (task, input, input_size);
}
PX_TASK_SHARED (known)

static px_err version (px_task *task, const void *input, size_t input_size)
{
    return item (task, input, input_size);
}
PX_TASK_SHARED (version, "1")

static px_err once (px_task *task, const void *input, size_t input_size)
{
    char path[4200];
    snprintf (path, sizeof path, "%s/%016llx", getenv ("DRAWN"),
              (unsigned long long)digest (input, input_size));
    int fd = open (path, O_CREAT | O_EXCL | O_WRONLY, 0666);
    if (fd < 0)
        return px_task_fail (task, "%s: %s", path,
                             errno == EEXIST ? "started twice" : strerror (errno));
    close (fd);
    return item (task, input, input_size);
}
PX_TASK (once)

PX_TYPED_TASK (typed, node_t, uint64_t)
static px_err typed (px_task *task, const node_t *input, uint64_t *result)
{
    uint64_t value;
    PX_TRY (value_of (task, input, sizeof *input, digest (NULL, 0), &value));
    fill (result, sizeof *result, value);
    return PX_OK;
}

static uint64_t total (px_range range)
{
    uint64_t sum = 0;
    for (uint64_t i = range.begin; i < range.end; i++)
        sum += mix (i);
    return sum;
}
PX_FUNCTION (total, px_range, uint64_t)

/* The second sum depends on the order, but not on where stretches end. */
typedef struct sums {
    uint64_t plain, ordered, factor;
} sums_t;

static px_err stretch_of (px_task *task, const node_t *shared, px_range range, sums_t *sums)
{
    *sums = (sums_t){.factor = 1};
    for (uint64_t i = range.begin; i < range.end; i++) {
        sums->plain += mix (shared->seed ^ i);
        sums->ordered = 3 * sums->ordered + mix (shared->seed ^ i);
        sums->factor *= 3;
        if (task)
            work (task, shared->plan.us, sums->plain);
        if (mix (shared->seed + i) % 1000 < shared->plan.fails)
            return PX_EFAILED;
    }
    return PX_OK;
}

static px_err stretch (px_task *task, const void *input, size_t input_size)
{
    sums_t sums;
    if (stretch_of (task, px_task_shared (task, NULL), *(const px_range *)input, &sums) != PX_OK)
        return px_task_fail (task, "drawn to fail, with an input of %zu bytes", input_size);
    return px_task_return (task, &sums, sizeof sums);
}
PX_TASK (stretch)

/* Look for the lowest number in a stretch. Its least value is known before the number is. */
typedef struct search {
    uint64_t name, data, first, us;
} search_t;
enum { SEARCH_SIZE = 100 };

PX_TYPED_TASK (search, search_t, uint64_t)
static px_err search (px_task *task, const search_t *input, uint64_t *best)
{
    char name[32];
    snprintf (name, sizeof name, "search %llx", (unsigned long long)input->name);
    if (task)
        work (task, input->us, input->first);
    *best = UINT64_C (1) << 50;
    for (uint64_t i = input->first; i < input->first + SEARCH_SIZE; i++) {
        const uint64_t number = mix (input->data ^ mix (i)) >> 20;
        if (number - number % 100 < (task ? px_best (task, name, *best) : *best) && number < *best)
            *best = number;
    }
    return PX_OK;
}

/* Print a line of one sign, in pieces, as people show how far a task is. */
typedef struct line {
    uint64_t sign, size, piece, us;
} line_t;

PX_TYPED_TASK (say, line_t, uint64_t)
static px_err say (px_task *task, const line_t *input, uint64_t *result)
{
    char *text = memset (malloc (input->piece), "#~^%=+*&"[input->sign % 8], input -> piece);
    if (task)
        work (task, input->us, input->sign);
    for (uint64_t left = input->size; left;) {
        const uint64_t n = left < input->piece ? left : input->piece;
        fwrite (text, 1, n, stderr);
        fflush (stderr);
        left -= n;
    }
    fputs ("\n", stderr);
    free (text);
    *result = mix (input->size);
    return PX_OK;
}

/* ---- the ways to make subtasks ------------------------------------------------------------------------ */

typedef struct fold {
    uint64_t sum, n;
    bool ordered, lost;
} fold_t;

static void add (void *total, const void *result, size_t size)
{
    fold_t *to = total;
    to->sum += part_of (PX_OK, to->ordered ? to->n++ : 0, result, size);
}

static void add_sums (void *total, const void *result, size_t size)
{
    sums_t *to = total, more = {0};
    memcpy (&more, result, size == sizeof more ? size : 0);
    to->plain += more.plain;
    to->ordered = to->ordered * more.factor + more.ordered;
    to->factor *= more.factor;
}

static px_err take (void *context, uint64_t index, const px_outcome *outcome)
{
    fold_t *to = context;
    to->sum += part_of (outcome->code, index, outcome->bytes, outcome->bytes_size);
    for (size_t i = 0; i < outcome->n_failures; i++) {
        if (outcome->code == PX_OK || outcome->failures[i].code != PX_ELOST)
            continue;
        to->lost = true;
        fprintf (stderr, "lost on %s: %s\n", outcome->failures[i].peer,
                 outcome->failures[i].message);
    }
    return PX_OK;
}

static px_err take_sums (void *total, uint64_t index, const px_outcome *outcome)
{
    (void)index;
    add_sums (total, outcome->bytes, outcome->bytes_size);
    return PX_OK;
}

static bytes_t input_of (const plan_t *plan, uint64_t seed, uint64_t i)
{
    const node_t node = {mix (seed ^ mix (plan->distinct ? i % plan->distinct : i)), *plan};
    bytes_t input = filled (size_of (plan, plan->input, mix (node.seed + 3)), node.seed);
    if (input.size >= sizeof node)
        memcpy (input.at, &node, sizeof node);
    return input;
}

static px_err by_spawn (px_task *task, const node_t *nodes, uint64_t n, uint64_t *results)
{
    PX_SUBTASK (typed) *subtasks = calloc (n + 1, sizeof *subtasks);
    px_err err = PX_OK;
    for (uint64_t i = 0; i < n && err == PX_OK; i++)
        err = PX_SPAWN (task, typed, nodes[i], &subtasks[i]);
    for (uint64_t i = n; i-- && (err == PX_OK || err == PX_EFAILED);) {
        px_err synced = PX_SYNC (task, &subtasks[i], &results[i]);
        err = synced == PX_OK ? err : synced;
    }
    free (subtasks);
    return err;
}

static px_err by_array (px_task *task, uint64_t seed, const plan_t *plan, uint64_t *sum)
{
    const size_t size = plan->input, result = size < sizeof (node_t) ? size : plan->result;
    uint8_t *items = malloc (plan->n * size + 1), *results = malloc (plan->n * result + 1);
    fold_t to = {.ordered = plan->way == REDUCE};
    px_err err;
    for (uint64_t i = 0; i < plan->n; i++) {
        bytes_t input = input_of (plan, seed, i);
        memcpy (items + i * size, input.at, size);
        free (input.at);
    }
    if (plan->way == SPAWN)
        err = by_spawn (task, (node_t *)items, plan->n, (uint64_t *)results);
    else if (plan->way == TYPED)
        err = PX_MAP (task, typed, (node_t *)items, plan->n, (uint64_t *)results);
    else if (plan->way == MAP)
        err = px_map (task, "drawn.map", item, items, size, plan->n, results, result);
    else
        err =
            px_map_reduce (task, "drawn.reduce", item, items, size, plan->n, add, &to, to.ordered);
    for (uint64_t i = 0; i < plan->n && plan->way <= MAP && err == PX_OK; i++)
        to.sum += part_of (PX_OK, i, results + i * result, result);
    free (results);
    free (items);
    *sum = to.sum;
    return err;
}

static px_err mixed_c (px_task *task, const px_chunk *chunk)
{
    const uint64_t *from = chunk->args[0];
    uint64_t *to = chunk->args[1];
    (void)task;
    for (uint64_t i = 0; i < chunk->n; i++)
        to[i] = mix (from[i]);
    return PX_OK;
}
static const px_arg mixed_args[] = {PX_IN (uint64_t), PX_OUT (uint64_t)};
PX_RANGE_TASK (mixed, mixed_c, mixed_args, NULL, NULL, 1)

/* Input and output share all of their memory, or all but one number. */
static px_err by_memory (px_task *task, uint64_t seed, uint64_t n, uint64_t *sum)
{
    uint64_t *all = malloc ((n + 1) * sizeof *all), *from = all + (seed & 1),
             *to = all + (seed >> 1 & 1);
    const px_bind binds[] = {PX_BIND_IN (from, n * sizeof *all), PX_BIND_OUT (to, n * sizeof *all)};
    px_err err = PX_OK;
    fill (all, (n + 1) * sizeof *all, seed);
    if (task) {
        err = px_range_branch (task, "drawn.memory", PX_RANGE (mixed), 0, n, binds, 2, NULL);
    } else {
        memmove (to, from, n * sizeof *all);
        for (uint64_t i = 0; i < n; i++)
            to[i] = mix (to[i]);
    }
    *sum = digest (all, (n + 1) * sizeof *all);
    free (all);
    return err;
}

static px_err by_range (px_task *task, uint64_t seed, const plan_t *plan, uint64_t *sum)
{
    const node_t node = {seed, *plan};
    const px_range range = {seed % 99, seed % 99 + plan->n};
    sums_t sums = {.factor = 1};
    px_err err;
    *sum = 0;
    if (plan->way == SUM && seed & 4)
        return by_memory (task, seed, plan->n, sum);
    if (plan->way == SUM && task)
        return PX_SUM (task, total, range.begin, range.end, sum);
    if (plan->way == SUM) {
        *sum = total (range);
        return PX_OK;
    }
    if (!task)
        err = stretch_of (NULL, &node, range, &sums);
    else if (plan->way == FOR)
        err = px_for (task, "drawn.for", range.begin, range.end, plan->grain, stretch, &node,
                      sizeof node, take_sums, &sums);
    else
        err = px_for_reduce (task, "drawn.fold", range.begin, range.end, plan->grain, stretch,
                             &node, sizeof node, add_sums, &sums);
    *sum = plan->way == FOR ? sums.plain : sums.ordered;
    return err;
}

static px_err outcomes_of (px_branch branch, const plan_t *plan, fold_t *to)
{
    px_outcome outcome;
    uint64_t index;
    px_err err;
    while (plan->way == NEXT && (err = px_branch_next (branch, &index, &outcome)) != PX_EEND) {
        PX_TRY (err);
        take (to, index, &outcome);
    }
    err = px_branch_join (branch);
    for (uint64_t i = 0; i < plan->n && plan->way != NEXT && plan->way != REACT; i++) {
        PX_TRY (px_branch_result (branch, i, &outcome));
        take (to, i, &outcome);
    }
    return err == PX_EFAILED ? PX_OK : err;
}

static px_err by_branch (px_task *task, uint64_t seed, const plan_t *plan, uint64_t *sum)
{
    static px_task_fn *const functions[] = {[JOIN] = item,    [NEXT] = item,       [REACT] = item,
                                            [SHARED] = known, [VERSION] = version, [ONCE] = once};
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    bytes_t shared = filled (plan->shared, seed);
    fold_t to = {0};
    px_branch branch;
    options.number = (int32_t)plan->number - 1;
    options.react = plan->way == REACT ? take : NULL;
    options.react_context = &to;
    options.subtasks_max = (uint32_t)plan->most;
    options.shared = shared.at;
    options.shared_size = shared.size;
    options.once = plan->way == ONCE;
    px_err err = px_branch_open (task, "drawn.branch", &options, &branch);
    free (shared.at);
    PX_TRY (err);
    for (uint64_t i = 0; i < plan->n && err == PX_OK; i++) {
        bytes_t input = input_of (plan, seed, i);
        err = px_branch_add (branch, functions[plan->way], input.at, input.size);
        free (input.at);
    }
    err = err == PX_OK ? outcomes_of (branch, plan, &to) : err;
    px_branch_close (branch);
    *sum = to.sum;
    return err == PX_OK && to.lost ? PX_ELOST : err;
}

/* The lowest number of all is found, whoever finds it. In each run of the job it is another one. */
static px_err by_search (px_task *task, uint64_t seed, const plan_t *plan, uint64_t *sum)
{
    search_t *inputs = calloc (plan->n + 1, sizeof *inputs);
    uint64_t *results = calloc (plan->n + 1, sizeof *results);
    px_err err = PX_OK;
    for (uint64_t i = 0; i < plan->n; i++) {
        inputs[i] = (search_t){seed, mix (seed ^ plan->shared), i * SEARCH_SIZE, plan->us};
        if (!task)
            search (NULL, &inputs[i], &results[i]);
    }
    if (task)
        err = PX_MAP (task, search, inputs, plan->n, results);
    *sum = UINT64_MAX;
    for (uint64_t i = 0; i < plan->n && err == PX_OK; i++)
        *sum = results[i] < *sum ? results[i] : *sum;
    free (results);
    free (inputs);
    return err;
}

static px_err by_saying (px_task *task, const plan_t *plan, uint64_t *sum)
{
    line_t *inputs = calloc (plan->n + 1, sizeof *inputs);
    uint64_t *results = calloc (plan->n + 1, sizeof *results);
    px_err err = PX_OK;
    for (uint64_t i = 0; i < plan->n; i++) {
        inputs[i] = (line_t){i, plan->input, plan->grain + 1, plan->us};
        if (!task)
            say (NULL, &inputs[i], &results[i]);
    }
    if (task)
        err = PX_MAP (task, say, inputs, plan->n, results);
    *sum = digest (results, plan->n * sizeof *results);
    free (results);
    free (inputs);
    return err;
}

/* Do the same without a peer. */
static px_err by_calls (uint64_t seed, const plan_t *plan, uint64_t *sum)
{
    px_err err = plan->way >= JOIN && plan->shared > input_max ? PX_ETOOBIG : PX_OK;
    bytes_t shared = filled (plan->way < JOIN ? 0 : plan->shared, seed);
    const bytes_t before = inherited;
    inherited = shared.size ? shared : before;
    const uint64_t shared_digest = digest (inherited.at, plan->way <= TYPED ? 0 : inherited.size);
    for (uint64_t i = 0; i < plan->n && err != PX_ETOOBIG; i++) {
        uint64_t value;
        bytes_t input = input_of (plan, seed, i),
                result = {result_size (input.at, input.size), NULL};
        px_err failed = result.size > result_max ? PX_EFAILED : PX_OK;
        if (failed == PX_OK)
            failed = value_of (NULL, input.at, input.size, shared_digest, &value);
        if (failed == PX_OK)
            result = filled (result.size, value);
        *sum += part_of (failed, plan->way == REDUCE_ANY ? 0 : i, result.at, result.size);
        err = input.size > input_max                ? PX_ETOOBIG
              : failed != PX_OK && plan->way < JOIN ? PX_EFAILED
                                                    : err;
        free (input.at);
        free (result.at);
    }
    inherited = before;
    free (shared.at);
    return err;
}

/* Make subtasks as the plan says. A sum that failed, or was refused for its size, is a result, too. */
static px_err sum_of (px_task *task, uint64_t seed, plan_t plan, uint64_t *sum)
{
    px_err err;
    if (plan.way <= TYPED) {
        plan.input = sizeof (node_t);
        plan.result = sizeof (uint64_t);
    }
    if (plan.way >= MAP && plan.way <= REDUCE_ANY && !plan.input)
        plan.input = 1;     /* an array has no empty items */
    if (plan.way == ONCE) { /* all are different, and have a number */
        plan.input = plan.input < sizeof (node_t) ? sizeof (node_t) : plan.input;
        plan.distinct = 0;
    }
    *sum = 0;
    if (plan.way == SUM || plan.way == FOR || plan.way == FOR_REDUCE)
        err = by_range (task, seed, &plan, sum);
    else if (plan.way == SEARCH)
        err = by_search (task, seed, &plan, sum);
    else if (plan.way == SAY)
        err = by_saying (task, &plan, sum);
    else if (!task)
        err = by_calls (seed, &plan, sum);
    else
        err = plan.way < JOIN ? by_array (task, seed, &plan, sum)
                              : by_branch (task, seed, &plan, sum);
    if (err != PX_EFAILED && err != PX_ETOOBIG)
        return err;
    *sum = err;
    return PX_OK;
}

/* ---- the root ------------------------------------------------------------------------------------------- */

/* Do the steps of a text, of which the first one has this number. The result has a line for each. */
static px_err steps (px_task *task, uint64_t number, const char *text, char **result)
{
    size_t size;
    FILE *to = open_memstream (result, &size);
    char *at;
    px_err err = PX_OK;
    for (; *text && err == PX_OK; number++) {
        uint64_t words[sizeof (plan_t) / sizeof (uint64_t)] = {0}, sum;
        plan_t plan;
        for (size_t i = 0; i < sizeof words / sizeof *words; i++, text = at)
            words[i] = strtoull (text, &at, 10);
        memcpy (&plan, words, sizeof plan);
        err = sum_of (task, mix (number), plan, &sum);
        if (err == PX_ELOST)
            fprintf (to, "%-16s\n", "lost");
        else
            fprintf (to, "%016llx\n", (unsigned long long)sum);
        err = err == PX_ELOST ? PX_OK : err;
    }
    fclose (to);
    return err;
}

static px_err made (px_task *task, const void *input, size_t input_size)
{
    char path[4200];
    px_file file;
    int fd = make_file (*(const uint64_t *)input, path);
    if (fd < 0 || input_size != sizeof (uint64_t))
        return px_task_fail (task, "%s: %s", path, strerror (errno));
    close (fd);
    px_err err = px_task_deliver (task, path, &file);
    unlink (path);
    return err == PX_OK ? px_task_return (task, &file, sizeof file) : err;
}
PX_TASK (made)

/* Return the files that tasks deliver, and the text behind them. */
static px_err end (px_task *task, const char *text)
{
    const uint64_t numbers[FILES_MAX] = {0, 1, 2, 3};
    px_file *result;
    PX_TRY (px_task_result (task, files.n * sizeof *result + strlen (text), (void **)&result));
    memcpy (result + files.n, text, strlen (text));
    return files.n ? px_map (task, "drawn.files", made, numbers, sizeof *numbers, files.n, result,
                             sizeof *result)
                   : PX_OK;
}

static px_err all (px_task *task, const void *input, size_t input_size)
{
    char *text = strndup (input, input_size), *result = NULL;
    px_err err = steps (task, 1, text, &result);
    if (err == PX_OK)
        err = end (task, result);
    free (result);
    free (text);
    return err;
}
PX_TASK (all)

/* In each piece, the result takes the place of the line. All behind it goes back. */
static px_err talk (px_task *task, const void *input, size_t input_size)
{
    const void *heard;
    size_t size;
    px_err err = PX_OK;
    (void)input;
    for (uint64_t n = 1 + input_size;
         err == PX_OK && (err = px_task_hear (task, &heard, &size)) == PX_OK; n++) {
        char *piece = memcpy (malloc (size), heard, size), *result = NULL;
        err = steps (task, n, piece, &result);
        if (err == PX_OK)
            err = px_task_tell (task, memcpy (piece, result, LINE_SIZE), size);
        free (result);
        free (piece);
    }
    return err == PX_EEND ? end (task, "") : err;
}
PX_TASK (talk)

/* ---- the program ---------------------------------------------------------------------------------------- */

/* Tell a line before the answer to the one before it has come. */
static px_err converse (px_job *job, char *text, size_t size)
{
    char *line = strtok (text, "\n"), *piece = calloc (1, size);
    const char *heard;
    size_t heard_size;
    px_err err = PX_OK;
    for (uint64_t n = 0; (n || line) && err == PX_OK;) {
        memset (piece, 'x', size);
        if (line)
            err = px_job_tell (job, strcpy (piece, line), size, PX_FOREVER);
        n += line != NULL;
        if (line && !(line = strtok (NULL, "\n")) && err == PX_OK)
            err = px_job_tell_end (job);
        if (err != PX_OK || (line && n < 2))
            continue;
        err = px_job_hear (job, PX_FOREVER, (const void **)&heard, &heard_size);
        if (err == PX_OK && heard_size == size && heard[size - 1] == 'x')
            printf ("%.*s", LINE_SIZE, heard);
        n--;
    }
    free (piece);
    return err;
}

static px_err print_result (px_job *job, const px_outcome *outcome)
{
    char path[4200], why[PX_WHY_SIZE] = "";
    const size_t files_size = files.n * sizeof (px_file);
    printf ("%.*s", (int)(outcome->bytes_size - files_size),
            (const char *)outcome->bytes + files_size);
    for (uint64_t i = 0; i < files.n; i++) {
        px_job_take_file (job, (const px_file *)outcome->bytes + i, in_folder ("none/here", path),
                          NULL); /* there is no such folder, so the file stays */
        px_err err = px_job_take_file (job, (const px_file *)outcome->bytes + i,
                                       in_folder ("taken", path), why);
        if (err != PX_OK)
            fprintf (stderr, "file %d is not there: %s\n", (int)i, why);
        PX_TRY (err);
        printf ("%016llx\n", (unsigned long long)end_of (open (path, O_RDONLY)));
    }
    return PX_OK;
}

static void read_sizes (char **argv)
{
    for (files.n = 0; argv[files.n]; files.n++)
        files.sizes[files.n] = strtoull (argv[files.n], NULL, 10);
}

static int run (px_peer *peer, int argc, char **argv)
{
    if (argc < 4 || argc > 4 + FILES_MAX)
        return 2;
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_job *job = NULL;
    px_outcome outcome = {0};
    char text[4096] = "", path[4200];
    const size_t talk_size = strtoull (argv[3], NULL, 10);
    salt = strtoull (argv[1], NULL, 10);
    read_sizes (argv + 4);
    px_err err = access (in_folder ("table", path), F_OK) == 0
                     ? px_peer_offer (peer, path, &files.table, NULL)
                     : PX_OK;
    options.talks = talk_size > 0;
    if (err == PX_OK)
        err = px_job_submit (peer, talk_size ? "drawn.talk" : "drawn.all", argv[2],
                             talk_size ? 0 : strlen (argv[2]), &options, &job);
    if (err == PX_OK && talk_size)
        err = converse (job, argv[2], talk_size);
    if (job && px_job_wait (job, PX_FOREVER, &outcome) == PX_OK && outcome.code == PX_OK)
        err = err == PX_OK ? print_result (job, &outcome) : err;
    else if (px_outcome_print (&outcome, text, sizeof text))
        fprintf (stderr, "%s\n", text);
    px_job_free (&job);
    return err != PX_OK || outcome.code != PX_OK;
}

int main (int argc, char **argv)
{
    char *result = NULL, path[4200];
    struct stat table;
    if (argc < 6 || strcmp (argv[1], "--serial") != 0)
        return px_main (argc, argv, &px_module_v1, run);
    salt = strtoull (argv[2], NULL, 10);
    input_max = strtoull (argv[4], NULL, 10);
    result_max = strtoull (argv[5], NULL, 10);
    read_sizes (argv + 6);
    files.table.size = stat (in_folder ("table", path), &table) == 0 ? (uint64_t)table.st_size : 0;
    px_err err = steps (NULL, 1, argv[3], &result);
    printf ("%s", result);
    for (uint64_t i = 0; i < files.n; i++) {
        printf ("%016llx\n", (unsigned long long)end_of (make_file (i, path)));
        unlink (path);
    }
    free (result);
    return err != PX_OK;
}
