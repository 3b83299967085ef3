/* Tasks that ran on the slots of a host over the last minutes. */
#include <stdlib.h>
#include <string.h>

#include "common/http/cluster.h"

enum { FIRST_ROOM = 16 };

static void lane_add (struct lane *lane, const struct bar *added)
{
    if (lane->n == lane->n_max) {
        uint32_t n_max = lane->n_max ? 2 * lane->n_max : FIRST_ROOM;
        struct bar *larger =
            n_max <= BARS_MAX ? realloc (lane->bars, n_max * sizeof *larger) : NULL;
        if (!larger)
            return;
        lane->bars = larger;
        lane->n_max = n_max;
    }
    lane->bars[lane->n++] = *added;
}

bool lanes_resize (struct host *host, uint32_t n)
{
    if (n > LANES_MAX)
        n = LANES_MAX;
    for (uint32_t i = n; i < host->n_lanes; i++)
        free (host->lanes[i].bars);
    struct lane *resized = realloc (host->lanes, (n + 1) * sizeof *resized);
    if (!resized)
        return false;
    for (uint32_t i = host->n_lanes; i < n; i++)
        resized[i] = (struct lane){0};
    host->lanes = resized;
    host->n_lanes = n;
    return true;
}

static uint64_t item (const json_t *numbers, size_t i)
{
    json_int_t value = json_integer_value (json_array_get (numbers, i));
    return value > 0 ? (uint64_t)value : 0;
}

/* [kind, job, begin_ms, end_ms, n] */
static struct bar read_bar (const struct host *host, const json_t *told, const json_t *jobs)
{
    json_int_t kind = json_integer_value (json_array_get (told, 0)),
               job = json_integer_value (json_array_get (told, 1));
    uint64_t end_ms = item (told, 3);
    return (struct bar){
        .kind = kind >= 0 && kind < (json_int_t)host->n_kinds ? host->kinds[kind] : -1,
        .job = job >= 0 ? job_key (text_of (json_array_get (jobs, (size_t)job), "id")) : 0,
        .begin_ms = item (told, 2) + (uint64_t)host->offset_ms,
        .end_ms = end_ms ? end_ms + (uint64_t)host->offset_ms : 0,
        .n = item (told, 4)};
}

/* The answer repeats bars that have changed. A bar that still ran has ended if the answer does not have it. */
static void take_lane (const struct host *host, struct lane *lane, const json_t *told,
                       const json_t *owners, const json_t *answer, uint64_t now_ms)
{
    const json_t *bars;
    for (size_t i = 0; (bars = json_array_get (told, i)); i++) {
        struct bar added = read_bar (host, bars, json_object_get (answer, "jobs"));
        const char *owner = json_string_value (
            json_array_get (json_object_get (answer, "job_ids"), item (owners, i) - 1));
        added.job = owner ? job_key (owner) : added.job;
        while (i == 0 && lane->n && lane->bars[lane->n - 1].begin_ms >= added.begin_ms)
            lane->n--;
        if (lane->n && !lane->bars[lane->n - 1].end_ms)
            lane->bars[lane->n - 1].end_ms = added.begin_ms;
        lane_add (lane, &added);
    }
    if (!json_array_size (told) && lane->n && !lane->bars[lane->n - 1].end_ms)
        lane->bars[lane->n - 1].end_ms = now_ms;
}

void lanes_take (struct host *host, const json_t *answer, uint64_t now_ms)
{
    const json_t *lanes = json_object_get (answer, "lanes"),
                 *owners = json_object_get (answer, "owners");
    uint32_t n = (uint32_t)json_array_size (lanes);
    if (n != host->n_lanes && !lanes_resize (host, n))
        return;
    for (uint32_t i = 0; i < host->n_lanes; i++)
        take_lane (host, &host->lanes[i], json_array_get (lanes, i), json_array_get (owners, i),
                   answer, now_ms);
}

void lanes_forget (struct host *host, uint64_t now_ms)
{
    for (uint32_t i = 0; i < host->n_lanes; i++) {
        struct lane *lane = &host->lanes[i];
        uint32_t n_old = 0;
        while (n_old < lane->n && lane->bars[n_old].end_ms &&
               now_ms - lane->bars[n_old].end_ms > WINDOW_MS)
            n_old++;
        lane->n -= n_old;
        if (n_old)
            memmove (lane->bars, lane->bars + n_old, lane->n * sizeof *lane->bars);
    }
}

const struct bar *lane_running (const struct lane *lane)
{
    return lane->n && !lane->bars[lane->n - 1].end_ms ? &lane->bars[lane->n - 1] : NULL;
}
