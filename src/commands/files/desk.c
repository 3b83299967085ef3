#include "commands/files/desk.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/ask.h>

#include "base/clock.h"
#include "base/delay.h"
#include "base/list.h"
#include "base/map.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/files/facts.h"
#include "commands/files/publications.h"
#include "commands/files/rules.h"
#include "commands/files/serve.h"
#include "commands/files/tenants.h"
#include "commands/protocol/detached.h"
#include "commands/protocol/outputs.h"
#include "commands/protocol/questions.h"

#define MS UINT64_C (1000000)
/* The desk's clock advances by at most this in a tick, so a stopped process (Ctrl-Z) takes no worker for lost. */
#define TICK_MAX_NS (DESK_TICK_NS + 200 * MS)
#define RETRY_NS (100 * MS) /* of a deferred question, whose obstacle may expire or die */
#define SILENT_NS (5 * QUESTION_ALIVE_NS) /* after which an attempt counts as lost, */
#define OWN_SILENT_NS                                                                              \
    (60 * QUESTION_ALIVE_NS) /* or one of this process's slots, which is more likely slow */
#define TURN_NS (300 * MS)   /* for the command whose turn it is to start somewhere */
#define SENDER_NS (10 * QUESTION_ALIVE_NS) /* without a chunk, until other senders get their turn */

enum { SENDERS_MAX = 32 /* at once: each needs a descriptor, and memory for a chunk */ };
enum { THREADS = 4, TICKETS_MAX = 1 << 20, LISTS = 5, WAITS = -1 /* in place of a reply_kind */ };

typedef struct ticket {
    pxi_list in_desk;
    desk_ticket told;
    text strings; /* of told.names */
    size_t n_strings[LISTS];
    exports *policy;           /* made at its first use */
    pthread_mutex_t receiving; /* protects the inbox and the streams */
    inbox outputs;
    streams streamed;
    uint64_t published[2]; /* the attempt and the sequence number of the last publication */
    publications live;
    bool is_stale; /* the attempt that has finished was */
    upload *log;   /* a large one between its validation and its commit */
    text written;  /* facts for the reply to a persistent worker */
    uint32_t n_users;
    bool is_done;
    uint64_t claimant; /* the attempt that runs in place; 0 = none */
    pid_t pid;         /* of the claimant */
    bool is_own;       /* the claimant is a slot of this process, so its pid is unique */
    uint64_t lost_ns;  /* by the desk's clock: when the claimant counts as lost */
    uint64_t quiet_ns; /* when a heartbeat is overdue */
    uint64_t runner, runner_lost_ns; /* the oldest living attempt, and when it counts as lost */
    desk_progress progress;
    uint64_t added_ns, expected_ns; /* the latter: when its outputs are overdue */
    uint64_t sender, sender_ns;     /* the attempt that may send chunks, and until when */
} ticket;

struct desk {
    desk_plan plan;
    pthread_t threads[THREADS];
    int n_threads;
    tenants *tenants;
    pthread_mutex_t committing;
    pthread_mutex_t lock; /* protects what follows, and the tickets */
    pxi_map by_serial;
    pxi_list tickets;
    table publishers; /* by the number of a command that has published: the name of that peer */
    table modes;      /* the file_mode of each host, as a byte */
    text waiting;     /* an array of questions */
    uint64_t now_ns, ticked_ns;
    uint64_t turn, turn_ns;
    uint64_t senders[SENDERS_MAX]; /* serial numbers plus 1 of the tickets that got a sender last */
    bool is_closing;
};

/* Lock the desk, and advance its clock. */
static void lock_now (desk *of)
{
    pthread_mutex_lock (&of->lock);
    uint64_t now_ns = pxi_clock_ns ();
    of->now_ns += pxi_min (now_ns - of->ticked_ns, TICK_MAX_NS);
    of->ticked_ns = now_ns;
}

/* ---- tickets ---------------------------------------------------------------------------------- */

