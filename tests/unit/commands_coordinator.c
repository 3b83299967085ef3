/* The attempt that may run a command in place. This file replaces the library's queue of questions. The coordinator
 * gets no ticks, so no claim expires. */
#include <criterion/criterion.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/ask.h>

#include "commands/files/coordinator.h"
#include "commands/protocol/questions.h"

enum { SERIAL = 7, CLAIMS_MAX = 8, WAITS = -1 /* in place of a reply_kind */ };

typedef struct claim {
    px_question question;
    question_head head;
    int reply;
} claim;

static coordinator *the_coordinator;
static claim claims[CLAIMS_MAX];
static unsigned n_claims;
static sem_t posted, handled;
static atomic_bool has_ended;

/* A thread of the coordinator that returns for another question has answered or deferred its previous one. */
px_err px_peer_question (px_peer *peer, uint64_t deadline_ns, px_question **question)
{
    static _Thread_local bool had_question;
    if (had_question)
        sem_post (&handled);
    sem_wait (&posted);
    if (has_ended) {
        sem_post (&posted); /* for the next thread */
        return PX_EEND;
    }
    had_question = true;
    *question = &claims[n_claims - 1].question;
    return PX_OK;
}

px_err px_question_answer (px_question **question, const void *bytes, size_t size)
{
    reply_head head;
    memcpy (&head, bytes, sizeof head);
    ((claim *)*question)->reply = (int)head.kind;
    *question = NULL;
    return PX_OK;
}

px_err px_question_answer_owned (px_question **question, void *bytes, size_t size)
{
    const px_err err = px_question_answer (question, bytes, size);
    free (bytes);
    return err;
}

void px_peer_questions_end (px_peer *peer)
{
    has_ended = true;
    sem_post (&posted);
}

/* Return the coordinator's immediate reply. */
static int ask_about (question_kind kind, const char *peer, pid_t pid, uint64_t attempt)
{
    claim *next = &claims[n_claims++];
    *next = (claim){{.peer_name = peer, .bytes = &next->head, .size = sizeof next->head},
                    {kind, (uint32_t)pid, SERIAL, .attempt = attempt},
                    WAITS};
    sem_post (&posted);
    sem_wait (&handled);
    return next->reply;
}

static int ask (const char *peer, pid_t pid, uint64_t attempt)
{
    return ask_about (QUESTION_CLAIM, peer, pid, attempt);
}

static void open_coordinator (void)
{
    sem_init (&posted, 0, 0);
    sem_init (&handled, 0, 0);
    the_coordinator = coordinator_open (&(coordinator_plan){.own_peer = "own", .claims_max = 1});
    cr_assert (
        coordinator_add (the_coordinator, &(coordinator_ticket){.serial = SERIAL, .number = 1}));
}

static void close_coordinator (void)
{
    coordinator_close (&the_coordinator);
}

TestSuite (coordinator, .init = open_coordinator, .fini = close_coordinator);

/* The first attempt was cancelled while its claim was granted, so it never gives the claim back. */
Test (coordinator, the_next_attempt_of_a_process_takes_over_its_claim)
{
    cr_assert_eq (ask ("own", getpid (), 10), REPLY_GO);
    cr_assert_eq (ask ("own", getpid (), 20), REPLY_GO, "the command would stall for a minute");
}

Test (coordinator, no_other_attempt_takes_over_a_claim)
{
    cr_assert_eq (ask ("own", getpid (), 20), REPLY_GO);
    cr_assert_eq (ask ("own", getpid (), 10), WAITS, "an earlier claim that arrives late");
    cr_assert_eq (ask ("own", getpid () + 1, 30), WAITS, "another process");
    cr_assert_eq (ask ("other", getpid (), 40), WAITS, "the same pid in another pid namespace");
}

Test (coordinator, only_the_own_peer_may_ask_about_a_private_ticket)
{
    coordinator_remove (the_coordinator, SERIAL);
    cr_assert (coordinator_add (
        the_coordinator, &(coordinator_ticket){.serial = SERIAL, .number = 1, .is_private = true}));
    cr_assert_eq (ask ("other", getpid (), 10), REPLY_DONE);
    cr_assert_eq (ask ("own", getpid (), 20), REPLY_GO);
}

static void allow_direct (void)
{
    coordinator_remove (the_coordinator, SERIAL);
    cr_assert (coordinator_add (
        the_coordinator,
        &(coordinator_ticket){.serial = SERIAL, .number = 1, .allows_direct = true}));
}

/* A direct result would cancel the attempt in place, perhaps between two of its writes. */
Test (coordinator, no_attempt_runs_in_place_while_another_may_return_a_direct_result)
{
    allow_direct ();
    ask_about (QUESTION_BEGIN, "far", 0, 10);
    ask_about (QUESTION_LOOK, "far", 0, 10);
    ask_about (QUESTION_ALIVE, "other", 0, 15);
    cr_assert_eq (ask ("own", getpid (), 20), REPLY_BACK);
    ask_about (QUESTION_ALIVE, "far", 0, 10);
    cr_assert_eq (ask ("own", getpid (), 30), REPLY_GO, "after its first heartbeat");
}

Test (coordinator, no_direct_result_is_allowed_after_a_claim)
{
    allow_direct ();
    cr_assert_eq (ask ("own", getpid (), 10), REPLY_GO);
    cr_assert_eq (ask_about (QUESTION_BEGIN, "far", 0, 20), WAITS);
    cr_assert_eq (ask ("own", getpid (), 30), REPLY_GO);
}

Test (coordinator, a_direct_result_counts_only_if_it_is_the_first)
{
    allow_direct ();
    ask_about (QUESTION_BEGIN, "far", 0, 10);
    ask_about (QUESTION_FINISH, "own", getpid (), 20);
    cr_assert_not (coordinator_accept (the_coordinator, SERIAL));
}
