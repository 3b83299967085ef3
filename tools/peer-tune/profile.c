/* The profiles that the search starts from, and those that it leaves.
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

static void say_nothing (void *context, px_log_level level, const char *text)
{
}

/* How fast the others are is known only after some runs. */
static void take_cluster (target_t *target, bed_t *bed)
{
    px_stats stats = {.size = sizeof stats};
    if (target->module) {
        target->profile.cluster = target->module->cluster;
        return;
    }
    bed_look (bed);
    px_peer_stats (bed->peer, &stats);
    pxi_fingerprint_make ((uint32_t)stats.slots, bed->before, bed->n_before,
                          &target->profile.cluster);
}

static int open_target (story_t *story, target_t *target, const char *path, bool is_file)
{
    char why[PX_WHY_SIZE] = "";
    const pxi_profile *profile = &target->profile;
    if (is_file)
        snprintf (target->path, sizeof target->path, "%s", path);
    else if (!pxi_folder_make (path, 0755, 0755) || !pxi_profile_name (path, profile, target->path))
        return complain (path, strerror (errno));
    const pxi_profile_wanted wanted = {.module = profile->module,
                                       .task = target->module ? profile->task : story->bed->task,
                                       .digest = profile->digest,
                                       .cluster = profile->cluster};
    pxi_profiles all;
    const bool tells = !is_file && target == story->targets;
    px_err err = pxi_profiles_load (path,
                                    tells     ? say_profile
                                    : is_file ? NULL
                                              : say_nothing,
                                    story, &all, why);
    const pxi_profile_file *best = pxi_profiles_choose (&all, &wanted, say_profile, story);
    if (best)
        target->before = *best;
    /* A stored profile of the same cluster may have another name. */
    if (best && !strcmp (best->profile.task, profile->task) &&
        pxi_fingerprint_same (&best->profile.cluster, &profile->cluster))
        memcpy (target->path, best->path, sizeof target->path);
    free (all.files);
    return err == PX_OK ? EXIT_DONE : complain ("profile", why);
}

int profile_open (story_t *story, bed_t *bed)
{
    char directory[PATH_MAX];
    struct stat status;
    const char *given = story->settings->profile;
    int code = EXIT_DONE;
    if (!given && !pxi_profiles_directory (directory))
        return complain ("--profile",
                         "neither XDG_DATA_HOME nor HOME is set: name a file or directory");
    const bool is_file = given && !(stat (given, &status) == 0 && S_ISDIR (status.st_mode));
    if (is_file && story->n_targets > 1) {
        story->targets[0] = story->targets[story->n_targets - 1];
        story->n_targets = 1;
        output_tell ("peer-tune: warning: several programs have run, but %s holds the profile of "
                     "one, so only the last is saved. To save all, name a directory\n",
                     given);
    }
    EACH_TARGET (target, story) {
        take_cluster (target, bed);
        if (code == EXIT_DONE)
            code = open_target (story, target, given ? given : directory, is_file);
    }
    return code;
}

const pxi_profile_point *profile_find_tuned (const story_t *story, const char *point)
{
    EACH_TARGET (target, story) {
        const pxi_profile_point *known = pxi_profile_point_of (&target->before.profile, point);
        if (known && known->number != known->standard)
            return known;
    }
    return NULL;
}

static bool has_point (const target_t *target, const char *name)
{
    for (size_t i = 0; target->module && i < target->module->n_points; i++) {
        if (!strcmp (target->module->points[i].point, name))
            return !target->module->points[i].fixed;
    }
    return !target->module;
}

/* The arguments of a peer-run line or a script are its inputs, which are not saved. */
static void fill_profile (const story_t *story, target_t *target)
{
    pxi_profile *profile = &target->profile;
    const pxi_tune_result *result = &story->result;
    pxi_tune_belief belief;
    pxi_tune_believe (story->tune, &result->setting, &belief);
    pxi_profile_date (profile, pxi_clock_unix_ns ());
    if (!target->module || !target->module->is_external)
        snprintf (profile->argument, sizeof profile->argument, "%.200s", story->bed->argument);
    profile->makespan_s = belief.score_s;
    profile->runs = result->n_runs;
    if (result->verdict == PXI_TUNE_BETTER) {
        profile->gain = 100 * result->check.gain;
        profile->gain_low = 100 * result->check.gain_low;
        profile->gain_high = 100 * result->check.gain_high;
    }
    for (uint32_t i = 0; i < story->n_points; i++) {
        if (!has_point (target, story->points[i].point))
            continue;
        pxi_profile_point *point = &profile->points[profile->n_points++];
        uint32_t standard = (uint32_t)story->points[i].number;
        bool kept = result->setting.values[i] == story->config.points[i].standard;
        snprintf (point->name, sizeof point->name, "%s", story->points[i].point);
        point->grain = story->points[i].tunable != 0;
        point->standard = standard;
        point->number = kept ? standard : result->setting.values[i];
    }
}

int profile_save (story_t *story, bed_t *bed)
{
    char why[PX_WHY_SIZE] = "";
    const pxi_tune_result *result = &story->result;
    const bool is_better = result->verdict == PXI_TUNE_BETTER;
    const bool writes_nothing =
        !result->n_runs || ((story->interrupted || result->is_given_up) && !is_better);
    story->chosen = result->setting;
    EACH_TARGET (target, story) {
        take_cluster (target, bed);
        fill_profile (story, target);
        target->is_kept = pxi_profile_is_tuned (&target->before.profile) && !is_better &&
                          (writes_nothing || !result->is_saved_refuted);
        if (target->is_kept)
            story->chosen = story->saved;
        if (writes_nothing || target->is_kept || !target->profile.n_points)
            continue;
        if (pxi_profile_write (target->path, &target->profile, why) != PX_OK)
            return complain ("profile", why);
        target->is_written = true;
    }
    return EXIT_DONE;
}
