/* Each variable has a checksum, which is computed again when a run ends. Nothing traps or slows the tasks' accesses.
 * The checks take at most one part in TIME_PARTS of the time. Small and large variables have separate budgets, so that
 * one large table does not hide a flag.
 *
 * What was found stays for the life of the process, and each job hears of it: a later job may write the same values
 * again, or rely on a file that an earlier one has loaded. A peer gives the next run of the program another process. */
#include "module/effects.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "core/limits.h"
#include "module/pages.h"

enum {
    TIME_PARTS = 100,
    SMALL_SIZE_MAX = 16 << 10,
    PORTABLE_SIZE_MAX = 1 << 20, /* bytes of a variable that hosts compare */
    BLOCK_SIZE_MAX = 64 << 20,   /* bytes of a heap block that are checked */
    BUFFER_SIZE = 64 << 10,
    REPORT_SIZE_MAX = 24 << 10,
    LINE_SIZE_MAX = 64 + 1024, /* the longest path that px_program.so records, and the numbers */
    /* A value that changes while other tasks run may be a table that one of them is still filling. */
    SCORE_IDLE = 2,
    SCORE_BUSY = 1,
    SCORE_REPEATED = 4,
};
#define CREDIT_NS (2 * PXI_SECOND) /* of earlier time, which pays for a burst of checks */

typedef struct watched {
    uint64_t initial;     /* portable checksum before the first task */
    uint64_t first, last; /* exact checksums: before the first task, and at the latest check */
    uint64_t value;       /* pxi_effects_value () at the first change */
    uint64_t version;     /* of its latest news; 0 = there is none */
    uint32_t score;       /* of its changes since it last had its first value */
    bool has_block, is_large;
    bool is_transient; /* it has returned to its first value, so only idle moments count */
    bool is_settled;   /* it was seen to change repeatedly, and is checked no more */
} watched;

struct pxi_effects {
    pthread_mutex_t lock;
    const pxi_module *module;
    bool has_begun;
    pxi_reads reads;
    watched *all; /* one for each of reads.variables; NULL = there are none */
    uint64_t version;
    uint64_t due_ns[2]; /* of the next check of small and large variables */
    bool is_unsure;     /* news was found while tasks ran, so the next idle moment has a check */
};

/* ---- checksums -------------------------------------------------------------------------------- */

/* Return whether a word may be an address that differs between processes. Without PIE, the heap follows the program. */
static bool is_address (uint64_t word)
{
    const uint64_t always_from = UINT64_C (1) << 38, never_below = 1 << 22;
    return word >= never_below && word >> 48 == 0 &&
           (word >= always_from || getauxval (AT_PHDR) < always_from);
}

/* Return whether three words are those of a std::vector: its beginning, its end, and the end of its capacity. */
static bool is_vector (const uint64_t words[3], size_t size)
{
    return size == 3 * sizeof *words && is_address (words[0]) && words[0] <= words[1] &&
           words[1] <= words[2] && is_address (words[2]);
}

uint64_t pxi_effects_portable (const char *bytes, size_t size)
{
    uint64_t words[64] = {0}, sum = 0;
    const size_t end = pxi_min (size, PORTABLE_SIZE_MAX);
    for (size_t at = 0; at < end; at += sizeof words) {
        const size_t n = pxi_min (end - at, sizeof words);
        memset (words, 0, sizeof words);
        pxi_pages_read (words, bytes + at, n);
        if (is_vector (words, size))
            return words[1] - words[0] + 1;
        for (size_t i = 0; i * sizeof *words < n; i++)
            sum = pxi_mix64 (sum ^ (is_address (words[i]) ? 1 : words[i])) + 1;
    }
    return sum;
}

/* Read memory that a task may free at any moment. */
static bool read_safely (void *to, uint64_t address, size_t size)
{
    const struct iovec local = {to, size}, remote = {(void *)(uintptr_t)address, size};
    return process_vm_readv (getpid (), &local, 1, &remote, 1, 0) == (ssize_t)size;
}

/* Return the size of the heap block that a variable owns: the elements of a vector, or what a pointer has from glibc's
 * malloc (), which keeps the size in the word before it. 0 = there is none. */
static size_t find_block (const pxi_variable *variable, uint64_t *address)
{
    uint64_t words[3] = {0}, head = 0;
    if (variable->size != sizeof words && variable->size != sizeof *words)
        return 0;
    pxi_pages_read (words, variable->at, variable->size);
    *address = words[0];
    if (is_vector (words, variable->size))
        return words[1] - words[0];
    if (variable->size != sizeof *words || !is_address (*address) || *address % 16 ||
        !read_safely (&head, *address - sizeof head, sizeof head))
        return 0;
    const bool is_mapped = head & 2;
    head &= ~UINT64_C (7);
    return head >= 32 && head % 16 == 0 && head >> 38 == 0 ? head - (is_mapped ? 16 : 8) : 0;
}

