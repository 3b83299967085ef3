/* One table says what px_main () accepts, what its copies get, and what --px-help lists. */
#include "api/main_settings.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/joining.h"
#include "base/print.h"
#include "core/limits.h"
#include "core/need.h"
#include "wire/text.h"
#include "wire/text.h"

enum { RESULTS_MIB_MAX = 1 << 24 };

static const struct {
    const char *name, *value;
    const char *help; /* NULL = for copies only */
    bool is_for_copies;
    const char *unit;
    unsigned long min, max;
} options[N_OPTIONS] = {
#define OPTION(name_, value_, help_) .name = name_, .value = value_, .help = help_
#define NUMBER(unit_, min_, max_) .unit = unit_, .min = min_, .max = max_
    [HELP] = {OPTION ("--px-help", "", "list these options")},
    [BAR] = {OPTION ("--px-bar", "", "show the progress of jobs on standard error")},
    [REPORT] = {OPTION ("--px-report", "", "print the overhead and the branch numbers at the end")},
    [TUNE] = {OPTION ("--px-tune", "", "use this run as one step of self-tuning")},
    [PROFILE] = {OPTION ("--px-profile", "FILE", "use this tuning profile; 'none' = no profile")},
    [TRY] = {OPTION ("--px-try", "", "test whether the tasks are safe to distribute")},
    [SLOTS] = {OPTION ("--px-slots", "N", "tasks to run at once on this host; default: the CPUs"),
               .is_for_copies = true, NUMBER ("slots", 0, PXI_SLOTS_MAX)},
    [PROCESSES] = {OPTION ("--px-processes", "",
                           "give each slot a process of its own, on all hosts"),
                   .is_for_copies = true},
    [LOCAL] = {OPTION ("--px-local", "N", "start N additional peers on this host"),
               NUMBER ("peers", 0, LOCAL_MAX)},
    [WITH] = {OPTION ("--px-with", "FILE", "ship FILE to remote hosts with the program"),
              .is_for_copies = true},
    [ALSO] = {OPTION ("--px-also", "FILE", "a build of this program for another CPU architecture"),
              .is_for_copies = true},
    [SSH] = {OPTION ("--px-ssh", "HOSTS",
                     "run on these ssh logins, as lab1,lab2; ':' = this host")},
    [SSH_FILE] = {OPTION ("--px-sshloginfile", "FILE", "read such hosts from FILE, one per line")},
    [LAUNCHER] = {OPTION ("--px-launcher", "COMMAND",
                          "use COMMAND in place of ssh; {} is the host")},
    [NOT_HERE] = {OPTION ("--px-not-here", "", "run only the root task on this host")},
    [NEED] = {OPTION ("--px-need", "NEED", "use only hosts that match, such as 'memory>=4G'")},
    [WANT] = {OPTION ("--px-want", "N", "fail unless N other peers can run the program"),
              NUMBER ("peers", 0, PXI_VIEW_MAX)},
    [VERIFY] = {OPTION ("--px-verify", "SHARE",
                        "run a fraction of subtasks (5%) twice, and compare")},
    [PRIORITY] = {OPTION ("--px-priority", "N",
                          "order among your own jobs: higher ones run first")},
    [JOB_NAME] = {OPTION ("--px-job-name", "NAME", "name in job lists; default: the program")},
    [CLUSTER] = {OPTION ("--px-cluster", "NAME", "use another cluster file; 'none' = run alone")},
    [JOIN] = {OPTION ("--px-join", "ADDRESS", "join the cluster of the peer at ADDRESS")},
    [KEY] = {OPTION ("--px-key", "FILE", "the key of that cluster"), .is_for_copies = true},
    [LISTEN] = {OPTION ("--px-listen", "ADDRESS", "address to listen on")},
    [NAME] = {OPTION ("--px-name", "NAME", "the name of this peer")},
    [SERVE] = {OPTION ("--px-serve", "", "act as a worker for other peers, until SIGTERM")},
    [DEVICES] = {OPTION ("--px-devices", "LIST", "OpenCL devices to use, as 'all'; default: none")},
    [STACK_KIB] = {OPTION (STACK_OPTION, "KIB", "stack of a task; default: 8192"),
                   .is_for_copies = true, NUMBER ("KiB", 16, 1 << 20)},
    [INPUT_MIB] = {OPTION ("--px-input-mib", "MIB", "largest input of a task; default: 64"),
                   .is_for_copies = true, NUMBER ("MiB", 1, 1024)},
    [RESULT_MIB] = {OPTION ("--px-result-mib", "MIB", "largest result of a task; default: 64"),
                    .is_for_copies = true, NUMBER ("MiB", 1, 1024)},
    [RESULTS_MIB] = {OPTION ("--px-results-mib", "MIB", "cache of memoized results; default: 64"),
                     .is_for_copies = true, NUMBER ("MiB", 0, RESULTS_MIB_MAX)},
    [DATA_MIB] = {OPTION ("--px-data-mib", "MIB", "memory for resident results; default: 1024"),
                  .is_for_copies = true, NUMBER ("MiB", 1, RESULTS_MIB_MAX)},
    [KEEP_RESULTS] = {OPTION ("--px-keep-results", "DIR", "store memoized results for later runs"),
                      .is_for_copies = true},
    [KEEP_MIB] = {OPTION ("--px-keep-results-mib", "MIB",
                          "maximum size of that directory; default: 1024"),
                  .is_for_copies = true, NUMBER ("MiB", 0, RESULTS_MIB_MAX)},
    [COMPUTE_AGAIN] = {OPTION ("--px-compute-again", "",
                               "ignore memoized results, and replace them")},
    [WITH_PARENT] = {OPTION ("--px-with-parent", "",
                             NULL)}, /* copies do not outlive their program */
};

