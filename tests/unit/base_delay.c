/* The delays that a seed draws, and the handler of delay points. */
#include <criterion/criterion.h>
#include <errno.h>

#include "base/delay.h"

enum { N_SEEDS = 200, N_VISITS = 2000 };

static uint64_t mean_ns (uint64_t seed, const char *point)
{
    uint64_t sum_ns = 0;
    for (uint64_t visit = 0; visit < N_VISITS; visit++)
        sum_ns += pxi_delay_draw_ns (seed, point, visit);
    return sum_ns / N_VISITS;
}

Test (delay, seeds_slow_down_each_combination_of_two_points_moderately)
{
    unsigned n_seeds[2][2] = {{0}};
    for (uint64_t seed = 0; seed < N_SEEDS; seed++) {
        uint64_t give_ns = mean_ns (seed, "turn.give"), take_ns = mean_ns (seed, "turn.take");
        cr_assert_lt (give_ns, 50000);
        n_seeds[give_ns > 0][take_ns > 0]++;
    }
    for (int i = 0; i < 4; i++)
        cr_assert_gt (n_seeds[i / 2][i % 2], N_SEEDS / 8);
}

static const char *reached;

static void change_errno (const char *point)
{
    reached = point;
    errno = EINTR;
}

Test (delay, a_point_preserves_errno)
{
    pxi_delay_set_handler (change_errno);
    errno = EAGAIN;
    PXI_DELAY ("test.point");
    cr_assert_eq (errno, EAGAIN);
    cr_assert_str_eq (reached, "test.point");
}
