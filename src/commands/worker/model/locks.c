/* File locks. The submitter takes those on its own files (files/leases/locks.c), and takes them again for the commit.
 * Among the processes of one command, the feeder decides. Neither of them ever waits: a request is tried again. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "commands/worker/model/state.h"

#define MS UINT64_C (1000000)
/* Others cannot see what a command wrote under a lock before its commit. So the lock is released this much later, by
 * which time a command that ends with the lock has ended. */
#define LINGER_NS (500 * MS)
/* The kernel finds deadlocks only between processes. After this time, a possible one is left to a local run. */
#define DEADLOCK_NS (30000 * MS)

typedef struct holder {
    node *file;
    uint64_t owner;
    int handle; /* the feeder's */
    bool is_whole, is_remote, is_exclusive;
    bool is_of_creator; /* the command had just created the file */
    lock_request last;  /* its latest lock, unless it has released one since */
} holder;

static holder *find (const file_model *in, const node *file, uint64_t owner)
{
    holder *all = (void *)in->locks.holders.bytes;
    for (size_t i = 0; i < in->locks.holders.size / sizeof *all; i++) {
        if (!file || (all[i].file == file && (all[i].owner == owner || owner == LOCKS_ANY_OWNER)))
            return &all[i];
    }
    return NULL;
}

/* ---- the submitter ---------------------------------------------------------------------------- */

const char *locks_path (const file_model *in, const node *file)
{
    if ((file->flags & FILE_IS_UNVALIDATED) && !file->is_published)
        return NULL;
    if (file->is_new)
        return file->is_lock_file && file->overwritten ? table_key (file->overwritten) : NULL;
    return file->state.n_links && file->base.inode ? file->origin : NULL;
}

/* A new file with data is the command's own output, which libraries such as HDF5 lock. */
bool locks_may_guard (const file_model *in, const node *file)
{
    const holder *all = (const void *)in->locks.holders.bytes;
    for (size_t i = 0; i < in->locks.holders.size / sizeof *all; i++) {
        const node *locked = all[i].file;
        if (all[i].is_exclusive && (locked == file || (locks_path (in, locked) &&
                                                       !(locked->is_new && locked->state.size))))
            return true;
    }
    return false;
}

static void add_request (const file_state *file, const char *path, uint32_t flags,
                         const lock_request *asked, text *to)
{
    record_add (to, &(record){.kind = RECORD_LOCK,
                              .flags = flags,
                              .state = *file,
                              .path = path,
                              .bytes = asked,
                              .size = sizeof *asked});
}

static void release_later (file_model *in, const holder *own, const lock_request *asked)
{
    if (!own->is_remote || !own->file->lock_path)
        return;
    if (!in->locks.released.size)
        in->locks.release_ns = in->feeder->now_ns () + (in->view.n_writes ? LINGER_NS : 0);
    add_request (&own->file->base, own->file->lock_path, LOCK_RELEASES, asked, &in->locks.released);
}

/* Return true if a request only turns the owner's last lock into a shared one. */
static bool is_downgrade (const holder *own, const lock_request *asked)
{
    return own && own->is_remote && own->last.type == F_WRLCK && asked->type == F_RDLCK &&
           !asked->is_test && asked->start == own->last.start && asked->length == own->last.length;
}

/* The same question refreshes the view, so the command sees what the lock's last holder wrote. */
static lock_outcome ask (file_model *in, node *file, const char *path, lock_request *asked)
{
    if (!file->lock_path && !(file->lock_path = strdup (path))) {
        model_fail (in);
        return LOCK_IS_IMPOSSIBLE;
    }
    text requests = in->locks.released;
    in->locks.released = (text){0};
    in->locks.outcome = LOCK_IS_IMPOSSIBLE;
    in->must_settle = true;
    add_request (&file->base, path, 0, asked, &requests);
    in->view.locking = file;
    refresh_run (in, FILE_WRITES, &requests);
    refresh_tend (in);
    in->view.locking = NULL;
    lock_outcome outcome = in->locks.outcome;
    if (outcome >= LOCK_IS_STALE)
        model_abort (in, outcome == LOCK_IS_STALE ? ABORT_CHANGED : ABORT_LOCK, path);
    if (asked->is_test && outcome == LOCK_IS_BUSY)
        *asked = in->locks.reply;
    return outcome;
}

