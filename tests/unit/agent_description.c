/* Descriptions of jobs: their bounds and their encoding. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "agent/description.h"

static pxi_description made, parsed;

static void report_six_failures (void)
{
    static const uint64_t memory[] = {5, 9, 1, 7, 8, 2};
    static char detail[3000];
    memset (detail, 'x', sizeof detail);
    detail[sizeof detail - 1] = '!';
    for (uint64_t i = 1; i <= 6; i++) {
        pxi_task_report copy;
        const px_report report = {sizeof report,
                                  20,
                                  i + 1,
                                  i,
                                  1,
                                  i,
                                  "far",
                                  9000000,
                                  i * 1000000,
                                  memory[i - 1],
                                  "two\nlines",
                                  detail,
                                  sizeof detail,
                                  NULL,
                                  0,
                                  NULL};
        cr_assert (pxi_task_report_fill (&copy, &report));
        pxi_description_take (&made, &copy);
    }
}

static void encode_and_parse (bool with_details)
{
    char *text = pxi_description_print (&made, with_details);
    cr_assert (pxi_description_parse (text, &parsed));
    free (text);
}

Test (description, keeps_totals_and_the_heaviest_and_latest_tasks, .init = report_six_failures)
{
    const uint64_t heaviest[] = {2, 5, 4, 1};
    encode_and_parse (true);
    cr_expect (parsed.counts.known == 20 && parsed.counts.done == 7 && parsed.counts.failed == 6 &&
               parsed.counts.is_total);
    cr_expect (parsed.n_measured == 6 && parsed.cpu_ns == 21000000 && parsed.cpu_max_ns == 6000000);
    for (uint64_t i = 0; i < PXI_DESCRIBED_MAX; i++) {
        cr_expect_eq (parsed.heaviest[i].number, heaviest[i]);
        cr_expect_eq (parsed.latest[i].number, 6 - i);
        cr_expect_eq (parsed.errors[i].task.number, 6 - i);
    }
    cr_expect_str_eq (parsed.errors[0].detail + 1998, "x!");
}

Test (description, leaves_out_details_on_request, .init = report_six_failures)
{
    encode_and_parse (false);
    cr_expect_str_eq (parsed.errors[0].summary, "two?lines");
    cr_expect_str_empty (parsed.errors[0].detail);
}

Test (description, trusts_no_value)
{
    cr_expect_not (pxi_description_parse ("{\"version\":2}", &parsed));
    cr_assert (pxi_description_parse (
        "{\"version\":1,\"name\":\"\\u001b\",\"known\":-1,\"total\":1,\"failed\":3,\"errors\":[7]}",
        &parsed));
    cr_expect_str_eq (parsed.name, "?");
    cr_expect (parsed.counts.known == 3 && parsed.counts.done == 3 && !parsed.counts.is_total);
}

Test (description, keeps_the_longest_running_tasks_and_hides_their_input)
{
    static const uint64_t run_ms[] = {5000, 999, 9000, 1000, 7000, 8000}, longest[] = {3, 6, 5, 1};
    for (uint64_t i = 0; i < 6; i++) {
        pxi_description_add_running (
            &made,
            &(px_running){i + 1, run_ms[i] * 1000000, i ? "far" : NULL, i ? "a\n\x1b\xff" : NULL});
        cr_expect_neq (made.longest[1].task.number, 2);
    }
    encode_and_parse (true);
    for (size_t i = 0; i < PXI_DESCRIBED_MAX; i++)
        cr_expect_eq (parsed.longest[i].task.number, longest[i]);
    cr_expect_str_eq (parsed.longest[0].input, "a???");
    encode_and_parse (false);
    cr_expect_eq (parsed.longest[0].task.run_ns, 9000000000);
    cr_expect_str_empty (parsed.longest[0].input);
}

Test (description, a_straggler_needs_a_large_majority_of_much_shorter_tasks)
{
    static const struct {
        uint64_t done, running, run_s;
        bool is_straggler;
    } all[] = {{39, 1, 33, true}, {39, 1, 32, false}, {3, 1, 600, true}, {11, 4, 600, false}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        made = (pxi_description){.counts.done = all[i].done, .running = all[i].running};
        pxi_description_add_running (&made, &(px_running){1, all[i].run_s * 1000000000, "far", ""});
        pxi_description_mark_stragglers (&made, UINT64_C (10000000000));
        encode_and_parse (false);
        cr_expect_eq (parsed.longest[0].is_straggler, all[i].is_straggler, "row %zu", i);
    }
}

Test (description, an_ended_job_without_a_stored_reason_gets_its_state_and_one)
{
    static const struct {
        px_err code;
        uint64_t done, failed;
        px_job_state state;
    } all[] = {{PX_OK, 3, 0, PX_JOB_DONE},
               {PX_OK, 3, 2, PX_JOB_DONE},
               {PX_OK, 3, 3, PX_JOB_FAILED},
               {PX_OK, 1, 1, PX_JOB_FAILED},
               {PX_ECANCELLED, 3, 0, PX_JOB_DONE},
               {PX_ECANCELLED, 3, 3, PX_JOB_FAILED},
               {PX_ECANCELLED, 1, 1, PX_JOB_CANCELLED},
               {PX_ENOBODY, 0, 0, PX_JOB_FAILED}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        made = (pxi_description){.is_reported = true,
                                 .counts = {3, all[i].done, all[i].failed, true},
                                 .ended_s = 1,
                                 .code = (uint64_t)all[i].code};
        encode_and_parse (false);
        cr_expect_eq (pxi_description_state (&parsed), all[i].state, "row %zu", i);
        cr_expect_eq (*parsed.why != '\0', all[i].state == PX_JOB_FAILED, "row %zu", i);
    }
}
