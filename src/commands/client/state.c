/* The functions that all other files of a run use. */
#include "commands/client/state.h"

#include <errno.h>
#include <string.h>

#include "base/number.h"
#include "base/print.h"
#include "cli/output.h"
#include "commands/policy/describe.h"

int run_complain (const char *what, const char *why)
{
    output_tell ("peer-run: %s: %s\n", what, why);
    return EXIT_OTHER;
}

void run_fail (struct run *in, const char *what)
{
    size_t i = 0;
    while (i < LOST_MAX - 1 && in->lost[i] && in->lost[i] != what)
        i++;
    if (!in->lost[i] && errno != EPIPE) /* a reader may have enough */
        run_complain (what, strerror (errno));
    in->lost[i] = what;
    in->failed = true;
}

template_values run_values (const struct run *in, const queue_item *of, uint32_t slot)
{
    template_values values = queue_values (of, slot);
    values.repeats = in->settings.fleet.head.repeats;
    return values;
}

/* The lines of --dry-run can be run. */
char *run_line (const struct run *from, const queue_item *of, uint32_t slot)
{
    template_values values = run_values (from, of, slot);
    values.is_shown = !from->settings.dry_run;
    char **words = template_fill (from->template, &values), *line = NULL;
    if (words)
        line = template_print (words);
    free (words);
    if (!line)
        exit (run_complain ("inputs", strerror (ENOMEM)));
    return line;
}

void run_name (const struct run *in, const struct command *command, char name[PX_WHY_SIZE])
{
    enum { LINE_MAX_SHOWN = 120 };
    if (command->call.name) {
        pxi_format (name, PX_WHY_SIZE, "a call of '%s'", command->call.name);
        return;
    }
    char *line = run_line (in, &command->item, 1);
    pxi_format (name, PX_WHY_SIZE, *line ? "command %llu (%.*s%s)" : "command %llu%.*s%s",
                (unsigned long long)command->item.number, LINE_MAX_SHOWN, line,
                strlen (line) > LINE_MAX_SHOWN ? "..." : "");
    free (line);
}

const char *run_input (const struct run *in, struct command *of)
{
    const inputs *with = &of->item.inputs;
    pxi_printer to = {of->input, sizeof of->input, 0};
    if (*of->input)
        return of->input;
    for (size_t i = 0; i < with->n; i++)
        pxi_print (&to, "%s%s", i ? " " : "", with->items[i]);
    if (of->call.name)
        pxi_print (&to, "%s%s", with->n ? " for " : "", of->call.name);
    else if (with->block && !in->settings.from.packets)
        pxi_print (&to, "%.*s", (int)pxi_min (with->block_size, sizeof of->input), with->block);
    return of->input;
}

queue_answer run_next_item (struct run *in, queue_item *next)
{
    char why[PX_WHY_SIZE];
    queue_answer answer = queue_next (in->queue, next, why);
    if (answer == QUEUE_FAILED) {
        run_complain ("inputs", why);
        in->failed = true;
    }
    return answer;
}

bool run_open_fleet (struct run *in)
{
    const struct settings *settings = &in->settings;
    if (in->fleet || in->has_no_hosts)
        return in->fleet != NULL;
    fleet_plan plan = settings->fleet;
    plan.place = &in->origin.place;
    in->origin.place.spool = settings->spool_path;
    plan.exports = in->sharing.exports;
    plan.earlier = in->sharing.earlier;
    plan.is_ordered = in->sharing.is_ordered;
    plan.head.streams &= !plan.head.is_detached;
    in->fleet = fleet_open (&plan);
    in->has_no_hosts = !in->fleet;
    in->failed |= !in->fleet;
    return in->fleet != NULL;
}

uint64_t run_first (const struct run *in)
{
    uint64_t first = UINT64_MAX;
    EACH_COMMAND (at, in)
    {
        if (at->item.number && at->item.number < first)
            first = at->item.number;
    }
    return first;
}

int run_lane (const struct run *in, const struct command *command, const char *need)
{
    return command->is_unfit ? 0 : fleet_lane (in->fleet, command->home, need);
}

int run_fallback_lane (const struct run *in, const struct command *command)
{
    if (!in->settings.fleet.head.isolates || command->is_unfit)
        return run_lane (in, command, NULL);
    return fleet_isolated_lane (in->fleet, command->home);
}

void run_forget (struct command *command)
{
    if (command->is_held)
        free (command->held.memory);
    free (command->before.memory);
    inputs_free (&command->item.inputs);
    snapshot_free (&command->snapshot);
    free (command->extra.bytes);
    free (command->call.paths);
    free (command->call.strings);
    live_output_clear (&command->live);
    *command = (struct command){0};
}

uint64_t run_count (const struct run *in, bool *is_whole)
{
    *is_whole = in->driver.has_ended;
    return in->settings.driver ? in->driver.n_requests : queue_count (in->queue, is_whole);
}

/* The reason of a broken host may quote a command's output, which does not belong in a log. */
void run_send_report (struct run *in, px_report told)
{
    char line[PX_WHY_SIZE] = "";
    pxi_printer to = {line, sizeof line, 0};
    for (const rerun_host *at = in->policy.hosts; at && at < in->policy.hosts + in->policy.n;
         at++) {
        if (!at->n_successes && (at->is_broken || *at->transient))
            pxi_print (&to, "%s%s: %s", *line ? "; " : "", at->name,
                       at->is_broken ? "commands failed on it" : at->transient);
    }
    told.discarded = in->n_discarded;
    told.unused = line;
    px_job_report (fleet_job (in->fleet), &told);
}

void run_report (struct run *in, const struct command *command, const fleet_end *ended,
                 const control_death *death)
{
    char error[DESCRIBE_ERROR_SIZE];
    px_report told = PX_REPORT_INIT;
    bool is_whole, has_ended = command && ended->result;
    told.done = in->n_done += has_ended;
    told.failed = in->n_failed += has_ended && (death->exit_code || death->signal);
    if (!in->fleet || in->driver.reports)
        return;
    if (has_ended && !death->exit_code && !death->signal && !command_cpu_ns (ended->result) &&
        !command_peak_bytes (ended->result))
        return; /* the next review has the counts */
    if (has_ended) {
        describe_result (&told, ended->result, error);
        told.number = command->item.number;
    }
    if (has_ended && ended->verdict.answer != COMMIT_DONE) {
        told.error = "its output files were not written back";
        told.detail = ended->verdict.why.what;
        told.detail_size = strlen (told.detail);
    }
    told.known = run_count (in, &is_whole) - queue_skipped (in->queue);
    told.is_total = is_whole;
    run_send_report (in, told);
}
