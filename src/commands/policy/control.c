#include "commands/policy/control.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/number.h"
#include "commands/protocol/protocol.h"
#include "cli/units.h"

enum {
    TIMES_MAX = 1001, /* the last successful commands, whose median is taken */
    TIMES_MIN = 3,
};
#define PERCENT_MAX 1e9

typedef enum state {
    STATE_FREE,
    STATE_RUNS,
    STATE_FAILED,
    STATE_REDONE,
    STATE_KILLED,
    STATE_LATE
} state;

typedef struct slot {
    /* FAILED, REDONE: waits to be started again. KILLED: by --halt. LATE: killed, its time was up */
    state state;
    uint64_t number, began_ns;
    uint32_t tries;
} slot;

struct control {
    control_limits limits;
    halt_tally tally;
    bool no_more;
    uint32_t unfinished_max;                      /* 0 = as many as there are slots */
    uint64_t next_ns;                             /* no command starts before */
    uint64_t times[TIMES_MAX], sorted[TIMES_MAX]; /* the first by age, as a ring */
    uint32_t n_times, next_time;
    uint32_t n_used; /* slots that ever had a command; all others are free */
    slot slots[];
};

bool control_read_timeout (const char *text, control_limits *limits)
{
    char *end;
    double value = strtod (text, &end);
    bool is_percent = end > text && !strcmp (end, "%");
    limits->timeout_ns = limits->timeout_percent = 0;
    if (!is_percent)
        return units_read_time (text, &limits->timeout_ns);
    /* half of all commands take longer than the median */
    if (!(value > 100 && value <= PERCENT_MAX))
        return false;
    limits->timeout_percent = (uint32_t)value;
    return true;
}

control *control_new (const control_limits *limits)
{
    uint32_t slots_max = limits->slots_max ? limits->slots_max : limits->slots;
    PXI_ASSERT (limits->slots && limits->slots <= slots_max && slots_max <= CONTROL_SLOTS_MAX);
    control *made = calloc (1, sizeof *made + slots_max * sizeof (slot));
    if (made) {
        made->limits = *limits;
        made->limits.slots_max = slots_max;
        made->tally = (halt_tally){.rule = limits->halt, .total = limits->total};
    }
    return made;
}

void control_allow (control *of, uint32_t slots)
{
    uint32_t slots_max = of->limits.slots_max;
    if (slots > of->limits.slots)
        of->limits.slots = slots < slots_max ? slots : slots_max;
}

void control_throttle (control *of, uint32_t unfinished_max)
{
    of->unfinished_max = unfinished_max;
}

void control_free (control **of)
{
    free (*of);
    *of = NULL;
}

/* Return the place of the first sorted time that is not shorter. */
static uint32_t place_of (const control *in, uint64_t time_ns)
{
    uint32_t place = 0;
    while (place < in->n_times && in->sorted[place] < time_ns)
        place++;
    return place;
}

static void add_time (control *to, uint64_t time_ns)
{
    uint64_t *sorted = to->sorted;
    if (to->n_times == TIMES_MAX) {
        uint32_t oldest = place_of (to, to->times[to->next_time]);
        memmove (sorted + oldest, sorted + oldest + 1, (--to->n_times - oldest) * sizeof *sorted);
    }
    uint32_t place = place_of (to, time_ns);
    memmove (sorted + place + 1, sorted + place, (to->n_times++ - place) * sizeof *sorted);
    sorted[place] = time_ns;
    to->times[to->next_time] = time_ns;
    to->next_time = (to->next_time + 1) % TIMES_MAX;
}

uint64_t control_timeout (const control *of)
{
    if (!of->limits.timeout_percent || of->n_times < TIMES_MIN)
        return of->limits.timeout_ns;
    return of->sorted[of->n_times / 2] * of->limits.timeout_percent / 100;
}

