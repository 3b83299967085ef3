/* The table of options serves the command line and the configuration file. Flags win over the file. */
#include "peerd/settings.h"

#include <stdio.h>
#include <string.h>

#include "base/boolean.h"
#include "base/error.h"
#include "base/names.h"
#include "cli/cluster.h"
#include "core/limits.h"
#include "cli/hints.h"
#include "cli/say.h"

enum { DETECT_MIN_MS = PXI_DETECT_MIN_NS / PXI_MS, DETECT_MAX_MS = PXI_DETECT_MAX_NS / PXI_MS };

#define MEMORY_MIN (32.0 * (1 << 20)) /* an executor without a task takes 10 MiB */
#define MEMORY_MAX (1024.0 * (1 << 30))

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    {TEXT ("listen", AT (listen), "ADDRESS",
           "address to listen on; default tcp://127.0.0.1:* (loopback, any free port)")},
    {TEXT ("announce", AT (announce), "ADDRESS",
           "address that other peers should connect to, if it differs from --listen, for example "
           "because of port forwarding")},
    {LIST ("join", AT (join), "ADDRESS", "address of any peer of the cluster (repeatable)")},
    {TEXT ("hosts", AT (hosts), "FILE",
           "file of addresses to join, one per line; # starts a comment")},
    {NUMBER ("beacon", AT (beacon), "PORT", 1, 65535,
             "discover peers on the local network through UDP broadcasts on PORT")},
    KEY_ENTRY (AT (key)),
    {TEXT ("new-key", AT (new_key), "FILE", "create a key file for a new cluster, and exit")},
    CLUSTER_ENTRY (AT (cluster), "--listen, --join, --hosts, --beacon or --key"),
    {FLAG ("new-cluster", AT (new_cluster),
           "create a cluster file with a new key and this host's address, and run as the cluster's "
           "first peer")},
    {TEXT ("remove-host", AT (remove_host), "HOST",
           "remove HOST from the running cluster for good, and exit. HOST is the name of a peer or "
           "of a host, or an address")},
    {TEXT ("add-host", AT (add_host), "HOST",
           "let a removed HOST join the cluster again, and exit")},
    {FLAG ("add-key", AT (add_key),
           "start a key rotation: add a new key to the cluster file (or the --key file), and exit. "
           "Peers use the newest key, and still accept the older ones")},
    {FLAG ("drop-old-keys", AT (drop_old_keys),
           "finish a key rotation: remove all keys but the newest, and exit")},
    {LIST ("module", AT (modules), "FILE",
           "load a shared object that contains tasks (repeatable)")},
    {TEXT (
        "programs", AT (programs), "any|loaded|none",
        "which code this peer may run: 'any' (the default) allows --module files and programs that "
        "other peers send; 'loaded' allows only --module files; 'none' allows nothing. If the "
        "cluster has no key, only your own user on this host can send programs")},
    {TEXT ("commands", AT (commands), "yes|no",
           "whether to accept commands from 'peer-run -- COMMAND'. Refusing them is not a sandbox, "
           "because a program that a peer sends can still start commands")},
    {NUMBER ("slots", AT (slots), "N", 1, 1024,
             "number of tasks to run at once; default: the number of CPUs")},
    {LIST ("attribute", AT (attributes), "NAME=VALUE",
           "label this host, such as gpu=a100, for the constraints of 'peer-run --need' "
           "(repeatable)")},
    DEVICES_ENTRY (AT (devices), "all"),
    {TEXT ("name", AT (name), "NAME", "name of this peer; it must be unique in the cluster")},
    {TEXT (
        "config", AT (config), "FILE",
        "read options from FILE, as lines 'option = value'; the command line overrides the file")},
    {TEXT ("ready-file", AT (ready_file), "FILE",
           "write this peer's address to FILE once it accepts connections")},
    {REAL ("load-max", AT (load_max), "LOAD", 0, 1e6,
           "accept no new tasks while other programs keep the load average above LOAD")},
    {TEXT ("http", AT (http), "ADDRESS:PORT",
           "serve the dashboard and Prometheus metrics, for example on 127.0.0.1:8080. On any "
           "address other than loopback, clients need the access token (see --http-token)")},
    {TEXT ("http-token", AT (http_token), "FILE",
           "file with the dashboard's access token, created if it is missing; default "
           "~/.config/peerexec/http-token")},
    {TEXT ("busy-file", AT (busy_file), "FILE", "accept no new tasks while FILE exists")},
    {FLAG ("desktop", AT (desktop),
           "run tasks at idle priority, suspend them while somebody uses this host, and accept no "
           "tasks on battery power")},
    {REAL ("hand-back-after", AT (hand_back_s), "SECONDS", 0.1, 1e7,
           "with --desktop: move tasks to other hosts once they have been suspended this long; "
           "default 30")},
    {LIST ("share", AT (shares), "USER=WEIGHT",
           "give USER this weight when the host's slots are divided among users; other users have "
           "weight 1 (repeatable)")},
    {REAL ("preempt-after", AT (preempt_s), "SECONDS", 0, 1e7,
           "when a user has waited this long for a fair share of the slots, suspend another user's "
           "task to make room; default 5, 0 = never")},
    {NUMBER ("detect-ms", AT (detect_ms), "MS", DETECT_MIN_MS, DETECT_MAX_MS,
             "declare an unresponsive peer dead after this time; of two peers, the longer time "
             "counts; default: as in the cluster file, or 2500")},
    STACK_ENTRY (AT (stack_kib)),
    SIZE_ENTRIES (AT (input_mib), AT (result_mib)),
    RESULTS_ENTRIES (AT (results_mib), AT (keep_results), AT (keep_results_mib)),
    DATA_ENTRY (AT (data_mib)),
    {REAL ("keep-outcomes", AT (keep_outcomes_h), "HOURS", 0.001, 8760,
           "how long to store the results of detached jobs; default 24")},
    {NUMBER ("keep-outcomes-mib", AT (keep_outcomes_mib), "MIB", 1, 1 << 20,
             "disk quota for the results of detached jobs; the largest result is evicted first; "
             "default 4096")},
    {TEXT ("journal", AT (journal), "DIR",
           "save the state of jobs in DIR, so that they survive a power cut. Each peer needs its "
           "own directory")},
    {NUMBER ("drain-ms", AT (drain_ms), "MS", 0, 86400000,
             "how long running tasks may continue after SIGTERM; default 30000")},
    {NUMBER ("idle-exit", AT (idle_s), "SECONDS", 1, 31536000,
             "exit after this long without a task; default: never")},
    {TEXT ("idle-file", AT (idle_file), "FILE",
           "with --idle-exit: exit only when all peers that use the same FILE are idle, so that "
           "they exit together")},
    {FLAG ("no-speculation", AT (no_speculation),
           "do not start duplicates of slow subtasks; lost subtasks are still retried")},
    {FLAG ("in-process", AT (in_process),
           "run tasks inside the daemon. Latency is lower, but a task that crashes takes the "
           "daemon down")},
    {MEMORY (
        "job-memory", AT (job_memory), "SIZE", MEMORY_MIN, MEMORY_MAX,
        "memory limit for all processes of a job on this host, such as 500M or 4G; default: none")},
    {NUMBER ("job-processes", AT (job_processes), "N", 1, 4000,
             "maximum number of processes of a job on this host; default: no limit")},
    {REAL ("task-seconds", AT (task_seconds), "SECONDS", 0.1, 1e7,
           "maximum time that a task may run without finishing or waiting for subtasks; default: "
           "no limit")},
    {NUMBER ("task-files", AT (task_files), "N", 32, 1048576,
             "maximum number of open files of each process that runs tasks")},
    {TEXT ("task-user", AT (task_user), "USER",
           "run tasks as USER, so that they cannot read the key; requires starting peerd as root")},
    {TEXT ("task-group", AT (task_group), "GROUP",
           "isolate users from each other: run each user's tasks under a separate account that "
           "belongs to GROUP; requires root, like --task-user")},
    {FLAG ("confine", AT (confine),
           "prevent tasks from signalling other processes and from gaining privileges; sudo and "
           "ping then fail in tasks")},
    TRANSPORT_ENTRY (AT (transport)),
    {FLAG ("tcp-only", AT (tcp_only),
           "use TCP instead of Unix sockets, even for peers on the same host")},
    {TEXT ("log-level", AT (log_level), "error|warning|notice|info|debug",
           "verbosity of the log; default notice")},
    {TEXT ("log-file", AT (log_file), "FILE",
           "append the log to FILE, which is reopened on SIGHUP; default: standard error")},
};

