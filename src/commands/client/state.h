/* One run of peer-run -- COMMAND, for the files that drive it. Each file calls only those that are declared before it
 * here, and run.c, which reads the command line, comes last. tests/unit/structure.py rejects a cycle. */
#ifndef PXI_COMMANDS_CLIENT_STATE_H
#define PXI_COMMANDS_CLIENT_STATE_H

#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>

#include <peerexec/report.h>

#include "base/list.h"
#include "base/log.h"
#include "commands/protocol/live_output.h"
#include "commands/protocol/channel.h"
#include "commands/policy/fallback.h"
#include "commands/policy/rerun.h"
#include "commands/policy/waste.h"
#include "commands/input/columns.h"
#include "commands/client/advice.h"
#include "commands/client/copies.h"
#include "commands/client/model.h"
#include "commands/client/payoff.h"
#include "commands/client/printer.h"
#include "commands/client/queue.h"
#include "commands/client/report.h"
#include "commands/client/settings.h"
#include "commands/client/sharing.h"
#include "wire/description.h"

enum { EXIT_OTHER = 255, RUNNING_MAX = 4096, LOST_MAX = 3 };

/* An attempt of a command, as its heartbeats show it. */
typedef struct attempt_seen {
    fleet_heartbeat last; /* attempt 0 = there is none */
    uint64_t first_ns;    /* time of its first heartbeat */
    bool is_told;         /* as lost */
} attempt_seen;

enum { ATTEMPTS_MAX = 3 };

/* The driver_call of a request. */
typedef struct call_info {
    uint64_t kind;
    uint64_t number;    /* of DRIVER_NAME; 0 = none has come */
    const char *name;   /* NULL = the request has none */
    const char **paths; /* NULL last */
    char *strings;      /* the memory of both */
} call_info;

typedef struct branch_point branch_point;

enum { TOKENS_MAX = 5 };

/* Where the branch numbers let a command run (numbers.c). */
typedef struct tokens {
    uint32_t n;
    branch_point *points[TOKENS_MAX]; /* of each, it holds a token */
    bool is_pinned;                   /* it has none, so it runs on this host */
} tokens;

/* A command that runs, or will start again. */
struct command {
    queue_item item;             /* number 0 = none */
    uint64_t serial;             /* of its last start */
    uint64_t start_ns, begun_ns; /* Unix time, and px_now_ns () */
    int home;                    /* the lane for the options of its request */
    int lane;                    /* of its next or last start; 0 = `home` */
    px_resources resources;      /* of its request; all 0 = those of the plan */
    bool is_cancelled;           /* by the driver */
    bool is_unfit;               /* its resources fit no host of a lane other than `home` */
    bool has_started, has_run;
    bool is_away; /* that start has not ended */
    rerun_history history;
    uint32_t n_wasted;    /* runs that transient faults of hosts have ended */
    uint64_t input_bytes; /* of the files that it names as inputs, if there are other hosts */
    uint64_t size_bytes;  /* of all its inputs, if commands are measured */
    tokens tokens;
    estimate expected;
    uint32_t n_kills;   /* for memory */
    uint32_t n_returns; /* by hosts that had no room for it */
    bool was_sent_home; /* since a remote host cannot run it */
    bool is_announced;  /* by -t, and it has not run since */
    bool is_kept;       /* its end is one that the cluster has kept */
    bool was_attached;  /* an earlier --attach has put its files in place */
    bool was_limited;   /* a host over a limit gave it back, and it has not run since */
    bool is_probe;      /* see policy/fallback.h */
    /* It has ended, and waits: for its turn to be committed, or its failure for a trial. */
    bool is_held, is_early;
    fleet_end held;
    fleet_end before; /* the end that a start in a lane is to replace; memory NULL = none */
    bool was_kept;
    snapshot *snapshot;   /* of its last start; NULL = none */
    text extra;           /* further paths for its next one */
    live_output live;     /* with --line-buffer */
    uint64_t live_serial; /* of the start that has printed it */
    call_info call;
    char input[PXI_INPUT_SIZE];          /* for monitors; "" = it has not been needed yet */
    attempt_seen attempts[ATTEMPTS_MAX]; /* of its last start */
    fleet_heartbeat
        in_place; /* the claim of its last attempt in place on a remote host; attempt 0 = none */
};