/* NULL = none */
static slot *find (control *in, state wanted)
{
    for (uint32_t i = 0; i < in->limits.slots && i <= in->n_used; i++) {
        if (in->slots[i].state == wanted)
            return &in->slots[i];
    }
    return NULL;
}

/* Return a command whose time is up. NULL: none; `until_ns` is when the next one's will be, 0 = never. */
static slot *find_late (control *in, uint64_t now_ns, uint64_t *until_ns)
{
    uint64_t limit_ns = control_timeout (in);
    *until_ns = 0;
    for (uint32_t i = 0; limit_ns && i < in->n_used; i++) {
        uint64_t end_ns = in->slots[i].began_ns + limit_ns + in->limits.slack_ns;
        if (in->slots[i].state != STATE_RUNS)
            continue;
        if (end_ns <= now_ns)
            return &in->slots[i];
        if (!*until_ns || end_ns < *until_ns)
            *until_ns = end_ns;
    }
    return NULL;
}

static control_step kill_one (slot *killed, state reason)
{
    killed->state = reason;
    return (control_step){CONTROL_KILL, killed->number, 0};
}

/* Return the step `act`, or the wait until a command may start. */
static control_step start (const control *of, control_act act, uint64_t number, uint64_t now_ns,
                           uint64_t until_ns)
{
    if (now_ns >= of->next_ns)
        return (control_step){act, number, 0};
    return (control_step){CONTROL_WAIT, 0,
                          until_ns && until_ns < of->next_ns ? until_ns : of->next_ns};
}

static bool has_room (control *in)
{
    uint32_t n = 0;
    for (uint32_t i = 0; in->unfinished_max && i < in->n_used; i++)
        n += in->slots[i].state != STATE_FREE;
    return in->unfinished_max ? n < pxi_min (in->unfinished_max, in->limits.slots)
                              : find (in, STATE_FREE) != NULL;
}

/* Commands that failed just before --halt applied are not started again. */
control_step control_next (control *of, uint64_t now_ns)
{
    uint64_t until_ns;
    bool halts = of->tally.applies;
    slot *runs = find (of, STATE_RUNS), *late = find_late (of, now_ns, &until_ns);
    if (runs && halts && of->limits.halt.when == HALT_NOW)
        return kill_one (runs, STATE_KILLED);
    if (late)
        return kill_one (late, STATE_LATE);
    if (find (of, STATE_REDONE) && !(halts && of->limits.halt.when == HALT_NOW))
        return start (of, CONTROL_AGAIN, find (of, STATE_REDONE)->number, now_ns, until_ns);
    if (!halts && find (of, STATE_FAILED))
        return start (of, CONTROL_AGAIN, find (of, STATE_FAILED)->number, now_ns, until_ns);
    if (!halts && !of->no_more && has_room (of))
        return start (of, CONTROL_START, 0, now_ns, until_ns);
    bool waits = runs || find (of, STATE_KILLED) || find (of, STATE_LATE);
    return (control_step){waits ? CONTROL_WAIT : CONTROL_DONE, 0, until_ns};
}

static slot *find_number (control *in, uint64_t number)
{
    for (uint32_t i = 0; i < in->n_used; i++) {
        if (in->slots[i].state != STATE_FREE && in->slots[i].number == number)
            return &in->slots[i];
    }
    return NULL;
}

void control_begin (control *of, uint64_t number, uint64_t now_ns)
{
    slot *begun = find_number (of, number);
    if (!begun)
        begun = find (of, STATE_FREE);
    PXI_ASSERT (begun);
    of->n_used += begun == of->slots + of->n_used;
    begun->tries = begun->state == STATE_FREE ? 1 : begun->tries + 1;
    begun->state = STATE_RUNS;
    begun->number = number;
    begun->began_ns = now_ns;
    of->next_ns = of->limits.delay_ns ? now_ns + of->limits.delay_ns : 0;
}

void control_no_more (control *of)
{
    of->no_more = true;
}

static int status_of (const control_death *death)
{
    return command_status (death->exit_code, death->signal);
}

