/* File locks. The submitter takes those on its own files (files/leases/locks.c), and takes them again for the commit.
 * Among the processes of one command, this host's kernel decides: each owner locks a descriptor of its own on the
 * node's scratch file.
 *
 * A request waits in a queue, so the file system is served meanwhile. The submitter never waits: it is asked again. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "commands/host/locks.h"
#include "commands/worker/root/state.h"

#define MS UINT64_C (1000000)
#define RETRY_MIN_NS (2 * MS)
#define RETRY_MAX_NS (100 * MS)
/* Others cannot see what a command wrote under a lock before its commit. So the lock is released this much later, by
 * which time a command that ends with the lock has ended. */
#define LINGER_NS (500 * MS)
/* The kernel finds deadlocks only between processes. After this time, a possible one is left to a local run. */
#define DEADLOCK_NS (30000 * MS)

typedef struct holder {
    node *file;
    uint64_t owner;
    int fd;
    bool is_whole, is_remote, is_exclusive;
    bool is_of_creator; /* the command had just created the file */
    lock_request last;  /* its latest lock, unless it has released one since */
} holder;

static holder *find (const vroot *in, const node *file, uint64_t owner)
{
    holder *all = (void *)in->locks.holders.bytes;
    for (size_t i = 0; i < in->locks.holders.size / sizeof *all; i++) {
        if (!file || (all[i].file == file && (all[i].owner == owner || owner == LOCKS_ANY_OWNER)))
            return &all[i];
    }
    return NULL;
}

static size_t n_waiting (const vroot *in)
{
    return in->locks.waiting.size / sizeof (lock_call);
}

/* ---- the submitter ---------------------------------------------------------------------------- */

const char *locks_path (const vroot *in, const node *file)
{
    if ((file->flags & FILE_IS_UNVALIDATED) && !file->is_published)
        return NULL;
    if (file->is_new)
        return file->is_lock_file && file->overwritten ? table_key (file->overwritten) : NULL;
    return file->state.n_links && file->base.inode ? file->origin : NULL;
}

/* A new file with data is the command's own output, which libraries such as HDF5 lock. */
bool locks_may_guard (const vroot *in, const node *file)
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

static void add_request (const node *file, const char *path, uint32_t flags,
                         const lock_request *asked, text *to)
{
    record_add (to, &(record){.kind = RECORD_LOCK,
                              .flags = flags,
                              .state = file->base,
                              .path = path,
                              .bytes = asked,
                              .size = sizeof *asked});
}

static void release_later (vroot *in, const holder *own, const lock_request *asked)
{
    if (!own->is_remote || !own->file->lock_path)
        return;
    if (!in->locks.released.size)
        in->locks.release_ns = pxi_clock_ns () + (in->view.n_writes ? LINGER_NS : 0);
    add_request (own->file, own->file->lock_path, LOCK_RELEASES, asked, &in->locks.released);
}

/* Return true if a request only turns the owner's last lock into a shared one. */
static bool is_downgrade (const holder *own, const lock_request *asked)
{
    return own && own->is_remote && own->last.type == F_WRLCK && asked->type == F_RDLCK &&
           !asked->is_test && asked->start == own->last.start && asked->length == own->last.length;
}

/* The same question refreshes the view, so the command sees what the lock's last holder wrote. */
static lock_outcome ask (vroot *in, node *file, const char *path, lock_request *asked)
{
    if (!file->lock_path && !(file->lock_path = strdup (path))) {
        root_fail (in);
        return LOCK_IS_IMPOSSIBLE;
    }
    text requests = in->locks.released;
    in->locks.released = (text){0};
    in->locks.outcome = LOCK_IS_IMPOSSIBLE;
    in->must_settle = true;
    add_request (file, path, 0, asked, &requests);
    in->view.locking = file;
    refresh_run (in, FILE_WRITES, &requests);
    refresh_tend (in);
    in->view.locking = NULL;
    lock_outcome outcome = in->locks.outcome;
    if (outcome >= LOCK_IS_STALE)
        vroot_abort (in, outcome == LOCK_IS_STALE ? ABORT_CHANGED : ABORT_LOCK, path);
    if (asked->is_test && outcome == LOCK_IS_BUSY)
        *asked = in->locks.reply;
    return outcome;
}

