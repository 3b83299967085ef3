/* A variable that tasks have changed matters in two cases:
 *
 * - It changes again and again. It then collects results or carries state from task to task, unless it is scratch.
 * - Code outside the tasks reads it, and finds another value in this process.
 *
 * A table that the first task builds for all others is neither. A file matters unless both hosts are missing it, or
 * both have the very same file. */
#include "module/findings.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "base/prng.h"
#include "module/effects.h"
#include "module/symbols.h"

enum {
    NAMED_MAX = 8, /* warnings of each scope: more would have the same cause */
    NAME_SIZE = 200,
    PATH_SIZE = 1025,
};

typedef struct named {
    uint64_t keys[NAMED_MAX];
    uint32_t n;
} named;

struct pxi_findings {
    pthread_mutex_t lock;
    const pxi_module *module;
    pxi_globals *globals;
    bool is_trial, has_processes, has_reads;
    pxi_reads reads;
    named variables, files;
    pxi_log_sink *log;
};

typedef struct report_line {
    char peer[PX_NAME_SIZE_MAX + 1];
    char kind;
    uint64_t numbers[3];
    char path[PATH_SIZE];
    const char *end; /* its newline, after which the later lines follow */
} report_line;

/* Return whether nothing is to be said about this key any more. */
static bool is_named (const named *all, uint64_t key)
{
    bool found = all->n == NAMED_MAX;
    for (uint32_t i = 0; i < all->n; i++)
        found |= all->keys[i] == key;
    return found;
}

/* ---- variables -------------------------------------------------------------------------------- */

static const pxi_variable *find_variable (pxi_findings *findings, uint64_t offset)
{
    if (!findings->has_reads)
        pxi_reads_find_all (findings->module, &findings->reads);
    findings->has_reads = true;
    for (size_t i = 0; i < findings->reads.n; i++) {
        if (findings->reads.variables[i].offset == offset)
            return &findings->reads.variables[i];
    }
    return NULL;
}

static void name_variable (pxi_findings *findings, const pxi_variable *variable,
                           char name[NAME_SIZE])
{
    findings->variables.keys[findings->variables.n++] = variable->offset;
    if (findings->reads.is_stripped) /* all have one name */
        findings->variables.n = NAMED_MAX;
    pxi_symbol_plain (variable->name, false, name, NAME_SIZE);
}

static bool is_undone (const report_line *line)
{
    char undone[sizeof line->peer + 32];
    pxi_format (undone, sizeof undone, "\n%s u %" PRIx64 " ", line->peer, line->numbers[0]);
    return strstr (line->end, undone) != NULL;
}

/* Return whether a single change is lost to the rest of the program. Without symbols, a variable that tasks also read
 * may be the guard of a static one. */
static bool is_missed (const pxi_findings *findings, const pxi_variable *variable, uint64_t value)
{
    if (!variable->is_read_outside || pxi_globals_is_in_function (variable->name))
        return false;
    if (findings->reads.is_stripped && variable->is_read)
        return false;
    /* In a trial, this process repeats the tasks, so it has made their writes, too. */
    return (findings->is_trial && !variable->is_read) || value != pxi_effects_value (variable);
}

static void judge_change (pxi_findings *findings, const report_line *line)
{
    char name[NAME_SIZE];
    const pxi_variable *variable = find_variable (findings, line->numbers[0]);
    const bool carries_state = line->numbers[2] && !findings->has_processes;
    if (!variable || !(variable->is_read || variable->is_read_outside) || is_undone (line) ||
        !(carries_state || is_missed (findings, variable, line->numbers[1])))
        return;
    name_variable (findings, variable, name);
    pxi_log (findings->log, PX_LOG_WARNING, PXI_FINDINGS_VARIABLES,
             "tasks on %s have changed %s, but other processes do not see the change: return the "
             "value as a result, or use px_parallel_for () or px::parallel_for. If the variable is "
             "only a cache or a buffer, declare it with PX_SCRATCH ()",
             line->peer, name);
}

static void judge_initial (pxi_findings *findings, const report_line *line)
{
    char name[NAME_SIZE];
    if (!pxi_globals_began_otherwise (findings->globals, line->numbers[0], line->numbers[1]))
        return;
    const pxi_variable *variable = find_variable (findings, line->numbers[0]);
    if (!variable)
        return;
    name_variable (findings, variable, name);
    pxi_log (findings->log, PX_LOG_WARNING, PXI_FINDINGS_VARIABLES,
             "tasks read %s, but the program's initialization gave that variable a different value "
             "on %s: pass it in their input, or declare it with PX_GLOBAL (). If its value does "
             "not affect results, declare it with PX_SCRATCH ()",
             name, line->peer);
}

