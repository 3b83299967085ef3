/* One table says what px_main () and px_start () accept, what they forward to other processes, and what --px-help
 * lists. */
#include "api/main_settings.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/joining.h"
#include "base/print.h"
#include "base/spelling.h"
#include "core/limits.h"
#include "core/need.h"
#include "wire/text.h"

#define VARIABLE "PX_OPTIONS"
enum { RESULTS_MIB_DEFAULT = 64, RESULTS_MIB_MAX = 1 << 24 };

static const struct {
    const char *name, *value;
    const char *help; /* NULL = for copies only */
    bool is_for_copies;
    const char *for_daemon,
        *for_up; /* the name for a local peerd, and for peer-up; NULL = not forwarded */
    const char *unit;
    unsigned long min, max;
} options[N_OPTIONS] = {
#define OPTION(name_, value_, help_) .name = name_, .value = value_, .help = help_
#define NUMBER(unit_, min_, max_) .unit = unit_, .min = min_, .max = max_
    [HELP] = {OPTION ("--px-help", "", "list these options")},
    [BAR] = {OPTION ("--px-bar", "", "show the progress of jobs on standard error")},
    [REPORT] = {OPTION ("--px-report", "", "print where the work ran, and the overhead")},
    [TUNE] = {OPTION ("--px-tune", "", "tune each loop's worker limit over repeated runs")},
    [PROFILE] = {OPTION ("--px-profile", "FILE", "use this tuning profile; 'none' = no profile")},
    [NO_LEARN] = {OPTION ("--px-no-learn", "", "neither use nor save task costs of earlier runs")},
    [TRY] = {OPTION ("--px-try", "", "test whether the tasks are safe to distribute")},
    [SLOTS] = {OPTION ("--px-slots", "N", "tasks to run at once; default: one per CPU"),
               .is_for_copies = true, NUMBER ("slots", 0, PXI_SLOTS_MAX)},
    [PROCESSES] = {OPTION ("--px-processes", "",
                           "run tasks in processes, not threads, on all hosts"),
                   .is_for_copies = true},
    [LOCAL] = {OPTION ("--px-local", "N", "start N additional peers on this host"),
               NUMBER ("peers", 0, LOCAL_MAX)},
    [WITH] = {OPTION ("--px-with", "FILE", "ship FILE to remote hosts with the program"),
              .is_for_copies = true},
    [ALSO] = {OPTION ("--px-also", "FILE", "also ship FILE, a build for another CPU architecture"),
              .is_for_copies = true},
    [SSH] = {OPTION ("--px-ssh", "HOSTS", "ssh logins to use, like lab1,lab2; ':' = this host"),
             .for_up = "--ssh"},
    [SSH_FILE] = {OPTION ("--px-sshloginfile", "FILE", "read ssh logins from FILE, one per line"),
                  .for_up = "--sshloginfile"},
    [LAUNCHER] = {OPTION ("--px-launcher", "COMMAND",
                          "use COMMAND in place of ssh; {} is the host"),
                  .for_up = "--launcher"},
    [NOT_HERE] = {OPTION ("--px-not-here", "",
                          "use only other peers, unless a loop needs this one")},
    [NO_SNAPSHOT] = {OPTION ("--px-no-snapshot", "",
                             "run parallel loops locally, so no memory is shipped")},
    [NEST_LOOPS] = {OPTION ("--px-nest-loops", "", "also run nested parallel loops in parallel")},
    [NEED] = {OPTION ("--px-need", "NEED", "use only hosts that match, such as 'memory>=4G'")},
    [WANT] = {OPTION ("--px-want", "N", "fail unless N other peers can run the program"),
              NUMBER ("peers", 0, PXI_VIEW_MAX)},
    [VERIFY] = {OPTION ("--px-verify", "SHARE",
                        "rerun SHARE of subtasks (like 5%) and compare results")},
    [PRIORITY] = {OPTION ("--px-priority", "N", "priority among your own jobs: higher runs first")},
    [JOB_NAME] = {OPTION ("--px-job-name", "NAME", "name of the job; default: the program's name")},
    [CLUSTER] = {OPTION ("--px-cluster", "NAME",
                         "use the cluster of this name; 'none' = run alone")},
    [JOIN] = {OPTION ("--px-join", "ADDRESS", "join the cluster of the peer at ADDRESS")},
    [KEY] = {OPTION ("--px-key", "FILE", "key file of the cluster that --px-join joins"),
             .is_for_copies = true, .for_daemon = "--key"},
    [LISTEN] = {OPTION ("--px-listen", "ADDRESS", "address to listen on")},
    [TRANSPORT] = {OPTION ("--px-transport", "NAME",
                           "network transport: streams (the default) or zeromq"),
                   .is_for_copies = true, .for_daemon = "--transport", .for_up = "--transport"},
    [NAME] = {OPTION ("--px-name", "NAME", "the name of this peer")},
    [SERVE] = {OPTION ("--px-serve", "", "act as a worker for other peers, until SIGTERM")},
    [DEVICES] = {OPTION ("--px-devices", "LIST",
                         "OpenCL devices to use, such as 'all'; default: none")},
    [STACK_KIB] = {OPTION (STACK_OPTION, "KIB", "stack size of a task; default: 8192"),
                   .is_for_copies = true, NUMBER ("KiB", 16, 1 << 20), .for_daemon = "--stack-kib"},
    [INPUT_MIB] = {OPTION ("--px-input-mib", "MIB", "largest input of a task; default: 64"),
                   .is_for_copies = true, NUMBER ("MiB", 1, 1024), .for_daemon = "--input-mib"},
    [RESULT_MIB] = {OPTION ("--px-result-mib", "MIB", "largest result of a task; default: 64"),
                    .is_for_copies = true, NUMBER ("MiB", 1, 1024), .for_daemon = "--result-mib"},
    [RESULTS_MIB] = {OPTION ("--px-results-mib", "MIB",
                             "cache size for memoized results; default: 64"),
                     .is_for_copies = true, NUMBER ("MiB", 0, RESULTS_MIB_MAX),
                     .for_daemon = "--results-mib"},
    [DATA_MIB] = {OPTION ("--px-data-mib", "MIB",
                          "memory for results kept on workers; default: 1024"),
                  .is_for_copies = true, NUMBER ("MiB", 1, RESULTS_MIB_MAX),
                  .for_daemon = "--data-mib"},
    [KEEP_RESULTS] = {OPTION ("--px-keep-results", "DIR", "store memoized results for later runs"),
                      .is_for_copies = true, .for_daemon = "--keep-results"},
    [KEEP_MIB] = {OPTION ("--px-keep-results-mib", "MIB",
                          "maximum size of the directory of --px-keep-results; default: 1024"),
                  .is_for_copies = true, NUMBER ("MiB", 0, RESULTS_MIB_MAX),
                  .for_daemon = "--keep-results-mib"},
    [COMPUTE_AGAIN] = {OPTION ("--px-compute-again", "",
                               "recompute memoized results instead of reusing them")},
    [WITH_PARENT] = {OPTION ("--px-with-parent", "",
                             NULL)}, /* copies do not outlive their program */
};