bool pxi_main_settings_help (const char *program)
{
    static const int order[] = {
        BAR,          TRY,      SLOTS,         PROCESSES, LOCAL,      SSH,         SSH_FILE,
        LAUNCHER,     NOT_HERE, WITH,          ALSO,      NEED,       WANT,        VERIFY,
        PRIORITY,     JOB_NAME, CLUSTER,       JOIN,      KEY,        LISTEN,      NAME,
        SERVE,        DEVICES,  STACK_KIB,     INPUT_MIB, RESULT_MIB, RESULTS_MIB, DATA_MIB,
        KEEP_RESULTS, KEEP_MIB, COMPUTE_AGAIN, PROFILE,   TUNE,       REPORT,      HELP};
    static_assert (sizeof order / sizeof *order == N_OPTIONS - 1, "all but WITH_PARENT");
    printf ("usage: %s [--px-OPTION...] [ARGUMENT...]\n\n"
            "This program runs its tasks on the CPUs of this host, and on all hosts of\n"
            "your cluster. Arguments that do not begin with --px- are its own.\n\n",
            program);
    for (size_t i = 0; i < sizeof order / sizeof *order; i++) {
        const char *name = options[order[i]].name;
        printf ("  %s %-*s%s\n", name, 27 - (int)strlen (name), options[order[i]].value,
                options[order[i]].help);
    }
    printf ("\n'peerd --new-cluster' makes a cluster. 'man 3 px_main' has the exit codes.\n");
    return fflush (stdout) == 0;
}

static bool complain (const char *text, const char *what)
{
    char line[2 * PX_WHY_SIZE];
    snprintf (line, sizeof line, "%s: %s", what, text);
    pxi_print_plain (line);
    fprintf (stderr, "%s\n", line);
    return false;
}

static bool take_number (main_settings *to, int option, const char *text)
{
    char why[64], *end;
    unsigned long *number = to->numbers + option;
    unsigned long min = options[option].min, max = options[option].max;
    errno = 0;
    *number = strtoul (text, &end, 10);
    if (!errno && *text >= '0' && *text <= '9' && !*end && *number >= min && *number <= max)
        return true;
    const char *unit = options[option].unit;
    if (option < STACK_KIB)
        snprintf (why, sizeof why, "expected a number of %s, at most %lu", unit, max);
    else
        snprintf (why, sizeof why, "expected %s, from %lu to %lu", unit, min, max);
    return complain (why, options[option].name);
}

