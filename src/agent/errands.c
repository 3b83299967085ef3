/* A thread is started with its first errand, and ends with the agent. */
#include "agent/errands.h"

#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/loop.h"
#include "base/delay.h"
#include "base/thread.h"

enum { PAUSE_MS = 1 };

pxi_errand *pxi_errand_new (void (*work) (pxi_errand *), void (*done) (pxi_agent *, pxi_errand *))
{
    pxi_errand *errand = calloc (1, sizeof *errand);
    if (errand) {
        errand->work = work;
        errand->done = done;
    }
    return errand;
}

static void errand_free (pxi_errand *errand)
{
    pxi_bytes_release (errand->bytes);
    if (errand->fd)
        close (errand->fd);
    if (errand->source)
        close (errand->source);
    if (errand->data && errand->drop)
        errand->drop (errand->data);
    free (errand);
}

static void append (pxi_errand **first, pxi_errand **last, pxi_errand *errand)
{
    errand->next = NULL;
    if (*first)
        (*last)->next = errand;
    else
        *first = errand;
    *last = errand;
}

/* ---- the loop ---------------------------------------------------------------------------------- */

static void look (pxi_agent *agent, void *argument)
{
    pxi_errands *errands = argument;
    pthread_mutex_lock (&errands->lock);
    pxi_errand *next, *errand = errands->done_first;
    errands->done_first = NULL;
    errands->posted = false;
    pthread_mutex_unlock (&errands->lock);
    for (; errand; errand = next) {
        next = errand->next;
        if (errand->done)
            errand->done (agent, errand);
        errand_free (errand);
    }
}

/* ---- the thread -------------------------------------------------------------------------------- */

static void *run (void *argument)
{
    pxi_errands *errands = argument;
    pthread_mutex_lock (&errands->lock);
    while (!errands->ends) {
        pxi_errand *errand = errands->first;
        if (!errand) {
            pthread_cond_wait (&errands->more, &errands->lock);
            continue;
        }
        errands->first = errand->next;
        pthread_mutex_unlock (&errands->lock);
        PXI_DELAY ("errand.start");
        errand->work (errand);
        pthread_mutex_lock (&errands->lock);
        append (&errands->done_first, &errands->done_last, errand);
        while (!errands->posted && !errands->ends) {
            errands->posted = pxi_agent_post (errands->agent, look, errands);
            if (!errands->posted)
                poll (NULL, 0, PAUSE_MS); /* until there is memory */
        }
    }
    pthread_mutex_unlock (&errands->lock);
    return NULL;
}

/* ---- beginning and end ------------------------------------------------------------------------- */

static bool start (pxi_agent *agent, pxi_errands *errands)
{
    if (errands->runs)
        return true;
    errands->agent = agent;
    pthread_mutex_init (&errands->lock, NULL);
    pthread_cond_init (&errands->more, NULL);
    errands->runs = pxi_background_start (&errands->thread, run, errands) == 0;
    if (!errands->runs) {
        pthread_cond_destroy (&errands->more);
        pthread_mutex_destroy (&errands->lock);
    }
    return errands->runs;
}

bool pxi_errands_add (pxi_agent *agent, pxi_errands *errands, pxi_errand *errand)
{
    if (!start (agent, errands)) {
        errand_free (errand);
        return false;
    }
    pthread_mutex_lock (&errands->lock);
    append (&errands->first, &errands->last, errand);
    pthread_cond_signal (&errands->more);
    pthread_mutex_unlock (&errands->lock);
    return true;
}

static void free_all (pxi_errand *errand)
{
    for (pxi_errand *next; errand; errand = next) {
        next = errand->next;
        errand_free (errand);
    }
}

void pxi_errands_fini (pxi_errands *errands)
{
    if (!errands->runs)
        return;
    pthread_mutex_lock (&errands->lock);
    errands->ends = true;
    pthread_cond_signal (&errands->more);
    pthread_mutex_unlock (&errands->lock);
    pthread_join (errands->thread, NULL);
    free_all (errands->first);
    free_all (errands->done_first);
    pthread_cond_destroy (&errands->more);
    pthread_mutex_destroy (&errands->lock);
}
