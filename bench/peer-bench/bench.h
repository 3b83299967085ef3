/* Shared by the files of peer-bench: what was asked for, the peers of a run, and the report. */
#ifndef BENCH_PEER_BENCH_BENCH_H
#define BENCH_PEER_BENCH_BENCH_H

#include <jansson.h>
#include <peerexec/peerexec.h>
#include <stdbool.h>
#include <stdio.h>

#include "cli/local.h"
#include "cli/options.h"
#include "common/series.h"
#include "common/words.h"
#include "peer-bench/raw.h"

enum { EXIT_DONE = 0, EXIT_SHORT = 1, EXIT_USAGE = 2, EXIT_NOBODY = 5 };
enum { REPEATS_MAX = 101, TABLES_MAX = 8, FIGURES_MAX = 256, LABELS_MAX = 16, MODULES_MAX = 2 };
#define SECOND UINT64_C (1000000000)

typedef struct settings { /* 0 or NULL: the command's own default */
    list_option join;
    const char *cluster, *key, *json, *plot, *sizes, *workers, *faults, *tree, *devices, *what;
    const char *transport;
    const char *rival; /* a further program for `rivals` */
    uint64_t every_ms; /* a call; 0 = one after the other */
    uint64_t hosts;    /* 2: the others are on a second one */
    uint64_t local, repeats, slots, calls, fib, tasks, task_ms, size, parts, seconds, stepped;
    double timeout_s;
    bool executors, in_process, no_key, quiet, net, once, curve, small;
} settings_t;

/* ---- report.c: figures, as text, JSON and plots ----------------------------------------------- */

typedef struct figure { /* of a line, at one place of the axis */
    char line[48];
    double x; /* or the number of its label */
    uint32_t n;
    double values[REPEATS_MAX], median, low, high;
    char to[2][48]; /* the lines that it is compared with; "" = none */
} figure_t;

typedef struct table {
    const char *name, *title;
    const char *x, *unit;
    bool log_x, log_y;
    const char *labels[LABELS_MAX + 1]; /* in place of numbers; none = numbers */
    uint32_t n_labels, n, n_repeats;
    figure_t *last; /* that was added to */
    figure_t figures[FIGURES_MAX];
} table_t;

typedef struct bench bench_t;

/* Begin a table. `name` is that of the plot's file; both axes are linear. */
table_t *report_table (bench_t *bench, const char *name, const char *title, const char *x,
                       const char *unit);
/* Add what one repeat has measured to the figure of a line at x. `to` is the line that it is compared with, at x or
 * else at its first place; NULL or the line itself = none. */
void report_value (table_t *table, const char *line, double x, double value, const char *to);
/* The same where the axis has words: string literals. */
void report_label (table_t *table, const char *line, const char *label, double value,
                   const char *to);
/* Compare the figure that was added to last with another line as well. */
void report_compare (table_t *table, const char *to);
/* Return the median, so far, of a line where that figure is. */
double report_median (const table_t *table, const char *line);
/* Prints and writes what was asked for. Returns the program's exit code. */
int report_end (bench_t *bench);

/* ---- main.c ----------------------------------------------------------------------------------- */

typedef enum company {
    COMPANY_ANY,
    COMPANY_LOCAL,
    COMPANY_NONE
} company_t; /* peers that it takes */

typedef struct command {
    const char *name, *purpose;
    const char *figures; /* what each means: for --help */
    const char *words;   /* what may follow the options; NULL = nothing */
    const option_entry *entries;
    uint32_t n_entries, repeats, local; /* the last two by default; repeats 0 = 5 */
    const char *usual, *per_node; /* of an example: its words, and those for a task per node */
    company_t company;
    int (*run) (bench_t *bench);
} command_t;

struct bench {
    const command_t *command;
    settings_t settings;
    char **words;  /* NULL-ended */
    raw_key_t key; /* of the peers that it starts, and of libzmq; an empty path = none */
    table_t *tables[TABLES_MAX];
    uint32_t n_tables;
};

#define AT(member) offsetof (settings_t, member)

#define HOSTS_ENTRY                                                                                \
    {                                                                                              \
        NUMBER ("hosts", AT (hosts), "N", 1, 2,                                                    \
                "2 = run the other peers and any libzmq server on a second host, emulated by a "   \
                "network namespace")                                                               \
    }

