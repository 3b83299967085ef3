/* A bar goes onto the slot that its lane had last, if that is free, or else onto any that is. All new bars of all lanes
 * are sorted first, so that each slot gets them in their order. */
#include <stdlib.h>
#include <string.h>

#include "agent/monitor/state.h"

enum { FIRST_ROOM = 32, MARGIN_MS = 100 /* a shorter pause is not visible */ };

typedef struct new_bar {
    pxi_slot_bar bar;
    pxi_lane_place *place;
    bool grows; /* continues the lane's last bar, which began at begin_ms and has n now */
    uint64_t begin_ms, n;
} new_bar;

typedef struct new_bars {
    new_bar *items;
    size_t n, n_room;
} new_bars;

pxi_history *pxi_history_new (uint32_t n_slots)
{
    pxi_history *history = calloc (1, sizeof *history + n_slots * sizeof *history->slots);
    if (history)
        history->n_slots = n_slots;
    return history;
}

void pxi_history_free (pxi_history *history)
{
    for (uint32_t i = 0; history && i < history->n_slots; i++)
        free (history->slots[i].bars);
    free (history);
}

int32_t pxi_history_kind (pxi_history *history, const char *name)
{
    uint32_t i = 0;
    while (i < history->n_kinds && strcmp (history->kinds[i], name) != 0)
        i++;
    if (!*name || i == PXI_HISTORY_KINDS_MAX)
        return -1;
    if (i == history->n_kinds)
        strncpy (history->kinds[history->n_kinds++], name, PXI_FULL_NAME_SIZE - 1);
    return (int32_t)i;
}

/* ---- reading lanes --------------------------------------------------------------------------- */

/* Remove the bar that still ran at the last answer: it comes again, perhaps with its end. */
static void take_back (pxi_history *history, pxi_lane_place *place)
{
    pxi_slot_history *slot = place->runs ? &history->slots[place->slot - 1] : NULL;
    pxi_slot_bar *last = slot && slot->n ? &slot->bars[slot->n - 1] : NULL;
    place->runs = false;
    if (!last || last->end_ms)
        return;
    if (last->begin_ms < place->end_ms) {
        last->end_ms = place->end_ms;
        last->n -= place->n_open;
    } else {
        slot->n--;
    }
}

static void add_new (new_bars *to, const new_bar *added)
{
    if (to->n == to->n_room) {
        size_t n_room = to->n_room ? 2 * to->n_room : 256;
        new_bar *larger = realloc (to->items, n_room * sizeof *larger);
        if (!larger)
            return;
        to->items = larger;
        to->n_room = n_room;
    }
    to->items[to->n++] = *added;
}

static void read_lane (pxi_history *history, const pxi_sheet_look *from, uint32_t lane,
                       uint64_t now_ms, new_bars *to)
{
    const pxi_sheet *sheet = from->sheet;
    pxi_lane_place *place = &sheet->places[lane];
    pxi_bar_look bars[PXI_BARS_MAX + 1];
    take_back (history, place);
    uint32_t n = pxi_lane_read (&sheet->table->lanes[lane], place->end_ms, now_ms, bars);
    for (uint32_t i = 0; i < n; i++) {
        const pxi_bar_look *bar = &bars[i];
        new_bar added = {.place = place, .begin_ms = bar->begin_ms, .n = bar->n};
        added.grows = place->end_ms && bar->begin_ms == place->begin_ms;
        added.bar.begin_ms = added.grows ? place->end_ms : bar->begin_ms;
        added.bar.end_ms = bar->end_ms;
        added.bar.n = added.grows ? bar->n - (place->n < bar->n ? place->n : bar->n) : bar->n;
        added.bar.kind =
            bar->task < sheet->n_names ? pxi_history_kind (history, sheet->names[bar->task]) : -1;
        if (bar->begin_ms >= from->from_ms)
            added.bar.job = from->job;
        for (uint32_t k = PXI_OWNERS_MAX; k--;) {
            if (bar->begin_ms >= from->owners.all[k].from_ms)
                added.bar.owner = from->owners.all[k].job;
        }
        add_new (to, &added);
    }
}

/* ---- onto slots ------------------------------------------------------------------------------ */

static int by_begin (const void *a, const void *b)
{
    const new_bar *left = a, *right = b;
    return left->bar.begin_ms < right->bar.begin_ms ? -1 : left->bar.begin_ms > right->bar.begin_ms;
}

/* Return the time from which a slot is free; UINT64_MAX = something still runs there. */
static uint64_t free_from (const pxi_slot_history *slot)
{
    uint64_t end_ms = slot->n ? slot->bars[slot->n - 1].end_ms : 1;
    return end_ms ? end_ms : UINT64_MAX;
}

