/* The answers to the questions of attempts. */
#include <stdlib.h>
#include <string.h>

#include <peerexec/ask.h>
#include <peerexec/idle.h>

#include "base/clock.h"
#include "base/delay.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/files/coordinator/state.h"
#include "commands/files/grants.h"
#include "commands/files/lending.h"
#include "commands/files/rules.h"
#include "commands/files/serve.h"
#include "commands/protocol/detached.h"
#include "commands/protocol/live_output.h"
#include "commands/protocol/outputs.h"

#define FETCH_GAP_NS (20 * PXI_MS) /* between two requests of a program that loads its libraries */
#define RETRY_NS (100 * PXI_MS)    /* of a deferred question, whose obstacle may expire or die */

/* A malformed chunk gets a reply without an offset, which fails its task. */
static void take_chunk (coordinator *in, ticket *of, const question_head *asked, const char *bytes,
                        size_t size, text *to)
{
    chunk_head head;
    record chunk;
    if (size < sizeof head)
        return;
    memcpy (&head, bytes, sizeof head);
    record_reader from = records_of (bytes + sizeof head, size - sizeof head);
    if (head.which >= OUTPUTS || !record_next (&from, &chunk))
        return;
    const exports *policy = NULL;
    if (head.which == OUTPUT_LOG) {
        policy = ticket_policy (in, of, asked->proof);
        pthread_mutex_lock (&in->lock);
        pxi_format (of->progress.file, sizeof of->progress.file, "%s",
                    strrchr (chunk.path, '/') + 1);
        of->progress.size = head.size;
        pthread_mutex_unlock (&in->lock);
    }
    pthread_mutex_lock (&of->receiving);
    uint64_t next = inbox_add (&of->outputs, policy, asked->attempt, &head, &chunk);
    pthread_mutex_unlock (&of->receiving);
    record_add (to, &(record){RECORD_DATA, .offset = next, .path = "/"});
}

/* Answer requests, or validate the read set of a heartbeat. */
static reply_kind serve (coordinator *in, ticket *of, const question_head *head, const char *peer,
                         const char *bytes, size_t size, text *to)
{
    commit_fault fault = {0};
    const exports *policy = ticket_policy (in, of, head->proof);
    const commit_plan check = {
        .command = policy, .log = bytes, .size = size, .is_ordered = in->plan.is_ordered};
    to->failed |= !policy;
    if (!policy || to->failed)
        return REPLY_GO;
    pthread_mutex_lock (&in->lock);
    const lease_client visit = decide_client (in, of, head);
    const bool allows_direct = head->kind == QUESTION_BEGIN && of->direct == head->attempt;
    pthread_mutex_unlock (&in->lock);
    if (head->kind == QUESTION_ALIVE && commit_validate (&check, &fault) == COMMIT_CONFLICT) {
        record_add (to, &(record){RECORD_ABORT, ABORT_CHANGED, .offset = head->attempt,
                                  .path = record_path_is_valid (fault.path) ? fault.path : "/"});
        return REPLY_CONFLICT;
    }
    uint32_t turn =
        (visit.is_ordered ? TURN_IS_ORDERED : 0) | (visit.is_ahead ? TURN_IS_AHEAD : 0) |
        (policy->job->is_compiler ? TURN_IS_STRICT : 0) | (allows_direct ? TURN_ALLOWS_DIRECT : 0);
    record_add (to, &(record){RECORD_TURN, turn, .offset = head->attempt, .path = "/"});
    record first = {0};
    record_reader requests = records_of (bytes, size);
    const bool has_first = record_next (&requests, &first);
    const lender own = {policy, of->told.earlier, peer, in->plan.note_system, in->plan.context};
    if (head->kind != QUESTION_ALIVE && !lending_answer (&own, records_of (bytes, size), to))
        return REPLY_GO;
    if (head->kind == QUESTION_BEGIN)
        serve_start (policy, of->told.earlier, visit.is_ordered ? 0 : of->submitted_ns, to);
    if (has_first && first.kind == RECORD_WANT_STAGING) {
        pthread_mutex_lock (&of->receiving);
        staging_serve (&in->staging, policy, of->told.serial, &first, &of->streamed, to);
        pthread_mutex_unlock (&of->receiving);
    }
    if (head->kind == QUESTION_ALIVE)
        return REPLY_GO;
    const bool has_packs = head->next_pack && !policy->narrow && !visit.is_ordered;
    const packs_visit by = {policy, peer, head->next_pack - 1, of->submitted_ns, pxi_clock_ns ()};
    const size_t before = to->size;
    text rest = {0};
    const bool is_referred =
        has_packs && packs_refer (in->packs, &by, records_of (bytes, size), to, &rest);
    leases_serve (in->leases, &visit, policy, is_referred ? rest.bytes : bytes,
                  is_referred ? rest.size : size, to);
    if (has_packs && !to->failed)
        packs_collect (in->packs, &by, records_of (to->bytes + before, to->size - before));
    to->failed |= rest.failed;
    free (rest.bytes);
    return REPLY_GO;
}

