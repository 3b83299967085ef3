/* The locks and reservations that the submitter keeps for running attempts, in virtual time. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "commands/files/leases.h"
#include "commands/protocol/questions.h"
#include "commands_tree.h"

#define SECOND_NS UINT64_C (1000000000)

enum { NO_REPLY = -1 };

static leases *all;

static void begin (void)
{
    cr_assert (tree_shell ("touch lock"));
    tree_begin_command ((exports_names){0});
    cr_assert (all = leases_new ());
}

static lease_client visit (uint64_t serial, uint64_t attempt, uint64_t now_s)
{
    return (lease_client){.serial = serial,
                          .attempt = attempt,
                          .now_ns = now_s * SECOND_NS,
                          .age_ns = now_s * SECOND_NS};
}

/* Return the offset of the first record of this kind in the reply. */
static int ask (lease_client by, const record *request, record_kind kind)
{
    text question = {0}, reply = {0};
    record told;
    int found = NO_REPLY;
    record_add (&question, request);
    text_add (&reply, (const char *)&(reply_head){.kind = REPLY_GO}, sizeof (reply_head));
    leases_renew (all, &by);
    leases_serve (all, &by, tree_command, question.bytes, question.size, &reply);
    record_reader from =
        records_of (reply.bytes + sizeof (reply_head), reply.size - sizeof (reply_head));
    while (found == NO_REPLY && record_next (&from, &told))
        found = told.kind == kind ? (int)told.offset : NO_REPLY;
    free (question.bytes);
    free (reply.bytes);
    return found;
}

static int ask_lock (lease_client by, const char *path, uint32_t type, record_kind kind)
{
    const lock_request asked = {.owner = 1, .type = type, .is_whole = true};
    const record request = {.kind = RECORD_LOCK,
                            .state = tree_state (path),
                            .path = tree_path (path),
                            .bytes = &asked,
                            .size = sizeof asked};
    return ask (by, &request, kind);
}

static int lock (lease_client by, uint32_t type)
{
    return ask_lock (by, "lock", type, RECORD_LOCK);
}

static bool is_locked (void)
{
    int fd = open (tree_path ("lock"), O_RDONLY | O_CLOEXEC);
    bool is_busy = pxi_file_lock (fd, LOCK_EX | LOCK_NB) == PXI_LOCK_BUSY;
    close (fd);
    return is_busy;
}

/* Return true if the reply shows a reserved directory. */
static bool reserve (lease_client by, const char *path, uint32_t flags)
{
    const record request = {.kind = RECORD_RESERVATION, .flags = flags, .path = tree_path (path)};
    return ask (by, &request, RECORD_FILE) != NO_REPLY;
}

static bool settle (lease_client by)
{
    return leases_settle (all, &by);
}

TreeTest (commands_leases, a_twin_waits_for_a_lock_that_others_find_busy)
{
    begin ();
    cr_expect_eq (lock (visit (1, 1, 0), F_WRLCK), LOCK_IS_GRANTED);
    cr_expect_eq (lock (visit (2, 2, 0), F_WRLCK), LOCK_IS_BUSY);
    cr_expect_eq (lock (visit (1, 3, 0), F_WRLCK), LOCK_IS_DELAYED);
    leases_revoke (all, 1);
    cr_expect_not (is_locked ());
    leases_free (&all);
}

TreeTest (commands_leases, a_silent_attempt_loses_its_lock_and_is_told_so)
{
    begin ();
    cr_expect_eq (lock (visit (1, 1, 0), F_WRLCK), LOCK_IS_GRANTED);
    leases_expire (all, 4 * SECOND_NS);
    cr_expect (is_locked ());
    leases_expire (all, 6 * SECOND_NS);
    cr_expect_not (is_locked ());
    cr_expect_neq (ask_lock (visit (1, 1, 7), "lock", F_WRLCK, RECORD_ABORT), NO_REPLY);
    cr_expect_not (is_locked ());
    leases_free (&all);
}

TreeTest (commands_leases, a_commit_waits_for_its_locks_but_not_forever)
{
    begin ();
    for (uint64_t serial = 1; serial <= 2; serial++) {
        cr_expect_eq (lock (visit (serial, 1, 0), F_WRLCK), LOCK_IS_GRANTED);
        lock (visit (serial, 1, 0), F_UNLCK);
    }
    cr_expect_eq (lock (visit (3, 1, 0), F_RDLCK), LOCK_IS_GRANTED);
    cr_expect_not (settle (visit (1, 1, 1)));
    cr_expect (settle (visit (1, 1, 5)));
    cr_expect_null (leases_enter (all, 1));
    leases_revoke (all, 3);
    cr_expect (settle (visit (2, 1, 5)));
    lease *entered = leases_enter (all, 2);
    leases_expire (all, 60 * SECOND_NS);
    cr_expect (entered && is_locked ());
    leases_leave (all, 2, entered);
    cr_expect_not (is_locked ());
    leases_free (&all);
}

TreeTest (commands_leases, a_commit_does_not_wait_for_its_own_lock_on_a_published_file)
{
    begin ();
    for (int i = 0; i < 2; i++) {
        cr_expect_eq (ask_lock (visit (1, 1, 0), "log", F_WRLCK, RECORD_LOCK), LOCK_IS_GRANTED);
        ask_lock (visit (1, 1, 0), "log", F_UNLCK, RECORD_LOCK);
        cr_assert (tree_shell ("touch log"));
    }
    cr_expect (settle (visit (1, 1, 1)));
    leases_free (&all);
}

TreeTest (commands_leases, only_the_oldest_ordered_command_locks_and_only_exported_files)
{
    begin ();
    lease_client ahead = visit (1, 1, 0);
    ahead.is_ordered = ahead.is_ahead = true;
    cr_expect_eq (lock (ahead, F_WRLCK), LOCK_IS_GRANTED);
    cr_expect_not (is_locked ());
    cr_assert (tree_shell ("touch ../.private"));
    cr_expect_eq (ask_lock (visit (2, 1, 0), "/home/.private", F_WRLCK, RECORD_LOCK),
                  LOCK_IS_STALE);
    leases_free (&all);
}

TreeTest (commands_leases, a_commit_waits_for_a_reserved_directory_but_not_in_a_cycle)
{
    begin ();
    cr_expect_not (reserve (visit (1, 1, 0), "one", RESERVATION_BEGINS));
    cr_expect_not (reserve (visit (1, 2, 0), "one", RESERVATION_BEGINS), "a twin sees none");
    cr_expect (reserve (visit (2, 3, 0), "one", RESERVATION_BEGINS));
    cr_expect_not (reserve (visit (2, 3, 0), "two", RESERVATION_BEGINS));
    reserve (visit (2, 3, 0), "one", RESERVATION_AWAITS);
    cr_expect_not (settle (visit (2, 3, 1)));
    reserve (visit (1, 1, 1), "two", RESERVATION_AWAITS);
    cr_expect (settle (visit (1, 1, 1)));
    cr_expect_not (settle (visit (2, 3, 2)));
    leases_revoke (all, 1);
    cr_expect (settle (visit (2, 3, 2)));
    leases_free (&all);
}
