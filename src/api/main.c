/* The life of a program's peer, for px_main () and px_start (). This file does what only a program's main () may do: it
 * handles signals while it serves, prints what is wrong with its options, and starts copies of the program itself. */
#include "api/main.h"

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <peerexec/typed.h>

#include "api/fault.h"
#include "api/joining.h"
#include "api/peer.h"
#include "api/plugin.h"
#include "base/affinity.h"
#include "core/limits.h"
#include "exec/port.h"
#include "net/diagnosis.h"
#include "snapshot/memcheck.h"
#include "snapshot/nest.h"
#include "store/rendezvous.h"
#include "store/unread.h"

#define DRAIN_NS (5 * PXI_SECOND)
#define WANTED_NS (2 * PXI_SECOND) /* for the peers that are wanted to be heard of */
#define START_NS (10 * PXI_SECOND) /* for the local copies to join */

/* Settle what --px-try wants of the processes that it starts. Return false if this one starts them. */
static bool settle_trial (main_settings *to)
{
    pxi_try_role role =
        to->numbers[TRY] || to->numbers[WITH_PARENT] ? pxi_try_begin () : PXI_TRY_LEADS;
    to->is_tried = role == PXI_TRY_HELPED;
    if (role != PXI_TRY_LEADS)
        to->texts[CLUSTER] = "none";
    if (role == PXI_TRY_ALONE)
        to->numbers[NOT_HERE] = 0;
    if (to->is_tried)
        to->numbers[SLOTS] = pxi_try_slots ();
    if (to->is_tried && !to->numbers[SERVE]) {
        to->numbers[LOCAL] = PXI_TRY_PEERS;
        to->verify = pxi_try_repeats ();
    }
    return !to->numbers[TRY] || role != PXI_TRY_LEADS;
}

/* Return whether a line about tuning is printed. A run that uses its profile as usual prints nothing. */
static bool is_tuning_shown (const main_settings *settings, px_log_level level, const char *scope)
{
    const bool reports = settings->numbers[REPORT];
    if (strcmp (scope, "tune") == 0)
        return level <= PX_LOG_WARNING || reports || settings->numbers[TUNE];
    if (strcmp (scope, "profile") == 0)
        return reports || settings->texts[PROFILE];
    return strcmp (scope, "report") == 0;
}

/* Without this a program that prints px_err_text () alone would not say which tasks there are, or that it runs alone
 * because nobody of its cluster answers, or that results cannot be kept. Which peers did not help is printed once, at
 * the end. */
static void print_line (void *context, px_log_level level, const char *scope, const char *text)
{
    main_settings *settings = context;
    bool is_want = strcmp (scope, "want") == 0; /* "help" follows if any peer is there */
    bool is_help = is_want || strcmp (scope, "help") == 0;
    bool is_impure = strcmp (scope, "impure") == 0;
    pthread_mutex_lock (&settings->lock);
    settings->lacks_peers |= is_want;
    settings->has_impure |= is_impure;
    if (is_help)
        snprintf (settings->help, sizeof settings->help, "%s", text);
    pthread_mutex_unlock (&settings->lock);
    bool is_noted = settings->is_tried && level <= PX_LOG_WARNING;
    if (is_noted)
        pxi_try_note (scope, text);
    if (is_help)
        return;
    if (level <= PX_LOG_ERROR || is_noted || is_impure || strcmp (scope, "verify") == 0 ||
        strcmp (scope, "results") == 0 || is_tuning_shown (settings, level, scope) ||
        (level <= PX_LOG_WARNING &&
         (pxi_scope_is_of_cluster (scope) || strcmp (scope, "loop") == 0 ||
          strcmp (scope, PXI_UNREAD_SCOPE) == 0)))
        fprintf (stderr, "%s: %s\n", settings->rest[0], text);
}

/* The user's, unless the options say already which peers are meant. */
static const char *choose_cluster (const main_settings *from)
{
    const char *cluster = from->texts[CLUSTER];
    if (cluster)
        return strcmp (cluster, "none") == 0 ? NULL : cluster;
    bool is_told = from->texts[LISTEN] || from->texts[KEY] || from->n_joins || from->numbers[LOCAL];
    return is_told ? NULL : "";
}

/* The runs of --px-try test the program, not its branch numbers. */
static const char *choose_profile (const main_settings *from)
{
    const char *path = from->texts[PROFILE] ? from->texts[PROFILE] : "";
    return from->numbers[SERVE] || from->numbers[TRY] || strcmp (path, "none") == 0 ? NULL : path;
}

