/* Self-tuning: an ordinary run is one step of steps.h, whose state is kept beside the profile (history.h).
 *
 * The profile has only numbers that were confirmed. If it has others than the history says, somebody has edited it or
 * has run peer-tune, and the search starts again from those.
 *
 * A trial may lose a share of the run's expected time. Then the running job returns to the safe number (pxi_fallback),
 * and later jobs start with it. The whole run is still recorded for the trial, which therefore loses. */
#include "api/tuning/state.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/tuning/history.h"
#include "api/tuning/walk.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"

#define LOG(level, ...) pxi_log (tuning->log, level, "tune", __VA_ARGS__)

typedef struct pxi_self_tuning {
    pxi_profile_file file; /* without a path until the first run has ended */
    pxi_profile_point
        *points[PXI_STEPS_POINTS_MAX]; /* the branch points of the search, in `file` */
    pxi_history history;
    pxi_steps steps;
    pxi_step_plan plan;
    bool records; /* this run is a step of the search */
} self_tuning;

/* ---- numbers of the profile, and values of the search ----------------------------------------- */

/* A number that equals the point's default would mean the default in a profile, so the next lower one is saved. */
static uint32_t number_of (const self_tuning *self, uint32_t point, uint32_t value)
{
    const uint32_t standard = self->points[point]->standard;
    if (value == self->steps.high)
        return standard;
    return value == standard && value > 1 ? value - 1 : value;
}

static uint32_t value_of (const self_tuning *self, const pxi_profile_point *point)
{
    const uint32_t high = self->steps.high;
    return point->number == point->standard ? high : pxi_min (point->number, high);
}

/* Return the number that a job gets for a value. */
static uint32_t job_number_of (const self_tuning *self, uint32_t point, uint32_t value)
{
    return value == self->steps.high ? pxi_max (value, self->points[point]->standard) : value;
}

static void add_point (self_tuning *self, pxi_profile_point *point)
{
    const uint32_t at = self->steps.n_points;
    if (point->grain || at == PXI_STEPS_POINTS_MAX)
        return;
    self->points[at] = point;
    self->history.names[at] = point->name;
    self->steps.saved.values[at] = self->plan.next.values[at] = value_of (self, point);
    self->steps.n_points++;
}

static void take_cluster (self_tuning *self)
{
    const pxi_fingerprint *cluster = &self->file.profile.cluster;
    self->steps.slots_here = cluster->slots_here;
    self->steps.high = (uint32_t)pxi_min (pxi_fingerprint_slots (cluster), PXI_NUMBER_MAX);
}

/* ---- before the first job --------------------------------------------------------------------- */

static bool open_history (const pxi_tuning *tuning, self_tuning *self)
{
    if (pxi_history_open (&self->history, self->file.path))
        return true;
    LOG (PX_LOG_WARNING, "cannot tune: cannot open %s: %s", self->history.path, strerror (errno));
    return false;
}

/* Return false if the history cannot be used. */
static bool read_history (const pxi_tuning *tuning, self_tuning *self)
{
    char why[PX_WHY_SIZE] = "";
    const px_err err = pxi_history_read (&self->history, &self->steps, why);
    if (err != PX_OK)
        LOG (PX_LOG_WARNING, "%s: %s. %s", self->history.path, why,
             err == PX_ECONFIG ? "Tuning starts again from the beginning"
                               : "This run is not used for tuning");
    if (self->steps.phase == PXI_STEPS_SEARCH && !self->steps.round && !self->steps.n_runs)
        self->file.profile.runs = 0;
    pxi_steps_plan (&self->steps, &self->plan);
    return err == PX_OK || err == PX_ECONFIG;
}

/* The profile is read again, because another run may have changed it since this peer opened. */
static void resume (const pxi_tuning *tuning, self_tuning *self, const pxi_profile_file *chosen)
{
    char why[PX_WHY_SIZE];
    self->file = *chosen;
    if (!open_history (tuning, self))
        return;
    if (pxi_profile_read (chosen->path, &self->file.profile, why) != PX_OK)
        self->file.profile = chosen->profile;
    take_cluster (self);
    for (uint32_t i = 0; i < self->file.profile.n_points; i++)
        add_point (self, &self->file.profile.points[i]);
    if (!self->history.is_alone)
        LOG (PX_LOG_NOTICE,
             "this run is not used for tuning: another run of the program is active");
    self->records = self->history.is_alone && read_history (tuning, self);
}

