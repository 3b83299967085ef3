/* The groups of the files that a command writes. Its user namespace has one user and one group, and all files seem to
 * be theirs. So a program that preserves the ownership of a file either calls chown () with these ids, as `sed -i` and
 * gzip do, or finds that needless, as `cp -p` does.
 *
 * A chown () is reproduced if the new file evidently stands for the one that its process had just opened, its source:
 * it gets the source's mtime, or the process removes the source. In other cases in which a local run might give a file
 * another ownership, the command aborts. */
#include <errno.h>
#include <string.h>

#include "commands/worker/model/state.h"

enum { SEARCHED_MAX = 1 << 14 /* nodes; beyond that, assume the worst */ };

static bool is_exported (const node *of)
{
    return (of->flags & FILE_READS) && !(of->flags & FILE_IS_UNVALIDATED);
}

static bool would_change (const node *file, uint64_t wanted)
{
    return permissions_chown (file->permissions.owner, wanted) != file->permissions.owner;
}

void groups_see (file_model *in, const node *file)
{
    uint64_t owner = file->permissions.owner;
    if (!is_exported (file) || (owner & OWNER_NOT_MEMBER))
        return;
    in->has_mixed_owners |= in->has_owner && in->owner != owner;
    in->has_owner = true;
    in->owner = owner;
}

/* Return true if some file that the command has seen has an ownership that would change this file's. */
static bool may_differ (const file_model *in, const node *file)
{
    return in->has_mixed_owners || (in->has_owner && would_change (file, in->owner));
}

void groups_open (file_model *in, node *file)
{
    in->opened[in->caller % OPENED_MAX] = (opening){in->caller, file};
}

void groups_create (file_model *in, node *made)
{
    const opening *last = &in->opened[in->caller % OPENED_MAX];
    made->provenance = (provenance){.creator = in->caller};
    if (last->pid == in->caller && S_ISREG (made->state.mode))
        made->provenance.source = last->file;
    groups_see (in, made);
}

/* Return true if one file may be a copy of another with its attributes. */
static bool is_like (const node *file, const node *other)
{
    if (!other || other == file || !is_exported (other) ||
        ((file->state.mode ^ other->state.mode) & S_IFMT))
        return false;
    return file->target && other->target
               ? !strcmp (file->target, other->target)
               : file->sets == SET_MTIME && file->state.mtime_ns == other->state.mtime_ns;
}

typedef enum likeness { LIKE_NONE, LIKE_SAME_OWNER, LIKE_OTHER_OWNER } likeness;

static likeness find_like (const file_model *in, const node *file)
{
    size_t n = 0;
    likeness found = LIKE_NONE;
    const node *source = file->provenance.source;
    if (is_like (file, source))
        /* NOLINTNEXTLINE(*.NullDereference): is_like () is false for NULL */
        return would_change (file, source->permissions.owner) ? LIKE_OTHER_OWNER : LIKE_SAME_OWNER;
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes) {
        if (++n > SEARCHED_MAX ||
            (is_like (file, at) && would_change (file, at->permissions.owner)))
            return LIKE_OTHER_OWNER;
        found = is_like (file, at) ? LIKE_SAME_OWNER : found;
    }
    return found;
}

/* The chown () of gzip is still to come, so the abort waits for the log. */
void groups_set_time (const file_model *in, node *file)
{
    provenance *of = &file->provenance;
    of->is_dated |= of->creator == in->caller && is_like (file, of->source);
    of->is_doubtful |= of->is_dated && of->source->provenance.is_doubtful;
    of->is_doubtful |= may_differ (in, file) && find_like (in, file) == LIKE_OTHER_OWNER;
}

/* `perl -i` and `cp --preserve=ownership` keep no mtime, so their chmod () is the only sign of a copy. */
void groups_set_mode (node *file)
{
    const node *source = file->provenance.source;
    if (source && would_change (file, source->permissions.owner))
        file->provenance.is_doubtful |= source->state.mode == file->state.mode ||
                                        (source->n_open && source->state.size == file->state.size);
}

int groups_chown (file_model *in, node *file, bool sets_group)
{
    provenance *of = &file->provenance;
    const node *source = of->source;
    uint64_t *owner = &file->permissions.owner;
    const bool is_made =
        file->is_new || of->creator; /* a live file may have been published since */
    bool is_creator = is_made && of->creator == in->caller;
    if (!is_creator || !source || !(file->n_open || source->n_open)) {
        bool is_void =
            (!sets_group && in->plan.place->from.host.user) ||
            (!*owner && !may_differ (in, file)) ||
            (is_creator && !S_ISREG (file->state.mode) && find_like (in, file) == LIKE_SAME_OWNER);
        /* As root, SQLite gives an existing journal the owner of its database, which it has already. */
        bool is_plain = !*owner && !may_differ (in, file) && (file->flags & FILE_IS_OWNED) &&
                        file->n_open && !(file->state.mode & (S_ISUID | S_ISGID));
        return (is_made && is_void) || is_plain ? 0 : model_abort_at (in, ABORT_OWNER, file, NULL);
    }
    uint64_t wanted = source->permissions.owner;
    if (wanted & OWNER_OTHER_USER)
        return model_abort_at (in, ABORT_OWNER, file, NULL);
    if (!sets_group)
        return 0;
    of->is_doubtful = source->provenance.is_doubtful;
    of->is_assumed |= *owner || would_change (file, wanted);
    if (!would_change (file, wanted))
        return 0;
    *owner = wanted;
    return tree_change (in, file, RECORD_SET, SET_GROUP);
}

bool groups_may_be_member (const place_process *user, uint32_t group)
{
    bool is_member = group == user->group || user->n_groups > PLACE_GROUPS_MAX;
    for (uint64_t i = 0; !is_member && i < user->n_groups; i++)
        is_member = user->groups[i] == group;
    return is_member;
}

int groups_refuse_chown (file_model *in, const node *file, uint32_t user, uint32_t group)
{
    const place_process *from = &in->plan.place->from;
    bool is_forbidden = (user != UINT32_MAX && user != from->host.user) ||
                        (group != UINT32_MAX && !groups_may_be_member (from, group) &&
                         !(file->permissions.owner & OWNER_NOT_MEMBER));
    return is_forbidden && from->host.user ? EPERM : model_abort_at (in, ABORT_OWNER, file, NULL);
}

bool groups_are_sure (const node *file)
{
    const provenance *of = &file->provenance;
    return !of->is_doubtful &&
           (!of->is_assumed || of->is_dated || of->source->provenance.remover == of->creator);
}
