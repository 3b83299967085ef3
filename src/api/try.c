/* The program runs alone, then with peers in other processes. One of these is killed and one is held up, and each
 * subtask that they have done is repeated (px_job_options.verify).
 *
 * All processes of the second run append notes to a file in memory, whose path is in the environment: a line for each,
 * with a scope in front. Executors have px_try.so loaded, which notes what tasks call. The report is made of these
 * notes.
 *
 * The repeats also make the writes that the submitting process would miss on a cluster. So if this run shows nothing,
 * the program runs with peers once more, without repeats.
 *
 * Outputs may differ in each run, for example by the time that it took. So if they do, the program runs alone once
 * more, and only lines that both runs alone have in common must be there with other peers.
 *
 * peer-run has a copy of this file: the library does not show these functions. */
#include "api/try.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/child.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/log.h"
#include "base/slice.h"
#include "core/limits.h"
#include "exec/notes.h"
#include "wire/text.h"

#define ALONE "alone"
#define UNREPEATED "PX_TRY_UNREPEATED" /* set in the second run with other peers */
#define ALONE_MAX_NS (300 * PXI_SECOND)
#define HELPED_MIN_NS (30 * PXI_SECOND) /* and HELPED_TIMES as long as alone */
#define LATE_MS 300
enum { READY = 0, FAILED = 1, USAGE = 2, UNTRIED = 5, NOT_READY = 6 };
enum { HELPED_TIMES = 10, SHOWN_MAX = 5, LOOK_MS = 1 };

pxi_try_role pxi_try_begin (void)
{
    const char *value = getenv (PXI_TRY_VARIABLE);
    if (!value)
        return PXI_TRY_LEADS;
    prctl (PR_SET_PDEATHSIG, SIGKILL);
    return strcmp (value, ALONE) == 0 ? PXI_TRY_ALONE : PXI_TRY_HELPED;
}

bool pxi_try_repeats (void)
{
    pxi_try_note ("in process", "");
    return !getenv (UNREPEATED);
}

uint32_t pxi_try_slots (void)
{
    long n = sysconf (_SC_NPROCESSORS_ONLN) / (PXI_TRY_PEERS + 1);
    return n > 1 ? (uint32_t)n : 1;
}

/* ---- in the run with other peers --------------------------------------------------------------- */

void pxi_try_note_failure (const px_failure *failure)
{
    char text[PXI_LOG_TEXT_MAX];
    const char *reason = pxi_differs_reason (failure);
    if (!*reason)
        return;
    snprintf (text, sizeof text, "%s cannot run on other hosts, because %s", failure->task, reason);
    pxi_try_note ("differs", text);
}

void pxi_try_watch (const char *executor)
{
    char *library = NULL, *all = NULL;
    const char *given = getenv ("LD_PRELOAD"), *slash = strrchr (executor, '/');
    int folder = slash ? (int)(slash - executor) : 0;
    if (asprintf (&library, "%.*s/px_try.so", folder, executor) >= 0 &&
        access (library, R_OK) == 0 &&
        !strpbrk (library, " :") && /* which the linker takes for the end of a path */
        asprintf (&all, "%s%s%s", library, given ? ":" : "", given ? given : "") >= 0)
        setenv ("LD_PRELOAD", all, 1);
    free (all);
    free (library);
}

static void *make_trouble (void *context)
{
    pxi_trouble *trouble = context;
    px_stats stats = {.size = sizeof stats};
    while (px_peer_stats (trouble->peer, &stats) == PX_OK && !stats.results_received) {
        if (atomic_load (&trouble->over))
            return NULL;
        poll (NULL, 0, LOOK_MS);
    }
    pxi_try_note ("helped", "");
    if (trouble->late > 0)
        kill (trouble->late, SIGSTOP);
    if (trouble->lost > 0)
        kill (trouble->lost, SIGKILL);
    poll (NULL, 0, LATE_MS);
    if (trouble->late > 0)
        kill (trouble->late, SIGCONT);
    return NULL;
}

void pxi_trouble_begin (pxi_trouble *trouble, px_peer *peer, pid_t lost, pid_t late)
{
    pxi_try_note ("begun", "");
    *trouble = (pxi_trouble){.peer = peer, .lost = lost, .late = late};
    trouble->begun = pthread_create (&trouble->thread, NULL, make_trouble, trouble) == 0;
}