/* As numbers_of (), but whole and at least 1. */
uint32_t whole_numbers (const char *option, const char *text, const char *wanted, double high,
                        double *numbers, uint32_t max);

/* The options of a command that has some of its own. */
#define OPTIONS(table) .entries = table, .n_entries = sizeof table / sizeof *table

/* Call `once` for each repeat, and say how far it is. False: it has failed, and said so. */
bool repeat_all (const bench_t *bench, bool (*once) (void *run, uint32_t repeat), void *run);

extern const command_t command_call, command_rate, command_spawn, command_uts, command_queens,
    command_mandelbrot, command_stencil, command_sort, command_shared, command_tail,
    command_startup, command_known, command_survive, command_memory, command_devices,
    command_ranges, command_rivals, command_task, command_metg, command_slots;

/* The commands for the user's own cluster and programs, which have options of their own. Return the exit code. */
int cluster_command (int argc, char **argv);
int scaling_command (int argc, char **argv);

/* ---- whom.c ----------------------------------------------------------------------------------- */

/* Use the peers of the cluster file, in place of --join, if no option says whom to use and one of them answers.
 * False: the file is wrong, said on standard error. */
bool whom_find (bench_t *bench);

/* ---- child.c: measurements in a process of their own ------------------------------------------- */

/* Call `work` in a child process, whose answer is the bytes that it writes to standard output. False: it has none. */
bool child_run (const bench_t *bench, bool (*work) (const bench_t *bench, const void *context),
                const void *context, void *answer, size_t size);
/* The same for a program: its path, then its arguments, NULL-ended. */
bool program_run (const bench_t *bench, const char *const *words, void *answer, size_t size);
#define THIS_PROGRAM "/proc/self/exe"

/* ---- peers.c: whom a run has, and what it makes them do --------------------------------------- */

typedef struct peers_plan {
    const char *module;    /* that of the examples, by file name; NULL = only our own tasks */
    const char *program;   /* the user's, by path, in place of ours; NULL = none */
    uint32_t n_others;     /* peers to start on loopback */
    uint32_t slots;        /* of this process's peer; 0 = the processors */
    uint32_t others_slots; /* of each of the others; 0 = 1 */
    bool join;             /* what --join says, in place of n_others */
    bool redo_only_lost;
    bool is_open;        /* they have no key, whatever the options say */
    const char *devices; /* of each peer, as --devices; NULL = that of this process's only */
} peers_plan_t;

typedef struct peers {
    const bench_t *bench;
    struct local_cluster local;
    char paths[MODULES_MAX][PATH_MAX];
    const char *modules[MODULES_MAX + 1];
    const char *key; /* file of the peers that were started, which then talk by TCP; NULL = none */
    px_peer *peer;
    bool is_joined; /* to peers that were there; not for startup --once, which measures that */
} peers_t;

typedef struct result {
    double s, cpu_s;      /* from submitting to the outcome; this process, all threads */
    uint64_t n_elsewhere; /* subtasks that other peers ran */
    void *bytes;
    size_t size;
} result_t;

/* Returns when all know all. One at a time, where n_others is not 0: local_end () says why. False: said
 * on standard error; close it all the same. */
bool peers_open (const bench_t *bench, const peers_plan_t *plan, peers_t *peers);
void peers_close (peers_t *peers);
/* This process's peer leaves, and a new one takes its place, which knows nothing yet. */
bool peers_renew (const peers_plan_t *plan, peers_t *peers);
/* Only the others; peers_open () does it as well. `peers` is zeroed but for its bench. */
bool peers_start_others (peers_t *peers, const peers_plan_t *plan);
/* Wait until each of them knows all others, by its own word. */
bool peers_know (const peers_t *peers);
/* The path of a module or program of this build or installation. False: said on standard error. */
bool peers_find (const char *name, char path[PATH_MAX]);
/* A root task. False: said on standard error, and `result` holds nothing. */
bool run_root (peers_t *peers, const char *task, const void *input, size_t size, result_t *result);
/* The same for one whose result has a fixed size. */
bool run_fixed (peers_t *peers, const char *task, const void *input, size_t size, void *output,
                size_t output_size, result_t *result);
px_job *submit (peers_t *peers, const char *task, const void *input, size_t size);
bool finish (peers_t *peers, px_job **job, result_t *result); /* all of it but the times */
void result_fini (result_t *result);

bool complain (const bench_t *bench, const char *what, const char *why); /* false */

#endif
