/* Typed calls with arrays, and typed steps. Each check prints "ok" or "WRONG" and its name.
 *
 *     arrays alone | helped | CASE      helped: other peers are there, and must get some of the calls */
#include <peerexec/peerexec.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { N = 8, PART = 1 << 16 };

static void expect (int good, const char *name)
{
    printf ("%s %s\n", good ? "ok" : "WRONG", name);
}

typedef struct block {
    PX_ARRAY (double) unused;
    PX_ARRAY (double) values;
    PX_ARRAY (const char) name;
    int factor;
} block;

PX_ARRAY_TASK (scale, block, block)
static px_err scale (px_task *task, const block *in, block *out)
{
    usleep (10000);
    PX_TRY (PX_ARRAY_NEW (out->values, in->values.n));
    for (size_t i = 0; i < in->values.n; i++)
        out->values.items[i] = in->factor * in->values.items[i];
    PX_ARRAY_SET (out->name, in->name.items, in->name.n);
    out->factor = (int)getpid ();
    return in->factor < 0 ? px_task_fail (task, "negative") : PX_OK;
}

typedef PX_ARRAY (long) numbers;

PX_ARRAY_TASK (total, numbers, long)
static px_err total (px_task *task, const numbers *of, long *sum)
{
    PX_SUBTASK (total) left;
    long more;
    if (of->n == 1) {
        usleep (1000);
        return *sum = of->items[0], PX_OK;
    }
    const numbers first = PX_ARRAY_OF (of->items, of->n / 2),
                  rest = PX_ARRAY_OF (of->items + first.n, of->n - first.n);
    PX_TRY (PX_SPAWN (task, total, first, &left));
    PX_TRY (total (task, &rest, &more));
    PX_TRY (PX_SYNC (task, &left, sum));
    *sum += more;
    return PX_OK;
}

typedef struct misplaced {
    long n;
    PX_ARRAY (char) text;
} misplaced;

PX_ARRAY_TASK (misplace, int, misplaced)
static px_err misplace (px_task *task, const int *n, misplaced *made)
{
    static char text[] = "text";
    made->n = *n;
    PX_ARRAY_SET (made->text, text, sizeof text);
    return PX_OK;
}

static px_err arrays (px_peer *peer, int is_helped)
{
    static double values[1000] = {[N - 1] = 2};
    static long all[200];
    block in[N], out[N];
    int good = 1, was_remote = 0;
    for (int i = 0; i < N; i++)
        in[i] = (block){
            .values = PX_ARRAY_OF (values, i ? 1000 : 0), .name = PX_STRING ("name"), .factor = i};
    for (int round = 0; round < 200 && !was_remote; round++) {
        PX_TRY (PX_MAP (peer, scale, in, N, out));
        for (int i = 0; i < N; i++) {
            good &= out[i].values.n == in[i].values.n &&
                    (!i || out[i].values.items[N - 1] == 2 * i) &&
                    !strcmp (out[i].name.items, "name") && out[i].name.items != in[i].name.items &&
                    !out[i].unused.n;
            was_remote |= out[i].factor != getpid () || !is_helped;
            PX_ARRAY_FREE (out[i].values);
            PX_ARRAY_FREE (out[i].name);
        }
    }
    expect (good && was_remote, "PX_MAP");
    for (int i = 0; i < 200; i++)
        all[i] = i;
    long sum = 0;
    const numbers whole = PX_ARRAY_OF (all, 200);
    expect (PX_RUN (peer, total, whole, &sum) == PX_OK && sum == 19900, "PX_RUN and PX_SPAWN");
    in[3].factor = -1;
    expect (PX_MAP (peer, scale, in, N, out) == PX_EFAILED && !out[5].values.items,
            "a failure leaves no arrays");
    misplaced wrong;
    expect (PX_RUN (peer, misplace, 1, &wrong) == PX_EFAILED, "an array after another member");
    return PX_OK;
}

/* ---- steps ---- */

typedef struct part {
    long at[PART];
} part;

typedef struct other {
    double at[PART];
} other;

static int n_advanced;

PX_TYPED_TASK (begin, int, part)
static px_err begin (px_task *task, const int *n, part *made)
{
    *made = (part){{*n}};
    return PX_OK;
}

