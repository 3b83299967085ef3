/* The outcome is set once and then only read; everything that changes is under the lock. */
#include "agent/root.h"
#include "agent/transfer/transfer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include <peerexec/talk.h>

#include "agent/description.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/timeline.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/prng.h"
#include "base/slice.h"
#include "base/thread.h"
#include "base/tsan.h"

#define LATE_NS (2 * PXI_SECOND)          /* for the last records of a trace to come */
#define LAST_WORDS_NS (200 * PXI_MS)      /* for what tasks printed before they were cancelled */
#define OUTPUTS_MAX (UINT64_C (64) << 20) /* bytes that wait for the application */

/* ---- life ------------------------------------------------------------------------------------ */

static bool copy_task_names (pxi_root *root, const pxi_module *module)
{
    root->task_names = calloc (module->n_tasks, sizeof *root->task_names);
    if (!root->task_names)
        return false;
    root->n_task_names = module->n_tasks;
    for (uint32_t i = 0; i < module->n_tasks; i++) {
        if (!(root->task_names[i] = strdup (module->task_names[i])))
            return false;
    }
    return true;
}

static pxi_root *root_new (void)
{
    pxi_root *root = calloc (1, sizeof *root);
    if (!root)
        return NULL;
    atomic_init (&root->references, 1);
    root->fd = -1;
    pxi_wait_init (&root->lock, &root->changed);
    root->started_ns = pxi_clock_ns ();
    pxi_outputs_init (&root->outputs, OUTPUTS_MAX);
    return root;
}

pxi_root *pxi_root_new_attached (pxi_job_id id, uint64_t secret)
{
    pxi_root *root = root_new ();
    if (!root)
        return NULL;
    root->id = id;
    root->secret = secret;
    root->is_attached = true;
    root->output_left = PXI_OUTPUT_SIZE_MAX;
    snprintf (root->full_name, sizeof root->full_name, "job");
    return root;
}

pxi_root *pxi_root_new (const pxi_module *module, uint32_t task, bool trace)
{
    pxi_root *root = root_new ();
    if (!root)
        return NULL;
    root->module = module;
    root->task = task;
    root->trace = trace;
    pxi_map_init (&root->unpaired, PXI_TRACE_MAX, 1);
    snprintf (root->module_name, sizeof root->module_name, "%s", module->name);
    snprintf (root->task_name, sizeof root->task_name, "%s", module->task_names[task]);
    snprintf (root->full_name, sizeof root->full_name, "%s.%s", root->module_name, root->task_name);
    if (trace && !copy_task_names (root, module)) {
        pxi_root_release (root);
        return NULL;
    }
    return root;
}

pxi_root *pxi_root_acquire (pxi_root *root)
{
    atomic_fetch_add (&root->references, 1);
    return root;
}

void pxi_root_release (pxi_root *root)
{
    if (!root || !pxi_tsan_drop_last (&root->references))
        return;
    pxi_bytes_release (root->input);
    pxi_bytes_release (root->spec);
    pxi_bytes_release (root->value);
    pxi_chain_fini (&root->chain);
    pxi_outputs_fini (&root->outputs);
    pxi_talked_fini (&root->talked);
    pxi_deliveries_free (root->deliveries);
    for (uint32_t i = 0; i < root->n_task_names; i++)
        free (root->task_names[i]);
    free (root->task_names);
    free (root->bystanders);
    free (root->description);
    free (root->compared.differences);
    free (root->traced);
    pxi_map_fini (&root->unpaired);
    pxi_descriptor_close (root->fd);
    pthread_cond_destroy (&root->changed);
    pthread_mutex_destroy (&root->lock);
    free (root);
}

/* ---- news for the application ---------------------------------------------------------------- */

static bool has_news (const pxi_root *root)
{
    const pxi_talked *talked = &root->talked;
    bool has_room = talked->n_refused &&
                    (!talked->n_to_task || talked->n_to_task + talked->n_refused <= PX_TALK_SIZE);
    return root->done || talked->from_task.first || has_room ||
           (root->output && !pxi_outputs_is_empty (&root->outputs));
}

