/* Self-tuning: an ordinary run is one step of a search (steps.h), whose runs are kept beside the profile (history.h).
 *
 * The profile always has the best known numbers. If it has others than the history says, somebody has edited it or has
 * run peer-tune, and the search starts again from those.
 *
 * A trial may lose LOSS of the run's expected time. Then the running job returns to the best number (pxi_fallback),
 * and later jobs start with it. The whole run is still recorded for the trial, which therefore loses. */
#include "api/tuning/state.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/agent.h"
#include "api/tuning/history.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"

/* A run may take 1.25 times the best. The rest of that margin covers noise, and the delay until a job's progress is
 * looked at. */
#define LOSS 0.12
#define LOG(level, ...) pxi_log (pxi_agent_log (tuning->agent), level, "tune", __VA_ARGS__)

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

static uint32_t number_of (const self_tuning *self, uint32_t point, uint32_t value)
{
    const uint32_t standard = self->points[point]->standard;
    if (value == self->steps.high)
        return standard;
    return value == standard && value > 1 ? value - 1 : value; /* else it would mean the default */
}

static pxi_step_setting setting_of_profile (const self_tuning *self)
{
    pxi_step_setting setting = {{0}};
    for (uint32_t i = 0; i < self->steps.n_points; i++) {
        const pxi_profile_point *point = self->points[i];
        const bool is_default = point->number == point->standard;
        setting.values[i] =
            is_default ? self->steps.high : pxi_min (point->number, self->steps.high);
    }
    return setting;
}

static bool profile_has (const self_tuning *self, const pxi_step_setting *setting)
{
    const pxi_step_setting stored = setting_of_profile (self);
    bool same = true;
    for (uint32_t i = 0; i < self->steps.n_points; i++)
        same &= number_of (self, i, setting->values[i]) == number_of (self, i, stored.values[i]);
    return same;
}

static void add_point (self_tuning *self, pxi_profile_point *point)
{
    const uint32_t at = self->steps.n_points;
    if (point->grain || at == PXI_STEPS_POINTS_MAX)
        return;
    self->points[at] = point;
    self->history.names[at] = point->name;
    for (uint32_t i = 0; i < self->steps.n_runs; i++)
        self->steps.runs[i].setting.values[at] = self->steps.high;
    self->plan.next.values[at] = self->steps.high;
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
    LOG (PX_LOG_WARNING, "cannot tune: %s: %s", self->history.path, strerror (errno));
    return false;
}

