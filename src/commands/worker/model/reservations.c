/* New directories that other commands may want, too. `mkdir -p results` looks like a mkdir () that takes a lock or
 * claims a piece of work, for which only one command may succeed. So the submitter reserves the name for the first
 * attempt (files/leases/reservations.c), and the others get EEXIST. */
#include <errno.h>

#include "commands/worker/model/state.h"

enum { RESERVATIONS_MAX = 16 /* of a transaction: each costs a round trip */ };

/* `mkdir -p` shows nobody whether it has made a directory. */
bool reservations_can_share (const file_model *in, const dentry *entry)
{
    const fact *missing = entry->fact;
    return in->plan.is_once || (in->plan.ask && missing && missing->n_lookups == 1 &&
                                !(missing->flags & FILE_IS_UNVALIDATED) &&
                                in->feeder->caller_does (in, CALLER_MAKES_PARENTS));
}

/* mkdtemp () asks for a private directory with a name that nobody else wants. */
static bool is_temporary (const file_model *in, const fact *missing, mode_t mode)
{
    return (mode & 0777) == S_IRWXU && (in->plan.place->from.umask & 077) != 077 &&
           !missing->view.is_renewed;
}

/* A reservation has no ACLs, so other commands would give their files the wrong permissions. */
static bool is_reservable (const file_model *in, const node *parent, const fact *missing,
                           const node *like)
{
    if (!in->plan.ask || (in->view.turn & (TURN_IS_ORDERED | TURN_IS_STRICT)) ||
        in->n_reservations >= RESERVATIONS_MAX || parent->permissions.defaults)
        return false;
    return missing ? !(missing->flags & FILE_IS_UNVALIDATED) &&
                         !is_temporary (in, missing, like->state.mode)
                   : parent->is_reserved;
}

/* The name is fetched again, since its fact may be old. A program that has tested it does not expect EEXIST. */
int reservations_make (file_model *in, const node *parent, dentry *entry, const char *path,
                       const node *like)
{
    fact *missing = entry->fact;
    if (!is_reservable (in, parent, missing, like))
        return 0;
    text requests = {0};
    record_add (&requests, &(record){.kind = RECORD_RESERVATION,
                                     .flags = RESERVATION_BEGINS,
                                     .offset = like->permissions.owner,
                                     .state = like->state,
                                     .path = path});
    if (missing) {
        record_add (&requests, &(record){.kind = RECORD_WANT_FILE, .path = path});
        missing->is_used = false;
    }
    refresh_ask (in, &requests);
    if (missing)
        missing->is_used = true;
    if (in->is_aborted || !missing || !missing->state.mode) {
        in->n_reservations++;
        return in->is_aborted ? EIO : RESERVED;
    }
    if (missing->n_lookups > 1 && !missing->view.is_renewed)
        return model_abort (in, ABORT_CHANGED, path);
    reservations_end (in, path);
    missing->view.is_pinned = false;
    refresh_use (in, missing);
    *entry = (dentry){.is_stale = true};
    return EEXIST;
}

void reservations_end (file_model *in, const char *path)
{
    text requests = {0};
    record_add (&requests,
                &(record){.kind = RECORD_RESERVATION, .flags = RESERVATION_ENDS, .path = path});
    refresh_ask (in, &requests);
}

void reservations_conclude (file_model *in)
{
    text requests = {0};
    TABLE_EACH (const fact, at, &in->facts) {
        if ((at->flags & FILE_IS_RESERVED) && at->n_lookups)
            record_add (&requests, &(record){.kind = RECORD_RESERVATION,
                                             .flags = RESERVATION_AWAITS,
                                             .path = table_key (at)});
    }
    in->must_settle |= requests.size != 0;
    if (requests.size || requests.failed)
        refresh_ask (in, &requests);
}