void locks_learn (vroot *in, const record *told)
{
    in->locks.outcome = (lock_outcome)pxi_min (told->offset, LOCK_IS_IMPOSSIBLE);
    memcpy (&in->locks.reply, told->bytes, sizeof in->locks.reply);
}

/* ---- this host -------------------------------------------------------------------------------- */

/* NULL: the command was aborted. */
static holder *find_or_add (vroot *in, node *file, const lock_request *asked)
{
    holder *own = find (in, file, asked->owner);
    if (own)
        return own;
    const holder made = {.file = file,
                         .owner = asked->owner,
                         .fd = content_scratch (in, file),
                         .is_whole = asked->is_whole,
                         .is_of_creator = file->is_new,
                         .last = {.type = F_UNLCK}};
    if (made.fd >= 0)
        text_add (&in->locks.holders, (const char *)&made, sizeof made);
    if (!(own = find (in, file, asked->owner))) {
        pxi_descriptor_close (made.fd);
        root_fail (in);
    }
    return own;
}

void locks_release (vroot *in, const node *file, uint64_t owner)
{
    for (holder *found; (found = find (in, file, owner));) {
        lock_request all = {.owner = found->owner, .type = F_UNLCK, .is_whole = found->is_whole};
        release_later (in, found, &all);
        lock_request_apply (found->fd,
                            &all); /* a child that is just being forked has the descriptor, too */
        pxi_descriptor_close (found->fd);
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

static void note_lock (vroot *in, node *file, const lock_request *asked)
{
    file->is_locked = true;
    file->locks |=
        (asked->is_whole ? SAW_FLOCKED : SAW_LOCKED) | (asked->type == F_WRLCK ? SAW_EXCLUSIVE : 0);
    if (!(file->flags & FILE_IS_UNVALIDATED) || file->is_published)
        in->view.has_locked = in->view.is_guarded = true;
}

/* Return 0, an errno, or LOCKS_WAITS. */
static int try_lock (vroot *in, lock_call *call)
{
    node *file = call->file;
    lock_request *asked = &call->asked;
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
        return call->waits || outcome == LOCK_IS_DELAYED ? LOCKS_WAITS
               : asked->is_test                          ? 0
                                                         : EAGAIN;
    if (!(own = find_or_add (in, file, asked)))
        return EIO;
    own->is_remote |= path && !asked->is_test;
    int error = lock_request_apply (own->fd, asked);
    if (!error && !asked->is_test) {
        own->last = *asked;
        own->is_exclusive = asked->type == F_WRLCK || (own->is_exclusive && !asked->is_whole);
        note_lock (in, file, asked);
    } else if (is_new) {
        locks_release (in, file, asked->owner);
    }
    if (error && error != EAGAIN)
        return root_abort_at (in, ABORT_LOCK, file, NULL);
    return error && call->waits ? LOCKS_WAITS : error;
}

int locks_call (vroot *in, const lock_call *call)
{
    lock_call queued = *call;
    holder *own = find (in, call->file, call->asked.owner);
    if (call->asked.type != F_UNLCK) {
        queued.since_ns = queued.retry_ns = pxi_clock_ns ();
        text_add (&in->locks.waiting, (const char *)&queued, sizeof queued);
        errno = ENOMEM;
        return in->locks.waiting.failed ? root_fail (in) : LOCKS_WAITS;
    }
    if (own && (call->asked.is_whole || (!call->asked.start && !call->asked.length))) {
        locks_release (in, call->file, call->asked.owner);
    } else if (own) {
        own->last.type = F_UNLCK;
        release_later (in, own, &call->asked);
        lock_request_apply (own->fd, &queued.asked);
    }
    return 0;
}

static void answer (vroot *in, size_t index, int error)
{
    lock_call *all = (void *)in->locks.waiting.bytes, answered = all[index];
    in->locks.waiting.size -= sizeof *all;
    memmove (all + index, all + index + 1, in->locks.waiting.size - index * sizeof *all);
    fuse_answer_lock (&answered, error);
}

static bool may_be_deadlock (const vroot *in, const lock_call *call, uint64_t now_ns)
{
    const holder *all = (const void *)in->locks.holders.bytes;
    bool holds = false;
    for (size_t i = 0; i < in->locks.holders.size / sizeof *all; i++)
        holds |= all[i].owner == call->asked.owner;
    return holds && !call->asked.is_whole && now_ns - call->since_ns > DEADLOCK_NS;
}

/* Requests that arrive meanwhile are added at the end, which may move the array. */
void locks_tend (vroot *in)
{
    for (size_t i = 0; i < n_waiting (in) && !in->is_aborted;) {
        lock_call call = ((lock_call *)(void *)in->locks.waiting.bytes)[i];
        uint64_t now_ns = pxi_clock_ns ();
        bool is_due = now_ns >= call.retry_ns;
        if (may_be_deadlock (in, &call, now_ns))
            root_abort_at (in, ABORT_LOCK, call.file, NULL);
        int error = call.waits && fuse_is_interrupted (&call) ? EINTR
                    : is_due                                  ? try_lock (in, &call)
                                                              : LOCKS_WAITS;
        if (i >= n_waiting (in))
            return; /* the mount has ended */
        if (is_due)
            call.retry_ns = pxi_clock_ns () +
                            pxi_min (RETRY_MIN_NS + (now_ns - call.since_ns) / 8, RETRY_MAX_NS);
        ((lock_call *)(void *)in->locks.waiting.bytes)[i] = call;
        if (error == LOCKS_WAITS && !fuse_is_interrupted (&call))
            i++;
        else
            answer (in, i, error == LOCKS_WAITS ? EINTR : error);
    }
    if (in->locks.released.size && pxi_clock_ns () >= in->locks.release_ns)
        refresh_ask (in, &in->locks.released);
}

uint64_t locks_due_ns (const vroot *in)
{
    const lock_call *all = (const void *)in->locks.waiting.bytes;
    uint64_t due_ns = in->locks.released.size ? in->locks.release_ns : UINT64_MAX;
    for (size_t i = 0; i < n_waiting (in); i++)
        due_ns = pxi_min (due_ns, all[i].retry_ns);
    return due_ns;
}

void locks_refuse_all (vroot *in)
{
    while (n_waiting (in))
        answer (in, 0, EIO);
}

/* ---- the end of a transaction ----------------------------------------------------------------- */

/* The submitter keeps no lock between the calls of a persistent worker. Each commit takes it again, but that is not
 * enough for an exclusive lock on a file that others know. An owner may have released its exclusive ranges, as SQLite
 * does, so the kernel is asked. */
void locks_conclude (vroot *in)
{
    holder *all = (void *)in->locks.holders.bytes;
    for (size_t i = 0; i < in->locks.holders.size / sizeof *all; i++) {
        holder *own = &all[i];
        lock_request test = {.type = F_RDLCK, .is_test = true};
        int fd = own->is_exclusive && !own->is_whole ? content_scratch (in, own->file) : -1;
        if (fd >= 0 && !lock_request_apply (fd, &test))
            own->is_exclusive = test.type == F_WRLCK;
        pxi_descriptor_close (fd);
        if (!locks_path (in, own->file))
            continue;
        note_lock (in, own->file,
                   &(lock_request){.type = own->is_exclusive ? F_WRLCK : F_RDLCK,
                                   .is_whole = own->is_whole});
        if (in->plan.is_persistent && own->is_exclusive && !own->is_of_creator)
            root_abort_at (in, ABORT_LOCK, own->file, NULL);
    }
}

void locks_abandon (vroot *in)
{
    text request = {0};
    record_reader reply;
    add_request (in->top, "/", LOCK_ABANDONS, &(lock_request){0}, &request);
    if (in->must_settle && !request.failed)
        in->plan.ask (in->plan.context, &request, &reply);
    free (request.bytes);
}

void locks_rebase (vroot *in)
{
    holder *all = (void *)in->locks.holders.bytes;
    for (size_t i = 0; i < in->locks.holders.size / sizeof *all; i++)
        all[i].is_remote = false;
    in->locks.released.size = 0;
}