/* The command and its inputs, as the command line has them. */
typedef struct shape {
    char **words; /* with numbers for the names of --header, and {} for the text of -I */
    size_t n_inputs, n_sources;
    const inputs *names; /* of --header */
} shape;

/* The state of numbers.c. */
typedef struct branch_numbers {
    table points;
    branch_point *all; /* of a --branch-number without a name; NULL = none */
    struct pxi_tune_request *request;
    struct pxi_tuning *tuning;
    pxi_log_sink log;
    pxi_fingerprint cluster;
    uint64_t busy_ns, busy_since_ns; /* time in which any command was unfinished */
    uint64_t work_ns, n_lost;
    uint32_t n_unfinished, n_pinned;
    bool may_limit;  /* some point may have a number */
    bool is_tried;   /* peer-tune has started this process */
    bool is_reached; /* the last command that asked for tokens got none */
    bool has_begun, can_pin;
} branch_numbers;

/* The state of idle.c: a measurement of the load of this process and its driver. */
typedef struct run_idle {
    uint64_t since_ns, slept_ns;
    uint64_t delayed_ns, driver_ns, n_requests; /* at its start */
    bool is_saturated;                          /* as of the last one */
} run_idle;

struct run {
    struct settings settings;
    control_limits limits;
    sources *sources;
    columns *columns; /* NULL = an input is one */
    shape shape;
    char *tag, *to,
        *workdir; /* --tagstring, --results and --workdir, changed as the words are; NULL = none */
    queue *queue;
    template *template;
    joblog *log;
    control *control;
    origin origin;
    sharing sharing;
    run_advice advice;
    copies copies;
    fleet *fleet; /* NULL = no command has needed it yet */
    rerun_policy policy;
    bool has_told_of_key;     /* that other hosts need one */
    struct kept *kept;        /* of --attach; NULL = none */
    uint64_t turn;            /* with -j 1: the command that is committed next */
    struct command *commands; /* RUNNING_MAX */
    uint32_t n_used;          /* of them, ever: the others are free */
    uint64_t loop_ns;         /* when the loop began */
    struct {
        channel channel;
        pxi_list pending; /* requests that have not started */
        uint64_t last_id, n_requests;
        uint64_t n_done;          /* tasks, as it reports them */
        uint64_t killed, kill_ns; /* the command that was killed last, and when the next one is */
        driver_hosts hosts;       /* as in the last notice */
        bool has_ended, is_gone;
        bool reports; /* it describes the job itself */
        bool has_told_of_start;
        bool has_withdrawn; /* a DRIVEN_PREPARES, which may still run */
    } driver;
    char program[PX_NAME_SIZE_MAX + 1]; /* see identity.c */
    pxi_digest code;                    /* of its script; zeros = it has none */
    branch_numbers numbers;
    struct {
        model model;
        bool saves, has_run;
    } learning;
    text fetches;
    run_idle idle;
    driver_hosts hosts;
    uint64_t settled_ns;             /* when the initial search for hosts is over */
    uint64_t reviewed_ns, review_ns; /* the last and the next review in loop.c */
    uint64_t n_done, n_failed, n_discarded;
    /* when a command ran lately, or none waited; UINT64_MAX = it was said that some wait */
    uint64_t started_ns;
    uint64_t limited_ns; /* when a host was last over a limit, which `limit` explains */
    char limit[LIMITS_WHY_SIZE + PX_NAME_SIZE_MAX + 3];
    command_orders order; /* the last one */
    uint64_t cancel_ns;   /* when commands that were told to end have had their time; 0 = never */
    struct {
        uint64_t tell_ns; /* when to say that the run waits for files; UINT64_MAX = it was said */
        uint64_t n_bytes, counted_ns; /* that the peer had received, and when; 0 = never */
    } stopping;
    window window;
    pxi_up up; /* the hosts of -S */
    payoff payoff;
    fallback fallback;
    waste waste;
    text lost_hosts;             /* names of the hosts whose attempts were lost, each with a NUL */
    const char *no_rerun_advice; /* the last one that was printed */
    uint64_t n_sent_home; /* commands that have run locally since remote hosts could not run them */
    reason last_abort;    /* which says why */
    bool is_serial;       /* a new command starts only when all others have finished */
    bool lacks_input;     /* the last try to read an input found none yet */
    bool is_alone;        /* there is no cluster */
    px_peer_other local;  /* the peer with the slots of this host, at the last look */
    uint32_t n_remote_slots; /* the same */
    printer *printer;
    report *report;
    results *results;           /* NULL = none are written */
    bool failed;                /* for another reason than a command */
    bool has_no_hosts;          /* so the run ends */
    const char *lost[LOST_MAX]; /* names of outputs that could not be written */
};

