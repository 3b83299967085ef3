/* A run of commands is one job. Without a number, a point has no limit, which profiles write as PXI_NUMBER_MAX. */
#include "api/tuning/external.h"

#include <stdlib.h>
#include <string.h>

#include "api/tuning/state.h"
#include "base/print.h"

static pxi_profile_wanted wanted_for (const pxi_tuning *tuning, const pxi_fingerprint *cluster)
{
    return (pxi_profile_wanted){tuning->module, "", tuning->digest, *cluster, NULL};
}

pxi_tuning *pxi_external_open (pxi_log_sink *log, const pxi_tuning_plan *plan,
                               pxi_tune_request **request_p, const char *program,
                               const pxi_digest *digest)
{
    char why[PX_WHY_SIZE];
    pxi_tuning *tuning = plan->profile || *request_p ? calloc (1, sizeof *tuning) : NULL;
    if (!tuning)
        return NULL;
    tuning->log = log;
    tuning->is_external = true;
    pxi_format (tuning->module, sizeof tuning->module, "%s", program);
    pxi_digest_hex (digest, tuning->digest);
    pxi_tuning_configure (tuning, plan, request_p);
    if (tuning->is_users)
        pxi_profiles_load_named (tuning->path, program, pxi_tuning_log_damaged, log,
                                 &tuning->profiles);
    else if (tuning->path[0])
        pxi_profiles_load (tuning->path, pxi_tuning_log_damaged, log, &tuning->profiles, why);
    if (!tuning->profiles.n && !tuning->tunes && !tuning->request)
        pxi_external_close (&tuning, NULL);
    return tuning;
}

bool pxi_external_may_limit (const pxi_tuning *tuning)
{
    size_t n = 0;
    if (tuning && tuning->request)
        pxi_tune_request_numbers (tuning->request, &n);
    for (uint32_t i = 0; tuning && i < tuning->profiles.n; i++)
        n += pxi_profile_is_tuned (&tuning->profiles.files[i].profile);
    return n || (tuning && tuning->tunes);
}

bool pxi_external_awaits_peers (const pxi_tuning *tuning, const pxi_fingerprint *cluster)
{
    if (!tuning)
        return false;
    const pxi_profile_wanted wanted = wanted_for (tuning, cluster);
    return tuning->request || (tuning->tunes && !tuning->profiles.n) ||
           pxi_tuning_awaits_peers (tuning, &wanted);
}

void pxi_external_begin (pxi_tuning *tuning, const pxi_fingerprint *cluster)
{
    if (!tuning)
        return;
    const pxi_profile_wanted wanted = wanted_for (tuning, cluster);
    tuning->cluster = *cluster;
    tuning->n_jobs = 1;
    pxi_tuning_begin_run (tuning, &wanted);
}

static int32_t find_number (const px_point_number *numbers, size_t n, const char *point)
{
    while (n && strcmp (numbers[n - 1].point, point) != 0)
        n--;
    return n ? numbers[n - 1].number : PX_NUMBER_DEFAULT;
}

static int32_t tried_number (pxi_tuning *tuning, const char *point)
{
    px_point_number trial[PXI_STEPS_POINTS_MAX];
    size_t n = 0;
    if (!tuning->request)
        return find_number (trial, pxi_self_trial (tuning, &(pxi_fallback){0}, trial), point);
    const px_point_number *numbers = pxi_tune_request_numbers (tuning->request, &n);
    return find_number (numbers, n, point);
}

static int32_t saved_number (const pxi_tuning *tuning, const char *point)
{
    const pxi_profile_file *file =
        pxi_self_profile (tuning) ? pxi_self_profile (tuning) : tuning->used;
    const pxi_profile_point *saved = file ? pxi_profile_point_of (&file->profile, point) : NULL;
    return saved && saved->number != saved->standard ? (int32_t)saved->number : PX_NUMBER_DEFAULT;
}

int32_t pxi_external_number (pxi_tuning *tuning, const char *point, int32_t given, int32_t least)
{
    if (!tuning)
        return given;
    const size_t n_before = tuning->n_points;
    const int32_t tried = tried_number (tuning, point), saved = saved_number (tuning, point);
    const pxi_number_source source = given >= 0   ? PXI_SOURCE_PROGRAM
                                     : tried >= 0 ? PXI_SOURCE_TRIAL
                                     : saved >= 0 ? PXI_SOURCE_PROFILE
                                                  : PXI_SOURCE_DEFAULT;
    const int32_t number = given >= 0   ? given
                           : tried >= 0 ? tried
                           : saved >= 0 ? saved
                                        : PXI_NUMBER_MAX;
    px_job_point *noted = pxi_tuning_note (tuning, &(px_point_number){point, number}, source);
    if (noted && least > noted->least)
        noted->least = least;
    /* A script may exit before peer-run has ended. */
    if (tuning->request && tuning->n_points > n_before)
        pxi_tuning_send_record (tuning, false);
    return number >= PXI_NUMBER_MAX ? PX_NUMBER_DEFAULT : number;
}

void pxi_external_report (pxi_tuning *tuning, const pxi_external_progress *progress)
{
    if (!tuning)
        return;
    tuning->busy_ns = progress->busy_ns;
    tuning->total.work_ns = progress->work_ns;
    tuning->total.subtasks_done = progress->n_done;
    tuning->n_failed = progress->n_failed;
    tuning->n_lost = progress->n_lost;
}

void pxi_external_close (pxi_tuning **tuning_p, const pxi_fingerprint *cluster)
{
    pxi_tuning *tuning = *tuning_p;
    *tuning_p = NULL;
    if (!tuning)
        return;
    if (cluster)
        tuning->cluster = *cluster;
    if (cluster && tuning->request)
        pxi_tuning_send_record (tuning, true);
    pxi_self_end (tuning);
    pxi_tune_request_free (&tuning->request);
    free (tuning->profiles.files);
    free (tuning);
}
