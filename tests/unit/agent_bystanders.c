/* Peers that did not help: one line for people, and the words of those that cannot run a program. */

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "agent/monitor/monitor.h"
#include "agent/monitor/state.h"
#include "agent/state.h"

#define COUNT(array) (sizeof (array) / sizeof *(array))

Test (bystanders, are_counted_by_cause)
{
    px_bystander all[] = {
        {.cause = PX_BYSTANDER_SILENT},
        {.cause = PX_BYSTANDER_UNABLE, .why = "the program lacks libgsl.so.27"},
        {.cause = PX_BYSTANDER_UNABLE,
         .why = "the program needs GLIBC_2.38, but this host has 2.36"},
        {.cause = PX_BYSTANDER_BUSY},
        {.cause = PX_BYSTANDER_UNABLE, .why = "the program lacks libgsl.so.27"},
        {.cause = PX_BYSTANDER_UNABLE,
         .why = "x: liba.so: cannot open shared object file: No such file"},
        {.cause = PX_BYSTANDER_UNABLE},
        {.cause = PX_BYSTANDER_BUSY},
        {.cause = PX_BYSTANDER_UNFIT, .why = "no gpu"},
        {.cause = PX_BYSTANDER_UNFIT, .why = "gpu=v100"},
    };
    char text[1000];
    size_t length = pxi_bystanders_print (all, COUNT (all), 12, text, sizeof text);
    cr_assert_str_eq (
        text, "10 of 12 other peers were not used: 1 cannot run the program, 2 lack libgsl.so.27, "
              "1 cannot run the program (the program needs GLIBC_2.38, but this host has 2.36), "
              "1 lacks liba.so, 2 were busy, 1 did not respond, 2 do not match --need");
    cr_assert_eq (length, strlen (text));
    cr_assert_eq (pxi_bystanders_print (all, COUNT (all), 12, text, 10), length);
    cr_assert_str_eq (text, "10 of 12 ");
    cr_assert_eq (pxi_bystanders_print (NULL, 0, 9, text, sizeof text), 0);
    cr_assert_str_eq (text, "");
}

Test (bystanders, say_why_in_words_that_fit_a_line)
{
    static struct pxi_look look;
    pxi_agent agent = {.look = &look};
    char text[1000];
    memset (text, 'x', sizeof text);
    pxi_reasons_note (&agent, 1, 2, "two\nlines\033[1m", 13);
    cr_assert_str_eq (pxi_reasons_find (&agent, 1, 2), "two lines?[1m");
    pxi_reasons_note (&agent, 1, 2, text, sizeof text);
    cr_assert_eq (strlen (pxi_reasons_find (&agent, 1, 2)), PX_BYSTANDER_WHY_SIZE - 1);
    cr_assert_null (pxi_reasons_find (&agent, 2, 1));
    for (uint64_t peer = 3; peer < 3 + PXI_REASONS_MAX; peer++)
        pxi_reasons_note (&agent, peer, 2, "no", 2);
    cr_assert_null (pxi_reasons_find (&agent, 1, 2), "the oldest goes");
    cr_assert_str_eq (pxi_reasons_find (&agent, 3, 2), "no");
}