#define EACH_COMMAND(at, in)                                                                       \
    for (struct command *at = (in)->commands; at < (in)->commands + (in)->n_used; at++)

#define EACH_ATTEMPT(at, of)                                                                       \
    for (attempt_seen *at = (of)->attempts; at < (of)->attempts + ATTEMPTS_MAX; at++)

/* ---- state.c ---------------------------------------------------------------------------------- */

/* Say what is wrong, and return EXIT_OTHER. */
int run_complain (const char *what, const char *why);
/* Print the text of errno, but only for the first failure of each output. */
void run_fail (struct run *in, const char *what);
template_values run_values (const struct run *in, const queue_item *of, uint32_t slot);
/* Return a command as people write it. The caller frees it. */
char *run_line (const struct run *from, const queue_item *of, uint32_t slot);
/* Write how messages refer to a command: "command 3 (gzip a)", or "a call of load". */
void run_name (const struct run *in, const struct command *command, char name[PX_WHY_SIZE]);
/* Return the beginning of a command's input, as monitors show it. */
const char *run_input (const struct run *in, struct command *of);
/* Open the fleet, if it is not open. False: what is wrong was said. */
bool run_open_fleet (struct run *in);
queue_answer run_next_item (struct run *in, queue_item *next);
/* Return the number of known commands, as queue_count () does. */
uint64_t run_count (const struct run *in, bool *is_whole);
/* Update the job's description for the monitors, with the final end of a command unless that is NULL. */
void run_report (struct run *in, const struct command *command, const fleet_end *ended,
                 const control_death *death);
/* Add the discarded attempts and the unused hosts to a report, and make it. */
void run_send_report (struct run *in, px_report told);
/* Return the lowest number of a command that runs, or will start again; UINT64_MAX = none does. */
uint64_t run_first (const struct run *in);
/* Return a lane for a command, as fleet_lane () does. */
int run_lane (const struct run *in, const struct command *command, const char *need);
/* Return the lane in which a command runs after an abort; 0 = there is none. */
int run_fallback_lane (const struct run *in, const struct command *command);
void run_forget (struct command *command);

/* ---- stopping.c ------------------------------------------------------------------------------- */

extern atomic_int loop_interrupted; /* by this signal; 0 = by none */

/* From now on, a first signal only sets loop_interrupted. A second one kills the process, but never while it publishes
 * the files of a command. */
void stopping_expect_signals (const struct run *in);
/* Stop the run because nobody reads its output. `number` is SIGPIPE. Any thread or signal handler may call this. */
void stopping_lose_reader (int number);
/* Defer a second signal until the next stopping_look (), so that a command which is being committed is also logged and
 * printed. A third signal is not deferred. */
void stopping_expect_commit (void);
/* Have all commands end by --termseq, and give them their time. */
void stopping_begin (struct run *in);
/* Cancel the commands once they have had their time, unless outputs are still arriving. */
void stopping_look (struct run *in);
/* Return when stopping_look () is due. */
uint64_t stopping_due_ns (const struct run *in);
/* Name a command whose files will not arrive. `is_returned`: some host has returned it unstarted. */
void stopping_tell_discarded (struct run *in, const struct command *command, bool is_returned);
/* Die by the signal that has interrupted the run, if any. */
void stopping_exit (void);

/* ---- fetches.c -------------------------------------------------------------------------------- */

