/* The profile that the search starts from, and the one that it leaves.
 *
 * Only a confirmed gain changes a number. Without one, an existing profile stays, unless pairs of runs have shown that
 * its numbers do not pay. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/file.h"
#include "cli/output.h"
#include "tune.h"

static void say_profile (void *context, px_log_level level, const char *text)
{
    const story_t *story = context;
    if (level <= PX_LOG_NOTICE || !story->settings->quiet)
        output_tell ("peer-tune: %s%s\n", level == PX_LOG_INFO ? "starts from " : "", text);
}

/* How fast the others are is known only after some runs. */
static void take_cluster (story_t *story, bed_t *bed)
{
    px_stats stats = {.size = sizeof stats};
    if (bed->program) {
        story->profile.cluster = bed->program->cluster;
        return;
    }
    bed_look (bed);
    px_peer_stats (bed->peer, &stats);
    pxi_fingerprint_make ((uint32_t)stats.slots, bed->before, bed->n_before,
                          &story->profile.cluster);
}

int profile_open (story_t *story, bed_t *bed)
{
    char directory[PATH_MAX], why[PX_WHY_SIZE] = "";
    struct stat status;
    const char *given = story->settings->profile;
    take_cluster (story, bed);
    if (!given && !pxi_profiles_directory (directory))
        return complain ("--profile",
                         "neither XDG_DATA_HOME nor HOME is set: name a file or directory");
    if (given)
        snprintf (directory, sizeof directory, "%s", given);
    bool is_file = given && !(stat (given, &status) == 0 && S_ISDIR (status.st_mode));
    if (is_file)
        snprintf (story->profile_path, sizeof story->profile_path, "%s", given);
    else if (!pxi_folder_make (directory, 0755, 0755) ||
             !pxi_profile_name (directory, &story->profile, story->profile_path))
        return complain (directory, strerror (errno));
    const pxi_profile_wanted wanted = {.module = story->profile.module,
                                       .task = bed->task,
                                       .digest = story->profile.digest,
                                       .cluster = story->profile.cluster};
    pxi_profiles all;
    px_err err = pxi_profiles_load (directory, is_file ? NULL : say_profile, story, &all, why);
    const pxi_profile_file *best = pxi_profiles_choose (&all, &wanted, say_profile, story);
    if (best)
        story->before = *best;
    /* Earlier releases gave the profile of the same cluster another name. */
    if (best && !strcmp (best->profile.task, story->profile.task) &&
        pxi_fingerprint_same (&best->profile.cluster, &story->profile.cluster))
        memcpy (story->profile_path, best->path, sizeof story->profile_path);
    free (all.files);
    return err == PX_OK ? EXIT_DONE : complain ("profile", why);
}

static void fill_profile (story_t *story, const bed_t *bed)
{
    pxi_profile *profile = &story->profile;
    const pxi_tune_result *result = &story->result;
    pxi_tune_belief belief;
    pxi_tune_believe (story->tune, &result->setting, &belief);
    pxi_profile_date (profile, pxi_clock_unix_ns ());
    snprintf (profile->argument, sizeof profile->argument, "%.200s", bed->argument);
    profile->makespan_s = belief.score_s;
    profile->runs = result->n_runs;
    if (result->verdict == PXI_TUNE_BETTER) {
        profile->gain = 100 * result->check.gain;
        profile->gain_low = 100 * result->check.gain_low;
        profile->gain_high = 100 * result->check.gain_high;
    }
    profile->n_points = story->n_points;
    for (uint32_t i = 0; i < story->n_points; i++) {
        pxi_profile_point *point = &profile->points[i];
        uint32_t standard = (uint32_t)story->points[i].number;
        bool kept = result->setting.values[i] == story->config.points[i].standard;
        snprintf (point->name, sizeof point->name, "%s", story->points[i].point);
        point->grain = story->points[i].tunable != 0;
        point->standard = standard;
        point->number = kept ? standard : result->setting.values[i];
    }
}

static bool has_tuned_numbers (const pxi_profile *profile)
{
    for (uint32_t i = 0; i < profile->n_points; i++) {
        if (profile->points[i].number != profile->points[i].standard)
            return true;
    }
    return false;
}

int profile_save (story_t *story, bed_t *bed)
{
    char why[PX_WHY_SIZE] = "";
    const pxi_tune_result *result = &story->result;
    const bool is_better = result->verdict == PXI_TUNE_BETTER;
    take_cluster (story, bed);
    fill_profile (story, bed);
    const bool writes_nothing = !result->n_runs || (story->interrupted && !is_better);
    story->is_kept = has_tuned_numbers (&story->before.profile) && !is_better &&
                     (writes_nothing || !result->is_saved_refuted);
    story->chosen = story->is_kept ? story->saved : result->setting;
    if (writes_nothing || story->is_kept)
        return EXIT_DONE;
    if (pxi_profile_write (story->profile_path, &story->profile, why) != PX_OK)
        return complain ("profile", why);
    story->written = true;
    return EXIT_DONE;
}
