/* px_main: one program that is its own job and its own cluster. A program's main, in all but its
 * place: it handles signals while it serves, prints what is wrong with its options, and starts
 * copies of the program itself. */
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
#include "api/main_settings.h"
#include "api/peer.h"
#include "api/try.h"
#include "api/up.h"
#include "base/child.h"
#include "core/limits.h"
#include "module/globals.h"
#include "store/rendezvous.h"

enum { RESULTS_MIB_DEFAULT = 64 };
enum { EXIT_OPEN = 1, EXIT_USAGE = 2, EXIT_NOBODY = 5, EXIT_IMPURE = 6 };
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
    if (to->is_tried)
        to->numbers[SLOTS] = pxi_try_slots ();
    if (to->is_tried && !to->numbers[SERVE]) {
        to->numbers[LOCAL] = PXI_TRY_PEERS;
        to->verify = 1;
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
    bool is_impure = strcmp (scope, "impure") == 0;
    settings->lacks_peers |= is_want;
    settings->has_impure |= is_impure;
    bool is_noted = settings->is_tried && level <= PX_LOG_WARNING;
    if (is_noted)
        pxi_try_note (scope, text);
    if (is_want || strcmp (scope, "help") == 0)
        snprintf (settings->help, sizeof settings->help, "%s", text);
    else if (level <= PX_LOG_ERROR || is_noted || is_impure || strcmp (scope, "verify") == 0 ||
             strcmp (scope, "results") == 0 || is_tuning_shown (settings, level, scope) ||
             (level <= PX_LOG_WARNING &&
              (strcmp (scope, "cluster") == 0 || strcmp (scope, "globals") == 0 ||
               strcmp (scope, "unchecked") == 0)))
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
    snprintf (path, PATH_MAX, "%s/%s", PX_LIBEXEC_DIRECTORY, name);
}

/* Files that a peer of this program names. */
typedef struct peer_paths {
    char program[PATH_MAX], executor[PATH_MAX], device_helper[PATH_MAX];
    const char *modules[2];
} peer_paths;

