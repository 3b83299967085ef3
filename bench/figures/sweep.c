/* Delay and messages against load: the same runs, seen from two sides. All policies get the same stream,
 * seed by seed, so their differences are paired. The delay is what the submitter sees: it counts the way
 * of the last result home, for every policy. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/output.h"
#include "figures.h"

#define DELAY_LOAD_MAX 0.95   /* where ours has to be no slower ... */
#define MESSAGES_LOAD_MAX 0.7 /* ... and to send less */

typedef struct cell {
    series_t figures[N_FIGURES], difference;
} cell_t;

typedef struct sweep {
    plan_t plan;
    bool messages;       /* the figure in question; else delay */
    uint32_t against;    /* index of a policy; n_policies = none */
    outcome_t *outcomes; /* policies x loads x seeds */
    cell_t cells[POLICIES_MAX * LOADS_MAX];
    uint32_t n_worse;
    bool judged;
} sweep_t;

static outcome_t *outcome_at (const sweep_t *sweep, uint32_t policy, uint32_t load, uint32_t seed)
{
    const plan_t *plan = &sweep->plan;
    return &sweep->outcomes[(policy * plan->n_loads + load) * plan->n_seeds + seed];
}

static cell_t *cell_at (sweep_t *sweep, uint32_t policy, uint32_t load)
{
    return &sweep->cells[policy * sweep->plan.n_loads + load];
}

/* ---- running ---------------------------------------------------------------------------------- */

/* Return the series of one figure of the outcomes, less that of another policy if one is given (n_policies = none). */
static series_t over_seeds (const sweep_t *sweep, uint32_t policy, uint32_t load, uint32_t figure,
                            uint32_t less)
{
    uint32_t n = sweep->plan.n_seeds;
    double *values = zeroed (n, sizeof *values);
    for (uint32_t i = 0; i < n; i++) {
        values[i] = outcome_at (sweep, policy, load, i)->figures[figure];
        if (less < sweep->plan.n_policies)
            values[i] -= outcome_at (sweep, less, load, i)->figures[figure];
    }
    series_t series = series_of (values, n);
    free (values);
    return series;
}

static void print_cell (const sweep_t *sweep, uint32_t policy, uint32_t load, const cell_t *cell)
{
    printf ("%-18s %5g %9.2f %7.2f %9.2f %9.2f %9.2f %9.2f %8.2f %7.2f\n",
            sweep->plan.policies[policy]->name, sweep->plan.loads[load],
            cell->figures[DELAY_MS].mean, cell->figures[DELAY_MS].sd, cell->figures[P50_MS].mean,
            cell->figures[P95_MS].mean, cell->figures[P99_MS].mean, cell->figures[MESSAGES].mean,
            cell->figures[MEMBERS].mean, 100 * cell->figures[EXTRA].mean);
    output_send ();
}

static void run_cell (sweep_t *sweep, uint32_t policy, uint32_t load)
{
    const plan_t *plan = &sweep->plan;
    const policy_t *what = plan->policies[policy];
    cell_t *cell = cell_at (sweep, policy, load);
    for (uint32_t i = 0; i < plan->n_seeds; i++) {
        uint64_t seed = plan->first_seed + i;
        outcome_t *outcome = outcome_at (sweep, policy, load, i);
        progress (plan->settings->quiet, "%s at load %g: seed %u of %u ", what->name,
                  plan->loads[load], i + 1, plan->n_seeds);
        if (kept_find (plan, what, plan->loads[load], seed, outcome))
            continue;
        run_policy (plan, what, plan->loads[load], seed, outcome);
        kept_add (plan, what, plan->loads[load], seed, outcome);
    }
    progress (plan->settings->quiet, "%s", "");
    for (uint32_t i = 0; i < N_FIGURES; i++)
        cell->figures[i] = over_seeds (sweep, policy, load, i, plan->n_policies);
    print_cell (sweep, policy, load, cell);
}

/* ---- ours against the other ------------------------------------------------------------------- */

static uint32_t index_of (const plan_t *plan, const char *name)
{
    uint32_t i = 0;
    while (i < plan->n_policies && strcmp (plan->policies[i]->name, name) != 0)
        i++;
    return i;
}

/* Worse: by more than twice the error of the paired mean, where there is one. */
static void judge (sweep_t *sweep)
{
    const plan_t *plan = &sweep->plan;
    uint32_t ours = index_of (plan, "ours");
    double load_max = sweep->messages ? MESSAGES_LOAD_MAX : DELAY_LOAD_MAX;
    uint32_t shown = sweep->messages ? MESSAGES : DELAY_MS;
    if (sweep->against == plan->n_policies || ours == plan->n_policies || ours == sweep->against)
        return;
    sweep->judged = true;
    printf ("\nDifference between peerexec and policy '%s' (%s) at each load; negative = peerexec "
            "is better:\n",
            plan->policies[sweep->against]->name,
            sweep->messages ? "messages per task" : "delay in ms");
    for (uint32_t load = 0; load < plan->n_loads; load++) {
        cell_t *cell = cell_at (sweep, ours, load);
        cell->difference = over_seeds (sweep, ours, load, shown, sweep->against);
        bool counts = plan->loads[load] <= load_max;
        bool worse = cell->difference.mean > 2 * cell->difference.error;
        sweep->n_worse += counts && worse;
        printf ("  %5g %+9.2f +- %.2f  %s\n", plan->loads[load], cell->difference.mean,
                2 * cell->difference.error,
                !worse   ? "no worse"
                : counts ? "WORSE"
                         : "worse (but loads this high are not checked)");
    }
    printf ("Is peerexec's %s at all loads up to %g? %s\n",
            sweep->messages ? "message count no worse" : "delay no worse", load_max,
            sweep->n_worse ? "no" : "yes");
}