PX_STEP_TASK (advance, part, numbers, part)
static px_err advance (px_task *task, const part *from, const numbers *by, part *made)
{
    __atomic_fetch_add (&n_advanced, 1, __ATOMIC_RELAXED);
    made->at[0] = from->at[0] + by->items[by->n - 1];
    return PX_OK;
}

PX_STEP_TASK (weigh, part, long, long)
static px_err weigh (px_task *task, const part *of, const long *weight, long *n)
{
    *n = of->at[0] * *weight;
    return PX_OK;
}

PX_TYPED_TASK (peek, other, long)
static px_err peek (px_task *task, const other *of, long *n)
{
    return *n = 0, PX_OK;
}

static double half (int n)
{
    return n / 2.0;
}
PX_FUNCTION (half, int, double)

static int64_t twice (int64_t n)
{
    return 2 * n;
}
PX_FUNCTION (twice, int64_t, int64_t)

static void add (void *sum, const void *n, size_t size)
{
    *(long *)sum += *(const long *)n;
}

typedef struct setting {
    uintptr_t peer; /* the root runs in the submitter's process */
    int is_helped;
} setting;

PX_TYPED_TASK (rounds, setting, int)
static px_err rounds (px_task *task, const setting *given, int *none)
{
    static long by[500] = {[0] = 1, [499] = 1}; /* as a large argument, it is broadcast */
    const int firsts[N] = {0, 1, 2, 3, 4, 5, 6, 7};
    const long weight = 2;
    px_data a[N], b[N], kept[N];
    px_stats stats = {.size = sizeof stats};
    long sum = 0, old = 0;
    PX_TRY (PX_MAP_STAY (task, begin, firsts, N, a));
    for (int i = 0; i < 20; i++) {
        const numbers argument = PX_ARRAY_OF (by, i % 2 ? 500 : 1);
        PX_TRY (PX_MAP_STEP (task, advance, a, N, &argument, b));
        PX_TRY (PX_MAP_STEP (task, advance, b, N, &argument, a));
        if (i == 1)
            memcpy (kept, a, sizeof a);
    }
    PX_TRY (px_data_checkpoint (task, a, N));
    PX_TRY (PX_FOLD_STEP (task, weigh, a, N, &weight, add, &sum));
    expect (sum == 2 * (28 + N * 40), "steps with an argument");
    px_peer_stats ((px_peer *)given->peer, &stats);
    expect (stats.data_bytes <= (given->is_helped ? 4 : 2) * N * sizeof (part),
            "overwritten rounds are freed");
    expect (given->is_helped || n_advanced == 40 * N, "and nothing is computed twice");
    PX_TRY (PX_FOLD_STEP (task, weigh, kept, N, &weight, add, &old));
    expect (old == 2 * (28 + N * 4), "a copy of an old name is recomputed");
    return *none = 0, PX_OK;
}

typedef part alias;

PX_TYPED_TASK (first_of, alias, long)
static px_err first_of (px_task *task, const alias *of, long *n)
{
    return *n = of->at[0], PX_OK;
}

/* Read a resident result as another type: a struct, a number, an array, or a typedef of its own type. */
PX_TYPED_TASK (mistake, int, long)
static px_err mistake (px_task *task, const int *which, long *sum)
{
    px_data made[1];
    const block empty = {.factor = 1};
    *sum = 0;
    if (*which == 'n') {
        PX_TRY (PX_MAP_STAY (task, half, which, 1, made));
        return PX_FOLD_DATA (task, twice, made, 1, add, sum);
    }
    if (*which == 'b') {
        PX_TRY (PX_MAP_STAY (task, scale, &empty, 1, made));
        return PX_FOLD_DATA (task, total, made, 1, add, sum);
    }
    PX_TRY (PX_MAP_STAY (task, begin, which, 1, made));
    if (*which == 's')
        return PX_FOLD_DATA (task, peek, made, 1, add, sum);
    return PX_FOLD_DATA (task, first_of, made, 1, add, sum);
}

static int run (px_peer *peer, int argc, char **argv)
{
    const int is_helped = !strcmp (argv[1], "helped");
    long sum;
    int none;
    if (!is_helped && strcmp (argv[1], "alone"))
        return PX_RUN (peer, mistake, argv[1][0], &sum) != PX_OK;
    PX_TRY (arrays (peer, is_helped));
    return PX_RUN (peer, rounds, ((setting){(uintptr_t)peer, is_helped}), &none);
}
PX_PROGRAM ("arrays", run)
