/* Each store meets a fault at each of its system calls: an error, lasting errors, or the death of the process. What it
 * had before is still there, what it has confirmed is there, too, and nothing that it returns is wrong. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "intercept.h"
#include "store/cluster.h"
#include "store/journal.h"
#include "store/outcomes.h"
#include "store/profile.h"
#include "store/shelf.h"
#include "store/spill.h"
#include "store/stock.h"

enum { DONE, FAILED, WRONG }; /* results of a change */
enum { OLD = 1, NEW = 2, VALUE_SIZE = 20000 };

static char top[] = "/tmp/peerexec-faults-XXXXXX", why[PX_WHY_SIZE];
static pxi_bytes *values[NEW + 1];
static pxi_log_sink quiet;

static int remove_below (const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    return walk->level ? remove (path) : 0;
}

static void remove_all (void)
{
    cr_assert_eq (nftw (top, remove_below, 4, FTW_DEPTH | FTW_PHYS), 0);
}

static void begin (void)
{
    cr_assert (mkdtemp (top) && chdir (top) == 0);
    for (int i = OLD; i <= NEW; i++)
        memset (pxi_bytes_data (values[i] = pxi_bytes_new (VALUE_SIZE)), i, VALUE_SIZE);
}

static void end (void)
{
    remove_all ();
    rmdir (top);
}

TestSuite (store_faults, .init = begin, .fini = end);

/* Return OLD or NEW for these values, 0 for NULL, and -1 for other bytes. Release the bytes. */
static int identify (pxi_bytes *bytes)
{
    int found = bytes ? -1 : 0;
    for (int i = OLD; bytes && i <= NEW; i++) {
        if (pxi_bytes_size (bytes) == VALUE_SIZE &&
            !memcmp (pxi_bytes_data (bytes), pxi_bytes_data (values[i]), VALUE_SIZE))
            found = i;
    }
    pxi_bytes_release (bytes);
    return found;
}

static int identify_file (const char *path)
{
    int fd = open (path, O_RDONLY), found = identify (pxi_file_bytes (fd, VALUE_SIZE, 0));
    pxi_descriptor_close (fd);
    return found;
}

/* ---- faults ----------------------------------------------------------------------------------- */

static const struct fault {
    const char *name;
    int fate;
    bool lasts;
} faults[] = {{"EIO", EIO, false}, {"lasting ENOSPC", ENOSPC, true}, {"kill", FATE_KILL, false}},
  *fault;

static int fault_at, hit; /* the index of the call, and its SYS_ number; -1 = it was not reached */
static int (*changing) (int version);

static int decide (const intercepted *call)
{
    hit = call->index == fault_at ? call->number : hit;
    if (call->index == fault_at || (fault->lasts && call->index > fault_at))
        return fault->fate;
    return FATE_RUN;
}

static int change_to_new (void)
{
    return changing (NEW);
}

/* Syncs only take time here: store_journal.c has the power cuts. Linked with --wrap. */
int __wrap_fsync (int fd);
int __wrap_fdatasync (int fd);

int __wrap_fsync (int fd)
{
    return fcntl (fd, F_GETFD) < 0 ? -1 : 0;
}

int __wrap_fdatasync (int fd)
{
    return __wrap_fsync (fd);
}

/* Store OLD, and then NEW with a fault. `is_intact` inspects the files, and a further change must succeed. */
static void try_faults (int (*change) (int version), bool (*is_intact) (bool is_done))
{
    changing = change;
    for (fault = faults; fault < faults + sizeof faults / sizeof *faults; fault++) {
        for (fault_at = hit = 0; hit >= 0; fault_at++) {
            remove_all ();
            if (change (OLD) != DONE)
                cr_assert_fail ("without a fault: %s", why);
            hit = -1;
            int result = intercept (change_to_new, decide);
            if (result == INTERCEPT_UNAVAILABLE)
                cr_skip_test ("seccomp user notification is not available");
            cr_expect (result != WRONG && (hit >= 0 || result == DONE) &&
                           is_intact (result == DONE) && change (NEW) == DONE && is_intact (true),
                       "%s at call %d, system call %d: result %d", fault->name, fault_at, hit,
                       result);
        }
        cr_assert_gt (fault_at, 2);
    }
}

