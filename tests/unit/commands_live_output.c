/* Live output, from the files of a command to the submitter's copy. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "commands/protocol/questions.h"
#include "commands/worker/preview.h"

static void add (live_output *to, uint64_t offset, const char *bytes)
{
    live_output_add (to, &(live_chunk){.offset = offset, .size = (uint32_t)strlen (bytes)}, bytes);
}

Test (live_output, takes_only_what_continues_it)
{
    live_output all = {0};
    add (&all, 1, "gap");
    add (&all, 0, "one ");
    add (&all, 0, "on");
    add (&all, 0, "other attempt");
    add (&all, 2, "e two");
    cr_expect_str_eq (all.streams[0].bytes, "one two");
    live_output_clear (&all);
}

Test (live_output, a_malformed_chunk_ends_the_list)
{
    const live_chunk wrong[] = {{.stream = LIVE_STREAMS}, {.size = 1}};
    for (size_t i = 0; i < 2; i++) {
        const char *at = (const char *)&wrong[i];
        cr_expect_null (live_output_next (&at, at + sizeof *wrong, &(live_chunk){0}));
    }
}

/* Send one question that takes 1 ms, and return its size. */
static size_t send_once (preview_sender *sender, preview *from, live_output *to, bool arrives)
{
    text question = {0};
    if (!preview_add (sender, from, 7, &question))
        return 0;
    const char *at = question.bytes + sizeof (question_head);
    live_chunk chunk;
    for (const char *bytes;
         arrives && (bytes = live_output_next (&at, question.bytes + question.size, &chunk));) {
        cr_expect_eq (chunk.serial, 7);
        live_output_add (to, &chunk, bytes);
    }
    sender->is_sending = true;
    preview_note_sent (sender, arrives, 0, 1000000);
    free (question.bytes);
    return question.size;
}

Test (live_output, arrives_whole_in_bounded_questions_despite_a_loss)
{
    enum { SIZE = 3 << 20 };
    static char printed[SIZE];
    for (size_t i = 0; i < SIZE; i++)
        printed[i] = (char)(i % 251);
    preview from = {.fds = {0, pxi_descriptor_memory ("errors")}, .base = 3};
    preview_sender sender = {0};
    live_output to = {0};
    cr_assert (pxi_file_write (from.fds[1], "old", 3) &&
               pxi_file_write (from.fds[1], printed, SIZE));
    for (size_t size, n = 0; (size = send_once (&sender, &from, &to, n != 1)); n++)
        cr_expect_lt (size, SIZE / 2);
    cr_expect_eq (to.streams[0].size, 0);
    cr_assert_eq (to.streams[1].size, SIZE);
    cr_expect_arr_eq (to.streams[1].bytes, printed, SIZE);
    cr_expect_not (preview_may_send (&sender, 4000000), "the sender pauses");
    cr_expect (preview_may_send (&sender, 5000000));
    live_output_clear (&to);
    close (from.fds[1]);
}