/* Have tasks run as those of a cluster do: in executors, which start this program again, and may crash. */
static void use_executor (px_peer_options *given, peer_paths *paths)
{
    ssize_t length = readlink ("/proc/self/exe", paths->program, PATH_MAX - 1);
    paths->program[length > 0 ? length : 0] = '\0';
    find_program ("px_exec", paths->executor);
    paths->modules[0] = paths->program;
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

static px_peer *open_with (const main_settings *from, const px_peer_options *given)
{
    char why[PX_WHY_SIZE];
    px_peer *peer = NULL;
    const bool reports = from->numbers[REPORT] && given->log;
    if (pxi_peer_open (given, PXI_OPEN_MAY_BE_FIRST | (reports ? PXI_OPEN_REPORTS : 0), &peer,
                       why) != PX_OK)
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
        use_executor (&given, &paths);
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
    px_peer *peer = open_with (from, &given);
    if (peer) {
        from->console.program = from->rest[0];
        from->console.has_bar = numbers[BAR] != 0;
        peer->console = &from->console;
        peer->wants_processes = numbers[PROCESSES] != 0;
        peer->want = (uint32_t)numbers[WANT];
        peer->need = texts[NEED];
        peer->stays_free |= numbers[NOT_HERE] != 0;
        peer->compute_again = numbers[COMPUTE_AGAIN] != 0;
        peer->verify = from->verify;
        peer->priority = from->priority;
        peer->job_name = texts[JOB_NAME] ? texts[JOB_NAME] : program_invocation_short_name;
    }
    return peer;
}

/* With --px-processes, only roots run in this process. A second peer has the slots of this host, in executors. */
static px_peer *open_processes (main_settings *from, px_peer *first)
{
    peer_paths paths;
    const char *join[] = {px_peer_address (first), NULL};
    px_peer_options given = options_of (from);
    use_executor (&given, &paths);
    given.join = join;
    given.guest_of = px_peer_name (first);
    given.return_output = 1;
    return open_with (from, &given);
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
    int fd = signalfd (-1, &signals, SFD_CLOEXEC);
    px_peer *peer = fd >= 0 ? open_peer (from, module) : NULL;
    if (!peer)
        return EXIT_OPEN;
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
    const pxi_child_plan plan = {.program = "/proc/self/exe", .arguments = from->copy};
    int result = pxi_child_start (copy, &plan);
    if (result)
        fprintf (stderr, "%s: cannot start a local peer: %s\n", program, strerror (result));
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

/* Begin the check for forgotten global variables. NULL = out of memory. */
static pxi_globals *watch_globals (const main_settings *from, const px_peer *peer,
                                   const px_module_def *module)
{
    const pxi_module *own =
        module ? pxi_registry_find (pxi_agent_registry (peer->agent), module->name) : NULL;
    pxi_globals *globals =
        own ? pxi_globals_new (own, from->rest + (&px_program_init ? from->n_rest : 1),
                               from->texts[KEEP_RESULTS] != NULL)
            : NULL;
    if (own && !globals)
        fprintf (stderr, "%s: cannot check global variables: out of memory\n", from->rest[0]);
    return globals;
}

/* Wait for the peers of --px-want. An ssh login can take longer than WANTED_NS; peer-up bounds that wait. */
static void wait_for_wanted (const main_settings *from, px_peer *peer, uint32_t n_wanted)
{
    bool are_starting;
    do
        are_starting =
            from->n_hosts && pxi_rendezvous_is_fresh (from->texts[CLUSTER], PXI_RENDEZVOUS_STARTING,
                                                      "", PXI_RENDEZVOUS_FRESH_S);
    while (px_peer_wait (peer, n_wanted, px_deadline_ns (WANTED_NS)) != PX_OK && are_starting);
}

static int run_job (main_settings *from, const px_module_def *module, px_main_fn *run)
{
    pxi_child copies[LOCAL_MAX];
    pxi_trouble trouble = {0};
    unsigned long n = 0, n_local = from->numbers[LOCAL], n_wanted = from->numbers[WANT];
    px_peer *peer = open_peer (from, module);
    if (!peer)
        return EXIT_OPEN;
    if (n_local) /* copies write to the same file */
        setvbuf (stdout, NULL, _IOLBF, 0);
    while (n < n_local && start_copy (from, peer, &copies[n]))
        n++;
    const bool has_processes = from->numbers[PROCESSES] && !peer->stays_free;
    px_peer *processes = has_processes ? open_processes (from, peer) : NULL;
    bool ready = n == n_local && (processes || !has_processes);
    uint32_t n_own = (uint32_t)n + (processes != NULL);
    if (ready && n_own && px_peer_wait (peer, n_own, px_deadline_ns (START_NS)) != PX_OK) {
        fprintf (stderr, "%s: the local peers did not start\n", from->rest[0]);
        ready = false;
    }
    if (ready && n_wanted) /* if they do not come, the first job fails, and says why */
        wait_for_wanted (from, peer, (uint32_t)n_wanted);
    peer->lent = true;
    peer->on_fault = on_fault;
    pxi_globals *globals = watch_globals (from, peer, module);
    peer->globals = globals;
    if (from->is_tried && ready)
        pxi_trouble_begin (&trouble, peer, copies[0].pid, copies[1].pid);
    errno = from->error;
    int code = ready ? run (peer, from->n_rest, from->rest) : EXIT_OPEN;
    pxi_trouble_end (&trouble);
    peer->lent = false;
    px_peer_close (&peer, px_deadline_ns (DRAIN_NS));
    pxi_globals_free (&globals);
    px_peer_close (&processes, 0);
    if (from->help[0])
        fprintf (stderr, "%s: %s\n", from->rest[0], from->help);
    end_copies (copies, n);
    bool is_impure = from->has_impure && from->verify > 0;
    if (!code && atomic_load (&from->console.misses_text))
        code = EXIT_OPEN;
    return from->lacks_peers ? EXIT_NOBODY : is_impure && !code ? EXIT_IMPURE : code;
}

static int run_with_hosts (main_settings *from, const px_module_def *module, px_main_fn *run)
{
    char program[PATH_MAX];
    pxi_up hosts;
    find_program ("peer-up", program);
    if (!pxi_up_start (&hosts, program, from->hosts))
        return EXIT_USAGE;
    from->texts[CLUSTER] = hosts.cluster;
    const int code = run_job (from, module, run);
    from->texts[CLUSTER] = NULL;
    pxi_up_end (&hosts);
    return code;
}

int px_main (int argc, char **argv, const px_module_def *module, px_main_fn *run)
{
    main_settings settings = {.numbers[RESULTS_MIB] = RESULTS_MIB_DEFAULT, .error = errno};
    settings.rest = calloc ((size_t)argc + 2, sizeof *settings.rest);
    settings.with = calloc ((size_t)argc + 1, sizeof *settings.with);
    settings.also = calloc ((size_t)argc + 1, sizeof *settings.also);
    settings.copy = calloc ((size_t)argc + COPY_WORDS + 3, sizeof *settings.copy);
    settings.hosts = calloc ((size_t)argc + 1, sizeof *settings.hosts);
    bool has_room =
        settings.hosts && settings.rest && settings.with && settings.also && settings.copy;
    int code = has_room ? EXIT_USAGE : EXIT_OPEN;
    bool is_right = code == EXIT_USAGE && pxi_main_settings_read (&settings, argc, argv);
    if (is_right && settings.numbers[HELP]) {
        code = pxi_main_settings_help (argv[0]) ? 0 : EXIT_OPEN;
    } else if (is_right && !settle_trial (&settings)) {
        code = pxi_try (argv[0], argv, "--px-with");
    } else if (is_right && settings.n_hosts) {
        code = run_with_hosts (&settings, module, run);
    } else if (is_right) {
        pxi_main_settings_find_key (&settings);
        code =
            settings.numbers[SERVE] ? serve (&settings, module) : run_job (&settings, module, run);
    }
    free (settings.hosts);
    free (settings.copy);
    free (settings.also);
    free (settings.with);
    free (settings.rest);
    return code;
}
