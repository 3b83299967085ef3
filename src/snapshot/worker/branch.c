/* A worker as the master of an inner loop. The outer chunk's task publishes the pages that its sandbox has changed,
 * opens a branch, and passes each result on to that sandbox. Chunks that stay on this host also get sandboxes of their
 * own, so any chunk may run twice. */
#include "snapshot/worker/state.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/number.h"
#include "snapshot/worker/worker.h"

/* The name of a branch point must outlive the job's tasks. */
typedef struct pxi_point_name {
    struct pxi_point_name *next;
    char text[PX_POINT_SIZE_MAX + 1];
} point_name;

typedef struct branching {
    pxi_visit *visit;
    pxi_inner_loop loop;
    pxi_loop_chunk *chunks;
    uint64_t n_chunks;
    int fd;          /* the changed pages */
    char *broadcast; /* the deltas of the enclosing sandboxes, and then `delta` */
    pxi_delta *delta;
    pxi_chunk_result reply; /* the sandbox's last one */
    px_err err;             /* in the exchange with the sandbox */
    px_branch branch;
} branching;

static const char *keep_point (pxi_worker *worker, const char *text)
{
    pthread_mutex_lock (&worker->lock);
    point_name *found = worker->points;
    while (found && strcmp (found->text, text) != 0)
        found = found->next;
    if (!found && (found = malloc (sizeof *found))) {
        memcpy (found->text, text, sizeof found->text);
        found->next = worker->points;
        worker->points = found;
    }
    pthread_mutex_unlock (&worker->lock);
    return found ? found->text : NULL;
}

void pxi_worker_free_points (pxi_worker *worker)
{
    for (point_name *name; (name = worker->points); free (name))
        worker->points = name->next;
}

/* ---- the inner snapshot ----------------------------------------------------------------------- */

static size_t broadcast_size (const branching *of)
{
    return of->visit->deltas_size + sizeof (pxi_delta) + of->loop.n_pages * sizeof (pxi_page_sum);
}

static bool prepare (branching *of)
{
    const pxi_visit *visit = of->visit;
    char unused[PX_BYSTANDER_WHY_SIZE];
    const uint64_t size = of->loop.n_pages * PXI_PAGE;
    if (of->loop.n_pages > UINT32_MAX ||
        (size >= PXI_SEGMENT && !pxi_host_has_room (2 * size, "", 0, unused)) ||
        (of->fd = memfd_create ("peerexec-snapshot-changes", MFD_CLOEXEC)) < 0 ||
        ftruncate (of->fd, (off_t)size) != 0 || !(of->broadcast = malloc (broadcast_size (of))))
        return false;
    if (visit->deltas_size)
        memcpy (of->broadcast, visit->deltas, visit->deltas_size);
    of->delta = (pxi_delta *)(void *)(of->broadcast + visit->deltas_size);
    *of->delta = (pxi_delta){.inherited = of->loop.inherited};
    return true;
}

/* Pages of zeros remain holes. */
static px_err receive_extent (branching *of, pxi_extent pages)
{
    enum { PAGES_AT_ONCE = 8 };
    const pxi_page_key *key = &of->visit->worker->cache.key;
    char bytes[PAGES_AT_ONCE * PXI_PAGE];
    for (size_t size; pages.begin < pages.end; pages.begin += size) {
        size = pxi_min (pages.end - pages.begin, sizeof bytes);
        const px_err err = pxi_sandbox_receive (of->visit, bytes, size);
        const off_t offset = (off_t)(of->delta->n_pages * PXI_PAGE);
        bool is_zero = true;
        if (err != PX_OK)
            return err;
        for (size_t at = 0; at < size; at += PXI_PAGE) {
            const pxi_page_sum page = {pages.begin + at, pxi_page_sum_of (key, bytes + at)};
            ((pxi_page_sum *)(of->delta + 1))[of->delta->n_pages++] = page;
            is_zero &= page.sum == key->zero_sum;
        }
        if (!is_zero && pwrite (of->fd, bytes, size, offset) != (ssize_t)size)
            return px_task_cannot (of->visit->task, "out of memory");
    }
    return PX_OK;
}

static px_err receive_pages (branching *of)
{
    px_err err = PX_OK;
    pxi_extent pages;
    while (err == PX_OK && of->delta->n_pages < of->loop.n_pages &&
           (err = pxi_sandbox_receive (of->visit, &pages, sizeof pages)) == PX_OK) {
        const bool fits =
            pages.end - pages.begin <= (of->loop.n_pages - of->delta->n_pages) * PXI_PAGE;
        err = fits ? receive_extent (of, pages) : PX_ELOST;
    }
    return err;
}

/* The sandbox may need pages while it makes the chunks. */
static px_err receive_chunks (branching *of)
{
    const px_err err = pxi_sandbox_serve (of->visit, &of->reply);
    if (err != PX_OK || of->reply.outcome != PXI_SANDBOX_CONTINUES)
        return err;
    of->n_chunks = of->reply.index;
    if (!(of->chunks = calloc (of->n_chunks + 1, sizeof *of->chunks)))
        return px_task_cannot (of->visit->task, "out of memory");
    return pxi_sandbox_receive (of->visit, of->chunks, of->n_chunks * sizeof *of->chunks);
}