static const option_table TABLE = {
    .program = "peerd",
    .usage = "[OPTION]...",
    .purpose = "The peerexec daemon: runs tasks for the other hosts of its cluster.",
    .examples = "# Create a cluster. Other hosts get a copy of its file, and run 'peerd'\n"
                "peerd --new-cluster\n"
                "# Lend two CPUs of a workstation, but only while nobody uses it\n"
                "peerd --slots 2 --desktop\n"
                "# Join a cluster without a cluster file\n"
                "peerd --key cluster.key --listen 'tcp://*:7000' --join tcp://10.0.0.5:7000\n",
    .groups =
        (const option_group[]){
            {"Joining a cluster", "new-cluster cluster join hosts beacon name"},
            {"Removing a host", "remove-host add-host"},
            {"Keys", "key new-key add-key drop-old-keys"},
            {"Network", "listen announce transport tcp-only detect-ms"},
            {"What this host offers",
             "slots attribute devices module programs commands no-speculation"},
            {"Sharing the host", "desktop hand-back-after load-max busy-file share preempt-after"},
            {"Limits and isolation of tasks",
             "job-memory job-processes task-seconds task-files task-user task-group confine "
             "in-process stack-kib input-mib result-mib"},
            {"Stored results", "results-mib keep-results keep-results-mib data-mib keep-outcomes "
                               "keep-outcomes-mib journal"},
            {"Starting and stopping", "config ready-file drain-ms idle-exit idle-file"},
            {"Monitoring", "http http-token log-level log-file"},
            {NULL, NULL}},
    .main_options = "slots listen join config http log-file",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .epilogue =
        "SIGTERM or SIGINT drains the peer: it returns tasks that have not started, and "
        "finishes the\n"
        "others within --drain-ms. A second signal exits immediately. SIGHUP reloads "
        "--config, the modules\n"
        "and the key, and reopens --log-file. SIGQUIT logs the peer's state.\n"
        "Exit codes: 0 stopped by a signal, or idle; 1 could not start (port in use, name taken, "
        "invalid module);\n"
        "2 invalid options or configuration, or the host was removed from the cluster.\n",
};

