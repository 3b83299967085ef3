/* Moving means with their mean deviation, as for round trips (RFC 6298), and comparisons of sums.
 *
 * In doubt a subtask leaves: run times here are taken at the long end of their span, those there at the short end. Only
 * many bytes over a link that was never measured are held back: such subtasks go one at a time. */
#include "core/cost.h"

#include "base/number.h"
#include "core/limits.h"

enum {
    MEMORY = 8, /* samples that a mean is of, about */
    SPEED_MEMORY = 16,
    HIGH_DEVIATIONS = 3, /* above the mean: nearly all */
    LOW_DEVIATIONS = 2,
    WIDE = 2,          /* times the mean, over the number of samples */
    TRIP_RISE = 8,     /* part by which the shortest round trip rises with a longer sample */
    WRONG_RATIO = 128, /* of a declaration that nothing was measured of */
    SPEED_KNOWN = 4,
    SPEED_SURE = 8,
    SPEED_MOST = 64, /* times slower, or faster */
};
#define TIME_MAX (UINT64_C (1) << 50) /* 13 days */
#define BYTES_MAX (UINT64_C (1) << 40)
#define RATE_MAX UINT64_C (100000000000)
#define AGE_NS (10 * PXI_SECOND)
#define AGES_MAX 10
#define SEEN_NS (20 * PXI_MS)            /* an executor tells of two in that time */
#define RATE_GUESS UINT64_C (100000000)  /* of a link that nobody has measured, hoped */
#define RATE_CAREFUL UINT64_C (10000000) /* and feared */
#define LEAST_NS (PXI_MS / 100) /* a transfer below is not told from a round trip's noise */

static uint64_t distance (uint64_t a, uint64_t b)
{
    return a > b ? a - b : b - a;
}

/* Up to TIME_MAX. */
static uint64_t times (uint64_t ns, uint64_t n)
{
    return n && ns > TIME_MAX / n ? TIME_MAX : ns * n;
}

static void stat_add (pxi_cost_stat *stat, uint64_t value, uint32_t memory)
{
    if (!stat->n) {
        *stat = (pxi_cost_stat){.n = 1, .mean = value};
        return;
    }
    stat->n += stat->n < UINT32_MAX;
    uint64_t weight = pxi_min (stat->n, memory), error = distance (value, stat->mean);
    stat->deviation += error / weight;
    stat->deviation -= stat->deviation / weight;
    stat->mean = value > stat->mean ? stat->mean + error / weight : stat->mean - error / weight;
}

static pxi_cost_span span_of (const pxi_cost_stat *stat)
{
    uint64_t wide = WIDE * stat->mean / stat->n, under = LOW_DEVIATIONS * stat->deviation;
    uint64_t low = pxi_above (stat->mean, under);
    return (pxi_cost_span){
        .n = stat->n,
        .low = low * stat->n / ((uint64_t)stat->n + WIDE),
        .mean = stat->mean,
        .high = pxi_min (stat->mean + HIGH_DEVIATIONS * stat->deviation + wide, TIME_MAX)};
}

static uint32_t class_of (uint64_t size_bytes)
{
    uint32_t class = size_bytes ? 1 + (63 - (uint32_t)__builtin_clzll (size_bytes)) / 2 : 0;
    return class < PXI_COST_SIZES ? class : PXI_COST_SIZES - 1;
}

/* Return the nearest class that has samples, the smaller one of two; PXI_COST_SIZES = none. */
static uint32_t nearest_class (const pxi_cost_task *task, uint32_t class)
{
    for (uint32_t away = 0; away < PXI_COST_SIZES; away++) {
        if (class >= away && task->sizes[class - away].run.n)
            return class - away;
        if (class + away < PXI_COST_SIZES && task->sizes[class + away].run.n)
            return class + away;
    }
    return PXI_COST_SIZES;
}

static void learn_result (pxi_cost_task *task, uint64_t declared, uint64_t result_bytes)
{
    if (!declared)
        return;
    uint64_t error = distance (declared - 1, result_bytes);
    bool right = error <= pxi_max (result_bytes / 2, PXI_BULK_BYTES / 4);
    task->results_right += right;
    task->results_wrong += !right;
}