/* ---- the branch ------------------------------------------------------------------------------- */

static bool wants_results (const branching *of)
{
    return of->err == PX_OK && of->reply.outcome == PXI_SANDBOX_CONTINUES;
}

/* A task that waits for its branch could not report that its chunk is no longer stalled. */
static px_err prepare_to_wait (pxi_visit *visit)
{
    pthread_mutex_lock (&visit->worker->lock);
    const px_err err = pxi_fetch_set_stalled (visit, false);
    pthread_mutex_unlock (&visit->worker->lock);
    return err;
}

static void pass_on (branching *of, const pxi_chunk_result *result)
{
    if ((of->err = pxi_sandbox_send (of->visit, result, result->size)) == PX_OK &&
        (of->err = pxi_sandbox_serve (of->visit, &of->reply)) == PX_OK)
        of->err = prepare_to_wait (of->visit);
}

static void pass_failure_on (branching *of, const char *peer, const char *message)
{
    pxi_failure_result failure;
    pass_on (of, pxi_result_of_failure (&failure, 0, peer, message));
}

static px_err react (void *context, uint64_t index, const px_outcome *outcome)
{
    branching *of = context;
    pxi_failure_result failure;
    if (px_task_cancelled (of->visit->task))
        return PX_ECANCELLED;
    pass_on (of,
             pxi_result_of_outcome (outcome, of->chunks[of->n_chunks - 1 - index].index, &failure));
    if (wants_results (of))
        return PX_OK;
    px_branch_cancel (of->branch); /* an error alone would wait for the remote chunks */
    return PX_ECANCELLED;
}

/* This host takes the newest subtask, and so works from the front of the loop. */
static px_err run_branch (branching *of)
{
    const char *point = keep_point (of->visit->worker, of->loop.point);
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    options.react = react;
    options.react_context = of;
    options.subtasks_max = UINT32_MAX;
    options.shared = of->broadcast;
    options.shared_size = broadcast_size (of);
    px_err err = point ? px_branch_open (of->visit->task, point, &options, &branch) : PX_ENOMEM;
    if (err != PX_OK)
        return err;
    of->branch = branch;
    for (size_t i = of->n_chunks; err == PX_OK && i-- > 0;)
        err = px_branch_add (branch, pxi_loop_task_at (of->loop.depth), &of->chunks[i],
                             sizeof *of->chunks);
    if (err == PX_OK)
        err = px_branch_join (branch);
    px_branch_close (branch);
    return err;
}

static void publish_and_run (branching *of)
{
    px_task *task = of->visit->task;
    pxi_sandbox *sandbox = of->visit->sandbox;
    px_err err = px_task_publish (task, of->fd, &of->delta->pages);
    if (err == PX_OK) {
        sandbox->id = of->delta->sandbox = sandbox->id ? sandbox->id : of->delta->pages.id;
        of->delta->number = ++sandbox->n_branches;
        err = run_branch (of);
        px_task_unpublish (task, &of->delta->pages);
    }
    if (px_task_cancelled (task))
        of->err = PX_ECANCELLED;
    if (err != PX_OK && wants_results (of))
        pass_failure_on (of, px_task_peer_name (task), px_err_text (err));
}

static px_err run (branching *of)
{
    pxi_visit *visit = of->visit;
    char name[sizeof of->loop.point + sizeof ".grain"];
    of->loop.point[PX_POINT_SIZE_MAX] = '\0';
    snprintf (name, sizeof name, "%s.grain", of->loop.point);
    const uint64_t grain = prepare (of) ? px_tunable (visit->task, name, of->loop.grain) : 0;
    px_err err = pxi_sandbox_send (visit, &grain, sizeof grain);
    if (err != PX_OK || !grain || (err = receive_pages (of)) != PX_OK ||
        (err = receive_chunks (of)) != PX_OK || (err = prepare_to_wait (visit)) != PX_OK)
        return err;
    if (wants_results (of))
        publish_and_run (of);
    if (of->err != PX_OK || of->reply.outcome < PXI_SANDBOX_CONTINUES)
        return of->err;
    return pxi_sandbox_send (visit, &(pxi_chunk_result){0}, sizeof (pxi_chunk_result));
}

px_err pxi_worker_branch (pxi_visit *visit, pxi_chunk_result *head)
{
    branching of = {.visit = visit, .fd = -1, .reply.outcome = PXI_SANDBOX_CONTINUES};
    px_err err = pxi_sandbox_receive (visit, &of.loop, sizeof of.loop);
    if (err == PX_OK)
        err = run (&of);
    if (of.fd >= 0)
        close (of.fd);
    free (of.broadcast);
    free (of.chunks);
    *head = of.reply;
    return err == PX_OK && head->outcome >= PXI_SANDBOX_CONTINUES ? pxi_sandbox_serve (visit, head)
                                                                  : err;
}
