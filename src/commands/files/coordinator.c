/* Opens and closes a coordinator, and keeps its tickets. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/ask.h>

#include "base/clock.h"
#include "base/number.h"
#include "commands/files/coordinator/state.h"

/* The coordinator's clock advances by at most this in a tick, so a stopped process (Ctrl-Z) takes no worker for
 * lost. */
#define TICK_MAX_NS (COORDINATOR_TICK_NS + 200 * PXI_MS)

enum { TICKETS_MAX = 1 << 20 };

void coordinator_lock_now (coordinator *of)
{
    pthread_mutex_lock (&of->lock);
    uint64_t now_ns = pxi_clock_ns ();
    of->now_ns += pxi_min (now_ns - of->ticked_ns, TICK_MAX_NS);
    of->ticked_ns = now_ns;
}

void coordinator_set_excess (coordinator *of, uint64_t excess_ns)
{
    if (!of)
        return;
    pthread_mutex_lock (&of->lock);
    of->excess_ns = excess_ns;
    pthread_mutex_unlock (&of->lock);
}

/* ---- tickets ---------------------------------------------------------------------------------- */

bool coordinator_add (coordinator *to, const coordinator_ticket *added)
{
    const exports_names *names = &added->names;
    const char *const *const lists[LISTS] = {
        names->words,   names->inputs,    names->with,
        names->returns, names->arguments, (const char *const[]){added->aborted_at, NULL}};
    ticket *made = malloc (sizeof *made);
    if (!made)
        return false;
    *made = (ticket){.told = *added, .receiving = PTHREAD_MUTEX_INITIALIZER, .n_users = 1};
    made->sent_ns = (int64_t)pxi_clock_unix_ns ();
    made->submitted_ns = pxi_clock_ns ();
    for (int i = 0; i < LISTS; i++) {
        while (lists[i] && lists[i][made->n_strings[i]])
            text_push (&made->strings, lists[i][made->n_strings[i]++]);
    }
    pthread_mutex_lock (&to->lock);
    made->added_ns = to->now_ns;
    bool is_added =
        !made->strings.failed && pxi_map_put_pointer (&to->by_serial, added->serial, made);
    if (is_added)
        pxi_list_add_last (&to->tickets, &made->in_coordinator);
    pthread_mutex_unlock (&to->lock);
    if (!is_added) {
        free (made->strings.bytes);
        free (made);
    }
    return is_added;
}

void ticket_release (coordinator *in, ticket *of)
{
    pthread_mutex_lock (&in->lock);
    bool is_last = of && !--of->n_users;
    pthread_mutex_unlock (&in->lock);
    if (!is_last)
        return;
    leases_revoke (in->leases, of->told.serial);
    commit_drop_early (&of->early);
    for (int i = 0; i < MOUNT_PLACES; i++)
        free (of->widened[i]);
    exports_free (&of->policy);
    inbox_clear (&of->outputs);
    streams_clear (&of->streamed);
    publications_clear (&of->live);
    upload_free (&of->log);
    free (of->written.bytes);
    free (of->accesses.bytes);
    free (of->published_facts.bytes);
    free (of->strings.bytes);
    free (of);
}

ticket *ticket_acquire (coordinator *in, uint64_t serial)
{
    ticket *found = pxi_map_pointer (&in->by_serial, serial);
    if (found)
        found->n_users++;
    return found;
}

ticket *ticket_find (coordinator *in, uint64_t serial)
{
    pthread_mutex_lock (&in->lock);
    ticket *found = ticket_acquire (in, serial);
    pthread_mutex_unlock (&in->lock);
    return found;
}

bool coordinator_accept (coordinator *by, uint64_t serial)
{
    pthread_mutex_lock (&by->lock);
    ticket *found = pxi_map_pointer (&by->by_serial, serial);
    const bool counts = found && !found->is_done;
    if (counts) {
        found->is_done = true;
        found->proof = found->direct ? found->direct_proof : found->proof;
    }
    pthread_mutex_unlock (&by->lock);
    return counts;
}

text coordinator_take_output (coordinator *from)
{
    if (!from)
        return (text){0};
    pthread_mutex_lock (&from->lock);
    const text taken = from->output;
    from->output = (text){0};
    pthread_mutex_unlock (&from->lock);
    return taken;
}

bool coordinator_has_claims (coordinator *of)
{
    pthread_mutex_lock (&of->lock);
    const bool has_claims = of->has_claims;
    pthread_mutex_unlock (&of->lock);
    return has_claims;
}

void coordinator_remove (coordinator *from, uint64_t serial)
{
    pthread_mutex_lock (&from->lock);
    ticket *removed = pxi_map_remove_pointer (&from->by_serial, serial);
    if (removed)
        pxi_list_remove (&removed->in_coordinator);
    pthread_mutex_unlock (&from->lock);
    ticket_release (from, removed);
}