/* Return the reply to a question that was granted, and add its records. */
static reply_kind carry_out (coordinator *in, ticket *of, const question_head *head,
                             const char *peer, const char *bytes, size_t size, text *to)
{
    question_kind kind = (question_kind)head->kind;
    if (kind == QUESTION_CHUNK) {
        take_chunk (in, of, head, bytes, size, to);
        return REPLY_GO;
    }
    if (kind == QUESTION_STREAM) {
        const exports *policy = ticket_policy (in, of, head->proof);
        pthread_mutex_lock (&of->receiving);
        if (policy)
            streams_receive (&of->streamed, policy, head->attempt, records_of (bytes, size), to);
        pthread_mutex_unlock (&of->receiving);
        return policy && !to->failed ? REPLY_GO : REPLY_BACK;
    }
    if (kind == QUESTION_PUBLISH)
        return live_publish (in, of, head, bytes, size, to);
    if (kind == QUESTION_FINISH) {
        if (!in->plan.finish || !in->plan.finish (in->plan.context, of->told.serial, bytes, size))
            return REPLY_CONFLICT;
        if (of->written.size && !of->written.failed)
            text_add (to, of->written.bytes, of->written.size);
        return REPLY_GO;
    }
    if (kind == QUESTION_PATHS) {
        ticket_describe_paths (in, of, to);
        return to->failed ? REPLY_BACK : REPLY_GO;
    }
    if (kind == QUESTION_CLAIM || kind == QUESTION_ENDED || kind == QUESTION_ALONE ||
        kind == QUESTION_SETTLE || (kind == QUESTION_ALIVE && !size))
        return REPLY_GO;
    return serve (in, of, head, peer, bytes, size, to);
}

/* The submitter keeps the mode, because a host may run several executor processes for one run. */
static void answer_mode (coordinator *in, px_question *asked)
{
    uint8_t reply[sizeof (reply_head) + 1];
    pthread_mutex_lock (&in->lock);
    uint8_t *mode = table_get (&in->modes, asked->peer_name, sizeof *mode);
    if (mode && *mode == FILE_MODE_NONE)
        *mode = ((const uint8_t *)asked->bytes)[sizeof (question_head)];
    memcpy (reply, &(reply_head){mode ? REPLY_GO : REPLY_BACK, 0}, sizeof (reply_head));
    reply[sizeof (reply_head)] = mode ? *mode : FILE_MODE_NONE;
    pthread_mutex_unlock (&in->lock);
    px_question_answer (&asked, reply, sizeof reply);
}

/* The answer holds for the whole run, so it does not depend on whether this command is still wanted. */
static void answer_mounts (coordinator *in, px_question *asked)
{
    text reply = {0};
    file_state seen[MOUNT_PLACES];
    memcpy (seen, (const char *)asked->bytes + sizeof (question_head), sizeof seen);
    text_add (&reply, (const char *)&(reply_head){REPLY_GO, 0}, sizeof (reply_head));
    if (in->plan.job)
        marks_offer (&in->marks, in->plan.job, seen, &reply);
    px_question_answer (&asked, reply.bytes, reply.failed ? 0 : reply.size);
    free (reply.bytes);
}