/* `file` lies in a directory from which `relative` leads to the programs. */
static bool look_from (const char *file, const char *relative, const char *name,
                       char path[PATH_MAX])
{
    const char *slash = strrchr (file, '/');
    int directory = slash ? (int)(slash - file) : 0;
    return slash &&
           snprintf (path, PATH_MAX, "%.*s/%s/%s", directory, file, relative, name) < PATH_MAX &&
           access (path, X_OK) == 0;
}

/* Write the path of px_device, which may not be there. The installation may have been moved: look first beside the
 * running program, then from the library's own file. The folder that the build was configured for comes last. It serves
 * programs that have the library inside. */
static void find_program (const char *name, char path[PATH_MAX])
{
    static const char build_tree[] = "../tools";
    char self[PATH_MAX];
    Dl_info library;
    ssize_t length = readlink ("/proc/self/exe", self, sizeof self - 1);
    self[length > 0 ? length : 0] = '\0';
    if (look_from (self, ".", name, path) ||
        look_from (self, PX_LIBEXEC_FROM_PROGRAM, name, path) ||
        look_from (self, build_tree, name, path))
        return;
    if (dladdr (build_tree, &library) && library.dli_fname &&
        (look_from (library.dli_fname, PX_LIBEXEC_FROM_LIBRARY, name, path) ||
         look_from (library.dli_fname, PX_BIN_FROM_LIBRARY, name, path) ||
         look_from (library.dli_fname, build_tree, name, path)))
        return;
    snprintf (path, PATH_MAX, "%s/%s",
              strncmp (name, "px_", 3) ? PX_BIN_DIRECTORY : PX_LIBEXEC_DIRECTORY, name);
}

/* Files that a peer of this program names. */
typedef struct peer_paths {
    char program[PATH_MAX], executor[PATH_MAX], device_helper[PATH_MAX];
    const char *modules[2];
} peer_paths;

/* Have tasks run as those of a cluster do: in executors, which start this program again, and may crash. */
static void use_executor (px_peer_options *given, peer_paths *paths, const px_module_def *module)
{
    ssize_t length = readlink ("/proc/self/exe", paths->program, PATH_MAX - 1);
    paths->program[length > 0 ? length : 0] = '\0';
    find_program ("px_exec", paths->executor);
    paths->modules[0] = module ? paths->program : NULL;
    paths->modules[1] = NULL;
    given->module = NULL;
    given->modules = paths->modules;
    given->executor = paths->executor;
}

/* Return the options that all peers of this process have in common. */
static px_peer_options options_of (main_settings *from)
{
    const unsigned long *numbers = from->numbers;
    px_peer_options given = PX_PEER_OPTIONS_INIT;
    given.key = from->texts[KEY];
    given.transport = from->texts[TRANSPORT];
    given.cluster = choose_cluster (from);
    given.slots = (uint32_t)numbers[SLOTS];
    given.stack_size = numbers[STACK_KIB] << 10;
    given.stack_option = STACK_OPTION;
    given.input_size_max = numbers[INPUT_MIB] << 20;
    given.result_size_max = numbers[RESULT_MIB] << 20;
    given.results_size = (uint64_t)numbers[RESULTS_MIB] << 20;
    given.data_size = (uint64_t)numbers[DATA_MIB] << 20;
    given.keep_results = from->texts[KEEP_RESULTS];
    given.keep_results_size = (uint64_t)numbers[KEEP_MIB] << 20;
    given.guest = !numbers[SERVE];
    given.listen = given.guest ? pxi_joining_listen (given.key, from->join) : NULL;
    given.with = from->with;
    given.also = from->also;
    return given;
}

static px_peer *open_with (const main_settings *from, const px_peer_options *given, unsigned flags)
{
    char why[PX_WHY_SIZE];
    px_peer *peer = NULL;
    const bool reports = from->numbers[REPORT] && given->log;
    if (pxi_peer_open (given, flags | PXI_OPEN_MAY_BE_FIRST | (reports ? PXI_OPEN_REPORTS : 0),
                       &peer, why) != PX_OK)
        fprintf (stderr, "%s: %s\n", from->rest[0], why);
    return peer;
}

