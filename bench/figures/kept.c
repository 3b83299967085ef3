/* Runs that are kept in a file, a line for each: what was run, then its figures in hexadecimal, so that reading them
 * changes nothing. Lines are only appended: processes that compute different runs can share the file. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "figures.h"

#include "cli/output.h"

enum { LINE_SIZE = 1024 };

/* Write what determines a run to `line`, and return its length. */
static size_t describe (const plan_t *plan, const policy_t *policy, double load, uint64_t seed,
                        char line[LINE_SIZE])
{
    const pxi_stream_config *stream = &plan->stream;
    return (size_t)snprintf (line, LINE_SIZE,
                             "%s load=%a seed=%" PRIu64
                             " jobs=%u tasks=%u peers=%u slots=%u law=%s hop=%" PRIu64 " view=%u:",
                             policy->name, load, seed, plan->n_jobs, stream->n_tasks,
                             stream->n_peers, stream->slots, pxi_stream_law_name (stream->law),
                             plan->hop_ns, plan->view);
}

static bool read_figures (const char *text, outcome_t *outcome)
{
    *outcome = (outcome_t){0};
    for (uint32_t i = 0; i < N_FIGURES; i++) {
        char *end;
        outcome->figures[i] = strtod (text, &end);
        if (end == text)
            return false; /* a line that was cut */
        text = end;
    }
    return *text == '\n';
}

bool kept_find (const plan_t *plan, const policy_t *policy, double load, uint64_t seed,
                outcome_t *outcome)
{
    char wanted[LINE_SIZE], line[LINE_SIZE];
    FILE *file = plan->settings->runs ? fopen (plan->settings->runs, "r") : NULL;
    if (!file)
        return false;
    size_t size = describe (plan, policy, load, seed, wanted);
    bool found = false;
    while (!found && fgets (line, sizeof line, file))
        found = !strncmp (line, wanted, size) && read_figures (line + size, outcome);
    fclose (file);
    return found;
}

void kept_add (const plan_t *plan, const policy_t *policy, double load, uint64_t seed,
               const outcome_t *outcome)
{
    char line[LINE_SIZE];
    if (!plan->settings->runs)
        return;
    size_t size = describe (plan, policy, load, seed, line);
    for (uint32_t i = 0; i < N_FIGURES; i++)
        size += (size_t)snprintf (line + size, sizeof line - size, " %a", outcome->figures[i]);
    FILE *file = fopen (plan->settings->runs, "a");
    if (!file || fprintf (file, "%s\n", line) < 0 || fclose (file)) {
        output_tell ("peer-figures: cannot write to the --runs file %s: %s\n", plan->settings->runs,
                     strerror (errno));
        exit (EXIT_SHORT);
    }
}