void pxi_trouble_end (pxi_trouble *trouble)
{
    char number[24];
    px_stats stats = {.size = sizeof stats};
    if (!trouble->begun)
        return;
    atomic_store (&trouble->over, true);
    pthread_join (trouble->thread, NULL);
    px_peer_stats (trouble->peer, &stats);
    snprintf (number, sizeof number, "%" PRIu64, stats.verified);
    pxi_try_note ("repeated", number);
}

/* ---- runs -------------------------------------------------------------------------------------- */

typedef pxi_slice text;

typedef struct tried_program {
    const char *name; /* that begins the report */
    char *const *argv;
    const char *with;
    text notes;
    size_t n_found;
} tried_program;

typedef struct attempt {
    pxi_child_death death;
    bool is_late; /* it was ended */
    uint64_t took_ns;
    text printed[2]; /* standard output and error */
} attempt;

/* False: it cannot be started, and a line says why. */
static bool run (const tried_program *trial, const char *role, uint64_t limit_ns, attempt *made)
{
    pxi_child child;
    int outputs[] = {pxi_descriptor_memory ("output"), pxi_descriptor_memory ("error")};
    struct stat status; /* each run reads the file from its beginning */
    bool is_file = fstat (STDIN_FILENO, &status) == 0 && S_ISREG (status.st_mode);
    int input = is_file ? open ("/proc/self/fd/0", O_RDONLY | O_CLOEXEC) : -1;
    const pxi_child_plan plan = {.program = "/proc/self/exe",
                                 .arguments = (const char *const *)trial->argv,
                                 .outputs = outputs,
                                 .input = input >= 0 ? &input : NULL};
    uint64_t began_ns = pxi_clock_ns (), now_ns;
    setenv (PXI_TRY_VARIABLE, role, 1);
    int result = outputs[0] < 0 || outputs[1] < 0 ? errno : pxi_child_start (&child, &plan);
    if (result)
        fprintf (stderr, "%s: cannot be started: %s\n", trial->name, strerror (result));
    while (!result && !pxi_child_has_died (&child) &&
           (now_ns = pxi_clock_ns ()) < began_ns + limit_ns) {
        struct pollfd ended = {.fd = child.fd, .events = POLLIN};
        poll (&ended, 1, (int)((began_ns + limit_ns - now_ns) / PXI_MS) + 1);
    }
    *made = (attempt){.took_ns = pxi_clock_ns () - began_ns};
    made->is_late = !result && !pxi_child_reap (&child, &made->death);
    if (made->is_late)
        pxi_child_end (&child);
    else if (!result)
        pxi_child_close (&child);
    for (int i = 0; i < 2; i++) {
        made->printed[i] = pxi_slice_map (outputs[i]);
        pxi_descriptor_close (outputs[i]);
    }
    pxi_descriptor_close (input);
    return !result;
}

/* ---- comparing --------------------------------------------------------------------------------- */

/* Return the first line that both runs alone have printed, and the one with other peers has not. Size 0 = none. */
static text find_missing (text alone, text again, text helped)
{
    pxi_sorted_lines second = pxi_slice_sort_lines (again);
    pxi_sorted_lines third = pxi_slice_sort_lines (helped);
    text missing = {"", 0};
    while (!missing.size && alone.size) {
        text line = pxi_slice_take_line (&alone);
        if (pxi_sorted_lines_have (&second, line) && !pxi_sorted_lines_have (&third, line))
            missing = line;
    }
    free (second.all);
    free (third.all);
    return missing;
}

/* ---- the report -------------------------------------------------------------------------------- */

/* Begin a line of the report for something that is not ready. */
static void begin_finding (tried_program *trial)
{
    if (!trial->n_found++)
        printf ("%s: not ready for a cluster:\n", trial->name);
    printf ("- ");
}

/* Return the next note of this scope that no earlier one repeats. Its size is 0 at the end. */
static text next_note (const tried_program *trial, const char *scope, text *rest)
{
    size_t size = strlen (scope);
    while (rest->size) {
        text line = pxi_slice_take_line (rest),
             before = {trial->notes.at, (size_t)(line.at - trial->notes.at)};
        if (line.size <= size || memcmp (line.at, scope, size) != 0 || line.at[size] != '\t')
            continue;
        bool is_known = false;
        while (!is_known && before.size) {
            text other = pxi_slice_take_line (&before);
            is_known = pxi_slice_compare (&other, &line) == 0;
        }
        if (!is_known)
            return (text){line.at + size + 1, line.size - size - 1};
    }
    return (text){"", 0};
}

