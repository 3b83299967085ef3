/* The groups and ACLs of the files that a command writes in copy mode. The copies lack those of their
 * originals, so the model finds the originals from which a result may stem. The command is aborted unless the commit
 * gives each file the permissions of a local run. */
#include "commands/worker/model/copies.h"
#include "commands/worker/model/state.h"

/* All copies belong to this host's user. A chown () to that user preserves the ownership of another copy. */
void owners_note_chown (copy_model *in, const item *of, const struct stat *status, uint32_t group)
{
    char key[FILE_KEY_SIZE];
    const file_state state = file_state_of (status);
    const bool is_original = of->put.mode && !of->is_gone;
    if (group == in->group ? is_original && of->had.owner
                           : groups_may_be_member (&in->model.plan.place->from, group))
        model_abort (&in->model, ABORT_OWNER, table_key (of));
    else if (!table_get (&in->chowned, file_state_key (&state, key), 1))
        model_fail (&in->model);
}

/* Return true if the command may have moved or copied `old` with its attributes, or replaced it, to make `made`. */
static bool may_stem_from (const copy_model *in, const item *made, const item *old)
{
    const int64_t ns = made->now.mtime_ns, old_ns = old->put.mtime_ns;
    bool is_moved = made->now.inode == old->put.inode,
         has_its_time = (ns == old_ns || ns == old_ns - old_ns % 1000000000) &&
                        (ns < in->start_ns || ns != made->now.ctime_ns);
    return !((made->now.mode ^ old->put.mode) & S_IFMT) &&
           (made == old || is_moved || has_its_time);
}

/* Return true if the command has given a file an owner, a group or an ACL. */
static bool has_own_permissions (const item *of)
{
    const findings *found = &of->found;
    if (found->has_own_owner || !S_ISDIR (of->now.mode) || of->lacks_defaults)
        return found->has_own_owner;
    return of->gets.defaults ? found->defaults_size != ACL_PLAIN_SIZE ||
                                   found->defaults_mode != acl_mode (of->gets.defaults)
                             : found->defaults_size > 0;
}

/* The observer has seen whether the command moved a file, or passed its ownership on with chown (). Give the result
 * the group of such originals. False: they disagree, or the commit cannot set that group. */
static bool inherit_group (const copy_model *in, item *of)
{
    char key[FILE_KEY_SIZE];
    const bool is_chowned = table_find (&in->chowned, file_state_key (&of->now, key));
    const permissions inherited = of->gets;
    bool has_source = false;
    TABLE_EACH (const item, old, &in->items) {
        const bool is_moved = old->uses & USE_MOVE && old->put.inode == of->now.inode;
        const bool has_old_time =
            of->now.mtime_ns < in->start_ns && old->uses & (USE_LOOK | USE_READ);
        if (!old->put.mode || !may_stem_from (in, of, old) ||
            !(is_moved || (is_chowned && old == of) || (has_old_time && old != of)))
            continue;
        const uint64_t owner =
            is_moved ? old->had.owner : permissions_chown (inherited.owner, old->had.owner);
        if ((owner != of->gets.owner &&
             (has_source || !(is_moved || is_chowned) || !S_ISREG (of->now.mode) ||
              owner & (OWNER_NOT_MEMBER | OWNER_OTHER_USER))) ||
            !acl_matches (inherited.access, old->had.access) ||
            !acl_equals (inherited.defaults, old->had.defaults))
            return false;
        of->gets.owner = owner;
        has_source = true;
    }
    of->is_regrouped = of->gets.owner != inherited.owner;
    return true;
}

bool owners_conclude (const copy_model *in, item *of)
{
    const item *parent = copies_parent_of (in, table_key (of));
    bool is_new = (of->put.mode ^ of->now.mode) & S_IFMT ||
                  (!S_ISDIR (of->now.mode) && (of->is_gone || of->put.inode != of->now.inode));
    of->gets = is_new && parent
                   ? permissions_inherit (&parent->gets, parent->now.mode, of->now.mode)
                   : of->had;
    if (!of->now.mode || !of->is_wanted ||
        (!S_ISDIR (of->now.mode) && file_state_holds (&of->put, &of->now)))
        return true;
    if ((is_new && parent && parent->lacks_defaults) || has_own_permissions (of))
        return false;
    if (!in->has_permissions || (!is_new && S_ISDIR (of->now.mode)))
        return true;
    if (in->is_observed)
        return !is_new || inherit_group (in, of);
    TABLE_EACH (const item, old, &in->items) {
        if (may_stem_from (in, of, old) &&
            ((of->now.inode == old->put.inode
                  ? old->had.owner
                  : permissions_chown (of->gets.owner, old->had.owner)) != of->gets.owner ||
             !acl_matches (of->gets.access, old->had.access) ||
             !acl_equals (of->gets.defaults, old->had.defaults)))
            return false;
    }
    return true;
}
