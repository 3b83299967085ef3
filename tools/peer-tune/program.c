/* One run of a whole program. Its library takes the numbers from a file that the environment names, and reports the
 * branch points there (api/tuning/channel.h). Every run gets the same standard input. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/child.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/overhead.h"
#include "cli/output.h"
#include "tune.h"

enum { ERRORS_SHOWN_MAX = 4096 };

bool program_open (program_t *program, char **words)
{
    pxi_printer to = {program->arguments, sizeof program->arguments, 0};
    program->words = words;
    for (char **word = words + 1; *word; word++)
        pxi_print (&to, "%s%s", word > words + 1 ? " " : "", *word);
    return rerun_open (&program->rerun, words[0]);
}

void program_close (program_t *program)
{
    rerun_close (&program->rerun);
    free (program->stable.all);
    pxi_slice_unmap (&program->reference);
}

/* ---- the process ------------------------------------------------------------------------------ */

typedef struct run {
    pxi_child child;
    int channel, outputs[2];
    rerun_feed feed;
    pxi_child_death death;
} run_t;

/* Return 0 or an errno. The variable is set only meanwhile, so that local peers do not inherit it. */
static int start (const program_t *program, const px_point_number *numbers, size_t n_numbers,
                  run_t *run)
{
    char path[48];
    *run = (run_t){.channel = pxi_descriptor_memory ("channel"),
                   .outputs = {pxi_descriptor_memory ("output"), pxi_descriptor_memory ("error")},
                   .feed.fd = -1};
    if (run->channel < 0 || run->outputs[0] < 0 || run->outputs[1] < 0)
        return errno;
    /* Several processes may write to the outputs at once. */
    fcntl (run->outputs[0], F_SETFL, O_APPEND);
    fcntl (run->outputs[1], F_SETFL, O_APPEND);
    errno = EILSEQ;
    if (!pxi_tune_request_write (run->channel, &program->options, numbers, n_numbers))
        return errno;
    snprintf (path, sizeof path, "/proc/%d/fd/%d", (int)getpid (), run->channel);
    const int input = rerun_open_input (&program->rerun, &run->feed);
    const pxi_child_plan plan = {.program = program->rerun.path,
                                 .arguments = (const char *const *)program->words,
                                 .outputs = run->outputs,
                                 .input = input >= 0 ? &input : NULL};
    setenv (PXI_TUNE_VARIABLE, path, 1);
    const int error = pxi_child_start (&run->child, &plan);
    unsetenv (PXI_TUNE_VARIABLE);
    pxi_descriptor_close (input);
    return error;
}

/* ---- the result ------------------------------------------------------------------------------- */

static void tell_failure (const program_t *program, const run_t *run)
{
    pxi_slice errors = pxi_slice_map (run->outputs[1]);
    const size_t size = errors.size < ERRORS_SHOWN_MAX ? errors.size : ERRORS_SHOWN_MAX;
    output_tell_lines ("peer-tune: %s: the program failed with %s\n%.*s", program->words[0],
                       run->death.text, (int)size, errors.at + errors.size - size);
    pxi_slice_unmap (&errors);
}

/* Points of one name get one number, whichever modules have them. */
static void add_point (trial_t *trial, const px_job_point *point)
{
    px_job_point *known = trial->points;
    while (known < trial->points + trial->n_points && strcmp (known->point, point->point) != 0)
        known++;
    if (known < trial->points + trial->n_points) {
        const int32_t least = known->least > point->least ? known->least : point->least;
        *known = known->fixed ? *point : *known;
        known->least = least;
    } else if (trial->n_points < sizeof trial->points / sizeof *trial->points) {
        trial->points[trial->n_points++] = *point;
    }
}

/* On a busy host, a short run may end before it knows all peers. That is noise, and no other cluster. */
static void note_cluster (program_t *program, const pxi_tune_record *record)
{
    for (pxi_tune_record *at = program->modules; at < program->modules + program->n_modules; at++) {
        if (!strcmp (at->module, record->module) &&
            pxi_fingerprint_slots (&record->cluster) >= pxi_fingerprint_slots (&at->cluster))
            at->cluster = record->cluster;
    }
}