/* False: out of memory. free_lists () follows in any case. */
static bool read_lists (const ticket *of, const char **lists[LISTS])
{
    const char *at = of->strings.size ? of->strings.bytes : "", *end = at + of->strings.size;
    bool is_whole = true;
    for (int i = 0; i < LISTS; i++)
        is_whole &= (lists[i] = text_strings (&at, end, of->n_strings[i])) != NULL;
    return is_whole;
}

static void free_lists (const char **lists[LISTS])
{
    for (int i = 0; i < LISTS; i++)
        free (lists[i]);
}

static const exports *find_narrow (coordinator *in, ticket *of)
{
    const char **lists[LISTS];
    pthread_mutex_lock (&in->lock);
    exports *policy = of->policy;
    pthread_mutex_unlock (&in->lock);
    if (policy || !of->told.job)
        return policy;
    exports *made =
        read_lists (of, lists)
            ? exports_for_command (
                  of->told.job, &(exports_names){lists[0], lists[1], lists[2], lists[3], lists[4]})
            : NULL;
    free_lists (lists);
    pthread_mutex_lock (&in->lock);
    policy = of->policy = of->policy ? of->policy : made;
    pthread_mutex_unlock (&in->lock);
    if (policy != made)
        exports_free (&made);
    return policy;
}

const exports *ticket_policy (coordinator *in, ticket *of, uint64_t proof)
{
    const exports *policy = find_narrow (in, of);
    const mark *proved = marks_find (&in->marks, proof);
    if (!policy || !proved)
        return policy;
    pthread_mutex_lock (&in->lock);
    exports **widened = &of->widened[proved - in->marks.all];
    policy = *widened = *widened ? *widened : exports_widen (policy, proved->reach);
    pthread_mutex_unlock (&in->lock);
    return policy;
}

void ticket_describe_paths (coordinator *in, ticket *of, text *to)
{
    const char **lists[LISTS];
    const exports *policy = find_narrow (in, of);
    if (read_lists (of, lists) && policy)
        marks_describe_named (policy, lists[4], lists[5][0], to);
    else
        to->failed = true;
    free_lists (lists);
}

coordinator_progress coordinator_progress_of (coordinator *of, uint64_t serial)
{
    coordinator_progress found = {0};
    if (!of)
        return found;
    pthread_mutex_lock (&of->lock);
    const ticket *asked = pxi_map_pointer (&of->by_serial, serial);
    if (asked) {
        found = asked->progress;
        found.is_in_place = asked->claimant || asked->told.is_local || !asked->told.job;
        found.is_expected = asked->is_done ? asked->n_users > 1 : of->now_ns < asked->expected_ns;
    }
    pthread_mutex_unlock (&of->lock);
    return found;
}

/* ---- the coordinator -------------------------------------------------------------------------- */

coordinator *coordinator_open (const coordinator_plan *plan)
{
    coordinator *made = malloc (sizeof *made);
    if (!made)
        return NULL;
    *made = (coordinator){.plan = *plan,
                          .leases = leases_new (),
                          .packs = packs_new (),
                          .committing = PTHREAD_MUTEX_INITIALIZER,
                          .lock = PTHREAD_MUTEX_INITIALIZER,
                          .ticked_ns = pxi_clock_ns ()};
    pxi_map_init (&made->by_serial, TICKETS_MAX, 1);
    pxi_list_init (&made->tickets);
    int error = ENOMEM;
    while (made->leases && made->packs && made->n_threads < THREADS &&
           !(error = pthread_create (&made->threads[made->n_threads], NULL, answer_all, made)))
        made->n_threads++;
    if (!made->n_threads)
        coordinator_close (&made);
    errno = error;
    return made;
}

void coordinator_close (coordinator **of)
{
    coordinator *closed = *of;
    if (!closed)
        return;
    px_peer_questions_end (closed->plan.peer);
    while (closed->n_threads)
        pthread_join (closed->threads[--closed->n_threads], NULL);
    closed->is_closing = true;
    if (closed->leases)
        coordinator_tick (closed, 0);
    PXI_LIST_EACH_OF_SAFE (ticket, at, in_coordinator, &closed->tickets)
        coordinator_remove (closed, at->told.serial);
    leases_free (&closed->leases);
    packs_free (closed->packs);
    marks_remove (&closed->marks);
    staging_remove (&closed->staging);
    table_clear (&closed->modes);
    table_clear (&closed->publishers);
    pxi_map_fini (&closed->by_serial);
    free (closed->output.bytes);
    free (closed);
    *of = NULL;
}
