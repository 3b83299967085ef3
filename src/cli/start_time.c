/* Local times are found by trying the offsets that hold a day before and a day after. So a time that is left out or
 * repeated when clocks are changed is recognised, whatever the reason of the change. */
#include "cli/start_time.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define SECOND UINT64_C (1000000000)
enum { MINUTE = 60, HOUR = 60 * MINUTE, DAY = 24 * HOUR };
#define LATEST (INT64_C (3650) * DAY) /* from now on, in seconds */

static bool fail (char *why, const char *text, const char *what)
{
    snprintf (why, START_TIME_WHY_SIZE, "%.40s: %s", text, what);
    return false;
}

/* Return what local clocks show, as if it was UTC; -1 = not known. */
static time_t shown_at (time_t seconds)
{
    struct tm local;
    return localtime_r (&seconds, &local) ? timegm (&local) : -1;
}

/* Return the first time after `after` at which local clocks show this; -1 = there is none. */
static int64_t first_at (const struct tm *wanted, int64_t after)
{
    struct tm copy = *wanted;
    const time_t as_utc = timegm (&copy), before = as_utc - DAY, behind = as_utc + DAY;
    const time_t early = as_utc - (shown_at (before) - before),
                 late = as_utc - (shown_at (behind) - behind);
    const time_t candidates[] = {early < late ? early : late, early < late ? late : early};
    for (int i = 0; i < 2; i++) {
        if (shown_at (candidates[i]) == as_utc && candidates[i] > after)
            return candidates[i];
    }
    return -1;
}

/* Read a time that is written exactly in one of these formats, and go behind it. The last format is NULL. */
static bool read_as (const char **at, const char *const *formats, struct tm *time)
{
    for (; *formats; formats++) {
        char exact[40];
        *time = (struct tm){0};
        const char *end = strptime (*at, *formats, time);
        size_t size = end ? strftime (exact, sizeof exact, *formats, time) : 0;
        if (size && size == (size_t)(end - *at) && !memcmp (exact, *at, size) && *end != ':' &&
            time->tm_sec < 60) {
            *at = end;
            return true;
        }
    }
    return false;
}

static bool read_number (const char **at, int64_t *value)
{
    const char *from = *at;
    for (*value = 0; **at >= '0' && **at <= '9' && *at - from < 12; (*at)++)
        *value = 10 * *value + **at - '0';
    return *at != from;
}

/* Read "90s", "15m", "2h" or "1d". */
static bool read_pause (const char *at, int64_t now, int64_t *seconds)
{
    static const char units[] = "smhd";
    static const int sizes[] = {1, MINUTE, HOUR, DAY};
    int64_t n;
    const char *unit = read_number (&at, &n) && at[0] && !at[1] ? strchr (units, at[0]) : NULL;
    if (unit)
        *seconds = now + n * sizes[unit - units];
    return unit != NULL;
}

static bool lacks (const struct tm *wanted, const char *text, char *why)
{
    char what[120];
    snprintf (
        what, sizeof what,
        "this local time does not exist on %04d-%02d-%02d, because the clocks change on that day",
        wanted->tm_year + 1900, wanted->tm_mon + 1, wanted->tm_mday);
    return fail (why, text, what);
}

/* Find the next time at which clocks show this: today or tomorrow. */
static bool find_clock (const struct tm *clock, const char *text, int64_t now, int64_t *seconds,
                        char *why)
{
    for (int day = 0; day < 2; day++) {
        time_t at = (time_t)now;
        struct tm wanted, today;
        if (!localtime_r (&at, &today))
            break;
        wanted = (struct tm){
            .tm_year = today.tm_year, .tm_mon = today.tm_mon, .tm_mday = today.tm_mday + day};
        timegm (&wanted); /* the first day of the next month, if need be */
        wanted.tm_hour = clock->tm_hour;
        wanted.tm_min = clock->tm_min;
        wanted.tm_sec = clock->tm_sec;
        *seconds = first_at (&wanted, now);
        if (*seconds >= 0)
            return true;
        if (first_at (&wanted, -1) < 0)
            return lacks (&wanted, text, why);
    }
    return fail (why, text, "there is no such time: check the date and the time of day");
}