/* Return false if the history cannot be used. */
static bool read_history (const pxi_tuning *tuning, self_tuning *self)
{
    char why[PX_WHY_SIZE] = "";
    const px_err err = pxi_history_read (&self->history, &self->steps, why);
    if (err != PX_OK)
        LOG (PX_LOG_WARNING, "%s: %s. %s", self->history.path, why,
             err == PX_ECONFIG ? "The search starts again" : "This run is not used for tuning");
    if (err == PX_OK && self->steps.n_runs)
        pxi_steps_plan (&self->steps, &self->plan);
    if (err != PX_OK || !self->steps.n_runs || !profile_has (self, &self->plan.best)) {
        const pxi_step_setting setting = setting_of_profile (self);
        self->steps.n_runs = 0;
        self->plan = (pxi_step_plan){.best = setting, .next = setting};
    }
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
        LOG (PX_LOG_WARNING, "cannot tune: set HOME or XDG_DATA_HOME, or name a profile");
        return;
    }
    if (!chosen && tuning->profiles.is_file) {
        LOG (PX_LOG_WARNING, "cannot tune: %s does not fit this run, and is not overwritten",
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

bool pxi_self_trial (pxi_tuning *tuning, pxi_root *root, px_point_number *trial)
{
    const self_tuning *self = tuning->self;
    if (!self || !self->records)
        return false;
    const pxi_step_plan *plan = &self->plan;
    uint32_t at = 0;
    while (at < self->steps.n_points && plan->next.values[at] == plan->best.values[at])
        at++;
    const double done_ns = plan->subtask_ns * (double)tuning->total.subtasks_done;
    const double lost_ns = (double)tuning->busy_ns - done_ns;
    const double expected_ns = fmax (done_ns, plan->subtask_ns * (double)plan->least_subtasks);
    if (at == self->steps.n_points || lost_ns > LOSS * expected_ns)
        return false;
    /* A running job cannot return to the number 0. */
    const uint32_t best = plan->best.values[at], standard = self->points[at]->standard;
    const uint32_t number = best == self->steps.high ? pxi_max (best, standard) : pxi_max (best, 1);
    root->fallback = (pxi_fallback){.point = pxi_point_id (self->points[at]->name),
                                    .number = pxi_max (number, 1),
                                    .subtask_ns = plan->subtask_ns,
                                    .allowed_ns = LOSS * expected_ns - lost_ns,
                                    .base_ns = LOSS * done_ns - lost_ns,
                                    .share = LOSS};
    const uint32_t value = plan->next.values[at];
    *trial =
        (px_point_number){self->points[at]->name,
                          (int32_t)(value == self->steps.high ? pxi_max (value, standard) : value)};
    return true;
}

/* ---- after the last job ----------------------------------------------------------------------- */

/* Return why the time of this run says nothing about its numbers; NULL = it does. */
static const char *find_flaw (const pxi_tuning *tuning, const self_tuning *self)
{
    const uint64_t slots = pxi_fingerprint_slots (&tuning->cluster);
    if (tuning->n_failed || !tuning->busy_ns || !tuning->total.subtasks_done)
        return "a job has failed or was not finished";
    if (!slots)
        return "there is no other peer";
    if (tuning->n_lost || (self->file.path[0] && slots != tuning->first_slots))
        return "peers have joined or left";
    return NULL;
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
    LOG (PX_LOG_NOTICE, "this run is not used for tuning: %s exists, but was not in use",
         self->file.path);
    return false;
}

static void update_profile (const pxi_tuning *tuning, self_tuning *self)
{
    pxi_profile *profile = &self->file.profile;
    for (uint32_t i = 0; i < self->steps.n_points; i++)
        self->points[i]->number = number_of (self, i, self->plan.best.values[i]);
    memcpy (profile->digest, tuning->digest, sizeof profile->digest);
    pxi_profile_date (profile, pxi_clock_unix_ns ());
    profile->runs = self->steps.n_runs;
    profile->makespan_s = self->plan.subtask_ns * (double)tuning->total.subtasks_done / 1e9;
    profile->gain = profile->gain_low = profile->gain_high = fmax (100 * self->plan.gain, -1e6);
}

static void log_step (const pxi_tuning *tuning, const self_tuning *self)
{
    char best[PXI_LOG_TEXT_MAX / 2] = "";
    pxi_printer to = {best, sizeof best, 0};
    for (uint32_t i = 0; i < self->steps.n_points; i++) {
        const pxi_profile_point *point = self->points[i];
        pxi_print (&to, "%s%s = %" PRIu32 "%s", i ? ", " : "", point->name, point->number,
                   point->number == point->standard ? " (default)" : "");
    }
    LOG (PX_LOG_NOTICE, "tuning %s run %" PRIu32 ": %s, %.0f %% less time than at the start",
         self->plan.is_over ? "has finished with" : "continues after", self->steps.n_runs, best,
         100 * self->plan.gain);
}

/* The profile is written first. If the run is killed in between, the search starts again from the better numbers. */
static void record (const pxi_tuning *tuning, self_tuning *self)
{
    char why[PX_WHY_SIZE] = "";
    self->steps.runs[self->steps.n_runs++] =
        (pxi_step_run){self->plan.next, tuning->busy_ns, tuning->total.subtasks_done};
    pxi_steps_plan (&self->steps, &self->plan);
    update_profile (tuning, self);
    if (pxi_profile_write (self->file.path, &self->file.profile, why) != PX_OK)
        LOG (PX_LOG_WARNING, "cannot tune: %s", why);
    else if (!pxi_history_append (&self->history, &self->steps))
        LOG (PX_LOG_WARNING, "cannot tune: %s: %s", self->history.path, strerror (errno));
    else
        log_step (tuning, self);
}

/* A search that is over goes on only if the program has got new branch points. */
static void end_step (const pxi_tuning *tuning, self_tuning *self)
{
    pxi_profile *profile = &self->file.profile;
    const bool is_first = !self->file.path[0];
    const char *flaw = find_flaw (tuning, self);
    if (is_first) {
        profile->cluster = tuning->cluster;
        memcpy (profile->module, tuning->module, sizeof profile->module);
        pxi_format (profile->task, sizeof profile->task, "%s.*", tuning->module);
        take_cluster (self);
    }
    if (!add_new_points (tuning, self) && self->plan.is_over)
        return;
    if (!flaw && !self->steps.n_points)
        flaw = "no loop offered subtasks to other peers";
    if (self->steps.n_runs == PXI_STEPS_RUNS_MAX || (!flaw && is_first && !create (tuning, self)))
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
