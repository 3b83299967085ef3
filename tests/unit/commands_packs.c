/* Which requests are referred to packs, and the choice of system software. */
#include <stdlib.h>
#include <string.h>

#include "commands/files/packs.h"
#include "commands/host/system.h"
#include "commands_tree.h"
#include "core/limits.h"

#define SOFTWARE "/usr/bin/env"

static packs_visit visit_of (const char *peer, uint64_t submitted_ms, uint64_t now_ms)
{
    return (packs_visit){tree_command, peer, 0, submitted_ms * PXI_MS, now_ms * PXI_MS};
}

/* Ask as a host does. Return the referral, which is empty if the submitter has answered. */
static pack_referral ask (packs *in, packs_visit by, record_kind kind, const char *path)
{
    text request = {0}, reply = {0}, rest = {0};
    pack_referral found = {0};
    record told;
    record_add (&request, &(record){kind, .state = file_state_at (path), .path = path});
    if (packs_refer (in, &by, records_of (request.bytes, request.size), &reply, &rest)) {
        record_reader from = records_of (reply.bytes, reply.size);
        cr_assert (record_next (&from, &told) && told.kind == RECORD_PACKS);
        memcpy (&found, told.bytes, sizeof found);
    } else {
        cr_assert (serve_requests (by.command, request.bytes, request.size, &reply));
        packs_collect (in, &by, records_of (reply.bytes, reply.size));
    }
    cr_expect_eq (rest.size, 0);
    free (request.bytes);
    free (reply.bytes);
    return found;
}

static packs *begin (void)
{
    cr_assert (tree_shell ("echo x >small"));
    tree_settle ();
    tree_begin_command ((exports_names){0});
    return packs_new ();
}

TreeTest (commands_packs, only_another_host_is_referred_and_only_once)
{
    packs *all = begin ();
    cr_expect_eq (ask (all, visit_of ("a", 1, 10), RECORD_WANT_FILE, SOFTWARE).end, 0);
    cr_expect_eq (ask (all, visit_of ("a", 1, 10), RECORD_WANT_FILE, SOFTWARE).end, 0);
    const pack_referral second = ask (all, visit_of ("b", 1, 10), RECORD_WANT_FILE, SOFTWARE);
    cr_expect (second.first == 0 && second.fresh == 0 && second.end == 1 && second.wait_ns);
    packs_visit again = visit_of ("b", 1, 11);
    again.next = second.end;
    cr_expect_eq (ask (all, again, RECORD_WANT_FILE, SOFTWARE).end, 0);
    packs_free (all);
}

TreeTest (commands_packs, a_pack_that_was_read_never_changes)
{
    packs *all = begin ();
    ask (all, visit_of ("a", 1, 10), RECORD_WANT_FILE, SOFTWARE);
    const text first = packs_read (all, 0);
    ask (all, visit_of ("a", 1, 10), RECORD_WANT_FILE, "/usr/bin");
    const text second = packs_read (all, 0), missing = packs_read (all, 2);
    cr_expect (first.size && first.size == second.size && !missing.size);
    cr_expect_eq (ask (all, visit_of ("b", 1, 10), RECORD_WANT_FILE, "/usr/bin").first, 1);
    free (first.bytes);
    free (second.bytes);
    packs_free (all);
}

TreeTest (commands_packs, metadata_is_newer_than_the_submission_but_contents_do_not_age)
{
    packs *all = begin ();
    const char *path = "/usr/include/errno.h";
    ask (all, visit_of ("a", 1, 10), RECORD_WANT_FILE, path);
    ask (all, visit_of ("a", 1, 10), RECORD_WANT_BLOCK, path);
    const pack_referral late = ask (all, visit_of ("b", 20, 30), RECORD_WANT_BLOCK, path);
    cr_expect (late.end == 1 && late.fresh == 1 && !late.wait_ns);
    cr_expect_eq (ask (all, visit_of ("b", 20, 30), RECORD_WANT_FILE, path).end, 0);
    cr_expect_eq (ask (all, visit_of ("c", 20, 30), RECORD_WANT_FILE, path).fresh, 1);
    cr_expect_eq (ask (all, visit_of ("d", 1, 60000), RECORD_WANT_FILE, path).end, 0);
    packs_free (all);
}

TreeTest (commands_packs, nothing_writable_or_hidden_is_collected)
{
    packs *all = begin ();
    const char *const paths[] = {tree_path ("small"), tree_path ("/home/.ssh"), "/etc/passwd"};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        for (record_kind kind = RECORD_WANT_FILE; kind <= RECORD_WANT_BLOCK; kind++)
            ask (all, visit_of ("a", 1, 10), kind, paths[i]);
    }
    cr_expect_eq (packs_read (all, 0).size, 0);
    packs_free (all);
}

TreeTest (commands_packs, old_packs_are_dropped)
{
    packs *all = begin ();
    for (uint64_t ms = 2000; ms < 2000000; ms += 2000)
        ask (all, visit_of ("a", ms, ms), RECORD_WANT_FILE, SOFTWARE);
    cr_expect_eq (packs_read (all, 0).size, 0);
    cr_expect_eq (ask (all, visit_of ("b", 1, 1999999), RECORD_WANT_FILE, SOFTWARE).first, 998);
    packs_free (all);
}

Test (commands_system, the_choice_of_software)
{
    static const struct {
        system_offer offer;
        bool is_different, was_missed;
        system_use chosen;
    } cases[] = {
        {{.use = SYSTEM_RESTARTS, .if_different = DIFFERENCE_BORROWS}, 0, 0, SYSTEM_RESTARTS},
        {{.use = SYSTEM_RESTARTS, .if_different = DIFFERENCE_BORROWS}, 1, 0, SYSTEM_BORROWED},
        {{.use = SYSTEM_RESTARTS, .if_different = DIFFERENCE_REPORTED}, 1, 0, SYSTEM_RESTARTS},
        {{.use = SYSTEM_RESTARTS}, 1, 1, SYSTEM_UNDECIDED},
        {{.use = SYSTEM_RESTARTS, .has_suspected = 1}, 1, 1, SYSTEM_RESTARTS},
        {{.use = SYSTEM_RESTARTS, .is_once = 1}, 1, 0, SYSTEM_WARNS},
        {{.use = SYSTEM_WARNS, .if_different = DIFFERENCE_BORROWS}, 1, 1, SYSTEM_WARNS},
        {{.use = SYSTEM_BORROWED}, 0, 0, SYSTEM_BORROWED},
        {{.use = SYSTEM_UNDECIDED}, 0, 0, SYSTEM_WARNS}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        cr_expect_eq (system_choose (&cases[i].offer, cases[i].is_different, cases[i].was_missed),
                      cases[i].chosen, "case %zu", i);
}