void pxi_cost_restore (pxi_cost_task *task, uint64_t size_bytes, pxi_cost_stat run,
                       uint64_t result_bytes)
{
    const uint32_t class = class_of (size_bytes), n = pxi_min (run.n, PXI_COST_KNOWN);
    task->size_bytes = size_bytes;
    task->is_saved = true;
    task->sizes[class].run = (pxi_cost_stat){n, pxi_max (pxi_min (run.mean, TIME_MAX), 1),
                                             pxi_min (run.deviation, TIME_MAX)};
    task->sizes[class].result = (pxi_cost_stat){.n = n, .mean = pxi_min (result_bytes, BYTES_MAX)};
}

/* Other arguments of the program may have changed the task's costs entirely. The size of results is always measured
 * anew, because it can rule peers out. */
static void check_saved (pxi_cost_task *task, uint32_t class, uint64_t run_ns)
{
    const pxi_cost_stat *saved = &task->sizes[class].run;
    const pxi_cost_span span = saved->n ? span_of (saved) : (pxi_cost_span){0};
    const bool holds = run_ns >= span.low && run_ns <= span.high;
    task->is_saved = false;
    for (uint32_t i = 0; i < PXI_COST_SIZES; i++) {
        task->sizes[i].result = (pxi_cost_stat){0};
        task->sizes[i].run = holds ? task->sizes[i].run : (pxi_cost_stat){0};
    }
}

void pxi_cost_learn (pxi_cost_task *task, uint64_t size_bytes, pxi_cost_declared declared,
                     uint64_t run_ns, uint64_t result_bytes)
{
    uint32_t class = class_of (size_bytes);
    task->size_bytes = size_bytes;
    run_ns = pxi_max (pxi_min (run_ns, TIME_MAX), 1);
    if (task->is_saved)
        check_saved (task, class, run_ns);
    stat_add (&task->sizes[class].run, run_ns, MEMORY);
    stat_add (&task->sizes[class].result, pxi_min (result_bytes, BYTES_MAX), MEMORY);
    learn_result (task, declared.result_bytes, result_bytes);
    if (!declared.work)
        return;
    double scale = (double)run_ns * PXI_COST_ONE / (double)pxi_min (declared.work, TIME_MAX);
    uint64_t cut = scale < 1 ? 1 : scale > (double)TIME_MAX ? TIME_MAX : (uint64_t)scale;
    stat_add (&task->scale, cut, MEMORY);
}

static uint64_t scaled (uint64_t work, uint64_t scale)
{
    double ns = (double)work * (double)scale / PXI_COST_ONE;
    return ns > (double)TIME_MAX ? TIME_MAX : (uint64_t)ns;
}

static pxi_cost_span span_scaled (const pxi_cost_task *task, uint64_t work)
{
    pxi_cost_span span = span_of (&task->scale);
    return (pxi_cost_span){.n = span.n,
                           .low = scaled (work, span.low),
                           .mean = pxi_max (scaled (work, span.mean), 1),
                           .high = scaled (work, span.high)};
}

/* Estimate from another class of input sizes: the time may be the same, or grow with the input. */
static pxi_cost_span span_beside (const pxi_cost_stat *stat, uint32_t from, uint32_t to)
{
    pxi_cost_span span = span_of (stat);
    uint32_t shift = 2 * (uint32_t)distance (from, to);
    span.n = 1;
    span.low = to < from ? span.low >> shift : span.low;
    span.high = to > from && span.high < TIME_MAX >> shift ? span.high << shift
                : to > from                                ? TIME_MAX
                                                           : span.high;
    return span;
}

pxi_cost_span pxi_cost_run (const pxi_cost_task *task, uint64_t size_bytes,
                            pxi_cost_declared declared)
{
    uint64_t work = pxi_min (declared.work, TIME_MAX);
    uint32_t class = class_of (size_bytes), known = nearest_class (task, class);
    if (work && known == PXI_COST_SIZES)
        return (pxi_cost_span){.low = work / WRONG_RATIO, .mean = work, .high = work * WRONG_RATIO};
    if (known == PXI_COST_SIZES)
        return (pxi_cost_span){0};
    const pxi_cost_stat *stat = &task->sizes[known].run;
    bool is_scaled = work && task->scale.n >= PXI_COST_KNOWN;
    /* The surer one of the two is that whose deviation is the smaller part of its mean. */
    bool is_surer = (double)task->scale.deviation * (double)stat->mean <
                    (double)stat->deviation * (double)task->scale.mean;
    if (is_scaled && (known != class || is_surer))
        return span_scaled (task, work);
    return known == class ? span_of (stat) : span_beside (stat, known, class);
}