bool desk_add (desk *to, const desk_ticket *added)
{
    const exports_names *names = &added->names;
    const char *const *const lists[LISTS] = {names->words, names->inputs, names->with,
                                             names->returns, names->arguments};
    ticket *made = malloc (sizeof *made);
    if (!made)
        return false;
    *made = (ticket){.told = *added, .receiving = PTHREAD_MUTEX_INITIALIZER, .n_users = 1};
    for (int i = 0; i < LISTS; i++) {
        while (lists[i] && lists[i][made->n_strings[i]])
            text_push (&made->strings, lists[i][made->n_strings[i]++]);
    }
    pthread_mutex_lock (&to->lock);
    made->added_ns = to->now_ns;
    bool is_added =
        !made->strings.failed && pxi_map_put_pointer (&to->by_serial, added->serial, made);
    if (is_added)
        pxi_list_add_last (&to->tickets, &made->in_desk);
    pthread_mutex_unlock (&to->lock);
    if (!is_added) {
        free (made->strings.bytes);
        free (made);
    }
    return is_added;
}

static void release (desk *in, ticket *of)
{
    pthread_mutex_lock (&in->lock);
    bool is_last = of && !--of->n_users;
    pthread_mutex_unlock (&in->lock);
    if (!is_last)
        return;
    tenants_evict (in->tenants, of->told.serial);
    exports_free (&of->policy);
    inbox_clear (&of->outputs);
    streams_clear (&of->streamed);
    publications_clear (&of->live);
    upload_free (&of->log);
    free (of->written.bytes);
    free (of->strings.bytes);
    free (of);
}

/* The lock is held. */
static ticket *acquire (desk *in, uint64_t serial)
{
    ticket *found = pxi_map_pointer (&in->by_serial, serial);
    if (found)
        found->n_users++;
    return found;
}

static ticket *find (desk *in, uint64_t serial)
{
    pthread_mutex_lock (&in->lock);
    ticket *found = acquire (in, serial);
    pthread_mutex_unlock (&in->lock);
    return found;
}

void desk_remove (desk *from, uint64_t serial)
{
    pthread_mutex_lock (&from->lock);
    ticket *removed = pxi_map_remove_pointer (&from->by_serial, serial);
    if (removed)
        pxi_list_remove (&removed->in_desk);
    pthread_mutex_unlock (&from->lock);
    release (from, removed);
}

/* Commands that run in place need no policy. NULL: out of memory, or no files are served. */
static const exports *policy_of (desk *in, ticket *of)
{
    const char *at = of->strings.size ? of->strings.bytes : "", *end = at + of->strings.size;
    const char **lists[LISTS];
    pthread_mutex_lock (&in->lock);
    exports *policy = of->policy;
    pthread_mutex_unlock (&in->lock);
    if (policy || !of->told.job)
        return policy;
    bool is_whole = true;
    for (int i = 0; i < LISTS; i++)
        is_whole &= (lists[i] = text_strings (&at, end, of->n_strings[i])) != NULL;
    exports *made =
        is_whole ? exports_for_command (of->told.job, &(exports_names){lists[0], lists[1], lists[2],
                                                                       lists[3], lists[4]})
                 : NULL;
    for (int i = 0; i < LISTS; i++)
        free (lists[i]);
    pthread_mutex_lock (&in->lock);
    policy = of->policy = of->policy ? of->policy : made;
    pthread_mutex_unlock (&in->lock);
    if (policy != made)
        exports_free (&made);
    return policy;
}

/* ---- deciding, with the lock held ------------------------------------------------------------- */

/* Only a process of this host can have a claim. */
static bool is_claimed (const desk *in, const ticket *of)
{
    return of->claimant && !of->is_done && in->now_ns < of->lost_ns &&
           (kill (of->pid, 0) == 0 || errno != ESRCH);
}

/* A command waits in its slot for its turn as long as the earlier one makes progress without that slot. */
static int wait_for_turn (const desk *in)
{
    const ticket *first = NULL;
    PXI_LIST_EACH_OF (ticket, at, in_desk, &in->tickets)
        first = at->told.number == in->turn ? at : first;
    if (first && (first->is_done || in->now_ns < first->quiet_ns))
        return WAITS;
    return in->turn && !(first && first->told.is_local) && in->now_ns - in->turn_ns < TURN_NS
               ? WAITS
               : REPLY_BACK;
}