void fetches_add (struct run *in, uint64_t id, const px_data *value);
/* Start fetches, and take one that has finished. False: there is none. */
bool fetches_next (struct run *in, uint64_t *id, driver_status *status, char why[PX_WHY_SIZE]);
void fetches_close (struct run *in);

/* ---- identity.c ------------------------------------------------------------------------------- */

/* Set in->program and in->code. */
void identity_find (struct run *in);
/* Write the name of a function's branch point. */
void identity_of_function (const char *name, size_t size, char point[PX_POINT_SIZE_MAX + 1]);
/* Write the name of the commands that are like this one. */
void identity_of_kind (const struct run *in, const struct command *of,
                       char kind[PX_POINT_SIZE_MAX + 1]);

/* ---- numbers.c -------------------------------------------------------------------------------- */

/* A command that wants to start. */
typedef struct numbers_request {
    const char *functions; /* the name of a driver's request; NULL = none */
    bool is_local;         /* it runs on this host anyway */
    bool is_bound;         /* it may be unable to */
} numbers_request;

/* If peer-tune has started this process, add its cluster to the settings. */
void numbers_take_request (struct run *in);
/* Read --branch-number and the profiles, before the fleet opens. False: what is wrong was said. */
bool numbers_open (struct run *in);
/* Decide where a new command may run. False: it has to wait for the end of another one. */
bool numbers_admit (struct run *in, const numbers_request *request, tokens *granted);
/* Count a new command with its tokens, until its last end. */
void numbers_hold (struct run *in, struct command *begun);
void numbers_release (struct run *in, const struct command *ended, uint64_t run_ns);
/* Free the tokens of a command that has turned out to run on this host. */
void numbers_note_local (struct run *in, struct command *running);
/* Give up a trial of the self-tuning if it is too slow. */
void numbers_review (struct run *in);
/* Take the last measurements, while the fleet is open. */
void numbers_finish (struct run *in);
/* Record the run, after the fleet has closed. */
void numbers_close (struct run *in);

/* ---- driver.c --------------------------------------------------------------------------------- */

/* Watch the socket of --driver, if there is one. The fleet is open. False: errno says why. */
bool driver_open (struct run *in);
void driver_close (struct run *in);
/* Handle the messages that have arrived, and send the notices that are due. */
void driver_serve (struct run *in, bool is_readable);
/* Fill a free command with the next request that can start. */
queue_answer driver_next (struct run *in, struct command *next);
void driver_notify (struct run *in, driver_kind kind, uint64_t id, const void *bytes, size_t size);
/* Return false for DRIVEN_EXITS and DRIVEN_PREPARES, which are no commands of the user, and are not logged. */
bool driver_is_counted (const struct run *in, const queue_item *item);
/* Return true for a request that only ends a worker or frees values. */
bool driver_is_upkeep (const struct run *in, const queue_item *item);
/* Send the accesses of a final end, before its completion. */
void driver_report_files (struct run *in, const struct command *of, const fleet_end *ended);
/* Send the completion for the final end of a command, which has a result. */
void driver_complete (struct run *in, const struct command *of, const fleet_end *ended,
                      const control_death *death);

/* ---- live.c ----------------------------------------------------------------------------------- */

/* Take what tasks have printed. Return true if that is anything. */
bool live_hear (struct run *in);
/* Print the lines whose turn it is. */
void live_print (struct run *in);
/* Take what was printed already out of the last end of a command. Return true if that is anything. */
bool live_trim (const struct command *command, fleet_end *ended);

/* ---- losses.c --------------------------------------------------------------------------------- */

/* Return true if a command is to run locally, because others of its kind have aborted. */
bool losses_keep_local (struct run *in, struct command *sent);
void losses_note_commit (struct run *in, const struct command *command,
                         const command_result *result);
/* Note that a command runs again after a conflict or an abort, */
void losses_note_rerun (struct run *in, struct command *command, const fleet_end *ended,
                        bool runs_locally);
/* or after a failure for which its host may be to blame. */
void losses_note_failure (struct run *in, const struct command *command,
                          const command_result *result, const char *why);
