#include "commands/worker/blame.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/process/verdict.h"
#include "base/capacity.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/worker/gate.h"
#include "commands/worker/setup.h"
#include "commands/worker/wait.h"

enum { ERRORS_SIZE = 8192 /* bytes at each end of standard error */, NAMES_MAX = 12 };

/* Results are stored, and their notes are only shown, so a note has the words of its reason. */
static void note_fault (work *of, command_fault fault, px_reason why)
{
    char note[LIMITS_WHY_SIZE];
    of->result.fault = fault;
    text_push (&of->note, pxi_reason_word (&why, note, sizeof note));
}

/* ---- memory ----------------------------------------------------------------------------------- */

uint32_t blame_begin (void)
{
    pxi_victims *victims = px_exec_victims ? px_exec_victims () : NULL;
    if (!victims)
        return 0;
    victims->is_wanted = 1;
    return victims->n;
}

static bool find_victim (command_result *result, pid_t pid, uint32_t mark)
{
    const pxi_victims *victims = px_exec_victims ? px_exec_victims () : NULL;
    for (uint32_t n = mark; victims && n != victims->n && n - mark < PXI_VICTIMS_MAX; n++) {
        if (victims->all[n % PXI_VICTIMS_MAX].pid != pid)
            continue;
        result->fault = victims->all[n % PXI_VICTIMS_MAX].is_over ? FAULT_HUNGRY : FAULT_CROWDED;
        result->memory_mib = (uint32_t)victims->limit_mib;
        return true;
    }
    return false;
}

/* The kernel does not say whom it has killed, so SIGKILL during one of its kills counts. A command in place may have
 * changed files, so it fails as it would in a shell. */
static bool find_kernels_victim (const work *of, command_result *result,
                                 const pxi_child_death *death)
{
    const int status = death->signal ? 128 + death->signal : death->code;
    if (status != 128 + SIGKILL || result->was_ended || result->exit_code < 0 ||
        (!of->root && !of->copy) || work_is_aborted (of) || !gate_has_seen_kill (of))
        return false;
    result->fault = gate_has_shared (of) ? FAULT_CROWDED : FAULT_HUNGRY;
    result->memory_mib = (uint32_t)pxi_min (pxi_capacity_memory_bytes () >> 20, UINT32_MAX);
    result->flags |= RESULT_RAN_OUT;
    return true;
}

/* If commands were too large together, and nobody raises their estimates, one less runs at once from now on. */
void blame_memory (work *of, command_result *result, pid_t pid, uint32_t mark,
                   const pxi_child_death *death)
{
    const uint32_t n_running = of->setup->n_running;
    if (!find_victim (result, pid, mark) && !find_kernels_victim (of, result, death))
        return;
    /* The outputs of other commands count towards the limit too, so only a run alone proves that it is too large. */
    if (result->fault == FAULT_HUNGRY && of->gate.is_paced && !of->plan->is_detached &&
        !of->plan->once && gate_has_shared (of)) {
        result->fault = FAULT_CROWDED;
        result->used_memory = command_pack_mib (result->memory_mib);
    }
    if (result->fault == FAULT_CROWDED && (!of->gate.is_paced || of->plan->is_detached))
        of->setup->running_max = n_running > 1 ? n_running - 1 : 1;
}

/* ---- shutdowns -------------------------------------------------------------------------------- */

enum { PAUSE_MIN_NS = 2000000, PAUSE_PART = 16, PAUSE_MAX_NS = 200000000 };

/* A command may catch SIGTERM and exit with any code, even 0. The executor's own SIGTERM shows that. Since it may come
 * a moment later, each failure waits for a small part of the time that the command has run. */
bool blame_shutdown (const work *of, const command_result *result, uint64_t start_ns)
{
    const pxi_shutdown *host = px_exec_shutdown ? px_exec_shutdown () : NULL;
    if (!host || result->was_ended || result->is_unstarted || result->exit_code < 0)
        return false;
    int status = command_status (result->exit_code, result->signal);
    uint64_t pause_ns = status ? pxi_min (result->run_ns / PAUSE_PART, PAUSE_MAX_NS) : 0;
    for (uint64_t ended_ns = pxi_clock_ns ();;) {
        bool is_signalled = status == 128 + SIGTERM || host->signalled_ns > start_ns;
        if (host->is_leaving)
            return is_signalled || (status && !of->plan->once);
        uint64_t wait_ns = is_signalled ? PXI_SHUTDOWN_GRACE_NS : pause_ns;
        if (wait_ns < PAUSE_MIN_NS || pxi_clock_ns () - ended_ns >= wait_ns ||
            wait_poll (of->task, NULL, 0, ended_ns + wait_ns) == PX_ECANCELLED)
            return false;
    }
}

/* ---- programs --------------------------------------------------------------------------------- */