/* Return the slot for a bar: the one that the lane had last, or the one that comes free first. A thread that gives its
 * slot up and the one that takes it may overlap by a moment. */
static uint32_t choose (const pxi_history *history, const new_bar *added)
{
    uint32_t best = added->place->slot ? added->place->slot - 1 : 0;
    uint64_t wanted_ms = added->bar.begin_ms + MARGIN_MS;
    for (uint32_t i = 0; i < history->n_slots && free_from (&history->slots[best]) > wanted_ms;
         i++) {
        if (free_from (&history->slots[i]) < free_from (&history->slots[best]))
            best = i;
    }
    return best;
}

static bool make_room (pxi_slot_history *slot)
{
    if (slot->n < slot->n_room)
        return true;
    if (slot->n_room == PXI_HISTORY_BARS_MAX) {
        slot->n -= PXI_HISTORY_BARS_MAX / 4;
        memmove (slot->bars, slot->bars + PXI_HISTORY_BARS_MAX / 4, slot->n * sizeof *slot->bars);
        return true;
    }
    uint32_t n_room = slot->n_room ? 2 * slot->n_room : FIRST_ROOM;
    n_room = n_room < PXI_HISTORY_BARS_MAX ? n_room : PXI_HISTORY_BARS_MAX;
    pxi_slot_bar *larger = realloc (slot->bars, n_room * sizeof *larger);
    if (!larger)
        return false;
    slot->bars = larger;
    slot->n_room = n_room;
    return true;
}

/* Merge the bar into the slot's last one if that has grown, or if two bars could not be told apart. Return whether it
 * was merged. */
static bool join (const pxi_slot_history *slot, const new_bar *added)
{
    pxi_slot_bar *last = slot->n ? &slot->bars[slot->n - 1] : NULL;
    const pxi_slot_bar *bar = &added->bar;
    if (!last || bar->begin_ms > last->end_ms + MARGIN_MS || last->kind != bar->kind)
        return false;
    bool is_short = bar->end_ms && bar->end_ms - last->begin_ms <= PXI_ACTIVITY_SHARE_MS;
    if (!added->grows && !(is_short && pxi_same_job (last->owner, bar->owner)))
        return false;
    last->end_ms = bar->end_ms;
    last->n += bar->n;
    return true;
}

static void put (pxi_history *history, const new_bar *added)
{
    uint32_t chosen = choose (history, added);
    pxi_slot_history *slot = &history->slots[chosen];
    pxi_slot_bar bar = added->bar;
    uint64_t free_ms = free_from (slot);
    if (free_ms == UINT64_MAX || (bar.end_ms && bar.end_ms < free_ms))
        return; /* more ran at this moment than there are slots */
    bar.begin_ms = bar.begin_ms > free_ms ? bar.begin_ms : free_ms;
    if (!join (slot, added)) {
        if (!make_room (slot))
            return;
        slot->bars[slot->n++] = bar;
    }
    added->place->slot = chosen + 1;
    if (!bar.end_ms) {
        added->place->runs = true;
        added->place->n_open = bar.n;
        return;
    }
    added->place->begin_ms = added->begin_ms;
    added->place->end_ms = bar.end_ms;
    added->place->n = added->n;
}

/* End the open bars that no lane has taken back: their sheets were dropped since the last answer. Such a bar ends when
 * its task was last seen running. */
static void end_orphans (pxi_history *history)
{
    for (uint32_t i = 0; i < history->n_slots; i++) {
        const pxi_slot_history *slot = &history->slots[i];
        pxi_slot_bar *last = slot->n ? &slot->bars[slot->n - 1] : NULL;
        if (last && !last->end_ms)
            last->end_ms = last->begin_ms > history->taken_ms ? last->begin_ms : history->taken_ms;
    }
}

void pxi_history_take (pxi_history *history, const pxi_activity_look *look)
{
    new_bars found = {0};
    for (uint32_t i = 0; i < look->n_sheets; i++) {
        const pxi_sheet_look *from = &look->sheets[i];
        /* the executor has ended, and everything was read */
        bool is_over = !from->job.origin && from->idle_ms + MARGIN_MS < from->sheet->read_ms;
        for (uint32_t lane = 0; lane < from->sheet->n_lanes && !is_over; lane++)
            read_lane (history, from, lane, look->now_ms, &found);
        from->sheet->read_ms = look->now_ms;
    }
    end_orphans (history);
    history->taken_ms = look->now_ms;
    if (found.n)
        qsort (found.items, found.n, sizeof *found.items, by_begin);
    for (size_t i = 0; i < found.n; i++)
        put (history, &found.items[i]);
    free (found.items);
}