bool pxi_main_settings_help (const char *program)
{
    static const struct {
        int option;
        const char *heading; /* of the group that begins with it */
    } order[] = {{SLOTS, "This host"},
                 {PROCESSES, NULL},
                 {DEVICES, NULL},
                 {NOT_HERE, NULL},
                 {NEST_LOOPS, NULL},
                 {SERVE, NULL},
                 {NAME, NULL},
                 {LISTEN, NULL},
                 {CLUSTER, "Choosing hosts"},
                 {JOIN, NULL},
                 {KEY, NULL},
                 {TRANSPORT, NULL},
                 {SSH, NULL},
                 {SSH_FILE, NULL},
                 {LAUNCHER, NULL},
                 {LOCAL, NULL},
                 {NEED, NULL},
                 {WANT, NULL},
                 {WITH, "What is sent to other hosts"},
                 {ALSO, NULL},
                 {NO_SNAPSHOT, NULL},
                 {BAR, "Jobs"},
                 {JOB_NAME, NULL},
                 {PRIORITY, NULL},
                 {TRY, "Checking and tuning"},
                 {VERIFY, NULL},
                 {REPORT, NULL},
                 {TUNE, NULL},
                 {PROFILE, NULL},
                 {NO_LEARN, NULL},
                 {STACK_KIB, "Memory and stored results"},
                 {INPUT_MIB, NULL},
                 {RESULT_MIB, NULL},
                 {DATA_MIB, NULL},
                 {RESULTS_MIB, NULL},
                 {KEEP_RESULTS, NULL},
                 {KEEP_MIB, NULL},
                 {COMPUTE_AGAIN, NULL},
                 {HELP, "Other options"}};
    static_assert (sizeof order / sizeof *order == N_OPTIONS - 1, "all but WITH_PARENT");
    printf ("Examples:\n"
            "  # Run on two ssh logins that have nothing installed, and show the progress\n"
            "  %s --px-ssh lab1,lab2 --px-bar\n"
            "  # Test on this host whether the tasks are safe to distribute\n"
            "  %s --px-try\n\n"
            "Usage: %s [--px-OPTION...] [ARGUMENT...]\n"
            "This program runs its tasks on the CPUs of this host, and on all hosts of\n"
            "your cluster. Arguments without the prefix --px- go to the program itself.\n",
            program, program, program);
    for (size_t i = 0; i < sizeof order / sizeof *order; i++) {
        const int option = order[i].option;
        const char *name = options[option].name;
        if (order[i].heading)
            printf ("\n%s:\n", order[i].heading);
        printf ("  %s %-*s%s\n", name, 26 - (int)strlen (name), options[option].value,
                options[option].help);
    }
    printf ("\nThe environment variable " VARIABLE " can hold these options, too.\n"
            "'peerd --new-cluster' makes a cluster. 'man 3 px_main' has the exit codes.\n");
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

static void forward (const char **words, int *n, const char *name, const char *value)
{
    if (!name)
        return;
    words[(*n)++] = name;
    words[(*n)++] = value;
}

/* Take an option with a value. False: complained. */
static bool take_option (main_settings *to, int option, const char *value)
{
    char why[PX_WHY_SIZE];
    const char *name = options[option].name;
    if (!value)
        return complain ("a value must follow", name);
    forward (to->copy, &to->n_copy, options[option].is_for_copies ? name : NULL, value);
    forward (to->daemon, &to->n_daemon, options[option].for_daemon, value);
    forward (to->up, &to->n_up, options[option].for_up, value);
    if (option >= N_TEXTS)
        return take_number (to, option, value);
    to->texts[option] = value;
    if (option == NEED)
        return pxi_need_check (value, why) || complain (why, name);
    if (option == VERIFY)
        return pxi_share_read (value, &to->verify) || complain (PXI_SHARE_WANTED, name);
    if (option == JOB_NAME)
        return pxi_text_is_job_name (value) || complain (PXI_JOB_NAME_WANTED, name);
    if (option == TRANSPORT)
        return pxi_transport_exists (value) || complain ("expected " PXI_TRANSPORTS, name);
    if (option == PRIORITY)
        return pxi_priority_read (value, &to->priority) || complain (PXI_PRIORITY_WANTED, name);
    if (option == JOIN && to->n_joins == PXI_LISTED_MAX) {
        snprintf (why, sizeof why, "given more than %d times", PXI_LISTED_MAX);
        return complain (why, name);
    }
    if (option == SSH || option == SSH_FILE || option == LAUNCHER)
        to->has_hosts = true;
    else if (option == JOIN)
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
        return !of->numbers[TUNE] ||
               complain ("cannot be combined with --px-profile none", "--px-tune");
    if (!path || (*path && of->numbers[TUNE]) || access (path, F_OK) == 0)
        return true;
    snprintf (why, sizeof why, "'%.400s': %s", path, strerror (errno));
    return complain (why, "--px-profile");
}

static bool complain_of_unknown (const char *word, bool is_in_variable)
{
    char why[PX_WHY_SIZE], hint[128];
    const size_t prefix_size = strlen ("--px-");
    pxi_spelling meant = {.typed = word + prefix_size};
    for (int i = 0; i < N_OPTIONS; i++)
        pxi_spelling_consider (&meant, options[i].name + prefix_size);
    const bool is_close = pxi_spelling_print (&meant, "--px-", hint, sizeof hint);
    if (is_close && !meant.distance && strchr (word, '='))
        return complain ("write a space instead of '=' between an option and its value", word);
    snprintf (why, sizeof why, "no such option%s%s", is_in_variable ? " in " VARIABLE : "",
              is_close
                  ? hint
                  : "; --px-ssh HOSTS uses ssh logins, --px-slots N limits the local CPUs, and "
                    "--px-help lists all options");
    return complain (why, word);
}

/* Read words that end with NULL. Those that are no options are the program's own, if it may have any. */
static bool read_words (main_settings *to, char **words, int n, bool has_own)
{
    for (int i = 0; i < n; i++) {
        if (strncmp (words[i], "--px-", 5) != 0) {
            if (!has_own)
                return complain (VARIABLE " may contain only options: see --px-help", words[i]);
            to->rest[to->n_rest++] = words[i];
            continue;
        }
        int option = 0;
        while (option < N_OPTIONS && strcmp (words[i], options[option].name) != 0)
            option++;
        if (option == N_OPTIONS)
            return complain_of_unknown (words[i], !has_own);
        to->has_options = true;
        if (option >= HELP)
            take_switch (to, option);
        else if (!take_option (to, option, words[++i]))
            return false;
    }
    return true;
}

/* Split `text` in place, at white space outside of single and double quotes. Return the number of words; -1 = a quote
 * is not closed. */
static int split (char *text, char **words)
{
    int n = 0;
    char quote = 0, *to = text;
    bool is_in_word = false;
    for (const char *at = text; *at; at++) {
        const char next = *at;
        const bool is_space = !quote && isspace ((unsigned char)next);
        if (!is_space && !is_in_word)
            words[n++] = to;
        if (is_space && is_in_word)
            *to++ = '\0';
        is_in_word = !is_space;
        if (quote ? next == quote : next == '\'' || next == '"')
            quote = (char)(quote ? 0 : next);
        else if (!is_space)
            *to++ = next;
    }
    *to = '\0';
    return quote ? -1 : n;
}

/* Local copies get their options from the program that starts them. */
static const char *variable_for (int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp (argv[i], options[WITH_PARENT].name) == 0)
            return "";
    }
    const char *text = secure_getenv (VARIABLE);
    return text ? text : "";
}