uint64_t pxi_cost_result_bytes (const pxi_cost_task *task, uint64_t size_bytes,
                                pxi_cost_declared declared)
{
    uint32_t known = nearest_class (task, class_of (size_bytes));
    bool is_right = task->results_right > 4 * (uint64_t)task->results_wrong;
    if (declared.result_bytes && (is_right || known == PXI_COST_SIZES))
        return pxi_min (declared.result_bytes - 1, BYTES_MAX);
    return known == PXI_COST_SIZES ? 0 : task->sizes[known].result.mean;
}

void pxi_cost_tell (pxi_cost_task *task, uint64_t expected_ns, uint64_t real_ns,
                    uint64_t expected_bytes, uint64_t real_bytes)
{
    expected_ns = pxi_max (pxi_min (expected_ns, TIME_MAX), 1);
    real_ns = pxi_max (pxi_min (real_ns, TIME_MAX), 1);
    task->n_told++;
    task->expected_ns += expected_ns;
    task->real_ns += real_ns;
    task->expected_bytes += pxi_min (expected_bytes, BYTES_MAX);
    task->real_bytes += pxi_min (real_bytes, BYTES_MAX);
    double ratio = (double)real_ns * PXI_COST_ONE / (double)expected_ns;
    task->ratios[task->n_ratios++ % PXI_COST_RATIOS] =
        ratio > UINT32_MAX ? UINT32_MAX : (uint32_t)ratio;
}

uint32_t pxi_cost_quality (const pxi_cost_task *task)
{
    uint32_t sorted[PXI_COST_RATIOS] = {0};
    uint32_t n = (uint32_t)pxi_min (task->n_ratios, PXI_COST_RATIOS);
    for (uint32_t i = 0; i < n; i++) {
        uint32_t at = i;
        for (; at > 0 && sorted[at - 1] > task->ratios[i]; at--)
            sorted[at] = sorted[at - 1];
        sorted[at] = task->ratios[i];
    }
    return sorted[n / 2];
}

uint64_t pxi_cost_rate_of (uint64_t bytes, uint64_t took_ns)
{
    double rate = (double)bytes * (double)PXI_SECOND / (double)pxi_max (took_ns, LEAST_NS);
    return rate > (double)RATE_MAX ? RATE_MAX : pxi_max ((uint64_t)rate, 1);
}

uint64_t pxi_cost_move_ns (uint64_t bytes, uint64_t rate)
{
    double ns = (double)bytes * (double)PXI_SECOND / (double)(rate ? rate : RATE_CAREFUL);
    return ns > (double)TIME_MAX ? TIME_MAX : (uint64_t)ns;
}

void pxi_cost_moved (pxi_cost_way *way, uint64_t now_ns, uint64_t bytes, uint64_t took_ns,
                     bool alone)
{
    if (bytes < PXI_BULK_BYTES)
        return;
    uint64_t rate = pxi_cost_rate_of (bytes, took_ns);
    if (!way->bytes_per_s)
        way->bytes_per_s = rate;
    else if (rate > way->bytes_per_s)
        way->bytes_per_s += (rate - way->bytes_per_s) / 2;
    else if (alone)
        way->bytes_per_s -= (way->bytes_per_s - rate) / 2;
    way->measured_ns = now_ns;
}

uint64_t pxi_cost_rate (const pxi_cost_way *way, uint64_t now_ns)
{
    uint64_t ages = pxi_min (pxi_above (now_ns, way->measured_ns) / AGE_NS, AGES_MAX);
    return pxi_min (way->bytes_per_s << ages, RATE_MAX);
}

uint64_t pxi_cost_hope (const pxi_cost_way *way, const pxi_cost_way *other, uint64_t now_ns)
{
    uint64_t rate = pxi_cost_rate (way->bytes_per_s ? way : other, now_ns);
    return rate ? rate : RATE_GUESS;
}

uint64_t pxi_cost_link_rate (const pxi_cost_link *link, uint64_t now_ns)
{
    uint64_t out = pxi_cost_rate (&link->out, now_ns), in = pxi_cost_rate (&link->in, now_ns);
    return out && in ? pxi_min (out, in) : out + in;
}

void pxi_cost_link_trip (pxi_cost_link *link, uint64_t sample_ns)
{
    uint64_t most_ns = link->trip_ns ? link->trip_ns + 1 + link->trip_ns / TRIP_RISE : TIME_MAX;
    link->trip_ns = pxi_min (sample_ns, most_ns);
}

