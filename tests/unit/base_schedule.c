/* Start times of periodic jobs, across changes of the clocks. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <time.h>

#include "base/schedule.h"

enum { HOUR = 3600, DAY = 24 * HOUR };
#define MARCH_27                                                                                   \
    UINT32_C (1806105600) /* 2027, 00:00 UTC; clocks go forward the next day at 01:00 UTC */
#define OCTOBER_30 UINT32_C (1824854400) /* and back the next day at 01:00 UTC */

static pxi_schedule in_berlin (uint32_t first_s, uint32_t period_s)
{
    setenv ("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    tzset ();
    return pxi_schedule_make (first_s, period_s);
}

Test (schedule, days_keep_their_local_time_for_years)
{
    const pxi_schedule at_5 = in_berlin (MARCH_27 + 4 * HOUR, DAY);
    uint32_t at_s = at_5.first_s;
    for (int day = 0; day < 9 * 365; day++) {
        const uint32_t next_s = pxi_schedule_next (&at_5, at_s);
        const struct tm *local = localtime (&(time_t){next_s});
        cr_assert (local->tm_hour == 5 && !local->tm_min && next_s - at_s <= DAY + HOUR, "day %d",
                   day);
        at_s = next_s;
    }
}

Test (schedule, a_time_that_is_skipped_starts_an_hour_later)
{
    const pxi_schedule at_2_30 = in_berlin (MARCH_27 + HOUR * 3 / 2, DAY);
    const uint32_t second_s = pxi_schedule_next (&at_2_30, at_2_30.first_s);
    cr_expect_eq (second_s, MARCH_27 + DAY + HOUR * 3 / 2);
    cr_expect_eq (pxi_schedule_next (&at_2_30, second_s), MARCH_27 + 2 * DAY + HOUR / 2);
}

Test (schedule, a_time_that_is_repeated_starts_once)
{
    const pxi_schedule at_2_30 = in_berlin (OCTOBER_30 + HOUR / 2, DAY);
    const uint32_t second_s = pxi_schedule_next (&at_2_30, at_2_30.first_s);
    cr_expect_eq (second_s, OCTOBER_30 + DAY + HOUR / 2);
    cr_expect_eq (pxi_schedule_next (&at_2_30, second_s), OCTOBER_30 + 2 * DAY + HOUR * 3 / 2);
}

Test (schedule, other_periods_are_fixed_and_skip_what_has_passed)
{
    const pxi_schedule hourly = in_berlin (MARCH_27, 5 * HOUR);
    cr_expect_eq (pxi_schedule_next (&hourly, 0), MARCH_27);
    cr_expect_eq (pxi_schedule_next (&hourly, MARCH_27 + 52 * HOUR), MARCH_27 + 55 * HOUR);
    cr_expect_eq (pxi_schedule_next (&hourly, UINT32_MAX), 0);
}

Test (schedule, malformed_ones_are_refused)
{
    pxi_schedule daily = in_berlin (MARCH_27, DAY);
    pxi_schedule read;
    uint8_t bytes[PXI_SCHEDULE_SIZE_MAX + 8] = {0};
    const size_t size = pxi_schedule_encode (&daily, bytes);
    cr_expect (pxi_schedule_decode (bytes, size, &read));
    cr_expect (!pxi_schedule_decode (bytes, size - 1, &read));
    cr_expect (!pxi_schedule_decode (bytes, 8, &read));
    cr_expect (!pxi_schedule_decode (bytes, sizeof bytes, &read));
    daily.period_s = 0;
    cr_expect (!pxi_schedule_decode (bytes, pxi_schedule_encode (&daily, bytes), &read));
}