static bool repeats (const control *in, const slot *ended, const control_death *death)
{
    return status_of (death) && !death->is_last && !in->tally.applies &&
           (!in->limits.tries || ended->tries < in->limits.tries);
}

bool control_counts (control *of, uint64_t number, const control_death *death)
{
    const slot *ended = find_number (of, number);
    PXI_ASSERT (ended);
    const control_death late = {.exit_code = -1, .is_last = death->is_last};
    return ended->state != STATE_KILLED &&
           !repeats (of, ended, ended->state == STATE_LATE ? &late : death);
}

control_end_kind control_end (control *of, uint64_t number, control_death *death, uint64_t now_ns)
{
    slot *ended = find_number (of, number);
    PXI_ASSERT (ended);
    if (ended->state == STATE_KILLED) {
        ended->state = STATE_FREE;
        return CONTROL_DROPPED;
    }
    if (ended->state == STATE_LATE)
        death->exit_code = -1;
    int status = status_of (death);
    if (!status)
        add_time (of, now_ns - ended->began_ns);
    if (repeats (of, ended, death)) {
        ended->state = STATE_FAILED;
        return CONTROL_REPEATS;
    }
    ended->state = STATE_FREE;
    halt_count (&of->tally, status);
    return CONTROL_FINAL;
}

void control_redo (control *of, uint64_t number)
{
    slot *redone = find_number (of, number);
    PXI_ASSERT (redone && redone->state != STATE_FAILED);
    redone->state = STATE_REDONE;
    redone->tries--;
}

void control_retry (control *of, uint64_t number)
{
    control_redo (of, number);
    find_number (of, number)->tries++;
}

void control_revive (control *of, uint64_t number)
{
    slot *revived = find_number (of, number);
    PXI_ASSERT (revived);
    if (revived->state == STATE_FAILED || revived->state == STATE_REDONE) {
        revived->state = STATE_RUNS;
        revived->tries++;
    }
}

bool control_has_tries (control *of, uint64_t number)
{
    return !control_counts (of, number, &(control_death){.exit_code = 1});
}

bool control_halts (const control *of)
{
    return of->tally.applies;
}

void control_halt_now (control *of)
{
    of->tally.applies = true;
    of->limits.halt.when = HALT_NOW;
}

void control_drop (control *of, uint64_t number)
{
    slot *dropped = find_number (of, number);
    PXI_ASSERT (dropped);
    dropped->state = STATE_FREE;
}

void control_return (control *of, uint64_t number)
{
    slot *returned = find_number (of, number);
    PXI_ASSERT (returned && returned->state != STATE_FAILED);
    returned->state = returned->state == STATE_KILLED ? STATE_FREE : STATE_FAILED;
    returned->tries--;
}

int control_exit_code (const control *of)
{
    return of->tally.exit_code;
}

enum { FAILED_MAX = 101 };

/* Skip `word` if the text begins with it. */
static bool skip (const char **text, const char *word)
{
    size_t size = strlen (word);
    bool is_there = !strncmp (*text, word, size);
    *text += is_there ? size : 0;
    return is_there;
}

/* Read "3" or "3%". */
static bool read_value (const char *text, halt_rule *rule)
{
    char *end;
    errno = 0;
    rule->value = strtoull (text, &end, 10);
    rule->is_percent = *end == '%';
    return *text >= '0' && *text <= '9' && !end[rule->is_percent] && !errno && rule->value &&
           (!rule->is_percent || rule->value <= 100);
}

static bool read_older (const char *text, halt_rule *rule)
{
    static const struct {
        const char *text;
        halt_rule rule;
    } forms[] = {{"never", {0}},
                 {"0", {0}},
                 {"1", {HALT_SOON, HALT_FAIL, false, 1}},
                 {"2", {HALT_NOW, HALT_FAIL, false, 1}},
                 {"-1", {HALT_SOON, HALT_SUCCESS, false, 1}},
                 {"-2", {HALT_NOW, HALT_SUCCESS, false, 1}}};
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        if (!strcmp (text, forms[i].text)) {
            *rule = forms[i].rule;
            return true;
        }
    }
    *rule = (halt_rule){.when = HALT_SOON};
    return read_value (text, rule) && rule->is_percent;
}

