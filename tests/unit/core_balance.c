/* Splits of launches on resident buffers, with devices whose times follow a model. */
#include <criterion/criterion.h>

#include "base/number.h"
#include "core/devices/balance.h"

enum { UNITS = 16, WAVE = 16384, GROUP = 1024 };
#define WAVE_NS UINT64_C (10000000)

struct rig {
    pxi_balance balance;
    pxi_balance_look look;
    pxi_split split;
    uint64_t wave_ns[PXI_BALANCE_DEVICES];
    uint64_t move_ns, halos_ns; /* of each move, and of each launch on several devices */
    uint32_t n_moves;
};

/* The first device is local, and has all rows. The others are `slower` times slower. */
static void rig_init (struct rig *rig, uint32_t n_devices, uint64_t n_waves, uint64_t slower)
{
    const uint64_t all = (UINT64_C (1) << n_devices) - 1, n_groups = n_waves * WAVE / GROUP;
    *rig = (struct rig){.look = {n_groups, GROUP, all, all - 1, PXI_BALANCE_DEVICES, {0}},
                        .split = {1, {0}, {n_groups}}};
    for (uint32_t i = 0; i < n_devices; i++) {
        rig->wave_ns[i] = i ? slower * WAVE_NS : WAVE_NS;
        pxi_timings_init (&rig->balance.timings[i], UNITS);
        pxi_timings_add (&rig->balance.timings[i], pxi_timings_first_wave (UNITS), rig->wave_ns[i],
                         true);
    }
}

static uint64_t launch_ns (struct rig *rig)
{
    pxi_split better;
    uint64_t ns = 0, n_groups = 0;
    const bool moves = pxi_balance_propose (&rig->balance, &rig->look, &rig->split, 1, &better) &&
                       pxi_balance_adopts (&rig->balance, rig->move_ns);
    rig->split = moves ? better : rig->split;
    rig->n_moves += moves;
    for (uint32_t i = 0; i < rig->split.n; i++) {
        const uint64_t n_items = rig->split.groups[i] * GROUP, device = rig->split.devices[i];
        const uint64_t own_ns = pxi_ceil (n_items, WAVE) * rig->wave_ns[device];
        pxi_timings_add (&rig->balance.timings[device], n_items, own_ns, false);
        ns = pxi_max (ns, own_ns);
        n_groups += rig->split.groups[i];
    }
    if (n_groups != rig->look.n_groups)
        cr_assert_fail ("the split does not cover the launch");
    const uint64_t halos_ns = rig->split.n > 1 ? rig->halos_ns : 0;
    rig->balance.spent_ns += ns + halos_ns;
    pxi_balance_add_overhead (&rig->balance, &rig->look, &rig->split, halos_ns);
    return ns + halos_ns + moves * rig->move_ns;
}

static double mean_waves (struct rig *rig, uint32_t n_launches)
{
    uint64_t ns = 0;
    for (uint32_t i = 0; i < n_launches; i++)
        ns += launch_ns (rig);
    return (double)ns / (double)(n_launches * WAVE_NS);
}

Test (balance, gives_equal_devices_equal_rows_at_once)
{
    struct rig rig;
    for (uint32_t n = 2; n <= PXI_BALANCE_DEVICES; n++) {
        rig_init (&rig, n, UINT64_C (8) * n, 1);
        cr_expect (mean_waves (&rig, 10) == 8 && rig.n_moves == 1, "%u devices", n);
    }
}

Test (balance, is_not_delayed_by_a_further_device)
{
    struct rig rig;
    for (uint64_t slower = 1; slower < 300; slower *= 3) {
        for (uint64_t n_waves = 1; n_waves < 100; n_waves *= 2) {
            rig_init (&rig, 2, n_waves, slower);
            cr_expect_leq (mean_waves (&rig, 10), (double)n_waves);
        }
    }
}

Test (balance, moves_rows_only_after_that_would_have_paid_twice)
{
    struct rig rig;
    rig_init (&rig, 2, 20, 1);
    rig.move_ns = 100 * WAVE_NS;
    cr_expect_eq (mean_waves (&rig, 20), 20);
    mean_waves (&rig, 4);
    cr_expect_eq (mean_waves (&rig, 10), 10);
}

Test (balance, ignores_one_slow_chunk_and_follows_a_lasting_change)
{
    struct rig rig;
    rig_init (&rig, 2, 20, 1);
    mean_waves (&rig, 10);
    rig.wave_ns[1] = 100 * WAVE_NS;
    mean_waves (&rig, 1);
    rig.wave_ns[1] = WAVE_NS;
    cr_expect_eq (mean_waves (&rig, 10), 10);
    rig.wave_ns[1] = 3 * WAVE_NS;
    mean_waves (&rig, 20);
    cr_expect_leq (mean_waves (&rig, 10), 16);
}

Test (balance, uses_one_device_while_halos_cost_more_than_a_second_gains)
{
    struct rig rig;
    rig_init (&rig, 2, 20, 1);
    rig.move_ns = rig.halos_ns = 30 * WAVE_NS;
    cr_expect_leq (mean_waves (&rig, 1000), 20 * 1.05);
    rig.halos_ns = 0;
    mean_waves (&rig, 1000);
    cr_expect_eq (mean_waves (&rig, 10), 10);
}

Test (balance, keeps_to_the_branch_number)
{
    struct rig rig;
    for (uint32_t number = 0; number < 4; number++) {
        rig_init (&rig, 8, 24, 1);
        rig.look.remote_max = number;
        cr_expect_eq (mean_waves (&rig, 3), 24.0 / (number + 1));
    }
}