static px_peer *open_peer (main_settings *from, const px_module_def *module)
{
    peer_paths paths;
    const char *const *texts = from->texts;
    const unsigned long *numbers = from->numbers;
    px_peer_options given = options_of (from);
    given.name = texts[NAME];
    given.listen = texts[LISTEN] ? texts[LISTEN] : given.listen;
    given.join = from->n_joins ? from->join : NULL;
    given.module = module;
    given.devices = texts[DEVICES];
    find_program ("px_device", paths.device_helper);
    given.device_helper = paths.device_helper;
    if (numbers[SERVE] && (from->is_tried || numbers[PROCESSES]))
        use_executor (&given, &paths, module);
    if (numbers[SERVE] && from->is_tried)
        pxi_try_watch (paths.executor);
    else
        given.return_output = given.executor != NULL;
    given.log = print_line;
    given.log_context = from;
    /* what was compared or tuned is a notice */
    const bool wants_notices =
        from->verify > 0 || numbers[REPORT] || numbers[TUNE] || texts[PROFILE];
    given.log_level = wants_notices ? PX_LOG_NOTICE : PX_LOG_WARNING;
    given.profile = choose_profile (from);
    given.tune = numbers[TUNE] != 0;
    given.no_learning = numbers[NO_LEARN] != 0;
    /* A program of px_main () that serves the cluster runs only its own code. */
    const bool has_loops = !numbers[SERVE] || numbers[WITH_PARENT] || from->is_started;
    px_peer *peer = open_with (from, &given, has_loops ? PXI_OPEN_LOOPS : 0);
    if (peer) {
        from->console.program = from->rest[0];
        from->console.has_bar = numbers[BAR] != 0;
        peer->console = &from->console;
        peer->wants_processes = numbers[PROCESSES] != 0;
        peer->want = (uint32_t)numbers[WANT];
        peer->need = texts[NEED];
        peer->stays_free |= numbers[NOT_HERE] != 0;
        peer->sends_no_snapshot |= numbers[NO_SNAPSHOT] != 0;
        peer->is_tried = from->is_tried;
        peer->compute_again = numbers[COMPUTE_AGAIN] != 0;
        peer->verify = from->verify;
        peer->priority = from->priority;
        peer->job_name = texts[JOB_NAME] ? texts[JOB_NAME] : program_invocation_short_name;
    }
    return peer;
}

/* With --px-processes, only roots run in this process. A second peer has the slots of this host, in executors. */
static px_peer *open_processes (main_settings *from, const px_module_def *module, px_peer *first)
{
    peer_paths paths;
    const char *join[] = {px_peer_address (first), NULL};
    px_peer_options given = options_of (from);
    use_executor (&given, &paths, module);
    given.join = join;
    given.guest_of = px_peer_name (first);
    given.devices = from->texts[DEVICES];
    find_program ("px_device", paths.device_helper);
    given.device_helper = paths.device_helper;
    given.return_output = 1;
    return open_with (from, &given, 0);
}

static void on_fault (int signal, siginfo_t *info, void *context)
{
    pxi_fault_tell (info->si_addr, STACK_OPTION);
}

/* ---- serving --------------------------------------------------------------------------------- */

static void wait_for_end (int signals)
{
    struct signalfd_siginfo signal;
    ssize_t n;
    do
        n = read (signals, &signal, sizeof signal);
    while ((n < 0 && errno == EINTR) || (n > 0 && signal.ssi_signo == SIGHUP));
}

/* The first signal drains, a second one ends at once. After SIGHUP the peer goes on, although its terminal was closed.
 * Signals are read from a descriptor, so no handler runs and none is left behind; they are blocked before the peer's
 * threads start. */
static int serve (main_settings *from, const px_module_def *module)
{
    sigset_t signals, before;
    if (from->numbers[WITH_PARENT]) {
        prctl (PR_SET_PDEATHSIG, SIGKILL);
        /* The program and its other copies write to the same file. */
        setvbuf (stdout, NULL, _IOLBF, 0);
    }
    sigemptyset (&signals);
    sigaddset (&signals, SIGTERM);
    sigaddset (&signals, SIGINT);
    sigaddset (&signals, SIGHUP);
    pthread_sigmask (SIG_BLOCK, &signals, &before);
    pxi_fault_catch (on_fault);
    pxi_purity_own_process ();
    int fd = signalfd (-1, &signals, SFD_CLOEXEC);
    px_peer *peer = fd >= 0 ? open_peer (from, module) : NULL;
    if (!peer)
        return EXIT_OPEN;
    if (!from->numbers[WITH_PARENT])
        fprintf (stderr, "%s: ready: serving tasks as %s at %s\n", from->rest[0],
                 px_peer_name (peer), px_peer_address (peer));
    wait_for_end (fd);
    pthread_sigmask (SIG_SETMASK, &before, NULL); /* a second one: the default, which ends us */
    close (fd);
    px_peer_close (&peer, px_deadline_ns (DRAIN_NS));
    return 0;
}

/* ---- local copies ---------------------------------------------------------------------------- */

