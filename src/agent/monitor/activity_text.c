/* The text of an answer about a peer's activity, made by a thread that may take its time.
 *
 * Each list gets a share of the answer's bytes. Entries that do not fit are left out, and the answer says so. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/monitor/report.h"
#include "agent/monitor/state.h"
#include "base/number.h"
#include "wire/text.h"

/* Bytes that each list may have. With the members that every answer has they come to less than
 * PXI_ACTIVITY_SIZE_MAX. */
enum {
    PEERS_SIZE = 14 << 10,
    JOBS_SIZE = 12 << 10,
    LANES_SIZE = 20 << 10,
    FAILURES_SIZE = 6 << 10,
    LANE_SIZE = 6, /* an empty lane, */
    BAR_SIZE = 40, /* a bar with usual numbers */
    OWNERS_MAX = 48,
    PEERS_WHOLE_MAX = 40,
    PEERS_NAMED_MAX = 120,
    SLOW_MAX = 8,
    SLOW_PERMILLE = 2000,
};
#define FAR_NS (100 * PXI_MS)
/* threads write their work into their tables with at most this delay */
#define WRITING_MS 100

typedef struct writer {
    const pxi_activity_look *look;
    pxi_history *history;
    uint32_t n_jobs; /* jobs in the answer, in the order of look->jobs */
    uint32_t n_owners;
    pxi_job_id owners[OWNERS_MAX]; /* of bars */
} writer;

static json_t *number (uint64_t value)
{
    return json_integer ((json_int_t)value);
}

/* Append the item if `left` has room for it, and return whether it has. */
static bool append (json_t *list, json_t *item, size_t *left)
{
    size_t size = item ? json_dumpb (item, NULL, 0, JSON_COMPACT) + 1 : 0;
    bool fits = item && size <= *left;
    if (fits) {
        *left -= size;
        json_array_append_new (list, item);
    } else {
        json_decref (item);
    }
    return fits;
}

/* Write all peers. With many of them, only what is needed to ask them is written: they tell the rest themselves. */
static json_t *write_peers (const pxi_activity_look *look)
{
    json_t *list = json_array ();
    size_t left = PEERS_SIZE;
    for (uint32_t i = 0; i < look->n_peers; i++) {
        const pxi_peer_look *peer = &look->peers[i];
        bool is_whole = look->n_peers <= PEERS_WHOLE_MAX && !look->since_ms;
        if (peer->left)
            continue;
        json_t *item = is_whole ? pxi_report_peer (peer) : pxi_report_address (peer);
        if (look->n_peers <= PEERS_NAMED_MAX)
            json_object_set_new (item, "name", json_string (peer->record.name));
        if (!append (list, item, &left))
            break;
    }
    return list;
}

/* Write the peers at which this peer's subtasks take much longer than here, or that are far away. */
static json_t *write_slow (const pxi_activity_look *look)
{
    json_t *list = json_array ();
    for (uint32_t i = 0; i < look->n_known && json_array_size (list) < SLOW_MAX; i++) {
        const pxi_peer_look *peer = &look->peers[i];
        bool is_slow = peer->slowness_permille >= SLOW_PERMILLE, is_far = peer->rtt_ns >= FAR_NS;
        if ((is_slow || is_far) && !peer->left && !peer->unresponsive)
            json_array_append_new (
                list,
                PXI_SET (json_object (), {"name", json_string (peer->record.name)},
                         {"slowness_permille", number (is_slow ? peer->slowness_permille : 0)},
                         {"rtt_ms", number (is_far ? peer->rtt_ns / PXI_MS : 0)}));
    }
    return list;
}

/* ---- jobs ------------------------------------------------------------------------------------ */

/* Return the index of a job in the answer; -1 = it has ended, or there was no room for it. */
static json_int_t index_of (const writer *to, pxi_job_id job)
{
    for (uint32_t i = 0; i < to->n_jobs; i++) {
        if (pxi_same_job (to->look->jobs[i].entry.job, job))
            return i;
    }
    return -1;
}

static const pxi_sheet *sheet_of (const pxi_activity_look *look, pxi_job_id job)
{
    for (uint32_t i = 0; i < look->n_sheets; i++) {
        if (pxi_same_job (look->sheets[i].job, job))
            return look->sheets[i].sheet;
    }
    return NULL;
}

static uint64_t count_running (const pxi_history *history, pxi_job_id job, int32_t kind)
{
    uint64_t n = 0;
    for (uint32_t i = 0; i < history->n_slots; i++) {
        const pxi_slot_history *slot = &history->slots[i];
        const pxi_slot_bar *last = slot->n ? &slot->bars[slot->n - 1] : NULL;
        n += last && !last->end_ms && last->kind == kind && pxi_same_job (last->job, job);
    }
    return n;
}