static int decide_claim (const desk *in, const ticket *of)
{
    uint32_t n_claims = 0;
    if (in->plan.is_ordered)
        return of->told.number == in->turn ? REPLY_GO : wait_for_turn (in);
    if (!in->plan.claims_max)
        return REPLY_GO;
    PXI_LIST_EACH_OF (ticket, at, in_desk, &in->tickets)
        n_claims += is_claimed (in, at);
    return n_claims < in->plan.claims_max ? REPLY_GO : WAITS;
}

static bool has_sender (const desk *in, const ticket *of)
{
    return of && !of->is_done && in->now_ns < of->sender_ns;
}

/* One attempt of a command sends at a time, so that the disk needs room for its output only once. */
static int decide_chunk (desk *in, ticket *of, uint64_t attempt)
{
    if (!has_sender (in, of)) {
        size_t i = 0;
        while (i < SENDERS_MAX &&
               has_sender (in, pxi_map_pointer (&in->by_serial, in->senders[i] - 1)))
            i++;
        if (i == SENDERS_MAX)
            return WAITS;
        in->senders[i] = of->told.serial + 1;
    } else if (of->sender != attempt && of->claimant != attempt) {
        return WAITS;
    }
    of->sender = attempt;
    of->sender_ns = in->now_ns + SENDER_NS;
    return REPLY_GO;
}

/* A worker sends no heartbeats while it collects files, which may take as long as the command took to write them. */
static void note_progress (const desk *in, ticket *of, question_kind kind, const char *peer)
{
    if (!of->claimant && kind != QUESTION_FINISH) /* which may return an unstarted command */
        pxi_format (of->progress.peer, sizeof of->progress.peer, "%s", peer);
    if (kind == QUESTION_ENDED || kind == QUESTION_CHUNK)
        of->expected_ns =
            in->now_ns + SENDER_NS + (kind == QUESTION_ENDED ? in->now_ns - of->added_ns : 0);
}

static tenant_visit visit_of (const desk *in, const ticket *of, const question_head *head)
{
    return (tenant_visit){.serial = of->told.serial,
                          .attempt = head->attempt,
                          .now_ns = in->now_ns,
                          .age_ns = in->now_ns - of->added_ns,
                          .is_ordered = in->plan.is_ordered,
                          .is_ahead = in->plan.is_ordered && of->told.number != in->turn,
                          .has_claimant = of->claimant != head->attempt && is_claimed (in, of)};
}

/* Return the name of the peer that has last published live files of a command, which may have had another ticket then.
 * NULL: there is none, or no memory. */
static char *publisher_of (desk *in, const ticket *of, bool adds)
{
    char key[32];
    pxi_format (key, sizeof key, "%llu", (unsigned long long)of->told.number);
    return adds ? table_get (&in->publishers, key, PX_NAME_SIZE_MAX + 1)
                : table_find (&in->publishers, key);
}

/* Runs in place and commits change live files, too. Return false for a publication that must wait. */
static bool decide_live (desk *in, ticket *of, const question_head *head, const char *peer)
{
    const char *before = publisher_of (in, of, false);
    if (publications_meet (&of->live, head->attempt) && before && *before &&
        head->kind != QUESTION_FINISH)
        in->plan.note_resumed (in->plan.context, of->told.number, peer, before);
    if (head->kind == QUESTION_CLAIM || head->kind == QUESTION_FINISH)
        of->is_stale = !publications_grant (&of->live, head->attempt);
    return head->kind != QUESTION_PUBLISH || !in->plan.is_ordered || of->told.number == in->turn;
}