static void take_records (program_t *program, const pxi_tune_record *records, size_t n,
                          trial_t *trial)
{
    px_job_progress total = {0};
    if (!program->n_modules) {
        memcpy (program->modules, records, n * sizeof *records);
        program->n_modules = n;
    }
    for (const pxi_tune_record *record = records; record < records + n; record++) {
        for (size_t i = 0; i < record->n_points; i++)
            add_point (trial, &record->points[i]);
        total.work_ns += record->total.work_ns;
        total.scheduling_ns += record->total.scheduling_ns;
        total.duplicate_ns += record->total.duplicate_ns;
        trial->messages += record->n_messages;
        trial->spoiled |= record->n_lost > 0;
        note_cluster (program, record);
    }
    trial->work_ns = total.work_ns;
    trial->extra_ratio = total.work_ns ? (double)total.duplicate_ns / (double)total.work_ns : 0;
    trial->overhead_percent = pxi_overhead_of (&total).total;
    if (trial->spoiled)
        snprintf (trial->why, sizeof trial->why, "a peer was lost");
}

static void judge (program_t *program, const run_t *run, bool is_default, trial_t *trial)
{
    static pxi_tune_record records[MODULES_MAX];
    pxi_slice channel = pxi_slice_map (run->channel);
    const size_t n_records = pxi_tune_records_read (channel.at, channel.size, records, MODULES_MAX);
    pxi_slice_unmap (&channel);
    trial->code = run->death.code != 0 ? PX_EFAILED : n_records ? PX_OK : PX_ENOTASK;
    trial->spoiled = trial->code != PX_OK;
    if (trial->code == PX_EFAILED)
        snprintf (trial->why, sizeof trial->why, "the program failed with %s", run->death.text);
    else if (trial->code == PX_ENOTASK)
        snprintf (trial->why, sizeof trial->why,
                  "the program ran no job: peer-tune needs a program that runs tasks or parallel "
                  "loops with libpeerexec, commands with peer-run (not detached), or "
                  "Python calls with peerexecutor");
    else
        take_records (program, records, n_records, trial);
    snprintf (trial->refused, sizeof trial->refused, "%s", trial->why);
    if (!trial->spoiled && program->compares)
        compare_output (program, pxi_slice_map (run->outputs[0]), is_default, trial);
}

void program_run (program_t *program, const watch_t *watch, const px_point_number *numbers,
                  size_t n_numbers, double cut_s, bool tells_failure, trial_t *trial)
{
    run_t run;
    const uint64_t began_ns = px_now_ns ();
    const uint64_t deadline_ns =
        cut_s > 0 ? began_ns + (uint64_t)(cut_s * (double)SECOND) : PX_FOREVER;
    const int error = start (program, numbers, n_numbers, &run);
    const bool has_ended = !error && rerun_await (&program->rerun, &run.child, &run.feed,
                                                  watch->stopped_fd, deadline_ns);
    trial->makespan_s = (double)(px_now_ns () - began_ns) / (double)SECOND;
    trial->stopped = atomic_load (&watch->stopped);
    if (error) {
        trial->code = PX_EINVAL;
        trial->spoiled = true;
        snprintf (trial->why, sizeof trial->why, "cannot be started: %s", strerror (error));
        snprintf (trial->refused, sizeof trial->refused, "%s", trial->why);
    } else if (has_ended) {
        pxi_child_reap (&run.child, &run.death);
        pxi_child_close (&run.child);
        judge (program, &run, !n_numbers, trial);
    } else {
        rerun_terminate (&run.child, -run.child.pid);
        trial->cut = true;
    }
    if (tells_failure && trial->code == PX_EFAILED && !trial->stopped)
        tell_failure (program, &run);
    const int fds[] = {run.channel, run.outputs[0], run.outputs[1], run.feed.fd};
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        pxi_descriptor_close (fds[i]);
}