void pxi_self_begin (pxi_tuning *tuning, const pxi_profile_file *chosen)
{
    if (!tuning->path[0]) {
        LOG (PX_LOG_WARNING,
             "cannot tune: set HOME or XDG_DATA_HOME, or give the path of a tuning profile");
        return;
    }
    if (!chosen && tuning->profiles.is_file) {
        LOG (PX_LOG_WARNING,
             "cannot tune: the profile %s is for another program or cluster, and will not be "
             "overwritten: "
             "delete it, or give another path",
             tuning->path);
        return;
    }
    self_tuning *self = tuning->self = calloc (1, sizeof *self);
    if (!self)
        return;
    self->history.fd = -1;
    self->records = !chosen;
    if (chosen)
        resume (tuning, self, chosen);
}

const pxi_profile_file *pxi_self_profile (const pxi_tuning *tuning)
{
    return tuning->self && tuning->self->file.path[0] ? &tuning->self->file : NULL;
}

/* Return false if the run has lost too much time already. */
static bool set_fallback (const pxi_tuning *tuning, const self_tuning *self, pxi_fallback *fallback)
{
    const pxi_step_plan *plan = &self->plan;
    uint32_t at = 0;
    while (at < self->steps.n_points && plan->next.values[at] == plan->safe.values[at])
        at++;
    const double done_ns = plan->subtask_ns * (double)tuning->total.subtasks_done;
    const double lost_ns = (double)tuning->busy_ns - done_ns;
    const double expected_ns = fmax (done_ns, plan->subtask_ns * (double)plan->least_subtasks);
    if (at == self->steps.n_points || lost_ns > plan->loss * expected_ns)
        return false;
    /* A running job cannot return to the number 0. */
    const uint32_t number = pxi_max (job_number_of (self, at, plan->safe.values[at]), 1);
    *fallback = (pxi_fallback){.point = pxi_point_id (self->points[at]->name),
                               .number = number,
                               .subtask_ns = plan->subtask_ns,
                               .allowed_ns = plan->loss * expected_ns - lost_ns,
                               .base_ns = plan->loss * done_ns - lost_ns,
                               .share = plan->loss};
    return true;
}

size_t pxi_self_trial (pxi_tuning *tuning, pxi_fallback *fallback,
                       px_point_number trial[PXI_STEPS_POINTS_MAX])
{
    const self_tuning *self = tuning->self;
    size_t n = 0;
    if (!self || !self->records)
        return 0;
    const pxi_step_setting *setting =
        !(tuning->is_external && tuning->has_fallen_back) && set_fallback (tuning, self, fallback)
            ? &self->plan.next
            : &self->plan.safe;
    tuning->has_fallen_back |= !pxi_walk_is_same (setting, &self->plan.next);
    for (uint32_t i = 0; i < self->steps.n_points; i++) {
        if (setting->values[i] != self->steps.saved.values[i])
            trial[n++] = (px_point_number){self->points[i]->name,
                                           (int32_t)job_number_of (self, i, setting->values[i])};
    }
    return n;
}

/* ---- after the last job ----------------------------------------------------------------------- */

/* Return why the time of this run says nothing about its numbers; NULL = it does. On a busy host, the first job may
 * begin before the peer knows all others, so a run also counts if it ends on the cluster of the profile. */
static const char *find_flaw (const pxi_tuning *tuning, const self_tuning *self)
{
    const uint64_t slots = pxi_fingerprint_slots (&tuning->cluster);
    if (tuning->n_failed || !tuning->busy_ns || !tuning->total.subtasks_done)
        return "a job has failed or was not finished";
    if (!slots)
        return "there is no other peer";
    if (tuning->n_lost)
        return "a peer was lost";
    if (slots != tuning->first_slots &&
        slots != pxi_fingerprint_slots (&self->file.profile.cluster))
        return "peers have joined or left";
    return NULL;
}

/* Each executor of a Python script is a run of its own, but only runs of the same functions can be compared. Return a
 * point of the search that this run has not used; NULL = there is none. */
static const char *find_unused (const pxi_tuning *tuning, const self_tuning *self)
{
    for (uint32_t i = 0; tuning->is_external && i < self->steps.n_points; i++) {
        size_t at = 0;
        while (at < tuning->n_points &&
               strcmp (tuning->points[at].point, self->points[i]->name) != 0)
            at++;
        if (at == tuning->n_points)
            return self->points[i]->name;
    }
    return NULL;
}

/* Return false if this run is no step of the search. If the script was edited, it may no longer have the unused
 * function, so the search starts again with the functions of this run. */
static bool match_points (const pxi_tuning *tuning, self_tuning *self)
{
    pxi_profile *profile = &self->file.profile;
    const char *unused = find_unused (tuning, self);
    if (!unused)
        return true;
    if (strcmp (profile->digest, tuning->digest) == 0) {
        LOG (PX_LOG_NOTICE,
             "this run is not used for tuning: unlike earlier runs, it has not called '%s'. To "
             "tune several executors of a script, use peer-tune",
             unused);
        return false;
    }
    profile->n_points = self->steps.n_points = 0;
    self->steps.saved = self->plan.next = (pxi_step_setting){{0}};
    profile->gain = profile->gain_low = profile->gain_high = 0;
    return true;
}