typedef struct kind_sum {
    uint64_t known, done, failed, n_timed, timed_ns;
} kind_sum;

static uint64_t get (const _Atomic uint64_t *from)
{
    return atomic_load_explicit (from, memory_order_relaxed);
}

static kind_sum sum_lanes (const pxi_sheet *sheet, uint32_t task)
{
    kind_sum sum = {0};
    for (uint32_t i = 0; i < sheet->n_lanes; i++) {
        const pxi_kind_count *count = &sheet->table->lanes[i].kinds[task];
        if (!atomic_load (&sheet->table->lanes[i].is_used))
            continue;
        sum.known += get (&count->known);
        sum.done += get (&count->done);
        sum.failed += get (&count->failed);
        sum.n_timed += get (&count->n_timed);
        sum.timed_ns += get (&count->timed_ns);
    }
    return sum;
}

/* Write how many subtasks of each kind the job has. The root is in no branch, so it is added here. */
static json_t *write_kinds (const writer *to, const pxi_activity_job *job)
{
    const pxi_sheet *sheet = sheet_of (to->look, job->entry.job);
    json_t *list = json_array ();
    for (uint32_t task = 0; sheet && task < sheet->n_names && task < PXI_KINDS_MAX; task++) {
        kind_sum sum = sum_lanes (sheet, task);
        int32_t kind = -1;
        sum.known += job->entry.runs && strcmp (sheet->names[task], job->entry.name) == 0;
        if (sum.known || sum.done || sum.n_timed)
            kind = pxi_history_kind (to->history, sheet->names[task]);
        if (kind < 0)
            continue;
        uint64_t running = count_running (to->history, job->entry.job, kind);
        uint64_t mean_us = sum.n_timed ? sum.timed_ns / sum.n_timed / 1000 : 0;
        json_array_append_new (
            list,
            PXI_SET (json_object (), {"kind", json_integer (kind)}, {"done", number (sum.done)},
                     {"known", number (sum.known > sum.done ? sum.known : sum.done)},
                     {"running", number (running)}, {"failed", number (sum.failed)},
                     {"mean_us", number (mean_us)}));
    }
    return list;
}

/* Write the branch points and their numbers. Task code has chosen the names, which may have any bytes. */
static json_t *write_points (const pxi_sheet *sheet)
{
    json_t *list = json_array ();
    uint32_t n = sheet ? atomic_load (&sheet->table->n_numbers) : 0;
    for (uint32_t i = 0; i < n && i < PXI_NUMBERS_MAX; i++) {
        char name[PXI_NUMBER_NAME_SIZE], clean[PXI_NUMBER_NAME_SIZE];
        memcpy (name, sheet->table->numbers[i].name, sizeof name);
        pxi_text_clean (clean, sizeof clean - 1, name, strnlen (name, sizeof name - 1));
        json_array_append_new (list,
                               json_pack ("{s:s, s:i}", "point", clean, "number",
                                          (int)atomic_load (&sheet->table->numbers[i].number)));
    }
    return list;
}

static json_t *write_job (const writer *to, const pxi_activity_job *job)
{
    const bool is_part = !pxi_same_job (job->owner, job->entry.job);
    return PXI_SET (json_object (), {"id", pxi_report_job_id (job->entry.job)},
                    {"part_of", is_part ? pxi_report_job_id (job->owner) : NULL},
                    {"name", json_string (job->entry.name)},
                    {"submitter", json_string (job->entry.submitter.peer)},
                    {"user", json_string (job->entry.terms.user)},
                    {"has", json_string (job->entry.has)}, {"age_ms", number (job->entry.age_ms)},
                    {"done", number (job->entry.done)}, {"known", number (job->entry.known)},
                    {"why", json_string (job->why)}, {"bystanders", json_string (job->bystanders)},
                    {"points", write_points (sheet_of (to->look, job->entry.job))},
                    {"kinds", write_kinds (to, job)});
}

static void write_jobs (writer *to, json_t *answer)
{
    const pxi_activity_look *look = to->look;
    json_t *list = json_array ();
    size_t left = JOBS_SIZE;
    while (to->n_jobs < look->n_jobs &&
           append (list, write_job (to, &look->jobs[to->n_jobs]), &left))
        to->n_jobs++;
    json_object_set_new (answer, "jobs", list);
    json_object_set_new (answer, "jobs_cut", number (look->n_jobs_there - to->n_jobs));
    uint32_t n_listed = 0;
    for (const pxi_activity_job *at = look->jobs; at < look->jobs + to->n_jobs; at++)
        n_listed += at->entry.runs && pxi_same_job (at->owner, at->entry.job);
    json_object_set_new (answer, "roots_cut", number (pxi_above (look->n_roots, n_listed)));
}

