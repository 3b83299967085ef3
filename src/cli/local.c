#include "cli/local.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/wait.h"
#include "cli/executor.h"
#include "cli/forward.h"
#include "cli/hosts.h"
#include "cli/output.h"

#define START_NS UINT64_C (10000000000)
#define END_NS UINT64_C (5000000000) /* for leaving politely; then SIGKILL */
#define SETTLED_NS UINT64_C (200000000)

/* The options that each peerd gets from the plan. */
struct forwarded {
    struct local_plan plan;
    uint64_t slots, results_mib;
};

#define AT(member) offsetof (struct forwarded, member)
static const option_entry FORWARDED[] = {
    {NUMBER ("slots", AT (slots), "N", 1, 1024, "")},
    {FLAG ("in-process", AT (plan.in_process), "")},
    {FLAG ("tcp-only", AT (plan.tcp_only), "")},
    KEY_ENTRY (AT (plan.key)),
    TRANSPORT_ENTRY (AT (plan.transport)),
    SIZE_ENTRIES (AT (plan.input_mib), AT (plan.result_mib)),
    STACK_ENTRY (AT (plan.stack_kib)),
    RESULTS_ENTRIES (AT (results_mib), AT (plan.keep_results), AT (plan.keep_results_mib)),
    DATA_ENTRY (AT (plan.data_mib))};

static void add_options (command_line *to, const struct local_cluster *cluster,
                         const struct local_plan *plan, uint32_t at)
{
    const struct forwarded forwarded = {*plan, plan->slots ? plan->slots : 1,
                                        plan->results_mib ? *plan->results_mib : RESULTS_MIB};
    command_line_add_option (to, "name", cluster->peers[at].name);
    command_line_add_option (to, "ready-file", cluster->peers[at].ready);
    command_line_add_option (to, "log-level", plan->warns ? "warning" : "error");
    command_line_add_option (to, "cluster", "none");
    command_line_add_option (to, "devices", plan->devices ? plan->devices : "none");
    command_line_add_option (to, "listen", plan->second_host ? "tcp://" HOSTS_THERE ":*" : NULL);
    command_line_add_option (to, "join", at ? cluster->peers[0].address : NULL);
    for (const char *const *module = plan->modules; *module; module++)
        command_line_add_option (to, "module", *module);
    command_line_forward (to, FORWARDED, sizeof FORWARDED / sizeof *FORWARDED, &forwarded);
}

static bool spawn (struct local_cluster *cluster, const struct local_plan *plan, uint32_t at)
{
    const char *directory = cluster->directory;
    struct local_peer *peer = &cluster->peers[at];
    command_line line = {0};
    char program[PATH_MAX];
    if (!sibling_find ("peerd", program)) {
        output_tell ("%s: this part of peerexec is missing: install peerexec again\n", program);
        return false;
    }
    snprintf (peer->name, sizeof peer->name, "w%u", at + 1);
    char ready[sizeof peer->ready]; /* apart: source and destination are one structure */
    int length = snprintf (ready, sizeof ready, "%s/w%u", directory, at + 1);
    if (length >= PATH_MAX)
        return false;
    memcpy (peer->ready, ready, (size_t)length + 1);
    command_line_add (&line, program);
    add_options (&line, cluster, plan, at);
    pid_t parent = getpid ();
    peer->pid = line.failed ? -1 : fork ();
    if (peer->pid == 0) {
        sigset_t none;
        sigemptyset (&none);
        sigprocmask (SIG_SETMASK, &none, NULL);
        setpgid (0, 0); /* Ctrl-C at the terminal is the tool's to handle */
        prctl (PR_SET_PDEATHSIG, SIGKILL);
        int null = open ("/dev/null", O_RDWR);
        if (getppid () != parent || (plan->second_host && !hosts_enter_second ()) ||
            dup2 (null, STDIN_FILENO) < 0 || dup2 (null, STDOUT_FILENO) < 0)
            _exit (127);
        execv (program, (char *const *)line.words);
        _exit (127);
    }
    command_line_fini (&line);
    if (peer->pid > 0)
        return true;
    peer->pid = 0;
    output_tell ("cannot start %s: %s\n", program, strerror (errno));
    return false;
}

