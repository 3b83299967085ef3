/* Chooses the numbers of each job, and sums up what the jobs have measured. A program that has no profile and asks for
 * no measurement has no pxi_tuning, so its jobs pay nothing. */
#include "api/tuning/state.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/agent.h"
#include "agent/monitor/idle.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/error.h"
#include "base/number.h"
#include "base/print.h"
#include "base/tsan.h"
#include "module/registry.h"

#define FRESH_NS (100 * PXI_MS)  /* for which a fingerprint is reused */
#define SETTLE_NS (200 * PXI_MS) /* without a further peer, after which all are taken to be known */

/* ---- the cluster ------------------------------------------------------------------------------ */

/* Return the number of other peers, including those that take no work. */
static uint32_t read_cluster (pxi_agent *agent, pxi_fingerprint *cluster, px_stats *stats)
{
    px_peer_other *others = malloc (PXI_VIEW_MAX * sizeof *others);
    size_t n = others ? pxi_min (pxi_agent_others (agent, others, PXI_VIEW_MAX), PXI_VIEW_MAX) : 0;
    pxi_agent_stats (agent, stats);
    pxi_fingerprint_make ((uint32_t)stats->slots, others, n, cluster);
    free (others);
    return (uint32_t)n;
}

static uint32_t refresh (pxi_tuning *tuning)
{
    px_stats stats;
    const uint32_t n = read_cluster (tuning->agent, &tuning->cluster, &stats);
    tuning->cluster_ns = pxi_clock_ns ();
    tuning->n_lost = stats.attempts_lost;
    tuning->n_messages = stats.messages_work;
    return n;
}

static pxi_profile_wanted wanted_for (const pxi_tuning *tuning, const pxi_root *root)
{
    return (pxi_profile_wanted){root->module->name, root->full_name, tuning->digest,
                                tuning->cluster, tuning->module};
}

/* A peer that has just joined learns of the others one after the other, so the first job may have to wait. */
static void begin_run (pxi_tuning *tuning, const pxi_root *root)
{
    pxi_format (tuning->module, sizeof tuning->module, "%s", root->module->name);
    pxi_digest_hex (&root->module->digest, tuning->digest);
    uint32_t n = refresh (tuning);
    pxi_profile_wanted wanted = wanted_for (tuning, root);
    for (uint32_t i = 0; n && i < PXI_VIEW_MAX && pxi_tuning_awaits_peers (tuning, &wanted); i++) {
        if (pxi_agent_wait_peers (tuning->agent, n + 1, px_deadline_ns (SETTLE_NS)) != PX_OK)
            break;
        n = refresh (tuning);
        wanted.cluster = tuning->cluster;
    }
    pxi_tuning_begin_run (tuning, &wanted);
}

/* ---- the numbers of a job --------------------------------------------------------------------- */

/* Remember a number that was set. A point whose number is 0 offers nothing, so no job would report it. */
static void note_source (pxi_tuning *tuning, const px_point_number *number, bool is_grain,
                         pxi_number_source source)
{
    if (!tuning || !number->point || number->number < 0 || !strcmp (number->point, PXI_SPEC_REST))
        return;
    px_job_point *point = pxi_tuning_note (tuning, number, source);
    if (point)
        point->tunable |= is_grain;
}

/* Add a number unless the job has one for this point already. */
static void add_number (pxi_tuning *tuning, px_job_options *options, pxi_tuned_numbers *storage,
                        px_point_number number, bool is_grain, pxi_number_source source)
{
    const size_t n = options->n_numbers;
    for (size_t i = 0; i < n; i++) {
        if (options->numbers[i].point && !strcmp (options->numbers[i].point, number.point))
            return;
    }
    if (n == PXI_SPEC_POINTS_MAX)
        return;
    if (n && options->numbers != storage->numbers)
        memcpy (storage->numbers, options->numbers, n * sizeof *options->numbers);
    pxi_format (storage->names[n], sizeof storage->names[n], "%s", number.point);
    storage->numbers[n] = (px_point_number){storage->names[n], number.number};
    options->numbers = storage->numbers;
    options->n_numbers = n + 1;
    note_source (tuning, &number, is_grain, source);
}

/* A number that equals its default is left out: the default rises on large clusters, and grains follow the input. */
static void add_profile (pxi_tuning *tuning, px_job_options *options, pxi_tuned_numbers *storage,
                         const pxi_profile *profile)
{
    for (uint32_t i = 0; i < profile->n_points; i++) {
        const pxi_profile_point *point = &profile->points[i];
        if (point->number != point->standard)
            add_number (tuning, options, storage,
                        (px_point_number){point->name, (int32_t)point->number}, point->grain,
                        PXI_SOURCE_PROFILE);
    }
}

