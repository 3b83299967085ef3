#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/descriptor.h"
#include "commands/files/serve.h"
#include "commands/files/leases/state.h"
#include "commands/protocol/questions.h"

#define LEASE_NS (5 * QUESTION_ALIVE_NS)
/* A finished attempt waits for so long, plus a multiple of the time that a retry would cost. */
#define LOCK_WAIT_NS (2 * QUESTION_ALIVE_NS)
#define RESERVATION_WAIT_NS (10 * QUESTION_ALIVE_NS)

enum { RESERVATION_WAIT_AGES = 4, OPEN_SHARE = 4 /* leases use this fraction of descriptors */ };

leases *leases_new (void)
{
    leases *made = malloc (sizeof *made);
    if (!made)
        return NULL;
    *made = (leases){.lock = PTHREAD_MUTEX_INITIALIZER};
    pxi_list_init (&made->all);
    return made;
}

static void lease_free (leases *all, lease *of)
{
    locked_file *files = (void *)of->files.bytes;
    locks_drop (all, of);
    versions_drop (all, of);
    for (size_t i = 0; i < of->files.size / sizeof *files; i++)
        free (files[i].path);
    pxi_list_remove (&of->in_all);
    free (files);
    free (of->holders.bytes);
    free (of->reserved.bytes);
    free (of->awaited.bytes);
    free (of);
}

void leases_free (leases **of)
{
    if (!*of)
        return;
    PXI_LIST_EACH_OF_SAFE (lease, at, in_all, &(*of)->all)
        lease_free (*of, at);
    free (*of);
    *of = NULL;
}

bool leases_have_room (const leases *of)
{
    struct rlimit limit;
    return getrlimit (RLIMIT_NOFILE, &limit) == 0 && of->n_fds < limit.rlim_cur / OPEN_SHARE;
}

static lease *find (const leases *of, const lease_client *by)
{
    return PXI_LIST_FIND (lease, at, in_all, &of->all,
                          at->serial == by->serial && at->attempt == by->attempt &&
                              !at->is_entered);
}

/* NULL: out of memory. */
static lease *admit (leases *to, const lease_client *by)
{
    lease *found = find (to, by);
    if (found || !(found = malloc (sizeof *found)))
        return found;
    *found = (lease){.serial = by->serial,
                     .attempt = by->attempt,
                     .expires_ns = by->now_ns + LEASE_NS + by->excess_ns};
    pxi_list_add_last (&to->all, &found->in_all);
    return found;
}

/* ---- leases ----------------------------------------------------------------------------------- */

void leases_renew (leases *of, const lease_client *by)
{
    pthread_mutex_lock (&of->lock);
    lease *found = find (of, by);
    if (found)
        found->expires_ns = by->now_ns + LEASE_NS + by->excess_ns;
    pthread_mutex_unlock (&of->lock);
}

/* The lease itself stays, so that an attempt that comes back learns of its loss. */
void leases_expire (leases *of, uint64_t now_ns)
{
    pthread_mutex_lock (&of->lock);
    PXI_LIST_EACH_OF (lease, at, in_all, &of->all) {
        if (now_ns < at->expires_ns || at->is_entered)
            continue;
        const char *lost = locks_drop (of, at);
        at->lost = lost ? lost : at->lost;
        at->is_settled = false;
        at->reserved.size = 0;
    }
    pthread_mutex_unlock (&of->lock);
}

void leases_leave (leases *of, uint64_t serial, lease *entered)
{
    pthread_mutex_lock (&of->lock);
    PXI_LIST_EACH_OF_SAFE (lease, at, in_all, &of->all) {
        if (at->serial == serial && !at->is_entered)
            lease_free (of, at);
    }
    if (entered)
        lease_free (of, entered);
    pthread_mutex_unlock (&of->lock);
}

void leases_revoke (leases *of, uint64_t serial)
{
    leases_leave (of, serial, NULL);
}

/* ---- requests --------------------------------------------------------------------------------- */

typedef struct visitor {
    leases *all;
    const lease_client *by;
} visitor;

static int open_version (void *context, const file_state *wanted)
{
    const visitor *own = context;
    pthread_mutex_lock (&own->all->lock);
    const lease *found = find (own->all, own->by);
    int fd = found ? versions_open (found, wanted) : -1;
    pthread_mutex_unlock (&own->all->lock);
    return fd;
}

