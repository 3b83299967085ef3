/* A check is due in the first chunk of each shape of launch, in every 64th chunk after it, and when a parameter has
 * changed. Kernels treat the edges of a range specially, and a reversal maps the middle onto itself, so these three
 * rows count as shapes of their own. A check that fails is not recorded, so the next launch fails, too.
 *
 * A range that leaves much of a buffer uncovered suggests undeclared planes. Their accesses may have no effect at
 * first, as with particles at rest. So each such launch is a cause, and the first four, the 8th, the 16th and so on
 * are checked even beyond the budget.
 *
 * Each cause has a budget in each job, so a step counter does not use up that of a radius. The first shapes with the
 * same declarations are always checked, except in those three rows after another one.
 *
 * A stray access may depend on the data, as through a table of indices. So a check of an earlier job counts only if it
 * had the same data. */
#include "device/history.h"

#include <string.h>

#include "base/digest.h"
#include "base/number.h"
#include "base/prng.h"

enum {
    CHECK_EVERY = 64,
    SHAPES_CHECKED = 16,
    MANY_ROWS = 512,  /* of work groups: checking both edges then costs less than 3 % of a launch */
    BUDGET_PART = 32, /* of the time may go into the checks of one cause, */
};
#define BUDGET_NS UINT64_C (100000000) /* and so much more */

/* Causes besides the parameters. */
enum { NEW_SHAPE = PX_KERNEL_ARGS_MAX, UNCOVERED, PERIOD, CAUSES };

#define ENTRY(table, key) (&(table)[(key) % (sizeof (table) / sizeof *(table))])

static uint64_t hash_of (uint64_t hash, const void *bytes, size_t size)
{
    for (size_t at = 0; at < size; at += sizeof hash) {
        uint64_t word = 0;
        memcpy (&word, (const char *)bytes + at, pxi_min (sizeof word, size - at));
        hash = pxi_mix64 (pxi_mix64 (hash + 1) ^ word);
    }
    return hash;
}

bool pxi_history_is_parameter (const pxi_launch_arg *arg)
{
    return (arg->kind == PXI_LAUNCH_SCALAR || arg->kind == PXI_LAUNCH_WHOLE) && arg->size &&
           arg->size <= PX_SCALAR_SIZE_MAX;
}

void pxi_history_add_parameter (pxi_check *check, uint32_t index, const void *value)
{
    check->parameters[index] = hash_of (index, value, check->launch->args[index].size) | 1;
}

static uint64_t shape_at (const pxi_check *check, uint64_t place)
{
    return hash_of (check->declarations + place,
                    (const char *)check->launch + offsetof (pxi_launch, dims),
                    offsetof (pxi_launch, args) - offsetof (pxi_launch, dims)) /
           CHECK_EVERY;
}

static bool is_known (const pxi_check *check, uint64_t shape)
{
    return atomic_load (ENTRY (check->history->shapes, shape)) / CHECK_EVERY == shape;
}

static void name_shape (pxi_check *check)
{
    const pxi_launch *launch = check->launch;
    const uint64_t local = launch->local[launch->split],
                   last = launch->global[launch->split] - local;
    const uint64_t n_groups = (launch->end - launch->begin) / local;
    check->row = launch->begin + n_groups / 2 * local;
    check->row -= 2 * check->row == last && n_groups > 3 ? local : 0;
    const uint64_t place = !check->row              ? 1
                           : check->row == last     ? 2
                           : 2 * check->row == last ? 3
                                                    : 0;
    check->declarations =
        hash_of (hash_of (check->kernel, launch->args, launch->n_args * sizeof *launch->args),
                 launch->extension.planes, sizeof launch->extension.planes);
    check->shape = shape_at (check, place);
}

static uint64_t budget_key (const pxi_check *check, uint32_t cause)
{
    return pxi_mix64 (check->declarations ^ (cause == PERIOD ? 0 : check->job)) + cause;
}

static struct pxi_budget *budget_of (const pxi_check *check, uint32_t cause)
{
    const uint64_t key = budget_key (check, cause);
    struct pxi_budget *budget = ENTRY (check->history->budgets, key);
    if (atomic_exchange (&budget->key, key) != key) {
        atomic_store (&budget->n_occasions, 0);
        atomic_store (&budget->paid_ns, 0);
    }
    return budget;
}

static void add_cause (pxi_check *check, uint32_t cause)
{
    if (budget_of (check, cause)->paid_ns <= check->began_ns + BUDGET_PART * BUDGET_NS)
        check->causes |= UINT64_C (1) << cause;
}

static bool leaves_uncovered (const pxi_launch *launch)
{
    pxi_launch_layout layout;
    bool leaves = false;
    pxi_launch_lay_out (launch, 0, launch->global[launch->split], &layout);
    for (uint32_t i = 0; i < launch->n_args; i++)
        leaves |= layout.own[i].at <= layout.own[i].size &&
                  3 * layout.window[i].size < 2 * launch->args[i].size;
    return leaves;
}

