/* Receives results from the roots and from the coordinator, queues them for the main thread, and commits their
 * files. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/talk.h>

#include "base/delay.h"
#include "cli/output.h"
#include "commands/client/fleet/state.h"
#include "commands/client/wakeup.h"
#include "commands/protocol/outputs.h"

enum { EXIT_OTHER = 255 };

_Noreturn void fleet_fail (const char *what)
{
    output_complain (what, strerror (errno));
    exit (EXIT_OTHER);
}

fleet_end fleet_end_of (command_result *memory)
{
    const char *output = (const char *)(memory + 1), *errors = output + memory->output_size,
               *files = errors + memory->error_size, *note = files + memory->files_size;
    bool has_note = memory->note_size && !note[memory->note_size - 1];
    memory->note_size = has_note ? memory->note_size : 0;
    memory->peer[sizeof memory->peer - 1] = '\0';
    return (fleet_end){.serial = memory->serial,
                       .result = memory,
                       .output = output,
                       .errors = errors,
                       .files = files,
                       .note = has_note ? note : "",
                       .memory = memory};
}

void results_add_end (fleet *to, const fleet_end *added)
{
    struct queued_end *queued = malloc (sizeof *queued);
    if (!queued)
        fleet_fail ("output");
    PXI_DELAY ("fleet.result");
    *queued = (struct queued_end){.end = *added};
    pthread_mutex_lock (&to->lock);
    if (to->last)
        to->last->next = queued;
    else
        to->first = queued;
    to->last = queued;
    pthread_mutex_unlock (&to->lock);
}

/* The requests of a persistent worker's piece share one log, which comes with the last result. */
static coordinator_verdict commit_piece (fleet *by, uint64_t serial, const char *at,
                                         const char *end)
{
    coordinator_verdict found = {.answer = COMMIT_DONE};
    for (command_result told; outputs_next (at, end, &told); at += command_result_size (&told)) {
        coordinator_stage (by->coordinator, serial, &told, at + sizeof told);
        if (told.files_size)
            coordinator_commit (by->coordinator, serial,
                                at + sizeof told + told.output_size + told.error_size,
                                told.files_size, told.flags & RESULT_LARGE_FILES, &found);
    }
    return found;
}

/* Return the end of a received result, with a copy of the accesses of its piece. */
static fleet_end end_with_accesses (command_result *result, const coordinator_accesses *told)
{
    const text *accesses = &told->summary;
    const bool has_accesses = !accesses->failed;
    const size_t size = command_result_size (result), n_added = has_accesses ? accesses->size : 0;
    char *grown = n_added ? realloc (result, size + n_added) : (char *)result;
    if (!grown)
        fleet_fail ("output");
    if (n_added)
        memcpy (grown + size, accesses->bytes, n_added);
    fleet_end made = fleet_end_of ((command_result *)(void *)grown);
    made.accesses = has_accesses ? grown + size : NULL;
    made.accesses_size = n_added;
    made.is_own = told->is_own;
    return made;
}

/* `verdict` is that of a persistent worker's piece; NULL = there is none. */
static void add_results (const lane *from, const char *at, const char *end,
                         const coordinator_verdict *verdict, const coordinator_accesses *accesses)
{
    fleet *to = from->in;
    for (command_result told; outputs_next (at, end, &told) && !(told.flags & RESULT_IS_RECEIPT);
         at += command_result_size (&told)) {
        /* If all requests of a piece have failed, nobody misses those that it did not have. */
        bool is_piece = to->plan.head.server && !told.slot;
        told.serial *= is_piece ? COMMAND_BATCH_MAX : 1;
        told.serial |= (uint64_t)(from - to->lanes) << COMMAND_LANE_SHIFT;
        if (to->has_tickets && to->plan.head.server)
            coordinator_remove (to->coordinator, told.serial);
        for (uint32_t i = 0; i < (is_piece ? COMMAND_BATCH_MAX : 1); i++, told.serial++) {
            command_result *result = coordinator_receive (to->coordinator, &told, at + sizeof told);
            if (!result)
                fleet_fail ("output");
            fleet_end added = to->plan.head.is_driven ? end_with_accesses (result, accesses)
                                                      : fleet_end_of (result);
            added.is_decided = verdict != NULL;
            if (verdict)
                added.verdict = *verdict;
            results_add_end (to, &added);
        }
        wakeup_ring (NULL);
    }
}

/* On a thread of the coordinator. A persistent worker waits for the verdict, so its log is committed at once. */
bool results_take_finished (void *context, uint64_t serial, const void *results, size_t size)
{
    fleet *of = context;
    const lane *from = &of->lanes[serial >> COMMAND_LANE_SHIFT];
    const char *at = results, *end = at + size;
    coordinator_verdict verdict = {.answer = COMMIT_DONE};
    if (of->plan.head.server)
        verdict = commit_piece (of, serial, at, end);
    const coordinator_accesses accesses = of->plan.head.is_driven && verdict.answer == COMMIT_DONE
                                              ? coordinator_take_accesses (of->coordinator, serial)
                                              : (coordinator_accesses){.summary.failed = true};
    add_results (from, at, end, of->plan.head.server ? &verdict : NULL, &accesses);
    free (accesses.summary.bytes);
    return verdict.answer == COMMIT_DONE;
}

