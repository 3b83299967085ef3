/* The queue, and the thread behind it. Any thread may log, but not a task's: the text needs more than a
 * kilobyte of stack.
 *
 * The thread is started by the first line, so a silent peer has none. Calls of fn are made without the lock:
 * fn may log, and may ask the peer for its counters. A line says how many were dropped before it, which keeps
 * the count at its place in the order. */
#include "base/log.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/print.h"
#include "base/thread.h"

typedef struct pxi_log_line {
    pxi_list in_sink;
    uint64_t n_dropped; /* before this one */
    px_log_level level;
    const char *scope;
    char text[];
} pxi_log_line;

void pxi_log_init (pxi_log_sink *sink, px_log_fn *fn, void *context, px_log_level level)
{
    *sink = (pxi_log_sink){.fn = fn, .context = context, .level = level};
    pxi_list_init (&sink->lines);
    pxi_wait_init (&sink->lock, &sink->changed);
}

/* ---- handing over ---------------------------------------------------------------------------- */

static void say_dropped (const pxi_log_sink *sink, uint64_t n_dropped)
{
    char text[80];
    snprintf (text, sizeof text, "%llu log lines dropped: the log was not being read",
              (unsigned long long)n_dropped);
    sink->fn (sink->context, PX_LOG_WARNING, "log", text);
}

/* With the lock, which is given up meanwhile. `line` may be NULL: the newest ones were dropped. */
static void hand_over (pxi_log_sink *sink, pxi_log_line *line)
{
    uint64_t n_dropped = line ? line->n_dropped : sink->n_dropped;
    if (!line)
        sink->n_dropped = 0;
    sink->calling = true;
    pthread_mutex_unlock (&sink->lock);
    if (n_dropped)
        say_dropped (sink, n_dropped);
    if (line)
        sink->fn (sink->context, line->level, line->scope, line->text);
    pthread_mutex_lock (&sink->lock);
    sink->calling = false;
    sink->n_delivered += line != NULL;
    if (line && line->level <= PX_LOG_WARNING)
        pthread_cond_broadcast (&sink->changed);
    free (line);
}

static pxi_log_line *take (pxi_log_sink *sink)
{
    pxi_list *oldest = pxi_list_first (&sink->lines);
    if (!oldest)
        return NULL;
    pxi_list_remove (oldest);
    sink->n_lines--;
    return PXI_LIST_ENTRY (oldest, pxi_log_line, in_sink);
}

static bool is_empty (const pxi_log_sink *sink)
{
    return pxi_list_is_empty (&sink->lines) && !sink->n_dropped;
}

static void *hand_over_all (void *argument)
{
    pxi_log_sink *sink = argument;
    pthread_mutex_lock (&sink->lock);
    for (;;) {
        if (!is_empty (sink)) {
            hand_over (sink, take (sink));
            continue;
        }
        sink->stalled = false;
        pthread_cond_broadcast (&sink->changed); /* for those who flush */
        if (sink->ended)
            break;
        pthread_cond_wait (&sink->changed, &sink->lock);
    }
    pthread_mutex_unlock (&sink->lock);
    return NULL;
}

/* ---- ending ---------------------------------------------------------------------------------- */

static bool is_idle (const pxi_log_sink *sink)
{
    return !sink->started || (is_empty (sink) && !sink->calling);
}

bool pxi_log_flush (pxi_log_sink *sink, uint64_t wait_ns)
{
    uint64_t deadline_ns = px_deadline_ns (wait_ns);
    pthread_mutex_lock (&sink->lock);
    while (!is_idle (sink) && pxi_wait (&sink->lock, &sink->changed, deadline_ns))
        continue;
    bool idle = is_idle (sink);
    pthread_mutex_unlock (&sink->lock);
    return idle;
}

static bool owes_urgent (const pxi_log_sink *sink, uint64_t urgent)
{
    return sink->n_delivered < urgent && !sink->stalled && !is_idle (sink) &&
           !pthread_equal (sink->thread, pthread_self ());
}

