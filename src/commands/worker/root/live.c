/* Live files (--live) are published while the command runs, by small commits of their own.
 *
 * Such a commit takes the changes of all live files out of the transaction, together with the changes that they depend
 * on: the directories above them, and earlier files of the same names. So it shows the live files as they were at one
 * instant. From then on the command keeps its own view of these paths, and they are not validated.
 * Under a lock that would lose the updates of others, so log.c checks that there are none. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "commands/worker/root/state.h"

/* The paths of the selected changes. */
typedef struct selection {
    table changed; /* of bool: true if a change moves or removes all below it */
    table above;   /* their ancestors */
    bool failed;
} selection;

/* Return true if a directory above `path` was moved or removed. */
static bool is_below_moved (const selection *in, const char *path)
{
    char at[PATH_MAX];
    const bool *moves = NULL;
    for (strcpy (at, path); !(moves && *moves) && strrchr (at, '/') > at;) {
        *strrchr (at, '/') = '\0';
        moves = table_find (&in->changed, at);
    }
    return moves && *moves;
}

static bool is_related (const selection *in, const char *path)
{
    return path && (table_find (&in->changed, path) || table_find (&in->above, path) ||
                    is_below_moved (in, path));
}

static void add_path (selection *to, const change *step, const char *path)
{
    char at[PATH_MAX];
    bool *moves = table_get (&to->changed, path, sizeof *moves);
    to->failed |= !moves;
    if (moves && S_ISDIR (step->node->state.mode))
        *moves |= step->kind == RECORD_RENAME || step->kind == RECORD_REMOVE;
    for (strcpy (at, path); strrchr (at, '/') > at;) {
        *strrchr (at, '/') = '\0';
        to->failed |= !table_get (&to->above, at, 0);
    }
}

static bool is_live (vroot *in, const change *step)
{
    char path[PATH_MAX];
    char *const *patterns = in->plan.live;
    return step->node->is_published || log_matches (patterns, step->path) ||
           (step->old_path && log_matches (patterns, step->old_path)) ||
           (tree_path (in, step->node, NULL, path) && log_matches (patterns, path));
}

/* Set `is_selected` of the nodes whose changes are published. */
static void select_all (vroot *in, selection *made)
{
    PXI_LIST_EACH_OF (node, at, in_root, &in->nodes)
        at->is_selected = false;
    EACH_CHANGE (at, in)
        at->node->is_selected |= !(at->node->flags & FILE_IS_DISPOSABLE) && is_live (in, at);
    for (bool has_more = true; has_more;) {
        has_more = false;
        EACH_CHANGE (at, in) {
            if (at->node->is_selected)
                add_path (made, at, at->path);
            if (at->node->is_selected && at->old_path)
                add_path (made, at, at->old_path);
        }
        EACH_CHANGE (at, in) {
            if (!at->node->is_selected &&
                (is_related (made, at->path) || is_related (made, at->old_path)))
                has_more = at->node->is_selected = true;
        }
    }
    errno = ENOMEM;
    if (made->failed)
        root_fail (in);
}

static void selection_clear (selection *of)
{
    table_clear (&of->changed);
    table_clear (&of->above);
}

/* ---- before a publication --------------------------------------------------------------------- */

static vroot_live state_of (const node *file)
{
    if (!groups_are_sure (file)) /* its chown () may be still to come */
        return VROOT_LIVE_OPEN;
    if (!file->n_open || !S_ISREG (file->state.mode) || !file->state.n_links ||
        (file->cut == NOWHERE && file->dirty >= file->published_size))
        return VROOT_LIVE_READY;
    bool is_checkpoint = file->is_published || (file->fact && (file->fact->saw & SAW_CONTENT));
    return is_checkpoint && file->cut != NOWHERE ? VROOT_LIVE_TRUNCATED : VROOT_LIVE_OPEN;
}

