/* Snapshots of the program's variables: as they were when the program began, and when its latest job ended. A change
 * since then is the program's doing, also in variables that tasks write.
 *
 * While the program has little data, a snapshot is a copy of all of it, and the search for the variables that tasks
 * read can wait until it is needed. With more data, the search comes first, and a snapshot is a checksum of each
 * variable that it has found. */
#include "module/globals.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "module/effects.h"
#include "module/load.h"
#include "module/pages.h"
#include "module/reads.h"
#include "module/symbols.h"

enum {
    GIVEN_MAX = 1 << 12, /* bytes of a variable that are compared with the arguments */
    NAMED_MAX = 3,
    REACHED_MAX = 64,
    NS_PER_BYTE =
        8, /* run time that pays for reading another byte of a large variable: about 3 % */
};
#define READ_AT_ONCE (UINT64_C (4) << 30) /* bytes of large variables that may be read besides */

typedef enum moment {
    AT_START,
    AT_FIRST_JOB, /* taken only if no other peer was there */
    AT_BEGIN,     /* of the latest job that ran alone */
    AT_REST,      /* after the latest job */
    NOW,
} moment;

_Static_assert(NOW + 1 == PXI_SNAPSHOTS, "a variable has a checksum for each moment");

typedef struct snapshot {
    bool is_taken;
    char *copy; /* NULL = the variables have checksums instead */
} snapshot;

typedef struct search {
    bool is_done;
    pxi_reads reads;
} search;

struct pxi_globals {
    pthread_mutex_t lock;
    const pxi_module *module;
    char *const *arguments;
    pxi_pages pages;
    snapshot snapshots[NOW];
    uint64_t started_ns, n_read; /* bytes of large variables, for checksums */
    uint32_t n_jobs;             /* that run */
    bool is_at_rest;             /* no job has begun since AT_REST */
    bool has_begun, has_peers, keeps_results;
    search of_all, of_shared;         /* tasks */
    const void *reached[REACHED_MAX]; /* functions that tasks call through pointers */
    size_t n_reached;
    const char *obstacle; /* of a check that was wanted; NULL = none */
    bool is_obstacle_told;
};

/* ---- what has changed -------------------------------------------------------------------------- */

static const char *bytes_at (const pxi_globals *globals, const pxi_variable *variable, moment when)
{
    const char *copy = globals->snapshots[when].copy, *at = variable->at;
    return copy ? copy + (at - globals->pages.begin) : at;
}

/* Return the checksum of the variable as it is. A large one is given up if reading it slows the program down. */
static uint64_t checksum_now (pxi_globals *globals, pxi_reads *reads, pxi_variable *variable)
{
    uint64_t n_read = 0;
    if (variable->is_summed || variable->is_told)
        return variable->checksums[NOW];
    variable->is_summed = true;
    variable->checksums[NOW] =
        pxi_pages_checksum (variable->at, variable->size, variable->file_at >= 0, &n_read);
    if (n_read <= PXI_PAGES_CHEAP_SIZE)
        return variable->checksums[NOW];
    globals->n_read += n_read;
    if (globals->n_read > READ_AT_ONCE + (pxi_clock_ns () - globals->started_ns) / NS_PER_BYTE) {
        variable->is_told = true;
        reads->obstacle = "checking the program's large global arrays before each job takes too "
                          "long, so changes to them are no longer detected";
    }
    return variable->checksums[NOW];
}

/* The program has run since the last call, so the checksums of NOW are out of date. */
static void forget_now (pxi_reads *reads)
{
    for (size_t i = 0; i < reads->n; i++)
        reads->variables[i].is_summed = false;
}

static uint64_t checksum_at (const pxi_globals *globals, const pxi_variable *variable, moment when)
{
    uint64_t n_read = 0;
    if (when == NOW || !globals->snapshots[when].copy)
        return variable->checksums[when];
    return pxi_pages_checksum (bytes_at (globals, variable, when), variable->size,
                               variable->file_at >= 0, &n_read);
}

/* The checksum of NOW is up to date. */
static bool differs (const pxi_globals *globals, const pxi_variable *variable, moment before,
                     moment after)
{
    return globals->snapshots[before].is_taken &&
           (after == NOW || globals->snapshots[after].is_taken) &&
           checksum_at (globals, variable, before) != checksum_at (globals, variable, after);
}

