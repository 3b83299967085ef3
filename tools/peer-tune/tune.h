/* peer-tune: what its parts share. */
#ifndef TOOLS_PEER_TUNE_TUNE_H
#define TOOLS_PEER_TUNE_TUNE_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include <peerexec/peerexec.h>

#include "api/tuning/channel.h"
#include "base/slice.h"
#include "cli/options.h"
#include "common/program.h"
#include "common/rerun.h"
#include "cli/watch.h"
#include "store/profile.h"
#include "tune/search.h"

enum { OTHERS_MAX = 1024, RUNS_MAX = 1024, WHY_SPOILED_SIZE = 256, MODULES_MAX = 16 };
enum {
    EXIT_DONE = 0,
    EXIT_FAILED = 1,
    EXIT_USAGE = 2,
    EXIT_NOBODY = 5,
    EXIT_DIFFERS = 6,
    EXIT_CANCELLED = 130
};
#define SECOND UINT64_C (1000000000)

typedef struct settings {
    list_option join, with, also;
    uint64_t local, slots, seed, stack_kib;
    double extra_percent;
    const char *name, *profile, *budget, *objective, *json, *plot, *key, *cluster, *transport;
    const char *forget, *prepare;
    bool quiet, grain, ignore_output, shows_learned;
} settings_t;

typedef struct budget {
    uint32_t runs;            /* 0 = the default */
    uint64_t half_ns, end_ns; /* of a time budget; end_ns PX_FOREVER = there is none */
} budget_t;

/* Print "peer-tune: WHAT: WHY", and return the exit code: `code`, or EXIT_USAGE. */
int fail (int code, const char *what, const char *why);
int complain (const char *what, const char *why);

/* A whole program that is started for each run (program.c). */
typedef struct program {
    char **words; /* its command line, ending with NULL */
    rerun rerun;
    char arguments[PXI_PROFILE_TEXT_MAX + 1];
    px_peer_options options; /* join, key, cluster, transport and slots for its peer */
    /* As the first run has reported. A script has one for each of its programs and peer-run lines. */
    pxi_tune_record modules[MODULES_MAX];
    size_t n_modules;
    /* Standard output (compare.c). */
    bool compares;
    uint32_t n_outputs;      /* so far; the first two are of the default */
    pxi_slice reference;     /* output of the first one */
    pxi_sorted_lines stable; /* lines that all of them have printed */
    size_t n_varying;        /* further lines of the first one */
    size_t n_lines;          /* of each of them; SIZE_MAX = the number varies */
} program_t;

/* The task to be run and the peer that submits it, or a program. */
typedef struct bed {
    program_t *program; /* NULL = a task */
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
    double makespan_s, extra_ratio, overhead_percent;
    uint64_t messages, work_ns;
    bool cut, stopped;
    bool differs; /* the program's output is not that of the default; `why` says how */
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

/* Return the name of the task or program, for messages. */
const char *bed_name (const bed_t *bed);

/* Find the program of this command line. False: errno says why. */
bool program_open (program_t *program, char **words);
void program_close (program_t *program);
/* Run the program as bed_run () runs a task. PX_ENOTASK: it has submitted no job. */
void program_run (program_t *program, const watch_t *watch, const px_point_number *numbers,
                  size_t n_numbers, double cut_s, bool tells_failure, trial_t *trial);
/* Compare the output of a run with that of the default, or learn from it if it had the default. Takes the mapping. */
void compare_output (program_t *program, pxi_slice output, bool is_default, trial_t *trial);

/* All that was tried, for the report. */
typedef struct tried {
    pxi_tune_setting setting;
    double makespan_s, extra_ratio, overhead_percent;
    uint64_t messages;
    bool cut;
    bool confirms; /* it is a run of a confirmation */
} tried_t;

/* The profile of one module. */
typedef struct target {
    const pxi_tune_record *module; /* NULL = that of a task */
    pxi_profile_file before;       /* to start from; without a path and points if there is none */
    pxi_profile profile;
    char path[PATH_MAX];
    bool is_written;
    bool is_kept; /* `before` stays in force */
} target_t;

#define EACH_TARGET(at, of)                                                                        \
    for (__typeof__ (&(of)->targets[0]) at = (of)->targets; at < (of)->targets + (of)->n_targets;  \
         at++)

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
    uint32_t n_failed_in_a_row;
    char failure[WHY_SPOILED_SIZE + 512]; /* the last spoiled run, with its setting */
    bool has_failed; /* in that run the program or task failed, rather than the cluster changed */
    target_t targets[MODULES_MAX];
    size_t n_targets;
    pxi_tune_setting saved;  /* the numbers of their profiles */
    pxi_tune_setting chosen; /* the numbers that later runs get */
    bool interrupted;
    int abort_code;         /* exit code of a search that ends without a result; EXIT_DONE = none */
    uint64_t least_work_ns; /* slot time of a run with the default */
} story_t;

/* Find the branch points, search, save the profile and report. This and the next two return an exit code. */
int search_run (story_t *story, bed_t *bed, const budget_t *budget);
/* Decide where the profiles go, and read those that are there already. */
int profile_open (story_t *story, bed_t *bed);
int profile_save (story_t *story, bed_t *bed);
/* Return the entry of a point whose number an existing profile changes; NULL = there is none. */
const pxi_profile_point *profile_find_tuned (const story_t *story, const char *point);

/* --learned and --forget (learned.c). Return an exit code. */
int learned_show (void);
int learned_forget (const char *name);

void report_print (const story_t *story);
bool report_json (const story_t *story, const char *path);
/* Make the directory of the charts, and warn if gnuplot is missing. False: that was said. */
bool report_prepare_plot (const char *directory);
bool report_plot (const story_t *story, const char *directory);

#endif