/* Take an option with a value. False: complained. */
static bool take_option (main_settings *to, int option, const char *value)
{
    char why[PX_WHY_SIZE];
    const char *name = options[option].name;
    if (!value)
        return complain ("a value must follow", name);
    if (options[option].is_for_copies) {
        to->copy[to->n_copy++] = name;
        to->copy[to->n_copy++] = value;
    }
    if (option >= N_TEXTS)
        return take_number (to, option, value);
    to->texts[option] = value;
    if (option == NEED)
        return pxi_need_check (value, why) || complain (why, name);
    if (option == VERIFY)
        return pxi_share_read (value, &to->verify) || complain (PXI_SHARE_WANTED, name);
    if (option == JOB_NAME)
        return pxi_text_is_job_name (value) || complain (PXI_JOB_NAME_WANTED, name);
    if (option == PRIORITY)
        return pxi_priority_read (value, &to->priority) || complain (PXI_PRIORITY_WANTED, name);
    if (option == JOIN && to->n_joins == PXI_LISTED_MAX) {
        snprintf (why, sizeof why, "given more than %d times", PXI_LISTED_MAX);
        return complain (why, name);
    }
    if (option == SSH || option == SSH_FILE || option == LAUNCHER) {
        to->hosts[to->n_hosts++] = option == SSH        ? "--ssh"
                                   : option == SSH_FILE ? "--sshloginfile"
                                                        : "--launcher";
        to->hosts[to->n_hosts++] = value;
    } else if (option == JOIN)
        to->join[to->n_joins++] = value;
    else if (option == WITH)
        to->with[to->n_with++] = value;
    else if (option == ALSO)
        to->also[to->n_also++] = value;
    return true;
}

static void take_switch (main_settings *to, int option)
{
    to->numbers[option] = 1;
    if (options[option].is_for_copies)
        to->copy[to->n_copy++] = options[option].name;
}

/* Only self-tuning creates a profile, so in other runs a path that does not exist is a typing error. */
static bool check_profile (const main_settings *of)
{
    char why[PX_WHY_SIZE];
    const char *path = of->texts[PROFILE];
    if (path && strcmp (path, "none") == 0)
        return !of->numbers[TUNE] || complain ("does not go with --px-profile none", "--px-tune");
    if (!path || (*path && of->numbers[TUNE]) || access (path, F_OK) == 0)
        return true;
    snprintf (why, sizeof why, "'%.400s': %s", path, strerror (errno));
    return complain (why, "--px-profile");
}

bool pxi_main_settings_read (main_settings *to, int argc, char **argv)
{
    const unsigned long *given = to->numbers;
    to->n_copy = COPY_WORDS;
    for (int i = 0; i < argc; i++) {
        if (i == 0 || strncmp (argv[i], "--px-", 5) != 0) {
            to->rest[to->n_rest++] = argv[i];
            continue;
        }
        int option = 0;
        while (option < N_OPTIONS && strcmp (argv[i], options[option].name) != 0)
            option++;
        if (option == N_OPTIONS)
            return complain ("no such option: see --px-help", argv[i]);
        if (option >= HELP)
            take_switch (to, option);
        else if (!take_option (to, option, argv[++i])) /* argv ends with NULL */
            return false;
    }
    if (given[SERVE] && given[LOCAL])
        return complain ("does not go with --px-serve", "--px-local");
    if (given[TRY] && (given[SERVE] || to->n_joins || given[LOCAL] || to->texts[KEEP_RESULTS]))
        return complain ("does not go with --px-serve, --px-join, --px-local or --px-keep-results",
                         "--px-try");
    if (to->n_hosts && (given[SERVE] || given[TRY] || given[LOCAL] || to->n_joins ||
                        to->texts[KEY] || to->texts[CLUSTER]))
        return complain ("does not go with --px-serve, --px-try, --px-local, --px-join, --px-key "
                         "or --px-cluster",
                         "--px-ssh");
    return check_profile (to);
}

void pxi_main_settings_find_key (main_settings *of)
{
    if (pxi_joining_key (of->texts[KEY], of->texts[CLUSTER], of->join, of->key) == of->key)
        take_option (of, KEY, of->key);
}
