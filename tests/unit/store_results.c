/* store: results of requests between runs, and between processes. */
#include <criterion/criterion.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "leak.h"
#include "store/records.h"
#include "store/results.h"

static char directory[] = "/tmp/peerexec-results-XXXXXX";
static char folder[64];

static void remove_all (void)
{
    DIR *open = opendir (folder);
    for (struct dirent *entry; open && (entry = readdir (open));)
        unlinkat (dirfd (open), entry->d_name, 0);
    if (open)
        closedir (open);
    rmdir (folder);
}

static void begin (void)
{
    cr_assert_not_null (mkdtemp (directory));
    snprintf (folder, sizeof folder, "%s/kept", directory);
}

static void end (void)
{
    remove_all ();
    cr_expect_eq (rmdir (directory), 0, "a file is left");
}

TestSuite (results, .init = begin, .fini = end);

/* ---- a store that the test waits for ---------------------------------------------------------- */

struct answers {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool come;
    pxi_bytes *value;
    pxi_log_sink log;
    char line[PXI_LOG_TEXT_MAX];
};

static struct answers answers = {.lock = PTHREAD_MUTEX_INITIALIZER,
                                 .changed = PTHREAD_COND_INITIALIZER};

static void found (void *context, void *waiter, pxi_bytes *value, uint64_t run_ns)
{
    const pxi_request_name *name = waiter;
    struct answers *to = context;
    cr_expect (!value || run_ns == name->digest[1], "the time that the result has taken");
    pthread_mutex_lock (&to->lock);
    to->come = true;
    to->value = value;
    pthread_cond_signal (&to->changed);
    pthread_mutex_unlock (&to->lock);
}

static void note_line (void *context, px_log_level level, const char *scope, const char *text)
{
    (void)level, (void)scope;
    snprintf (context, sizeof answers.line, "%s", text);
}

static pxi_results *open_with (uint64_t size_max, const pxi_disk *disk)
{
    char why[PX_WHY_SIZE] = "";
    pxi_results *results = NULL;
    pxi_log_init (&answers.log, note_line, answers.line, PX_LOG_WARNING);
    const pxi_results_config config = {.folder = folder,
                                       .size_max = size_max,
                                       .disk = disk,
                                       .log = &answers.log,
                                       .found = found,
                                       .context = &answers};
    cr_assert_eq (pxi_results_open (&config, &results, why), PX_OK, "%s", why);
    return results;
}

static void close_it (pxi_results **results)
{
    pxi_results_close (results);
    pxi_log_end (&answers.log, PX_FOREVER);
    pxi_log_fini (&answers.log);
}

static pxi_request_name name_of (uint64_t number)
{
    return (pxi_request_name){{number * UINT64_C (0x9e3779b97f4a7c15), 1000 + number}};
}

static void keep (pxi_results *results, uint64_t number, const char *text, size_t size)
{
    pxi_request_name name = name_of (number);
    pxi_bytes *value = pxi_bytes_new (size);
    memset (pxi_bytes_data (value), 0, size);
    memcpy (pxi_bytes_data (value), text, strlen (text));
    pxi_results_keep (results, &name, value, name.digest[1]);
    pxi_bytes_release (value);
}

/* Return the text of a result; "" = there is none. */
static const char *find (pxi_results *results, uint64_t number)
{
    static char text[32];
    pxi_request_name name = name_of (number);
    text[0] = '\0';
    answers.come = false;
    if (!pxi_results_find (results, &name, &name))
        return text;
    pthread_mutex_lock (&answers.lock);
    while (!answers.come)
        pthread_cond_wait (&answers.changed, &answers.lock);
    pthread_mutex_unlock (&answers.lock);
    if (answers.value)
        snprintf (text, sizeof text, "%s", (char *)pxi_bytes_data (answers.value));
    pxi_bytes_release (answers.value);
    return text;
}

static uint64_t size_of_folder (void)
{
    uint64_t size = 0;
    DIR *open = opendir (folder);
    for (struct dirent *entry; (entry = readdir (open));) {
        struct stat status;
        if (fstatat (dirfd (open), entry->d_name, &status, 0) == 0 && S_ISREG (status.st_mode))
            size += (uint64_t)status.st_size;
    }
    closedir (open);
    return size;
}

/* ---- tests ------------------------------------------------------------------------------------ */