/* Apply px_job_options.profile, which is read anew for each job, and whose errors refuse the job. */
static px_err add_jobs_profile (pxi_tuning *tuning, pxi_agent *agent, const pxi_root *root,
                                px_job_options *options, pxi_tuned_numbers *storage)
{
    char digest[PXI_DIGEST_HEX_SIZE];
    pxi_profile profile;
    px_stats stats;
    bool found;
    pxi_digest_hex (&root->module->digest, digest);
    pxi_profile_wanted wanted = {
        .module = root->module->name, .task = root->full_name, .digest = digest};
    read_cluster (agent, &wanted.cluster, &stats);
    px_err err = pxi_profile_find (options->profile, &wanted, pxi_tuning_log_profile,
                                   pxi_agent_log (agent), &profile, &found, options->why);
    if (found)
        add_profile (tuning, options, storage, &profile);
    return err;
}

static void add_peers_profile (pxi_tuning *tuning, pxi_root *root, px_job_options *options,
                               pxi_tuned_numbers *storage)
{
    px_point_number trial[PXI_STEPS_POINTS_MAX];
    const pxi_profile_wanted wanted = wanted_for (tuning, root);
    const pxi_profile_file *file = pxi_self_profile (tuning);
    if (!file)
        file = pxi_profiles_choose (&tuning->profiles, &wanted, NULL, NULL);
    const size_t n = options->fixed_numbers ? 0 : pxi_self_trial (tuning, &root->fallback, trial);
    for (size_t i = 0; i < n; i++)
        add_number (tuning, options, storage, trial[i], false, PXI_SOURCE_TRIAL);
    if (file) {
        add_profile (tuning, options, storage, &file->profile);
        tuning->used = file;
    }
}

static px_err add_numbers (pxi_tuning *tuning, pxi_root *root, px_job_options *options,
                           pxi_tuned_numbers *storage)
{
    if (!tuning->cluster_ns)
        begin_run (tuning, root);
    for (size_t i = 0; i < options->n_numbers; i++)
        note_source (tuning, &options->numbers[i], false, PXI_SOURCE_PROGRAM);
    if (tuning->request) {
        size_t n;
        const px_point_number *numbers = pxi_tune_request_numbers (tuning->request, &n);
        for (size_t i = 0; i < n; i++)
            add_number (tuning, options, storage, numbers[i], false, PXI_SOURCE_TRIAL);
        options->compute_again = 1; /* else a run would reuse the results of the one before */
    } else if (options->profile) {
        return add_jobs_profile (tuning, tuning->agent, root, options, storage);
    } else {
        add_peers_profile (tuning, root, options, storage);
    }
    /* This sets no limit, but has the job report whether its loops are nested. */
    if ((tuning->request || tuning->self) && options->n_numbers < PXI_SPEC_POINTS_MAX / 2)
        add_number (NULL, options, storage, (px_point_number){PXI_ALL_LOOPS, PXI_NUMBER_MAX}, false,
                    PXI_SOURCE_DEFAULT);
    return PX_OK;
}

px_err pxi_tuning_begin_job (pxi_tuning *tuning, pxi_agent *agent, pxi_root *root,
                             px_job_options *options, pxi_tuned_numbers *storage)
{
    if (options->n_numbers > PXI_SPEC_POINTS_MAX)
        return pxi_fail (PX_EFULL, options->why,
                         "%zu branch numbers are set, but a job can have at most %d",
                         options->n_numbers, PXI_SPEC_POINTS_MAX);
    if (!tuning)
        return options->profile ? add_jobs_profile (NULL, agent, root, options, storage) : PX_OK;
    pthread_mutex_lock (&tuning->lock);
    px_err err = tuning->agent ? add_numbers (tuning, root, options, storage) : PX_OK;
    pthread_mutex_unlock (&tuning->lock);
    root->started_ns = pxi_clock_ns (); /* the wait for peers is no part of the job */
    return err;
}

/* ---- what jobs have measured ------------------------------------------------------------------ */

static void count_job (pxi_tuning *tuning, const pxi_root *root)
{
    const uint64_t began_ns = pxi_max (root->started_ns, tuning->busy_until_ns);
    tuning->busy_ns += pxi_above (root->done_ns, began_ns);
    tuning->busy_until_ns = pxi_max (tuning->busy_until_ns, root->done_ns);
    tuning->has_fallen_back |= root->fallback.number && !root->fallback.point;
    tuning->total.subtasks_done += root->progress.subtasks_done;
    tuning->total.work_ns += root->progress.work_ns;
    tuning->total.scheduling_ns += root->progress.scheduling_ns;
    tuning->total.duplicate_ns += root->progress.duplicate_ns;
    pxi_points_add (tuning->points, &tuning->n_points, root->chain.points, root->chain.n_points);
    if (tuning->reports && tuning->agent)
        pxi_tuning_report_job (tuning, root);
}