/* List what was noted in this scope, each with words around it. Paths of files may have any bytes. */
static bool list (tried_program *trial, const char *scope, const char *before, const char *after)
{
    size_t n = 0;
    text rest = trial->notes;
    for (text note; (note = next_note (trial, scope, &rest)).size; n++) {
        if (n >= SHOWN_MAX)
            continue;
        char plain[PXI_LOG_TEXT_MAX];
        pxi_text_clean (plain, sizeof plain - 1, note.at, note.size);
        begin_finding (trial);
        printf ("%s%s%s\n", before, plain, after);
    }
    if (n > SHOWN_MAX)
        printf ("  and %zu more\n", n - SHOWN_MAX);
    return n > 0;
}

/* Name the functions that tasks call, as a cause. False: there are none. */
static bool explain (const tried_program *trial, const char *scope, const char *remedy)
{
    text rest = trial->notes;
    const char *separator = "  Tasks call ";
    for (text note; (note = next_note (trial, scope, &rest)).size; separator = ", ")
        printf ("%s%.*s", separator, (int)note.size, note.at);
    if (*separator == ',')
        printf (": %s\n", remedy);
    return *separator == ',';
}

/* Show how the program's own messages begin. Several peers may say the same. */
static void show (text messages, FILE *to)
{
    text last = {"", 0};
    for (int i = 0; i < SHOWN_MAX && messages.size;) {
        text line = pxi_slice_take_line (&messages);
        char plain[PXI_LOG_TEXT_MAX];
        if (pxi_slice_compare (&line, &last) == 0)
            continue;
        last = line;
        i++;
        pxi_text_clean (plain, sizeof plain - 1, line.at, line.size);
        fprintf (to, "  %s\n", plain);
    }
}

static const char pointer[] = "  A pointer in an input or a result is not valid in another "
                              "process: pass the data that it points to\n";
/* When nothing was noted that explains a difference. */
static const char unknown[] = "  A task's result depends on something other than its input, such "
                              "as a variable that another task has set, or a pointer\n";

static bool has_note (const tried_program *trial, const char *note)
{
    return memmem (trial->notes.at, trial->notes.size, note, strlen (note)) != NULL;
}

static void list_causes (tried_program *trial)
{
    char advice[128];
    snprintf (advice, sizeof advice, ", which other hosts may lack: add %s FILE", trial->with);
    const bool has_globals = list (trial, "differs", "", "");
    list (trial, "loop", "", "");
    if (list (trial, "crash", "tasks crash on other peers: ", "") && !has_globals &&
        has_note (trial, "bad pointer\t"))
        printf ("%s", pointer);
    if (list (trial, "impure", "", "")) {
        bool reads_clock = explain (trial, "clock", "pass the time in their input");
        bool draws = explain (trial, "chance", "pass a seed in their input");
        printf ("%s", reads_clock || draws || has_globals ? "" : unknown);
    }
    list (trial, "verify", "", "");
    list (trial, "file", "tasks read ", advice);
}

/* Report what shows only in the end of the program, if no cause was found. */
static void compare (tried_program *trial, const attempt *alone, const attempt *helped)
{
    attempt again;
    const text *one = &alone->printed[0], *other = &helped->printed[0];
    if (helped->is_late || helped->death.code != 0) {
        begin_finding (trial);
        printf (
            helped->is_late ? "with other peers, the program has not finished after %.0f s%s\n"
                            : "with other peers, the program fails after %.1f s with %s\n",
            (double)helped->took_ns / 1e9,
            helped->is_late
                ? ", far longer than it needs alone; check whether its tasks wait for each other"
                : helped->death.text);
        show (helped->printed[1], stdout);
        printf ("%s", helped->death.signal == SIGSEGV ? pointer : "");
        return;
    }
    bool is_same = one->size == other->size && memcmp (one->at, other->at, one->size) == 0;
    if (is_same || !run (trial, ALONE, ALONE_MAX_NS, &again))
        return;
    text missing = find_missing (*one, again.printed[0], *other);
    if (missing.size) {
        begin_finding (trial);
        printf ("results differ with other peers. These lines are printed only when the program "
                "runs alone:\n");
        show (missing, stdout);
        printf ("%s", unknown);
    }
}

