/* The store's thread does one thing after the other, so a result that was to be kept is found by whoever looks for it
 * later. What waits to be written is bounded; if the disk is slower, further results are not kept. */
#include "store/results.h"

#include <stdlib.h>
#include <string.h>

#include "base/digest.h"
#include "base/error.h"
#include "base/list.h"
#include "base/thread.h"
#include "core/requests/name.h"
#include "store/shelf.h"

#define WAITING_BYTES_MAX (UINT64_C (64) << 20) /* to be written */
enum { WAITING_EXTRA = 128 };                   /* what each of them takes beside */

/* Something to do. */
typedef struct errand {
    pxi_list in_results;
    enum { FIND, KEEP, OUTDATE, NOTE } kind;
    pxi_request_name name;
    void *waiter;
    pxi_bytes *value;
    uint64_t run_ns, checksum;
    pxi_task_note note;
} errand;

struct pxi_results {
    pxi_results_config config;
    pxi_shelf shelf;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* Under lock. */
    pxi_list errands;
    uint64_t bytes; /* of those that keep something */
    bool is_loaded; /* what lies in the folder is known */
    bool closing;
    uint32_t n_keeping[1024]; /* results that are not on the shelf yet, by a hash of their names */
};

/* ---- the thread ------------------------------------------------------------------------------ */

/* 0 = it is never left out. */
static uint64_t cost_of (const errand *done)
{
    return done->kind == FIND || done->kind == OUTDATE
               ? 0
               : pxi_bytes_size (done->value) + WAITING_EXTRA;
}

static uint32_t *n_keeping (pxi_results *results, const pxi_request_name *name)
{
    return &results->n_keeping[name->digest[0] %
                               (sizeof results->n_keeping / sizeof *results->n_keeping)];
}

static void errand_free (errand *done)
{
    pxi_bytes_release (done->value);
    free (done);
}

/* Wait for something to do. NULL = nothing, and the store is to be closed. */
static errand *next (pxi_results *results)
{
    pthread_mutex_lock (&results->lock);
    pxi_list *link;
    while (!(link = pxi_list_first (&results->errands)) && !results->closing)
        pthread_cond_wait (&results->changed, &results->lock);
    errand *found = link ? PXI_LIST_ENTRY (link, errand, in_results) : NULL;
    if (found) {
        pxi_list_remove (link);
        results->bytes -= cost_of (found);
    }
    pthread_mutex_unlock (&results->lock);
    return found;
}

static void keep (pxi_shelf *shelf, const errand *todo)
{
    uint64_t run_ns;
    pxi_bytes *before = pxi_shelf_read (shelf, &todo->name, &run_ns);
    bool is_kept = before && pxi_bytes_are_same (before, todo->value);
    pxi_bytes_release (before);
    if (is_kept)
        return;
    if (before)
        pxi_shelf_replace (shelf);
    pxi_shelf_write (shelf, &todo->name, todo->value, todo->run_ns);
}

uint64_t pxi_results_checksum (const pxi_bytes *value)
{
    pxi_digest digest;
    pxi_digest_bytes (pxi_bytes_data (value), pxi_bytes_size (value), &digest);
    return pxi_digest_key (&digest) | 1;
}

static void outdate (pxi_shelf *shelf, const errand *todo)
{
    uint64_t run_ns;
    pxi_bytes *before = pxi_shelf_read (shelf, &todo->name, &run_ns);
    if (before && pxi_results_checksum (before) != todo->checksum)
        pxi_shelf_remove (shelf, &todo->name, run_ns);
    pxi_bytes_release (before);
}

static void do_errand (pxi_results *results, const errand *todo)
{
    pxi_shelf *shelf = &results->shelf;
    pxi_bytes *value;
    uint64_t run_ns = 0;
    switch (todo->kind) {
    case FIND:
        value = pxi_shelf_read (shelf, &todo->name, &run_ns);
        results->config.found (results->config.context, todo->waiter, value, run_ns);
        break;
    case KEEP:
        keep (shelf, todo);
        break;
    case OUTDATE:
        outdate (shelf, todo);
        break;
    case NOTE:
        pxi_shelf_note (shelf, &todo->note);
        break;
    }
}

/* While files are still being read: take something to look for that is there already. Nothing may overtake what is to
 * be kept. */
