/* peer-up: starts peers on other hosts, through ssh or Slurm, in a cluster of their own.
 *
 * The cluster lasts as long as a command, as long as the process that has started peer-up (--attached), or until
 * peer-up --stop removes its file. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/print.h"
#include "cli/logins.h"
#include "cli/options.h"
#include "cli/output.h"
#include "cli/say.h"
#include "common/files.h"
#include "core/limits.h"
#include "peer-up/hosts.h"
#include "peer-up/managed.h"
#include "peer-up/prompts.h"
#include "peer-up/remote.h"
#include "peer-up/slurm.h"
#include "peer-up/waits.h"
#include "store/rendezvous.h"

enum {
    EXIT_RUN = 1,
    EXIT_USAGE = 2,
    EXIT_NO_COMMAND = 127,
    EXIT_SIGNAL = 128,
    TICK_MS = 250,
    IDLE_S = 60
};
#define REFRESH_NS (5 * PXI_SECOND)

struct settings {
    list_option hosts, files;
    const char *launcher, *cluster;
    slurm_plan slurm;
    bool stops, is_attached;
};

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    UP_ENTRIES (AT (hosts), AT (files), AT (launcher)),
    {TEXT ("slurm", AT (slurm.options), "OPTIONS",
           "request Slurm allocations with these sbatch options when tasks wait")},
    {NUMBER ("max", AT (slurm.n_max), "N", 1, 1024,
             "with --slurm: maximum number of allocations at once; default 1")},
    {NUMBER ("backlog", AT (slurm.backlog), "N", 1, 1024,
             "with --slurm: maximum number of allocations that are pending in Slurm's queue; "
             "default 1")},
    {NUMBER ("idle-exit", AT (slurm.idle_s), "SECONDS", 1, 86400,
             "with --slurm: end an allocation that has been idle this long; default 60")},
    {NUMBER ("slots", AT (slurm.slots), "N", 1, 1024,
             "number of tasks to run at once on each host; default: its number of CPUs")},
    {TEXT ("cluster", AT (cluster), "NAME",
           "name or path of the cluster file to create, or with --stop, of the cluster to stop; "
           "default: the cluster file that all your tools read")},
    TRANSPORT_ENTRY (AT (slurm.transport)),
    {FLAG ("stop", AT (stops), "stop a persistent cluster")},
    {FLAG ("attached", AT (is_attached),
           "for programs that start peer-up: print the path of the cluster file, and stop the "
           "cluster when standard input is closed")},
};

static const option_table TABLE = {
    .program = "peer-up",
    .usage = "[OPTION]... [-- COMMAND [ARGUMENT]...]",
    .purpose = "Start peers on other hosts, through ssh or Slurm.\n"
               "With a command, the cluster lasts until the command exits. Otherwise it lasts "
               "until --stop.\n"
               "Inside a Slurm allocation, the hosts are its nodes unless you name others.",
    .examples = "# Make two ssh logins your cluster, until you run 'peer-up --stop'\n"
                "peer-up --ssh alice@lab1,lab2\n"
                "# Run a program on all nodes of a Slurm allocation\n"
                "sbatch -N 8 --wrap 'peer-up -- ./a.out'\n"
                "# On a login node: submit up to four allocations while tasks are waiting\n"
                "peer-up --slurm '--partition=short --time=30 --exclusive' --max 4\n",
    .groups = (const option_group[]){{"Hosts from ssh", "ssh sshloginfile launcher"},
                                     {"Hosts from Slurm", "slurm max backlog idle-exit"},
                                     {"The cluster", "slots cluster transport stop attached"},
                                     {NULL, NULL}},
    .main_options = "ssh slurm slots stop max",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .letters = (const option_letter[]){{'S', "ssh"}, {0, NULL}},
    .epilogue =
        "Exit codes: the command's exit code; 1 the cluster could not start; 2 invalid options.\n",
};

/* The process or command for which the cluster lasts. */
typedef struct owner {
    pid_t command; /* 0 = none */
    pid_t parent;  /* with --attached; 0 = none */
    int starter;   /* a pipe to the process that waits for a lasting cluster to start; -1 = none */
    int signals, code;
    sigset_t mask; /* as it was */
} owner;

/* ---- options ---------------------------------------------------------------------------------- */

static bool are_consistent (const struct settings *of, bool has_command)
{
    const bool has_logins = of->hosts.n || of->files.n;
    if (of->stops && (has_logins || of->slurm.options || has_command || of->is_attached))
        return output_complain ("--stop", "can be combined only with --cluster");
    if (of->slurm.options && has_logins)
        return output_complain ("--slurm", "cannot be combined with --ssh or --sshloginfile");
    if (!of->slurm.options && (of->slurm.n_max || of->slurm.idle_s))
        return output_complain (of->slurm.n_max ? "--max" : "--idle-exit", "needs --slurm");
    if (!of->slurm.options && of->slurm.backlog)
        return output_complain ("--backlog", "needs --slurm");
    if (of->launcher && !has_logins)
        return output_complain ("--launcher",
                                "needs a list of hosts: name them with --ssh or --sshloginfile");
    if (of->is_attached && has_command)
        return output_complain ("--attached", "cannot be combined with a command");
    if (of->cluster && (has_command || of->is_attached))
        return output_complain ("--cluster",
                                "cannot be combined with a command or --attached, which use a "
                                "temporary cluster file: remove --cluster");
    return of->stops || has_logins || of->slurm.options || getenv ("SLURM_JOB_ID") ||
           output_complain ("hosts", "no hosts were given: name them with --ssh, use --slurm, or "
                                     "run this inside a Slurm allocation");
}

