/* Live files (--live) are published while the command runs, by small commits of their own.
 *
 * Such a commit takes the changes of all live files out of the transaction, together with the changes that they depend
 * on: the directories above them, and earlier files of the same names. So it shows the live files as they were at one
 * instant. From then on the command keeps its own view of these paths, and cannot run again without repeating what
 * it has published. So it fails if it reads such a file that another process has changed.
 *
 * A published file is live under all its hard links, since a change under one name shows under the others.
 *
 * Names that may be locks are not published, because a discarded attempt would never release them. */
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "commands/worker/model/state.h"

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

static bool is_changed (const selection *in, const char *path)
{
    return path && (table_find (&in->changed, path) || is_below_moved (in, path));
}

static bool is_related (const selection *in, const char *path)
{
    return is_changed (in, path) || (path && table_find (&in->above, path));
}

static void selection_clear (selection *of)
{
    table_clear (&of->changed);
    table_clear (&of->above);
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

static void add_paths (selection *to, const change *step)
{
    add_path (to, step, step->path);
    if (step->old_path)
        add_path (to, step, step->old_path);
}

/* A change has the path of only one link of its file, which need not be the one that the command has opened. */
static void find_live_links (file_model *in)
{
    char path[PATH_MAX];
    PXI_LIST_EACH_OF (node, directory, in_model, &in->nodes) {
        TABLE_EACH (dentry, at, &directory->names) {
            node *file = at->node;
            if (file && S_ISREG (file->state.mode) && file->state.n_links > 1 &&
                tree_path (in, directory, table_key (at), path))
                file->has_live_link |= log_matches (in->plan.live, path);
        }
    }
}

static bool is_live (file_model *in, const change *step)
{
    char path[PATH_MAX];
    char *const *patterns = in->plan.live;
    return step->node->is_published || step->node->has_live_link ||
           log_matches (patterns, step->path) ||
           (step->old_path && log_matches (patterns, step->old_path)) ||
           (tree_path (in, step->node, NULL, path) && log_matches (patterns, path));
}

#define LOCK_NAME "?(*[!a-z])@(lock|lck|mutex|pid)?(dir|file)?([!a-z]*)"

static bool is_empty (const node *of)
{
    TABLE_EACH (const dentry, at, &of->names) {
        if (at->is_changed)
            return false;
    }
    return S_ISDIR (of->state.mode) || !of->state.size;
}

/* Return true for a lock that the command may hold, and for the files in it. To replace a file takes no lock. */
static bool is_withheld (const node *of)
{
    for (const node *at = of; at->is_new && at->parent; at = at->parent) {
        if (at->is_exclusive && !at->is_replacement &&
            (is_empty (at) || fnmatch (LOCK_NAME, at->leaf, FNM_EXTMATCH | FNM_CASEFOLD) == 0))
            return true;
    }
    return false;
}

/* Select the new directories that a selected file has passed through. Return true if there are any. */
static bool select_parents (const change *step)
{
    bool has_any = false;
    for (int i = 0; i < 2 && step->node->is_selected && step->node->state.n_links; i++) {
        node *parent = step->parents[i];
        if (parent && parent->is_new && !parent->is_selected)
            has_any = parent->is_selected = true;
    }
    return has_any;
}

/* Select a file that a selected rename has replaced: it may have other names, or a lock. False: there is none. */
static bool select_replaced (const change *step)
{
    node *old = step->replaced;
    if (!step->node->is_selected || !old || old->is_selected || old->is_new)
        return false;
    old->is_selected = true;
    return true;
}

/* Select the withheld changes whose paths a later, selected change reuses or moves, because they cannot be committed
 * after it. Return true if there are any. */
static bool select_overtaken (file_model *in, bool *failed)
{
    const change *all = (const void *)in->changes.bytes;
    selection later = {0};
    bool has_any = false;
    for (size_t i = in->changes.size / sizeof *all; i--;) {
        node *changed = all[i].node;
        if (!changed->is_selected &&
            (is_changed (&later, all[i].path) || is_changed (&later, all[i].old_path)))
            has_any = changed->is_selected = true;
        if (changed->is_selected && (log_is_kept (changed) || S_ISDIR (changed->state.mode)))
            add_paths (&later, &all[i]);
    }
    *failed |= later.failed;
    selection_clear (&later);
    return has_any;
}

/* Set `is_selected` of the nodes whose changes are published. */
static void select_all (file_model *in, selection *made)
{
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes)
        at->is_selected = at->has_live_link = false;
    find_live_links (in);
    EACH_CHANGE (at, in)
        at->node->is_selected |=
            !(at->node->flags & FILE_IS_DISPOSABLE) && is_live (in, at) && !is_withheld (at->node);
    for (bool has_more = true; has_more;) {
        bool has_withheld = false;
        has_more = false;
        EACH_CHANGE (at, in) {
            if (at->node->is_selected)
                add_paths (made, at);
        }
        EACH_CHANGE (at, in) {
            if (!at->node->is_selected &&
                (is_related (made, at->path) || is_related (made, at->old_path))) {
                at->node->is_selected = !is_withheld (at->node);
                has_more |= at->node->is_selected;
                has_withheld |= !at->node->is_selected;
            }
            has_more |= select_parents (at);
            has_more |= select_replaced (at);
        }
        has_more = has_more || (has_withheld && select_overtaken (in, &made->failed));
    }
    errno = ENOMEM;
    if (made->failed)
        model_fail (in);
}