/* Add the branch points that the profile does not have yet. Return whether there were any. */
static bool add_new_points (const pxi_tuning *tuning, self_tuning *self)
{
    pxi_profile *profile = &self->file.profile;
    const uint32_t n_before = profile->n_points;
    for (size_t i = 0; i < tuning->n_points; i++) {
        const px_job_point *point = &tuning->points[i];
        if (point->tunable || point->fixed || tuning->sources[i] != PXI_SOURCE_DEFAULT ||
            pxi_profile_point_of (profile, point->point) ||
            profile->n_points == PXI_PROFILE_POINTS_MAX ||
            self->steps.n_points == PXI_STEPS_POINTS_MAX)
            continue;
        pxi_profile_point *added = &profile->points[profile->n_points++];
        *added = (pxi_profile_point){.number = (uint32_t)point->number,
                                     .standard = (uint32_t)point->number};
        memcpy (added->name, point->point, sizeof added->name);
        add_point (self, added);
    }
    return profile->n_points > n_before;
}

/* Give the profile of a first run its path. Return false if it has none, or another first run was quicker. */
static bool create (const pxi_tuning *tuning, self_tuning *self)
{
    struct stat status;
    if (tuning->is_users || (stat (tuning->path, &status) == 0 && S_ISDIR (status.st_mode))) {
        if (!pxi_folder_make (tuning->path, 0755, 0755) ||
            !pxi_profile_name (tuning->path, &self->file.profile, self->file.path)) {
            LOG (PX_LOG_WARNING, "cannot tune: %s: %s", tuning->path, strerror (errno));
            return false;
        }
    } else {
        memcpy (self->file.path, tuning->path, sizeof self->file.path);
    }
    if (access (self->file.path, F_OK) != 0)
        return open_history (tuning, self);
    LOG (PX_LOG_NOTICE,
         "this run is not used for tuning: the profile %s already exists, but this run did not "
         "load it: run the program again",
         self->file.path);
    return false;
}

static bool has_defaults (const self_tuning *self)
{
    bool is_default = true;
    for (uint32_t i = 0; i < self->steps.n_points; i++)
        is_default &= self->points[i]->number == self->points[i]->standard;
    return is_default;
}

/* The gain in a profile is that over the defaults. A gain over other tuned numbers leaves it as it is. */
static void update_profile (const pxi_tuning *tuning, self_tuning *self, pxi_step_event event,
                            const pxi_confirmation *check)
{
    pxi_profile *profile = &self->file.profile;
    const bool had_defaults = has_defaults (self);
    for (uint32_t i = 0; i < self->steps.n_points; i++) {
        if (self->steps.saved.values[i] != value_of (self, self->points[i]))
            self->points[i]->number = number_of (self, i, self->steps.saved.values[i]);
        self->steps.saved.values[i] = value_of (self, self->points[i]);
    }
    memcpy (profile->digest, tuning->digest, sizeof profile->digest);
    pxi_profile_date (profile, pxi_clock_unix_ns ());
    if (pxi_fingerprint_same (&profile->cluster, &tuning->cluster))
        profile->cluster.hosts = tuning->cluster.hosts; /* a stored profile may lack them */
    profile->runs = pxi_min (profile->runs + 1, PXI_PROFILE_RUNS_MAX);
    if (pxi_walk_is_same (&self->plan.next, &self->steps.saved))
        profile->makespan_s = (double)tuning->busy_ns / 1e9;
    else if (event == PXI_STEP_SAVED)
        profile->makespan_s *= 1 - check->gain;
    if (!had_defaults && has_defaults (self))
        profile->gain = profile->gain_low = profile->gain_high = 0;
    if (event == PXI_STEP_SAVED && had_defaults) {
        profile->gain = 100 * check->gain;
        profile->gain_low = 100 * check->gain_low;
        profile->gain_high = 100 * check->gain_high;
    }
}

static void print_setting (const self_tuning *self, const pxi_step_setting *setting,
                           pxi_printer *to)
{
    for (uint32_t i = 0; i < self->steps.n_points; i++) {
        const uint32_t number = number_of (self, i, setting->values[i]);
        pxi_print (to, "%s%s = ", i ? ", " : "", self->points[i]->name);
        if (number == PXI_NUMBER_MAX)
            pxi_print (to, "no limit");
        else
            pxi_print (to, "%" PRIu32, number);
        pxi_print (to, "%s", setting->values[i] == self->steps.high ? " (default)" : "");
    }
}