/* Return a reply_kind, or WAITS. */
static int decide (desk *in, ticket *of, const question_head *head, const char *peer)
{
    if (!of || of->is_done || in->is_closing ||
        (head->kind > QUESTION_ALONE && head->kind != QUESTION_SETTLE))
        return REPLY_DONE;
    const tenant_visit visit = visit_of (in, of, head);
    tenants_renew (in->tenants, &visit);
    bool is_oldest = of->runner == head->attempt || in->now_ns >= of->runner_lost_ns;
    if (head->kind == QUESTION_ALONE || (head->kind == QUESTION_STREAM && !is_oldest))
        return is_oldest ? REPLY_GO : REPLY_BACK;
    if (is_oldest) {
        of->runner = head->attempt;
        of->runner_lost_ns = in->now_ns + SILENT_NS;
    }
    bool is_own = in->plan.own_peer && !strcmp (peer, in->plan.own_peer);
    if (head->kind == QUESTION_CLAIM && of->claimant && of->claimant < head->attempt && is_own &&
        of->is_own && (uint32_t)of->pid == head->pid)
        of->claimant = head->attempt;
    bool is_claimant = of->claimant == head->attempt, is_twin = !is_claimant && is_claimed (in, of);
    if (is_twin && (head->kind == QUESTION_STREAM || head->kind == QUESTION_PUBLISH))
        return REPLY_BACK;
    if (is_twin)
        return head->kind == QUESTION_LOOK || head->kind == QUESTION_ALIVE ? REPLY_GO : WAITS;
    int reply = head->kind == QUESTION_CLAIM && !is_claimant ? decide_claim (in, of) : REPLY_GO;
    if (reply != REPLY_GO)
        return reply;
    if (head->kind == QUESTION_CLAIM)
        tenants_evict (in->tenants, of->told.serial);
    if ((head->kind == QUESTION_FINISH || head->kind == QUESTION_SETTLE) &&
        !tenants_settle (in->tenants, &visit))
        return WAITS;
    if (in->plan.note_resumed && !decide_live (in, of, head, peer))
        return REPLY_BACK;
    if (!is_claimant) {
        of->claimant = head->kind == QUESTION_CLAIM ? head->attempt : 0;
        of->pid = (pid_t)(head->pid & INT32_MAX);
        of->is_own = is_own;
    }
    of->lost_ns = in->now_ns + (is_own ? OWN_SILENT_NS : SILENT_NS);
    of->quiet_ns = in->now_ns + QUESTION_ALIVE_NS + TURN_NS;
    of->is_done = head->kind == QUESTION_FINISH;
    note_progress (in, of, (question_kind)head->kind, peer);
    return head->kind == QUESTION_CHUNK ? decide_chunk (in, of, head->attempt) : REPLY_GO;
}

/* ---- answering -------------------------------------------------------------------------------- */

/* A malformed chunk gets a reply without an offset, which fails its task. */
static void take_chunk (desk *in, ticket *of, uint64_t attempt, const char *bytes, size_t size,
                        text *to)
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
        policy = policy_of (in, of);
        pthread_mutex_lock (&in->lock);
        pxi_format (of->progress.file, sizeof of->progress.file, "%s",
                    strrchr (chunk.path, '/') + 1);
        of->progress.size = head.size;
        pthread_mutex_unlock (&in->lock);
    }
    pthread_mutex_lock (&of->receiving);
    uint64_t next = inbox_add (&of->outputs, policy, attempt, &head, &chunk);
    pthread_mutex_unlock (&of->receiving);
    record_add (to, &(record){RECORD_DATA, .offset = next, .path = "/"});
}

/* Answer requests, or validate the read set of a heartbeat. */
static reply_kind serve (desk *in, ticket *of, const question_head *head, const char *bytes,
                         size_t size, text *to)
{
    commit_fault fault = {0};
    const exports *policy = policy_of (in, of);
    const commit_plan check = {
        .command = policy, .log = bytes, .size = size, .is_ordered = in->plan.is_ordered};
    to->failed |= !policy;
    if (!policy || to->failed)
        return REPLY_GO;
    pthread_mutex_lock (&in->lock);
    const tenant_visit visit = visit_of (in, of, head);
    pthread_mutex_unlock (&in->lock);
    if (head->kind == QUESTION_ALIVE && commit_validate (&check, &fault) == COMMIT_CONFLICT) {
        record_add (to, &(record){RECORD_ABORT, ABORT_CHANGED, .offset = head->attempt,
                                  .path = record_path_is_valid (fault.path) ? fault.path : "/"});
        return REPLY_CONFLICT;
    }
    uint32_t turn = (visit.is_ordered ? TURN_IS_ORDERED : 0) |
                    (visit.is_ahead ? TURN_IS_AHEAD : 0) |
                    (policy->job->is_compiler ? TURN_IS_STRICT : 0);
    record_add (to, &(record){RECORD_TURN, turn, .offset = head->attempt, .path = "/"});
    if (head->kind == QUESTION_BEGIN)
        serve_start (policy, of->told.earlier, to);
    if (head->kind != QUESTION_ALIVE)
        tenants_serve (in->tenants, &visit, policy, bytes, size, to);
    return REPLY_GO;
}