/* ---- before a publication --------------------------------------------------------------------- */

static live_state state_of (const node *file)
{
    if (!groups_are_sure (file)) /* its chown () may be still to come */
        return LIVE_OPEN;
    if (!file->n_open || !S_ISREG (file->state.mode) || !file->state.n_links ||
        (file->cut == NOWHERE && file->dirty >= file->published_size))
        return LIVE_READY;
    bool is_checkpoint = file->is_published || (file->fact && (file->fact->saw & SAW_CONTENT));
    return is_checkpoint && file->cut != NOWHERE ? LIVE_TRUNCATED : LIVE_OPEN;
}

live_state live_select (file_model *in)
{
    selection paths = {0};
    live_state found = LIVE_NONE;
    select_all (in, &paths);
    in->live.has_changed = in->live.has_closed = in->live.has_new_paths = false;
    TABLE_EACH (bool, at, &paths.changed) {
        const fact *known = table_find (&in->facts, table_key (at));
        in->live.has_new_paths |= known && !known->is_live;
    }
    selection_clear (&paths);
    EACH_CHANGE (at, in) {
        if (at->node->is_selected && state_of (at->node) > found)
            found = state_of (at->node);
        /* An empty file may get data without a further change. */
        in->live.has_changed |= at->node->is_exclusive && at->node->n_open && !at->node->state.size;
    }
    return in->is_aborted ? LIVE_NONE : found;
}

/* ---- after it --------------------------------------------------------------------------------- */

/* A publication with new names has validated the listings so far. Later ones must have those names. */
static void release_listing (file_model *in, fact *directory)
{
    directory->has_live_names = true;
    if (!in->live.has_new_paths)
        return;
    directory->view.listed.checked_ns = 0;
    listing_set_forget (&in->shown, table_key (directory));
}

/* Below a moved directory the submitter now has other files, so those facts are fetched again. */
static void release_facts (file_model *in, const selection *paths)
{
    TABLE_EACH (fact, at, &in->facts) {
        const char *path = table_key (at);
        const bool *moves = table_find (&paths->changed, path),
                   is_below = is_below_moved (paths, path);
        if (table_find (&paths->above, path))
            release_listing (in, at);
        if (!moves && !is_below)
            continue;
        at->is_live = at->has_live_names = true;
        refresh_pin (in, at);
        if (is_below || *moves) {
            catalog_forget (at);
            listing_set_forget (&in->shown, path);
        }
    }
}

/* The publication has outdated the facts about all names of its files. */
static void release_links (file_model *in)
{
    char key[FILE_KEY_SIZE];
    TABLE_EACH (fact, at, &in->facts) {
        node *const *file = at->state.mode && !S_ISDIR (at->state.mode)
                                ? table_find (&in->inodes, file_state_key (&at->state, key))
                                : NULL;
        if (!file || !*file || !(*file)->is_selected)
            continue;
        if (at->is_used) {
            at->is_live = true;
            refresh_pin (in, at);
        } else {
            catalog_forget (at);
        }
    }
}