/* ---- slots ----------------------------------------------------------------------------------- */

/* Return the first bar that the asker does not know, or that is not too old. */
static uint32_t first_new (const pxi_activity_look *look, const pxi_slot_history *slot)
{
    uint64_t old_ms =
        look->now_ms > PXI_ACTIVITY_WINDOW_MS ? look->now_ms - PXI_ACTIVITY_WINDOW_MS : 0;
    uint64_t since_ms = look->since_ms > old_ms + WRITING_MS ? look->since_ms - WRITING_MS : old_ms;
    uint32_t first = slot->n;
    while (first && (!slot->bars[first - 1].end_ms || slot->bars[first - 1].end_ms >= since_ms))
        first--;
    return first;
}

static json_t *write_lane (const writer *to, const pxi_slot_history *slot, uint32_t first)
{
    json_t *list = json_array ();
    for (uint32_t i = first; i < slot->n; i++) {
        const pxi_slot_bar *bar = &slot->bars[i];
        json_array_append_new (list, json_pack ("[i, I, I, I, I]", (int)bar->kind,
                                                index_of (to, bar->job), (json_int_t)bar->begin_ms,
                                                (json_int_t)bar->end_ms, (json_int_t)bar->n));
    }
    return list;
}

static json_t *write_owners (writer *to, const pxi_slot_history *slot, uint32_t first, json_t *ids)
{
    json_t *list = json_array ();
    for (uint32_t i = first; i < slot->n; i++) {
        const pxi_job_id owner = slot->bars[i].owner;
        uint32_t at = 0;
        while (at < to->n_owners && !pxi_same_job (to->owners[at], owner))
            at++;
        if (at == to->n_owners && at < OWNERS_MAX && owner.origin &&
            json_array_append_new (ids, pxi_report_job_id (owner)) == 0)
            to->owners[to->n_owners++] = owner;
        json_array_append_new (list, number (at < to->n_owners ? at + 1 : 0));
    }
    return list;
}

/* Write the bars of each slot. A slot has an equal share of the bytes, and the bytes that earlier slots left. */
static void write_lanes (writer *to, json_t *answer)
{
    const pxi_history *history = to->history;
    json_t *lanes = json_array (), *owners = json_array (), *ids = json_array ();
    bool is_cut = false;
    uint32_t left = (LANES_SIZE - history->n_slots * LANE_SIZE) / BAR_SIZE;
    for (uint32_t i = 0; i < history->n_slots; i++) {
        const pxi_slot_history *slot = &history->slots[i];
        uint32_t first = first_new (to->look, slot), n_max = left / (history->n_slots - i);
        if (slot->n - first > n_max) {
            first = slot->n - n_max;
            is_cut = true;
        }
        left -= slot->n - first;
        json_array_append_new (lanes, write_lane (to, slot, first));
        json_array_append_new (owners, write_owners (to, slot, first, ids));
    }
    PXI_SET (answer, {"lanes", lanes}, {"owners", owners}, {"job_ids", ids});
    json_object_set_new (answer, "lanes_cut", json_boolean (is_cut));
}

/* ---- all ------------------------------------------------------------------------------------- */

static json_t *write_failures (const writer *to)
{
    const pxi_activity_look *look = to->look;
    json_t *list = json_array ();
    size_t left = FAILURES_SIZE;
    for (uint32_t i = 0; i < look->n_failures; i++) {
        const pxi_failure_note *failure = &look->failures[i];
        const bool is_shown = failure->attempt == PXI_MISHAP_SHOWN;
        if (!failure->at_ms)
            continue;
        json_t *item = PXI_SET (
            json_object (), {"kind", json_integer (pxi_history_kind (to->history, failure->task))},
            {"job", json_integer (index_of (to, failure->job))},
            {"job_id", pxi_report_job_id (failure->owner)}, {"peer", json_string (look->head.name)},
            {"attempts", number (is_shown ? 1 : failure->attempt + 1)},
            {"shown", is_shown ? json_true () : NULL}, {"message", json_string (failure->message)},
            {"unit", failure->number ? number (failure->number) : NULL},
            {"summary", failure->number ? json_string (failure->summary) : NULL},
            {"at_ms", number (failure->at_ms)});
        if (!append (list, item, &left))
            break;
    }
    return list;
}

