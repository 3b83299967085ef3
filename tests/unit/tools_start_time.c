/* peer-run --at: what people write, in zones with and without summer time. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/start_time.h"

#define SECOND UINT64_C (1000000000)
/* on 2026-03-29 from 2:00 to 3:00, on 2026-10-25 from 3:00 back */
#define BERLIN "CET-1CEST,M3.5.0,M10.5.0/3"

/* Return the Unix time of a time in UTC. */
static uint64_t utc (const char *text)
{
    struct tm time = {0};
    cr_assert_not_null (strptime (text, "%Y-%m-%d %H:%M:%S", &time), "%s", text);
    return (uint64_t)timegm (&time) * SECOND;
}

static void set_zone (const char *zone)
{
    setenv ("TZ", zone, 1);
    tzset ();
}

Test (tools, start_times_are_understood)
{
    static const struct {
        const char *zone, *now, *text, *wanted; /* now and wanted in UTC */
    } cases[] = {
        {"UTC0", "2026-12-20 10:00:00", "14:30", "2026-12-20 14:30:00"},
        {"UTC0", "2026-12-20 10:00:00", "14:30:05", "2026-12-20 14:30:05"},
        {"UTC0", "2026-12-20 10:00:00", "09:59", "2026-12-21 09:59:00"},
        {"UTC0", "2026-12-20 10:00:00", "10:00", "2026-12-21 10:00:00"},
        {"UTC0", "2026-12-31 10:00:00", "08:00", "2027-01-01 08:00:00"},
        {"UTC0", "2026-12-20 10:00:00", "2026-12-24 18:00", "2026-12-24 18:00:00"},
        {"UTC0", "2026-12-20 10:00:00", "2026-12-24T18:00:30", "2026-12-24 18:00:30"},
        {"UTC0", "2026-12-20 10:00:00", "2026-12-24T18:00Z", "2026-12-24 18:00:00"},
        {"UTC0", "2026-12-20 10:00:00", "2026-12-24 18:00 +0530", "2026-12-24 12:30:00"},
        {"UTC0", "2026-12-20 10:00:00", "2026-12-24 18:00:00-08:00", "2026-12-25 02:00:00"},
        {"UTC0", "2026-12-20 10:00:00", "2028-02-29 00:00", "2028-02-29 00:00:00"},
        {"UTC0", "2026-12-20 10:00:00", "@1798000000", "2026-12-23 04:26:40"},
        {"UTC0", "2026-12-20 10:00:00", "+90s", "2026-12-20 10:01:30"},
        {"UTC0", "2026-12-20 10:00:00", "+15m", "2026-12-20 10:15:00"},
        {"UTC0", "2026-12-20 10:00:00", "+2h", "2026-12-20 12:00:00"},
        {"UTC0", "2026-12-20 10:00:00", "+1d", "2026-12-21 10:00:00"},
        {BERLIN, "2026-12-20 10:00:00", "14:30", "2026-12-20 13:30:00"},
        {BERLIN, "2026-07-20 10:00:00", "14:30", "2026-07-20 12:30:00"},
        {BERLIN, "2026-03-28 20:00:00", "06:00", "2026-03-29 04:00:00"},
        {BERLIN, "2026-07-20 10:00:00", "2026-12-24 18:00", "2026-12-24 17:00:00"},
        /* the first of two */
        {BERLIN, "2026-07-20 10:00:00", "2026-10-25 02:30", "2026-10-25 00:30:00"},
        {BERLIN, "2026-10-24 20:00:00", "02:30", "2026-10-25 00:30:00"},
        /* the next time, which is the second */
        {BERLIN, "2026-10-25 00:40:00", "02:30", "2026-10-25 01:30:00"},
        {BERLIN, "2026-03-28 20:00:00", "+1d", "2026-03-29 20:00:00"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char why[START_TIME_WHY_SIZE] = "";
        uint64_t at_ns = 0;
        set_zone (cases[i].zone);
        cr_expect (start_time_read (cases[i].text, utc (cases[i].now), &at_ns, why), "%s: %s",
                   cases[i].text, why);
        cr_expect_eq (at_ns, utc (cases[i].wanted), "%s (%s) is %lld s off", cases[i].text,
                      cases[i].zone,
                      (long long)(at_ns - utc (cases[i].wanted)) / (long long)SECOND);
    }
}

Test (tools, wrong_start_times_are_explained)
{
    static const struct {
        const char *zone, *text, *why;
    } cases[] = {
        {"UTC0", "2026-03-01 10:00", "this means 2026-03-01 10:00:00 +0000, which is in the past"},
        {"UTC0", "@0", "this means 1970-01-01 00:00:00 +0000, which is in the past"},
        {BERLIN, "2026-03-28T10:00Z", "this means 2026-03-28 11:00:00 +0100, which is in the past"},
        {BERLIN, "2026-03-29 02:30", "does not exist on 2026-03-29"},
        {BERLIN, "02:30", "does not exist on 2026-03-29"},
        {"UTC0", "2026-04-31 10:00", "expected HH:MM"},
        {"UTC0", "2026-04-30", "expected HH:MM"},
        {"UTC0", "24:00", "expected HH:MM"},
        {"UTC0", "8:00", "expected HH:MM"},
        {"UTC0", "tomorrow", "expected HH:MM"},
        {"UTC0", "", "expected HH:MM"},
        {"UTC0", "+5", "expected HH:MM"},
        {"UTC0", "+5w", "expected HH:MM"},
        {"UTC0", "+-5s", "expected HH:MM"},
        {"UTC0", "@1798000000x", "expected HH:MM"},
        {"UTC0", "2026-12-24 18:00 CET", "expected Z or an offset"},
        {"UTC0", "2026-12-24 18:00+1", "expected Z or an offset"},
        {"UTC0", "+999999999999d", "more than ten years"},
        {"UTC0", "2126-12-24 18:00", "more than ten years"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char why[START_TIME_WHY_SIZE] = "";
        uint64_t at_ns = 7;
        set_zone (cases[i].zone);
        cr_expect_not (start_time_read (cases[i].text, utc ("2026-03-28 20:00:00"), &at_ns, why),
                       "%s", cases[i].text);
        cr_expect_not_null (strstr (why, cases[i].why), "%s: %s", cases[i].text, why);
    }
}

Test (tools, start_times_are_printed)
{
    char text[100];
    uint64_t now_ns = utc ("2026-03-28 20:00:00");
    set_zone (BERLIN);
    start_time_print (now_ns + 90 * SECOND, now_ns, text, sizeof text);
    cr_expect_str_eq (text, "2026-03-28 21:01:30 +0100 (in 90 s)");
    start_time_print (now_ns + 10 * 3600 * SECOND, now_ns, text, sizeof text);
    cr_expect_str_eq (text, "2026-03-29 08:00:00 +0200 (in 10 h 0 min)");
    start_time_print (now_ns + 50 * 3600 * SECOND, now_ns, text, sizeof text);
    cr_expect_str_eq (text, "2026-03-31 00:00:00 +0200 (in 2 d 2 h)");
}