/* Return the state of a file on the submitter; zeros if it is missing, or if the command was aborted. */
static file_state ask_state (file_model *in, const node *file)
{
    text request = {0};
    record_reader reply = {0};
    record told = {0};
    record_add (&request, &(record){RECORD_WANT_FILE, .path = file->origin});
    const bool is_told = model_ask (in, &request, &reply) && record_next (&reply, &told);
    free (request.bytes);
    return is_told ? told.state : (file_state){0};
}

/* The reply to a publication lacks a file that has only changed under another name, or has lost that name. */
static void renew_base (file_model *in, node *file)
{
    const file_state now = ask_state (in, file);
    const bool is_modified = file->dirty != NOWHERE || file->cut != NOWHERE || file->sets;
    if (now.inode == file->base.inode &&
        (is_modified || (now.mtime_ns == file->base.mtime_ns && now.size == file->base.size)))
        file->base = now;
}

/* If the command finds another name of this file, it gets a new node with the submitter's state. */
static void forget_inode (file_model *in, const node *file)
{
    char key[FILE_KEY_SIZE];
    node **shared = table_find (&in->inodes, file_state_key (&file->base, key));
    if (shared && *shared == file)
        *shared = NULL;
}

static void rebase (file_model *in, node *of, const table *states)
{
    char path[PATH_MAX];
    const bool has_path = tree_path (in, of, NULL, path);
    of->fact = of->tentative = of->overwritten = NULL;
    of->sums.size = 0;
    of->is_published = S_ISREG (of->state.mode);
    of->published_size = of->state.size;
    of->is_consulted =
        has_path && of->n_mappable && !of->only_appends; /* its pages may be cached */
    if (of->is_published)
        of->flags |= FILE_IS_CACHE;
    if (!has_path || (of->lock_path && strcmp (of->lock_path, path))) {
        free (of->lock_path);
        of->lock_path = NULL;
        of->locks = 0;
    }
    if (!has_path) {
        forget_inode (in, of);
        return;
    }
    free (of->origin);
    if (!(of->origin = strdup (path)))
        model_fail (in);
    const file_state *now = table_find (states, path);
    if (now && of->is_published)
        of->base = *now;
    else if (of->is_published && of->is_selected && of->origin)
        renew_base (in, of);
    tree_forget_changes (in, of);
}

static void remove_selected_changes (file_model *in)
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

void live_take_published (file_model *in, record_reader changed)
{
    selection paths = {0};
    table states = {0};
    for (record told; record_next (&changed, &told);) {
        file_state *state =
            told.kind == RECORD_FILE ? table_get (&states, told.path, sizeof *state) : NULL;
        if (state)
            *state = told.state;
    }
    select_all (in, &paths);
    release_facts (in, &paths);
    release_links (in);
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes) {
        if (at->is_selected || (at->origin && is_below_moved (&paths, at->origin)))
            rebase (in, at, &states);
    }
    selection_clear (&paths);
    table_clear (&states);
    remove_selected_changes (in);
    model_check (in);
}

/* The size differs if the publication has appended behind other commands. */
void live_note_read (file_model *in, node *file)
{
    if (!file->is_published || file->is_consulted || !file->origin || !file->state.n_links ||
        !file->cut || !in->plan.ask)
        return;
    file->is_consulted = true;
    const file_state now = ask_state (in, file);
    if (!in->is_aborted && (now.inode != file->base.inode || now.mtime_ns != file->base.mtime_ns ||
                            now.size != file->published_size))
        model_abort (in, ABORT_SHARED_LIVE, file->origin);
}

/* A directory that another command has reserved may appear later. */
void live_take_unpublished (file_model *in, const record *refusal)
{
    const fact *known = refusal ? table_find (&in->facts, refusal->path) : NULL;
    in->live.has_changed = true;
    if (refusal && refusal->flags != ABORT_CHANGED)
        model_abort (in, (abort_cause)refusal->flags, refusal->path);
    else if (refusal && !(known && (known->flags & FILE_IS_RESERVED)))
        refresh_take_check (in, refusal);
}
