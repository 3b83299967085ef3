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

#include <peerexec/job.h>

#include "api/fault.h"
#include "api/peer.h"
#include "api/try.h"
#include "base/child.h"
#include "base/print.h"
#include "core/limits.h"
#include "core/need.h"
#include "wire/text.h"

#define STACK_OPTION "--px-stack-kib"
enum { JOINS_MAX = 16, LOCAL_MAX = 64, RESULTS_MIB_DEFAULT = 64, RESULTS_MIB_MAX = 1 << 24 };
enum { EXIT_OPEN = 1, EXIT_USAGE = 2, EXIT_NOBODY = 5, EXIT_IMPURE = 6 };
#define DRAIN_NS (5 * PXI_SECOND)
#define WANTED_NS (2 * PXI_SECOND) /* for the peers that are wanted to be heard of */
#define START_NS (10 * PXI_SECOND) /* for the local copies to join */

/* Options with a value: texts, then numbers, of which the last are sizes. */
enum { LISTEN, NAME, KEY, CLUSTER, DEVICES, KEEP_RESULTS, NEED, VERIFY, JOIN, WITH, ALSO, N_TEXTS };
enum { SLOTS = N_TEXTS, LOCAL, WANT, STACK_KIB, INPUT_MIB, RESULT_MIB, RESULTS_MIB, KEEP_MIB };
enum { N_OPTIONS = KEEP_MIB + 1 };

static const struct {
    const char *name;
    bool is_for_copies;
    const char *unit;
    unsigned long min, max;
} options[N_OPTIONS] = {
    [LISTEN] = {.name = "--px-listen"},
    [NAME] = {.name = "--px-name"},
    [KEY] = {.name = "--px-key", .is_for_copies = true},
    [CLUSTER] = {.name = "--px-cluster"},
    [DEVICES] = {.name = "--px-devices"},
    [KEEP_RESULTS] = {.name = "--px-keep-results", .is_for_copies = true},
    [NEED] = {.name = "--px-need"},
    [VERIFY] = {.name = "--px-verify"},
    [JOIN] = {.name = "--px-join"},
    [WITH] = {.name = "--px-with", .is_for_copies = true},
    [ALSO] = {.name = "--px-also", .is_for_copies = true},
    [SLOTS] = {"--px-slots", true, "slots", 0, PXI_SLOTS_MAX},
    [LOCAL] = {"--px-local", false, "peers", 0, LOCAL_MAX},
    [WANT] = {"--px-want", false, "peers", 0, PXI_VIEW_MAX},
    [STACK_KIB] = {STACK_OPTION, true, "KiB", 16, 1 << 20},
    [INPUT_MIB] = {"--px-input-mib", true, "MiB", 1, 1024},
    [RESULT_MIB] = {"--px-result-mib", true, "MiB", 1, 1024},
    [RESULTS_MIB] = {"--px-results-mib", true, "MiB", 0, RESULTS_MIB_MAX},
    [KEEP_MIB] = {"--px-keep-results-mib", true, "MiB", 0, RESULTS_MIB_MAX},
};

enum { COPY_WORDS = 7 }; /* of each copy, before the options that are for copies */

typedef struct main_settings {
    bool serve, with_parent, compute_again;
    bool tries;    /* --px-try was given */
    bool is_tried; /* this is the run with other peers for it, or one of these */
    const char *texts[N_TEXTS];
    unsigned long numbers[N_OPTIONS]; /* 0 = the default, or none */
    double verify;
    const char *join[JOINS_MAX + 1];
    int n_joins;
    const char **with, **also, **copy; /* each ends with NULL */
    int n_with, n_also, n_copy;
    pxi_globals *globals;
    int error;   /* the errno that `run` finds */
    char **rest; /* the program's own arguments, its name first */
    int n_rest;
    bool has_impure;  /* two results of a subtask differ; set as `help` is */
    bool lacks_peers; /* a job has failed because fewer than wanted can run it; set as `help` is */
    /* which peers did not help with the latest job that missed any; the loop's until the peer is
     * closed */
    char help[PX_WHY_SIZE];
} main_settings;

static bool complain (const char *text, const char *what)
{
    char line[2 * PX_WHY_SIZE];
    snprintf (line, sizeof line, "%s: %s", what, text);
    pxi_print_plain (line);
    fprintf (stderr, "%s\n", line);
    return false;
}

static bool take_number (int option, const char *text, unsigned long *number)
{
    char why[64], *end;
    unsigned long min = options[option].min, max = options[option].max;
    errno = 0;
    *number = strtoul (text, &end, 10);
    if (!errno && *text >= '0' && *text <= '9' && !*end && *number >= min && *number <= max)
        return true;
    const char *unit = options[option].unit;
    if (option < STACK_KIB)
        snprintf (why, sizeof why, "want a number of %s, at most %lu", unit, max);
    else
        snprintf (why, sizeof why, "want %s, from %lu to %lu", unit, min, max);
    return complain (why, options[option].name);
}