static bool list_hosts (const struct settings *from, logins *to)
{
    *to = (logins){.launcher = from->launcher,
                   .slots = (uint32_t)from->slurm.slots,
                   .transport = from->slurm.transport};
    if (from->slurm.options)
        return slurm_check (&from->slurm);
    if (!from->hosts.n && !from->files.n)
        return slurm_list_nodes (to);
    bool is_read = true;
    for (uint32_t i = 0; is_read && i < from->hosts.n; i++)
        is_read = logins_add (to, from->hosts.items[i]);
    for (uint32_t i = 0; is_read && i < from->files.n; i++)
        is_read = logins_read (to, from->files.items[i]);
    return is_read && (to->n || to->has_local ||
                       output_complain ("hosts", "the list is empty: name at least one host"));
}

/* ---- owners ----------------------------------------------------------------------------------- */

static void take_signals (owner *of)
{
    static const int taken[] = {SIGCHLD, SIGHUP, SIGINT, SIGPIPE, SIGTERM};
    sigset_t set;
    sigemptyset (&set);
    for (size_t i = 0; i < sizeof taken / sizeof *taken; i++)
        sigaddset (&set, taken[i]);
    signal (SIGCHLD, SIG_DFL);
    sigprocmask (SIG_BLOCK, &set, &of->mask);
    of->signals = signalfd (-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

static bool start_command (owner *of, char **command, const char *cluster)
{
    of->command = fork ();
    if (of->command)
        return of->command > 0 || output_complain (command[0], strerror (errno));
    sigprocmask (SIG_SETMASK, &of->mask, NULL);
    setenv ("PEEREXEC_CLUSTER", cluster, 1);
    execvp (command[0], command);
    const int error = errno;
    const bool may_be_host = error == ENOENT && command[1] && !strchr (command[0], '/');
    output_tell ("peer-up: cannot run the command '%s': %s%s\n", command[0], strerror (error),
                 may_be_host
                     ? "; if it is a host, separate the hosts with commas, as in --ssh lab1,lab2"
                     : "");
    _exit (EXIT_NO_COMMAND);
}

/* Go on in a child, which keeps the terminal until the hosts are up. The parent exits then. */
static bool leave_foreground (owner *of)
{
    int ends[2];
    char code = EXIT_RUN;
    const pid_t child = pipe2 (ends, O_CLOEXEC) == 0 ? fork () : -1;
    if (child < 0)
        return output_complain ("fork", strerror (errno));
    close (ends[child ? 1 : 0]);
    of->starter = ends[1];
    if (!child)
        return true;
    sigprocmask (SIG_SETMASK, &of->mask, NULL);
    _exit (read (ends[0], &code, 1) == 1 ? code : EXIT_RUN);
}

/* Return false if no host is up. */
static bool finish_start (owner *of, const managed *cluster, const logins *all)
{
    char log[PATH_MAX + 8];
    if (all->n && !hosts_count_up ()) {
        of->code = EXIT_RUN;
        return output_complain (
            "hosts", "none of them could be started; the warnings above give the reasons");
    }
    pxi_format (log, sizeof log, "%s.log", cluster->path);
    if (all->n)
        output_tell ("peer-up: %u of %u hosts are up; 'peer-up --stop' stops them\n",
                     hosts_count_up (), all->n);
    else
        output_tell ("peer-up: running, and logging to %s; 'peer-up --stop' stops it\n", log);
    const int null = open ("/dev/null", O_RDWR | O_CLOEXEC),
              file = open (log, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600);
    dup2 (null, STDIN_FILENO);
    dup2 (null, STDOUT_FILENO);
    dup2 (file >= 0 ? file : null, STDERR_FILENO);
    close (null);
    close (file);
    setsid ();
    const bool is_awaited = write (of->starter, "", 1) == 1;
    close (of->starter);
    of->starter = -1;
    return is_awaited;
}

/* The terminal signals a command or a parent itself. So does a signal to our process group, which we cannot tell from
 * one to us alone. sigqueue () lets peer-run recognise the copy. */
static bool hear_signals (owner *of)
{
    struct signalfd_siginfo info;
    while (read (of->signals, &info, sizeof info) == sizeof info) {
        const int number = (int)info.ssi_signo;
        if (number == SIGCHLD || number == SIGPIPE)
            continue;
        if (of->command && info.ssi_code != SI_KERNEL)
            sigqueue (of->command, number, (union sigval){0});
        if (!of->command && (number == SIGTERM || of->starter >= 0))
            return false;
    }
    return true;
}

static bool is_alive (owner *of)
{
    char ignored[64];
    int status;
    if (waits_found (of->signals, POLLIN) && !hear_signals (of))
        return false;
    if (of->parent)
        return getppid () == of->parent && (!waits_found (STDIN_FILENO, POLLIN) ||
                                            read (STDIN_FILENO, ignored, sizeof ignored) > 0);
    if (!of->command || !waits_found (of->signals, POLLIN) ||
        waitpid (of->command, &status, WNOHANG) <= 0)
        return true;
    of->code = WIFEXITED (status) ? WEXITSTATUS (status) : EXIT_SIGNAL + WTERMSIG (status);
    return false;
}

/* ---- serving ---------------------------------------------------------------------------------- */

/* Tell runs whether they should wait for hosts. */
static void publish (const managed *cluster, bool are_starting)
{
    static bool were_starting, was_elastic;
    static uint64_t refreshed_ns;
    const bool is_elastic = slurm_is_elastic ();
    const bool is_due =
        (are_starting || is_elastic) && pxi_clock_ns () - refreshed_ns >= REFRESH_NS;
    if (!is_due && are_starting == were_starting && is_elastic == was_elastic)
        return;
    pxi_rendezvous_set (cluster->path, PXI_RENDEZVOUS_STARTING, "", were_starting = are_starting);
    pxi_rendezvous_set (cluster->path, PXI_RENDEZVOUS_ELASTIC, "", was_elastic = is_elastic);
    refreshed_ns = pxi_clock_ns ();
}

static bool is_stopped (const managed *cluster)
{
    static uint64_t looked_ns;
    if (cluster->temporary[0] || pxi_clock_ns () - looked_ns < TICK_MS * PXI_MS)
        return false;
    looked_ns = pxi_clock_ns ();
    return access (cluster->path, F_OK) != 0 && errno == ENOENT;
}

static void serve (owner *of, const managed *cluster, const logins *all)
{
    hosts_begin (all, cluster->path);
    do {
        hosts_step ();
        slurm_step ();
        hosts_wait ();
        slurm_wait ();
        publish (cluster, hosts_are_starting ());
        if (of->starter >= 0 && !hosts_are_starting () && !finish_start (of, cluster, all))
            break;
        waits_add (of->signals, POLLIN);
        waits_add (of->parent ? STDIN_FILENO : -1, POLLIN);
        waits_run (TICK_MS);
    } while (is_alive (of) && !is_stopped (cluster));
    if (of->command && !of->code && hosts_are_starting () && !hosts_count_up ())
        output_tell ("peer-up: warning: the command ended before any host had started; to test the "
                     "hosts, use 'peer-top --once' as the command\n");
    hosts_end ();
    slurm_end ();
}

static int run (struct settings *settings, char **command)
{
    static logins all;
    managed cluster;
    owner of = {.parent = settings->is_attached ? getppid () : 0, .starter = -1};
    const bool is_lasting = !*command && !settings->is_attached;
    take_signals (&of);
    if (!list_hosts (settings, &all))
        return EXIT_USAGE;
    if (is_lasting ? !leave_foreground (&of) || !managed_make (&cluster, settings->cluster, &all)
                   : !managed_make_temporary (&cluster, settings->slurm.options != NULL, &all))
        return EXIT_RUN;
    settings->slurm.n_max += !settings->slurm.n_max;
    settings->slurm.idle_s = settings->slurm.idle_s ? settings->slurm.idle_s : IDLE_S;
    if (settings->slurm.options)
        slurm_begin (&settings->slurm, cluster.path);
    publish (&cluster, all.n > 0);
    if (settings->is_attached)
        dprintf (STDOUT_FILENO, "%s\n", cluster.path);
    if (!*command || start_command (&of, command, cluster.path)) {
        files_raise_limit ();
        serve (&of, &cluster, &all);
    } else {
        of.code = EXIT_RUN;
    }
    if (cluster.temporary[0])
        slurm_remove_log ();
    managed_remove (&cluster);
    return of.code;
}

int main (int argc, char **argv)
{
    static struct settings settings;
    int first;
    say_mend_files ();
    if (argc == 2 && strcmp (argv[1], "--remote") == 0)
        return remote_run ();
    if (argc == 2 && strcmp (argv[1], "--print-build") == 0)
        return puts (remote_build ()) < 0;
    if (argc == 2 && prompts_is_helper ())
        return prompts_ask (argv[1]);
    const options_end end = options_parse (&TABLE, argc, argv, true, &settings, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? 0 : EXIT_USAGE;
    if (!are_consistent (&settings, first < argc))
        return EXIT_USAGE;
    return settings.stops ? !managed_stop (settings.cluster) : run (&settings, argv + first);
}