static void add_uncovered (pxi_check *check)
{
    struct pxi_budget *budget = budget_of (check, UNCOVERED);
    if (atomic_exchange (&budget->last_row, check->launch->end - 1) < check->launch->begin &&
        budget->n_occasions)
        return;
    const uint64_t n = ++budget->n_occasions;
    check->suspects_planes = true;
    add_cause (check, UNCOVERED);
    check->causes |= (uint64_t)(n == 3 || (n & (n - 1)) == 0) << UNCOVERED;
}

bool pxi_history_plan (pxi_check *check, uint64_t now_ns)
{
    name_shape (check);
    _Atomic uint64_t *entry = ENTRY (check->history->shapes, check->shape);
    const uint64_t before = atomic_load (entry);
    const bool is_new = before / CHECK_EVERY != check->shape;
    check->began_ns = now_ns;
    if (is_new)
        add_cause (check, NEW_SHAPE);
    if (leaves_uncovered (check->launch))
        add_uncovered (check);
    if (is_new && !check->causes &&
        (is_known (check, shape_at (check, 0)) ||
         budget_of (check, NEW_SHAPE)->n_occasions++ >= SHAPES_CHECKED))
        return false;
    for (uint32_t i = 0; i < check->launch->n_args && !is_new; i++) {
        if (check->parameters[i] &&
            (check->parameters[i] ^ check->shape) !=
                atomic_load (ENTRY (check->history->parameters, check->shape + i)))
            add_cause (check, i);
    }
    check->is_whole = check->causes != 0;
    if (is_new || before % CHECK_EVERY == 0)
        add_cause (check, PERIOD);
    if (!is_new && !check->causes && before % CHECK_EVERY)
        atomic_store (entry, check->shape * CHECK_EVERY + (before + 1) % CHECK_EVERY);
    return is_new || check->causes;
}

/* The first and the last row of a range often handle a border or a remainder. They are checked, too, if checks are
 * quick, or if a row is a very small part of the launch. */
static bool tries_edge (pxi_check *check, uint64_t now_ns)
{
    const pxi_launch *launch = check->launch;
    const uint64_t local = launch->local[launch->split], global = launch->global[launch->split];
    const bool is_cheap = now_ns - check->began_ns <= BUDGET_NS || global / local >= MANY_ROWS;
    check->is_whole = false;
    while (is_cheap && check->n_edges < 2) {
        const uint64_t row = check->n_edges++ ? global - local : 0;
        if (row != check->row && row >= launch->begin && row < launch->end) {
            check->row = row;
            return true;
        }
    }
    return false;
}

/* A range may be far larger than its data, so that only its first rows or columns work. */
static bool tries_again (pxi_check *check, uint64_t now_ns)
{
    const pxi_launch *launch = check->launch;
    const bool is_narrow = !check->is_wide && launch->dims > 1;
    if (!(check->is_whole || check->n_edges) || !pxi_launch_is_splittable (launch))
        return false;
    check->is_wide = true;
    if (check->is_whole && !check->has_written && (is_narrow || check->row != launch->begin)) {
        check->row = is_narrow ? check->row : launch->begin;
        return true;
    }
    return tries_edge (check, now_ns);
}

static void record (const pxi_check *check, uint64_t now_ns)
{
    pxi_history *history = check->history;
    for (uint32_t cause = 0; cause < CAUSES; cause++) {
        if (cause < PX_KERNEL_ARGS_MAX && check->parameters[cause])
            atomic_store (ENTRY (history->parameters, check->shape + cause),
                          check->parameters[cause] ^ check->shape);
        if (!(check->causes >> cause & 1))
            continue;
        struct pxi_budget *budget = budget_of (check, cause);
        budget->paid_ns =
            pxi_max (budget->paid_ns, check->began_ns) + BUDGET_PART * (now_ns - check->began_ns);
    }
    atomic_store (ENTRY (history->shapes, check->shape), check->shape * CHECK_EVERY + 1);
}

void pxi_history_add_data (pxi_check *check, const void *bytes, size_t size)
{
    check->sum = pxi_mix64 (check->sum + pxi_checksum (bytes, size)) | 1;
}

bool pxi_history_has_passed (const pxi_check *check)
{
    return check->sum && *ENTRY (check->passed->sums, check->sum / 2) == check->sum;
}

bool pxi_history_recalls (pxi_check *check, uint64_t now_ns)
{
    const bool recalls = pxi_history_has_passed (check);
    if (recalls)
        record (check, now_ns);
    return recalls;
}

bool pxi_history_passed (pxi_check *check, uint64_t now_ns)
{
    if (tries_again (check, now_ns))
        return true;
    record (check, now_ns);
    if (check->sum && !check->only_times) {
        *ENTRY (check->passed->sums, check->sum / 2) = check->sum;
        check->passed->has_news = true;
    }
    return false;
}