/* An option with a value. False: complained. */
static bool take_option (main_settings *to, const char *name, const char *value)
{
    char why[PX_WHY_SIZE];
    int option = 0;
    if (!value)
        return complain ("a value must follow", name);
    while (option < N_OPTIONS && strcmp (name, options[option].name) != 0)
        option++;
    if (option == N_OPTIONS)
        return complain ("no such option", name);
    if (options[option].is_for_copies) {
        to->copy[to->n_copy++] = name;
        to->copy[to->n_copy++] = value;
    }
    if (option >= N_TEXTS)
        return take_number (option, value, &to->numbers[option]);
    to->texts[option] = value;
    if (option == NEED)
        return pxi_need_check (value, why) || complain (why, name);
    if (option == VERIFY)
        return pxi_share_read (value, &to->verify) || complain (PXI_SHARE_WANTED, name);
    if (option == JOIN && to->n_joins == JOINS_MAX)
        return complain ("given more than 16 times", name);
    if (option == JOIN)
        to->join[to->n_joins++] = value;
    else if (option == WITH)
        to->with[to->n_with++] = value;
    else if (option == ALSO)
        to->also[to->n_also++] = value;
    return true;
}

static bool take_arguments (main_settings *to, int argc, char **argv)
{
    to->n_copy = COPY_WORDS;
    for (int i = 0; i < argc; i++) {
        if (i == 0 || strncmp (argv[i], "--px-", 5) != 0) {
            to->rest[to->n_rest++] = argv[i];
        } else if (strcmp (argv[i], "--px-serve") == 0) {
            to->serve = true;
        } else if (strcmp (argv[i], "--px-with-parent") == 0) {
            to->with_parent = true; /* of copies: they do not outlive who started them */
        } else if (strcmp (argv[i], "--px-compute-again") == 0) {
            to->compute_again = true;
        } else if (strcmp (argv[i], "--px-try") == 0) {
            to->tries = true;
        } else {
            if (!take_option (to, argv[i], argv[i + 1])) /* argv ends with NULL */
                return false;
            i++;
        }
    }
    if (to->serve && to->numbers[LOCAL])
        return complain ("does not go with --px-serve", "--px-local");
    if (to->tries && (to->serve || to->n_joins || to->numbers[LOCAL] || to->texts[KEEP_RESULTS]))
        return complain ("does not go with --px-serve, --px-join, --px-local or --px-keep-results",
                         "--px-try");
    return true;
}

/* Settle what --px-try wants of the processes that it starts. Return false if this one starts them. */
static bool settle_trial (main_settings *to)
{
    pxi_try_role role = to->tries || to->with_parent ? pxi_try_begin () : PXI_TRY_LEADS;
    to->is_tried = role == PXI_TRY_HELPED;
    if (role != PXI_TRY_LEADS)
        to->texts[CLUSTER] = "none";
    if (to->is_tried)
        to->numbers[SLOTS] = pxi_try_slots ();
    if (to->is_tried && !to->serve) {
        to->numbers[LOCAL] = PXI_TRY_PEERS;
        to->verify = 1;
    }
    return !to->tries || role != PXI_TRY_LEADS;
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
             strcmp (scope, "results") == 0 ||
             (level <= PX_LOG_WARNING &&
              (strcmp (scope, "cluster") == 0 || strcmp (scope, "globals") == 0)))
        fprintf (stderr, "%s: %s\n", settings->rest[0], text);
}

/* Print to standard error what tasks print on other peers. */
static void print_output (void *context, const px_output *output)
{
    size_t size;
    char *text = pxi_show (output, context, &size);
    if (text)
        fwrite (text, 1, size, stderr);
    free (text);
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
         look_from (library.dli_fname, build_tree, name, path)))
        return;
    snprintf (path, PATH_MAX, "%s/%s", PX_LIBEXEC_DIRECTORY, name);
}

/* With --px-try, other peers run tasks as those of a cluster do: in executors, which may crash. Write their paths. */
static void find_executor (char program[PATH_MAX], char executor[PATH_MAX])
{
    ssize_t length = readlink ("/proc/self/exe", program, PATH_MAX - 1);
    program[length > 0 ? length : 0] = '\0';
    find_program ("px_exec", executor);
    pxi_try_watch (executor);
}