static bool start_copy (const main_settings *from, const px_peer *peer, pxi_child *copy)
{
    const char *program = from->rest[0];
    /* by number: a copy stands for another host, and does not share this one's count */
    char slots[16];
    snprintf (slots, sizeof slots, "%u", pxi_agent_configuration (peer->agent)->slots);
    const char *words[COPY_WORDS] = {program,     "--px-serve",           "--px-with-parent",
                                     "--px-join", px_peer_address (peer), "--px-slots",
                                     slots};
    memcpy (from->copy, words, sizeof words);
    /* Where the copies are meant to do the work, a kernel without a C version needs their devices. */
    const char *devices = from->is_tried || peer->stays_free ? from->texts[DEVICES] : NULL;
    if (devices) {
        from->copy[from->n_copy] = "--px-devices";
        from->copy[from->n_copy + 1] = devices;
    }
    const pxi_child_plan plan = {.program = "/proc/self/exe", .arguments = from->copy};
    char daemon[PATH_MAX];
    /* Under valgrind, /proc/self/exe starts valgrind's own tool. */
    const bool prefers_daemon = from->is_plugin || pxi_memcheck_is_running ();
    if (prefers_daemon)
        find_program ("peerd", daemon);
    const bool is_daemon = prefers_daemon && pxi_plugin_needs (daemon);
    const char *daemon_words[DAEMON_WORDS] = {daemon,
                                              "--cluster",
                                              "none",
                                              "--commands",
                                              "no",
                                              "--log-level",
                                              "error",
                                              "--join",
                                              px_peer_address (peer),
                                              "--slots",
                                              slots,
                                              "--devices",
                                              devices ? devices : "none"};
    memcpy (from->daemon, daemon_words, sizeof daemon_words);
    const int result =
        is_daemon ? pxi_plugin_start_peer (from->daemon, copy) : pxi_child_start (copy, &plan);
    if (result)
        fprintf (stderr, "%s: cannot start %s for --px-local: %s\n", program,
                 is_daemon ? daemon : "a local peer", strerror (result));
    return result == 0;
}

/* Wait for a copy to end; one that has not by the deadline is killed. */
static void end_copy (pxi_child *copy, uint64_t deadline_ns)
{
    uint64_t now_ns;
    while (!pxi_child_has_died (copy) && (now_ns = px_now_ns ()) < deadline_ns) {
        struct pollfd ended = {.fd = copy->fd, .events = POLLIN};
        poll (&ended, 1, (int)((deadline_ns - now_ns) / PXI_MS) + 1);
    }
    pxi_child_end (copy);
}

/* A copy may have been stopped, and would hear of SIGTERM only when it goes on. */
static void end_copies (pxi_child *copies, unsigned long n)
{
    uint64_t deadline_ns = px_deadline_ns (DRAIN_NS);
    for (unsigned long i = 0; i < n; i++) {
        pxi_child_signal (&copies[i], SIGTERM);
        pxi_child_signal (&copies[i], SIGCONT);
    }
    for (unsigned long i = 0; i < n; i++)
        end_copy (&copies[i], deadline_ns);
}

/* ---- the session ----------------------------------------------------------------------------- */

bool pxi_session_init (pxi_session *session, int argc, char **argv, const px_module_def *module,
                       pxi_caller caller, int *code)
{
    *session = (pxi_session){.module = module};
    main_settings *settings = &session->settings;
    *code = pxi_main_settings_init (settings, argc, argv);
    if (*code)
        return false;
    settings->is_started = caller.is_start;
    settings->is_plugin = caller.application != NULL;
    if (settings->numbers[HELP]) {
        *code = pxi_main_settings_help (argv[0]) ? 0 : EXIT_OPEN;
        return false;
    }
    if (!settle_trial (settings)) {
        pxi_affinity_widen ();
        *code = pxi_try (argv[0], caller.application ? caller.application : argv, "--px-with");
        return false;
    }
    if (settings->numbers[NEST_LOOPS])
        pxi_nest_enable ();
    if (!settings->has_hosts)
        pxi_main_settings_find_key (settings);
    if (settings->numbers[SERVE]) {
        *code = serve (settings, module);
        return false;
    }
    return true;
}

void pxi_session_fini (pxi_session *session)
{
    pxi_main_settings_fini (&session->settings);
}

/* Wait for the peers of --px-want. An ssh login can take longer than WANTED_NS; peer-up bounds that wait. */
static void wait_for_wanted (const main_settings *from, px_peer *peer, uint32_t n_wanted)
{
    bool are_starting;
    do
        are_starting = from->has_hosts &&
                       pxi_rendezvous_is_fresh (from->texts[CLUSTER], PXI_RENDEZVOUS_STARTING, "",
                                                PXI_RENDEZVOUS_FRESH_S);
    while (px_peer_wait (peer, n_wanted, px_deadline_ns (WANTED_NS)) != PX_OK && are_starting);
}