static reply_kind publish (desk *in, ticket *of, uint64_t attempt, const char *bytes, size_t size,
                           text *to);

/* Return the reply to a question that was granted, and add its records. */
static reply_kind carry_out (desk *in, ticket *of, const question_head *head, const char *bytes,
                             size_t size, text *to)
{
    question_kind kind = (question_kind)head->kind;
    if (kind == QUESTION_CHUNK) {
        take_chunk (in, of, head->attempt, bytes, size, to);
        return REPLY_GO;
    }
    if (kind == QUESTION_STREAM) {
        const exports *policy = policy_of (in, of);
        pthread_mutex_lock (&of->receiving);
        if (policy)
            streams_receive (&of->streamed, policy, head->attempt, records_of (bytes, size), to);
        pthread_mutex_unlock (&of->receiving);
        return policy && !to->failed ? REPLY_GO : REPLY_BACK;
    }
    if (kind == QUESTION_PUBLISH)
        return publish (in, of, head->attempt, bytes, size, to);
    if (kind == QUESTION_FINISH) {
        if (!in->plan.finish || !in->plan.finish (in->plan.context, of->told.serial, bytes, size))
            return REPLY_CONFLICT;
        if (of->written.size && !of->written.failed)
            text_add (to, of->written.bytes, of->written.size);
        return REPLY_GO;
    }
    if (kind == QUESTION_CLAIM || kind == QUESTION_ENDED || kind == QUESTION_ALONE ||
        kind == QUESTION_SETTLE || (kind == QUESTION_ALIVE && !size))
        return REPLY_GO;
    return serve (in, of, head, bytes, size, to);
}

/* The submitter keeps the mode, because a host may run several executor processes for one run. */
static void answer_mode (desk *in, px_question *asked)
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

static void answer_heartbeats (desk *in, px_question *asked)
{
    text reply = {0};
    question_head head;
    uint64_t size;
    const char *at = (const char *)asked->bytes + sizeof head,
               *end = (const char *)asked->bytes + asked->size;
    text_add (&reply, (const char *)&(reply_head){REPLY_GO, (int64_t)pxi_clock_unix_ns ()},
              sizeof (reply_head));
    for (const char *one; (one = block_next (&at, end, &size)) && size >= sizeof head;) {
        memcpy (&head, one, sizeof head);
        head.kind = QUESTION_ALIVE;
        lock_now (in);
        ticket *of = head.attempt ? acquire (in, head.serial) : NULL;
        int kind = decide (in, of, &head, asked->peer_name);
        pthread_mutex_unlock (&in->lock);
        if (kind == REPLY_GO && in->plan.note_heartbeat)
            in->plan.note_heartbeat (in->plan.context, head.serial, head.attempt, asked->peer_name);
        if (kind == REPLY_GO)
            carry_out (in, of, &head, one + sizeof head, size - sizeof head, &reply);
        release (in, of);
    }
    px_question_answer (&asked, reply.bytes, reply.failed ? 0 : reply.size);
    free (reply.bytes);
}