int settings_read (int argc, char **argv, struct settings *to, char why[CONFIG_WHY_SIZE])
{
    struct settings flags = {0};
    int first;
    why[0] = '\0';
    options_end end = options_parse (&TABLE, argc, argv, false, &flags, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? 0 : EXIT_USAGE;
    if (first < argc) {
        char hint[HINT_SIZE];
        snprintf (why, CONFIG_WHY_SIZE, "%.200s: unexpected argument%s", argv[first],
                  hint_for_argument (&TABLE, argv[first], hint));
        return EXIT_USAGE;
    }
    if (flags.config && !config_read (&TABLE, flags.config, to, &to->texts, why))
        return EXIT_USAGE;
    /* Once more over what the file said: flags win, lists of flags replace lists of the file. */
    if (flags.join.n)
        to->join.n = 0;
    if (flags.modules.n)
        to->modules.n = 0;
    if (flags.attributes.n)
        to->attributes.n = 0;
    if (flags.shares.n)
        to->shares.n = 0;
    options_parse (&TABLE, argc, argv, false, to, &first);
    if (to->hosts && !hosts_read (to->hosts, &to->join, &to->texts, why))
        return EXIT_USAGE;
    return -1;
}

/* Return true for an option that px_peer_reload () or peerd take over, or that is of no account once the peer is
 * open. */
static bool is_live (const char *name, const struct settings *opened)
{
    static const char *const names[] = {"add-key",       "attribute",     "busy-file", "config",
                                        "drain-ms",      "drop-old-keys", "hosts",     "job-memory",
                                        "job-processes", "join",          "load-max",  "log-level",
                                        "module",        "new-cluster",   "new-key",   "share",
                                        "task-files",    "task-seconds",  NULL};
    return pxi_names_find (names, name) >= 0 && !(opened->in_process && !strcmp (name, "module"));
}

static bool is_same_text (const char *a, const char *b)
{
    return a == b || (a && b && !strcmp (a, b));
}

static bool is_same (const option_entry *entry, const struct settings *one,
                     const struct settings *other)
{
    static const size_t sizes[] = {[OPTION_FLAG] = sizeof (bool),
                                   [OPTION_NUMBER] = sizeof (uint64_t),
                                   [OPTION_REAL] = sizeof (double),
                                   [OPTION_MEMORY] = sizeof (uint64_t)};
    const void *a = (const char *)one + entry->offset, *b = (const char *)other + entry->offset;
    if (entry->kind == OPTION_TEXT || entry->kind == OPTION_CHOICE)
        return is_same_text (*(const char *const *)a, *(const char *const *)b);
    if (entry->kind != OPTION_LIST)
        return memcmp (a, b, sizes[entry->kind]) == 0;
    const list_option *list = a, *others = b;
    bool same = list->n == others->n;
    for (uint32_t i = 0; same && i < list->n; i++)
        same = is_same_text (list->items[i], others->items[i]);
    return same;
}

void settings_fixed (const struct settings *opened, const struct settings *wanted, char *names,
                     size_t size)
{
    size_t at = 0;
    names[0] = '\0';
    for (size_t i = 0; i < TABLE.n_entries && at < size; i++) {
        const option_entry *entry = &ENTRIES[i];
        if (!is_live (entry->name, opened) && !is_same (entry, opened, wanted))
            at += (size_t)snprintf (names + at, size - at, "%s%s", at ? ", " : "", entry->name);
    }
}

/* Some settings that the library takes as numbers are texts of the user: their values are checked here. */

static bool parse_level (const char *text, px_log_level *level, char *why)
{
    static const char *const names[] = {"error", "warning", "notice", "info", "debug", NULL};
    int found = pxi_names_find (names, text);
    *level = (px_log_level)found;
    return found >= 0 ||
           !pxi_fail (PX_ECONFIG, why,
                      "--log-level: '%.64s' is not one of error, warning, notice, info, debug",
                      text);
}

static bool parse_programs (const struct settings *from, px_programs *programs, char *why)
{
    static const char *const names[] = {[PX_PROGRAMS_LOADED] = "loaded",
                                        [PX_PROGRAMS_ANY] = "any",
                                        [PX_PROGRAMS_NONE] = "none",
                                        NULL};
    *programs = from->in_process ? PX_PROGRAMS_LOADED : PX_PROGRAMS_ANY;
    if (!from->programs)
        return true;
    int found = pxi_names_find (names, from->programs);
    *programs = (px_programs)found;
    if (found < 0)
        return !pxi_fail (PX_ECONFIG, why, "--programs: '%.64s' is not one of any, loaded, none",
                          from->programs);
    return found != PX_PROGRAMS_ANY || !from->in_process ||
           !pxi_fail (PX_ECONFIG, why,
                      "--in-process cannot be combined with --programs any: programs that other "
                      "peers send need their own processes");
}

static bool parse_commands (const struct settings *from, const char **refuse, char *why)
{
    bool accepts = true;
    const bool is_read = !from->commands || pxi_boolean_read (from->commands, &accepts);
    *refuse = accepts ? NULL : "command";
    if (is_read)
        return true;
    return !pxi_fail (PX_ECONFIG, why, "--commands: '%.64s' is neither yes nor no", from->commands);
}

/* True: the combination makes sense. */
static bool check_limits (const struct settings *from, char *why)
{
    bool any = from->job_memory || from->job_processes || from->task_seconds > 0 ||
               from->task_files || from->task_user || from->confine;
    if (from->in_process && (from->desktop || from->task_group))
        return !pxi_fail (PX_ECONFIG, why,
                          "--in-process cannot be combined with --desktop or --task-group, which "
                          "need tasks in separate processes");
    if (from->task_user && from->task_group)
        return !pxi_fail (PX_ECONFIG, why,
                          "--task-user cannot be combined with --task-group: remove one of them");
    if (!any || !from->in_process)
        return true;
    return !pxi_fail (PX_ECONFIG, why,
                      "--in-process: tasks that run inside the daemon cannot have limits, so "
                      "remove either --in-process or the limits (--job-memory, --job-processes, "
                      "--task-seconds, --task-files, --task-user, --confine)");
}

/* Programs learn from a further attribute where the page is. The list lasts until the next call. */
static const char *const *list_attributes (const struct settings *from)
{
    static const char *all[LIST_MAX + 2];
    static char page[64];
    const char *port = from->http ? strrchr (from->http, ':') : NULL;
    size_t n = from->attributes.n;
    memcpy (all, from->attributes.items, n * sizeof *all);
    if (port && port[1] != '*' && !strpbrk (from->http, " =<>!") &&
        snprintf (page, sizeof page, "px-page=%s", from->http) < (int)sizeof page)
        all[n++] = page;
    all[n] = NULL;
    return n ? all : NULL;
}

bool peer_options_fill (const struct settings *from, const char *executor,
                        const char *device_helper, px_peer_options *options, char why[PX_WHY_SIZE])
{
    options->name = from->name;
    options->listen = from->listen;
    options->announce = from->announce;
    options->join = from->join.n ? from->join.items : NULL;
    options->keep_joining = 1;
    options->slots = (uint32_t)from->slots;
    options->modules = from->modules.n ? from->modules.items : NULL;
    options->attributes = list_attributes (from);
    options->executor = from->in_process ? NULL : executor;
    options->devices = from->devices;
    options->device_helper = device_helper;
    options->return_output = 1;
    options->log = say_log;
    options->detect_ns = from->detect_ms * 1000000;
    options->stack_size = from->stack_kib * 1024;
    options->stack_option = "--stack-kib";
    options->input_size_max = from->input_mib << 20;
    options->result_size_max = from->result_mib << 20;
    options->data_size = from->data_mib << 20;
    options->results_size = from->results_mib << 20;
    options->keep_results = from->keep_results;
    options->keep_results_size = from->keep_results_mib << 20;
    options->outcomes_ns = (uint64_t)(from->keep_outcomes_h * 3600e9);
    options->keep_outcomes_size = from->keep_outcomes_mib << 20;
    options->journal = from->journal;
    options->load_max = from->load_max;
    options->busy_file = from->busy_file;
    options->key = from->key;
    bool is_told = from->listen || from->join.n || from->beacon || from->key;
    options->cluster = cluster_choose (from->cluster, is_told && !from->new_cluster);
    options->transport = from->transport;
    options->tcp_only = from->tcp_only;
    options->speculation = !from->no_speculation;
    options->job_memory = from->job_memory;
    options->job_processes = (uint32_t)from->job_processes;
    options->task_ns = (uint64_t)(from->task_seconds * 1e9);
    options->task_files = (uint32_t)from->task_files;
    options->task_user = from->task_user;
    options->task_group = from->task_group;
    options->shares = from->shares.n ? from->shares.items : NULL;
    options->preempt_ns = from->preempt_s > 0 ? (uint64_t)(from->preempt_s * 1e9) + 1 : PX_FOREVER;
    options->desktop_ns = from->desktop ? (uint64_t)(from->hand_back_s * 1e9) : 0;
    options->confine = from->confine;
    return check_limits (from, why) && parse_programs (from, &options->programs, why) &&
           parse_commands (from, &options->refuse, why) &&
           (!from->log_level || parse_level (from->log_level, &options->log_level, why));
}
