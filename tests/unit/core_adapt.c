/* The arithmetic of the number in force. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "core/adapt.h"
#include "core_rig.h"

Test (adapt, a_half_of_the_workers_that_goes_takes_it_to_what_is_left)
{
    pxi_adapt adapt = {.number = 64, .peak = 64};
    for (uint32_t held = 31; held >= 16; held--)
        pxi_adapt_down (&adapt, held);
    cr_assert_geq (adapt.number, 17);
    cr_assert_leq (adapt.number, 32);
}

Test (adapt, it_does_not_fall_below_what_was_away_since_it_fell_last)
{
    pxi_adapt adapt = {.number = 64, .peak = 64};
    pxi_adapt_down (&adapt, 3);
    cr_assert_eq (adapt.number, 64, "all of them were away");
    adapt.peak = 50;
    pxi_adapt_down (&adapt, 3);
    cr_assert_eq (adapt.number, 50);
    pxi_adapt_down (&adapt, 3);
    cr_assert_eq (adapt.number, 25);
}

Test (adapt, it_rises_by_one_up_to_the_most)
{
    pxi_adapt adapt = {.number = 3, .peak = 3};
    pxi_adapt_up (&adapt, 5);
    cr_assert_eq (adapt.number, 4);
    pxi_adapt_up (&adapt, 5);
    pxi_adapt_up (&adapt, 5);
    cr_assert_eq (adapt.number, 5);
    pxi_adapt_up (&adapt, 2);
    cr_assert_eq (adapt.number, 5, "another branch's most is no reason to fall");
}

Test (adapt, whatever_happens_it_stays_within_its_bounds)
{
    pxi_prng prng;
    pxi_prng_init (&prng, 5);
    for (uint32_t most = 1; most <= 70; most += 3) {
        pxi_adapt adapt = {.number = most, .peak = most};
        for (int i = 0; i < 1000; i++) {
            uint32_t held = (uint32_t)pxi_prng_below (&prng, adapt.number + 1);
            if (pxi_prng_chance (&prng, 500000))
                pxi_adapt_down (&adapt, held);
            else
                pxi_adapt_up (&adapt, most);
            adapt.peak = adapt.peak > held ? adapt.peak : held;
            cr_assert (adapt.number >= 1 && adapt.number <= most);
        }
    }
}

enum { POINT = 42 };

/* Submit a job, and send the first subtask of a branch with this number to another peer. */
static struct rig with_one_away (uint32_t number)
{
    struct rig rig = rig_new (1);
    meet (&rig, THEM);
    submit_with_surplus (&rig, 5);
    pxi_taken taken = {.subtask = 1,
                       .branch = 900,
                       .point = POINT,
                       .number = number,
                       .attempt = {.key = {1, 0}, .job = {ME, 1}, .module = MODULE, .blob = 1}};
    step (&rig, (pxi_event){.kind = PXI_EV_TAKEN,
                            .job = {ME, 1},
                            .token = rig.token,
                            .taken = &taken,
                            .n_taken = 1});
    cr_assert_not_null (sent (&rig, PXI_PROBE));
    return rig;
}

Test (adapt, a_replaced_number_applies_to_open_branches_of_its_point)
{
    struct rig rig = with_one_away (1);
    cr_assert (did (&rig, PXI_DO_CAP)->flag);
    step (&rig, (pxi_event){.kind = PXI_EV_NUMBER, .job = {ME, 1}, .token = POINT + 1, .count = 3});
    cr_assert_null (did (&rig, PXI_DO_CAP));
    step (&rig, (pxi_event){.kind = PXI_EV_NUMBER, .job = {ME, 2}, .token = POINT, .count = 3});
    cr_assert_null (did (&rig, PXI_DO_CAP));
    step (&rig, (pxi_event){.kind = PXI_EV_NUMBER, .job = {ME, 1}, .token = POINT, .count = 3});
    cr_assert (!did (&rig, PXI_DO_CAP)->flag && did (&rig, PXI_DO_CAP)->count == 3,
               "beyond what was set");
    step (&rig, (pxi_event){.kind = PXI_EV_NUMBER, .job = {ME, 1}, .token = POINT, .count = 1});
    cr_assert (did (&rig, PXI_DO_CAP)->flag && did (&rig, PXI_DO_CAP)->count == 1);
    rig_free (&rig);
}

Test (overhead, is_the_time_away_beyond_the_run_time)
{
    struct rig rig = with_one_away (1);
    rig.now_ns += 10 * PXI_MS;
    const pxi_returned returned = {.key = {1, 1}, .result = PXI_RESULT_OK, .run_ns = 7 * PXI_MS};
    hear (&rig, result_from (THEM, &returned));
    const pxi_overhead found = pxi_core_overhead (rig.core, (pxi_job_id){ME, 1});
    cr_assert_eq (found.scheduling_ns, 3 * PXI_MS);
    cr_assert_eq (found.below_ns, 0);
    rig_free (&rig);
}
