/* One policy on one stream: which one, and what came of it. The stream's seed is the run's; what a policy
 * draws for itself comes from another one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "cli/output.h"
#include "core/limits.h"
#include "figures.h"

#define SPARROW_FROM_NS (500 * PXI_MS)
#define WARM_NS PXI_SECOND
#define TAIL_MEANS 20 /* the load goes on for so many task times after the last measured job */
#define OWN_DRAWS UINT64_C (0x6f776e)

static const policy_t all[] = {
    {"central", "a central queue that knows the state of every slot", false, PXI_RIVAL_CENTRAL, 1,
     NULL},
    {"random", "send each task to a random peer's queue", false, PXI_RIVAL_RANDOM, 1, NULL},
    {"pairs", "send each task to the shorter of two random queues", false, PXI_RIVAL_PAIRS, 2,
     NULL},
    {"batch", "send a job's n tasks to the n shortest of 2n random queues", false, PXI_RIVAL_BATCH,
     2, NULL},
    {"late", "late binding: reserve 2 places in queues per task, and never cancel them", false,
     PXI_RIVAL_LATE, 2, NULL},
    {"late2", "like 'late', but cancel the reservations that are not needed", false,
     PXI_RIVAL_CANCEL, 2, NULL},
    {"late3", "like 'late2', with 3 reservations per task", false, PXI_RIVAL_CANCEL, 3, NULL},
    {"ask", "probe one random peer after another, without keeping state", false, PXI_RIVAL_ASK, 1,
     NULL},
    {"steal", "work stealing that takes half of another peer's queue", false, PXI_RIVAL_STEAL_HALF,
     1, NULL},
    {"steal1", "work stealing that takes one task at a time", false, PXI_RIVAL_STEAL_ONE, 1, NULL},
    {"ours", "peerexec", true, 0, 0, ""},
    {"ours-reservations", "peerexec without reservations (queueing at busy peers)", true, 0, 0,
     "reservations"},
    {"ours-inlining", "peerexec without sending small tasks along with probes", true, 0, 0,
     "inlining"},
    {"ours-volunteers", "peerexec without volunteers (peers that offer free slots)", true, 0, 0,
     "volunteers"},
    {"ours-backoff", "peerexec without backoff (waiting after failed probes)", true, 0, 0,
     "backoff"},
    {"ours-speculation", "peerexec without speculative execution", true, 0, 0, "speculation"},
};

const policy_t *policy_find (const char *name)
{
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (!strcmp (name, all[i].name))
            return &all[i];
    }
    return NULL;
}

void policies_print (void)
{
    puts ("\nPolicies:");
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        printf ("  %-18s %s\n", all[i].name, all[i].text);
}

/* ---- one run ---------------------------------------------------------------------------------- */

static void fill_delays (outcome_t *outcome, const uint64_t *delays_ns, uint32_t n)
{
    double *ms = zeroed (n, sizeof *ms);
    uint32_t n_measured = 0;
    for (uint32_t i = 0; i < n; i++) {
        if (delays_ns[i] != PXI_RIVAL_UNMEASURED)
            ms[n_measured++] = (double)delays_ns[i] / 1e6;
    }
    outcome->n_jobs = n_measured;
    outcome->figures[DELAY_MS] = series_of (ms, n_measured).mean;
    outcome->figures[P50_MS] = percentile (ms, n_measured, 0.5);
    outcome->figures[P95_MS] = percentile (ms, n_measured, 0.95);
    outcome->figures[P99_MS] = percentile (ms, n_measured, 0.99);
    free (ms);
}

static void run_rival (const pxi_rival_config *config, uint64_t *delays_ns, outcome_t *outcome)
{
    pxi_rival_report report;
    if (!pxi_rival_run (config, delays_ns, &report))
        out_of_memory ();
    double n_tasks = (double)report.n_started;
    outcome->figures[LOAD] = report.load;
    outcome->figures[MESSAGES] = (double)report.n_messages / n_tasks;
    outcome->figures[PROBES] = (double)report.n_probes / n_tasks;
    outcome->figures[REFUSED] =
        report.n_probes ? (double)report.n_refused / (double)report.n_probes : 0;
    outcome->figures[EVENTS] = (double)report.n_events;
}

