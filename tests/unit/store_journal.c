/* store: the journal of a peer, on a disk that loses what was not synced. */
#include <criterion/criterion.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peer.h>
#include "base/clock.h"

#include "base/file.h"
#include "base/prng.h"
#include "leak.h"
#include "store/journal.h"
#include "store/ledger.h"
#include "store/records.h"

enum { PATH_SIZE = 512, CLUSTER = 7 };

static char directory[] = "/tmp/peerexec-journal-XXXXXX";

static void path_of (const char *name, char path[PATH_SIZE])
{
    snprintf (path, PATH_SIZE, "%s/%s", directory, name);
}

static void begin (void)
{
    cr_assert_not_null (mkdtemp (directory));
}

/* Call `fn` for each file in the folder. */
static void each_file (void (*fn) (const char *name, const char *path))
{
    char path[PATH_SIZE];
    DIR *folder = opendir (directory);
    cr_assert_not_null (folder);
    for (struct dirent *found; (found = readdir (folder));) {
        path_of (found->d_name, path);
        if (found->d_name[0] != '.')
            fn (found->d_name, path);
    }
    closedir (folder);
}

static void remove_file (const char *name, const char *path)
{
    (void)name;
    unlink (path);
}

static void end (void)
{
    each_file (remove_file);
    cr_expect_eq (rmdir (directory), 0, "something is left");
}

TestSuite (journal, .init = begin, .fini = end, .timeout = 120);

/* ---- a disk whose power can be cut --------------------------------------------------------------
 *
 * It knows what each file had when it was last synced, and which files the folder had then. */

enum { FILES_MAX = 32 };

typedef struct synced {
    int fd; /* keeps the inode: its number names no other file */
    ino_t inode;
    char *bytes;
    size_t size;
    char name[64]; /* in the folder when that was last synced; "" = not there */
} synced_t;

static synced_t files[FILES_MAX];
static uint32_t n_files;
static uint32_t steps_left = UINT32_MAX; /* until the power is cut */
static int sync_errno;                   /* of the next fdatasync () */
static size_t room = SIZE_MAX;           /* bytes that still fit */

static synced_t *file_of (int fd)
{
    struct stat status;
    cr_assert_eq (fstat (fd, &status), 0);
    for (uint32_t i = 0; i < n_files; i++) {
        if (files[i].inode == status.st_ino)
            return &files[i];
    }
    cr_assert_lt (n_files, (uint32_t)FILES_MAX);
    files[n_files] = (synced_t){.fd = dup (fd), .inode = status.st_ino};
    return &files[n_files++];
}

static bool has_power (void)
{
    steps_left -= steps_left && steps_left != UINT32_MAX;
    errno = EIO;
    return steps_left;
}

/* Write, and cut the power: the last piece may be there in part. */
static bool lossy_write (int fd, const void *from, size_t size, off_t at)
{
    bool was_on = steps_left;
    file_of (fd);
    size_t fits = size < room ? size : room;
    if (!has_power ()) {
        if (was_on)
            pxi_file_write_at (fd, from, size / 2, at);
        errno = EIO;
        return false;
    }
    room -= room == SIZE_MAX ? 0 : fits;
    bool is_written = pxi_file_write_at (fd, from, fits, at) && fits == size;
    errno = ENOSPC;
    return is_written;
}

static int lossy_cut (int fd, off_t size)
{
    return has_power () ? ftruncate (fd, size) : -1;
}

static void remember (synced_t *file)
{
    struct stat status;
    cr_assert_eq (fstat (file->fd, &status), 0);
    file->size = (size_t)status.st_size;
    free (file->bytes);
    file->bytes = malloc (file->size + 1);
    cr_assert_eq (pread (file->fd, file->bytes, file->size, 0), (ssize_t)file->size);
}

static int lossy_sync (int fd)
{
    if (!has_power ())
        return -1;
    errno = sync_errno;
    sync_errno = 0; /* as the kernel, which tells a failure once */
    if (errno)
        return -1;
    remember (file_of (fd));
    return 0;
}