/* Each write is an edge, for applications that wait for edges. */
void pxi_root_changed (pxi_root *root)
{
    eventfd_t n;
    pthread_cond_broadcast (&root->changed);
    if (root->fd >= 0 && has_news (root))
        eventfd_write (root->fd, 1);
    else if (root->fd >= 0)
        eventfd_read (root->fd, &n);
}

px_err pxi_root_fd (pxi_root *root, int *fd)
{
    pthread_mutex_lock (&root->lock);
    if (root->fd < 0 && (root->fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK)) >= 0)
        pxi_root_changed (root);
    int made = root->fd;
    pthread_mutex_unlock (&root->lock);
    if (made < 0)
        return PX_ESYSTEM;
    *fd = made;
    return PX_OK;
}

/* ---- outcome --------------------------------------------------------------------------------- */

/* Show the failures of the outcome, at least one if it has failed. Failures of a success are notes. */
static void fill_failures (pxi_root *root, const char *peer_name, const char *message)
{
    px_outcome *outcome = &root->outcome;
    outcome->failures = root->chain.failures;
    outcome->n_failures = root->chain.n_failures;
    outcome->n_failures_dropped = root->chain.n_failures_dropped;
    if (outcome->code == PX_OK || root->chain.n_failures)
        return;
    snprintf (root->message, sizeof root->message, "%s",
              message ? message : px_err_text (outcome->code));
    if (!root->peer_name[0])
        snprintf (root->peer_name, sizeof root->peer_name, "%s", peer_name);
    root->own_failure = (px_failure){.code = outcome->code,
                                     .attempt = 1,
                                     .task = root->full_name,
                                     .peer = root->peer_name,
                                     .file = "",
                                     .message = root->message};
    outcome->failures = &root->own_failure;
    outcome->n_failures = 1;
}

/* Replace the last progress by the account, which is exact. */
static void count_last (pxi_root *root)
{
    uint64_t subtasks = 0;
    px_job_progress *progress = &root->progress;
    for (size_t i = 0; i < root->chain.n_shares; i++) {
        subtasks += root->chain.shares[i].subtasks;
        progress->work_ns += root->chain.shares[i].work_ns;
    }
    progress->scheduling_ns = root->chain.scheduling_ns;
    progress->duplicate_ns = root->chain.duplicate_ns;
    progress->subtasks_done =
        subtasks > progress->subtasks_done ? subtasks : progress->subtasks_done;
    if (progress->subtasks_known < progress->subtasks_done)
        progress->subtasks_known = progress->subtasks_done;
    progress->attempts_away = progress->peers_working = 0;
}

void pxi_root_finish (pxi_root *root, pxi_outcome *outcome, const char *peer_name,
                      const char *message)
{
    pthread_mutex_lock (&root->lock);
    if (!root->done) {
        root->outcome.code = (px_err)outcome->code;
        /* A chain that cannot be read costs the account, not the value. */
        if (pxi_chain_decode (outcome->chain, &root->chain) != PX_OK)
            root->chain = (pxi_chain){0};
        if (outcome->code == PX_OK) {
            root->value = pxi_bytes_acquire (outcome->value);
            root->outcome.bytes = pxi_bytes_data (root->value);
            root->outcome.bytes_size = pxi_bytes_size (root->value);
        }
        fill_failures (root, peer_name, message);
        count_last (root);
        root->done = true;
        root->done_ns = pxi_clock_ns ();
        pxi_root_changed (root);
    }
    pthread_mutex_unlock (&root->lock);
    pxi_bytes_release (outcome->value);
    pxi_bytes_release (outcome->chain);
}

bool pxi_root_is_done (pxi_root *root)
{
    pthread_mutex_lock (&root->lock);
    bool done = root->done;
    pthread_mutex_unlock (&root->lock);
    return done;
}

void pxi_root_let_go (pxi_root *root)
{
    pthread_mutex_lock (&root->lock);
    root->agent = NULL;
    pthread_cond_broadcast (&root->changed);
    pthread_mutex_unlock (&root->lock);
}

bool pxi_root_print (pxi_root *root, const pxi_output *piece)
{
    if (!root->output && !root->is_attached)
        return false;
    pthread_mutex_lock (&root->lock);
    if (piece->size <= root->output_left) {
        root->output_left -= piece->size;
        pxi_outputs_add (&root->outputs, piece);
    } else {
        root->outputs.left_out += piece->left_out + piece->size;
    }
    pxi_root_changed (root);
    pthread_mutex_unlock (&root->lock);
    return true;
}