/* Take the heartbeats that have arrived. Report lost attempts to the user, and running ones to the monitors. */
void losses_look (struct run *in);
/* Report the attempts of a start other than the one with this result, which may be NULL. */
void losses_note_end (struct run *in, struct command *command, const command_result *result);
/* Report what is left at the end of the run. */
void losses_finish (struct run *in);
/* Return true if an attempt on this host was discarded without a result. */
bool losses_has_host (const struct run *in, const char *peer);

/* ---- learning.c ------------------------------------------------------------------------------- */

/* Read the measurements of the program's earlier runs, and save them with the new ones. */
void learning_open (struct run *in);
void learning_close (struct run *in);
/* Add the estimate of a command to its notes. */
void learning_expect (struct run *in, struct command *sent, const fleet_command *to);
void learning_note_end (struct run *in, const struct command *of, const command_result *result);
/* Give a command that was killed for memory more room. False: that has happened too often. */
bool learning_note_kill (struct run *in, struct command *killed, const command_result *result);

/* ---- idle.c ----------------------------------------------------------------------------------- */

void idle_review (struct run *in, uint64_t now_ns);

/* ---- send.c ----------------------------------------------------------------------------------- */

/* Adapt the number of commands in flight to the hosts and the run times. */
void send_resize (struct run *in);
/* Hand a command to the fleet, with its files and notes. */
void send_command (struct run *in, struct command *sent);

/* ---- detach.c --------------------------------------------------------------------------------- */

/* Leave all commands to the cluster. `options` are the words of the command line in front of the command. */
bool detach_all (struct run *in, char **options, int n_options);
/* Read the result of such a job, and go to its directory. NULL: what is wrong was said. */
struct kept *kept_open (const void *result, size_t size, uint32_t occurrence_s);
/* False: a backup could not be put in place, which was said. */
bool kept_close (struct kept **of);
/* Return the options of the job, which are the kept's. */
char **kept_options (const struct kept *of, int *n);
/* Give the run the shape of the job. */
void kept_shape (struct kept *of, shape *to);
/* Add all its commands to the queue. False: out of memory. */
bool kept_queue (struct kept *of, queue *to);
/* Return true if the cluster has kept an end of this command. */
bool kept_take (struct kept *of, struct command *command, fleet_end *ended);
/* Return true if the files of such an end need converting, and write their log, which may fail: they have version 1,
 * as for version1_convert (), or the directory of the job is gone. */
bool kept_convert (const struct kept *of, uint64_t number, text *log, text *named);
/* Save the user's versions of the files that the kept ends change (backups.h). False: what is wrong was said. */
bool kept_back_up (struct kept *of);
/* The same before a command runs during --attach. */
void kept_prepare_rerun (struct kept *of);
/* Return the receipt with which the commit of a result does the work of kept_settle (). It points to `entry`. */
commit_receipt kept_receipt (const struct kept *of, const struct command *command,
                             const command_result *result, uint64_t *entry);
/* Note that the files of a command are in place, so that a further --attach does not add them again. */
void kept_settle (struct kept *of, const struct command *command, bool has_failed);

/* ---- replay.c --------------------------------------------------------------------------------- */

/* Commit the log of a command that ran on snapshots, or during --attach. After a conflict, its next
 * snapshot has that path. */
void replay_commit (struct run *in, struct command *command, fleet_end *ended);

/* ---- ends.c ----------------------------------------------------------------------------------- */

/* Take the end of a command, and free it. */
void ends_take (struct run *in, struct command *command, fleet_end *ended);
/* The same for what a fleet has returned. */
void ends_take_next (struct run *in, const fleet_end *ended);
/* Take held ends: with -j 1 those whose turn has come, and after --halt those that wait for a trial in vain. */
void ends_take_due (struct run *in);
/* The job has ended, and all commands with it. */
void ends_take_all (struct run *in);
/* Print what no running command comes before, or everything if the order does not matter. */
void ends_print (struct run *in);

/* ---- helpers.c -------------------------------------------------------------------------------- */

/* Say which hosts did not help, and why. Return false if --json could not be written, which was said. */
bool helpers_report (struct run *in, int exit_code);
/* Report once what is already known of that. The run of a driver may last as long as a notebook is open. */
void helpers_report_early (struct run *in);

/* ---- loop.c ----------------------------------------------------------------------------------- */

void loop_run (struct run *in);

#endif
