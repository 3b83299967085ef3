/* A pen makes the bars of one lane. Which task a shared bar is named after is decided by the time that looks have found
 * each at work: a majority vote that needs one counter. */
#include "base/activity.h"

#include <string.h>

#define SHARE_MS UINT64_C (1000) /* a bar takes no further tasks after this time */
#define GAP_MS UINT64_C (250)    /* a shorter pause is no gap that anybody could see */
#define MS_NS UINT64_C (1000000)
#define get(from) atomic_load_explicit (from, memory_order_relaxed)
#define set(to, value) atomic_store_explicit (to, value, memory_order_relaxed)

void pxi_activity_begin_job (pxi_activity *table, uint32_t n_lanes)
{
    memset (table, 0, offsetof (pxi_activity, n_mishaps));
    for (uint32_t i = 0; i < n_lanes; i++) {
        if (atomic_load (&table->lanes[i].is_used))
            memset (&table->lanes[i], 0, offsetof (pxi_lane, n_bars));
    }
}

void pxi_activity_end_job (pxi_activity *table, uint32_t n_lanes, uint64_t now_ns)
{
    for (uint32_t i = 0; i < n_lanes; i++) {
        pxi_pen pen = {.lane = &table->lanes[i]};
        uint64_t since_ms = get (&pen.lane->since_ms);
        if (!since_ms)
            continue;
        if (since_ms <= now_ns / MS_NS)
            pxi_pen_spent (&pen, get (&pen.lane->task), since_ms * MS_NS, now_ns, 1);
        pxi_pen_rests (&pen);
    }
}

/* ---- writing ------------------------------------------------------------------------------------ */

void pxi_pen_runs (pxi_pen *pen, uint32_t task, uint64_t now_ns)
{
    if (!pen->lane)
        return;
    set (&pen->lane->task, task);
    set (&pen->lane->since_ms, now_ns / MS_NS);
}

void pxi_pen_rests (pxi_pen *pen)
{
    if (pen->lane)
        set (&pen->lane->since_ms, 0);
}

/* A task that goes on after a pause keeps its bar, and so do short tasks that follow each other. */
static bool belongs (const pxi_pen *pen, uint32_t task, uint64_t begin_ms, uint64_t end_ms)
{
    if (!pen->end_ms || begin_ms > pen->end_ms + GAP_MS)
        return false;
    return pen->n ? end_ms < pen->begin_ms + SHARE_MS : task == pen->task;
}

static void vote (pxi_pen *pen, uint32_t task, uint64_t spent_ns)
{
    uint32_t weight =
        spent_ns / 1000 < UINT32_MAX / 4 ? 1 + (uint32_t)(spent_ns / 1000) : UINT32_MAX / 4;
    if (task == pen->task) {
        pen->n_for = pen->n_for < UINT32_MAX / 2 ? pen->n_for + weight : pen->n_for;
    } else if (pen->n_for >= weight) {
        pen->n_for -= weight;
    } else {
        pen->n_for = weight - pen->n_for;
        pen->task = task;
    }
}

void pxi_pen_spent (pxi_pen *pen, uint32_t task, uint64_t begin_ns, uint64_t end_ns, uint64_t n)
{
    pxi_lane *lane = pen->lane;
    uint64_t begin_ms = begin_ns / MS_NS, end_ms = end_ns / MS_NS;
    if (!lane)
        return;
    uint64_t n_bars = get (&lane->n_bars);
    bool is_new = !n_bars || !belongs (pen, task, begin_ms, end_ms);
    if (is_new) {
        pen->begin_ms = begin_ms;
        pen->n = pen->n_for = 0;
        pen->task = task;
        n_bars++;
    }
    pen->end_ms = end_ms;
    pen->n += n;
    vote (pen, task, end_ns - begin_ns);
    pxi_bar *bar = &lane->bars[(n_bars - 1) % PXI_BARS_MAX];
    uint64_t length_ms = end_ms - pen->begin_ms;
    set (&bar->begin_ms, pen->begin_ms);
    set (&bar->n, pen->n);
    set (&bar->length_ms, length_ms < UINT32_MAX ? (uint32_t)length_ms : UINT32_MAX);
    set (&bar->task, pen->task);
    if (is_new)
        atomic_store_explicit (&lane->n_bars, n_bars, memory_order_release);
}

/* ---- reading ------------------------------------------------------------------------------------ */

static pxi_bar_look read_bar (const pxi_bar *bar)
{
    uint64_t begin_ms = get (&bar->begin_ms);
    uint64_t n = get (&bar->n);
    return (pxi_bar_look){.begin_ms = begin_ms,
                          .end_ms = begin_ms + get (&bar->length_ms),
                          .n = n ? n : 1,
                          .task = get (&bar->task)};
}

/* Put what the thread runs now behind the others, or into the last of them if it belongs there. */
static uint32_t read_present (const pxi_lane *lane, uint64_t now_ms, pxi_bar_look *bars, uint32_t n)
{
    uint64_t since_ms = get (&lane->since_ms);
    uint32_t task = get (&lane->task);
    pxi_bar_look *last = n ? &bars[n - 1] : NULL;
    if (!since_ms || since_ms > now_ms || (last && since_ms < last->begin_ms))
        return n;
    if (last && task == last->task && since_ms <= last->end_ms + GAP_MS &&
        now_ms < last->begin_ms + SHARE_MS) {
        last->end_ms = 0;
        return n;
    }
    if (last && last->end_ms > since_ms)
        since_ms = last->end_ms;
    bars[n] = (pxi_bar_look){.begin_ms = since_ms, .n = 1, .task = task};
    return n + 1;
}

uint32_t pxi_lane_read (const pxi_lane *lane, uint64_t since_ms, uint64_t now_ms,
                        pxi_bar_look *bars)
{
    uint64_t n_bars = atomic_load_explicit (&lane->n_bars, memory_order_acquire);
    uint64_t first = n_bars > PXI_BARS_MAX ? n_bars - PXI_BARS_MAX : 0, last_ms = 0;
    uint32_t n = 0;
    for (uint64_t i = first; i < n_bars; i++) {
        pxi_bar_look bar = read_bar (&lane->bars[i % PXI_BARS_MAX]);
        /* The thread may be writing to the oldest one, and task code may have written anything. */
        if (!bar.begin_ms || bar.begin_ms < last_ms || bar.end_ms > now_ms + GAP_MS ||
            bar.end_ms < bar.begin_ms)
            continue;
        last_ms = bar.end_ms;
        bars[n] = bar;
        n += bar.end_ms > since_ms;
    }
    return read_present (lane, now_ms, bars, n);
}