bool halt_read (const char *text, halt_rule *rule)
{
    static const char *const whats[] = {
        [HALT_FAIL] = "fail=", [HALT_SUCCESS] = "success=", [HALT_DONE] = "done="};
    *rule = (halt_rule){0};
    if (skip (&text, "soon,"))
        rule->when = HALT_SOON;
    else if (skip (&text, "now,"))
        rule->when = HALT_NOW;
    else
        return read_older (text, rule);
    for (int i = 0; i < 3; i++) {
        rule->what = (halt_what)i;
        if (skip (&text, whats[i]))
            return read_value (text, rule);
    }
    return false;
}

static int exit_code (const halt_tally *tally, int status)
{
    const halt_rule *rule = &tally->rule;
    if (tally->applies && rule->what == HALT_SUCCESS)
        return 0;
    if (tally->applies && rule->what == HALT_FAIL && !rule->is_percent && rule->value == 1)
        return status;
    if (rule->is_percent && tally->total)
        return (int)((100 * tally->failed + tally->total - 1) / tally->total);
    return tally->failed < FAILED_MAX ? (int)tally->failed : FAILED_MAX;
}

void halt_count (halt_tally *tally, int status)
{
    const halt_rule *rule = &tally->rule;
    if (tally->applies)
        return;
    if (status)
        tally->failed++;
    else
        tally->successful++;
    uint64_t counted = rule->what == HALT_FAIL      ? tally->failed
                       : rule->what == HALT_SUCCESS ? tally->successful
                                                    : tally->failed + tally->successful;
    uint64_t share = rule->is_percent ? 100 * counted : counted;
    uint64_t limit = rule->is_percent ? rule->value * tally->total : rule->value;
    tally->applies = rule->when != HALT_NEVER && limit && share >= limit;
    tally->exit_code = exit_code (tally, status);
}

enum {
    LAST = 16,      /* commands that count for the means */
    DEPTH_MAX = 64, /* commands for each slot */
    DEPTH_MIN = 2,
    TOGETHER_MAX = 16,
    TOGETHER_SIZE = 4096, /* bytes of each */
};
#define TOGETHER_NS UINT64_C (1000000)   /* that a result may wait for others */
#define AHEAD_NS UINT64_C (160000000)    /* of work that waits at each slot */
#define SIZE_MAX_ALL UINT64_C (67108864) /* bytes of all commands that wait */

static uint64_t mean_with (uint64_t mean, uint64_t added, uint64_t n)
{
    return added > mean ? mean + (added - mean) / n : mean - (mean - added) / n;
}

void window_add (window *to, uint64_t run_ns, uint64_t size)
{
    to->n += to->n < LAST;
    to->run_ns = mean_with (to->run_ns, run_ns, to->n);
    to->size = mean_with (to->size, size, to->n);
}

static uint64_t least (uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

uint32_t window_size (const window *of, uint32_t slots, uint32_t most)
{
    uint64_t depth = of->n ? DEPTH_MIN + AHEAD_NS / (of->run_ns + 1) : DEPTH_MIN;
    uint64_t wanted = slots * least (depth, DEPTH_MAX), room = SIZE_MAX_ALL / (of->size + 1);
    if (wanted > room)
        wanted = room > DEPTH_MIN * (uint64_t)slots ? room : DEPTH_MIN * (uint64_t)slots;
    return (uint32_t)least (wanted, most > slots ? most : slots);
}

uint32_t window_batch (const window *of)
{
    uint64_t n = TOGETHER_NS / (of->run_ns + 1);
    return of->n < LAST || of->size > TOGETHER_SIZE || !n ? 1 : (uint32_t)least (n, TOGETHER_MAX);
}
