/* The result of a finished attempt: its large outputs, and the commit of its log. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/delay.h"
#include "base/disk.h"
#include "base/print.h"
#include "commands/files/accesses.h"
#include "commands/files/coordinator/state.h"
#include "commands/files/facts.h"
#include "commands/files/temporaries.h"
#include "commands/protocol/outputs.h"

/* ---- large outputs ---------------------------------------------------------------------------- */

/* `of` may be NULL. The log is taken last, and what other attempts have sent is dropped then. NULL: errno says why. */
static upload *take_output (ticket *of, uint64_t which, const void *reference)
{
    px_file file;
    memcpy (&file, reference, sizeof file);
    if (!of)
        return inbox_take (&(inbox){0}, which, &file);
    pthread_mutex_lock (&of->receiving);
    upload *taken = inbox_take (&of->outputs, which, &file);
    if (taken && which == OUTPUT_LOG)
        inbox_clear (&of->outputs);
    pthread_mutex_unlock (&of->receiving);
    return taken;
}

command_result *coordinator_receive (coordinator *by, const command_result *told, const char *more)
{
    const uint64_t sizes[OUTPUTS] = {told->output_size, told->error_size,
                                     told->files_size + told->note_size};
    upload *large[OUTPUTS] = {NULL};
    command_result head = *told;
    int error = 0;
    for (unsigned i = 0; i < OUTPUT_LOG && !error; i++) {
        if (!(told->flags & (uint32_t)RESULT_LARGE_OUTPUT << i))
            continue;
        ticket *of = by ? ticket_find (by, told->serial) : NULL;
        large[i] = take_output (of, i, more + i * sizes[0]);
        error = large[i] ? large[i]->error : errno;
        *(i ? &head.error_size : &head.output_size) = large[i] ? large[i]->size : 0;
        if (of)
            ticket_release (by, of);
    }
    command_result *result = error ? NULL : malloc (command_result_size (&head));
    char *to = result ? mempcpy (result, &head, sizeof head) : NULL;
    for (int i = 0; to && i < OUTPUTS; more += sizes[i++]) {
        if (large[i])
            upload_move (large[i], to);
        else
            memcpy (to, more, sizes[i]);
        to += large[i] ? large[i]->size : sizes[i];
    }
    upload_free (&large[0]);
    upload_free (&large[1]);
    errno = error ? error : ENOMEM;
    return result;
}

static void fail_receiving (coordinator_verdict *found, const char *path, int error)
{
    *found = (coordinator_verdict){.answer = COMMIT_FAILED, .error = error};
    pxi_format (found->why.shown, sizeof found->why.shown, "%s", path);
    reason_word (&found->why, REASON_UNRECEIVED, strerror (error));
}

upload *coordinator_take_log (coordinator *from, uint64_t serial, const void *files,
                              coordinator_verdict *found)
{
    ticket *of = ticket_find (from, serial);
    upload *log = of && of->log ? of->log : take_output (of, OUTPUT_LOG, files);
    if (of)
        of->log = NULL;
    if (!log || log->error) {
        fail_receiving (found, log && log->path && log->path[1] ? log->path : "",
                        log ? log->error : errno);
        upload_free (&log);
    }
    ticket_release (from, of);
    return log;
}

/* ---- commits ---------------------------------------------------------------------------------- */

static void commit (coordinator *by, ticket *of, const void *log, size_t size, bool replays,
                    coordinator_verdict *found)
{
    commit_fault fault = {0};
    text temporary_names = {0};
    const exports *policy = ticket_policy (by, of, of->proof);
    if (!policy)
        return;
    if (of->told.earlier)
        recall_learn (of->told.earlier, of->policy, log, size);
    PXI_DELAY ("coordinator.commit");
    pthread_mutex_lock (&of->receiving);
    pthread_mutex_lock (&by->committing);
    of->accesses.size = 0;
    if (by->plan.has_driver)
        accesses_summarize (log, size, &of->accesses);
    if (by->plan.has_driver || of->published[1])
        temporaries_begin (policy, log, size, &temporary_names);
    lease *settled = leases_enter (by->leases, of->told.serial);
    const commit_plan plan = {policy,
                              log,
                              size,
                              .is_ordered = by->plan.is_ordered,
                              .is_consumed = of->log != NULL,
                              .sent_ns = of->sent_ns,
                              .streams = &of->streamed,
                              .written = by->plan.is_persistent ? &of->written : NULL,
                              .holds_locks = leases_hold,
                              .context = settled,
                              .early = &of->early};
    if (of->is_stale) {
        fault = (commit_fault){.cause = ABORT_CHANGED};
        strcpy (fault.path, exports_directory (policy));
    }
    found->answer = of->is_stale ? COMMIT_CONFLICT
                    : replays    ? commit_run (&plan, &fault)
                                 : commit_validate (&plan, &fault);
    temporaries_end (policy, &temporary_names, replays && found->answer == COMMIT_DONE);
    free (temporary_names.bytes);
    leases_leave (by->leases, of->told.serial, settled);
    pthread_mutex_unlock (&by->committing);
    pthread_mutex_unlock (&of->receiving);
    if (found->answer == COMMIT_ABORT && fault.cause == ABORT_SHARED_LIVE)
        found->answer = COMMIT_FAILED; /* a retry would repeat the published updates */
    found->why = (reason){0};
    if (found->answer != COMMIT_DONE) {
        found->error = fault.error;
        found->extent = fault.extent;
        found->is_temporary =
            (fault.cause == ABORT_NOT_EXPORTED || fault.cause == ABORT_NOT_WRITABLE) &&
            exports_is_temporary (policy, fault.path);
        commit_explain (of->policy, &fault, &found->why);
    }
}