void pxi_log_deliver (pxi_log_sink *sink, uint64_t wait_ns)
{
    pthread_mutex_lock (&sink->lock);
    /* The system may have refused the thread. */
    while (!sink->started && !sink->calling && !is_empty (sink))
        hand_over (sink, take (sink));
    uint64_t urgent = sink->urgent;
    uint64_t deadline_ns = owes_urgent (sink, urgent) ? px_deadline_ns (wait_ns) : 0;
    while (owes_urgent (sink, urgent)) {
        if (!pxi_wait (&sink->lock, &sink->changed, deadline_ns))
            sink->stalled |= owes_urgent (sink, urgent);
    }
    pthread_mutex_unlock (&sink->lock);
}

/* With the lock. */
static void drop_all (pxi_log_sink *sink)
{
    for (pxi_log_line *line; (line = take (sink));) {
        sink->n_dropped += line->n_dropped + 1;
        free (line);
    }
}

void pxi_log_end (pxi_log_sink *sink, uint64_t wait_ns)
{
    pthread_mutex_lock (&sink->lock);
    bool first = !sink->ended;
    sink->ended = true;
    pthread_cond_broadcast (&sink->changed);
    pthread_mutex_unlock (&sink->lock);
    if (!first)
        return;
    pxi_log_flush (sink, wait_ns);
    pthread_mutex_lock (&sink->lock);
    drop_all (sink);
    pthread_mutex_unlock (&sink->lock);
    if (sink->started)
        pthread_join (sink->thread, NULL);
}

void pxi_log_fini (pxi_log_sink *sink)
{
    pxi_log_end (sink, 0);
    int result = pthread_cond_destroy (&sink->changed);
    PXI_ASSERT (result == 0);
    result = pthread_mutex_destroy (&sink->lock);
    PXI_ASSERT (result == 0);
}

/* ---- logging --------------------------------------------------------------------------------- */

bool pxi_log_wants (const pxi_log_sink *sink, px_log_level level)
{
    return sink && sink->fn && level <= sink->level;
}

static pxi_log_line *make_line (px_log_level level, const char *scope, const char *text)
{
    size_t size = strlen (text) + 1;
    pxi_log_line *line = malloc (sizeof *line + size);
    if (!line)
        return NULL;
    *line = (pxi_log_line){.level = level, .scope = scope};
    memcpy (line->text, text, size);
    return line;
}

/* With the lock. False: dropped. */
static bool add (pxi_log_sink *sink, pxi_log_line *line)
{
    if (!line || sink->n_lines >=
                     PXI_LOG_LINES_MAX + (line->level == PX_LOG_ERROR ? PXI_LOG_ERRORS_RESERVE : 0))
        return false;
    line->n_dropped = sink->n_dropped;
    sink->n_dropped = 0;
    pxi_list_add_last (&sink->lines, &line->in_sink);
    sink->n_lines++;
    sink->n_added++;
    if (line->level <= PX_LOG_WARNING)
        sink->urgent = sink->n_added;
    return true;
}

void pxi_log (pxi_log_sink *sink, px_log_level level, const char *scope, const char *format, ...)
{
    if (!pxi_log_wants (sink, level))
        return;
    char text[PXI_LOG_TEXT_MAX];
    va_list arguments;
    va_start (arguments, format);
    pxi_format_list (text, sizeof text, format, arguments);
    va_end (arguments);
    pxi_print_plain (text);
    pxi_log_line *line = make_line (level, scope, text);
    pthread_mutex_lock (&sink->lock);
    bool added = !sink->ended && add (sink, line);
    sink->n_dropped += !sink->ended && !added;
    /* Without a thread the lines wait for the next attempt to start one. */
    if (!sink->started && !sink->ended && !sink->calling)
        sink->started = pxi_background_start (&sink->thread, hand_over_all, sink) == 0;
    pthread_cond_broadcast (&sink->changed);
    pthread_mutex_unlock (&sink->lock);
    if (!added)
        free (line);
}
