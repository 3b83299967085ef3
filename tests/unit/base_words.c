/* Durations and cuts of text as people read them. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/duration.h"
#include "base/print.h"
#include "base/utf8.h"

Test (duration, has_the_largest_unit_of_which_there_are_two)
{
    static const struct {
        uint64_t ms;
        const char *text;
    } all[] = {{0, "0 s"},
               {1, "1 ms"},
               {999, "999 ms"},
               {1000, "1 s"},
               {5178, "5.2 s"},
               {9960, "10 s"},
               {10500, "11 s"},
               {119000, "119 s"},
               {150000, "2.5 min"},
               {840000, "14 min"},
               {9000000, "2.5 h"},
               {172800000, "2 d"},
               {UINT64_MAX, "213503982335 d"}};
    char text[PXI_DURATION_SIZE];
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        cr_expect_str_eq (pxi_duration_print (all[i].ms, text), all[i].text);
    cr_expect_str_eq (pxi_duration_print_age (5178, text), "5 s");
}

Test (utf8, a_cut_at_any_byte_leaves_whole_characters)
{
    static const char whole[] = "aя計😀";
    static const size_t ends[] = {0, 1, 1, 3, 3, 3, 6, 6, 6, 6, 10},
                        starts[] = {0, 1, 3, 3, 6, 6, 6, 10, 10, 10, 10};
    for (size_t size = 0; size < sizeof whole; size++) {
        char text[sizeof whole];
        cr_expect_eq (pxi_format (text, size + 1, "%s", whole), 10);
        cr_expect_eq (strlen (text), ends[size]);
        cr_expect_eq (size + pxi_utf8_skip_start (whole + size, 10 - size), starts[size]);
    }
    cr_expect_eq (pxi_utf8_trim_end ("\x80\x80\x80\x80", 4), 4);
    cr_expect_eq (pxi_utf8_trim_end ("a\xff", 2), 2);
}