static void answer_block (px_question *asked)
{
    size_t size = 0;
    void *block = grants_read ((const char *)asked->bytes + sizeof (question_head),
                               asked->size - sizeof (question_head), &size);
    px_question_answer_owned (&asked, block, size);
}

static void note_claim (const coordinator *in, const question_head *head, const px_question *asked)
{
    px_reason no_root = {0};
    if (head->kind != QUESTION_CLAIM || head->pid || !in->plan.note_claim)
        return;
    memcpy (&no_root, (const char *)asked->bytes + sizeof *head,
            pxi_min (asked->size - sizeof *head, sizeof no_root));
    no_root = pxi_reason_of (no_root.code, no_root.detail);
    in->plan.note_claim (in->plan.context, head->serial, head->attempt, asked->peer_name, &no_root);
}

static void answer_heartbeats (coordinator *in, px_question *asked)
{
    text reply = {0};
    question_head head;
    uint64_t size;
    const char *at = (const char *)asked->bytes + sizeof head,
               *end = (const char *)asked->bytes + asked->size;
    text_add (&reply, (const char *)&(reply_head){REPLY_GO, 0}, sizeof (reply_head));
    for (const char *one; (one = block_next (&at, end, &size)) && size >= sizeof head;) {
        memcpy (&head, one, sizeof head);
        head.kind = QUESTION_ALIVE;
        coordinator_lock_now (in);
        ticket *of = head.attempt ? ticket_acquire (in, head.serial) : NULL;
        int kind = of ? decide_question (in, of, &head, asked->peer_name) : REPLY_DONE;
        pthread_mutex_unlock (&in->lock);
        if (kind == REPLY_GO && in->plan.note_heartbeat)
            in->plan.note_heartbeat (in->plan.context, &head, asked->peer_name);
        if (kind == REPLY_GO)
            carry_out (in, of, &head, asked->peer_name, one + sizeof head, size - sizeof head,
                       &reply);
        ticket_release (in, of);
    }
    px_question_answer (&asked, reply.bytes, reply.failed ? 0 : reply.size);
    free (reply.bytes);
}

static void answer_waiting (px_question *asked)
{
    waiting_head told;
    memcpy (&told, (const char *)asked->bytes + sizeof (question_head), sizeof told);
    px_question_note_idle (asked, (px_idle_cause)told.cause, told.n, 3 * QUESTION_WAITING_NS);
    px_question_answer (&asked, &(reply_head){REPLY_GO, 0}, sizeof (reply_head));
}

/* Only whole chunks are queued, so a malformed question cannot spoil later ones. */
static void answer_output (coordinator *in, px_question *asked)
{
    const char *first = (const char *)asked->bytes + sizeof (question_head), *at = first;
    for (live_chunk chunk;
         live_output_next (&at, (const char *)asked->bytes + asked->size, &chunk);)
        continue;
    pthread_mutex_lock (&in->lock);
    text_add (&in->output, first, (size_t)(at - first));
    pthread_mutex_unlock (&in->lock);
    px_question_answer (&asked, &(reply_head){REPLY_GO, 0}, sizeof (reply_head));
    if (in->plan.wake)
        in->plan.wake (in->plan.context);
}

/* All commands of a host wait for the same software. Environments have its directories below their own prefix. */
static void note_fetch (const question_head *head, px_question *asked)
{
    record first;
    record_reader requests =
        records_of ((const char *)asked->bytes + sizeof *head, asked->size - sizeof *head);
    if (head->kind == QUESTION_PACK ||
        ((head->kind == QUESTION_LOOK || head->kind == QUESTION_BLOCK) &&
         record_next (&requests, &first) &&
         (system_has (system_software, first.path) || strstr (first.path, "/lib/") ||
          strstr (first.path, "/bin/"))))
        px_question_note_idle (asked, PX_IDLE_FETCHING, UINT32_MAX, FETCH_GAP_NS);
}