/* Return whether the program itself has written to the variable. `since`: what counts as its beginning. */
static bool was_set (const pxi_globals *globals, const pxi_variable *variable, moment since)
{
    if (!variable->is_written)
        return differs (globals, variable, since, NOW);
    return variable->is_set || differs (globals, variable, since, AT_FIRST_JOB) ||
           ((globals->is_at_rest || !globals->has_begun) &&
            differs (globals, variable, globals->is_at_rest ? AT_REST : since, NOW));
}

bool pxi_globals_is_in_function (const char *name)
{
    const char *dot = strchr (name, '.');
    return strncmp (name, "_ZZ", 3) == 0 || (dot && strncmp (dot, ".lto_", 5) != 0);
}

/* Return whether it is certain that tasks use what the program has written. What tasks may write as well is only known
 * when a job ends: a variable that has changed in it is one that they fill themselves, as the buffer of a function. */
static bool is_certain (const pxi_globals *globals, pxi_variable *variable, bool is_end)
{
    moment before = globals->snapshots[AT_BEGIN].is_taken ? AT_BEGIN : AT_FIRST_JOB;
    if (!variable->is_written)
        return true;
    variable->is_set = true;
    variable->is_told |= is_end && differs (globals, variable, before, NOW);
    return is_end && !variable->is_told;
}

/* ---- variables that main () sets from the program's arguments ---------------------------------- */

/* The rest of a variable from some place on: its bytes now, and those that it had before. */
typedef struct part {
    const char *now, *before;
    size_t size;
} part;

/* Return whether these bytes are there, and were not. */
static bool is_set_to (const part *in, const void *bytes, size_t size)
{
    return in->size >= size && memcmp (in->now, bytes, size) == 0 &&
           memcmp (in->before, bytes, size) != 0;
}

static bool is_number (const part *in, const char *text)
{
    char *end;
    double number = strtod (text, &end);
    float single = (float)number;
    if (end == text || *end)
        return false;
    bool is_whole = number > -1e15 && number < 1e15 && (double)(int64_t)number == number;
    int64_t whole = is_whole ? (int64_t)number : 0; /* its first bytes are those of a shorter one */
    size_t size = in->size < sizeof (int32_t) ? in->size : sizeof (int32_t);
    return (is_whole && is_set_to (in, &whole, size)) || is_set_to (in, &number, sizeof number) ||
           is_set_to (in, &single, sizeof single);
}

static bool is_of_word (const part *in, const char *word)
{
    size_t length = strlen (word);
    const char *value = strchr (word, '=');
    uintptr_t pointer = 0;
    if (in->size >= sizeof pointer)
        memcpy (&pointer, in->now, sizeof pointer);
    return (length > 1 && is_set_to (in, word, length + 1)) ||
           pointer - (uintptr_t)word <= length || is_number (in, word) ||
           (value && is_of_word (in, value + 1)) ||
           (*word == '-' && length > 2 && is_number (in, word + 2)); /* -n10 */
}

/* Return whether a part of a variable is what a program makes of one of these words: a number, text, or a pointer to
 * it. Every place is compared with every word. `before`: what the variable began with; what is still the same does not
 * count. The words end with NULL. */
static bool is_given (const char *now, const char *before, size_t size, char *const *words)
{
    int error = errno;
    bool found = false;
    size_t step = size < sizeof (int32_t) ? 1 : sizeof (int32_t);
    for (size_t at = 0; !found && at + step <= size; at += step)
        for (size_t i = 0; !found && words[i]; i++)
            found = is_of_word (&(part){now + at, before + at, size - at}, words[i]);
    errno = error;
    return found;
}

/* Find those that main () has set from the arguments. */
static void find_given (const pxi_globals *globals, pxi_reads *reads)
{
    int fd = open ("/proc/self/exe", O_RDONLY | O_CLOEXEC);
    for (size_t i = 0; fd >= 0 && i < reads->n; i++) {
        pxi_variable *variable = &reads->variables[i];
        size_t size = variable->size < GIVEN_MAX ? variable->size : GIVEN_MAX;
        char now[GIVEN_MAX], before[GIVEN_MAX] = {0};
        pxi_pages_read (now, bytes_at (globals, variable, AT_START), size);
        if (variable->file_at < 0 ||
            pxi_file_read_at (fd, before, size, variable->file_at) == (ssize_t)size)
            variable->is_given = is_given (now, before, size, globals->arguments);
    }
    pxi_descriptor_close (fd);
}

/* ---- snapshots --------------------------------------------------------------------------------- */

