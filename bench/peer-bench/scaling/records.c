#include "peer-bench/scaling/records.h"

#include <stdlib.h>
#include <string.h>

#include "agent/monitor/samples.h"
#include "base/number.h"
#include "base/print.h"
#include "common/words.h"

enum { LINE_SIZE = 512, NUMBERS_MAX = 3 + PXI_IDLE_CAUSES };

typedef struct source {
    uint64_t id;
    pxi_sample last;
    pxi_idle idle;
    bool is_sending;
} source;

typedef struct reader {
    records *to;
    source *sources;
    size_t n_sources;
    moment now; /* sums over the sources */
    uint64_t now_ns, ended_ns;
    bool may_have_repeated; /* a job has repeated an attempt, or does not say */
} reader;

/* Return an array of n items with room for one more, which is zeroed. Its room doubles at each power of two. */
static void *grow (void *items, size_t n, size_t size)
{
    char *grown = n & (n - 1) ? items : realloc (items, pxi_max (2 * n, 1) * size);
    if (grown)
        memset (grown + n * size, 0, size);
    else
        out_of_memory ();
    return grown;
}

member *records_find (const records *in, const char *name)
{
    for (size_t i = 0; i < in->n_members; i++) {
        if (!strcmp (in->members[i].unused.peer_name, name))
            return &in->members[i];
    }
    return NULL;
}

static void advance (reader *by, uint64_t until_ns)
{
    timeline *to = &by->to->timeline;
    until_ns = pxi_min (until_ns, by->ended_ns);
    if (until_ns <= by->now_ns)
        return;
    by->now.s = (double)(until_ns - by->now_ns) / 1e9;
    by->now_ns = until_ns;
    to->moments = grow (to->moments, to->n, sizeof *to->moments);
    to->moments[to->n++] = by->now;
    by->now.bytes = 0;
}

/* ---- the kinds of records --------------------------------------------------------------------- */

static void take_process (reader *by, const uint64_t *numbers, char *rest)
{
    records *to = by->to;
    to->processes = grow (to->processes, to->n_processes, sizeof *to->processes);
    to->processes[to->n_processes++] = (pid_t)numbers[0];
}

/* A guest that serves the program is a part of it. */
static void take_peer (reader *by, const uint64_t *numbers, char *rest)
{
    records *to = by->to;
    const char *name = strsep (&rest, " ");
    if (numbers[2]) {
        to->own_slots = (uint32_t)pxi_max (to->own_slots, numbers[0]);
    } else if (*name && strlen (name) <= PX_NAME_SIZE_MAX && !records_find (to, name)) {
        to->members = grow (to->members, to->n_members, sizeof *to->members);
        member *added = &to->members[to->n_members++];
        pxi_format (added->unused.peer_name, sizeof added->unused.peer_name, "%s", name);
        added->slots = (uint32_t)numbers[0];
        added->is_local = numbers[1] != 0;
    }
}

static void take_sample (reader *by, const uint64_t *numbers, char *rest)
{
    const pxi_sample sample = {numbers[1], numbers[2], numbers[3], numbers[4],
                               numbers[5], numbers[6], numbers[7]};
    size_t at = by->n_sources;
    while (at && by->sources[at - 1].id != numbers[0])
        at--;
    if (!at) {
        by->sources = grow (by->sources, by->n_sources, sizeof *by->sources);
        by->sources[by->n_sources].id = numbers[0];
        at = ++by->n_sources;
    }
    pxi_sample *last = &by->sources[at - 1].last;
    by->now.bytes += pxi_above (sample.bytes, last->bytes);
    advance (by, sample.at_ns);
    by->now.known += sample.known - last->known;
    by->now.open += sample.open - last->open;
    by->now.running += sample.running - last->running;
    by->now.waiting += sample.waiting - last->waiting;
    by->to->bytes += pxi_above (sample.bytes, last->bytes);
    by->to->own_slots = (uint32_t)pxi_max (by->to->own_slots, sample.slots);
    by->to->has_tasks |= sample.open || sample.running || sample.slots;
    *last = sample;
}

static void take_sending (reader *by, const uint64_t *numbers, char *rest)
{
    by->now.is_sending = false;
    for (size_t i = 0; i < by->n_sources; i++) {
        if (by->sources[i].id == numbers[0])
            by->sources[i].is_sending = numbers[1] != 0;
        by->now.is_sending |= by->sources[i].is_sending;
    }
}

