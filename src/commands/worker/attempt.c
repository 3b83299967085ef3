#include "commands/worker/attempt.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/ask.h>

#include "base/clock.h"
#include "base/delay.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/policy/fallback.h"
#include "commands/worker/misses.h"
#include "commands/worker/outflow.h"
#include "commands/worker/setup.h"
#include "commands/worker/wait.h"

/* The attempts of this process that have asked for a claim, and have not ended. */
static pxi_list claims = {&claims, &claims};
static pxi_list claimants = {&claimants, &claimants}; /* tasks that wait for one of them to end */
static pthread_mutex_t claims_lock = PTHREAD_MUTEX_INITIALIZER;

void attempt_begin_question (work *of, question_kind kind, text *question)
{
    if (!of->attempt)
        of->attempt = pxi_mix64 (pxi_clock_unix_ns () ^ px_task_peer_id (of->task)) >> 1 | 1;
    const question_head head = {kind,
                                of->setup->is_own || of->setup->is_same_host ? (uint32_t)getpid ()
                                                                             : 0,
                                of->request->serial,
                                of->attempt,
                                of->setup->mounts.proof,
                                kind == QUESTION_LOOK ? vroot_next_pack (of->root) : 0,
                                of->watch.running,
                                of->watch.started_ns ? pxi_clock_ns () - of->watch.started_ns : 0};
    /* It is stored only once, since other threads begin the heartbeats of a waiting attempt. */
    if (of->may_be_direct && !question_keeps_direct (kind))
        of->may_be_direct = false;
    question->size = 0;
    text_add (question, (const char *)&head, sizeof head);
}

/* A submitter that is lost wants nothing any more. */
reply_kind attempt_ask (work *of, question_kind kind, const void *bytes, size_t size,
                        record_reader *records)
{
    text question = {0};
    const void *answer;
    size_t answer_size = 0;
    reply_head reply = {REPLY_DONE, 0};
    attempt_begin_question (of, kind, &question);
    text_add (&question, size ? bytes : "", size);
    PXI_DELAY ("attempt.ask");
    px_err err = question.failed
                     ? PX_ENOMEM
                     : px_task_ask (of->task, question.bytes, question.size, &answer, &answer_size);
    free (question.bytes);
    PXI_DELAY ("attempt.answered");
    of->err = of->err ? of->err : err;
    bool has_reply = err == PX_OK && answer_size >= sizeof reply;
    if (has_reply)
        memcpy (&reply, answer, sizeof reply);
    if (records)
        *records =
            has_reply ? records_of ((const char *)answer + sizeof reply, answer_size - sizeof reply)
                      : records_of ("", 0);
    of->submitter_ns = reply.now_ns;
    of->is_unwanted |= reply.kind == REPLY_DONE;
    return (reply_kind)reply.kind;
}

/* A call of peer-cc is a job of its own and has no other mode, so a probe would only cost time. */
vroot_support attempt_probe_root (const command_plan *plan, const command_place *place,
                                  px_reason *why)
{
    if (!vroot_is_installed (why))
        return why->code == PXI_WHY_LACKS_ROOT ? VROOT_UNSUPPORTED : VROOT_UNKNOWN;
    return plan->is_call ? VROOT_SUPPORTED : vroot_probe (place, why);
}

/* A call of peer-cc is a job of its own, which would have to ask again. */
bool attempt_find_mounts (work *of)
{
    const command_plan *plan = of->plan;
    file_state seen[MOUNT_PLACES];
    record_reader reply;
    if (!plan->has_coordinator || plan->is_call || plan->ignores_mounts ||
        plan->modes == MODES_COPY || plan->isolates ||
        (!(plan->modes & MODES_SHARED) && geteuid () != of->place.from.host.user) ||
        !mounts_look (&of->place, seen))
        return true;
    if (attempt_ask (of, QUESTION_MOUNTS, seen, sizeof seen, &reply) != REPLY_GO)
        return false;
    mounts_learn (&of->setup->mounts, &of->place, seen, reply);
    return true;
}

