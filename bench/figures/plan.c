#include <errno.h>
#include <float.h>
#include <stdlib.h>
#include <string.h>

#include "cli/output.h"
#include "core/limits.h"
#include "figures.h"

#define MEAN_NS (100 * PXI_MS)
#define LOAD_MAX 0.995
enum { VIEW = 512 };

uint32_t peers_of (const settings_t *settings, uint32_t usual)
{
    double peers = usual;
    if (settings->peers)
        numbers_of ("--peers", settings->peers,
                    "a number from 2 to 1000000 (this command takes only one number, not a list)",
                    2, 1e6, &peers, 1);
    return (uint32_t)peers;
}

static void set_policy (void *context, const char *name)
{
    plan_t *plan = context;
    const policy_t *policy = policy_find (name);
    if (!policy)
        wrong ("--policies", name, "a policy; --help lists the scheduling policies");
    if (plan->n_policies == POLICIES_MAX)
        wrong ("--policies", name, "accepted, because the list can have at most 32 policies");
    plan->policies[plan->n_policies++] = policy;
}

uint32_t or_default (uint64_t value, uint32_t usual)
{
    return value ? (uint32_t)value : usual;
}

void plan_make (plan_t *plan, const settings_t *settings, const defaults_t *defaults)
{
    *plan = (plan_t){.settings = settings};
    plan->n_loads = numbers_of ("--loads", settings->loads ? settings->loads : defaults->loads,
                                "a load greater than 0 and at most 0.995", DBL_MIN, LOAD_MAX,
                                plan->loads, LOADS_MAX);
    each_word (plan, settings->policies ? settings->policies : defaults->policies, set_policy);
    plan->stream.n_tasks = or_default (settings->tasks, defaults->tasks);
    plan->stream.n_peers = peers_of (settings, defaults->peers);
    plan->stream.slots = or_default (settings->slots, defaults->slots);
    plan->stream.mean_ns = MEAN_NS;
    plan->stream.law = PXI_STREAM_JOBS;
    if (settings->law && !pxi_stream_law_by_name (settings->law, &plan->stream.law))
        wrong ("--law", settings->law,
               "a distribution of run times; --help lists the distributions");
    plan->n_jobs = or_default (settings->jobs, defaults->jobs);
    plan->n_seeds = or_default (settings->seeds, defaults->seeds);
    plan->first_seed = settings->seed ? settings->seed : 1;
    plan->hop_ns = settings->rtt_us * 500;
    plan->view = or_default (settings->view, VIEW);
    plan->trace = settings->trace ? output_open (settings->trace) : NULL;
    if (settings->trace && !plan->trace) {
        output_tell ("peer-figures: cannot open the --trace file %s: %s\n", settings->trace,
                     strerror (errno));
        exit (EXIT_SHORT);
    }
}

json_t *plan_json (const plan_t *plan)
{
    return json_pack (
        "{s:s, s:i, s:i, s:i, s:i, s:i, s:I, s:s, s:f, s:f}", "figure", plan->settings->command,
        "peers", (int)plan->stream.n_peers, "slots", (int)plan->stream.slots, "tasks_per_job",
        (int)plan->stream.n_tasks, "jobs", (int)plan->n_jobs, "seeds", (int)plan->n_seeds,
        "first_seed", (json_int_t)plan->first_seed, "law", pxi_stream_law_name (plan->stream.law),
        "mean_ms", (double)plan->stream.mean_ns / 1e6, "round_trip_ms", (double)plan->hop_ns / 5e5);
}

chart_t plan_chart (const plan_t *plan, const char *title, const char *y, const double *ys)
{
    static const char *names[POLICIES_MAX];
    for (uint32_t i = 0; i < plan->n_policies; i++)
        names[i] = plan->policies[i]->name;
    return (chart_t){.title = title,
                     .x = "load",
                     .y = y,
                     .log_y = true,
                     .n_lines = plan->n_policies,
                     .n_points = plan->n_loads,
                     .lines = names,
                     .xs = plan->loads,
                     .ys = ys};
}

bool plan_end (const plan_t *plan, json_t *json, const chart_t *chart)
{
    const settings_t *settings = plan->settings;
    bool fine = !settings->json || json_write (settings->json, json_incref (json));
    json_decref (json);
    return (!settings->plot || plot_svg (settings->plot, chart)) && fine;
}