/* Without memory for the records, the worker takes the files for changed, and the command runs again. */
static void answer (coordinator *in, px_question *asked)
{
    question_head head = {0};
    reply_head reply = {REPLY_DONE, 0};
    text bytes = {0};
    memcpy (&head, asked->bytes, pxi_min (asked->size, sizeof head));
    if (asked->size >= sizeof head)
        note_fetch (&head, asked);
    if (head.kind == QUESTION_WAITING && asked->size == sizeof head + sizeof (waiting_head)) {
        answer_waiting (asked);
        return;
    }
    if (head.kind == QUESTION_OUTPUT && asked->size >= sizeof head) {
        answer_output (in, asked);
        return;
    }
    if (head.kind == QUESTION_HEARTBEATS && asked->size >= sizeof head) {
        answer_heartbeats (in, asked);
        return;
    }
    if (head.kind == QUESTION_BLOCK && asked->size > sizeof head) {
        answer_block (asked);
        return;
    }
    if (head.kind == QUESTION_PACK) {
        const text records = packs_read (in->packs, head.serial);
        px_question_answer_owned (&asked, records.bytes, records.size);
        return;
    }
    if (head.kind == QUESTION_MODE && asked->size > sizeof head) {
        answer_mode (in, asked);
        return;
    }
    if (head.kind == QUESTION_MOUNTS &&
        asked->size == sizeof head + MOUNT_PLACES * sizeof (file_state)) {
        answer_mounts (in, asked);
        return;
    }
    coordinator_lock_now (in);
    ticket *of =
        asked->size >= sizeof head && head.attempt ? ticket_acquire (in, head.serial) : NULL;
    int kind = of ? decide_question (in, of, &head, asked->peer_name) : REPLY_DONE;
    if (kind == WAITS && head.kind == QUESTION_CLAIM) /* for its turn or a slot of -j */
        px_question_note_idle (asked, PX_IDLE_OPTION, 0, 0);
    if (kind == WAITS)
        text_add (&in->waiting, (const char *)&asked, sizeof asked);
    bool waits = kind == WAITS && !in->waiting.failed;
    pthread_mutex_unlock (&in->lock);
    if (kind == REPLY_GO)
        note_claim (in, &head, asked);
    text_add (&bytes, (const char *)&reply, sizeof reply);
    reply.kind = kind == REPLY_GO ? carry_out (in, of, &head, asked->peer_name,
                                               (const char *)asked->bytes + sizeof head,
                                               asked->size - sizeof head, &bytes)
                 : kind == WAITS  ? REPLY_BACK
                                  : (reply_kind)kind;
    reply.now_ns =
        head.kind == QUESTION_BEGIN && of && of->told.job ? exports_now_ns (of->told.job) : 0;
    if (!bytes.failed)
        memcpy (bytes.bytes, &reply, sizeof reply);
    if (!waits && bytes.failed)
        px_question_answer (&asked, &reply, sizeof reply);
    if (waits || bytes.failed)
        free (bytes.bytes);
    else
        px_question_answer_owned (&asked, bytes.bytes, bytes.size);
    ticket_release (in, of);
}

void *answer_all (void *context)
{
    coordinator *own = context;
    for (px_question *asked; px_peer_question (own->plan.peer, PX_FOREVER, &asked) == PX_OK;) {
        PXI_DELAY ("coordinator.answer");
        commit_prepare ();
        answer (own, asked);
        pthread_mutex_lock (&own->lock);
        bool has_waiting = own->waiting.size;
        pthread_mutex_unlock (&own->lock);
        if (has_waiting && own->plan.wake)
            own->plan.wake (own->plan.context);
    }
    return NULL;
}

uint64_t coordinator_tick (coordinator *of, uint64_t turn)
{
    coordinator_lock_now (of);
    of->turn_ns = turn == of->turn ? of->turn_ns : of->now_ns;
    of->turn = turn;
    leases_expire (of->leases, of->now_ns);
    text waiting = of->waiting;
    of->waiting = (text){0};
    pthread_mutex_unlock (&of->lock);
    for (size_t i = 0; i < waiting.size / sizeof (px_question *); i++)
        answer (of, ((px_question **)(void *)waiting.bytes)[i]);
    free (waiting.bytes);
    return waiting.size ? pxi_clock_ns () + RETRY_NS : PX_FOREVER;
}
