/* The order of steps. It is that of the log, so a marker file appears after the data that it announces. But a name that
 * the command created exclusively may be a claim on a piece of work: it is taken before any step that cannot be
 * undone. */
#include "commands/files/commit/state.h"

/* Return true if a late step so far decides what this name is, or where it is. */
static bool follows_late (const slot *name)
{
    const node *above = name->parent;
    while (above && !above->is_late)
        above = above->parent;
    return name->is_late || above;
}

static bool is_early (const step *of, bool is_after_late)
{
    step_kind kind = of->is.kind;
    return (kind == STEP_MKDIR || kind == STEP_PLACE || kind == STEP_LINK) &&
           !of->is.before.inode && !(of->is.flags & STEP_APPENDS) && !follows_late (of->to) &&
           !(of->from && follows_late (of->from)) &&
           (!is_after_late || kind == STEP_MKDIR || (of->is.flags & STEP_IS_EXCLUSIVE));
}

/* A hold lasts until the end, so no step may touch its name, move a directory above it, or set the mode or time of its
 * directory. */
static bool can_hold (const slot *name)
{
    const node *above = name->parent;
    while (above && !above->is_moved && !above->is_late)
        above = above->parent;
    /* NOLINTNEXTLINE(*.NullDereference): every slot has a parent */
    return !above && !name->is_early && !name->is_late && !name->parent->sets;
}

static void choose_phase (step *of, bool *is_after_late)
{
    if (of->is.kind == STEP_PLACE && of->to->taken && !of->is.before.inode) {
        of->is.flags &= ~(uint32_t)STEP_APPENDS;
        of->is.flags |= STEP_IS_EXCLUSIVE | (of->to->taken & SAW_TAKEN_LOCKED ? STEP_LOCKS : 0);
    }
    if (is_early (of, *is_after_late)) {
        of->is.flags |= STEP_IS_EARLY;
        of->to->is_early = true;
        of->file->order = of->order;
        return;
    }
    of->to->is_late = of->file->is_late = *is_after_late = true;
    if (of->from)
        of->from->is_late = true;
}

static int by_phase (const void *a, const void *b)
{
    const step *left = a, *right = b;
    int phase = (int)(right->is.flags & STEP_IS_EARLY) - (int)(left->is.flags & STEP_IS_EARLY);
    return phase ? phase
           : left->order != right->order
               ? (left->order > right->order) - (left->order < right->order)
               : strcmp (left->path, right->path);
}

/* Holds come last in the input. In the output they come first, or right after the step that creates their directory. */
void order_steps (transaction *in)
{
    size_t n = 0;
    bool is_after_late = false;
    EACH_STEP (at, in) {
        step_kind kind = at->is.kind;
        bool is_futile = (kind == STEP_PATCH || kind == STEP_SET) && !at->file->n_names &&
                         !S_ISDIR (at->is.mode);
        if (kind == STEP_NONE || is_futile || (kind == STEP_HOLD && (!n || !can_hold (at->to))))
            continue;
        at->order = kind != STEP_HOLD        ? 2 * (n + 1)
                    : at->to->parent->is_new ? at->to->parent->order + 1
                                             : 0;
        if (kind != STEP_HOLD)
            choose_phase (at, &is_after_late);
        steps_of (in)[n++] = *at;
    }
    in->steps.size = n * sizeof (step);
    if (n)
        qsort (steps_of (in), n, sizeof (step), by_phase);
}