/* ---- the journal ------------------------------------------------------------------------------ */

static const pxi_journal_config journal_config = {.folder = "journal", .log = &quiet};

static int add_job (int version)
{
    pxi_journal *journal;
    const pxi_entry entry = {
        .kind = PXI_ENTRY_OUTCOME, .job = {1, version}, .size_bytes = VALUE_SIZE};
    if (pxi_journal_open (&journal_config, &journal, why) != PX_OK)
        return FAILED;
    pxi_journal_add (journal, pxi_ledger_item_new (&entry, values[version], NULL));
    bool is_synced = pxi_journal_sync (journal);
    pxi_journal_close (&journal);
    return is_synced ? DONE : FAILED;
}

static bool collect (void *found, const pxi_ledger_item *item)
{
    *(int *)found |= identify (pxi_bytes_acquire (item->first));
    return true;
}

static bool has_jobs (bool is_done)
{
    pxi_journal *journal = NULL;
    int found = 0;
    if (pxi_journal_open (&journal_config, &journal, why) == PX_OK)
        pxi_journal_each (journal, collect, &found);
    pxi_journal_close (&journal);
    return found == (OLD | NEW) || (!is_done && found == OLD);
}

Test (store_faults, the_journal_loses_no_job)
{
    try_faults (add_job, has_jobs);
}

static int write_outcome (int version)
{
    int found = identify (pxi_outcome_file_write (".", (pxi_job_id){1, version}, values[version]));
    return found == version ? DONE : found ? WRONG : FAILED;
}

static bool has_outcome (bool is_done)
{
    uint64_t sum = pxi_checksum (pxi_bytes_data (values[NEW]), VALUE_SIZE);
    int found = identify (pxi_outcome_file_read (".", (pxi_job_id){1, NEW}, sum));
    return found == NEW || (!is_done && !found);
}

Test (store_faults, a_large_outcome_is_whole_or_missing)
{
    try_faults (write_outcome, has_outcome);
}

/* ---- profiles and cluster files ---------------------------------------------------------------- */

static int write_profile (int version)
{
    pxi_profile profile = {.module = "m",
                           .task = "m.t",
                           .cluster = {.slots_here = 1},
                           .n_points = 1,
                           .points = {{"m.point", version, 64, false}},
                           .makespan_s = 1,
                           .runs = 1};
    memset (profile.digest, 'a', sizeof profile.digest - 1);
    pxi_profile_date (&profile, 0);
    return pxi_profile_write ("tuned.zpl", &profile, why) == PX_OK ? DONE : FAILED;
}

static bool has_profile (bool is_done)
{
    pxi_profiles all = {0};
    bool is_one = pxi_profiles_load (".", NULL, NULL, &all, why) == PX_OK && all.n == 1;
    uint32_t found = is_one ? all.files[0].profile.points[0].number : 0;
    free (all.files);
    return found == (is_done ? NEW : OLD);
}

Test (store_faults, a_profile_is_replaced_whole)
{
    try_faults (write_profile, has_profile);
}

static int write_cluster (int version)
{
    const pxi_cluster cluster = {.path = "clusters/lab.conf",
                                 .name = "lab",
                                 .n_addresses = 1,
                                 .addresses = (const char *[]){"tcp://127.0.0.1:1", NULL}};
    return (unlink (cluster.path) == 0 || errno == ENOENT) &&
                   pxi_cluster_make_folder (cluster.path, why) == PX_OK &&
                   pxi_cluster_add (&cluster, why) == PX_OK
               ? DONE
               : FAILED;
}