/* Give back the disk space of the commits that are staged early. Return true if there were any. */
static bool drop_batch (coordinator *by)
{
    bool has_any = false;
    for (size_t i = 0; i < COORDINATOR_BATCH_MAX; i++) {
        pthread_mutex_lock (&by->lock);
        ticket *of = i < by->n_batched ? ticket_acquire (by, by->batch[i]) : NULL;
        pthread_mutex_unlock (&by->lock);
        if (!of)
            continue;
        pthread_mutex_lock (&of->receiving);
        has_any |= of->early != NULL;
        commit_drop_early (&of->early);
        pthread_mutex_unlock (&of->receiving);
        ticket_release (by, of);
    }
    return has_any;
}

static bool lacks_space (const coordinator_verdict *of)
{
    return of->answer == COMMIT_FAILED && of->extent == COMMIT_UNCHANGED &&
           pxi_disk_error_is_full (of->error);
}

/* No commit may fail for the space that later ones hold. A large log is used up by its first attempt. */
static void take_log (coordinator *by, uint64_t serial, const void *files, size_t size,
                      bool is_large, bool replays, coordinator_verdict *found)
{
    ticket *of = ticket_find (by, serial);
    fail_receiving (found, "", ENOMEM);
    if (!of)
        return;
    if (is_large) {
        drop_batch (by);
        of->log = coordinator_take_log (by, serial, files, found);
    }
    if (of->log)
        commit (by, of, of->log->bytes, of->log->size, replays, found);
    else if (!is_large)
        commit (by, of, files, size, replays, found);
    if (!is_large && lacks_space (found) && drop_batch (by))
        commit (by, of, files, size, replays, found);
    if (replays || found->answer != COMMIT_DONE)
        upload_free (&of->log);
    ticket_release (by, of);
}

void coordinator_stage (coordinator *by, uint64_t serial, const command_result *told,
                        const char *more)
{
    if (!by || by->plan.is_ordered || told->err || told->exit_code || told->signal ||
        !told->files_size ||
        (told->flags & (RESULT_HAD_ROOT | RESULT_LARGE_FILES)) != RESULT_HAD_ROOT)
        return;
    ticket *of = ticket_find (by, serial);
    const exports *policy = of ? ticket_policy (by, of, of->proof) : NULL;
    if (policy) {
        pthread_mutex_lock (&of->receiving);
        commit_drop_early (&of->early);
        of->early =
            commit_stage_early (&(commit_plan){policy, more + told->output_size + told->error_size,
                                               told->files_size, .sent_ns = of->sent_ns});
        pthread_mutex_lock (&by->lock);
        if (of->early)
            by->batch[by->n_batched++ % COORDINATOR_BATCH_MAX] = serial;
        pthread_mutex_unlock (&by->lock);
        pthread_mutex_unlock (&of->receiving);
    }
    ticket_release (by, of);
}

void coordinator_commit (coordinator *by, uint64_t serial, const void *files, size_t size,
                         bool is_large, coordinator_verdict *found)
{
    take_log (by, serial, files, size, is_large, true, found);
}

coordinator_accesses coordinator_take_accesses (coordinator *from, uint64_t serial)
{
    ticket *of = ticket_find (from, serial);
    if (!of)
        return (coordinator_accesses){.summary.failed = true};
    pthread_mutex_lock (&from->lock);
    coordinator_accesses taken = {.is_own = of->is_own};
    pthread_mutex_unlock (&from->lock);
    pthread_mutex_lock (&of->receiving);
    taken.summary = of->accesses;
    of->accesses = (text){0};
    pthread_mutex_unlock (&of->receiving);
    ticket_release (from, of);
    return taken;
}

void coordinator_validate (coordinator *by, uint64_t serial, const void *files, size_t size,
                           bool is_large, coordinator_verdict *found)
{
    take_log (by, serial, files, size, is_large, false, found);
}
