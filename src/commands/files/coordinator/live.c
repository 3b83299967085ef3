/* Commits of live files, while their command runs (worker/model/live.c). */
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "commands/files/coordinator/state.h"
#include "commands/files/facts.h"
#include "commands/files/temporaries.h"
#include "commands/protocol/outputs.h"

/* Return the name of the peer that has last published live files of a command, which may have had another ticket then.
 * NULL: there is none, or no memory. */
static char *publisher_of (coordinator *in, const ticket *of, bool adds)
{
    char key[32];
    pxi_format (key, sizeof key, "%llu", (unsigned long long)of->told.number);
    return adds ? table_get (&in->publishers, key, PX_NAME_SIZE_MAX + 1)
                : table_find (&in->publishers, key);
}

/* Runs in place and commits change live files, too. */
bool live_decide (coordinator *in, ticket *of, const question_head *head, const char *peer)
{
    const char *before = publisher_of (in, of, false);
    if (publications_meet (&of->live, head->attempt) && before && *before &&
        head->kind != QUESTION_FINISH)
        in->plan.note_resumed (in->plan.context, of->told.number, peer, before);
    if (head->kind == QUESTION_CLAIM || head->kind == QUESTION_FINISH)
        of->is_stale = !publications_grant (&of->live, head->attempt);
    return head->kind != QUESTION_PUBLISH || !in->plan.is_ordered || of->told.number == in->turn;
}

typedef struct lock_owner {
    leases *all;
    lease_client visit;
} lock_owner;

static bool holds_locks (const void *context, const file_state *file)
{
    const lock_owner *own = context;
    return leases_has_lock (own->all, &own->visit, file);
}

/* The ticket's `receiving` is locked. An attempt that another one has overtaken gets a conflict. */
static reply_kind commit_live (coordinator *in, ticket *of, const exports *policy, uint64_t attempt,
                               const upload *large, const char *log, size_t size, text *to)
{
    commit_fault fault = {.cause = ABORT_CHANGED};
    const commit_plan plan = {
        .command = policy,
        .log = large ? large->bytes : log,
        .size = large ? large->size : size,
        .is_ordered = in->plan.is_ordered,
        .is_consumed = large != NULL,
        .sent_ns = of->sent_ns,
        .streams = &of->streamed,
        .written = &of->published_facts,
        .holds_locks = holds_locks,
        .context = &(lock_owner){in->leases, {.serial = of->told.serial, .attempt = attempt}}};
    of->published_facts.size = 0;
    pthread_mutex_lock (&in->committing);
    pthread_mutex_lock (&in->lock);
    bool is_granted = !of->is_done && publications_grant (&of->live, attempt);
    pthread_mutex_unlock (&in->lock);
    text temporary_names = {0};
    temporaries_begin (policy, plan.log, plan.size, &temporary_names);
    commit_answer answer = is_granted ? commit_run (&plan, &fault) : COMMIT_CONFLICT;
    temporaries_end (policy, &temporary_names, answer == COMMIT_DONE);
    free (temporary_names.bytes);
    pthread_mutex_unlock (&in->committing);
    if (answer == COMMIT_DONE)
        return REPLY_GO;
    if (fault.is_busy || (answer == COMMIT_FAILED && fault.extent == COMMIT_UNCHANGED))
        return REPLY_BACK; /* the last commit reports a fault that persists */
    record_add (to, &(record){RECORD_ABORT, fault.cause,
                              .path = record_path_is_valid (fault.path)
                                          ? fault.path
                                          : exports_directory (of->policy)});
    return REPLY_CONFLICT;
}

reply_kind live_publish (coordinator *in, ticket *of, const question_head *asked, const char *bytes,
                         size_t size, text *to)
{
    publish_head head;
    px_file file;
    const uint64_t attempt = asked->attempt;
    const exports *policy = ticket_policy (in, of, asked->proof);
    if (size < sizeof head || !in->plan.note_resumed || !policy)
        return REPLY_BACK;
    memcpy (&head, bytes, sizeof head);
    bytes += sizeof head;
    size -= sizeof head;
    if (head.is_large && size != sizeof file)
        return REPLY_BACK;
    pthread_mutex_lock (&of->receiving);
    reply_kind reply = REPLY_GO;
    if (of->published[0] != attempt || of->published[1] < head.sequence) {
        upload *large = head.is_large
                            ? inbox_take (&of->outputs, OUTPUT_LOG, memcpy (&file, bytes, size))
                            : NULL;
        reply = head.is_large && (!large || large->error)
                    ? REPLY_BACK
                    : commit_live (in, of, policy, attempt, large, bytes, size, to);
        upload_free (&large);
    }
    if (reply == REPLY_GO)
        memcpy (of->published, (uint64_t[]){attempt, head.sequence}, sizeof of->published);
    if (reply == REPLY_GO && of->published_facts.size)
        text_add (to, of->published_facts.bytes, of->published_facts.size);
    pthread_mutex_unlock (&of->receiving);
    pthread_mutex_lock (&in->lock);
    char *name = reply == REPLY_GO ? publisher_of (in, of, true) : NULL;
    if (name)
        strcpy (name, of->progress.peer);
    pthread_mutex_unlock (&in->lock);
    return reply;
}