/* Run the program with other peers, and load their notes. On failure, print the reason and return false. */
static bool run_helped (tried_program *trial, const attempt *alone, attempt *helped)
{
    char path[48];
    int notes = pxi_descriptor_memory ("notes");
    if (notes < 0 || !pxi_file_write (notes, "\0\n", 2)) { /* px_try.so counts processes there */
        fprintf (stderr, "%s: not tested: cannot create a temporary file for the test: %s\n",
                 trial->name, strerror (errno));
        pxi_descriptor_close (notes);
        return false;
    }
    snprintf (path, sizeof path, "/proc/%d/fd/%d", (int)getpid (), notes);
    const bool has_run = run (trial, path, HELPED_MIN_NS + HELPED_TIMES * alone->took_ns, helped);
    trial->notes = pxi_slice_map (notes);
    pxi_descriptor_close (notes);
    return has_run;
}

static void find_faults (tried_program *trial, const attempt *alone, const attempt *helped)
{
    list_causes (trial);
    if (!trial->n_found)
        compare (trial, alone, helped);
}

/* Return false if the run cannot be started. */
static bool try_unrepeated (tried_program *trial, const attempt *alone)
{
    attempt helped;
    const text notes = trial->notes;
    setenv (UNREPEATED, "1", 1);
    const bool has_run = run_helped (trial, alone, &helped);
    if (has_run)
        find_faults (trial, alone, &helped);
    trial->notes = notes;
    return has_run;
}

static int report (tried_program *trial, const attempt *alone, const attempt *helped)
{
    text rest = trial->notes;
    if (!has_note (trial, "begun\t")) {
        fprintf (stderr, "%s: not tested: additional peers cannot be started on this host\n",
                 trial->name);
        show (helped->printed[1], stderr);
        return FAILED;
    }
    find_faults (trial, alone, helped);
    if (!trial->n_found && has_note (trial, "helped\t") && has_note (trial, "in process\t") &&
        !try_unrepeated (trial, alone))
        return FAILED;
    if (trial->n_found)
        return NOT_READY;
    if (!has_note (trial, "helped\t")) {
        printf ("%s: not tested: no subtask ran on another peer, because the subtasks are too few "
                "or too short: give the program a larger input\n",
                trial->name);
        return UNTRIED;
    }
    text repeated = next_note (trial, "repeated", &rest);
    if (!repeated.size) /* the program has ended by itself */
        repeated = (text){"some", 4};
    printf ("%s: ready for a cluster: the results were the same with %d more peers, although the "
            "test killed one and slowed one down (subtasks repeated: %.*s)\n",
            trial->name, PXI_TRY_PEERS, (int)repeated.size, repeated.at);
    return READY;
}

int pxi_try (const char *name, char *const *argv, const char *with)
{
    attempt alone, helped;
    tried_program trial = {.name = name, .argv = argv, .with = with};
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    struct stat status;
    if (fstat (STDIN_FILENO, &status) == 0 && S_ISFIFO (status.st_mode) &&
        poll (&input, 1, 0) > 0 && input.revents & POLLIN) {
        fprintf (stderr,
                 "%s: standard input must be a file, not a pipe, because the test runs the program "
                 "several times\n",
                 name);
        return USAGE;
    }
    signal (SIGCHLD, SIG_DFL); /* if it is ignored, which is inherited, exit codes are lost */
    if (!run (&trial, ALONE, ALONE_MAX_NS, &alone))
        return FAILED;
    if (alone.is_late || alone.death.code != 0) {
        fprintf (stderr, "%s: not tested: without other peers, the program %s %s\n", name,
                 alone.is_late ? "has not finished after 5 minutes: give it a smaller input"
                               : "already fails with",
                 alone.is_late ? "" : alone.death.text);
        show (alone.printed[1], stderr);
        return alone.death.code == USAGE ? USAGE : FAILED;
    }
    return run_helped (&trial, &alone, &helped) ? report (&trial, &alone, &helped) : FAILED;
}
