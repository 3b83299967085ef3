/* tune/search: what a caller may rely on. How good its choices are: landscapes.c. */
#include <criterion/criterion.h>
#include <math.h>

#include "tune/search.h"

enum { RUNS_MAX = PXI_TUNE_NOISY_RUNS_PER_POINT + PXI_TUNE_CHECK_RUNS };

static const pxi_tune_config one = {.seed = 1, .n_points = 1, .points = {{0, 32, 64, 8}}};

/* Best at 8: twice as fast as the standard. */
static double time_of (uint32_t value)
{
    return 2 + fabs (log2 (1.0 + value) - log2 (9));
}

static pxi_tune_sample sample_of (const pxi_tune_setting *setting, double cut_s)
{
    double took = time_of (setting->values[0]);
    bool cut = cut_s > 0 && took > cut_s;
    return (pxi_tune_sample){.makespan_s = cut ? cut_s : took, .cut = cut};
}

static uint32_t run (pxi_tune *tune, pxi_tune_setting *settings)
{
    uint32_t n = 0;
    double cut_s;
    while (pxi_tune_ask (tune, &settings[n], &cut_s)) {
        pxi_tune_sample sample = sample_of (&settings[n++], cut_s);
        pxi_tune_tell (tune, &sample);
    }
    return n;
}

Test (search, begins_with_the_standard_and_is_the_same_again)
{
    pxi_tune_setting first[RUNS_MAX + 1], second[RUNS_MAX + 1];
    pxi_tune *tune = pxi_tune_new (&one), *again = pxi_tune_new (&one);
    uint32_t n = run (tune, first);
    cr_assert_leq (n, PXI_TUNE_RUNS_PER_POINT + 2 * PXI_CONFIRM_PAIRS_MIN);
    cr_assert_eq (first[0].values[0], 32, "the standard, 64, is more than there are workers");
    cr_assert_eq (run (again, second), n);
    for (uint32_t i = 0; i < n; i++)
        cr_assert (pxi_tune_same (tune, &first[i], &second[i]));
    pxi_tune_free (&tune);
    pxi_tune_free (&again);
    cr_assert_null (tune);
}

Test (search, finds_the_best_and_says_by_how_much)
{
    pxi_tune_setting settings[RUNS_MAX + 1];
    pxi_tune_result result;
    pxi_tune_belief belief;
    pxi_tune *tune = pxi_tune_new (&one);
    run (tune, settings);
    pxi_tune_read (tune, &result);
    pxi_tune_believe (tune, &result.setting, &belief);
    cr_assert_eq (result.verdict, PXI_TUNE_BETTER);
    cr_assert_eq (result.setting.values[0], 8);
    double gain = 1 - time_of (8) / time_of (32);
    cr_assert (result.check.gain_low < gain && gain < result.check.gain_high);
    cr_assert (belief.low_s < time_of (8) && time_of (8) < belief.high_s);
    cr_assert_geq (belief.n_runs, 2, "compared with the standard at the end");
    cr_assert (result.matters[0]);
    pxi_tune_free (&tune);
}

Test (search, asks_again_for_what_was_spoiled)
{
    pxi_tune_setting asked, again;
    pxi_tune_result result;
    double cut_s;
    pxi_tune *tune = pxi_tune_new (&one);
    cr_assert (pxi_tune_ask (tune, &asked, &cut_s));
    cr_assert_eq (cut_s, 0);
    pxi_tune_spoil (tune);
    cr_assert (pxi_tune_ask (tune, &again, &cut_s));
    cr_assert (pxi_tune_same (tune, &asked, &again));
    for (int i = 1; i < PXI_TUNE_SPOILED_MAX; i++) {
        cr_assert (pxi_tune_ask (tune, &again, &cut_s));
        pxi_tune_spoil (tune);
    }
    cr_assert (!pxi_tune_ask (tune, &again, &cut_s), "nothing comes of it: over");
    pxi_tune_read (tune, &result);
    cr_assert_eq (result.n_runs, 0);
    cr_assert_eq (result.n_spoiled, PXI_TUNE_SPOILED_MAX);
    cr_assert_eq (result.setting.values[0], 32);
    pxi_tune_free (&tune);
}

Test (search, names_the_best_so_far_but_does_not_use_it_when_it_is_ended)
{
    pxi_tune_setting setting;
    pxi_tune_result result;
    double cut_s;
    pxi_tune *tune = pxi_tune_new (&one);
    do {
        cr_assert (pxi_tune_ask (tune, &setting, &cut_s));
        pxi_tune_sample sample = sample_of (&setting, cut_s);
        pxi_tune_tell (tune, &sample);
    } while (setting.values[0] != 8);
    pxi_tune_end (tune);
    cr_assert (!pxi_tune_ask (tune, &setting, &cut_s));
    pxi_tune_read (tune, &result);
    cr_assert_eq (result.best.values[0], 8);
    cr_assert_eq (result.verdict, PXI_TUNE_NOISE);
    cr_assert_eq (result.setting.values[0], 32);
    cr_assert (result.check.gain_low == -1 && result.check.gain_high == 1,
               "one run gives no interval");
    pxi_tune_free (&tune);
}