static void remember_name (const char *name, const char *path)
{
    struct stat status;
    cr_assert_eq (stat (path, &status), 0);
    for (uint32_t i = 0; i < n_files; i++) {
        if (files[i].inode == status.st_ino)
            snprintf (files[i].name, sizeof files[i].name, "%s", name);
    }
}

static void remember_names (void)
{
    for (uint32_t i = 0; i < n_files; i++)
        files[i].name[0] = '\0';
    each_file (remember_name);
}

static int lossy_folder_sync (int fd)
{
    (void)fd;
    if (!has_power ())
        return -1;
    remember_names ();
    return 0;
}

static const pxi_disk lossy = {pxi_file_read_at, lossy_write, lossy_cut, lossy_sync,
                               lossy_folder_sync};

static void write_file (const char *path, const char *bytes, size_t size)
{
    int fd = open (path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    cr_assert_geq (fd, 0);
    cr_assert_eq (write (fd, bytes, size), (ssize_t)size);
    close (fd);
}

/* Mix the file's two states: some sectors written since the last sync have reached the disk, and others have not. */
static void mix (const synced_t *file, pxi_prng *prng, uint32_t share_ppm, const char *path)
{
    enum { SECTOR = 512 };
    struct stat status;
    cr_assert_eq (fstat (file->fd, &status), 0);
    size_t size = share_ppm ? (size_t)status.st_size : file->size;
    char *bytes = calloc (1, size + 1);
    cr_assert_eq (pread (file->fd, bytes, size, 0), (ssize_t)size);
    for (size_t at = 0; at < size; at += SECTOR) {
        size_t length = size - at < SECTOR ? size - at : SECTOR;
        size_t old = file->size <= at ? 0 : file->size - at < length ? file->size - at : length;
        if (pxi_prng_chance (prng, share_ppm))
            continue;
        memset (bytes + at, 0, length);
        if (old)
            memcpy (bytes + at, file->bytes + at, old);
    }
    write_file (path, bytes, size);
    free (bytes);
}

/* Leave on the disk what a power cut leaves. share_ppm: of the sectors that were written and not synced. */
static void lose_power (uint64_t seed, uint32_t share_ppm, bool keeps_names)
{
    pxi_prng prng;
    pxi_prng_init (&prng, seed);
    if (keeps_names)
        remember_names ();
    each_file (remove_file);
    for (uint32_t i = 0; i < n_files; i++) {
        char path[PATH_SIZE];
        path_of (files[i].name, path);
        if (files[i].name[0])
            mix (&files[i], &prng, share_ppm, path);
        close (files[i].fd);
        free (files[i].bytes);
    }
    n_files = 0;
    steps_left = UINT32_MAX;
}

/* ---- helpers ---------------------------------------------------------------------------------- */

static char said[4096]; /* by the log */

static void hear (void *context, px_log_level level, const char *scope, const char *text)
{
    (void)context, (void)level, (void)scope;
    size_t length = strlen (said);
    snprintf (said + length, sizeof said - length, "%s\n", text);
}

static pxi_log_sink log_sink;

static px_err try_open (const pxi_disk *disk, uint64_t cluster, pxi_journal **journal, char *why)
{
    const pxi_journal_config config = {
        .folder = directory, .cluster = cluster, .disk = disk, .log = &log_sink, .size_min = 5000};
    said[0] = '\0';
    pxi_log_init (&log_sink, hear, NULL, PX_LOG_NOTICE);
    return pxi_journal_open (&config, journal, why);
}

static pxi_journal *open_with (const pxi_disk *disk)
{
    char why[PX_WHY_SIZE] = "";
    pxi_journal *journal = NULL;
    cr_assert_eq (try_open (disk, CLUSTER, &journal, why), PX_OK, "%s", why);
    return journal;
}

static void shut (pxi_journal **journal)
{
    pxi_journal_close (journal);
    pxi_log_fini (&log_sink);
}

/* Wait until the log's own thread has told all. */
static const char *heard (void)
{
    cr_assert (pxi_log_flush (&log_sink, 10 * PXI_SECOND));
    return said;
}

static uint64_t outcome_ns;     /* for which outcomes are kept; 0 = not known */
static uint64_t root_ns = 6000; /* limit of each job */

static void add (pxi_journal *journal, pxi_entry_kind kind, uint64_t job, uint64_t number,
                 size_t size)
{
    const pxi_entry entry = {.kind = kind,
                             .job = {1, job},
                             .root = {.module = 10 + job, .task = 3, .verify_ppm = 5},
                             .need = kind == PXI_ENTRY_ROOT ? "memory >= 1" : NULL,
                             .n_copies = 2,
                             .runner = 9,
                             .waits = kind == PXI_ENTRY_ROOT,
                             .limit_ns = kind == PXI_ENTRY_ROOT ? root_ns : outcome_ns,
                             .run_ns = 100 + number,
                             .name = {{number, job}}};
    pxi_bytes *first = kind == PXI_ENTRY_ROOT ? pxi_bytes_copy ("spec", 4) : NULL;
    pxi_bytes *bytes = pxi_bytes_new (size);
    memset (pxi_bytes_data (bytes), 'a' + (int)(number % 26), size);
    bool is_root = kind == PXI_ENTRY_ROOT;
    pxi_journal_add (journal,
                     pxi_ledger_item_new (&entry, is_root ? first : bytes, is_root ? bytes : NULL));
    pxi_bytes_release (first);
    pxi_bytes_release (bytes);
}

/* Write what counts: "root 1 input", "result 1.2 value", "outcome 3 value". */
static bool tell (void *context, const pxi_ledger_item *item)
{
    char *text = context;
    const pxi_entry what = pxi_ledger_entry (item), *entry = &what;
    pxi_bytes *first = item->first, *second = item->second;
    bool is_root = entry->kind == PXI_ENTRY_ROOT;
    const pxi_bytes *bytes = is_root ? second : first;
    size_t length = strlen (text), size = pxi_bytes_size (bytes);
    static const char *const names[] = {"", "root", "result", "outcome"};
    cr_assert (!is_root ||
               (entry->root.module == 10 + entry->job.number && entry->root.task == 3 &&
                entry->root.verify_ppm == 5 && entry->n_copies == 2 && entry->runner == 9 &&
                entry->limit_ns == root_ns && entry->root.job.number == entry->job.number &&
                entry->root.size_bytes == size && !strcmp (entry->need, "memory >= 1") &&
                pxi_bytes_size (first) == 4 && !memcmp (pxi_bytes_data (first), "spec", 4)));
    cr_assert_eq (entry->waits, is_root);
    cr_assert_eq (entry->version, is_root, "a root without a protocol version has version 1");
    cr_assert (is_root ||
               (entry->run_ns == 100 + entry->name.digest[0] && entry->size_bytes == size &&
                entry->name.digest[1] == entry->job.number && entry->job.origin == 1));
    snprintf (text + length, 4096 - length, "%s %" PRIu64 ".%" PRIu64 " %zu%c\n",
              names[entry->kind], entry->job.number, entry->name.digest[0], size,
              size ? ((const char *)pxi_bytes_data (bytes))[size - 1] : '-');
    return true;
}

static const char *all_of (const pxi_journal *journal)
{
    static char text[4096];
    text[0] = '\0';
    pxi_journal_each (journal, tell, text);
    return text;
}

/* ---- what is kept ----------------------------------------------------------------------------- */

static void write_some (void)
{
    pxi_journal *journal = open_with (NULL);
    add (journal, PXI_ENTRY_ROOT, 1, 0, 10);
    add (journal, PXI_ENTRY_ROOT, 2, 0, 0);
    add (journal, PXI_ENTRY_RESULT, 1, 1, 1);
    add (journal, PXI_ENTRY_RESULT, 2, 1, 1000);
    add (journal, PXI_ENTRY_RESULT, 1, 2, 0);
    add (journal, PXI_ENTRY_ROOT, 3, 0, 7);
    add (journal, PXI_ENTRY_OUTCOME, 2, 5, 20);
    add (journal, PXI_ENTRY_GONE, 3, 0, 0);
    cr_assert (pxi_journal_sync (journal));
    shut (&journal);
}

#define SOME "outcome 2.5 20f\nroot 1.0 10a\nresult 1.1 1b\nresult 1.2 0-\n"

static bool has_some (const char *all)
{
    return strstr (all, "root 1.0 10a\nresult 1.1 1b\nresult 1.2 0-\n") &&
           strstr (all, "outcome 2.5 20f\n") && strlen (all) == strlen (SOME);
}

Test (journal, has_after_a_restart_what_counts)
{
    write_some ();
    for (int i = 0; i < 3; i++) {
        pxi_journal *journal = open_with (NULL);
        cr_expect (has_some (all_of (journal)), "%s", all_of (journal));
        cr_expect (pxi_journal_needs (journal, 11) && !pxi_journal_needs (journal, 12));
        cr_expect_str_eq (heard (), "");
        shut (&journal);
    }
    TEST_NO_LEAKS ();
}

Test (journal, keeps_an_outcome_for_its_time)
{
    pxi_journal *journal = open_with (NULL);
    outcome_ns = 3600 * PXI_SECOND;
    add (journal, PXI_ENTRY_OUTCOME, 1, 0, 10);
    outcome_ns = 1;
    add (journal, PXI_ENTRY_OUTCOME, 2, 0, 10);
    pxi_journal_tidy (journal);
    cr_expect_str_eq (all_of (journal), "outcome 1.0 10a\n");
    shut (&journal);
}

/* Play a script until the power is cut. Returns how many results of job 1 were synced; -1 = not even its root.
 * *is_over: job 2 had ended, and that was synced. */
static int play (bool *is_over)
{
    enum { LARGE = 20000 }; /* makes a file too large once it no longer counts */
    int n_synced = -1;
    pxi_journal *journal = open_with (&lossy);
    add (journal, PXI_ENTRY_ROOT, 1, 0, 2000);
    add (journal, PXI_ENTRY_ROOT, 2, 0, LARGE);
    if (pxi_journal_sync (journal) && steps_left)
        n_synced = 0;
    for (uint64_t i = 1; i <= 4; i++) {
        add (journal, PXI_ENTRY_RESULT, 1, i, 700);
        if (i == 2)
            add (journal, PXI_ENTRY_OUTCOME, 2, 5, 300);
        bool synced = pxi_journal_sync (journal) && steps_left;
        n_synced = synced ? (int)i : n_synced;
        *is_over |= synced && i == 2;
        pxi_journal_tidy (journal);
    }
    shut (&journal);
    return n_synced;
}

/* At each step of the disk. Whatever else reaches the disk, what was synced is there. */
Test (journal, has_after_a_power_cut_all_that_was_synced)
{
    static const struct {
        uint32_t share_ppm;
        bool keeps_names;
    } ways[] = {{0, false}, {0, true}, {500000, true}, {1000000, true}};
    uint32_t n_steps = 0;
    for (bool was_cut = true; was_cut; n_steps++) {
        for (uint32_t way = 0; way < sizeof ways / sizeof *ways; way++) {
            bool is_over = false;
            steps_left = 1 + n_steps;
            int n_synced = play (&is_over);
            was_cut = !steps_left;
            lose_power (n_steps, ways[way].share_ppm, ways[way].keeps_names);
            pxi_journal *journal = open_with (NULL);
            const char *all = all_of (journal);
            cr_assert (n_synced < 0 || strstr (all, "root 1.0 2000a\n"), "step %u, way %u: %s",
                       n_steps, way, all);
            for (int i = 1; i <= n_synced; i++) {
                char line[32];
                snprintf (line, sizeof line, "result 1.%d 700%c\n", i, 'a' + i);
                cr_assert (strstr (all, line), "step %u, way %u: no %s in %s", n_steps, way, line,
                           all);
            }
            cr_assert (!is_over || strstr (all, "outcome 2.5"), "step %u, way %u: %s", n_steps, way,
                       all);
            shut (&journal);
            each_file (remove_file);
        }
    }
    cr_assert_gt (n_steps, 15u);
    TEST_NO_LEAKS ();
}

/* ---- damage ----------------------------------------------------------------------------------- */

static char only_path[PATH_SIZE];

static void note_path (const char *name, const char *path)
{
    if (!strncmp (name, "journal-", 8))
        snprintf (only_path, sizeof only_path, "%s", path);
}

/* Return the size of the journal's file, whose path is in only_path then. */
static off_t find_file (void)
{
    struct stat status;
    each_file (note_path);
    cr_assert_eq (stat (only_path, &status), 0);
    return status.st_size;
}

static void damage (off_t at)
{
    int fd = open (only_path, O_RDWR);
    cr_assert_eq (pwrite (fd, "damage!!", 8, at), 8);
    close (fd);
}

Test (journal, says_that_its_end_was_torn)
{
    write_some ();
    pxi_journal *journal = open_with (NULL);
    add (journal, PXI_ENTRY_RESULT, 1, 3, 500);
    shut (&journal);
    cr_assert_eq (truncate (only_path, find_file () - 100), 0);
    journal = open_with (NULL);
    cr_expect (has_some (all_of (journal)), "%s", all_of (journal));
    cr_expect (strstr (heard (), "discarded an incomplete record"), "%s", said);
    shut (&journal);
    journal = open_with (NULL);
    cr_expect_str_eq (heard (), "");
    shut (&journal);
}

Test (journal, says_what_damage_in_the_middle_costs)
{
    enum { SIZE = 5000 };
    for (off_t from_end = SIZE; from_end < 4 * SIZE; from_end += SIZE) {
        pxi_journal *journal = open_with (NULL);
        add (journal, PXI_ENTRY_ROOT, 1, 0, SIZE);
        add (journal, PXI_ENTRY_RESULT, 1, 1, SIZE);
        add (journal, PXI_ENTRY_RESULT, 1, 2, SIZE);
        add (journal, PXI_ENTRY_RESULT, 1, 3, 1);
        shut (&journal);
        damage (find_file () - from_end);
        journal = open_with (NULL);
        bool has_root = from_end < 3 * SIZE;
        cr_expect_eq (strstr (all_of (journal), "root 1") != NULL, has_root, "%s",
                      all_of (journal));
        cr_expect_eq (strstr (all_of (journal), "result 1.3") != NULL, has_root, "%s",
                      all_of (journal));
        cr_expect (strstr (heard (), "are damaged"), "%s", said);
        cr_expect_eq (strstr (said, "this peer has lost") != NULL, !has_root, "%s", said);
        shut (&journal);
        each_file (remove_file);
    }
}

Test (journal, begins_anew_if_nothing_can_be_read)
{
    write_some ();
    find_file ();
    damage (0);
    pxi_journal *journal = open_with (NULL);
    cr_expect_str_eq (all_of (journal), "");
    cr_expect (strstr (heard (), "damaged at the beginning"), "%s", said);
    shut (&journal);
}

/* ---- a disk that fails ------------------------------------------------------------------------ */

/* The kernel would say that the second one succeeds, and what the first one lost stays lost. */
Test (journal, writes_a_new_file_after_a_failed_sync)
{
    pxi_journal *journal = open_with (&lossy);
    add (journal, PXI_ENTRY_ROOT, 1, 0, 10);
    sync_errno = EIO;
    cr_expect (pxi_journal_sync (journal));
    cr_expect (strstr (heard (), "new file"), "%s", said);
    add (journal, PXI_ENTRY_RESULT, 1, 1, 10);
    cr_expect (pxi_journal_sync (journal));
    shut (&journal);
    lose_power (1, 0, false);
    journal = open_with (NULL);
    cr_expect_str_eq (all_of (journal), "root 1.0 10a\nresult 1.1 10b\n");
    shut (&journal);
}

Test (journal, goes_on_without_a_full_disk)
{
    pxi_journal *journal = open_with (&lossy);
    add (journal, PXI_ENTRY_ROOT, 1, 0, 10);
    cr_expect (pxi_journal_sync (journal));
    room = 100;
    add (journal, PXI_ENTRY_RESULT, 1, 1, 1000);
    cr_expect_not (pxi_journal_sync (journal));
    cr_expect (strstr (heard (), "No space left") && strstr (said, "jobs continue"), "%s", said);
    size_t length = strlen (said);
    add (journal, PXI_ENTRY_RESULT, 1, 2, 1000);
    cr_expect_not (pxi_journal_sync (journal));
    cr_expect_eq (strlen (heard ()), length, "it is told once");
    cr_expect_str_eq (all_of (journal), "root 1.0 10a\nresult 1.1 1000b\nresult 1.2 1000c\n");
    shut (&journal);
    room = SIZE_MAX;
    lose_power (1, 0, false);
    journal = open_with (NULL);
    cr_expect_str_eq (all_of (journal), "root 1.0 10a\n");
    shut (&journal);
}

/* ---- folders that are refused ----------------------------------------------------------------- */

static void refuse (uint64_t cluster, px_err expected, const char *what)
{
    char why[PX_WHY_SIZE] = "";
    pxi_journal *journal = NULL;
    cr_expect_eq (try_open (NULL, cluster, &journal, why), expected, "%s", why);
    cr_expect (strstr (why, what), "%s", why);
    pxi_log_fini (&log_sink);
}

/* While a cluster changes its key, some peers have two: a journal of either is theirs, and goes over to the new one. */
Test (journal, follows_the_key_of_its_cluster)
{
    char why[PX_WHY_SIZE] = "";
    pxi_journal *journal = NULL;
    write_some ();
    const pxi_journal_config both = {.folder = directory,
                                     .cluster = CLUSTER + 1,
                                     .others = {0, CLUSTER},
                                     .log = &log_sink,
                                     .size_min = 5000};
    pxi_log_init (&log_sink, hear, NULL, PX_LOG_NOTICE);
    cr_assert_eq (pxi_journal_open (&both, &journal, why), PX_OK, "%s", why);
    pxi_journal_rekey (journal, CLUSTER + 2);
    shut (&journal);
    refuse (CLUSTER, PX_ECONFIG, "another cluster");
    refuse (CLUSTER + 1, PX_ECONFIG, "another cluster");
    cr_assert_eq (try_open (NULL, CLUSTER + 2, &journal, why), PX_OK, "%s", why);
    shut (&journal);
}

Test (journal, is_refused_to_a_peer_that_it_does_not_belong_to)
{
    write_some ();
    refuse (CLUSTER + 1, PX_ECONFIG, "another cluster");
    pxi_log_sink kept;
    pxi_journal *journal = open_with (NULL);
    kept = log_sink;
    refuse (CLUSTER, PX_EAGAIN, "another peer uses it");
    log_sink = kept;
    shut (&journal);
    chmod (directory, 0755);
    refuse (CLUSTER, PX_ECONFIG, "other users can read it");
    chmod (directory, 0700);
    if (geteuid () == 0 && chown (directory, 65534, (gid_t)-1) == 0)
        refuse (CLUSTER, PX_ECONFIG, "belongs to another user");
}

Test (journal, without_jobs_goes_to_another_cluster)
{
    char why[PX_WHY_SIZE] = "";
    pxi_journal *journal = open_with (NULL);
    shut (&journal);
    cr_assert_eq (try_open (NULL, CLUSTER + 1, &journal, why), PX_OK, "%s", why);
    add (journal, PXI_ENTRY_ROOT, 1, 0, 10);
    cr_assert (pxi_journal_sync (journal));
    shut (&journal);
    refuse (CLUSTER, PX_ECONFIG, "another cluster");
}

/* A file that says that it has the next format. */
Test (journal, of_another_version_is_refused)
{
    struct {
        uint32_t kind, first_size;
        pxi_job_id job;
        uint64_t version, cluster;
    } head = {.kind = 100, .version = PXI_JOURNAL_VERSION + 1, .cluster = CLUSTER};
    char path[PATH_SIZE], why[PX_WHY_SIZE] = "";
    pxi_records *records = NULL;
    uint64_t at;
    path_of ("journal-0000000001", path);
    cr_assert_eq (pxi_records_open (path, "journal", PXI_RECORDS_CREATE, NULL, &records, why),
                  PX_OK, "%s", why);
    cr_assert_eq (pxi_records_append (records, &head, sizeof head, NULL, 0, &at), PX_OK);
    pxi_records_close (&records);
    refuse (CLUSTER, PX_EVERSION, "newer version");
}

/* ---- the first format ------------------------------------------------------------------------- */

/* Read the stored sample: the records of write_some () in version 1 of the format. */
static size_t read_sample (char bytes[8192])
{
    root_ns = 0; /* its jobs have none */
    char path[PATH_SIZE];
    snprintf (path, sizeof path, "%s/journal-1", getenv ("TESTS_STORED"));
    int from = open (path, O_RDONLY);
    root_ns = 0;
    ssize_t size = read (from, bytes, 8192);
    cr_assert_gt (size, 0, "%s", path);
    close (from);
    return (size_t)size;
}

/* Every later version reads it. */
Test (journal, of_the_first_version_is_read)
{
    char bytes[8192], path[PATH_SIZE];
    path_of ("journal-0000000001", path);
    write_file (path, bytes, read_sample (bytes));
    pxi_journal *journal = open_with (NULL);
    cr_expect (has_some (all_of (journal)), "%s", all_of (journal));
    cr_expect_str_eq (heard (), "");
    shut (&journal);
}

static int no_sync (int fd)
{
    return fd < 0 ? -1 : 0;
}

/* Damaged records are missing, and replaced ones may come back. Nothing else is ever there. */
Test (journal, is_right_or_missing_whatever_byte_is_wrong)
{
    static const pxi_disk quick = {pxi_file_read_at, pxi_file_write_at, ftruncate, no_sync,
                                   no_sync};
    const char *written = SOME "root 2.0 0-\nresult 2.1 1000b\nroot 3.0 7a\n";
    char bytes[8192], path[PATH_SIZE], line[64];
    size_t size = read_sample (bytes);
    path_of ("journal-0000000001", path);
    for (size_t i = 0; i < size; i += 3) {
        bytes[i] = (char)~bytes[i];
        write_file (path, bytes, size);
        bytes[i] = (char)~bytes[i];
        char why[PX_WHY_SIZE] = "";
        pxi_journal *journal = NULL;
        px_err err = try_open (&quick, CLUSTER, &journal, why);
        cr_assert (err == PX_OK || (err == PX_EVERSION && i < 32), "byte %zu: %s", i, why);
        for (const char *at = journal ? all_of (journal) : ""; *at; at += strlen (line)) {
            snprintf (line, sizeof line, "%.*s\n", (int)strcspn (at, "\n"), at);
            cr_assert (strstr (written, line), "byte %zu: %s", i, line);
        }
        shut (&journal);
        each_file (remove_file);
    }
    TEST_NO_LEAKS ();
}

static void keep_root (pxi_ledger *ledger, uint64_t series, uint32_t start_s, uint64_t module)
{
    const pxi_entry entry = {.kind = PXI_ENTRY_ROOT,
                             .job = {1, PXI_JOB_PERIODIC | series << 32 | start_s},
                             .root.module = module};
    cr_assert (pxi_ledger_keep (ledger, pxi_ledger_item_new (&entry, NULL, NULL)));
}

Test (journal, an_occurrence_replaces_the_root_of_its_predecessor)
{
    pxi_ledger ledger;
    pxi_ledger_init (&ledger);
    keep_root (&ledger, 1, 100, 11);
    keep_root (&ledger, 2, 100, 21);
    keep_root (&ledger, 2, 160, 22);
    cr_assert_not (pxi_ledger_needs (&ledger, 21));
    cr_assert (pxi_ledger_needs (&ledger, 22));
    cr_assert (pxi_ledger_needs (&ledger, 11), "another series stays");
    pxi_ledger_fini (&ledger);
}

Test (journal, a_root_keeps_its_protocol_version)
{
    const pxi_entry root = {.kind = PXI_ENTRY_ROOT, .job = {1, 1}, .version = 258};
    pxi_ledger_item *item = pxi_ledger_item_new (&root, NULL, NULL);
    cr_expect_eq (pxi_ledger_entry (item).version, 258);
    cr_expect_not (pxi_ledger_entry (item).waits);
    pxi_ledger_item_free (item);
}
