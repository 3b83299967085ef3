#include "commands/client/queue.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/delay.h"

/* ---- a thread that reads inputs early --------------------------------------------------------- */

enum {
    ANSWERS_MAX = 64 /* at first */,
    BYTES_MAX = 4 << 20 /* of inputs: blocks of --pipe may be large */
};

typedef struct answered {
    sources_answer answer;
    inputs inputs;
} answered;

struct queue {
    queue_plan plan;
    queue_item *items; /* that were read first; NULL = none */
    size_t n_items, next_item;
    size_t items_size, size_max; /* bytes of their inputs; the limit, also for the ring */
    uint64_t n_read, n_skipped;  /* commands */
    uint64_t n_before;           /* that were read before the thread began */
    bool is_unsure;              /* whether the log has the commands: none is skipped yet */
    bool reads_ahead; /* a thread reads the inputs; else they are read when they are needed */
    void (*news) (void *context);
    void *context;
    pthread_t thread;
    char why[PX_WHY_SIZE]; /* of the last answer */
    pthread_mutex_t lock;  /* protects what follows */
    pthread_cond_t taken;
    answered *answers; /* a ring of `room` */
    size_t room, first, n;
    size_t n_bytes;     /* of their inputs */
    uint64_t n_answers; /* with inputs, ever */
    bool ended;         /* there are no more */
    uint64_t n_total;   /* as sources_total () has counted them; 0 = unknown */
    bool has_counted;
    bool all;     /* the ring grows beyond BYTES_MAX */
    bool is_full; /* the thread waits, until half of the ring is free */
    bool waits;   /* the reader of the ring has found nothing */
    bool is_busy; /* the thread reads the sources, and may wait for an input */
    bool is_over; /* nobody wants more */
};

/* Double the ring. */
static bool grow (queue *grown)
{
    answered *answers = reallocarray (grown->answers, 2 * grown->room, sizeof *answers);
    if (!answers)
        return false;
    /* what had wrapped around */
    memcpy (answers + grown->room, answers, grown->first * sizeof *answers);
    grown->answers = answers;
    grown->room *= 2;
    return true;
}

/* At the limit, or if there is no memory for more, the thread waits until answers are taken. */
static bool has_room (queue *in)
{
    return in->n_bytes <= (in->all ? in->size_max : BYTES_MAX) && (in->n < in->room || grow (in));
}

/* Wait for room and add the answer. Return whether another one is wanted. */
static bool add (queue *to, answered *added)
{
    pthread_mutex_lock (&to->lock);
    if (!to->has_counted && !has_room (to)) {
        pthread_mutex_unlock (&to->lock);
        uint64_t n_total = sources_total (to->plan.sources);
        pthread_mutex_lock (&to->lock);
        to->n_total = n_total;
        to->has_counted = true;
    }
    to->is_busy = false;
    while (!has_room (to) && !to->is_over) {
        to->is_full = true;
        pthread_cond_wait (&to->taken, &to->lock);
    }
    bool goes_on = !to->is_over && added->answer == SOURCES_MORE;
    if (to->is_over) {
        inputs_free (&added->inputs);
    } else {
        to->answers[(to->first + to->n++) % to->room] = *added;
        to->n_bytes += inputs_size (&added->inputs);
        to->n_answers += added->answer == SOURCES_MORE;
        to->ended = added->answer != SOURCES_MORE;
    }
    if (to->waits && !to->is_over)
        to->news (to->context);
    to->waits = false;
    to->is_busy = goes_on;
    pthread_mutex_unlock (&to->lock);
    return goes_on;
}

static void *read_all (void *context)
{
    queue *own = context;
    answered next;
    do {
        next = (answered){0};
        PXI_DELAY ("queue.read");
        next.answer = sources_next (own->plan.sources, &next.inputs, own->why);
    } while (add (own, &next));
    return NULL;
}