static void call_output (const pxi_root *root, const pxi_output *piece)
{
    const px_output output = {.size = sizeof output,
                              .peer = piece->peer,
                              .task = piece->task,
                              .stream = (int)piece->stream,
                              .text = piece->text,
                              .text_size = piece->size,
                              .left_out = piece->left_out};
    root->output (root->output_context, &output);
}

/* Call the application's function for what has come: without the lock, as it may take its time. */
static void pass_outputs (pxi_root *root)
{
    if (!root->output || root->passing || pxi_outputs_is_empty (&root->outputs))
        return;
    root->passing = true;
    for (pxi_outputs_item *item; (item = pxi_outputs_take (&root->outputs));) {
        pthread_mutex_unlock (&root->lock);
        call_output (root, &item->piece);
        free (item);
        pthread_mutex_lock (&root->lock);
    }
    root->passing = false;
    pxi_root_changed (root);
}

void pxi_root_printed (pxi_root *root, px_output_fn *output, void *context)
{
    pthread_mutex_lock (&root->lock);
    root->output = output;
    root->output_context = context;
    pass_outputs (root);
    root->output = NULL;
    pthread_mutex_unlock (&root->lock);
}

/* Return until when a caller waits at most; 0 = no longer. The text of a job's tasks is here before its result, except
 * if the job was cancelled. */
static uint64_t patience_ns (const pxi_root *root, uint64_t deadline_ns)
{
    uint64_t last_ns = root->done_ns + LAST_WORDS_NS;
    if (!root->done || root->passing)
        return deadline_ns;
    if (!root->output || !root->agent || pxi_clock_ns () >= last_ns)
        return 0;
    return last_ns < deadline_ns ? last_ns : deadline_ns;
}

px_err pxi_root_wait (pxi_root *root, uint64_t deadline_ns, px_outcome *outcome)
{
    pthread_mutex_lock (&root->lock);
    pass_outputs (root);
    for (uint64_t until_ns; (until_ns = patience_ns (root, deadline_ns));) {
        bool in_time = pxi_wait (&root->lock, &root->changed, until_ns);
        pass_outputs (root);
        if (!in_time)
            break;
    }
    bool done = root->done;
    if (done)
        *outcome = root->outcome;
    pthread_mutex_unlock (&root->lock);
    return done ? PX_OK : PX_ETIMEOUT;
}

px_err pxi_root_wait_heir (pxi_root *root, uint64_t deadline_ns)
{
    pthread_mutex_lock (&root->lock);
    while (!root->done && !(root->n_heirs && root->is_checked) &&
           pxi_wait (&root->lock, &root->changed, deadline_ns))
        continue;
    px_err err = root->done ? PX_ESTATE : root->n_heirs ? PX_OK : PX_ETIMEOUT;
    pthread_mutex_unlock (&root->lock);
    return err;
}

static int most_work_first (const void *a, const void *b)
{
    const px_job_share *left = a, *right = b;
    if (left->work_ns != right->work_ns)
        return left->work_ns < right->work_ns ? 1 : -1;
    return left->peer_id < right->peer_id ? -1 : left->peer_id > right->peer_id;
}

/* Copy the first n_max, in sorted order, of the n items of a finished job's account, and return n. The items are not
 * sorted in place, because the event loop still reads them. */
static size_t copy_sorted (pxi_root *root, void *to, size_t n_max, void *from, size_t n,
                           size_t size, int (*compare) (const void *, const void *))
{
    pthread_mutex_lock (&root->lock);
    for (size_t i = 0; i < n && n_max; i++) {
        const char *item = (const char *)from + i * size;
        char *sorted = to;
        size_t at = i < n_max ? i : n_max;
        for (; at && compare (item, sorted + (at - 1) * size) < 0; at--) {
            if (at < n_max)
                memcpy (sorted + at * size, sorted + (at - 1) * size, size);
        }
        if (at < n_max)
            memcpy (sorted + at * size, item, size);
    }
    pthread_mutex_unlock (&root->lock);
    return n;
}