vroot_live vroot_select_live (vroot *of)
{
    selection paths = {0};
    vroot_live found = VROOT_LIVE_NONE;
    select_all (of, &paths);
    of->live.has_changed = of->live.has_closed = of->live.has_new_paths = false;
    TABLE_EACH (bool, at, &paths.changed) {
        const fact *known = table_find (&of->facts, table_key (at));
        of->live.has_new_paths |= known && !known->is_live;
    }
    selection_clear (&paths);
    EACH_CHANGE (at, of) {
        if (at->node->is_selected && state_of (at->node) > found)
            found = state_of (at->node);
    }
    return of->is_aborted ? VROOT_LIVE_NONE : found;
}

bool vroot_has_live_changes (const vroot *of)
{
    return of->plan.live && of->live.has_changed && !of->is_aborted;
}

bool vroot_has_closed_live (const vroot *of)
{
    return of->live.has_closed;
}

/* ---- after it --------------------------------------------------------------------------------- */

/* Below a moved directory the submitter now has other files, so those facts are fetched again. */
static void release_facts (vroot *in, const selection *paths)
{
    TABLE_EACH (fact, at, &in->facts) {
        const char *path = table_key (at);
        const bool *moves = table_find (&paths->changed, path),
                   is_below = is_below_moved (paths, path);
        at->has_live_names |= table_find (&paths->above, path) != NULL;
        if (!moves && !is_below)
            continue;
        at->is_live = at->has_live_names = true;
        refresh_pin (in, at);
        if (is_below || *moves)
            catalog_forget (at);
    }
}

static void rebase (vroot *in, node *of, const table *states)
{
    char path[PATH_MAX];
    const bool has_path = tree_path (in, of, NULL, path);
    of->fact = of->tentative = of->overwritten = NULL;
    of->sums.size = 0;
    of->is_published = S_ISREG (of->state.mode);
    of->published_size = of->state.size;
    if (of->is_published)
        of->flags |= FILE_IS_CACHE;
    if (!has_path || (of->lock_path && strcmp (of->lock_path, path))) {
        free (of->lock_path);
        of->lock_path = NULL;
        of->locks = 0;
    }
    if (!has_path)
        return;
    free (of->origin);
    if (!(of->origin = strdup (path)))
        root_fail (in);
    tree_forget_changes (of);
    const file_state *now = table_find (states, path);
    if (now && of->is_published)
        of->base = *now;
}

static void remove_selected_changes (vroot *in)
{
    change *left = (void *)in->changes.bytes;
    EACH_CHANGE (at, in) {
        if (at->node->is_selected) {
            free (at->path);
            free (at->old_path);
        } else {
            *left++ = *at;
        }
    }
    in->changes.size = (size_t)((char *)left - in->changes.bytes);
}

void vroot_take_published (vroot *of, record_reader changed)
{
    selection paths = {0};
    table states = {0};
    for (record told; record_next (&changed, &told);) {
        file_state *state =
            told.kind == RECORD_FILE ? table_get (&states, told.path, sizeof *state) : NULL;
        if (state)
            *state = told.state;
    }
    select_all (of, &paths);
    release_facts (of, &paths);
    PXI_LIST_EACH_OF (node, at, in_root, &of->nodes) {
        if (at->is_selected || (at->origin && is_below_moved (&paths, at->origin)))
            rebase (of, at, &states);
    }
    selection_clear (&paths);
    table_clear (&states);
    remove_selected_changes (of);
}

/* A directory that another command has reserved may appear later. */
void vroot_take_unpublished (vroot *of, const record *refusal)
{
    const fact *known = refusal ? table_find (&of->facts, refusal->path) : NULL;
    of->live.has_changed = true;
    if (refusal && refusal->flags != ABORT_CHANGED)
        vroot_abort (of, (abort_cause)refusal->flags, refusal->path);
    else if (refusal && !(known && (known->flags & FILE_IS_RESERVED)))
        vroot_take_check (of, refusal);
}
