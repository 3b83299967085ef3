/* Peers that did not help: one line for people, and the words of those that cannot run a program. */

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "agent/monitor/monitor.h"
#include "agent/monitor/state.h"
#include "agent/state.h"

#define COUNT(array) (sizeof (array) / sizeof *(array))

static pxi_unused unused_of (px_bystander_cause cause, uint32_t code, const char *detail)
{
    pxi_unused made = {.peer.cause = cause, .reason = pxi_reason_of (code, detail)};
    pxi_reason_word (&made.reason, made.peer.why, sizeof made.peer.why);
    return made;
}

Test (bystanders, are_counted_by_cause)
{
    pxi_unused all[] = {
        unused_of (PX_BYSTANDER_SILENT, 0, NULL),
        unused_of (PX_BYSTANDER_UNABLE, PX_REASON_LACKS_LIBRARY, "libgsl.so.27"),
        unused_of (PX_BYSTANDER_UNABLE, PX_REASON_OTHER, "the program lacks nothing, but says so"),
        unused_of (PX_BYSTANDER_BUSY, 0, NULL),
        unused_of (PX_BYSTANDER_UNABLE, PX_REASON_LACKS_LIBRARY, "libgsl.so.27"),
        unused_of (PX_BYSTANDER_UNABLE, PX_REASON_LACKS_LIBRARY, "liba.so"),
        unused_of (PX_BYSTANDER_UNABLE, 0, NULL),
        unused_of (PX_BYSTANDER_BUSY, 0, NULL),
        unused_of (PX_BYSTANDER_UNFIT, PX_REASON_OTHER, "no gpu"),
        unused_of (PX_BYSTANDER_UNFIT, PX_REASON_OTHER, "gpu=v100"),
    };
    char text[1000];
    size_t length = pxi_unused_print (all, COUNT (all), 12, "--need", text, sizeof text);
    cr_assert_str_eq (text, "10 of 12 other peers were not used: 1 cannot run the program, "
                            "1 cannot run the program (the program lacks nothing, but says so), "
                            "1 lacks liba.so, 2 lack libgsl.so.27, 2 were busy, 1 did not respond, "
                            "2 do not match --need");
    cr_assert_eq (length, strlen (text));
    cr_assert_eq (pxi_unused_print (all, COUNT (all), 12, "--need", text, 10), length);
    cr_assert_str_eq (text, "10 of 12 ");
    cr_assert_eq (pxi_unused_print (NULL, 0, 9, "", text, sizeof text), 0);
    cr_assert_str_eq (text, "");
}

Test (bystanders, every_code_has_words_and_an_unknown_one_shows_its_detail)
{
    char text[PX_WHY_SIZE];
    for (uint32_t code = PXI_WHY_PAUSED; code < PXI_WHY_CODES; code++)
        cr_expect_gt (strlen (pxi_reason_word (&(px_reason){code, "%s"}, text, sizeof text)), 8,
                      "%u", code);
    cr_expect_str_eq (pxi_reason_word (&(px_reason){999, "# %s"}, text, sizeof text), "# %s");
    cr_expect_str_eq (pxi_reason_word (&(px_reason){0}, text, sizeof text), "");
}

static bool receive (pxi_agent *agent, const char *bytes, size_t size)
{
    pxi_bytes *frame = pxi_bytes_copy (bytes, size);
    const bool is_valid = pxi_reasons_receive (agent, 1, 2, frame);
    pxi_bytes_release (frame);
    return is_valid;
}

Test (bystanders, say_why_in_words_that_fit_a_line)
{
    static struct pxi_look look;
    pxi_agent agent = {.look = &look};
    char text[1000] = "";
    memset (text, 'x', sizeof text - 1);
    cr_assert (receive (&agent, "\2two\nlines\033[1m", 14));
    cr_assert_eq (pxi_reasons_find (&agent, 1, 2)->code, PX_REASON_LACKS);
    cr_assert_str_eq (pxi_reasons_find (&agent, 1, 2)->detail, "two lines?[1m");
    cr_assert_not (receive (&agent, text, PX_BYSTANDER_WHY_SIZE + 1) || receive (&agent, "", 0));
    const px_reason longest = pxi_reason_of (PX_REASON_OTHER, text);
    pxi_bytes *frame = pxi_reasons_encode (&longest);
    cr_assert (pxi_reasons_receive (&agent, 1, 2, frame));
    pxi_bytes_release (frame);
    cr_assert_eq (strlen (pxi_reasons_find (&agent, 1, 2)->detail), PX_BYSTANDER_WHY_SIZE - 1);
    cr_assert_null (pxi_reasons_find (&agent, 2, 1));
    for (uint64_t peer = 3; peer < 3 + PXI_REASONS_MAX; peer++)
        pxi_reasons_note (&agent, peer, 2, pxi_reason_of (PX_REASON_OTHER, "no"));
    cr_assert_null (pxi_reasons_find (&agent, 1, 2), "the oldest goes");
    cr_assert_str_eq (pxi_reasons_find (&agent, 3, 2)->detail, "no");
}