/* Without memory for the records, the worker takes the files for changed, and the command runs again. */
static void answer (desk *in, px_question *asked)
{
    question_head head = {0};
    reply_head reply = {REPLY_DONE, 0};
    text bytes = {0};
    memcpy (&head, asked->bytes, pxi_min (asked->size, sizeof head));
    if (head.kind == QUESTION_HEARTBEATS && asked->size >= sizeof head) {
        answer_heartbeats (in, asked);
        return;
    }
    if (head.kind == QUESTION_MODE && asked->size > sizeof head) {
        answer_mode (in, asked);
        return;
    }
    lock_now (in);
    ticket *of = asked->size >= sizeof head && head.attempt ? acquire (in, head.serial) : NULL;
    int kind = decide (in, of, &head, asked->peer_name);
    if (kind == WAITS)
        text_add (&in->waiting, (const char *)&asked, sizeof asked);
    bool waits = kind == WAITS && !in->waiting.failed;
    pthread_mutex_unlock (&in->lock);
    text_add (&bytes, (const char *)&reply, sizeof reply);
    reply.kind = kind == REPLY_GO
                     ? carry_out (in, of, &head, (const char *)asked->bytes + sizeof head,
                                  asked->size - sizeof head, &bytes)
                 : kind == WAITS ? REPLY_BACK
                                 : (reply_kind)kind;
    reply.now_ns = (int64_t)pxi_clock_unix_ns ();
    if (!bytes.failed)
        memcpy (bytes.bytes, &reply, sizeof reply);
    if (!waits)
        px_question_answer (&asked, bytes.failed ? (void *)&reply : bytes.bytes,
                            bytes.failed ? sizeof reply : bytes.size);
    free (bytes.bytes);
    release (in, of);
}