void locks_learn (file_model *in, const record *told)
{
    in->locks.outcome = (lock_outcome)pxi_min (told->offset, LOCK_IS_IMPOSSIBLE);
    memcpy (&in->locks.reply, told->bytes, sizeof in->locks.reply);
}

/* A command that would wait for the lock may simply run again. */
void locks_probe (file_model *in, const char *path, const file_state *file, lock_request wanted,
                  bool waits)
{
    text requests = {0};
    record_reader reply;
    wanted.is_test = !wanted.is_whole; /* flock () has no test */
    add_request (file, path, 0, &wanted, &requests);
    add_request (file, path, LOCK_RELEASES,
                 &(lock_request){.type = F_UNLCK, .is_whole = wanted.is_whole}, &requests);
    const bool is_answered = model_ask (in, &requests, &reply);
    free (requests.bytes);
    for (record told; is_answered && record_next (&reply, &told);) {
        if (told.kind == RECORD_LOCK && told.offset != LOCK_IS_GRANTED &&
            told.offset != LOCK_IS_IMPOSSIBLE)
            model_abort (in, told.offset == LOCK_IS_BUSY && !waits ? ABORT_LOCK : ABORT_CHANGED,
                         path);
    }
}

/* ---- this host -------------------------------------------------------------------------------- */

/* NULL: the command was aborted. */
static holder *find_or_add (file_model *in, node *file, const lock_request *asked)
{
    holder *own = find (in, file, asked->owner);
    if (own)
        return own;
    const holder made = {.file = file,
                         .owner = asked->owner,
                         .handle = -1,
                         .is_whole = asked->is_whole,
                         .is_of_creator = file->is_new,
                         .last = {.type = F_UNLCK}};
    text_add (&in->locks.holders, (const char *)&made, sizeof made);
    if (!(own = find (in, file, asked->owner)))
        model_fail (in);
    return own;
}

void locks_release (file_model *in, const node *file, uint64_t owner)
{
    for (holder *found; (found = find (in, file, owner));) {
        lock_request all = {.owner = found->owner, .type = F_UNLCK, .is_whole = found->is_whole};
        release_later (in, found, &all);
        /* A child that is just being forked may share the handle. */
        if (found->handle >= 0)
            in->feeder->lock (in, found->file, &found->handle, &all);
        in->feeder->lock (in, found->file, &found->handle, NULL);
        in->locks.holders.size -= sizeof *found;
        *found = *(holder *)(void *)(in->locks.holders.bytes + in->locks.holders.size);
    }
}

/* ---- requests --------------------------------------------------------------------------------- */

/* Other commands may create the same empty lock file. That is no conflict: the commit locks whichever is there. */
static void share_lock_file (node *file)
{
    fact *missing = file->overwritten;
    if (!file->is_untested || file->state.size || !missing || missing->n_lookups > 1 ||
        file->is_locked)
        return;
    file->is_lock_file = true;
    missing->n_lookups = 0;
    missing->saw |= file->only_appends ? 0 : SAW_EMPTINESS; /* or else appends.c sees each look */
}

static void note_lock (file_model *in, node *file, const lock_request *asked)
{
    file->is_locked = true;
    file->locks |=
        (asked->is_whole ? SAW_FLOCKED : SAW_LOCKED) | (asked->type == F_WRLCK ? SAW_EXCLUSIVE : 0);
    if (!(file->flags & FILE_IS_UNVALIDATED) || file->is_published)
        in->view.has_locked = in->view.is_guarded = true;
}