/* While a search continues, its message shows the numbers of this run. */
static void log_step (const pxi_tuning *tuning, const self_tuning *self, pxi_step_event event,
                      const pxi_confirmation *check)
{
    char text[PXI_LOG_TEXT_MAX] = "";
    pxi_printer to = {text, sizeof text, 0};
    const bool is_over = event == PXI_STEP_SAVED || event == PXI_STEP_NO_GAIN;
    pxi_print (&to, "tuning %s run %" PRIu32 ": ",
               is_over ? "has finished after" : "continues after", self->file.profile.runs);
    print_setting (self, event == PXI_STEP_NONE ? &self->plan.next : &self->steps.saved, &to);
    if (event == PXI_STEP_NONE)
        pxi_print (&to, " took %.2f s%s", (double)tuning->busy_ns / 1e9,
                   tuning->has_fallen_back ? ", and was given up as too slow" : "");
    if (event == PXI_STEP_SAVED) {
        pxi_print (
            &to,
            ", %.0f %% less time in %" PRIu32 " pairs of runs (95 %% interval: %.0f to %.0f %%)",
            100 * check->gain, check->n_pairs, 100 * check->gain_low, 100 * check->gain_high);
    } else if (event == PXI_STEP_NO_GAIN) {
        pxi_print (&to, "; no other setting was confirmed to be faster");
    } else if (event == PXI_STEP_WITHDRAWN) {
        pxi_print (&to,
                   "; a tuned branch number was removed, because it was no faster than the default "
                   "in %" PRIu32 " pairs of runs",
                   check->n_pairs);
    } else if (self->steps.phase != PXI_STEPS_SEARCH) {
        pxi_print (&to, "; comparing ");
        print_setting (self, &self->steps.saved, &to);
        pxi_print (&to, " with ");
        print_setting (self, &self->steps.other, &to);
    }
    LOG (PX_LOG_NOTICE, "%s", text);
}

/* The profile is written first. If the run is killed in between, the search starts again from the new numbers. Runs
 * that only watch a finished search are silent, and leave the profile alone. */
static void record (const pxi_tuning *tuning, self_tuning *self)
{
    char why[PX_WHY_SIZE] = "";
    pxi_confirmation check;
    const pxi_step_run run = pxi_steps_run_of (
        &self->plan, tuning->busy_ns, tuning->total.subtasks_done, tuning->has_fallen_back);
    const pxi_step_event event = pxi_steps_record (&self->steps, &run, &check);
    const bool is_quiet = event == PXI_STEP_NONE && self->steps.phase == PXI_STEPS_WATCH;
    if (!is_quiet)
        update_profile (tuning, self, event, &check);
    if (!is_quiet && pxi_profile_write (self->file.path, &self->file.profile, why) != PX_OK)
        LOG (PX_LOG_WARNING, "cannot tune: %s", why);
    else if (!pxi_history_write (&self->history, &self->steps))
        LOG (PX_LOG_WARNING, "cannot tune: %s: %s", self->history.path, strerror (errno));
    else if (!is_quiet)
        log_step (tuning, self, event, &check);
}

/* New branch points start a new search. */
static void end_step (const pxi_tuning *tuning, self_tuning *self)
{
    pxi_profile *profile = &self->file.profile;
    const bool is_first = !self->file.path[0];
    if (is_first) {
        profile->cluster = tuning->cluster;
        memcpy (profile->module, tuning->module, sizeof profile->module);
        pxi_format (profile->task, sizeof profile->task, "%s.*", tuning->module);
        take_cluster (self);
    }
    const char *flaw = find_flaw (tuning, self);
    if (!flaw && !match_points (tuning, self))
        return;
    if (add_new_points (tuning, self)) {
        pxi_steps_restart (&self->steps);
        /* This may have been a trial, but a search does not trust its first run anyway. */
        self->plan.next = self->steps.saved;
    } else if (self->plan.is_over) {
        return;
    }
    if (!flaw && !self->steps.n_points)
        flaw = "no loop offered subtasks to other peers";
    if (!flaw && is_first && !create (tuning, self))
        return;
    if (!flaw && !pxi_history_claim (&self->history))
        flaw = "another run of the program was active";
    if (flaw)
        LOG (PX_LOG_NOTICE, "this run is not used for tuning: %s", flaw);
    else
        record (tuning, self);
}

void pxi_self_end (pxi_tuning *tuning)
{
    self_tuning *self = tuning->self;
    if (!self)
        return;
    if (self->records)
        end_step (tuning, self);
    pxi_history_close (&self->history);
    free (self);
    tuning->self = NULL;
}