static void *answer_all (void *context)
{
    desk *own = context;
    for (px_question *asked; px_peer_question (own->plan.peer, PX_FOREVER, &asked) == PX_OK;) {
        PXI_DELAY ("desk.answer");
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

uint64_t desk_tick (desk *of, uint64_t turn)
{
    lock_now (of);
    of->turn_ns = turn == of->turn ? of->turn_ns : of->now_ns;
    of->turn = turn;
    tenants_expire (of->tenants, of->now_ns);
    text waiting = of->waiting;
    of->waiting = (text){0};
    pthread_mutex_unlock (&of->lock);
    for (size_t i = 0; i < waiting.size / sizeof (px_question *); i++)
        answer (of, ((px_question **)(void *)waiting.bytes)[i]);
    free (waiting.bytes);
    return waiting.size ? pxi_clock_ns () + RETRY_NS : PX_FOREVER;
}

desk_progress desk_progress_of (desk *of, uint64_t serial)
{
    desk_progress found = {0};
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

/* ---- large outputs ---------------------------------------------------------------------------- */

/* `of` may be NULL. The log is taken last, and what other attempts have sent is dropped then. NULL: errno says why. */
static upload *take_output (ticket *of, uint64_t which, const void *reference, px_job *job)
{
    px_file file;
    memcpy (&file, reference, sizeof file);
    if (!of)
        return inbox_take (&(inbox){0}, which, &file, job);
    pthread_mutex_lock (&of->receiving);
    upload *taken = inbox_take (&of->outputs, which, &file, job);
    if (taken && which == OUTPUT_LOG)
        inbox_clear (&of->outputs);
    pthread_mutex_unlock (&of->receiving);
    return taken;
}

command_result *desk_receive (desk *by, px_job *job, const command_result *told, const char *more)
{
    const uint64_t sizes[OUTPUTS] = {told->output_size, told->error_size,
                                     told->files_size + told->note_size};
    upload *large[OUTPUTS] = {NULL};
    command_result head = *told;
    int error = 0;
    for (unsigned i = 0; i < OUTPUT_LOG && !error; i++) {
        if (!(told->flags & (uint32_t)RESULT_LARGE_OUTPUT << i))
            continue;
        ticket *of = by ? find (by, told->serial) : NULL;
        large[i] = take_output (of, i, more + i * sizes[0], job);
        error = large[i] ? large[i]->error : errno;
        *(i ? &head.error_size : &head.output_size) = large[i] ? large[i]->size : 0;
        if (of)
            release (by, of);
    }
    command_result *result = error ? NULL : malloc (command_result_size (&head));
    char *to = result ? mempcpy (result, &head, sizeof head) : NULL;
    for (int i = 0; to && i < OUTPUTS; more += sizes[i++]) {
        if (large[i])
            upload_move (large[i], to);
        else
            memcpy (to, more, sizes[i]);
        to += large[i] ? large[i]->size : sizes[i];
    }
    upload_free (&large[0]);
    upload_free (&large[1]);
    errno = error ? error : ENOMEM;
    return result;
}

static void fail_receiving (desk_verdict *found, const char *path, int error)
{
    *found = (desk_verdict){.answer = COMMIT_FAILED, .error = error};
    pxi_format (found->why, sizeof found->why, "its files cannot be received: %.300s%s%s", path,
                *path ? ": " : "", strerror (error));
}

upload *desk_take_log (desk *from, uint64_t serial, const void *files, px_job *job,
                       desk_verdict *found)
{
    ticket *of = find (from, serial);
    upload *log = of && of->log ? of->log : take_output (of, OUTPUT_LOG, files, job);
    if (of)
        of->log = NULL;
    if (!log || log->error) {
        fail_receiving (found, log && log->path && log->path[1] ? log->path : "",
                        log ? log->error : errno);
        upload_free (&log);
    }
    release (from, of);
    return log;
}

/* ---- commits ---------------------------------------------------------------------------------- */

static void add_written (const exports *policy, const void *log, size_t size, text *to)
{
    facts of = {.command = policy, .to = to};
    record change;
    for (record_reader from = records_of (log, size); record_next (&from, &change);) {
        if (change.kind == RECORD_WRITE)
            facts_add_entry (&of, change.path, 0);
    }
    facts_close (&of);
}

static void commit (desk *by, ticket *of, const void *log, size_t size, bool replays,
                    desk_verdict *found)
{
    commit_fault fault = {0};
    text why = {0};
    const exports *policy = policy_of (by, of);
    if (!policy)
        return;
    if (of->told.earlier)
        recall_learn (of->told.earlier, policy, log, size);
    PXI_DELAY ("desk.commit");
    pthread_mutex_lock (&of->receiving);
    pthread_mutex_lock (&by->committing);
    tenant *settled = tenants_enter (by->tenants, of->told.serial);
    const commit_plan plan = {policy,
                              log,
                              size,
                              .is_ordered = by->plan.is_ordered,
                              .is_consumed = of->log != NULL,
                              .streams = &of->streamed,
                              .holds_locks = tenants_hold,
                              .context = settled};
    if (of->is_stale) {
        fault = (commit_fault){.cause = ABORT_CHANGED};
        strcpy (fault.path, exports_directory (policy));
    }
    found->answer = of->is_stale ? COMMIT_CONFLICT
                    : replays    ? commit_run (&plan, &fault)
                                 : commit_validate (&plan, &fault);
    if (found->answer == COMMIT_DONE && by->plan.is_persistent)
        add_written (policy, log, size, &of->written);
    tenants_leave (by->tenants, of->told.serial, settled);
    pthread_mutex_unlock (&by->committing);
    pthread_mutex_unlock (&of->receiving);
    if (found->answer != COMMIT_DONE) {
        found->cause = fault.cause;
        found->error = fault.error;
        found->extent = fault.extent;
        commit_explain (policy, &fault, true, &why);
    }
    pxi_format (found->why, sizeof found->why, "%s", why.size ? why.bytes : "");
    free (why.bytes);
}

/* The ticket's `receiving` is locked. An attempt that another one has overtaken gets a conflict. */
static reply_kind commit_live (desk *in, ticket *of, uint64_t attempt, const upload *large,
                               const char *log, size_t size, text *to)
{
    commit_fault fault = {.cause = ABORT_CHANGED};
    const commit_plan plan = {.command = of->policy,
                              .log = large ? large->bytes : log,
                              .size = large ? large->size : size,
                              .is_ordered = in->plan.is_ordered,
                              .is_consumed = large != NULL,
                              .streams = &of->streamed};
    pthread_mutex_lock (&in->committing);
    pthread_mutex_lock (&in->lock);
    bool is_granted = !of->is_done && publications_grant (&of->live, attempt);
    pthread_mutex_unlock (&in->lock);
    commit_answer answer = is_granted ? commit_run (&plan, &fault) : COMMIT_CONFLICT;
    pthread_mutex_unlock (&in->committing);
    if (answer == COMMIT_DONE)
        return REPLY_GO;
    if (answer == COMMIT_FAILED && fault.extent == COMMIT_UNCHANGED)
        return REPLY_BACK; /* the last commit reports a disk that stays full */
    record_add (to, &(record){RECORD_ABORT, fault.cause,
                              .path = record_path_is_valid (fault.path)
                                          ? fault.path
                                          : exports_directory (of->policy)});
    return REPLY_CONFLICT;
}

static reply_kind publish (desk *in, ticket *of, uint64_t attempt, const char *bytes, size_t size,
                           text *to)
{
    publish_head head;
    px_file file;
    if (size < sizeof head || !in->plan.note_resumed || !policy_of (in, of))
        return REPLY_BACK;
    memcpy (&head, bytes, sizeof head);
    bytes += sizeof head;
    size -= sizeof head;
    if (head.is_large && size != sizeof file)
        return REPLY_BACK;
    pthread_mutex_lock (&of->receiving);
    reply_kind reply = REPLY_GO;
    if (of->published[0] != attempt || of->published[1] < head.sequence) {
        upload *large =
            head.is_large ? inbox_take (&of->outputs, OUTPUT_LOG, memcpy (&file, bytes, size), NULL)
                          : NULL;
        reply = head.is_large && (!large || large->error)
                    ? REPLY_BACK
                    : commit_live (in, of, attempt, large, bytes, size, to);
        upload_free (&large);
    }
    if (reply == REPLY_GO)
        memcpy (of->published, (uint64_t[]){attempt, head.sequence}, sizeof of->published);
    pthread_mutex_unlock (&of->receiving);
    pthread_mutex_lock (&in->lock);
    char *name = reply == REPLY_GO ? publisher_of (in, of, true) : NULL;
    if (name)
        strcpy (name, of->progress.peer);
    pthread_mutex_unlock (&in->lock);
    return reply;
}

static void take_log (desk *by, uint64_t serial, const void *files, size_t size, bool is_large,
                      px_job *job, bool replays, desk_verdict *found)
{
    ticket *of = find (by, serial);
    fail_receiving (found, "", ENOMEM);
    if (!of)
        return;
    if (is_large)
        of->log = desk_take_log (by, serial, files, job, found);
    if (of->log)
        commit (by, of, of->log->bytes, of->log->size, replays, found);
    else if (!is_large)
        commit (by, of, files, size, replays, found);
    if (replays || found->answer != COMMIT_DONE)
        upload_free (&of->log);
    release (by, of);
}

void desk_commit (desk *by, uint64_t serial, const void *files, size_t size, bool is_large,
                  px_job *job, desk_verdict *found)
{
    take_log (by, serial, files, size, is_large, job, true, found);
}

void desk_validate (desk *by, uint64_t serial, const void *files, size_t size, bool is_large,
                    px_job *job, desk_verdict *found)
{
    take_log (by, serial, files, size, is_large, job, false, found);
}

/* ---- the desk --------------------------------------------------------------------------------- */

desk *desk_open (const desk_plan *plan)
{
    desk *made = malloc (sizeof *made);
    if (!made)
        return NULL;
    *made = (desk){.plan = *plan,
                   .tenants = tenants_new (),
                   .committing = PTHREAD_MUTEX_INITIALIZER,
                   .lock = PTHREAD_MUTEX_INITIALIZER,
                   .ticked_ns = pxi_clock_ns ()};
    pxi_map_init (&made->by_serial, TICKETS_MAX, 1);
    pxi_list_init (&made->tickets);
    int error = ENOMEM;
    while (made->tenants && made->n_threads < THREADS &&
           !(error = pthread_create (&made->threads[made->n_threads], NULL, answer_all, made)))
        made->n_threads++;
    if (!made->n_threads)
        desk_close (&made);
    errno = error;
    return made;
}

void desk_close (desk **of)
{
    desk *closed = *of;
    if (!closed)
        return;
    px_peer_questions_end (closed->plan.peer);
    while (closed->n_threads)
        pthread_join (closed->threads[--closed->n_threads], NULL);
    closed->is_closing = true;
    if (closed->tenants)
        desk_tick (closed, 0);
    PXI_LIST_EACH_OF_SAFE (ticket, at, in_desk, &closed->tickets)
        desk_remove (closed, at->told.serial);
    tenants_free (&closed->tenants);
    table_clear (&closed->modes);
    table_clear (&closed->publishers);
    pxi_map_fini (&closed->by_serial);
    free (closed);
    *of = NULL;
}