static errand *next_found (pxi_results *results)
{
    errand *found = NULL;
    pthread_mutex_lock (&results->lock);
    PXI_LIST_EACH_OF (errand, at, in_results, &results->errands) {
        if (at->kind == FIND && !pxi_shelf_has (&results->shelf, &at->name))
            continue;
        found = at->kind == FIND ? at : NULL;
        break;
    }
    if (found)
        pxi_list_remove (&found->in_results);
    pthread_mutex_unlock (&results->lock);
    return found;
}

static void find_early (void *context)
{
    for (errand *todo; (todo = next_found (context));) {
        do_errand (context, todo);
        errand_free (todo);
    }
}

static void *run (void *argument)
{
    pxi_results *results = argument;
    pxi_shelf_refresh (&results->shelf, find_early, results);
    pthread_mutex_lock (&results->lock);
    results->is_loaded = true;
    pthread_mutex_unlock (&results->lock);
    for (errand *todo; (todo = next (results));) {
        do_errand (results, todo);
        pthread_mutex_lock (&results->lock);
        *n_keeping (results, &todo->name) -= todo->kind == KEEP;
        pthread_mutex_unlock (&results->lock);
        errand_free (todo);
    }
    return NULL;
}

/* ---- any thread ------------------------------------------------------------------------------ */

/* Takes the value. False = there is no memory, or too much to write. */
static bool post (pxi_results *results, const errand *what)
{
    errand *posted = malloc (sizeof *posted);
    if (!posted) {
        pxi_bytes_release (what->value);
        return false;
    }
    *posted = *what;
    pxi_list_init (&posted->in_results);
    uint64_t bytes = cost_of (posted);
    pthread_mutex_lock (&results->lock);
    if (results->bytes + bytes <= WAITING_BYTES_MAX) {
        results->bytes += bytes;
        *n_keeping (results, &posted->name) += posted->kind == KEEP;
        pxi_list_add_last (&results->errands, &posted->in_results);
        pthread_cond_signal (&results->changed);
        posted = NULL;
    }
    pthread_mutex_unlock (&results->lock);
    if (posted)
        errand_free (posted);
    return !posted;
}

bool pxi_results_find (pxi_results *results, const pxi_request_name *name, void *waiter)
{
    pthread_mutex_lock (&results->lock);
    const bool may_come = !results->is_loaded || *n_keeping (results, name);
    pthread_mutex_unlock (&results->lock);
    return (may_come || pxi_shelf_has (&results->shelf, name)) &&
           post (results, &(errand){.kind = FIND, .name = *name, .waiter = waiter});
}

void pxi_results_keep (pxi_results *results, const pxi_request_name *name, pxi_bytes *value,
                       uint64_t run_ns)
{
    post (results,
          &(errand){
              .kind = KEEP, .name = *name, .value = pxi_bytes_acquire (value), .run_ns = run_ns});
}

void pxi_results_outdate (pxi_results *results, const pxi_request_name *name, uint64_t checksum)
{
    post (results, &(errand){.kind = OUTDATE, .name = *name, .checksum = checksum});
}

bool pxi_results_noted (pxi_results *results, uint64_t task, pxi_task_note *note)
{
    return pxi_shelf_noted (&results->shelf, task, note);
}

void pxi_results_note (pxi_results *results, const pxi_task_note *note)
{
    post (results, &(errand){.kind = NOTE, .note = *note});
}

/* ---- opening and closing --------------------------------------------------------------------- */

static void results_free (pxi_results *results)
{
    pxi_shelf_close (&results->shelf);
    pthread_cond_destroy (&results->changed);
    pthread_mutex_destroy (&results->lock);
    free (results);
}

px_err pxi_results_open (const pxi_results_config *config, pxi_results **results_p, char *why)
{
    pxi_results *results = calloc (1, sizeof *results);
    if (!results)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    results->config = *config;
    px_err err = pxi_shelf_open (&results->shelf, &results->config, why);
    if (err != PX_OK) {
        free (results);
        return err;
    }
    pxi_wait_init (&results->lock, &results->changed);
    pxi_list_init (&results->errands);
    int result = pxi_background_start (&results->thread, run, results);
    if (result) {
        results_free (results);
        return pxi_fail (PX_ESYSTEM, why,
                         "cannot store memoized results: cannot start a thread: %s",
                         strerror (result));
    }
    *results_p = results;
    return PX_OK;
}

void pxi_results_close (pxi_results **results_p)
{
    pxi_results *results = *results_p;
    if (!results)
        return;
    *results_p = NULL;
    pthread_mutex_lock (&results->lock);
    results->closing = true;
    pthread_cond_signal (&results->changed);
    pthread_mutex_unlock (&results->lock);
    pthread_join (results->thread, NULL);
    results_free (results);
}