static void run_ours (const plan_t *plan, const policy_t *policy, const pxi_stream *stream,
                      uint64_t seed, uint32_t n_measured, uint64_t *delays_ns, outcome_t *outcome)
{
    pxi_flat_config config = {.stream = stream,
                              .hop_ns = plan->hop_ns,
                              .seed = seed,
                              .from_ns = WARM_NS,
                              .n_measured = n_measured,
                              .view = plan->view,
                              .core = pxi_core_config_default (),
                              .checked = plan->settings->checked,
                              .sink = plan->trace ? pxi_world_write : NULL,
                              .sink_context = plan->trace};
    pxi_flat_report report;
    pxi_world_without (&config.core, policy->without);
    if (!pxi_flat_run (&config, delays_ns, &report) || report.n_stuck) {
        output_tell ("peer-figures: policy '%s', load %g, seed %llu: the simulation failed with %u "
                     "unfinished jobs: %s\n",
                     policy->name, stream->config.load, (unsigned long long)seed, report.n_stuck,
                     report.world.why);
        exit (EXIT_SHORT);
    }
    const px_stats *stats = &report.world.stats;
    double n_tasks = (double)report.n_tasks, n_probes = (double)stats->probes_sent;
    double work_ns = (double)stats->work_ns + (double)stats->extra_ns;
    outcome->figures[LOAD] = stream->config.load;
    outcome->figures[MESSAGES] = (double)report.n_work / n_tasks;
    outcome->figures[MEMBERS] = (double)report.n_members / n_tasks;
    outcome->figures[PROBES] = n_probes / n_tasks;
    outcome->figures[REFUSED] = n_probes > 0 ? (double)stats->probes_busy / n_probes : 0;
    outcome->figures[EXTRA] = work_ns > 0 ? (double)stats->extra_ns / work_ns : 0;
    outcome->figures[EVENTS] = (double)report.world.n_events;
}

/* `config` says what is measured of the first n jobs. */
static void run_stream (const plan_t *plan, const policy_t *policy, double load, uint64_t seed,
                        uint32_t n, pxi_rival_config config, outcome_t *outcome)
{
    pxi_stream stream;
    pxi_stream_config drawn = plan->stream;
    *outcome = (outcome_t){0};
    drawn.seed = seed;
    drawn.load = load;
    drawn.n_jobs = n;
    if (!pxi_stream_init (&stream, &drawn))
        out_of_memory ();
    uint64_t *delays_ns = zeroed (n, sizeof *delays_ns);
    config.stream = &stream;
    config.kind = policy->kind;
    config.ratio = policy->ratio;
    config.hop_ns = plan->hop_ns;
    config.seed = pxi_mix64 (seed + OWN_DRAWS);
    if (policy->ours)
        run_ours (plan, policy, &stream, config.seed, config.n_measured, delays_ns, outcome);
    else
        run_rival (&config, delays_ns, outcome);
    fill_delays (outcome, delays_ns, n);
    free (delays_ns);
    pxi_stream_fini (&stream);
}

void run_as_sparrow (const plan_t *plan, const policy_t *policy, double load, uint64_t seed,
                     outcome_t *outcome)
{
    const pxi_rival_config config = {.from_ns = SPARROW_FROM_NS, .placed_max = plan->n_jobs};
    run_stream (plan, policy, load, seed, 2 * plan->n_jobs, config, outcome);
}

static uint32_t jobs_in (const plan_t *plan, double load, double ns)
{
    double work_ns = (double)plan->stream.mean_ns * plan->stream.n_tasks;
    return (uint32_t)(ns * load * plan->stream.n_peers * plan->stream.slots / work_ns) + 1;
}

void run_policy (const plan_t *plan, const policy_t *policy, double load, uint64_t seed,
                 outcome_t *outcome)
{
    uint32_t n_measured = jobs_in (plan, load, (double)WARM_NS) + plan->n_jobs;
    uint32_t n_after = jobs_in (plan, load, TAIL_MEANS * (double)plan->stream.mean_ns);
    const pxi_rival_config config = {
        .results_hop = true, .from_ns = WARM_NS, .n_measured = n_measured};
    run_stream (plan, policy, load, seed, n_measured + n_after, config, outcome);
}