int locks_try (file_model *in, node *file, lock_request *asked, bool waits)
{
    PXI_ASSERT (asked->type != F_UNLCK);
    share_lock_file (file);
    const char *path = in->plan.ask ? locks_path (in, file) : NULL;
    holder *own = find (in, file, asked->owner);
    const bool is_new = !own, downgrades = is_downgrade (own, asked);
    if (downgrades)
        release_later (in, own, asked);
    lock_outcome outcome = path && !downgrades ? ask (in, file, path, asked) : LOCK_IS_GRANTED;
    if (in->is_aborted)
        return EIO;
    if (outcome != LOCK_IS_GRANTED)
        return waits || outcome == LOCK_IS_DELAYED ? LOCKS_WAITS : asked->is_test ? 0 : EAGAIN;
    if (!(own = find_or_add (in, file, asked)))
        return EIO;
    own->is_remote |= path && !asked->is_test;
    int error = in->feeder->lock (in, file, &own->handle, asked);
    if (!error && !asked->is_test) {
        own->last = *asked;
        own->is_exclusive = asked->type == F_WRLCK || (own->is_exclusive && !asked->is_whole);
        note_lock (in, file, asked);
    } else if (is_new) {
        locks_release (in, file, asked->owner);
    }
    if (error && error != EAGAIN)
        return model_abort_at (in, ABORT_LOCK, file, NULL);
    return error && waits ? LOCKS_WAITS : error;
}

void locks_note_wait (file_model *in, const node *file, const lock_request *asked,
                      uint64_t waited_ns)
{
    const holder *all = (const void *)in->locks.holders.bytes;
    if (asked->is_whole || waited_ns <= DEADLOCK_NS)
        return;
    for (size_t i = 0; i < in->locks.holders.size / sizeof *all; i++) {
        if (all[i].owner == asked->owner)
            model_abort_at (in, ABORT_LOCK, file, NULL);
    }
}

void locks_unlock (file_model *in, node *file, lock_request asked)
{
    PXI_ASSERT (asked.type == F_UNLCK);
    holder *own = find (in, file, asked.owner);
    if (own && (asked.is_whole || (!asked.start && !asked.length))) {
        locks_release (in, file, asked.owner);
    } else if (own) {
        own->last.type = F_UNLCK;
        release_later (in, own, &asked);
        in->feeder->lock (in, file, &own->handle, &asked);
    }
}

void locks_tend (file_model *in)
{
    if (in->locks.released.size && in->feeder->now_ns () >= in->locks.release_ns)
        refresh_ask (in, &in->locks.released);
}

uint64_t locks_due_ns (const file_model *in)
{
    return in->locks.released.size ? in->locks.release_ns : UINT64_MAX;
}

/* ---- the end of a transaction ----------------------------------------------------------------- */

/* The submitter keeps no lock between the calls of a persistent worker. Each commit takes it again, but that is not
 * enough for an exclusive lock on a file that others know. An owner may have released its exclusive ranges, as SQLite
 * does, so the feeder is asked. */
void locks_conclude (file_model *in)
{
    holder *all = (void *)in->locks.holders.bytes;
    for (size_t i = 0; i < in->locks.holders.size / sizeof *all; i++) {
        holder *own = &all[i];
        lock_request test = {.type = F_RDLCK, .is_test = true};
        int handle = -1;
        if (own->is_exclusive && !own->is_whole &&
            !in->feeder->lock (in, own->file, &handle, &test))
            own->is_exclusive = test.type == F_WRLCK;
        in->feeder->lock (in, own->file, &handle, NULL);
        if (!locks_path (in, own->file))
            continue;
        note_lock (in, own->file,
                   &(lock_request){.type = own->is_exclusive ? F_WRLCK : F_RDLCK,
                                   .is_whole = own->is_whole});
        if (in->plan.is_persistent && own->is_exclusive && !own->is_of_creator)
            model_abort_at (in, ABORT_LOCK, own->file, NULL);
    }
}

void locks_abandon (file_model *in)
{
    text request = {0};
    record_reader reply;
    add_request (&(file_state){0}, "/", LOCK_ABANDONS, &(lock_request){0}, &request);
    if (in->must_settle && !request.failed)
        in->plan.ask (in->plan.context, &request, &reply);
    free (request.bytes);
}

void locks_rebase (file_model *in)
{
    holder *all = (void *)in->locks.holders.bytes;
    for (size_t i = 0; i < in->locks.holders.size / sizeof *all; i++)
        all[i].is_remote = false;
    in->locks.released.size = 0;
}
