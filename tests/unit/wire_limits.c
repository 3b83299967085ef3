/* wire: values on both sides of what may travel. */
#include <criterion/criterion.h>
#include <string.h>

#include <peerexec/peer.h>

#include "leak.h"
#include "wire/chain.h"
#include "wire/codec.h"
#include "wire/text.h"

/* Escape sequences of terminals begin with control characters, which UTF-8 has in two ranges. */
Test (wire_limits, text_is_printable_up_to_the_last_control_character)
{
    static const struct {
        const char *text;
        bool is_valid;
    } rows[] = {{"\x1f", false},
                {" ", true},
                {"~", true},
                {"\x7f", false},
                {"\xc2\x80", false},
                {"\xc2\x9f", false},
                {"\xc2\xa0", true},
                {"\xdf\xbf", true},
                {"\xc1\xbf", false},
                {"\xe0\x9f\xbf", false},
                {"\xe0\xa0\x80", true},
                {"\xed\x9f\xbf", true},
                {"\xed\xa0\x80", false},
                {"\xf0\x8f\xbf\xbf", false},
                {"\xf0\x90\x80\x80", true},
                {"\xf4\x8f\xbf\xbf", true},
                {"\xf4\x90\x80\x80", false},
                {"\xf5\x80\x80\x80", false}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char clean[8];
        size_t size = strlen (rows[i].text);
        cr_assert_eq (pxi_text_valid (rows[i].text, size), rows[i].is_valid, "row %zu", i);
        pxi_text_clean (clean, sizeof clean - 1, rows[i].text, size);
        cr_assert_eq (strcmp (clean, rows[i].text) == 0, rows[i].is_valid, "row %zu", i);
    }
}

/* The core may wait for longer than a message may say. */
Test (wire_limits, durations_are_cut_to_an_hour)
{
    static const uint64_t hour_ns = 3600 * PXI_SECOND;
    const uint64_t rows[][2] = {{hour_ns - 1, hour_ns - 1},
                                {hour_ns, hour_ns},
                                {hour_ns + 1, hour_ns},
                                {UINT64_MAX, hour_ns}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const pxi_message message = {.kind = PXI_OFFER,
                                     .from = 1,
                                     .from_incarnation = 2,
                                     .to = 3,
                                     .to_incarnation = 4,
                                     .offer = {.probe = 5,
                                               .lease = 6,
                                               .n_slots = 1,
                                               .device = 1,
                                               .lease_ns = rows[i][0],
                                               .queue_ns = rows[i][0],
                                               .fixed_ns = rows[i][0],
                                               .item_cost = 1}};
        pxi_bytes *bytes = pxi_codec_encode (&message);
        pxi_decoded decoded;
        char why[PX_WHY_SIZE] = "";
        cr_assert_eq (
            pxi_codec_decode (pxi_bytes_data (bytes), pxi_bytes_size (bytes), 0, &decoded, why),
            PX_OK, "%s", why);
        cr_assert_eq (decoded.message.offer.lease_ns, rows[i][1]);
        cr_assert_eq (decoded.message.offer.queue_ns, rows[i][1]);
        cr_assert_eq (decoded.message.offer.fixed_ns, rows[i][1]);
        pxi_codec_fini (&decoded);
        pxi_bytes_release (bytes);
    }
    TEST_NO_LEAKS ();
}

/* Whichever of the two peers tells first. */
Test (wire_limits, an_account_of_a_branch_point_keeps_the_extremes_of_both)
{
    const px_job_point small = {.point = "p",
                                .number = 4,
                                .branches = 1,
                                .offered = 2,
                                .elsewhere = 1,
                                .least = 2,
                                .most = 6,
                                .last = 5};
    const px_job_point large = {.point = "p",
                                .number = 9,
                                .fixed = 1,
                                .branches = 3,
                                .offered = 5,
                                .elsewhere = 4,
                                .least = 3,
                                .most = 9,
                                .last = 7};
    for (int turn = 0; turn < 2; turn++) {
        px_job_point points[PXI_POINTS_MAX];
        size_t n = 0;
        pxi_points_add (points, &n, turn ? &large : &small, 1);
        pxi_points_add (points, &n, turn ? &small : &large, 1);
        cr_assert_eq (n, 1);
        cr_assert_eq (points[0].number, 9);
        cr_assert_eq (points[0].fixed, 1);
        cr_assert (points[0].branches == 4 && points[0].offered == 7 && points[0].elsewhere == 5);
        cr_assert (points[0].least == 2 && points[0].most == 9);
        cr_assert_eq (points[0].last, turn ? 5 : 7);
    }
}