static void search_once (pxi_globals *globals, search *in)
{
    if (in->is_done)
        return;
    in->is_done = true;
    const bool is_shared = in == &globals->of_shared;
    pxi_reads_find (globals->module, is_shared, globals->reached,
                    is_shared ? 0 : globals->n_reached, &in->reads);
    find_given (globals, &in->reads);
    for (size_t i = 0; !is_shared && i < in->reads.n; i++) {
        pxi_variable *variable = &in->reads.variables[i];
        variable->initial =
            pxi_effects_portable (bytes_at (globals, variable, AT_START), variable->size);
    }
}

static void take_checksums (pxi_globals *globals, search *in, moment when)
{
    search_once (globals, in);
    for (size_t i = 0; i < in->reads.n; i++) {
        pxi_variable *variable = &in->reads.variables[i];
        variable->checksums[when] = checksum_now (globals, &in->reads, variable);
    }
}

static void take_snapshot (pxi_globals *globals, moment when)
{
    globals->snapshots[when].is_taken = true;
    if (pxi_pages_copy (&globals->pages, &globals->snapshots[when].copy))
        return;
    take_checksums (globals, &globals->of_all, when);
    if (globals->module->n_shared)
        take_checksums (globals, &globals->of_shared, when);
}

/* ---- what is said ------------------------------------------------------------------------------ */

/* Return whether PX_GLOBAL () takes the variable, as far as its value tells: no part of it is an address. */
static bool can_travel (const pxi_variable *variable)
{
    unsigned char touched;
    uintptr_t value;
    if (variable->size > PX_GLOBALS_SIZE_MAX)
        return false;
    for (size_t at = 0; at + sizeof value <= variable->size; at += sizeof value) {
        pxi_pages_read (&value, (const char *)variable->at + at, sizeof value);
        value &= ~(uintptr_t)(sysconf (_SC_PAGESIZE) - 1);
        if (value && mincore ((void *)value, 1, &touched) == 0)
            return false;
    }
    return true;
}

/* Write the name as people do. Return its size. */
static size_t print_name (FILE *to, const char *name)
{
    char plain[PXI_SYMBOL_SIZE];
    pxi_symbol_plain (name, false, plain, sizeof plain);
    fputs (plain, to);
    return strlen (plain);
}

static bool tell (pxi_globals *globals, pxi_reads *reads, moment since, bool is_end, char *text,
                  size_t size)
{
    size_t n = 0, first_size = 0;
    bool all_travel = true;
    const char *last = NULL;
    bool is_shared = reads == &globals->of_shared.reads;
    FILE *to = fmemopen (text, size, "w");
    for (size_t i = 0; to && i < reads->n; i++) {
        pxi_variable *variable = &reads->variables[i];
        bool is_given = variable->is_given && since == AT_START;
        checksum_now (globals, reads, variable);
        if (variable->is_told || !(is_given || was_set (globals, variable, since)) ||
            !is_certain (globals, variable, is_end))
            continue;
        /* perhaps no task has run */
        if (is_shared && variable->is_written && pxi_globals_is_in_function (variable->name))
            continue;
        variable->is_told = true;
        if (variable->name == last) /* without symbols, all have one name */
            continue;
        last = variable->name;
        all_travel = all_travel && can_travel (variable);
        if (n++ >= NAMED_MAX)
            continue;
        fputs (n > 1 ? ", " : "", to);
        size_t name_size = print_name (to, variable->name);
        first_size = n > 1 ? first_size : name_size;
    }
    if (n > NAMED_MAX)
        fprintf (to, " and %zu more", n - NAMED_MAX);
    if (n)
        fprintf (to, ": pass %s in their input", n > 1 ? "them" : "it");
    if (to)
        fflush (to);
    if (n && all_travel && !memchr (text, '(', first_size))
        fprintf (to, ", or add PX_GLOBAL (%.*s)", (int)first_size, text);
    if (to)
        fclose (to);
    return n > 0;
}

/* `is_shared`: at those that shared tasks read, else at those of all tasks. */
static bool look (pxi_globals *globals, bool is_shared, bool is_end, char *text, size_t size)
{
    search *in = is_shared ? &globals->of_shared : &globals->of_all;
    const char *copy = globals->snapshots[AT_START].copy;
    moment since = is_shared && !globals->keeps_results ? AT_FIRST_JOB : AT_START;
    if (!in->is_done && !*globals->arguments && copy &&
        pxi_pages_equal_copy (&globals->pages, copy))
        return false;
    search_once (globals, in);
    bool found = tell (globals, &in->reads, since, is_end, text, size);
    /* Results that are shared within the first job cannot be stale. */
    bool matters = since == AT_START || !is_end;
    if (matters && !globals->obstacle)
        globals->obstacle = in->reads.obstacle;
    return found;
}

