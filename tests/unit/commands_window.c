/* The number of commands in flight. */
#include <criterion/criterion.h>

#include "commands/policy/control.h"

#define MS UINT64_C (1000000)

Test (commands_window, more_short_commands_wait_than_long_ones)
{
    static const struct {
        uint64_t run_ns, size;
        uint32_t slots, wanted, together;
    } cases[] = {
        {1000 * MS, 0, 4, 8, 1},       {5 * MS, 0, 4, 4 * 33, 1},
        {MS / 4, 0, 4, 4 * 64, 3},     {MS / 100, 0, 4, 4 * 64, 16},
        {MS / 100, 0, 1000, 4096, 16}, {MS / 100, 1 << 20, 4, 63, 1},
        {MS / 100, 1 << 30, 4, 8, 1},  {0, 0, 1, 64, 16},
        {1000 * MS, 0, 5000, 5000, 1},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        window of = {0};
        cr_expect_eq (window_size (&of, 4, 4096), 8,
                      "two for each slot, as long as nothing is known");
        for (int k = 0; k < 100; k++)
            window_add (&of, cases[i].run_ns, cases[i].size);
        cr_expect_eq (window_size (&of, cases[i].slots, 4096), cases[i].wanted, "case %zu: %u", i,
                      window_size (&of, cases[i].slots, 4096));
        cr_expect_eq (window_batch (&of), cases[i].together, "case %zu: %u", i, window_batch (&of));
    }
}

Test (commands_window, follows_the_last_commands)
{
    window of = {0};
    for (int k = 0; k < 100; k++)
        window_add (&of, MS / 100, 0);
    for (int k = 0; k < 100; k++)
        window_add (&of, 1000 * MS, 0);
    cr_expect_eq (window_size (&of, 4, 4096), 8);
}
