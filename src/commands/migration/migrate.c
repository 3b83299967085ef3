/* Convert a journaled job of an earlier release for this module (agent/failover/migration.h).
 *
 * A journal stores the result of a command under a digest of the plan and of the subtask's input, and the conversion
 * changes both. So the old and the new name are computed for each start that a result may stem from. A result that has
 * none of the old names keeps its own: it may have been stored after an earlier migration.
 *
 * Nothing here does I/O, and the same job always yields the same bytes. */
#include <errno.h>
#include <stdlib.h>

#include "agent/failover/migration.h"
#include "base/assert.h"
#include "base/number.h"
#include "commands/migration/state.h"

#define ROOT_TASK "all"
#define COMMAND_SUBTASK "run"

enum { SUSPECTS_MAX = 4 /* hosts that are considered as barred, in every combination */ };

/* The beginning of an input without a version. */
typedef struct old_head {
    control_limits limits;
    uint64_t n_commands;
} old_head;

typedef struct stored_name {
    pxi_request_name name; /* first, for by_name () */
    pxi_migration_result *of;
} stored_name;

typedef struct converter {
    pxi_migration *job;
    old_plan plan;
    const char *memo, *memo_end; /* of 0.3.0: the manifests of the commands that follow */
    pxi_request_name old_branch, new_branch;
    stored_name *names; /* of all results, sorted */
    size_t n_renamed;
    uint64_t serial_max;
    char suspects[SUSPECTS_MAX][PX_NAME_SIZE_MAX + 1]; /* the hosts with a failure */
    unsigned n_suspects;
    text input, skipped;
} converter;

/* A command before and after the conversion. */
typedef struct command {
    uint64_t label;
    const char *old;
    uint64_t old_size;
    text piece;
} command;

/* ---- results ---------------------------------------------------------------------------------- */

static int by_name (const void *a, const void *b)
{
    return memcmp (a, b, sizeof (pxi_request_name));
}

static void note_result (converter *in, const pxi_migration_result *stored)
{
    command_result result;
    if (stored->size < sizeof result)
        return;
    memcpy (&result, stored->bytes, sizeof result);
    result.peer[sizeof result.peer - 1] = '\0';
    in->serial_max = pxi_max (in->serial_max, result.serial);
    if (!result.err && !result.fault && !command_status (result.exit_code, result.signal))
        return;
    unsigned i = 0;
    while (i < in->n_suspects && strcmp (in->suspects[i], result.peer) != 0)
        i++;
    if (i == in->n_suspects && i < SUSPECTS_MAX)
        memcpy (in->suspects[in->n_suspects++], result.peer, sizeof result.peer);
}

/* False: out of memory. */
static bool index_results (converter *in)
{
    const pxi_migration *job = in->job;
    if (!(in->names = calloc (job->n_results + 1, sizeof *in->names)))
        return false;
    for (size_t i = 0; i < job->n_results; i++) {
        in->names[i] = (stored_name){job->results[i].name, &job->results[i]};
        note_result (in, &job->results[i]);
    }
    qsort (in->names, job->n_results, sizeof *in->names, by_name);
    return true;
}

static pxi_request_name name_start (converter *in, const pxi_request_name *branch,
                                    const char *piece, size_t size, const detached_start *start)
{
    text input = {0};
    detached_write_start (&input, piece, size, start);
    in->input.failed |= input.failed;
    const pxi_request_name name = in->job->name_subtask (branch, input.bytes, input.size);
    free (input.bytes);
    return name;
}

/* Rename the result of one start, and return true if there is one. `barred` has a bit for each suspect. */
static bool rename_start (converter *in, const command *of, uint64_t serial, unsigned barred)
{
    detached_start start = {.label = in->plan.release >= RELEASE_0_7 ? of->label : 0,
                            .serial = serial};
    for (unsigned i = 0; i < in->n_suspects; i++) {
        if (!(barred >> i & 1))
            continue;
        text_add (&start.barred, &(char){NOTE_BARRED}, 1);
        text_push (&start.barred, in->suspects[i]);
    }
    const pxi_request_name old = name_start (in, &in->old_branch, of->old, of->old_size, &start);
    const stored_name *found =
        bsearch (&old, in->names, in->job->n_results, sizeof *in->names, by_name);
    start.label = of->label;
    if (found)
        found->of->name = name_start (in, &in->new_branch, of->piece.bytes, of->piece.size, &start);
    in->n_renamed += found != NULL;
    free (start.barred.bytes);
    return found != NULL;
}

/* Return the number of the command's first start after those with a result. */
static uint64_t rename_results (converter *in, const command *of)
{
    enum { GAP_MAX = 8 /* starts in a row that were too short for the journal */ };
    uint64_t next = 0;
    for (uint64_t serial = 0;
         serial <= pxi_min (in->serial_max, next + GAP_MAX) && in->n_renamed < in->job->n_results;
         serial++) {
        for (unsigned barred = 0; barred < 1U << in->n_suspects; barred++) {
            if (rename_start (in, of, serial, barred))
                next = serial + 1;
        }
    }
    return next;
}

