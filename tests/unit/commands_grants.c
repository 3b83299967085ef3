/* Grants for blocks: what one opens, and what it does not. */
#include <stdlib.h>
#include <string.h>

#include "commands/files/grants.h"
#include "commands_tree.h"

enum { LAST_BYTES = 100000 };

static void begin (const char *input)
{
    cr_assert (
        tree_shell ("head -c 1148576 /dev/urandom >big && cp big ../secret && echo x >small"));
    tree_settle ();
    tree_begin_command ((exports_names){.inputs = LIST (input)});
}

/* Return the reply to a request for a block. The caller frees its bytes. */
static text request (const char *path, uint64_t offset, record *told)
{
    text question = {0}, reply = {0};
    record_add (&question, &(record){RECORD_WANT_BLOCK, WANT_GRANT, offset, tree_state (path),
                                     .path = tree_path (path)});
    cr_assert (serve_requests (tree_command, question.bytes, question.size, &reply));
    record_reader from = records_of (reply.bytes, reply.size);
    cr_assert (record_next (&from, told));
    free (question.bytes);
    return reply;
}

static record_kind kind_of_reply (const char *path, uint32_t flags)
{
    record told;
    free (request (path, 0, &told).bytes);
    cr_expect_eq (told.flags, flags, "%s", path);
    return told.kind;
}

/* Return the size of the block that a grant opens; 0 = none. */
static size_t redeem (const record *grant)
{
    text shown = {0};
    size_t size = 0;
    record_add (&shown, grant);
    void *block = grants_read (shown.bytes, shown.size, &size);
    free (shown.bytes);
    size = block ? size : 0;
    free (block);
    return size;
}

TreeTest (commands_grants, a_grant_opens_only_its_own_block)
{
    record grant;
    begin ("x");
    const text reply = request ("big", BLOCK_BYTES, &grant);
    cr_assert_eq (grant.kind, RECORD_GRANT);
    cr_expect_eq (redeem (&grant), LAST_BYTES);
    record other = grant;
    other.offset = 0;
    cr_expect_eq (redeem (&other), 0);
    other = grant;
    other.path = tree_path ("/home/secret");
    other.state = tree_state ("/home/secret");
    cr_expect_eq (redeem (&other), 0);
    cr_assert (tree_shell ("echo changed | dd of=big conv=notrunc status=none"));
    cr_expect_eq (redeem (&grant), 0);
    free (reply.bytes);
}

TreeTest (commands_grants, small_and_private_files_get_none)
{
    begin ("x");
    cr_expect_eq (kind_of_reply ("small", 0), RECORD_BLOCK);
    cr_expect_eq (kind_of_reply ("/home/secret", BLOCK_REFUSED), RECORD_BLOCK);
}

TreeTest (commands_grants, an_input_gets_one_when_it_is_requested_again)
{
    begin ("big");
    cr_expect_eq (kind_of_reply ("big", 0), RECORD_BLOCK);
    cr_expect_eq (kind_of_reply ("big", 0), RECORD_GRANT);
}