static bool start_hosts (main_settings *from, pxi_up *hosts)
{
    char program[PATH_MAX];
    find_program ("peer-up", program);
    from->texts[CLUSTER] = hosts->cluster;
    return pxi_up_start (hosts, program, from->up);
}

static bool await_local_peers (const pxi_running *running, uint32_t n, const char *program)
{
    const uint64_t until_ns = px_deadline_ns (START_NS);
    bool has_died = false;
    while (!has_died && px_now_ns () < until_ns) {
        if (px_peer_wait (running->peer, n, px_deadline_ns (START_NS / 100)) == PX_OK)
            return true;
        for (unsigned long i = 0; i < running->n_copies; i++)
            has_died |= pxi_child_has_died (&running->copies[i]);
    }
    fprintf (stderr, "%s: the additional peers of --px-local %s\n", program,
             has_died ? "have exited before they were ready: see their messages above"
                      : "did not start in time: try fewer peers, or try again when this host is "
                        "less busy");
    return false;
}

/* Start the peers of --px-local and --px-processes, and wait until they have joined. */
static bool start_local_peers (pxi_session *session)
{
    main_settings *from = &session->settings;
    pxi_running *running = &session->running;
    const unsigned long n_local = from->numbers[LOCAL];
    if (n_local) /* copies write to the same file */
        setvbuf (stdout, NULL, _IOLBF, 0);
    for (; running->n_copies < n_local; running->n_copies++) {
        if (!start_copy (from, running->peer, &running->copies[running->n_copies]))
            return false;
    }
    if (from->numbers[PROCESSES] && !running->peer->stays_free) {
        running->processes = open_processes (from, session->module, running->peer);
        if (!running->processes)
            return false;
    }
    const uint32_t n = (uint32_t)n_local + (running->processes != NULL);
    return !n || await_local_peers (running, n, from->rest[0]);
}

/* In a child of fork (): leave the parent's peer and processes to the parent. */
static void forget_parent (pxi_session *session)
{
    main_settings *from = &session->settings;
    pxi_agent *inherited = session->running.peer ? session->running.peer->agent : NULL;
    if (inherited)
        pxi_agent_forget (&inherited);
    pthread_mutex_init (&from->lock, NULL);
    from->lacks_peers = from->has_impure = false;
    from->help[0] = '\0';
}

int pxi_session_open (pxi_session *session)
{
    main_settings *from = &session->settings;
    pxi_running *running = &session->running;
    if (running->process)
        forget_parent (session);
    *running = (pxi_running){.process = getpid ()};
    const pxi_affinity affinity = pxi_affinity_widen (); /* processes inherit it */
    const bool has_hosts = !from->has_hosts || start_hosts (from, &running->hosts);
    px_peer *peer = running->peer = has_hosts ? open_peer (from, session->module) : NULL;
    const bool is_ready = peer && start_local_peers (session);
    pxi_affinity_restore (&affinity);
    if (!is_ready)
        return has_hosts ? EXIT_OPEN : EXIT_USAGE;
    if (from->numbers[WANT]) /* if they do not come, the first job fails, and says why */
        wait_for_wanted (from, peer, (uint32_t)from->numbers[WANT]);
    peer->lent = true;
    peer->on_fault = on_fault;
    if (from->is_tried)
        pxi_trouble_begin (&running->trouble, peer, running->copies[0].pid, running->copies[1].pid);
    return 0;
}

int pxi_session_report (pxi_session *session, int code)
{
    main_settings *from = &session->settings;
    pthread_mutex_lock (&from->lock);
    if (from->help[0])
        fprintf (stderr, "%s: %s\n", from->rest[0], from->help);
    if (!code && atomic_load (&from->console.misses_text))
        code = EXIT_OPEN;
    if (!code && from->has_impure && from->verify > 0)
        code = EXIT_IMPURE;
    if (from->lacks_peers)
        code = EXIT_NOBODY;
    pthread_mutex_unlock (&from->lock);
    return code;
}

int pxi_session_close (pxi_session *session, int code)
{
    pxi_running *running = &session->running;
    if (running->process != getpid ())
        return code;
    pxi_trouble_end (&running->trouble);
    if (running->peer)
        running->peer->lent = false;
    px_peer_close (&running->peer, px_deadline_ns (DRAIN_NS));
    px_peer_close (&running->processes, 0);
    code = pxi_session_report (session, code);
    end_copies (running->copies, running->n_copies);
    pxi_up_end (&running->hosts);
    running->process = 0;
    return code;
}
