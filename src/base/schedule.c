/* The changes of local clocks are found by asking the C library for the offset of each week, and bisecting. */
#include "base/schedule.h"

#include <time.h>

enum { DAY_S = 86400, WEEK_S = 7 * DAY_S, WEEKS = 530 };

static int32_t offset_at (int64_t at_s)
{
    struct tm local;
    return localtime_r (&(time_t){at_s}, &local) ? (int32_t)local.tm_gmtoff : 0;
}

/* Return the first second after `low_s` whose offset differs, as that of `high_s` does. */
static int64_t find_change (int64_t low_s, int64_t high_s)
{
    const int32_t before = offset_at (low_s);
    while (high_s - low_s > 1) {
        const int64_t middle_s = (low_s + high_s) / 2;
        *(offset_at (middle_s) == before ? &low_s : &high_s) = middle_s;
    }
    return high_s;
}

pxi_schedule pxi_schedule_make (uint32_t first_s, uint32_t period_s)
{
    pxi_schedule made = {.first_s = first_s, .period_s = period_s};
    for (int64_t at_s = first_s, n = 0; period_s % DAY_S == 0 && n < WEEKS; at_s += WEEK_S, n++) {
        if (made.n_changes == PXI_CLOCK_CHANGES_MAX ||
            offset_at (at_s) == offset_at (at_s + WEEK_S))
            continue;
        made.changes[made.n_changes].at_s = (uint32_t)find_change (at_s, at_s + WEEK_S);
        made.changes[made.n_changes++].shift_s = offset_at (at_s + WEEK_S) - offset_at (first_s);
    }
    return made;
}

/* Return the start that would be at `plain_s` if clocks were never changed. */
static int64_t shifted (const pxi_schedule *schedule, int64_t plain_s)
{
    int64_t at_s = plain_s;
    for (uint32_t i = 0; i < schedule->n_changes; i++) {
        const int64_t later_s = plain_s - schedule->changes[i].shift_s;
        if (at_s >= schedule->changes[i].at_s && later_s >= schedule->changes[i].at_s)
            at_s = later_s;
    }
    return at_s;
}

uint32_t pxi_schedule_next (const pxi_schedule *schedule, uint64_t after_s)
{
    const int64_t passed_s =
        (int64_t)after_s - schedule->first_s - (schedule->n_changes ? DAY_S : 0);
    int64_t n = passed_s > 0 ? passed_s / schedule->period_s : 0, at_s;
    while ((at_s = shifted (schedule, schedule->first_s + n * schedule->period_s)) <=
           (int64_t)after_s)
        n++;
    return at_s <= UINT32_MAX ? (uint32_t)at_s : 0;
}

static void put (uint8_t **at, uint64_t value, size_t size)
{
    for (size_t i = 0; i < size; i++)
        *(*at)++ = (uint8_t)(value >> 8 * i);
}

size_t pxi_schedule_encode (const pxi_schedule *schedule, uint8_t to[PXI_SCHEDULE_SIZE_MAX])
{
    uint8_t *at = to;
    put (&at, schedule->limit_ns, 8);
    put (&at, schedule->first_s, 4);
    put (&at, schedule->period_s, 4);
    for (uint32_t i = 0; i < schedule->n_changes; i++) {
        put (&at, schedule->changes[i].at_s, 4);
        put (&at, (uint32_t)schedule->changes[i].shift_s, 4);
    }
    return (size_t)(at - to);
}

static uint64_t get (const uint8_t **at, size_t size)
{
    uint64_t value = 0;
    for (size_t i = 0; i < size; i++)
        value |= (uint64_t)(*at)[i] << 8 * i;
    *at += size;
    return value;
}

bool pxi_schedule_decode (const uint8_t *bytes, size_t size, pxi_schedule *schedule)
{
    enum { HEAD_SIZE = 16, CHANGE_SIZE = 8 };
    if (size < HEAD_SIZE || size > PXI_SCHEDULE_SIZE_MAX || (size - HEAD_SIZE) % CHANGE_SIZE)
        return false;
    schedule->limit_ns = get (&bytes, 8);
    schedule->first_s = (uint32_t)get (&bytes, 4);
    schedule->period_s = (uint32_t)get (&bytes, 4);
    schedule->n_changes = (uint32_t)((size - HEAD_SIZE) / CHANGE_SIZE);
    bool is_valid = schedule->period_s && (!schedule->n_changes || schedule->period_s % DAY_S == 0);
    for (uint32_t i = 0; i < schedule->n_changes; i++) {
        schedule->changes[i].at_s = (uint32_t)get (&bytes, 4);
        schedule->changes[i].shift_s = (int32_t)(uint32_t)get (&bytes, 4);
        is_valid &= schedule->changes[i].shift_s >= -DAY_S && schedule->changes[i].shift_s <= DAY_S;
    }
    return is_valid;
}