static json_t *write_gone (const pxi_activity_look *look)
{
    json_t *list = json_array ();
    for (uint32_t i = 0; i < look->n_gone; i++) {
        const pxi_member *member = &look->gone[i];
        uint64_t heard_ms = member->heard_ns / PXI_MS;
        json_array_append_new (
            list,
            PXI_SET (
                json_object (), {"name", json_string (member->name)},
                {"address", json_string (member->address)},
                {"heard_ms_ago", number (look->now_ms > heard_ms ? look->now_ms - heard_ms : 0)},
                {"left", json_boolean (member->left)}, {"restarts", number (member->n_restarts)}));
    }
    return list;
}

static void write_usage (const writer *to, json_t *answer)
{
    const pxi_activity_look *look = to->look;
    pxi_memory_usage memory = pxi_usage_memory (look->executors, look->n_executors);
    uint32_t share = pxi_usage_distribution (&to->history->distribution, look->now_ms * PXI_MS,
                                             look->distribution_ns, to->history->n_slots);
    json_t *bytes = PXI_SET (json_object (), {"total_bytes", number (memory.total_bytes)},
                             {"available_bytes", number (memory.available_bytes)},
                             {"jobs_bytes", number (memory.jobs_bytes)});
    PXI_SET (answer, {"memory", bytes}, {"distribution_permille", number (share)});
}

static json_t *write_names (const pxi_history *history)
{
    json_t *list = json_array ();
    for (uint32_t i = 0; i < history->n_kinds; i++)
        json_array_append_new (list, json_string (history->kinds[i]));
    return list;
}

static size_t room_in (const json_t *answer)
{
    return pxi_above (PXI_ACTIVITY_SIZE_MAX - 1, json_dumpb (answer, NULL, 0, JSON_COMPACT));
}

/* The list is usually empty, so it has no share of its own. It leaves room for the keys that follow. */
static void write_mismatches (const pxi_activity_look *look, json_t *answer)
{
    json_t *list = json_array (), *item;
    size_t left = json_array_size (look->mismatches) ? room_in (answer) / 2 : 0;
    for (size_t i = 0; (item = json_array_get (look->mismatches, i)); i++)
        append (list, json_incref (item), &left);
    json_object_set_new (answer, "mismatches", list);
}

/* Descriptions get the bytes that the other lists have left, those of running jobs first. */
static void write_descriptions (const pxi_activity_look *look, json_t *answer)
{
    PXI_SET (answer, {"descriptions", json_object ()},
             {"finished", look->finished ? json_array () : NULL});
    size_t left = room_in (answer);
    json_t *item;
    for (void *at = json_object_iter (look->descriptions); at;
         at = json_object_iter_next (look->descriptions, at)) {
        const char *id = json_object_iter_key (at);
        item = json_object_iter_value (at);
        const size_t size =
            json_dumpb (item, NULL, 0, JSON_COMPACT) + strlen (id) + strlen ("\"\":,");
        if (size <= left &&
            json_object_set (json_object_get (answer, "descriptions"), id, item) == 0)
            left -= size;
    }
    for (size_t i = 0; (item = json_array_get (look->finished, i)); i++)
        append (json_object_get (answer, "finished"), json_incref (item), &left);
}

/* Return the history, or begin a new one if its names are used up; NULL = out of memory. */
static pxi_history *get_history (const pxi_activity_look *look)
{
    pxi_history *history = *look->history;
    if (history && history->n_kinds < PXI_HISTORY_KINDS_MAX)
        return history;
    pxi_history_free (history);
    history = *look->history = pxi_history_new ((uint32_t)look->head.stats.slots);
    uint64_t began_ms = look->now_ms > look->head.age_ms ? look->now_ms - look->head.age_ms : 1;
    if (history)
        history->distribution.at_ns[0] = history->distribution.at_ns[1] = began_ms * PXI_MS;
    return history;
}

pxi_bytes *pxi_activity_write (const pxi_activity_look *look)
{
    writer to = {.look = look, .history = get_history (look)};
    if (!to.history)
        return NULL;
    pxi_history_take (to.history, look);
    json_t *answer = pxi_report_begin (&look->head);
    json_object_set_new (answer, "clock_ms", number (look->now_ms));
    json_object_set_new (answer, "peers", write_peers (look));
    json_object_set_new (answer, "slow", write_slow (look));
    write_jobs (&to, answer);
    write_lanes (&to, answer);
    json_object_set_new (answer, "failures", write_failures (&to));
    json_object_set_new (answer, "gone", write_gone (look));
    write_usage (&to, answer);
    json_object_set_new (answer, "kinds", write_names (to.history));
    write_mismatches (look, answer);
    write_descriptions (look, answer);
    return pxi_report_pack (answer, PXI_ACTIVITY_SIZE_MAX);
}