static uint64_t checksum_block (const pxi_variable *variable)
{
    uint64_t address = 0, sum = 0, n_read = 0;
    const size_t size = pxi_min (find_block (variable, &address), BLOCK_SIZE_MAX);
    /* Checksums depend on the offset within a page. */
    char *buffer = size ? aligned_alloc (BUFFER_SIZE, BUFFER_SIZE) : NULL;
    for (size_t at = 0; buffer && at < size; at += BUFFER_SIZE) {
        const size_t n = pxi_min (size - at, BUFFER_SIZE);
        if (!read_safely (buffer, address + at, n))
            break;
        sum = pxi_mix64 (sum ^ pxi_pages_checksum (buffer, n, true, &n_read)) + 1;
    }
    free (buffer);
    return sum;
}

static uint64_t checksum_exact (const pxi_variable *variable, bool has_block)
{
    uint64_t n_read = 0;
    return pxi_pages_checksum (variable->at, variable->size, variable->file_at >= 0, &n_read) +
           (has_block ? checksum_block (variable) : 0);
}

uint64_t pxi_effects_value (const pxi_variable *variable)
{
    return variable->size > SMALL_SIZE_MAX
               ? checksum_exact (variable, false)
               : pxi_effects_portable (variable->at, variable->size) + checksum_block (variable);
}

uint64_t pxi_effects_identity (const char *path, bool is_written)
{
    struct stat status;
    if (stat (path, &status) != 0)
        return PXI_IDENTITY_MISSING;
    if (is_written)
        return (uint64_t)status.st_ino << 32 | (uint32_t)status.st_mtim.tv_sec;
    const uint64_t parts[] = {status.st_ino, (uint64_t)status.st_size,
                              (uint64_t)status.st_mtim.tv_sec, (uint64_t)status.st_mtim.tv_nsec};
    uint64_t identity = 0;
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
        identity = pxi_mix64 (identity ^ parts[i]);
    return identity << 2 | 2 | (S_ISDIR (status.st_mode) ? PXI_IDENTITY_DIRECTORY : 0);
}

/* ---- checking --------------------------------------------------------------------------------- */

/* Return whether tasks read what code before them may have written. */
static bool is_input (const pxi_reads *reads, const pxi_variable *variable)
{
    return !reads->obstacle && !reads->is_stripped && variable->is_read && variable->is_set_outside;
}

static void record (pxi_effects *effects)
{
    /* A statically linked program contains the variables of the C library. */
    if (getauxval (AT_BASE))
        pxi_reads_find_all (effects->module, &effects->reads);
    effects->all = effects->reads.n ? calloc (effects->reads.n, sizeof *effects->all) : NULL;
    effects->version = 1;
    for (size_t i = 0; effects->all && i < effects->reads.n; i++) {
        const pxi_variable *variable = &effects->reads.variables[i];
        watched *one = &effects->all[i];
        uint64_t address;
        one->has_block = variable->is_read && find_block (variable, &address);
        one->is_large = one->has_block || variable->size > SMALL_SIZE_MAX;
        one->first = one->last = checksum_exact (variable, one->has_block);
        if (is_input (&effects->reads, variable))
            one->initial = pxi_effects_portable (variable->at, variable->size);
    }
}

/* Runs end only under the lock, but start at any time. So true means that no task has run since the lock was taken. */
static bool was_idle (const pxi_effects_job *job)
{
    return atomic_load (&job->n_running) == 0;
}

/* Return whether there is news of the variable. */
static bool check_one (const pxi_variable *variable, watched *one, const pxi_effects_job *job)
{
    if (one->is_settled || (one->is_transient && !was_idle (job)))
        return false;
    const uint64_t now = checksum_exact (variable, one->has_block);
    const bool is_idle = was_idle (job);
    const uint32_t before = one->score;
    if (one->is_transient && !is_idle)
        return false;
    if (now == one->first) {
        one->is_transient |= before != 0;
        one->score = 0;
    } else if (now != one->last) {
        one->score += is_idle ? SCORE_IDLE : SCORE_BUSY;
    }
    one->last = now;
    one->is_settled = is_idle && one->score >= SCORE_REPEATED;
    if (one->score && !before)
        one->value = pxi_effects_value (variable);
    return !before != !one->score || (before < SCORE_REPEATED && one->score >= SCORE_REPEATED);
}