Test (search, takes_the_cheaper_one_where_cost_counts)
{
    pxi_tune_config config = one;
    pxi_tune_setting setting;
    pxi_tune_result result;
    double cut_s;
    config.objective = PXI_TUNE_COST;
    config.extra_max = 0.05;
    pxi_tune *tune = pxi_tune_new (&config);
    while (pxi_tune_ask (tune, &setting, &cut_s)) {
        pxi_tune_sample sample = sample_of (&setting, cut_s);
        sample.extra_ratio = setting.values[0] > 4 ? 0.5 : 0.01;
        pxi_tune_tell (tune, &sample);
    }
    pxi_tune_read (tune, &result);
    cr_assert_eq (result.verdict, PXI_TUNE_BETTER);
    cr_assert_leq (result.setting.values[0], 4);
    cr_assert_geq (result.setting.values[0], 3);
    pxi_tune_free (&tune);
}

Test (search, leaves_points_without_effect_alone_and_keeps_to_the_budget)
{
    pxi_tune_config config = {.seed = 3, .n_points = 3};
    pxi_tune_setting setting;
    pxi_tune_result result;
    double cut_s;
    for (uint32_t i = 0; i < 3; i++)
        config.points[i] = one.points[0];
    pxi_tune *tune = pxi_tune_new (&config);
    while (pxi_tune_ask (tune, &setting, &cut_s)) {
        pxi_tune_setting second = {{setting.values[1]}};
        pxi_tune_sample sample = sample_of (&second, cut_s);
        pxi_tune_tell (tune, &sample);
    }
    pxi_tune_read (tune, &result);
    cr_assert (!result.matters[0] && result.matters[1] && !result.matters[2]);
    cr_assert_eq (result.setting.values[0], 32);
    cr_assert_eq (result.setting.values[1], 8);
    cr_assert_eq (result.setting.values[2], 32);
    cr_assert_leq (result.n_runs, 3 * PXI_TUNE_RUNS_PER_POINT);
    pxi_tune_free (&tune);
}

Test (search, stops_at_the_runs_that_it_may_have)
{
    for (uint32_t n = 1; n <= 6; n++) {
        pxi_tune_setting settings[8];
        pxi_tune_config config = one;
        config.runs_max = n;
        pxi_tune *tune = pxi_tune_new (&config);
        cr_assert_eq (run (tune, settings), n);
        pxi_tune_free (&tune);
    }
}

Test (search, an_effect_is_reported_although_the_budget_ends_the_first_look)
{
    const pxi_tune_config two = {
        .seed = 1, .n_points = 2, .points = {{0, 32, 64, 8}, {0, 32, 64, 8}}, .runs_max = 7};
    pxi_tune_setting settings[8];
    pxi_tune_result result;
    pxi_tune *tune = pxi_tune_new (&two);
    run (tune, settings);
    pxi_tune_read (tune, &result);
    cr_assert (result.matters[0]);
    cr_assert_not (result.matters[1]);
    pxi_tune_free (&tune);
}

/* The standard is best, and the runs in `lucky` (a bit for each) take a third of their time. */
static pxi_tune_result tune_with_luck (const pxi_tune_config *config, uint64_t lucky)
{
    pxi_tune_setting setting;
    pxi_tune_result result;
    double cut_s;
    pxi_tune *tune = pxi_tune_new (config);
    for (; pxi_tune_ask (tune, &setting, &cut_s); lucky >>= 1) {
        const double took_s = (1.2 - 0.2 * setting.values[0] / 32) / (lucky & 1 ? 3 : 1);
        const bool cut = cut_s > 0 && took_s > cut_s;
        pxi_tune_tell (tune, &(pxi_tune_sample){.makespan_s = cut ? cut_s : took_s, .cut = cut});
    }
    pxi_tune_read (tune, &result);
    pxi_tune_free (&tune);
    return result;
}

Test (search, lucky_runs_change_nothing_with_any_budget)
{
    pxi_tune_config config = one;
    for (config.runs_max = 0; config.runs_max <= 14; config.runs_max++) {
        for (uint32_t i = 0; i < 14; i++) {
            uint64_t periodic = 0;
            for (uint32_t at = i % 4; at < 64; at += 2 + i / 4)
                periodic |= UINT64_C (1) << at;
            const uint64_t patterns[] = {
                1u << i, 3u << i, 5u << i, UINT64_MAX << i, ~(UINT64_MAX << i), periodic};
            for (size_t k = 0; k < sizeof patterns / sizeof *patterns; k++) {
                const pxi_tune_result result = tune_with_luck (&config, patterns[k]);
                cr_assert_eq (result.setting.values[0], 32, "budget %u, run %u, pattern %zu",
                              config.runs_max, i, k);
                cr_assert (!config.runs_max || result.n_runs <= config.runs_max);
            }
        }
    }
}