void pxi_cost_link_ran (pxi_cost_link *link, uint64_t expected_here_ns, uint64_t run_ns)
{
    uint64_t most = (uint64_t)SPEED_MOST * PXI_COST_ONE;
    double ratio =
        (double)pxi_min (run_ns, TIME_MAX) * PXI_COST_ONE / (double)pxi_max (expected_here_ns, 1);
    uint64_t cut = ratio > (double)most ? most : (uint64_t)ratio;
    stat_add (&link->speed, pxi_max (cut, PXI_COST_ONE / SPEED_MOST), SPEED_MEMORY);
}

static uint64_t slowness (const pxi_cost_link *link)
{
    return link->speed.n < SPEED_KNOWN ? PXI_COST_ONE : pxi_max (link->speed.mean, 1);
}

bool pxi_cost_speed_sure (const pxi_cost_link *link)
{
    uint64_t least = PXI_COST_ONE * 4 / SPEED_MOST, most = (uint64_t)PXI_COST_ONE * SPEED_MOST / 4;
    return link->speed.n >= SPEED_SURE && 2 * link->speed.deviation <= link->speed.mean &&
           link->speed.mean >= least && link->speed.mean <= most;
}

uint64_t pxi_cost_there_ns (const pxi_cost_link *link, uint64_t here_ns)
{
    return scaled (pxi_min (here_ns, TIME_MAX), slowness (link));
}

uint64_t pxi_cost_here_ns (const pxi_cost_link *link, uint64_t there_ns)
{
    return pxi_min (there_ns, TIME_MAX) * PXI_COST_ONE / slowness (link);
}

static uint64_t bytes_of (const pxi_cost_question *question)
{
    return pxi_min (question->in_bytes, BYTES_MAX) + pxi_min (question->out_bytes, BYTES_MAX);
}

/* A subtask is a try if the link has not been measured, and may be slow enough for the bytes of our subtasks there to
 * take longer than their runs and half a round trip. */
static void set_try (const pxi_cost_link *link, const pxi_cost_question *question,
                     pxi_cost_answer *answer)
{
    uint64_t run_ns = question->run.n ? question->run.low : question->waited_ns;
    uint64_t over_ns = pxi_above (pxi_cost_move_ns (bytes_of (question), 0), run_ns);
    answer->is_try = bytes_of (question) >= PXI_BULK_BYTES &&
                     !pxi_cost_link_rate (link, question->now_ns) &&
                     times (over_ns, 1 + (uint64_t)question->n_away) > question->trip_ns / 2;
}

static uint64_t from_now_ns (const pxi_cost_question *question, uint64_t at_ns)
{
    return pxi_min (pxi_above (at_ns, question->now_ns), TIME_MAX);
}

/* Return the time until the result is back, if the subtask runs there for `run_ns`. */
static uint64_t back_ns (const pxi_cost_link *link, const pxi_cost_question *question,
                         uint64_t run_ns)
{
    const pxi_cost_queue *queue = &question->queue;
    uint64_t out_rate = pxi_cost_hope (&link->out, &link->in, question->now_ns);
    uint64_t in_rate = pxi_cost_hope (&link->in, &link->out, question->now_ns);
    uint64_t left_ns =
        from_now_ns (question, queue->link_ns) + pxi_cost_move_ns (question->in_bytes, out_rate);
    uint64_t ends_ns = pxi_max (left_ns, from_now_ns (question, queue->slot_ns)) + run_ns;
    return pxi_max (ends_ns + pxi_min (question->trip_ns, TIME_MAX),
                    from_now_ns (question, queue->results_ns)) +
           pxi_cost_move_ns (question->out_bytes, in_rate);
}

pxi_cost_answer pxi_cost_ask (const pxi_cost_link *link, const pxi_cost_question *question)
{
    const pxi_cost_span *run = &question->run;
    pxi_cost_answer answer = {.here_ns = UINT64_MAX, .moves_ns = back_ns (link, question, 0)};
    set_try (link, question, &answer);
    answer.leaves = !answer.is_try || !question->n_away;
    bool gets_on = question->seen_ns <= SEEN_NS + 2 * run->high; /* slots here end such subtasks */
    if (run->n < PXI_COST_KNOWN || question->nests || !gets_on)
        return answer;
    answer.here_ns =
        times (run->high, question->n_waiting) / pxi_max (question->n_slots, 1) + run->high;
    answer.leaves &= back_ns (link, question, pxi_cost_there_ns (link, run->low)) < answer.here_ns;
    return answer;
}