/* Note a part of a message if it is the name of a program that can't start here. A relative path that is missing has
 * not travelled, which is no fault of a host. Return true if it could be a name. */
static bool look_at_name (work *of, char *name)
{
    static const char quotes[] = "'`\"\xe2\x80\x98\x99"; /* also those of UTF-8 */
    char lack[LIMITS_WHY_SIZE], path[PATH_MAX];
    const program_search search = work_search (of);
    name += strspn (name, quotes);
    for (size_t size = strlen (name); size && strchr (quotes, name[size - 1]);)
        name[--size] = '\0';
    if (!name[strspn (name, "0123456789")] || strchr (name, ' ') ||
        strlen (name) >= LIMITS_WHY_SIZE)
        return false;
    bool is_relative = *name != '/' && strchr (name, '/');
    if (is_relative &&
        (of->root || !program_find (&search, name, path) || access (path, F_OK) != 0))
        return false;
    if (of->note.size + 2 * LIMITS_WHY_SIZE < COMMAND_NOTE_SIZE &&
        !program_can_start (&search, name, true, lack)) {
        text_push (&of->note, name);
        text_push (&of->note, lack);
        of->result.fault = FAULT_LACKS;
    }
    return true;
}

/* Shells, `env` and the loader write the name of the program between colons. Exit codes 126 and 127 say that there is
 * such a line, in any language. A script may have gone on after it: dash and the loader always write English. */
static void look_for_names (work *of, char *errors, int status)
{
    bool is_sure = status == EXIT_NOT_STARTED || status == EXIT_NOT_FOUND;
    uint32_t n = 0;
    const char *lacked = NULL; /* a library of a program that only the virtual root shows */
    for (char *line; n < NAMES_MAX && errors;) {
        line = strrchr (errors, '\n'); /* the last lines first */
        if (line)
            *line++ = '\0';
        else
            line = strsep (&errors, "\n");
        if (!is_sure && !strstr (line, "not found") && !strstr (line, "loading shared libraries"))
            continue;
        const char *library = of->root ? strstr (line, "shared libraries: ") : NULL;
        lacked = library ? library + strlen ("shared libraries: ") : lacked;
        for (char *end; n < NAMES_MAX && line; line = end ? end + 2 : NULL) {
            if ((end = strstr (line, ": ")))
                *end = '\0';
            n += look_at_name (of, line);
        }
    }
    if (lacked && !of->result.fault) {
        px_reason why = pxi_reason_of (PX_REASON_LACKS, lacked);
        *strchrnul (why.detail, ':') = '\0';
        note_fault (of, FAULT_MAYBE, why);
    }
}

/* ---- all -------------------------------------------------------------------------------------- */

/* Read the beginning and the end of a file, as text. */
static void read_ends (int fd, char errors[2 * ERRORS_SIZE + 1])
{
    struct stat status;
    off_t size = fstat (fd, &status) == 0 ? status.st_size : 0;
    ssize_t n = size ? pxi_file_read_at (fd, errors, 2 * ERRORS_SIZE, 0) : 0;
    if (n == 2 * ERRORS_SIZE)
        pxi_file_read_at (fd, errors + ERRORS_SIZE, ERRORS_SIZE, size - ERRORS_SIZE);
    for (ssize_t i = 0; i < n; i++)
        errors[i] = errors[i] ? errors[i] : '\n';
    errors[n > 0 ? n : 0] = '\0';
}

void blame_host (work *of, int errors_fd)
{
    static const int disk_errors[] = {ENOSPC, EDQUOT, EROFS};
    char errors[2 * ERRORS_SIZE + 1];
    int status = command_status (of->result.exit_code, of->result.signal);
    if (of->result.is_like_here || of->result.fault || of->result.exit_code < 0)
        return;
    read_ends (errors_fd, errors);
    const px_reason *fault = vroot_fault (of->root);
    px_reason why =
        fault ? *fault : (px_reason){.code = status == 128 + SIGILL ? PXI_WHY_OLD_CPU : 0};
    bool is_transient = fault;
    for (size_t i = 0; i < sizeof disk_errors / sizeof *disk_errors; i++) {
        const char *error = pxi_error_english (disk_errors[i]);
        if (!status || why.code || !strstr (errors, error))
            continue;
        why = pxi_reason_of (
            of->root && disk_errors[i] == EROFS ? PXI_WHY_READ_ONLY : PXI_WHY_DISK_ERROR, error);
        is_transient = !of->root && outage_is_shortage (disk_errors[i]);
    }
    if (why.code)
        note_fault (of, fault ? FAULT_SURE : FAULT_MAYBE, why);
    if (is_transient)
        setup_pause (of, &why);
    if (!of->result.fault && *errors && !vroot_borrows (of->root))
        look_for_names (of, errors, status);
}