/* ---- output ----------------------------------------------------------------------------------- */

static json_t *cell_json (const sweep_t *sweep, uint32_t policy, uint32_t load, const cell_t *cell)
{
    json_t *json = json_pack (
        "{s:s, s:f, s:f, s:f, s:f, s:f, s:f, s:f, s:f, s:f, s:f, s:f, s:f}", "policy",
        sweep->plan.policies[policy]->name, "load", sweep->plan.loads[load], "delay_ms",
        cell->figures[DELAY_MS].mean, "delay_sd_ms", cell->figures[DELAY_MS].sd, "p50_ms",
        cell->figures[P50_MS].mean, "p95_ms", cell->figures[P95_MS].mean, "p99_ms",
        cell->figures[P99_MS].mean, "messages_per_task", cell->figures[MESSAGES].mean,
        "messages_sd", cell->figures[MESSAGES].sd, "membership_per_task",
        cell->figures[MEMBERS].mean, "probes_per_task", cell->figures[PROBES].mean, "refused_share",
        cell->figures[REFUSED].mean, "extra_share", cell->figures[EXTRA].mean);
    if (sweep->judged && !strcmp (sweep->plan.policies[policy]->name, "ours"))
        json_object_update_new (json, json_pack ("{s:f, s:f}", "difference", cell->difference.mean,
                                                 "difference_error", cell->difference.error));
    return json;
}

static json_t *sweep_json (sweep_t *sweep)
{
    json_t *json = plan_json (&sweep->plan), *list = json_array ();
    for (uint32_t policy = 0; policy < sweep->plan.n_policies; policy++) {
        for (uint32_t load = 0; load < sweep->plan.n_loads; load++)
            json_array_append_new (list,
                                   cell_json (sweep, policy, load, cell_at (sweep, policy, load)));
    }
    json_object_set_new (json, "rows", list);
    if (sweep->judged)
        json_object_update_new (json, json_pack ("{s:s, s:i}", "against",
                                                 sweep->plan.policies[sweep->against]->name,
                                                 "worse_at_loads", (int)sweep->n_worse));
    return json;
}

static bool end (sweep_t *sweep)
{
    const plan_t *plan = &sweep->plan;
    double ys[POLICIES_MAX * LOADS_MAX];
    for (uint32_t i = 0; i < plan->n_policies * plan->n_loads; i++)
        ys[i] = sweep->cells[i].figures[sweep->messages ? MESSAGES : DELAY_MS].mean;
    const chart_t chart =
        plan_chart (plan,
                    sweep->messages ? "Messages per task, results included"
                                    : "Job delay: response time minus the time of the longest task",
                    sweep->messages ? "messages" : "ms, mean", ys);
    return plan_end (plan, sweep_json (sweep), &chart);
}

int command_sweep (const settings_t *settings)
{
    static const defaults_t usual = {.loads = "0.1,0.3,0.5,0.7,0.8,0.9,0.95,0.98",
                                     .policies =
                                         "central,random,pairs,batch,late2,late3,ask,steal,ours",
                                     .seeds = 3,
                                     .jobs = 2000,
                                     .peers = 1000,
                                     .slots = 4,
                                     .tasks = 100};
    static sweep_t sweep;
    sweep = (sweep_t){.messages = !strcmp (settings->command, "messages")};
    plan_make (&sweep.plan, settings, &usual);
    const plan_t *plan = &sweep.plan;
    sweep.against = index_of (plan, settings->against ? settings->against : "late2");
    if (settings->against && sweep.against == plan->n_policies) {
        output_tell ("peer-figures: --against: \"%s\" is not among the policies that are "
                     "simulated; add it to --policies\n",
                     settings->against);
        return EXIT_USAGE;
    }
    sweep.outcomes =
        zeroed ((size_t)plan->n_policies * plan->n_loads * plan->n_seeds, sizeof *sweep.outcomes);
    printf ("%-18s %5s %9s %7s %9s %9s %9s %9s %8s %7s\n", "policy", "load", "delay ms", "sd",
            "p50", "p95", "p99", "messages", "members", "extra %");
    for (uint32_t load = 0; load < plan->n_loads; load++) {
        for (uint32_t policy = 0; policy < plan->n_policies; policy++)
            run_cell (&sweep, policy, load);
    }
    judge (&sweep);
    bool fine = end (&sweep);
    free (sweep.outcomes);
    bool short_of = settings->demand && (!sweep.judged || sweep.n_worse);
    return fine && !short_of ? EXIT_FINE : EXIT_SHORT;
}