bool attempt_agree_on_mode (work *of, file_mode *mode)
{
    record_reader reply = {0};
    if (!of->plan->has_coordinator || of->plan->is_call)
        return true;
    if (attempt_ask (of, QUESTION_MODE, &(uint8_t){(uint8_t)*mode}, 1, &reply) != REPLY_GO ||
        reply.at == reply.end)
        return false;
    *mode = (file_mode)reply.at[0];
    return true;
}

bool attempt_has_twin (work *of)
{
    return of->plan->has_coordinator &&
           attempt_ask (of, QUESTION_ALONE, NULL, 0, NULL) == REPLY_BACK;
}

void attempt_tell_waiting (work *of, px_idle_cause cause, uint32_t n)
{
    static _Atomic uint64_t told_ns;
    const uint64_t now_ns = pxi_clock_ns ();
    if (!attempt_can_ask (of) || now_ns < told_ns + QUESTION_WAITING_NS)
        return;
    told_ns = now_ns;
    attempt_ask (of, QUESTION_WAITING, &(waiting_head){cause, n}, sizeof (waiting_head), NULL);
}

/* Wait until no other attempt of this process is at the same command. False: the task is cancelled. */
static bool enter_claims (work *of)
{
    bool is_wanted = true;
    pthread_mutex_lock (&claims_lock);
    while (is_wanted && PXI_LIST_FIND (work, other, in_claims, &claims,
                                       other->plan->nonce == of->plan->nonce &&
                                           other->request->serial == of->request->serial))
        is_wanted = wait_on (&claimants, &claims_lock, of->task, UINT64_MAX);
    if (is_wanted)
        pxi_list_add_last (&claims, &of->in_claims);
    pthread_mutex_unlock (&claims_lock);
    return is_wanted;
}

reply_kind attempt_claim (work *of)
{
    if (!of->plan->has_coordinator)
        return REPLY_GO;
    if (!enter_claims (of)) {
        of->err = PX_ECANCELLED;
        return REPLY_DONE;
    }
    of->attempt = pxi_clock_ns ();
    const px_reason *no_root = &of->setup->no_root;
    return attempt_ask (of, QUESTION_CLAIM, no_root, no_root->code ? sizeof *no_root : 0, NULL);
}

void attempt_end (work *of)
{
    pthread_mutex_lock (&claims_lock);
    if (of->in_claims.next)
        pxi_list_remove (&of->in_claims);
    wait_notify (&claimants);
    pthread_mutex_unlock (&claims_lock);
    text_free_all (of->live);
    free (of->used.bytes);
}

bool attempt_look (void *context, const text *requests, record_reader *reply)
{
    return !requests->failed &&
           attempt_ask (context, QUESTION_LOOK, requests->bytes, requests->size, reply) ==
               REPLY_GO &&
           reply->at != reply->end;
}

static void learn_snapshots (work *of, vroot_plan plan)
{
    size_t size = of->request->files_size;
    plan.ask = NULL;
    if (!(of->root = vroot_new (&plan)))
        return;
    vroot_learn (of->root, records_of (of->place.files, of->place.files_size), 0);
    vroot_learn (of->root, records_of ((const char *)of->request + of->size - size, size), 0);
}

/* The tasks of a persistent worker are one kind. Work that needs a GPU may not be able to run on the submitter. */
static system_offer make_offer (const work *of)
{
    const command_plan *plan = of->plan;
    system_offer offer = {.run = plan->run,
                          .use = *of->setup->lack ? SYSTEM_BORROWED : of->setup->system,
                          .if_different = plan->if_different,
                          .is_once = plan->once};
    if (offer.use != SYSTEM_RESTARTS)
        return offer;
    if (of->needs.gpus && offer.if_different == DIFFERENCE_BORROWS)
        offer.if_different = DIFFERENCE_REPORTED;
    char **words = plan->server ? NULL : work_words (of);
    offer.host = fingerprint_take (of->place.path, plan->run);
    offer.key = (pxi_checksum (&offer.host, sizeof offer.host) ^
                 (words ? fallback_key_of ((const char *const *)words).program : 0)) |
                1;
    free (words);
    return offer;
}