static bool take_answer (queue *of, sources_answer *answer, inputs *next, char *why)
{
    pthread_mutex_lock (&of->lock);
    bool has_answer = of->n > 0;
    of->waits = !has_answer;
    if (has_answer) {
        *answer = of->answers[of->first].answer;
        *next = of->answers[of->first].inputs;
    }
    if (has_answer && *answer == SOURCES_MORE) {
        of->first = (of->first + 1) % of->room;
        of->n--;
        of->n_bytes -= inputs_size (next);
        if (of->is_full &&
            (of->n <= ANSWERS_MAX / 2 || of->n_bytes <= (of->all ? of->size_max : BYTES_MAX) / 2)) {
            of->is_full = false;
            pthread_cond_signal (&of->taken);
        }
    } else if (has_answer) {
        memcpy (why, of->why, PX_WHY_SIZE);
    }
    pthread_mutex_unlock (&of->lock);
    return has_answer;
}

/* End the thread. False: it waits for an input, and nothing can wake it. */
static bool end_thread (queue *of)
{
    pthread_mutex_lock (&of->lock);
    of->is_over = true;
    bool is_busy = of->is_busy;
    if (is_busy)
        pthread_detach (of->thread); /* the lock keeps the thread from ending during this call */
    pthread_cond_signal (&of->taken);
    pthread_mutex_unlock (&of->lock);
    if (is_busy)
        return false;
    pthread_join (of->thread, NULL);
    for (; of->n; of->n--, of->first = (of->first + 1) % of->room)
        inputs_free (&of->answers[of->first].inputs);
    pthread_cond_destroy (&of->taken);
    pthread_mutex_destroy (&of->lock);
    return true;
}

/* ---- commands --------------------------------------------------------------------------------- */

queue *queue_new (const queue_plan *plan)
{
    queue *made = calloc (1, sizeof *made);
    if (made)
        *made = (queue){.plan = *plan, .size_max = inputs_size_max ()};
    return made;
}

bool queue_free (queue **of)
{
    queue *freed = *of;
    *of = NULL;
    if (!freed)
        return true;
    for (size_t i = freed->next_item; i < freed->n_items; i++)
        inputs_free (&freed->items[i].inputs);
    free (freed->items);
    if (freed->reads_ahead && !end_thread (freed))
        return false; /* the rest is the thread's */
    free (freed->answers);
    free (freed);
    return true;
}

template_values queue_values (const queue_item *of, uint32_t slot)
{
    return (template_values){
        .inputs = of->inputs.items, .n_inputs = of->inputs.n, .number = of->number, .slot = slot};
}

static bool is_blank (const inputs *checked)
{
    for (size_t i = 0; i < checked->n; i++) {
        if (checked->items[i][strspn (checked->items[i], " \t\r\n")])
            return false;
    }
    return !checked->block;
}

static bool has_run (const queue *in, const queue_item *item)
{
    const queue_plan *plan = &in->plan;
    const template_values values = queue_values (item, 1);
    if (plan->results || !plan->log || in->is_unsure || joblog_is_empty (plan->log))
        return plan->results && results_have (plan->results, &values);
    char *line = plan->line_of ? plan->line_of (plan->context, item) : NULL;
    bool is_logged = line ? joblog_take (plan->log, line) : joblog_skips (plan->log, item->number);
    free (line);
    return is_logged;
}

/* Return false if the next inputs have not come yet. */
static bool read_next (queue *in, sources_answer *answer, inputs *next, char *why)
{
    if (in->reads_ahead)
        return take_answer (in, answer, next, why);
    *answer = in->plan.sources ? sources_next (in->plan.sources, next, why) : SOURCES_END;
    return true;
}

/* Blank inputs have no number, as in GNU parallel. */
static queue_answer read_item (queue *in, queue_item *item, char *why)
{
    sources_answer answer;
    while (read_next (in, &answer, &item->inputs, why)) {
        if (answer != SOURCES_MORE)
            return answer == SOURCES_END ? QUEUE_END : QUEUE_FAILED;
        bool is_left_out = in->plan.not_empty && is_blank (&item->inputs);
        if (!is_left_out) {
            item->number = ++in->n_read;
            if (!has_run (in, item))
                return QUEUE_ITEM;
        }
        in->n_skipped++;
        inputs_free (&item->inputs);
    }
    return QUEUE_LATER;
}