/* The root takes an empty result for none, and so leaves the command to --attach. */
static void skip_starts (converter *in, const command *of, uint64_t last)
{
    for (uint64_t serial = 0; serial <= last; serial++) {
        const pxi_request_name name =
            name_start (in, &in->new_branch, of->piece.bytes, of->piece.size,
                        &(detached_start){.label = of->label, .serial = serial});
        text_add (&in->skipped, (const char *)&name, sizeof name);
    }
}

/* ---- the input -------------------------------------------------------------------------------- */

/* Add the plan, which all subtasks share. False: it is malformed. */
static bool add_plan (converter *to)
{
    text plan = {0}, files = {0};
    version1_manifest shared;
    command_place place = to->plan.place;
    bool is_whole = true;
    if (to->plan.release == RELEASE_0_3) {
        is_whole = archive_read_shared (&to->memo, to->memo_end, &shared) &&
                   archive_convert (place.home, &shared, place.files, place.files_size, &files);
        place.files = files.bytes;
        place.files_size = files.size;
    }
    text_add (&plan, (const char *)&to->plan.head, sizeof to->plan.head);
    text_add (&plan, to->plan.words, to->plan.words_size);
    place_add (&plan, &place);
    to->new_branch = to->job->name_branch (plan.bytes, plan.size, COMMAND_SUBTASK);
    block_add (&to->input, plan.bytes, plan.size);
    to->input.failed |= plan.failed || files.failed;
    free (plan.bytes);
    free (files.bytes);
    return is_whole;
}

/* Add the piece at *at, and go to the next one. False: it is malformed. */
static bool add_command (converter *to, uint64_t label, const char **at, const char *end)
{
    command added = {.label = label};
    version1_manifest own;
    bool is_local = false;
    bool is_whole = (added.old = detached_next_piece (at, end, &added.old_size)) != NULL;
    if (is_whole && to->plan.release == RELEASE_0_3)
        is_whole = archive_read_own (&to->memo, to->memo_end, &own) &&
                   archive_convert_piece (to->plan.place.home, &own, added.old, added.old_size,
                                          &added.piece, &is_local);
    else if (is_whole)
        text_add (&added.piece, added.old, added.old_size);
    to->input.failed |= added.piece.failed;
    if (is_whole && !added.piece.failed) {
        block_add (&to->input, added.piece.bytes, added.piece.size);
        const uint64_t next = rename_results (to, &added);
        if (is_local)
            skip_starts (to, &added, next);
    }
    free (added.piece.bytes);
    return is_whole;
}

/* False: the input is malformed. */
static bool convert (converter *by)
{
    old_head head;
    uint64_t memo_size, plan_size;
    if (by->job->input_size < sizeof head)
        return false;
    memcpy (&head, by->job->input, sizeof head);
    const char *at = (const char *)by->job->input + sizeof head,
               *end = (const char *)by->job->input + by->job->input_size;
    const char *memo = block_next (&at, end, &memo_size),
               *plan = memo ? block_next (&at, end, &plan_size) : NULL;
    if (!plan || !old_plan_read (plan, plan_size, &by->plan))
        return false;
    by->memo = memo;
    by->memo_end = memo + memo_size;
    by->old_branch = by->job->name_branch (plan, plan_size, COMMAND_SUBTASK);
    const detached_head made =
        detached_head_of (&head.limits, head.n_commands,
                          by->plan.release == RELEASE_0_3 ? DETACHED_MAGIC_1 : DETACHED_MAGIC);
    text_add (&by->input, (const char *)&made, sizeof made);
    block_add (&by->input, memo, memo_size);
    bool is_whole = add_plan (by);
    for (uint64_t i = 0; is_whole && i < head.n_commands; i++)
        is_whole = add_command (by, i + 1, &at, end);
    place_free (&by->plan.place);
    return is_whole && at == end;
}

static bool begins_with (const pxi_migration *job, const char *magic)
{
    return job->input_size >= strlen (magic) && !memcmp (job->input, magic, strlen (magic));
}

__attribute__ ((visibility ("default"))) pxi_migration_fn px_command_migrate;

px_err px_command_migrate (pxi_migration *job)
{
    converter by = {.job = job};
    bool is_whole = true;
    PXI_ASSERT (!job->new_input);
    errno = 0;
    if (begins_with (job, DETACHED_INPUT_MAGIC))
        text_add (&by.input, job->input, job->input_size);
    else if (begins_with (job, DETACHED_INPUT_NAME))
        return PX_EVERSION;
    else
        is_whole = index_results (&by) && convert (&by);
    const bool lacks_memory =
        by.input.failed || by.skipped.failed || (!is_whole && errno == ENOMEM);
    free (by.names);
    job->task = ROOT_TASK;
    job->new_input = by.input.bytes;
    job->new_input_size = by.input.size;
    job->skipped = (void *)by.skipped.bytes;
    job->n_skipped = by.skipped.size / sizeof *job->skipped;
    return lacks_memory ? PX_ENOMEM : is_whole ? PX_OK : PX_EMALFORMED;
}