/* Ask whether the attempt may begin. `choice` is the submitter's RECORD_SOFTWARE. */
static reply_kind begin (work *of, const system_offer *offer, const char *lack, record *choice,
                         record_reader *facts)
{
    text requests = {0};
    record_add_head (&requests, &(record){RECORD_SOFTWARE, .path = "/",
                                          .size = sizeof *offer + strlen (lack) + 1});
    text_add (&requests, (const char *)offer, sizeof *offer);
    text_push (&requests, lack);
    const reply_kind reply = attempt_ask (of, QUESTION_BEGIN, requests.bytes, requests.size, facts);
    free (requests.bytes);
    record turn;
    record_reader first = *facts;
    of->may_be_direct = record_next (&first, &turn) && turn.kind == RECORD_TURN &&
                        (turn.flags & TURN_ALLOWS_DIRECT);
    if (!record_next (&first, choice) || choice->kind != RECORD_SOFTWARE)
        *choice = (record){.flags = SYSTEM_UNOBSERVED};
    return reply;
}

reply_kind attempt_open_root (work *of)
{
    char missed[PATH_MAX];
    record choice;
    record_reader facts;
    if (*of->place.live)
        of->live = work_patterns (of, of->place.live);
    system_offer offer = make_offer (of);
    vroot_plan plan = {.place = &of->place,
                       .key = offer.key,
                       .used = &of->used,
                       .keeps_software = of->setup->system == SYSTEM_WARNS,
                       .ask = attempt_look,
                       .task = of->task,
                       .context = of,
                       .is_persistent = of->plan->server != COMMAND_ENDS,
                       .is_once = of->plan->once,
                       .live = of->live,
                       .inputs = &of->setup->inputs,
                       .mounts = of->setup->mounts.proof ? &of->setup->mounts : NULL};
    if (of->plan->is_detached) {
        learn_snapshots (of, plan);
        return REPLY_GO;
    }
    if (of->root) {
        vroot_continue (of->root, &plan);
        return REPLY_GO;
    }
    reply_kind reply = begin (of, &offer, of->setup->lack, &choice, &facts);
    if (reply == REPLY_GO && choice.flags == SYSTEM_UNDECIDED) {
        offer.has_suspected = access (strcpy (missed, choice.path), F_OK) == 0;
        offer.use = offer.has_suspected ? offer.use : SYSTEM_BORROWED;
        of->borrows_on_trial = !offer.has_suspected && choice.state.size && !offer.is_once &&
                               offer.if_different != DIFFERENCE_BORROWS;
        reply = begin (of, &offer, offer.has_suspected ? "" : missed, &choice, &facts);
    }
    plan.system = (system_use)choice.flags;
    plan.differences = (uint32_t)choice.offset;
    if (reply == REPLY_GO && (of->root = vroot_new (&plan)))
        vroot_learn (of->root, facts, of->submitter_ns);
    return reply;
}

bool attempt_can_ask (const work *of)
{
    return of->plan->has_coordinator && !of->plan->is_detached;
}

bool attempt_is_observed (const work *of)
{
    return of->plan->modes != MODES_COPY && copy_can_observe ();
}

bool attempt_open_copy (work *of)
{
    const command_plan *plan = of->plan;
    const char *home =
        variables_get ((char *const *)(uintptr_t)of->place.ambient, "HOME", strlen ("HOME"));
    if (!of->copy && !(of->copy = copy_new (plan->server != COMMAND_ENDS)))
        return false;
    const bool may_retry = plan->has_fallback && !plan->has_need && !plan->is_detached;
    const system_use system = of->setup->system > SYSTEM_WARNS
                                  ? (may_retry ? SYSTEM_ABORTS : SYSTEM_WARNS)
                                  : of->setup->system;
    if (attempt_is_observed (of))
        copy_observe (of->copy, &(copy_plan){.place = &of->place,
                                             .home = home ? home : "",
                                             .task = of->task,
                                             .ask = attempt_can_ask (of) ? attempt_look : NULL,
                                             .context = of,
                                             .store = of->store,
                                             .system = system,
                                             .may_retry = may_retry,
                                             .is_once = plan->once,
                                             .is_detached = plan->is_detached,
                                             .is_driven = plan->is_driven});
    return true;
}