Test (results, are_there_in_the_next_run)
{
    struct stat status;
    pxi_results *results = open_with (1 << 20, NULL);
    keep (results, 1, "one", 10);
    keep (results, 2, "two", 10);
    pxi_results_note (results, &(pxi_task_note){7, 8, 9, 3});
    close_it (&results);
    cr_assert_eq (stat (folder, &status), 0);
    cr_expect_eq (status.st_mode & 0777, 0700);
    results = open_with (1 << 20, NULL);
    cr_expect_str_eq (find (results, 1), "one");
    cr_expect_str_eq (find (results, 2), "two");
    cr_expect_str_eq (find (results, 3), "");
    pxi_task_note note;
    cr_expect (pxi_results_noted (results, 7, &note) && note.program == 8 && note.shared == 9 &&
               note.fate == 3);
    cr_expect_not (pxi_results_noted (results, 8, &note));
    /* later than what the first run wrote, for the third one, too */
    keep (results, 2, "other", 10);
    close_it (&results);
    results = open_with (1 << 20, NULL);
    cr_expect_str_eq (find (results, 2), "other");
    close_it (&results);
    TEST_NO_LEAKS ();
}

Test (results, that_are_replaced_stay_so)
{
    pxi_results *first = open_with (1 << 20, NULL);
    keep (first, 1, "old", 10);
    cr_expect_str_eq (find (first, 9), "");
    close_it (&first);
    /* The first process goes on writing to the older file, while the second one has the newer. */
    first = open_with (1 << 20, NULL);
    keep (first, 2, "two", 10);
    cr_expect_str_eq (find (first, 1), "old");
    pxi_results *second = open_with (1 << 20, NULL);
    keep (second, 1, "newer", 10);
    cr_expect_str_eq (find (second, 1), "newer");
    keep (second, 3, "three", 10);
    pxi_results_close (&second);
    keep (first, 1, "newest", 10);
    close_it (&first);
    for (int run = 0; run < 2; run++) {
        pxi_results *third = open_with (1 << 20, NULL);
        cr_expect_str_eq (find (third, 1), "newest");
        cr_expect_str_eq (find (third, 3), "three");
        close_it (&third);
    }
}

Test (results, that_are_outdated_stay_away_until_they_are_kept_again)
{
    pxi_results *results = open_with (1 << 20, NULL);
    pxi_bytes *same = pxi_bytes_new (4);
    memcpy (pxi_bytes_data (same), "two", 4);
    keep (results, 1, "one", 10);
    keep (results, 2, "two", 4);
    for (uint64_t request = 1; request <= 3; request++) {
        const pxi_request_name name = name_of (request);
        pxi_results_outdate (results, &name, pxi_results_checksum (same));
    }
    pxi_bytes_release (same);
    for (int run = 0; run < 2; run++) {
        cr_expect_str_eq (find (results, 1), "");
        cr_expect_str_eq (find (results, 2), "two");
        close_it (&results);
        results = open_with (1 << 20, NULL);
    }
    keep (results, 1, "one", 10);
    close_it (&results);
    results = open_with (1 << 20, NULL);
    cr_expect_str_eq (find (results, 1), "one");
    close_it (&results);
}

/* 100 results of 10 KiB do not fit. The value of a result rises with its number here. */
Test (results, take_no_more_room_than_they_may)
{
    const uint64_t most = 512 << 10;
    pxi_results *results = open_with (most, NULL);
    for (uint64_t i = 0; i < 100; i++)
        keep (results, i, "text", 10 << 10);
    close_it (&results);
    cr_expect_leq (size_of_folder (), most);
    cr_expect_gt (size_of_folder (), most / 2);
    results = open_with (most, NULL);
    cr_expect_str_eq (find (results, 99), "text");
    cr_expect_str_eq (find (results, 0), "");
    close_it (&results);
}

static bool full_write (int fd, const void *from, size_t size, off_t at)
{
    (void)fd, (void)from, (void)size, (void)at;
    errno = ENOSPC;
    return false;
}

Test (results, on_a_full_disk_are_not_kept)
{
    static const pxi_disk full = {pxi_file_read_at, full_write, ftruncate, fdatasync, fsync};
    pxi_results *results = open_with (1 << 20, &full);
    keep (results, 1, "one", 10);
    keep (results, 2, "two", 10);
    close_it (&results);
    cr_expect_not_null (strstr (answers.line, "No space left"), "%s", answers.line);
    cr_expect_eq (size_of_folder (), 0);
}