static void enter (pxi_globals *globals)
{
    pthread_mutex_lock (&globals->lock);
    forget_now (&globals->of_all.reads);
    forget_now (&globals->of_shared.reads);
}

/* ---- public ------------------------------------------------------------------------------------ */

pxi_globals *pxi_globals_new (const pxi_module *module, char *const *arguments, bool keeps_results)
{
    pxi_globals *globals = calloc (1, sizeof *globals);
    if (!globals)
        return NULL;
    pthread_mutex_init (&globals->lock, NULL);
    globals->module = module;
    globals->arguments = arguments;
    globals->keeps_results = keeps_results;
    globals->started_ns = pxi_clock_ns ();
    globals->pages = pxi_pages_of_program ();
    take_snapshot (globals, AT_START);
    return globals;
}

void pxi_globals_free (pxi_globals **globals_p)
{
    pxi_globals *globals = *globals_p;
    *globals_p = NULL;
    if (!globals)
        return;
    for (int i = 0; i < NOW; i++)
        pxi_pages_free_copy (&globals->pages, &globals->snapshots[i].copy);
    pxi_reads_fini (&globals->of_all.reads);
    pxi_reads_fini (&globals->of_shared.reads);
    pthread_mutex_destroy (&globals->lock);
    free (globals);
}

bool pxi_globals_begin (pxi_globals *globals, bool has_peers, char *text, size_t size)
{
    bool found = false, shares = globals->module->n_shared > 0;
    enter (globals);
    if (has_peers || (shares && (globals->has_begun || globals->keeps_results)))
        found = look (globals, !has_peers, false, text, size);
    if (!globals->n_jobs && (has_peers || shares))
        take_snapshot (globals, AT_BEGIN);
    if (!has_peers && !globals->has_begun)
        take_snapshot (globals, AT_FIRST_JOB);
    globals->has_peers |= has_peers;
    globals->has_begun = true;
    globals->is_at_rest = false;
    globals->n_jobs++;
    pthread_mutex_unlock (&globals->lock);
    return found;
}

bool pxi_globals_end (pxi_globals *globals, bool has_peers, char *text, size_t size)
{
    bool shares = globals->module->n_shared > 0;
    enter (globals);
    bool is_alone = !has_peers && !globals->has_peers;
    bool found =
        (has_peers || (is_alone && shares)) && look (globals, !has_peers, true, text, size);
    globals->has_peers |= has_peers;
    globals->is_at_rest = --globals->n_jobs == 0 && (globals->has_peers || shares);
    if (globals->is_at_rest)
        take_snapshot (globals, AT_REST);
    pthread_mutex_unlock (&globals->lock);
    return found;
}

/* The search can be repeated only while snapshots are copies: checksums exist only of the variables found before. */
void pxi_globals_reach (pxi_globals *globals, const void *function)
{
    size_t at = 0;
    pthread_mutex_lock (&globals->lock);
    while (at < globals->n_reached && globals->reached[at] != function)
        at++;
    bool has_copies = true;
    for (int i = 0; i < NOW; i++)
        has_copies &= !globals->snapshots[i].is_taken || globals->snapshots[i].copy;
    if (at == globals->n_reached && at < REACHED_MAX && has_copies) {
        globals->reached[globals->n_reached++] = function;
        pxi_reads_fini (&globals->of_all.reads);
        globals->of_all.is_done = false;
    }
    pthread_mutex_unlock (&globals->lock);
}

const char *pxi_globals_obstacle (pxi_globals *globals)
{
    pthread_mutex_lock (&globals->lock);
    const char *obstacle = globals->is_obstacle_told ? NULL : globals->obstacle;
    globals->is_obstacle_told |= obstacle != NULL;
    pthread_mutex_unlock (&globals->lock);
    return obstacle;
}

bool pxi_globals_began_otherwise (pxi_globals *globals, uint64_t offset, uint64_t checksum)
{
    const pxi_reads *reads = &globals->of_all.reads;
    bool found = false;
    pthread_mutex_lock (&globals->lock);
    search_once (globals, &globals->of_all);
    for (size_t i = 0; i < reads->n; i++) {
        const pxi_variable *variable = &reads->variables[i];
        found |= variable->offset == offset && !variable->is_told && variable->initial != checksum;
    }
    pthread_mutex_unlock (&globals->lock);
    return found;
}