size_t pxi_root_shares (pxi_root *root, px_job_share *shares, size_t n_max)
{
    return !pxi_root_is_done (root)
               ? 0
               : copy_sorted (root, shares, n_max, root->chain.shares, root->chain.n_shares,
                              sizeof *shares, most_work_first);
}

void pxi_root_set_bystanders (pxi_root *root, pxi_unused *bystanders, uint32_t n, uint32_t n_there)
{
    pthread_mutex_lock (&root->lock);
    if (!root->done) {
        pxi_unused *before = root->bystanders;
        root->bystanders = bystanders;
        root->n_bystanders = n;
        root->progress.peers_there = n_there;
        bystanders = before;
    }
    pthread_mutex_unlock (&root->lock);
    free (bystanders);
}

static bool has_share (const pxi_root *root, uint64_t peer)
{
    for (size_t i = 0; i < root->chain.n_shares; i++) {
        if (root->chain.shares[i].peer_id == peer)
            return true;
    }
    return false;
}

/* The core knows whom it gave work itself. Others may have passed it on to more peers, as the account says. */
static bool has_stayed_unused (const pxi_root *root, const px_bystander *peer)
{
    const bool has_ceased = root->refusals_last && peer->cause == PX_BYSTANDER_UNABLE;
    return has_ceased || !has_share (root, peer->peer_id);
}

size_t pxi_root_bystanders (pxi_root *root, px_bystander *bystanders, px_reason *reasons,
                            size_t n_max)
{
    size_t n = 0;
    pthread_mutex_lock (&root->lock);
    for (uint32_t i = 0; root->done && i < root->n_bystanders; i++) {
        if (!has_stayed_unused (root, &root->bystanders[i].peer))
            continue;
        if (n < n_max && bystanders)
            bystanders[n] = root->bystanders[i].peer;
        if (n < n_max && reasons)
            reasons[n] = root->bystanders[i].reason;
        n++;
    }
    pthread_mutex_unlock (&root->lock);
    return n;
}

/* The peer where the job has ended has put them into its description. */
static size_t print_unused (const pxi_root *root, char *text, size_t size)
{
    pxi_description *ended = malloc (sizeof *ended);
    const bool is_known = ended && pxi_description_parse (root->chain.description, ended);
    const int length = snprintf (text, size, "%s", is_known ? ended->unused : "");
    free (ended);
    return (size_t)length;
}

size_t pxi_root_print_bystanders (pxi_root *root, char *text, size_t size)
{
    if (root->is_attached && pxi_root_is_done (root))
        return print_unused (root, text, size);
    /* Nothing changes once the job has ended. */
    pxi_unused *all = pxi_root_bystanders (root, NULL, NULL, 0)
                          ? malloc (root->n_bystanders * sizeof *all)
                          : NULL;
    size_t n = 0;
    for (uint32_t i = 0; all && i < root->n_bystanders; i++) {
        if (has_stayed_unused (root, &root->bystanders[i].peer))
            all[n++] = root->bystanders[i];
    }
    const size_t length =
        pxi_unused_print (all, n, n ? root->progress.peers_there : 0, "--need", text, size);
    free (all);
    return length;
}

static int most_offered_first (const void *a, const void *b)
{
    const px_job_point *left = a, *right = b;
    if (left->offered != right->offered)
        return left->offered < right->offered ? 1 : -1;
    return strcmp (left->point, right->point);
}

/* Complete the numbers of a point, which are told only if they have changed. */
static void complete_in_force (px_job_point *point)
{
    if (!point->last)
        point->least = point->last = point->number;
    if (point->most < point->number)
        point->most = point->number;
    if (point->least > point->number)
        point->least = point->number;
}

size_t pxi_root_points (pxi_root *root, px_job_point *points, size_t n_max)
{
    size_t n = !pxi_root_is_done (root)
                   ? 0
                   : copy_sorted (root, points, n_max, root->chain.points, root->chain.n_points,
                                  sizeof *points, most_offered_first);
    for (size_t i = 0; i < n && i < n_max; i++)
        complete_in_force (&points[i]);
    return n;
}

static int by_task (const void *a, const void *b)
{
    const px_job_request *left = a, *right = b;
    return strcmp (left->task, right->task);
}

size_t pxi_root_requests (pxi_root *root, px_job_request *requests, size_t n_max)
{
    return !pxi_root_is_done (root)
               ? 0
               : copy_sorted (root, requests, n_max, root->chain.requests, root->chain.n_requests,
                              sizeof *requests, by_task);
}