/* ---- files ------------------------------------------------------------------------------------ */

static bool file_matters (const pxi_findings *findings, const report_line *line)
{
    const uint64_t use = line->numbers[0], there = line->numbers[1];
    const uint64_t here = pxi_effects_identity (line->path, use == PX_FILE_WRITTEN);
    if (here == PXI_IDENTITY_MISSING || there == PXI_IDENTITY_MISSING)
        return here != there;
    if (use == PX_FILE_PROBED && (here & there & PXI_IDENTITY_DIRECTORY))
        return false;
    const bool is_shared =
        use == PX_FILE_WRITTEN ? here >> 32 == there >> 32 && here >= there : here == there;
    return !is_shared || findings->is_trial;
}

static void judge_file (pxi_findings *findings, report_line *line)
{
    const uint64_t key = pxi_mix_text (0, line->path);
    if (is_named (&findings->files, key) || !file_matters (findings, line))
        return;
    findings->files.keys[findings->files.n++] = key;
    const bool is_written = line->numbers[0] == PX_FILE_WRITTEN;
    pxi_print_plain (line->path);
    pxi_log (findings->log, PX_LOG_WARNING, PXI_FINDINGS_FILES, "%s on %s %s %s, %s: %s",
             line->numbers[2] ? "the program's initialization" : "a task", line->peer,
             is_written ? "has written to" : "has used", line->path,
             is_written                                 ? "which is not copied back from that host"
             : line->numbers[1] == PXI_IDENTITY_MISSING ? "which is missing on that host"
                                                        : "which may differ between hosts",
             is_written ? "return the data as a result or with px_task_deliver (), and keep "
                          "temporary files in $TMPDIR"
                        : "add --px-with FILE to send the file and get its path from "
                          "px_task_file (), or read it before a loop of px_parallel_for () or "
                          "px::parallel_for");
}

/* ---- public ----------------------------------------------------------------------------------- */

/* Parse the line from `at` to line->end. */
static bool parse (const char *at, report_line *line)
{
    const size_t peer_size = strcspn (at, " \n");
    if (peer_size >= sizeof line->peer || line->end - at < (ptrdiff_t)peer_size + 2)
        return false;
    pxi_format (line->peer, sizeof line->peer, "%.*s", (int)peer_size, at);
    pxi_print_plain (line->peer);
    line->kind = at[peer_size + 1];
    at += peer_size + 2;
    for (size_t i = 0; i < sizeof line->numbers / sizeof *line->numbers; i++) {
        char *after;
        line->numbers[i] = strtoull (at, &after, 16);
        if (after == at || after > line->end)
            return false;
        at = after;
    }
    at += at < line->end;
    pxi_format (line->path, sizeof line->path, "%.*s", (int)(line->end - at), at);
    return true;
}

pxi_findings *pxi_findings_new (const pxi_module *module, pxi_globals *globals, bool is_trial,
                                bool has_processes)
{
    pxi_findings *findings = calloc (1, sizeof *findings);
    if (!findings)
        return NULL;
    pthread_mutex_init (&findings->lock, NULL);
    findings->module = module;
    findings->globals = globals;
    findings->is_trial = is_trial;
    findings->has_processes = has_processes;
    return findings;
}

void pxi_findings_free (pxi_findings **findings_p)
{
    pxi_findings *findings = *findings_p;
    *findings_p = NULL;
    if (!findings)
        return;
    pxi_reads_fini (&findings->reads);
    pthread_mutex_destroy (&findings->lock);
    free (findings);
}

void pxi_findings_judge (pxi_findings *findings, const char *reports, pxi_log_sink *log)
{
    report_line line;
    pthread_mutex_lock (&findings->lock);
    findings->log = log;
    for (const char *at = reports; (line.end = strchr (at, '\n')); at = line.end + 1) {
        if (!parse (at, &line))
            continue;
        if (line.kind == 'f')
            judge_file (findings, &line);
        else if (is_named (&findings->variables, line.numbers[0]))
            continue;
        else if (line.kind == 'c')
            judge_change (findings, &line);
        else if (line.kind == 'i')
            judge_initial (findings, &line);
    }
    pthread_mutex_unlock (&findings->lock);
}
