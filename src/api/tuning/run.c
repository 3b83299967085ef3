/* The record of one run, for a peer (tuning.c) and for peer-run's commands (external.c): its profile, the numbers that
 * it has used, and what peer-tune hears of it. */
#include "api/tuning/state.h"

#include <stdlib.h>
#include <string.h>

#include "base/print.h"

void pxi_tuning_log_profile (void *log, px_log_level level, const char *text)
{
    pxi_log (log, level, "profile", "%s", text);
}

void pxi_tuning_log_damaged (void *log, px_log_level level, const char *text)
{
    pxi_log (log, level, "tune", "%s. This profile is ignored: correct or delete it", text);
}

void pxi_tuning_configure (pxi_tuning *tuning, const pxi_tuning_plan *plan,
                           pxi_tune_request **request_p)
{
    tuning->reports = plan->reports;
    tuning->request = *request_p;
    *request_p = NULL;
    if (!plan->profile || tuning->request)
        return;
    tuning->tunes = plan->tunes;
    tuning->is_users = !*plan->profile;
    pxi_format (tuning->path, sizeof tuning->path, "%s", plan->profile);
    if (tuning->is_users && !pxi_profiles_directory (tuning->path))
        tuning->path[0] = '\0';
}

bool pxi_tuning_awaits_peers (const pxi_tuning *tuning, const pxi_profile_wanted *wanted)
{
    char why[PX_WHY_SIZE];
    const uint64_t n_peers = pxi_fingerprint_peers (&wanted->cluster);
    bool has_larger = false;
    for (uint32_t i = 0; i < tuning->profiles.n; i++) {
        const pxi_profile *profile = &tuning->profiles.files[i].profile;
        if (pxi_profile_fits (profile, wanted, why) == PXI_PROFILE_OTHER_PROGRAM)
            continue;
        if (pxi_fingerprint_same (&profile->cluster, &wanted->cluster))
            return false;
        has_larger |= pxi_fingerprint_peers (&profile->cluster) > n_peers;
    }
    return has_larger;
}

void pxi_tuning_begin_run (pxi_tuning *tuning, const pxi_profile_wanted *wanted)
{
    tuning->first_slots = pxi_fingerprint_slots (&tuning->cluster);
    tuning->used =
        pxi_profiles_choose (&tuning->profiles, wanted, pxi_tuning_log_profile, tuning->log);
    if (tuning->tunes)
        pxi_self_begin (tuning, tuning->used);
}

px_job_point *pxi_tuning_note (pxi_tuning *tuning, const px_point_number *number,
                               pxi_number_source source)
{
    size_t at = 0;
    while (at < tuning->n_points && strcmp (tuning->points[at].point, number->point) != 0)
        at++;
    if (at == PXI_POINTS_MAX)
        return NULL;
    px_job_point *point = &tuning->points[at];
    if (at < tuning->n_points && tuning->sources[at] == PXI_SOURCE_TRIAL)
        return point;
    tuning->n_points += at == tuning->n_points;
    pxi_format (point->point, sizeof point->point, "%s", number->point);
    point->number = number->number;
    tuning->sources[at] = source;
    return point;
}

void pxi_tuning_send_record (const pxi_tuning *tuning, bool is_last)
{
    pxi_tune_record *record = calloc (1, sizeof *record);
    if (!record)
        return;
    pxi_format (record->module, sizeof record->module, "%s", tuning->module);
    memcpy (record->digest, tuning->digest, sizeof record->digest);
    record->cluster = tuning->cluster;
    record->is_external = tuning->is_external;
    record->n_points = tuning->n_points;
    for (size_t i = 0; i < tuning->n_points; i++) {
        record->points[i] = tuning->points[i];
        record->points[i].fixed |= tuning->sources[i] == PXI_SOURCE_PROGRAM;
        record->points[i].least = tuning->is_external ? tuning->points[i].least : 0;
    }
    if (is_last) {
        record->total = tuning->total;
        record->n_lost = tuning->n_lost;
        record->n_messages = tuning->n_messages;
    }
    pxi_tune_record_send (tuning->request, record);
    free (record);
}