bool queue_add (queue *to, queue_item *added)
{
    bool is_full = !(to->n_items & (to->n_items - 1)); /* there is room for a power of two */
    queue_item *items =
        is_full ? reallocarray (to->items, to->n_items ? 2 * to->n_items : 1, sizeof *items)
                : to->items;
    if (!items) {
        inputs_free (&added->inputs);
        return false;
    }
    to->items = items;
    items[to->n_items++] = *added;
    return true;
}

static queue_answer read_and_add (queue *of, char *why)
{
    queue_item next;
    queue_answer answer = read_item (of, &next, why);
    if (answer != QUEUE_ITEM)
        return answer;
    of->items_size += inputs_size (&next.inputs) + sizeof next;
    if (!queue_add (of, &next))
        snprintf (why, PX_WHY_SIZE, "%s", strerror (ENOMEM));
    else if (of->items_size <= of->size_max)
        return answer;
    else
        snprintf (
            why, PX_WHY_SIZE,
            "the inputs exceed the memory limit of %zu MiB, and cannot be streamed because %s",
            of->size_max >> 20,
            of->is_unsure ? "the job log contains none of their commands: check that --joblog "
                            "names the right file"
                          : "--halt needs the total number of inputs to compute a percentage: give "
                            "--halt a count instead");
    return QUEUE_FAILED;
}

queue_answer queue_find_logged (queue *of, char why[PX_WHY_SIZE])
{
    queue_plan *plan = &of->plan;
    queue_answer answer = QUEUE_ITEM;
    of->is_unsure = plan->log && plan->line_of && !joblog_is_empty (plan->log);
    while (of->is_unsure && (answer = read_and_add (of, why)) == QUEUE_ITEM) {
        char *line = plan->line_of (plan->context, &of->items[of->n_items - 1]);
        of->is_unsure = !joblog_has (plan->log, line);
        free (line);
    }
    plan->line_of = of->is_unsure ? NULL : plan->line_of;
    plan->sources = of->is_unsure ? NULL : plan->sources; /* all was read */
    of->is_unsure = false;
    if (plan->is_shuffled && plan->log && !plan->line_of && !joblog_is_empty (plan->log)) {
        snprintf (why, PX_WHY_SIZE,
                  "with --shuf, --resume needs a job log whose command lines contain the inputs");
        return QUEUE_FAILED;
    }
    size_t n = of->n_items;
    of->n_items = 0;
    for (size_t i = 0; i < n; i++) {
        if (has_run (of, &of->items[i])) {
            of->n_skipped++;
            inputs_free (&of->items[i].inputs);
        } else {
            of->items[of->n_items++] = of->items[i];
        }
    }
    return answer;
}

queue_answer queue_read_all (queue *of, char why[PX_WHY_SIZE])
{
    queue_answer answer;
    while ((answer = read_and_add (of, why)) == QUEUE_ITEM)
        continue;
    return answer;
}

bool queue_read_ahead (queue *of, bool all, void (*news) (void *context), void *context)
{
    if (!of->plan.sources)
        return true;
    of->n_before = of->n_items + of->n_skipped;
    of->answers = calloc (ANSWERS_MAX, sizeof *of->answers);
    if (!of->answers)
        return false;
    of->room = ANSWERS_MAX;
    of->all = all;
    of->news = news;
    of->context = context;
    of->is_busy = true;
    pthread_mutex_init (&of->lock, NULL);
    pthread_cond_init (&of->taken, NULL);
    errno = pthread_create (&of->thread, NULL, read_all, of);
    of->reads_ahead = !errno;
    return of->reads_ahead;
}

queue_answer queue_next (queue *of, queue_item *next, char why[PX_WHY_SIZE])
{
    if (of->next_item == of->n_items)
        return read_item (of, next, why);
    *next = of->items[of->next_item++];
    return QUEUE_ITEM;
}

uint64_t queue_count (queue *of, bool *is_whole)
{
    *is_whole = true;
    if (!of->reads_ahead)
        return of->n_items + of->n_skipped;
    pthread_mutex_lock (&of->lock);
    uint64_t n = of->n_before + of->n_answers;
    *is_whole = of->ended || n < of->n_total;
    n = *is_whole && !of->ended ? of->n_total : n;
    pthread_mutex_unlock (&of->lock);
    return n;
}

uint64_t queue_skipped (const queue *of)
{
    return of->n_skipped;
}