/* The root may wait for this process to receive, while this process sends to it. So each lane has a thread that
 * receives. No more ends are queued than commands run at once. */
void *results_receive (void *context)
{
    lane *own = context;
    fleet *of = own->in;
    const void *bytes;
    size_t size;
    while (px_job_hear (own->job, PX_FOREVER, &bytes, &size) == PX_OK) {
        command_result first = {0};
        const char *end = (const char *)bytes + size;
        const bool is_whole = of->has_tickets && outputs_next (bytes, end, &first) &&
                              !(first.flags & RESULT_IS_RECEIPT);
        const bool is_direct =
            is_whole && (of->plan.head.server ? first.slot : first.flags & RESULT_HAD_ROOT);
        const uint64_t serial = first.serial | (uint64_t)(own - of->lanes) << COMMAND_LANE_SHIFT;
        if (!is_direct || coordinator_accept (of->coordinator, serial))
            add_results (own, bytes, end, NULL,
                         &(coordinator_accesses){.is_own = !of->has_tickets});
    }
    own->is_over = true;
    if (own != of->lanes)
        results_add_end (of, &(fleet_end){.refused_lane = (int)(own - of->lanes)});
    wakeup_ring (NULL);
    return NULL;
}

void results_drop_lane (fleet *of, int index)
{
    pthread_mutex_lock (&of->lock);
    of->last = NULL;
    for (struct queued_end **at = &of->first, *queued; (queued = *at);) {
        const fleet_end *end = &queued->end;
        if ((end->result ? (int)(end->serial >> COMMAND_LANE_SHIFT) : end->refused_lane) == index) {
            *at = queued->next;
            free (end->memory);
            free (queued);
        } else {
            of->last = queued;
            at = &queued->next;
        }
    }
    pthread_mutex_unlock (&of->lock);
}

static void note_end (fleet *of, const fleet_end *end)
{
    driven_answer head;
    if (end->refused_lane)
        of->lanes[end->refused_lane].is_refused = true;
    if (!end->result || end->serial >> COMMAND_LANE_SHIFT >= LANES_MAX)
        return;
    lane *from = &of->lanes[end->serial >> COMMAND_LANE_SHIFT];
    of->has_roots |= (end->result->flags & RESULT_HAD_ROOT) != 0;
    from->n_ended += !(end->serial % COMMAND_BATCH_MAX);
    if (of->plan.head.is_driven &&
        driven_read_answer (end->output, end->result->output_size, &head))
        from->has_state |= head.value.id || head.n_suspended;
}

/* Stage the next batch of queued ends, unless one is staged. Only this thread removes ends. */
static void stage_batch (fleet *of)
{
    const fleet_end *batch[COORDINATOR_BATCH_MAX];
    size_t n = 0;
    pthread_mutex_lock (&of->lock);
    for (struct queued_end *at = of->first; at && !at->is_staged && n < COORDINATOR_BATCH_MAX;
         at = at->next) {
        at->is_staged = true;
        batch[n] = &at->end;
        n += at->end.result && !at->end.is_decided;
    }
    pthread_mutex_unlock (&of->lock);
    for (size_t i = 0; of->has_tickets && n > 1 && i < n; i++)
        coordinator_stage (of->coordinator, batch[i]->serial, batch[i]->result, batch[i]->output);
}

bool fleet_take (fleet *of, fleet_end *end)
{
    stage_batch (of);
    pthread_mutex_lock (&of->lock);
    struct queued_end *queued = of->first;
    bool is_over = !queued && of->lanes[0].is_over;
    if (queued)
        of->first = queued->next;
    if (!of->first)
        of->last = NULL;
    pthread_mutex_unlock (&of->lock);
    if (is_over && !of->is_over)
        explain_early_end (of);
    of->is_over = is_over;
    if (!queued)
        return false;
    *end = queued->end;
    free (queued);
    note_end (of, end);
    return true;
}

void fleet_commit (fleet *of, fleet_end *ended)
{
    const command_result *result = ended->result;
    if (!ended->is_decided && result->files_size && of && of->coordinator)
        coordinator_commit (of->coordinator, ended->serial, ended->files, result->files_size,
                            result->flags & RESULT_LARGE_FILES, &ended->verdict);
    ended->is_decided = true;
}

void fleet_validate (fleet *of, fleet_end *ended)
{
    const command_result *result = ended->result;
    if (!ended->is_decided && result->files_size && of && of->coordinator)
        coordinator_validate (of->coordinator, ended->serial, ended->files, result->files_size,
                              result->flags & RESULT_LARGE_FILES, &ended->verdict);
    ended->is_decided |= ended->verdict.answer != COMMIT_DONE;
}

bool fleet_accept (fleet *of, uint64_t serial)
{
    return !of->has_tickets || coordinator_accept (of->coordinator, serial);
}

void fleet_forget (fleet *of, uint64_t serial)
{
    if (of && of->coordinator && !of->plan.head.server)
        coordinator_remove (of->coordinator, serial);
}

uint64_t fleet_turn (fleet *of, uint64_t number)
{
    return of->coordinator ? coordinator_tick (of->coordinator, number) : PX_FOREVER;
}