static void check (pxi_effects *effects, bool is_large, const pxi_effects_job *job)
{
    const uint64_t began_ns = pxi_clock_ns ();
    uint64_t *due_ns = &effects->due_ns[is_large];
    if (began_ns < *due_ns && !(effects->is_unsure && was_idle (job)))
        return;
    for (size_t i = 0; effects->all && i < effects->reads.n; i++) {
        watched *one = &effects->all[i];
        if (one->is_large != is_large || !check_one (&effects->reads.variables[i], one, job))
            continue;
        one->version = ++effects->version;
        effects->is_unsure |= !was_idle (job);
    }
    *due_ns = pxi_max (*due_ns, pxi_above (began_ns, CREDIT_NS)) +
              TIME_PARTS * (pxi_clock_ns () - began_ns);
}

/* ---- reporting -------------------------------------------------------------------------------- */

static bool has_room (const pxi_printer *to)
{
    return to->needed + LINE_SIZE_MAX < to->size;
}

static void print_changes (const pxi_effects *effects, uint64_t since, pxi_printer *to)
{
    for (size_t i = 0; effects->all && i < effects->reads.n && has_room (to); i++) {
        const watched *one = &effects->all[i];
        const size_t offset = effects->reads.variables[i].offset;
        if (one->version > since && one->score)
            pxi_print (to, "c %zx %" PRIx64 " %d\n", offset, one->value,
                       one->score >= SCORE_REPEATED);
        else if (one->version > since && since)
            pxi_print (to, "u %zx 0 0\n", offset);
    }
}

static void print_initial (const pxi_effects *effects, pxi_printer *to)
{
    for (size_t i = 0; effects->all && i < effects->reads.n && has_room (to); i++) {
        const pxi_variable *variable = &effects->reads.variables[i];
        if (is_input (&effects->reads, variable))
            pxi_print (to, "i %zx %" PRIx64 " 0\n", variable->offset, effects->all[i].initial);
    }
}

static void print_files (px_used_file_fn *used_file, pxi_effects_job *job, pxi_printer *to)
{
    px_used_file file;
    for (; used_file && has_room (to) && used_file (job->n_files, &file); job->n_files++) {
        if (file.path && !strchr (file.path, '\n'))
            pxi_print (to, "f %x %" PRIx64 " %d %.1024s\n", (unsigned)file.use,
                       pxi_effects_identity (file.path, file.use == PX_FILE_WRITTEN),
                       file.is_before_tasks != 0, file.path);
    }
}

/* ---- public ----------------------------------------------------------------------------------- */

pxi_effects *pxi_effects_new (const pxi_module *module)
{
    pxi_effects *effects = calloc (1, sizeof *effects);
    if (!effects)
        return NULL;
    pthread_mutex_init (&effects->lock, NULL);
    effects->module = module;
    return effects;
}

void pxi_effects_free (pxi_effects **effects_p)
{
    pxi_effects *effects = *effects_p;
    *effects_p = NULL;
    if (!effects)
        return;
    pxi_reads_fini (&effects->reads);
    pthread_mutex_destroy (&effects->lock);
    free (effects->all);
    free (effects);
}

void pxi_effects_begin (pxi_effects *effects)
{
    pthread_mutex_lock (&effects->lock);
    if (!effects->has_begun)
        record (effects);
    effects->has_begun = true;
    pthread_mutex_unlock (&effects->lock);
}

void pxi_effects_end_run (pxi_effects *effects, pxi_effects_job *job, px_used_file_fn *used_file,
                          pxi_effects_send_fn *send, void *context)
{
    px_used_file file;
    pthread_mutex_lock (&effects->lock);
    atomic_fetch_sub (&job->n_running, 1);
    check (effects, false, job);
    check (effects, true, job);
    effects->is_unsure &= !was_idle (job);
    const bool has_news =
        job->version != effects->version || (used_file && used_file (job->n_files, &file));
    pxi_printer to = {has_news ? malloc (REPORT_SIZE_MAX) : NULL, REPORT_SIZE_MAX, 0};
    if (to.text) {
        print_changes (effects, job->version, &to);
        print_files (used_file, job, &to);
        if (!job->version)
            print_initial (effects, &to);
        job->version = effects->version;
    }
    pxi_bytes *report = to.needed ? pxi_bytes_copy (to.text, to.needed) : NULL;
    if (report)
        send (context, report);
    pthread_mutex_unlock (&effects->lock);
    free (to.text);
}

/* Initial values come last in a report. */
bool pxi_effects_are_lasting (const pxi_bytes *report)
{
    return pxi_bytes_size (report) && *(const char *)pxi_bytes_data (report) != 'i';
}