/* ---- trace ----------------------------------------------------------------------------------- */

static bool make_room (pxi_root *root)
{
    if (root->n_traced < root->traced_capacity)
        return true;
    if (root->n_traced == PXI_TRACE_MAX)
        return false;
    uint32_t capacity = root->traced_capacity ? 2 * root->traced_capacity : 256;
    pxi_traced *larger = realloc (root->traced, capacity * sizeof *larger);
    if (!larger)
        return false;
    root->traced = larger;
    root->traced_capacity = capacity;
    return true;
}

/* Match the master's and the worker's record of a remote attempt, at any depth of the tree and in either order. */
static void pair_record (pxi_root *root, const pxi_traced *record)
{
    root->has_own_record |= record->key.subtask == 0;
    if (record->master == record->worker || root->trace_over)
        return;
    uint64_t peers = pxi_mix64 (record->master ^ pxi_mix64 (record->worker));
    uint64_t id = pxi_mix64 (record->key.subtask ^ pxi_mix64 (record->key.attempt ^ peers));
    uint64_t was_awaited;
    bool awaits_other = record->end != PXI_RESULT_LOST && pxi_traced_ran (record);
    if (pxi_map_remove (&root->unpaired, id, &was_awaited))
        root->n_awaited -= (uint32_t)was_awaited;
    else if (pxi_map_put (&root->unpaired, id, awaits_other))
        root->n_awaited += awaits_other;
}

void pxi_root_trace_add (pxi_root *root, const pxi_traced *record)
{
    pthread_mutex_lock (&root->lock);
    pair_record (root, record);
    if (!root->trace_over && !root->trace_written && make_room (root))
        root->traced[root->n_traced++] = *record;
    else
        root->n_left_out++;
    pthread_cond_broadcast (&root->changed);
    pthread_mutex_unlock (&root->lock);
}

void pxi_root_trace_left_out (pxi_root *root, uint64_t n)
{
    pthread_mutex_lock (&root->lock);
    root->n_left_out += n;
    pthread_mutex_unlock (&root->lock);
}

void pxi_root_trace_end (pxi_root *root)
{
    pthread_mutex_lock (&root->lock);
    root->trace_over = true;
    free (root->traced);
    root->traced = NULL;
    root->n_traced = root->traced_capacity = 0;
    pthread_mutex_unlock (&root->lock);
}

/* Wait for workers that were told to stop: they still report their runs. */
static void await_workers (pxi_root *root)
{
    uint64_t until_ns = px_deadline_ns (LATE_NS);
    while (root->done && (root->n_awaited || !root->has_own_record) &&
           pxi_wait (&root->lock, &root->changed, until_ns))
        continue;
}

/* Return the records to write. The loop needs the lock meanwhile, as a file may be slow. */
static pxi_timeline begin_writing (pxi_root *root)
{
    pthread_mutex_lock (&root->lock);
    await_workers (root);
    while (root->trace_written)
        pthread_cond_wait (&root->changed, &root->lock);
    root->trace_written = true;
    const pxi_timeline timeline = {
        .origin = root->id.origin,
        .origin_name = root->peer_name,
        .began_ns = root->started_ns,
        .module_name = root->module_name,
        .task_names = (const char *const *)root->task_names,
        .n_task_names = root->n_task_names,
        .records = root->traced,
        .n_records = root->n_traced,
        .n_left_out = root->n_left_out,
    };
    pthread_mutex_unlock (&root->lock);
    return timeline;
}

px_err pxi_root_trace_write (pxi_root *root, const char *path)
{
    if (!root->trace)
        return PX_ESTATE;
    pxi_new_file file;
    if (!pxi_file_begin (&file, path, PXI_FILE_USUAL))
        return PX_ESYSTEM;
    const pxi_timeline timeline = begin_writing (root);
    px_err err = pxi_timeline_write (&timeline, file.file);
    pthread_mutex_lock (&root->lock);
    root->trace_written = false;
    pthread_cond_broadcast (&root->changed);
    pthread_mutex_unlock (&root->lock);
    return pxi_file_end (&file) || err != PX_OK ? err : PX_ESYSTEM;
}