/* If local clocks show two times in the same way, take the first one. */
static bool find_date (const struct tm *wanted, const char *at, const char *text, int64_t *seconds,
                       char *why)
{
    struct tm zone = {0}, copy = *wanted;
    if (!*at) {
        *seconds = first_at (wanted, -1);
        return *seconds >= 0 || lacks (wanted, text, why);
    }
    const char *end = strptime (at, "%z", &zone);
    if (!end || *end)
        return fail (
            why, text,
            "expected Z or an offset such as +01:00 after the time, or nothing for local time");
    *seconds = timegm (&copy) - zone.tm_gmtoff;
    return true;
}

static bool find (const char *text, int64_t now, int64_t *seconds, char *why)
{
    static const char *const clocks[] = {"%H:%M:%S", "%H:%M", NULL};
    static const char *const dates[] = {"%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M:%S",
                                        "%Y-%m-%dT%H:%M", NULL};
    const char *at = text + 1;
    struct tm wanted;
    if ((*text == '+' && read_pause (at, now, seconds)) ||
        (*text == '@' && read_number (&at, seconds) && !*at))
        return true;
    at = text;
    if (read_as (&at, clocks, &wanted) && !*at)
        return find_clock (&wanted, text, now, seconds, why);
    at = text;
    bool is_read = read_as (&at, dates, &wanted);
    struct tm copy = wanted; /* in which a day that the month does not have becomes another one */
    if (is_read && timegm (&copy) >= 0 && copy.tm_mday == wanted.tm_mday)
        return find_date (&wanted, at, text, seconds, why);
    return fail (why, text,
                 "expected HH:MM, 'YYYY-MM-DD HH:MM', @UNIXSECONDS, or a delay such as +90s, +15m, "
                 "+2h or +1d");
}

bool start_time_read (const char *text, uint64_t now_ns, uint64_t *at_ns,
                      char why[START_TIME_WHY_SIZE])
{
    int64_t now = (int64_t)(now_ns / SECOND), seconds = 0;
    char said[100], what[140];
    if (!find (text, now, &seconds, why))
        return false;
    seconds = seconds > 0 ? seconds : 0;
    if (seconds - now > LATEST)
        return fail (why, text, "this time is more than ten years in the future");
    bool is_pause = text[0] == '+';
    *at_ns = is_pause ? now_ns + (uint64_t)(seconds - now) * SECOND : (uint64_t)seconds * SECOND;
    if (is_pause || *at_ns > now_ns)
        return true;
    start_time_print (*at_ns, now_ns, said, sizeof said);
    snprintf (what, sizeof what, "this means %s, which is in the past", said);
    return fail (why, text, what);
}

void start_time_print (uint64_t at_ns, uint64_t now_ns, char *text, int size)
{
    time_t at = (time_t)(at_ns / SECOND);
    struct tm local;
    char day[40] = "?", zone[8] = "";
    if (localtime_r (&at, &local)) {
        strftime (day, sizeof day, "%Y-%m-%d %H:%M:%S", &local);
        strftime (zone, sizeof zone, "%z", &local);
    }
    uint64_t left = at_ns > now_ns ? (at_ns - now_ns + SECOND / 2) / SECOND : 0;
    if (!left)
        snprintf (text, (size_t)size, "%s %s", day, zone);
    else if (left < 2 * MINUTE)
        snprintf (text, (size_t)size, "%s %s (in %" PRIu64 " s)", day, zone, left);
    else if (left < DAY)
        snprintf (text, (size_t)size, "%s %s (in %" PRIu64 " h %" PRIu64 " min)", day, zone,
                  left / HOUR, left % HOUR / MINUTE);
    else
        snprintf (text, (size_t)size, "%s %s (in %" PRIu64 " d %" PRIu64 " h)", day, zone,
                  left / DAY, left % DAY / HOUR);
}