static void write_file (const char *name, const char *text, size_t size)
{
    char path[128];
    snprintf (path, sizeof path, "%s/%s", folder, name);
    int fd = open (path, O_WRONLY | O_CREAT, 0600);
    cr_assert_eq (write (fd, text, size), (ssize_t)size);
    close (fd);
}

Test (results, in_damaged_files_are_computed_again)
{
    cr_assert_eq (mkdir (folder, 0700), 0);
    write_file ("results-0000000001", "this is no file of records, and long enough for a header",
                50);
    write_file ("notes.txt", "somebody's own", 10);
    pxi_results *results = open_with (1 << 20, NULL);
    cr_expect_str_eq (find (results, 1), "");
    keep (results, 1, "one", 10);
    close_it (&results);
    cr_expect_not_null (strstr (answers.line, "damaged, or not the expected kind of file"), "%s",
                        answers.line);
    answers.line[0] = '\0';
    results = open_with (1 << 20, NULL);
    cr_expect_str_eq (find (results, 1), "one");
    close_it (&results);
    cr_expect_null (strstr (answers.line, "damaged"), "the warning is not repeated");
}

/* Two results and a note, kept by the first version of the format. */
static size_t read_sample (char bytes[4096])
{
    char path[PATH_MAX];
    snprintf (path, sizeof path, "%s/results-1", getenv ("TESTS_STORED"));
    int from = open (path, O_RDONLY);
    ssize_t size = read (from, bytes, 4096);
    cr_assert_gt (size, 0, "%s", path);
    close (from);
    return (size_t)size;
}

Test (results, are_right_or_missing_whatever_byte_is_wrong)
{
    char bytes[4096];
    size_t size = read_sample (bytes);
    for (size_t i = 0; i < size; i++) {
        cr_assert_eq (mkdir (folder, 0700), 0);
        bytes[i] = (char)~bytes[i];
        write_file ("results-0000000001", bytes, size);
        bytes[i] = (char)~bytes[i];
        pxi_results *results = open_with (1 << 20, NULL);
        const char *first = find (results, 1);
        bool is_first = strcmp (first, "one") == 0;
        cr_expect (is_first || !first[0], "byte %zu: %s", i, first);
        const char *second = find (results, 2);
        bool is_second = strcmp (second, "two") == 0;
        cr_expect (is_second || !second[0], "byte %zu: %s", i, second);
        cr_expect (is_first || is_second || i < 32, "byte %zu: both are gone", i);
        close_it (&results);
        remove_all ();
    }
}

/* Every later version finds them. */
Test (results, of_the_first_version_are_found)
{
    char bytes[4096];
    pxi_task_note note;
    size_t size = read_sample (bytes);
    cr_assert_eq (mkdir (folder, 0700), 0);
    write_file ("results-0000000001", bytes, size);
    pxi_results *results = open_with (1 << 20, NULL);
    cr_expect_str_eq (find (results, 1), "one");
    cr_expect_str_eq (find (results, 2), "two");
    cr_expect (pxi_results_noted (results, 7, &note) && note.program == 8 && note.shared == 9 &&
               note.fate == 3);
    close_it (&results);
}

static void expect_refused (const char *where, const char *says)
{
    char why[PX_WHY_SIZE] = "";
    pxi_results *results = NULL;
    const pxi_results_config config = {.folder = where, .size_max = 1 << 20, .found = found};
    cr_expect_eq (pxi_results_open (&config, &results, why), PX_ESYSTEM);
    cr_expect_not_null (strstr (why, says), "%s: %s", where, why);
}

Test (results, are_kept_only_in_a_folder_of_the_user)
{
    char file[80];
    cr_assert_eq (mkdir (folder, 0700), 0);
    write_file ("file", "", 0);
    snprintf (file, sizeof file, "%s/file", folder);
    expect_refused (file, "it is not a directory");
    snprintf (file, sizeof file, "%s/file/below", folder);
    expect_refused (file, "Not a directory");
    cr_assert_eq (chmod (folder, 0777), 0);
    expect_refused (folder, "other users can write to it: run chmod go-w on it");
    expect_refused ("", "No such file");
    if (geteuid () == 0 && chown (folder, 12345, 0) == 0)
        expect_refused (folder, "it belongs to another user");
}