void pxi_tuning_end_job (pxi_tuning *tuning, pxi_root *root)
{
    const bool is_done = pxi_root_is_done (root); /* its account no longer changes then */
    pthread_mutex_lock (&tuning->lock);
    const size_t n_before = tuning->n_points;
    tuning->n_jobs++;
    tuning->n_failed += !is_done || root->outcome.code != PX_OK;
    if (is_done)
        count_job (tuning, root);
    if (tuning->agent && pxi_clock_ns () - tuning->cluster_ns > FRESH_NS)
        refresh (tuning);
    /* A program that ends with _exit () sends no last record. */
    if (tuning->agent && tuning->request && (tuning->n_jobs == 1 || tuning->n_points > n_before))
        pxi_tuning_send_record (tuning, false);
    pthread_mutex_unlock (&tuning->lock);
}

/* ---- life ------------------------------------------------------------------------------------- */

/* End the run, when the peer closes or the program calls exit (). This asks the agent nothing, since the thread that
 * exits may be one that the agent waits for. */
static void end_run (void *context)
{
    pxi_tuning *tuning = context;
    if (tuning->process != getpid ())
        return;
    pthread_mutex_lock (&tuning->lock);
    if (tuning->request && tuning->n_jobs)
        pxi_tuning_send_record (tuning, true);
    if (tuning->reports)
        pxi_tuning_report (tuning);
    tuning->used = NULL;
    pxi_self_end (tuning);
    if (tuning->reports || tuning->tunes)
        pxi_log_flush (pxi_agent_log (tuning->agent), PXI_LOG_DELIVER_NS);
    tuning->agent = NULL;
    pthread_mutex_unlock (&tuning->lock);
}

/* Keep only the profiles of the peer's own modules. */
static void load_profiles (pxi_tuning *tuning)
{
    char why[PX_WHY_SIZE] = "";
    pxi_profiles *all = &tuning->profiles;
    pxi_log_sink *log = tuning->log;
    if (!tuning->is_users || access (tuning->path, F_OK) == 0)
        pxi_profiles_load (tuning->path, pxi_tuning_log_damaged, log, all, why);
    uint32_t n = 0;
    for (uint32_t i = 0; i < all->n; i++) {
        const char *module = all->files[i].profile.module;
        if (all->is_file || pxi_registry_find (pxi_agent_registry (tuning->agent), module))
            memmove (&all->files[n++], &all->files[i], sizeof *all->files);
    }
    all->n = n;
    pxi_log_deliver (log, PXI_LOG_DELIVER_NS);
}

pxi_tuning *pxi_tuning_open (pxi_agent *agent, const pxi_tuning_plan *plan,
                             pxi_tune_request **request_p)
{
    pxi_tuning *tuning =
        plan->profile || plan->reports || *request_p ? calloc (1, sizeof *tuning) : NULL;
    if (!tuning)
        return NULL;
    atomic_init (&tuning->references, 1);
    pthread_mutex_init (&tuning->lock, NULL);
    tuning->agent = agent;
    tuning->process = getpid ();
    tuning->log = pxi_agent_log (agent);
    pxi_tuning_configure (tuning, plan, request_p);
    if (plan->reports)
        pxi_idle_begin_totals (agent);
    if (plan->profile && !tuning->request)
        load_profiles (tuning);
    const bool is_needed =
        tuning->profiles.n || tuning->tunes || tuning->reports || tuning->request;
    if (is_needed && __cxa_atexit (end_run, tuning, tuning) == 0)
        return tuning;
    pxi_tuning_release (tuning);
    return NULL;
}

void pxi_tuning_close (pxi_tuning *tuning)
{
    if (!tuning)
        return;
    pthread_mutex_lock (&tuning->lock);
    if (tuning->agent && tuning->n_jobs && tuning->request)
        refresh (tuning);
    pthread_mutex_unlock (&tuning->lock);
    __cxa_finalize (tuning); /* calls end_run () unless exit () has, and removes the handler */
    pxi_tuning_release (tuning);
}

pxi_tuning *pxi_tuning_acquire (pxi_tuning *tuning)
{
    if (tuning)
        atomic_fetch_add (&tuning->references, 1);
    return tuning;
}

void pxi_tuning_release (pxi_tuning *tuning)
{
    if (!tuning || !pxi_tsan_drop_last (&tuning->references))
        return;
    pxi_tune_request_free (&tuning->request);
    free (tuning->profiles.files);
    pthread_mutex_destroy (&tuning->lock);
    free (tuning);
}
