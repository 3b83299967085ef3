/* peer-tune: what its parts share. */
#ifndef TOOLS_PEER_TUNE_TUNE_H
#define TOOLS_PEER_TUNE_TUNE_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include <peerexec/peerexec.h>

#include "cli/options.h"
#include "common/program.h"
#include "cli/watch.h"
#include "store/profile.h"
#include "tune/search.h"

enum { OTHERS_MAX = 1024, RUNS_MAX = 1024, WHY_SPOILED_SIZE = 256 };
#define SECOND UINT64_C (1000000000)

typedef struct settings {
    list_option join, with, also;
    uint64_t local, slots, seed, stack_kib;
    double extra_percent;
    const char *name, *profile, *budget, *objective, *json, *plot, *key, *cluster;
    bool quiet, grain;
} settings_t;

/* The program to be run, and the peer that submits it. */
typedef struct bed {
    px_peer *peer;
    const char *module, *wanted, *argument; /* as on the command line */
    char task[PX_TASK_NAME_SIZE];
    struct input input;
    watch_t *watch;
    px_peer_other before[OTHERS_MAX];
    size_t n_before;
} bed_t;

/* One run of it. */
typedef struct trial {
    double makespan_s, extra_ratio;
    uint64_t messages, work_ns;
    bool cut, stopped;
    bool spoiled;
    char why[WHY_SPOILED_SIZE]; /* spoiled: what happened */
    char refused[PX_WHY_SIZE];  /* why the job was not submitted; "" = it was */
    px_err code;
    px_job_point points[PX_POINT_SIZE_MAX + 1];
    size_t n_points;
} trial_t;

/* Remember which peers are there now. */
void bed_look (bed_t *bed);
/* Waits until nobody joins or leaves for a moment. */
void bed_settle (bed_t *bed);
/* Sum of the other peers' slots, and their median round trip. */
uint32_t bed_workers (const bed_t *bed);
uint64_t bed_rtt_ns (const bed_t *bed);
/* `cut_s` 0: as long as it takes. What the task failed with is printed when `chain`. */
void bed_run (bed_t *bed, const px_point_number *numbers, size_t n_numbers, double cut_s,
              bool chain, trial_t *trial);

/* All that was tried, for the report. */
typedef struct tried {
    pxi_tune_setting setting;
    double makespan_s, extra_ratio;
    uint64_t messages;
    bool cut;
} tried_t;

typedef struct story {
    const settings_t *settings;
    const bed_t *bed;
    uint32_t n_points;
    px_job_point points[PXI_TUNE_POINTS_MAX];
    pxi_tune_config config;
    pxi_tune *tune;
    pxi_tune_result result; /* of the search that is over */
    tried_t tried[RUNS_MAX];
    uint32_t n_tried, n_spoiled;
    pxi_profile profile;
    char profile_path[PATH_MAX];
    bool interrupted, written;
} story_t;

void report_print (const story_t *story);
bool report_json (const story_t *story, const char *path);
bool report_plot (const story_t *story, const char *directory);

#endif