bool attempt_has_heartbeats (const work *of)
{
    return of->plan->has_coordinator && !of->err;
}

void attempt_send_heartbeats (work *by, const text *beats, record_reader *conflicts)
{
    attempt_ask (by, QUESTION_HEARTBEATS, beats->bytes, beats->size, conflicts);
}

void attempt_announce_end (work *of)
{
    if (of->plan->has_coordinator && !of->plan->is_call && !of->err)
        attempt_ask (of, QUESTION_ENDED, NULL, 0, NULL);
}

reply_kind attempt_publish (work *of, const text *question, record_reader *reply)
{
    return attempt_ask (of, QUESTION_PUBLISH, question->bytes, question->size, reply);
}

/* The file is on the disk, since it has all that the command wrote. */
int attempt_open_log (void)
{
    char path[PATH_MAX];
    const char *within = getenv ("TMPDIR");
    pxi_format (path, sizeof path, "%s/log-XXXXXX", within && *within ? within : "/tmp");
    int fd = mkostemp (path, O_CLOEXEC);
    return fd >= 0 && unlink (path) != 0 ? pxi_descriptor_close (fd) : fd;
}

int attempt_write_log (work *of)
{
    if (of->used.size && !work_is_aborted (of))
        misses_note_used (&(misses){.from = &of->place.from, attempt_look, of}, &of->used);
    of->used.size = 0;
    if (of->root && vroot_has_changes (of->root))
        vroot_keep_bytecode (of->root);
    if (!work_orders (of).stop)
        outflow_drain (of);
    /* A short command has written little, and saves the round trip. */
    if (of->watch.n_beats || work_orders (of).stop)
        attempt_announce_end (of);
    char **returns = *of->place.returns ? work_patterns (of, of->place.returns) : NULL;
    const bool is_small = of->root && !returns && !vroot_has_changes (of->root);
    int fd = *of->place.returns && !returns ? -1
             : is_small                     ? pxi_descriptor_memory ("log")
                                            : attempt_open_log ();
    if (fd >= 0 && !(of->copy ? copy_collect (of->copy, returns, fd)
                              : vroot_write_log (of->root, returns, fd)))
        fd = pxi_descriptor_close (fd);
    text_free_all (returns);
    if (of->plan->is_call && fd >= 0 && vroot_must_settle (of->root))
        attempt_ask (of, QUESTION_SETTLE, NULL, 0, NULL);
    return fd;
}

px_err attempt_leave (work *of)
{
    command_result receipt = of->result;
    receipt.output_size = receipt.error_size = receipt.files_size = receipt.note_size = 0;
    receipt.flags = RESULT_IS_RECEIPT;
    return of->err ? of->err : px_task_return (of->task, &receipt, sizeof receipt);
}

static bool is_direct (const work *of, size_t size)
{
    return of->may_be_direct && size <= DIRECT_MAX && (of->result.flags & RESULT_HAD_ROOT) &&
           !of->err && !vroot_has_changes (of->root) && !vroot_must_settle (of->root);
}

px_err attempt_finish (work *of, const void *results, size_t size, reply_kind *reply,
                       record_reader *written)
{
    bool asks = of->plan->has_coordinator && !of->plan->is_call && !is_direct (of, size);
    reply_kind found = asks ? attempt_ask (of, QUESTION_FINISH, results, size, written) : REPLY_GO;
    if (reply)
        *reply = found;
    return asks ? attempt_leave (of) : PX_OK;
}