static void take_idle (reader *by, const uint64_t *numbers, char *rest)
{
    pxi_idle *sum = &by->now.idle;
    by->to->is_at_number |= numbers[3 + PX_IDLE_NUMBER] > 0;
    for (source *at = by->sources; at < by->sources + by->n_sources; at++) {
        if (at->id != numbers[0])
            continue;
        sum->n_stalled += (uint32_t)numbers[1] - at->idle.n_stalled;
        at->idle.n_stalled = (uint32_t)numbers[1];
        sum->n_saturated += (uint32_t)numbers[2] - at->idle.n_saturated;
        at->idle.n_saturated = (uint32_t)numbers[2];
        for (size_t cause = 0; cause < PXI_IDLE_CAUSES; cause++) {
            sum->slots[cause] += (uint32_t)numbers[3 + cause] - at->idle.slots[cause];
            at->idle.slots[cause] = (uint32_t)numbers[3 + cause];
        }
    }
}

/* Older libraries do not write the counts of subtasks and of repeated attempts. */
static void take_job (reader *by, const uint64_t *numbers, char *rest)
{
    char *end;
    by->to->timeline.n_subtasks += strtoull (rest, &rest, 10);
    by->may_have_repeated |= strtoull (rest, &end, 10) > 0 || end == rest;
    by->to->timeline.repeats_nothing = !by->may_have_repeated;
    by->to->has_tasks = true;
    by->to->timeline.work_s += (double)numbers[0] / 1e9;
    by->to->timeline.scheduling_s += (double)numbers[1] / 1e9;
    by->to->timeline.duplicate_s += (double)numbers[2] / 1e9;
}

static void take_worked (reader *by, const uint64_t *numbers, char *rest)
{
    member *found = records_find (by->to, strsep (&rest, " "));
    if (found)
        found->has_worked = true;
    else
        by->to->has_worked_here = true;
}

static void take_unused (reader *by, const uint64_t *numbers, char *rest)
{
    member *found = records_find (by->to, strsep (&rest, " "));
    /* A job that is at its branch number does not ask every host whether it fits. */
    if (!found || (by->to->is_at_number && numbers[0] == PX_BYSTANDER_UNFIT && !(rest && *rest)))
        return;
    found->unused.cause = (px_bystander_cause)numbers[0];
    pxi_format (found->unused.why, sizeof found->unused.why, "%s", rest ? rest : "");
}

static void take_line (reader *by, char *line)
{
    static const struct {
        const char *kind;
        size_t n_numbers;
        void (*take) (reader *by, const uint64_t *numbers, char *rest);
    } kinds[] = {{"process", 1, take_process}, {"peer", 3, take_peer},
                 {"sample", 8, take_sample},   {"job", 3, take_job},
                 {"worked", 0, take_worked},   {"unused", 1, take_unused},
                 {"sending", 2, take_sending}, {"idle", NUMBERS_MAX, take_idle}};
    uint64_t numbers[NUMBERS_MAX];
    const char *kind = strsep (&line, " ");
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds && line; i++) {
        if (strcmp (kind, kinds[i].kind) != 0)
            continue;
        for (size_t k = 0; k < kinds[i].n_numbers; k++) {
            const char *begin = line;
            numbers[k] = strtoull (begin, &line, 10);
            if (line == begin)
                return;
        }
        kinds[i].take (by, numbers, line + (*line == ' '));
    }
}

records records_read (const char *text, size_t size, uint64_t began_ns, uint64_t ended_ns)
{
    records read = {.n_members = 0};
    reader by = {.to = &read, .now_ns = began_ns, .ended_ns = ended_ns};
    const char *end = text + size, *newline;
    for (; text < end && (newline = memchr (text, '\n', (size_t)(end - text)));
         text = newline + 1) {
        char line[LINE_SIZE];
        pxi_format (line, sizeof line, "%.*s", (int)pxi_min ((size_t)(newline - text), LINE_SIZE),
                    text);
        take_line (&by, line);
    }
    advance (&by, ended_ns);
    free (by.sources);
    /* NOLINTNEXTLINE(*.StackAddressEscape): only `by` points to `read` */
    return read;
}

void records_fini (records *of)
{
    free (of->timeline.moments);
    free (of->members);
    free (of->processes);
    *of = (records){.n_members = 0};
}