static bool read_ready (struct local_peer *peer)
{
    FILE *file = fopen (peer->ready, "r");
    if (!file)
        return false;
    bool read = fgets (peer->address, sizeof peer->address, file) != NULL;
    fclose (file);
    peer->address[strcspn (peer->address, "\n")] = 0;
    return read;
}

/* A host may have no inotify instance left, so the file is looked for. */
static bool wait_ready (struct local_peer *peer)
{
    uint64_t began_ns = px_now_ns (), deadline_ns = began_ns + START_NS;
    while (!read_ready (peer)) {
        if (waitpid (peer->pid, NULL, WNOHANG) != 0) {
            peer->pid = 0;
            output_tell ("the local peer '%s' exited before it was ready; see its messages above\n",
                         peer->name);
            return false;
        }
        if (px_now_ns () >= deadline_ns) {
            output_tell ("the local peer '%s' is not ready after 10 s: check whether this host is "
                         "overloaded\n",
                         peer->name);
            return false;
        }
        pxi_poll_until (NULL, 0, pxi_backoff_ns (began_ns));
    }
    return true;
}

/* Remove the ready files, which have been read or never will be. */
static void remove_files (struct local_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n; i++) {
        if (*cluster->peers[i].ready)
            unlink (cluster->peers[i].ready);
    }
    if (*cluster->directory)
        rmdir (cluster->directory);
    *cluster->directory = 0;
}

static bool start_all (struct local_cluster *cluster, const struct local_plan *plan)
{
    bool started = spawn (cluster, plan, 0) && wait_ready (&cluster->peers[0]);
    for (uint32_t i = 1; started && i < plan->n; i++)
        started = spawn (cluster, plan, i);
    for (uint32_t i = 1; started && i < plan->n; i++)
        started = wait_ready (&cluster->peers[i]);
    return started;
}

void local_own_children (void)
{
    signal (SIGCHLD, SIG_DFL);
}

/* Signals that end this process wait until there is no file that it would leave. */
bool local_start (struct local_cluster *cluster, const struct local_plan *plan)
{
    siginfo_t child;
    const char *within = getenv ("TMPDIR"), *directory = plan->directory     ? plan->directory
                                                         : within && *within ? within
                                                                             : "/tmp";
    sigset_t ending, before;
    sigemptyset (&ending);
    sigaddset (&ending, SIGINT);
    sigaddset (&ending, SIGTERM);
    sigprocmask (SIG_BLOCK, &ending, &before);
    local_own_children ();
    cluster->had_children = waitid (P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) == 0;
    cluster->n = plan->n;
    prctl (PR_SET_CHILD_SUBREAPER, 1);
    snprintf (cluster->directory, PATH_MAX, "%s/peerexec-XXXXXX", directory);
    bool started = mkdtemp (cluster->directory) != NULL;
    if (!started) {
        output_tell ("%s: %s\n", directory, strerror (errno));
        cluster->directory[0] = 0;
    }
    started = started && start_all (cluster, plan);
    if (started)
        remove_files (cluster);
    sigprocmask (SIG_SETMASK, &before, NULL);
    return started;
}

static void wait_end (struct local_peer *peer, uint64_t deadline_ns)
{
    pxi_child child;
    if (pxi_child_adopt (&child, peer->pid) == 0) {
        pxi_child_await (&child, deadline_ns);
        pxi_child_end (&child);
    }
    peer->pid = 0;
}

void local_end (struct local_cluster *cluster)
{
    uint64_t deadline_ns = px_deadline_ns (END_NS);
    for (uint32_t i = 0; i < cluster->n; i++) {
        if (cluster->peers[i].pid)
            kill (cluster->peers[i].pid, cluster->peers[i].fault ? SIGKILL : SIGTERM);
    }
    for (uint32_t i = 0; i < cluster->n; i++) {
        if (cluster->peers[i].pid)
            wait_end (&cluster->peers[i], deadline_ns);
    }
    /* Executors of peers that died came to us: they end by themselves, having lost their peer. */
    while (cluster->n && !cluster->had_children && wait (NULL) > 0)
        ;
    remove_files (cluster);
    cluster->n = 0;
}

void local_settle (px_peer *peer)
{
    px_stats stats = {.size = sizeof stats};
    while (px_peer_stats (peer, &stats) == PX_OK && stats.peers_known &&
           px_peer_wait (peer, (uint32_t)stats.peers_known + 1, px_deadline_ns (SETTLED_NS)) ==
               PX_OK)
        ;
}