static px_peer *open_peer (main_settings *from, const px_module_def *module)
{
    char why[PX_WHY_SIZE], device_helper[PATH_MAX], program[PATH_MAX], executor[PATH_MAX];
    const char *modules[] = {program, NULL};
    px_peer *peer = NULL;
    const char *const *texts = from->texts;
    const unsigned long *numbers = from->numbers;
    px_peer_options given = PX_PEER_OPTIONS_INIT;
    given.name = texts[NAME];
    given.listen = texts[LISTEN];
    given.key = texts[KEY];
    given.cluster = choose_cluster (from);
    given.join = from->n_joins ? from->join : NULL;
    given.slots = (uint32_t)numbers[SLOTS];
    given.module = module;
    given.stack_size = numbers[STACK_KIB] << 10;
    given.input_size_max = numbers[INPUT_MIB] << 20;
    given.result_size_max = numbers[RESULT_MIB] << 20;
    given.devices = texts[DEVICES];
    given.results_size = (uint64_t)numbers[RESULTS_MIB] << 20;
    given.keep_results = texts[KEEP_RESULTS];
    given.keep_results_size = (uint64_t)numbers[KEEP_MIB] << 20;
    given.guest = !from->serve;
    given.with = from->with;
    given.also = from->also;
    find_program ("px_device", device_helper);
    given.device_helper = device_helper;
    if (from->is_tried && from->serve) {
        find_executor (program, executor);
        given.module = NULL;
        given.modules = modules;
        given.executor = executor;
    }
    given.log = print_line;
    given.log_context = from;
    /* what was compared is a notice */
    given.log_level = from->verify > 0 ? PX_LOG_NOTICE : PX_LOG_WARNING;
    if (px_peer_open (&given, &peer, why) != PX_OK)
        fprintf (stderr, "%s: %s\n", from->rest[0], why);
    if (peer) {
        peer->output = print_output;
        peer->output_context = from->rest[0];
        peer->want = (uint32_t)numbers[WANT];
        peer->need = texts[NEED];
        peer->compute_again = from->compute_again;
        peer->verify = from->verify;
    }
    return peer;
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
    if (from->with_parent)
        prctl (PR_SET_PDEATHSIG, SIGKILL);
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
    char slots
        [16]; /* by number: a copy stands for another host, and does not share this one's count */
    snprintf (slots, sizeof slots, "%u", pxi_agent_configuration (peer->agent)->slots);
    const char *words[COPY_WORDS] = {program,     "--px-serve",           "--px-with-parent",
                                     "--px-join", px_peer_address (peer), "--px-slots",
                                     slots};
    memcpy (from->copy, words, sizeof words);
    const pxi_child_plan plan = {.program = "/proc/self/exe", .arguments = from->copy};
    int result = pxi_child_start (copy, &plan);
    if (result)
        fprintf (stderr, "%s: cannot start a copy: %s\n", program, strerror (result));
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

static int run_job (main_settings *from, const px_module_def *module, px_main_fn *run)
{
    pxi_child copies[LOCAL_MAX];
    pxi_trouble trouble = {0};
    unsigned long n = 0, n_local = from->numbers[LOCAL], n_wanted = from->numbers[WANT];
    px_peer *peer = open_peer (from, module);
    if (!peer)
        return EXIT_OPEN;
    while (n < n_local && start_copy (from, peer, &copies[n]))
        n++;
    bool ready = n == n_local;
    if (ready && n && px_peer_wait (peer, (uint32_t)n, px_deadline_ns (START_NS)) != PX_OK) {
        fprintf (stderr, "%s: the local peers did not start\n", from->rest[0]);
        ready = false;
    }
    if (ready && n_wanted) /* if they do not come, the first job fails, and says why */
        px_peer_wait (peer, (uint32_t)n_wanted, px_deadline_ns (WANTED_NS));
    peer->lent = true;
    peer->on_fault = on_fault;
    peer->globals = from->globals;
    if (from->is_tried && ready)
        pxi_trouble_begin (&trouble, peer, copies[0].pid, copies[1].pid);
    errno = from->error;
    int code = ready ? run (peer, from->n_rest, from->rest) : EXIT_OPEN;
    pxi_trouble_end (&trouble);
    peer->lent = false;
    px_peer_close (&peer, px_deadline_ns (DRAIN_NS));
    if (from->help[0])
        fprintf (stderr, "%s: %s\n", from->rest[0], from->help);
    end_copies (copies, n);
    bool is_impure = from->has_impure && from->verify > 0;
    return from->lacks_peers ? EXIT_NOBODY : is_impure && !code ? EXIT_IMPURE : code;
}

int px_main (int argc, char **argv, const px_module_def *module, px_main_fn *run)
{
    main_settings settings = {.numbers[RESULTS_MIB] = RESULTS_MIB_DEFAULT, .error = errno};
    settings.rest = calloc ((size_t)argc + 2, sizeof *settings.rest);
    settings.with = calloc ((size_t)argc + 1, sizeof *settings.with);
    settings.also = calloc ((size_t)argc + 1, sizeof *settings.also);
    settings.copy = calloc ((size_t)argc + COPY_WORDS + 1, sizeof *settings.copy);
    bool has_room = settings.rest && settings.with && settings.also && settings.copy;
    int code = has_room ? EXIT_USAGE : EXIT_OPEN;
    bool is_right = code == EXIT_USAGE && take_arguments (&settings, argc, argv);
    if (is_right && !settle_trial (&settings)) {
        code = pxi_try (argv[0], argv, "--px-with");
    } else if (is_right) {
        settings.globals = settings.serve ? NULL
                                          : pxi_globals_new (settings.rest + 1,
                                                             settings.texts[KEEP_RESULTS] != NULL);
        code = settings.serve ? serve (&settings, module) : run_job (&settings, module, run);
        pxi_globals_free (&settings.globals);
    }
    free (settings.copy);
    free (settings.also);
    free (settings.with);
    free (settings.rest);
    return code;
}