static bool check_combination (const main_settings *to)
{
    const unsigned long *given = to->numbers;
    if (given[SERVE] && given[LOCAL])
        return complain ("cannot be combined with --px-serve", "--px-local");
    if (given[TRY] && (given[SERVE] || to->n_joins || given[LOCAL] || to->texts[KEEP_RESULTS]))
        return complain (
            "cannot be combined with --px-serve, --px-join, --px-local or --px-keep-results",
            "--px-try");
    if (to->has_hosts && (given[SERVE] || given[TRY] || given[LOCAL] || to->n_joins ||
                          to->texts[KEY] || to->texts[CLUSTER]))
        return complain ("cannot be combined with --px-serve, --px-try, --px-local, --px-join, "
                         "--px-key or --px-cluster",
                         "--px-ssh");
    return check_profile (to);
}

int pxi_main_settings_init (main_settings *to, int argc, char **argv)
{
    const char *variable = variable_for (argc, argv);
    const size_t n_max = (size_t)argc + strlen (variable) + 2;
    char **words = calloc (n_max, sizeof *words);
    *to = (main_settings){.numbers[RESULTS_MIB] = RESULTS_MIB_DEFAULT,
                          .variable = strdup (variable),
                          .rest = calloc (n_max, sizeof *to->rest),
                          .with = calloc (n_max, sizeof *to->with),
                          .also = calloc (n_max, sizeof *to->also),
                          .copy = calloc (n_max + COPY_WORDS + 3, sizeof *to->copy),
                          .daemon = calloc (n_max + DAEMON_WORDS + 2, sizeof *to->daemon),
                          .up = calloc (n_max, sizeof *to->up),
                          .n_daemon = DAEMON_WORDS,
                          .n_copy = COPY_WORDS,
                          .lock = PTHREAD_MUTEX_INITIALIZER};
    if (!words || !to->variable || !to->rest || !to->with || !to->also || !to->copy ||
        !to->daemon || !to->up) {
        free (words);
        return EXIT_OPEN;
    }
    if (argc)
        to->rest[to->n_rest++] = argv[0];
    const int n = split (to->variable, words);
    const bool is_right = (n >= 0 || complain ("a quote is not closed", VARIABLE)) &&
                          read_words (to, words, n, false) &&
                          read_words (to, argv + 1, argc - 1, true) && check_combination (to);
    free (words);
    return is_right ? 0 : EXIT_USAGE;
}

void pxi_main_settings_fini (main_settings *settings)
{
    free (settings->up);
    free (settings->daemon);
    free (settings->copy);
    free (settings->also);
    free (settings->with);
    free (settings->rest);
    free (settings->variable);
}

static void note_slow (const char *notice)
{
    fprintf (stderr, "%s: %s\n", program_invocation_short_name, notice);
}

void pxi_main_settings_find_key (main_settings *of)
{
    const char *key =
        pxi_joining_key (of->texts[KEY], of->texts[CLUSTER], of->join, note_slow, of->key);
    if (of->numbers[LOCAL] && !of->n_joins && !of->texts[CLUSTER] && !of->texts[LISTEN])
        key = pxi_joining_local_key (key, of->texts[TRANSPORT], of->key);
    if (key == of->key)
        take_option (of, KEY, of->key);
}