static bool has_cluster (bool is_done)
{
    pxi_cluster cluster = {0};
    bool is_whole =
        pxi_cluster_read ("clusters/lab.conf", &cluster, why) == PX_OK && cluster.n_addresses == 1;
    pxi_cluster_fini (&cluster);
    return is_whole || !is_done;
}

Test (store_faults, an_incomplete_cluster_file_is_reported)
{
    try_faults (write_cluster, has_cluster);
}

/* ---- files and results ------------------------------------------------------------------------ */

static int deliver_file (int version)
{
    char path[PATH_MAX];
    pxi_cache stock;
    pxi_digest digest;
    pxi_coming *coming;
    uint64_t others_bytes;
    int fd = -1;
    const void *bytes = pxi_bytes_data (values[version]);
    pxi_digest_bytes (bytes, VALUE_SIZE, &digest);
    return pxi_cache_open_in (&stock, top, PXI_CACHE_PROGRAMS, why) == PX_OK &&
                   pxi_coming_new (&stock, pxi_digest_key (&digest), false, &coming, &others_bytes,
                                   why) == PX_OK &&
                   pxi_coming_reserve (coming, VALUE_SIZE, why) == PX_OK &&
                   pxi_coming_add (coming, 0, bytes, VALUE_SIZE, VALUE_SIZE, why) == PX_OK &&
                   pxi_stock_keep (&stock, &coming, &digest, &fd, path, why) == PX_OK &&
                   pxi_stock_take (fd, path, "output", why) == PX_OK
               ? DONE
               : FAILED;
}

/* The cache's own files are read-only, and have a time in 1970. */
static bool has_file (bool is_done)
{
    struct stat status;
    int found = identify_file ("output");
    return (found == NEW || (!is_done && found == OLD)) && stat ("output", &status) == 0 &&
           status.st_mode & S_IWUSR && status.st_mtime > 1;
}

Test (store_faults, a_delivered_file_replaces_the_old_one_whole)
{
    try_faults (deliver_file, has_file);
}

static const pxi_results_config cache_config = {
    .folder = "results", .size_max = 1 << 24, .log = &quiet};

/* Return as identify () does. With `writes`, store the result first. */
static int find_result (int version, bool writes)
{
    pxi_shelf shelf;
    uint64_t run_ns;
    const pxi_request_name name = {.digest = {version}};
    if (pxi_shelf_open (&shelf, &cache_config, why) != PX_OK)
        return 0;
    pxi_shelf_refresh (&shelf, NULL, NULL);
    if (writes)
        pxi_shelf_write (&shelf, &name, values[version], 1000000000);
    int found = identify (pxi_shelf_read (&shelf, &name, &run_ns));
    pxi_shelf_close (&shelf);
    return found;
}

static int memoize (int version)
{
    int found = find_result (version, true);
    return found == version ? DONE : found ? WRONG : FAILED;
}

/* A cache may lose earlier results. */
static bool has_results (bool is_done)
{
    int older = find_result (OLD, false), newer = find_result (NEW, false);
    return (older == OLD || !older) && (newer == NEW || (!is_done && !newer));
}

Test (store_faults, a_memoized_result_is_right_or_missing)
{
    try_faults (memoize, has_results);
}

/* Trimming the first buffer must not damage the second. */
static int spill_two (int version)
{
    pxi_spill *spill = pxi_spill_new (top);
    pxi_bytes *first = pxi_spill_put (spill, values[OLD]),
              *second = pxi_spill_put (spill, values[NEW]);
    int older = identify (first);
    pxi_spill_trim (spill);
    int newer = identify (second);
    pxi_spill_trim (spill);
    pxi_spill_free (&spill);
    return (older && older != OLD) || (newer && newer != NEW) ? WRONG
           : older && newer                                   ? DONE
                                                              : FAILED;
}

static bool needs_no_files (bool is_done)
{
    return true;
}

Test (store_faults, a_spilled_buffer_is_right_or_refused)
{
    try_faults (spill_two, needs_no_files);
}