Test (search, the_smallest_budget_confirms_a_clear_gain_and_a_smaller_one_does_not)
{
    for (uint32_t n = PXI_TUNE_RUNS_MIN - 1; n <= PXI_TUNE_RUNS_MIN; n++) {
        pxi_tune_setting settings[PXI_TUNE_RUNS_MIN + 1];
        pxi_tune_result result;
        pxi_tune_config config = one;
        config.runs_max = n;
        pxi_tune *tune = pxi_tune_new (&config);
        run (tune, settings);
        pxi_tune_read (tune, &result);
        cr_assert_eq (result.verdict, n == PXI_TUNE_RUNS_MIN ? PXI_TUNE_BETTER : PXI_TUNE_NOISE);
        pxi_tune_free (&tune);
    }
}

Test (search, a_saved_setting_is_refuted_only_by_pairs)
{
    pxi_tune_config config = one;
    config.saved = &(pxi_tune_setting){{4}};
    cr_assert (tune_with_luck (&config, 0).is_saved_refuted);
    config.runs_max = PXI_TUNE_RUNS_MIN - 1;
    cr_assert_not (tune_with_luck (&config, 0).is_saved_refuted);
}

Test (search, a_search_that_is_concluded_goes_on_with_pairs)
{
    pxi_tune_setting settings[RUNS_MAX + 1];
    pxi_tune_result result;
    double cut_s;
    pxi_tune *tune = pxi_tune_new (&one);
    for (int i = 0; i < 3 && pxi_tune_ask (tune, settings, &cut_s); i++) {
        const pxi_tune_sample sample = sample_of (settings, cut_s);
        pxi_tune_tell (tune, &sample);
    }
    pxi_tune_conclude (tune);
    cr_assert_eq (run (tune, settings), 6);
    for (int i = 0; i < 6; i++)
        cr_assert_eq (settings[i].values[0], "ABBABA"[i] == 'A' ? 32 : 8);
    pxi_tune_read (tune, &result);
    cr_assert_eq (result.verdict, PXI_TUNE_BETTER);
    pxi_tune_free (&tune);
}

/* The times of the baseline and the candidate, pair by pair. */
Test (confirm, verdicts)
{
    static const struct {
        const char *what;
        pxi_confirm_verdict verdict;
        double times[2 * 6];
    } rows[] = {
        {"two pairs are too few", PXI_CONFIRM_OPEN, {9, 1, 9, 1}},
        {"a clear gain", PXI_CONFIRM_GAIN, {2, 1, 2.02, 1.01, 1.98, 1.02}},
        {"the same gain with more noise", PXI_CONFIRM_OPEN, {2, 1, 2.5, 0.8, 1.6, 1.2}},
        {"too small a gain", PXI_CONFIRM_NO_GAIN, {1, 0.99, 1, 0.99, 1, 0.99, 1, 0.99}},
        {"a loss", PXI_CONFIRM_NO_GAIN, {1, 1.1, 1, 1.5, 1, 1.2}},
        {"two lucky pairs of three", PXI_CONFIRM_OPEN, {3, 1, 3, 1, 3, 3}},
        {"one outlier in six pairs", PXI_CONFIRM_GAIN, {2, 1, 2, 9, 2, 1, 2, 1, 2, 1, 2, 1}},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        double costs[2 * 6];
        uint32_t n = 0;
        for (; n < 2 * 6 && rows[i].times[n] > 0; n++)
            costs[n] = log (rows[i].times[n / 2 * 2 + pxi_confirm_is_other (n)]);
        cr_expect_eq (pxi_confirm (costs, n, false).verdict, rows[i].verdict, "%s", rows[i].what);
    }
}

/* The differences 0.1, 0.2 and 0.3 have the mean 0.2, and the standard error 0.1 / sqrt (3). */
Test (confirm, the_interval_is_that_of_students_t)
{
    const double costs[] = {0.1, 0, 0, 0.2, 0, 0.3};
    const pxi_confirmation result = pxi_confirm (costs, 6, false);
    cr_assert_float_eq (result.gain, 0.1813, 1e-4);
    cr_assert_float_eq (result.gain_low, -0.0496, 1e-4);
    cr_assert_float_eq (result.gain_high, 0.3614, 1e-4);
    cr_assert_float_eq (pxi_confirm (costs, 6, true).gain, -0.2214, 1e-4);
}