static void serve_one (leases *of, const lease_client *by, facts *with, const record *request)
{
    bool is_partial = request->kind == RECORD_WANT_BLOCK && request->state.size > BLOCK_BYTES &&
                      (request->flags & WANT_VERSION);
    if (request->kind != RECORD_LOCK && request->kind != RECORD_RESERVATION && !is_partial)
        return;
    pthread_mutex_lock (&of->lock);
    lease *asking = admit (of, by);
    with->to->failed |= !asking;
    if (asking && is_partial)
        versions_keep (of, asking, with, request);
    else if (asking && request->kind == RECORD_LOCK)
        locks_serve (of, asking, by, with, request);
    else if (asking && !by->is_ordered)
        reservations_serve (of, asking, with, request);
    pthread_mutex_unlock (&of->lock);
}

/* Locks come first, so that the facts in the same reply are those that a lock protects. */
void leases_serve (leases *of, const lease_client *by, const exports *command, const void *requests,
                   size_t size, text *to)
{
    facts with = {.command = command, .to = to};
    record request;
    for (record_reader from = records_of (requests, size); record_next (&from, &request);)
        serve_one (of, by, &with, &request);
    serve_with_versions (command, requests, size, open_version, &(visitor){of, by}, to);
    pthread_mutex_lock (&of->lock);
    const lease *asking = find (of, by);
    if (asking && asking->lost)
        record_add (to,
                    &(record){.kind = RECORD_ABORT, .flags = ABORT_CHANGED, .path = asking->lost});
    reservations_show (of, by->serial, &with, sizeof (reply_head));
    pthread_mutex_unlock (&of->lock);
    facts_close (&with);
}

/* ---- commits ---------------------------------------------------------------------------------- */

/* An attempt holds no lock while it waits, so waiting causes no deadlock. */
static bool settle (leases *all, lease *of, const lease_client *by)
{
    of->finished_ns = of->finished_ns ? of->finished_ns : by->now_ns;
    uint64_t waited_ns = by->now_ns - of->finished_ns, ran_ns = by->age_ns - waited_ns;
    if (reservations_are_pending (all, of) &&
        waited_ns < RESERVATION_WAIT_NS + RESERVATION_WAIT_AGES * ran_ns) {
        locks_drop (all, of);
        return false;
    }
    reservations_revoke (all, of);
    versions_drop (all, of);
    of->is_settled = by->is_ahead || locks_retake (all, of);
    return of->is_settled || waited_ns >= LOCK_WAIT_NS + ran_ns;
}

bool leases_settle (leases *of, const lease_client *by)
{
    pthread_mutex_lock (&of->lock);
    PXI_LIST_EACH_OF (lease, at, in_all, &of->all) {
        if (at->serial != by->serial || at->attempt == by->attempt || at->is_entered ||
            at->finished_ns)
            continue;
        const char *lost = locks_drop (of, at); /* a twin must not keep the winner waiting */
        at->lost = lost ? lost : at->lost;
    }
    lease *found = find (of, by);
    bool is_ready = !found || settle (of, found, by);
    pthread_mutex_unlock (&of->lock);
    return is_ready;
}

lease *leases_enter (leases *of, uint64_t serial)
{
    pthread_mutex_lock (&of->lock);
    lease *found = PXI_LIST_FIND (lease, at, in_all, &of->all,
                                  at->serial == serial && at->is_settled && !at->is_entered);
    if (found)
        found->is_entered = true;
    PXI_LIST_EACH_OF (lease, at, in_all, &of->all) {
        if (at->serial == serial && !at->is_entered) {
            locks_drop (of, at);
            versions_drop (of, at);
        }
    }
    pthread_mutex_unlock (&of->lock);
    return found;
}

bool leases_hold (const void *context, const file_state *file)
{
    const lease *of = context;
    if (!of)
        return false;
    const lock_holder *holders = (const void *)of->holders.bytes;
    const locked_file *files = (const void *)of->files.bytes;
    for (size_t i = 0; i < of->holders.size / sizeof *holders; i++) {
        const file_state *held = &files[holders[i].file].state;
        if (held->device == file->device && held->inode == file->inode)
            return true;
    }
    return false;
}

bool leases_has_lock (leases *of, const lease_client *by, const file_state *file)
{
    pthread_mutex_lock (&of->lock);
    bool holds = leases_hold (find (of, by), file);
    pthread_mutex_unlock (&of->lock);
    return holds;
}
