/* The options of a program of px_main () or px_start (), and what it has learnt while it runs. */
#ifndef PXI_API_MAIN_SETTINGS_H
#define PXI_API_MAIN_SETTINGS_H

#include <limits.h>
#include <pthread.h>
#include <stdbool.h>

#include "api/console.h"
#include "net/transport.h"

#define STACK_OPTION "--px-stack-kib"
enum { LOCAL_MAX = 64 };
enum { EXIT_OPEN = 1, EXIT_USAGE = 2, EXIT_NOBODY = 5, EXIT_IMPURE = 6 };

/* Options: texts, then numbers, of which the last are sizes, then those without a value. */
enum {
    LISTEN,
    NAME,
    KEY,
    CLUSTER,
    DEVICES,
    KEEP_RESULTS,
    NEED,
    VERIFY,
    PRIORITY,
    JOB_NAME,
    PROFILE,
    JOIN,
    WITH,
    ALSO,
    SSH,
    SSH_FILE,
    LAUNCHER,
    TRANSPORT,
    N_TEXTS
};
enum {
    SLOTS = N_TEXTS,
    LOCAL,
    WANT,
    STACK_KIB,
    INPUT_MIB,
    RESULT_MIB,
    RESULTS_MIB,
    DATA_MIB,
    KEEP_MIB
};
enum {
    HELP = KEEP_MIB + 1,
    BAR,
    REPORT,
    TUNE,
    NO_LEARN,
    PROCESSES,
    TRY,
    SERVE,
    COMPUTE_AGAIN,
    NOT_HERE,
    NO_SNAPSHOT,
    NEST_LOOPS,
    WITH_PARENT,
    N_OPTIONS
};

/* The words before the forwarded options, in the command lines of a local copy and of a local peerd. */
enum { COPY_WORDS = 7, DAEMON_WORDS = 13 };

typedef struct main_settings {
    bool is_tried;    /* this is the run of --px-try with other peers, or one of these */
    bool is_started;  /* by px_start () */
    bool is_plugin;   /* px_start () was called by a plugin (plugin.h) */
    bool has_options; /* at least one is given */
    char *variable;   /* the words of PX_OPTIONS, each with a NUL; NULL = none */
    const char *texts[N_TEXTS];
    /* 0 = the default, or none; 1 for an option without a value */
    unsigned long numbers[N_OPTIONS];
    char key[PATH_MAX]; /* the usual cluster file, if it is the key of the peers to join */
    double verify;
    int32_t priority;
    const char *join[PXI_LISTED_MAX + 1];
    int n_joins;
    /* Each list ends with NULL. The last three are command lines: of local copies, of a local peerd and of peer-up. */
    const char **with, **also, **copy, **daemon, **up;
    int n_with, n_also, n_copy, n_daemon, n_up;
    bool has_hosts; /* peer-up is to start hosts */
    pxi_console console;
    char **rest; /* the program's own arguments, its name first */
    int n_rest;
    pthread_mutex_t lock;   /* for the fields below, which the peer's log sets */
    bool has_impure;        /* two results of a subtask differ */
    bool lacks_peers;       /* a job has failed because fewer than wanted can run it */
    char help[PX_WHY_SIZE]; /* which peers were not used by the latest job that missed any */
} main_settings;

/* Read the options in PX_OPTIONS and among the arguments, and keep the other arguments in `rest`. Return 0, or print
 * what is wrong and return an exit code. Call pxi_main_settings_fini () in both cases. */
int pxi_main_settings_init (main_settings *to, int argc, char **argv);
void pxi_main_settings_fini (main_settings *settings);
/* If no key is given, take the usual cluster file for peers to join that want one, or make one for local copies. */
void pxi_main_settings_find_key (main_settings *of);
/* List the options on standard output. False: they could not be written. */
bool pxi_main_settings_help (const char *program);

#endif
