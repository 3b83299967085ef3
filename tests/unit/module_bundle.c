/* module/bundle, module/files: files that travel with a program, and bundles that no peer of ours would send. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "leak.h"
#include "module/bundle.h"
#include "module/files.h"

#define GOOD TEST_MODULES "/good.so"

enum { HEADER_SIZE = 16, RECORD_SIZE = 272, NAME_AT = 16, MACHINE_AT = 18, SIZE_MAX_MIB = 100 };

static char folder[] = "/tmp/peerexec-bundle-XXXXXX";
static char bundle_path[100];

static void begin (void)
{
    cr_assert_not_null (mkdtemp (folder));
    cr_assert_eq (chdir (folder), 0);
    snprintf (bundle_path, sizeof bundle_path, "%s/bundle", folder);
}

static int remove_one (const char *path, const struct stat *status, int kind, struct FTW *at)
{
    (void)status, (void)kind, (void)at;
    return remove (path);
}

static void end (void)
{
    nftw (folder, remove_one, 10, FTW_DEPTH | FTW_PHYS);
}

TestSuite (bundle, .init = begin, .fini = end);

static void write_file (const char *path, const char *text)
{
    FILE *file = fopen (path, "w");
    cr_assert (file && fputs (text, file) >= 0 && fclose (file) == 0, "%s", path);
}

static px_err make (const char *const *also, const char *const *with, char *why)
{
    const pxi_bundle_plan plan = {.program = GOOD,
                                  .name = "good.so",
                                  .also = also,
                                  .with = with,
                                  .size_max = SIZE_MAX_MIB << 20};
    int fd = open (bundle_path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    pxi_digest digest, found, expected;
    px_err err = pxi_bundle_write (&plan, fd, &digest, why);
    close (fd);
    if (err == PX_OK) {
        pxi_digest_file (bundle_path, &found);
        cr_assert_eq (pxi_bundle_write (&plan, -1, &expected, why), PX_OK);
        cr_assert (memcmp (&digest, &found, sizeof found) == 0 &&
                   memcmp (&expected, &found, sizeof found) == 0);
    }
    return err;
}

static void expect_text (const char *path, const char *text)
{
    char found[100] = "";
    FILE *file = path ? fopen (path, "r") : NULL;
    cr_assert_not_null (file, "%s", path ? path : "none");
    cr_expect_eq (fread (found, 1, sizeof found - 1, file), strlen (text));
    cr_expect_str_eq (found, text);
    fclose (file);
}

static pxi_files *unpack (void)
{
    char why[PX_WHY_SIZE] = "";
    pxi_files *files = NULL;
    cr_assert_eq (pxi_files_unpack (bundle_path, &files, why), PX_OK, "%s", why);
    return files;
}

Test (bundle, has_its_files_on_each_host)
{
    char why[PX_WHY_SIZE] = "";
    struct stat status;
    write_file ("data", "some data");
    write_file ("empty", "");
    write_file ("tool", "#!/bin/sh\n");
    cr_assert_eq (chmod ("tool", 0700), 0);
    cr_assert_eq (make (NULL, (const char *[]){"./data", "empty", "tool", NULL}, why), PX_OK, "%s",
                  why);
    write_file ("data", "edited meanwhile");
    pxi_files *files = unpack ();
    expect_text (pxi_files_find (files, "data"), "some data");
    expect_text (pxi_files_find (files, "empty"), "");
    cr_expect (stat (pxi_files_find (files, "tool"), &status) == 0 &&
               (status.st_mode & 0777) == 0555);
    cr_expect (stat (pxi_files_find (files, "data"), &status) == 0 &&
               (status.st_mode & 0777) == 0444);
    cr_expect_null (pxi_files_find (files, "good.so"), "the program is none of its files");
    cr_expect_null (pxi_files_find (files, "../bundle"));
    cr_expect_null (pxi_files_find (NULL, "data"));
    cr_expect_not (pxi_files_remove (bundle_path), "they are used");
    pxi_files *same = unpack ();
    cr_expect_str_eq (same->program, files->program);
    pxi_files_free (&same);
    pxi_files_free (&files);
    cr_assert_eq (mkdir ("bundle.begun", 0700), 0,
                  "as a process leaves it that is killed meanwhile");
    write_file ("bundle.begun/data", "some");
    cr_expect (pxi_files_remove (bundle_path) && access ("bundle.files", F_OK) != 0);
    cr_expect_neq (access ("bundle.begun", F_OK), 0);
    TEST_NO_LEAKS ();
}

/* The files in the samples are short texts, since unpacking does not load them. */
Test (bundle, of_each_stored_version_is_read)
{
    const char *const names[] = {"table", "px-preload-0.so"};
    for (int version = 1; version <= 2; version++) {
        char sample[PATH_MAX], text[20];
        snprintf (sample, sizeof sample, "%s/bundle-%d", getenv ("TESTS_STORED"), version);
        snprintf (text, sizeof text, "version %d", version);
        cr_assert_eq (symlink (sample, bundle_path), 0);
        pxi_files *files = unpack ();
        expect_text (files->program, "program");
        expect_text (pxi_files_find (files, names[version - 1]), text);
        pxi_files_free (&files);
        cr_assert (pxi_files_remove (bundle_path) && unlink (bundle_path) == 0);
    }
    TEST_NO_LEAKS ();
}

static pxi_digest digest_of (const char *const *with)
{
    char why[PX_WHY_SIZE] = "";
    pxi_digest digest;
    cr_assert_eq (make (NULL, with, why), PX_OK, "%s", why);
    pxi_files *files = unpack ();
    cr_assert (pxi_files_digest (files, &digest));
    pxi_files_free (&files);
    cr_assert (pxi_files_remove (bundle_path));
    return digest;
}

/* Results with a version are known by it: the bundle's own digest has the program, too. */
Test (bundle, has_a_digest_of_its_other_files)
{
    cr_assert_eq (mkdir ("folder", 0700), 0);
    write_file ("one", "same");
    write_file ("two", "same");
    write_file ("folder/one", "same");
    const pxi_digest first = digest_of ((const char *[]){"one", "two", NULL});
    const pxi_digest same = digest_of ((const char *[]){"two", "folder/one", NULL});
    cr_expect_arr_eq (first.bytes, same.bytes, sizeof first.bytes);
    for (int i = 0; i < 3; i++) {
        if (i == 1)
            write_file ("one", "sane");
        if (i == 2)
            cr_assert (chmod ("folder/one", 0700) == 0 && rename ("folder/one", "one") == 0);
        const pxi_digest other = digest_of ((const char *[]){"one", i ? "two" : NULL, NULL});
        cr_expect_arr_neq (first.bytes, other.bytes, sizeof first.bytes, "%d", i);
    }
    TEST_NO_LEAKS ();
}

/* As after a loss of power. */
Test (bundle, is_unpacked_again_if_something_is_missing)
{
    char why[PX_WHY_SIZE] = "";
    write_file ("data", "some data");
    cr_assert_eq (make (NULL, (const char *[]){"data", NULL}, why), PX_OK, "%s", why);
    pxi_files *files = unpack ();
    const char *data = "bundle.files/data";
    pxi_files_free (&files);
    cr_assert (chmod (data, 0600) == 0 && truncate (data, 4) == 0);
    files = unpack ();
    expect_text (data, "some data");
    pxi_files_free (&files);
    cr_assert (chmod (data, 0600) == 0 && truncate (data, 0) == 0 && truncate (data, 9) == 0);
    files = unpack ();
    expect_text (data, "some data");
    pxi_files_free (&files);
    cr_assert_eq (unlink (data), 0);
    files = unpack ();
    expect_text (data, "some data");
    pxi_files_free (&files);
}

Test (bundle, is_not_made_of_what_cannot_travel)
{
    write_file ("data", "some data");
    write_file ("huge", "");
    cr_assert (truncate ("huge", INT64_C (3) << 30) == 0 && mkdir ("folder", 0700) == 0 &&
               mkfifo ("pipe", 0600) == 0);
    write_file ("folder/data", "other data");
    write_file ("folder/good.so", "of another program");
    const struct {
        const char *also, *with[3];
        px_err err;
        const char *part; /* of the sentence */
    } rows[] = {
        {NULL,
         {"nowhere/data"},
         PX_EINVAL,
         "nowhere/data cannot be shipped with the program: No such file"},
        {NULL,
         {"folder"},
         PX_EINVAL,
         "folder cannot be shipped with the program: it is a directory"},
        {NULL,
         {"pipe"},
         PX_EINVAL,
         "pipe cannot be shipped with the program: it is not a regular file"},
        {NULL,
         {"data", "folder/data"},
         PX_EINVAL,
         "data and folder/data cannot be shipped together"},
        {NULL, {"folder/good.so"}, PX_EINVAL, "both are named 'good.so'"},
        {NULL, {"huge"}, PX_ETOOBIG, "total 3073 MiB, but at most 100 MiB can be shipped"},
        {"data",
         {NULL},
         PX_EINVAL,
         "data cannot be used as the program: it is neither a program nor a module"},
        {GOOD, {NULL}, PX_EINVAL, "are built for the same CPU architecture"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char why[PX_WHY_SIZE] = "";
        px_err err = make ((const char *[]){rows[i].also, NULL}, rows[i].with, why);
        cr_expect (err == rows[i].err && strstr (why, rows[i].part), "row %zu: %s %s", i,
                   px_err_name (err), why);
    }
    TEST_NO_LEAKS ();
}

Test (bundle, leaves_no_file_out_without_a_word)
{
    char why[PX_WHY_SIZE] = "";
    const char *with[PXI_BUNDLED_MAX + 1] = {NULL};
    for (int i = 0; i < PXI_BUNDLED_MAX; i++)
        with[i] = "nowhere";
    cr_expect_eq (make (NULL, with, why), PX_ETOOBIG); /* one more than fit beside the program */
    with[PXI_BUNDLED_MAX - 1] = NULL;
    cr_expect_eq (make (NULL, with, why), PX_EINVAL, "they fit, and are not there");
}

/* ---- builds ----------------------------------------------------------------------------------- */

static void copy_for_other_processor (const char *path)
{
    char command[300];
    snprintf (command, sizeof command, "cp %s %s && chmod u+w %s", GOOD, path, path);
    cr_assert_eq (system (command), 0);
    int fd = open (path, O_WRONLY);
    cr_assert_eq (pwrite (fd, "\xf3\0", 2, MACHINE_AT), 2); /* RISC-V */
    close (fd);
}

Test (bundle, has_a_build_for_each_kind_of_processor)
{
    char why[PX_WHY_SIZE] = "";
    pxi_bundle bundle;
    copy_for_other_processor ("other.so");
    cr_assert_eq (make ((const char *[]){"other.so", NULL}, NULL, why), PX_OK, "%s", why);
    cr_assert_eq (pxi_bundle_open (bundle_path, &bundle), PX_OK);
    cr_expect (bundle.n == 2 && pxi_bundle_choose (&bundle) == 0);
    pxi_bundle_close (&bundle);
    /* now the first is for the other kind, and the second for ours */
    int fd = open (bundle_path, O_WRONLY);
    cr_assert_eq (pwrite (fd, "\xf3\0", 2, HEADER_SIZE + 2 * RECORD_SIZE + MACHINE_AT), 2);
    struct stat status;
    cr_assert_eq (stat (GOOD, &status), 0);
    uint16_t own;
    int good = open (GOOD, O_RDONLY);
    cr_assert_eq (pread (good, &own, sizeof own, MACHINE_AT), sizeof own);
    cr_assert_eq (
        pwrite (fd, &own, sizeof own, HEADER_SIZE + 2 * RECORD_SIZE + status.st_size + MACHINE_AT),
        2);
    close (good);
    close (fd);
    cr_assert_eq (pxi_bundle_open (bundle_path, &bundle), PX_OK);
    cr_expect_eq (pxi_bundle_choose (&bundle), 1);
    pxi_bundle_close (&bundle);
}

/* ---- damage ----------------------------------------------------------------------------------- */

Test (bundle, that_is_damaged_is_refused_and_writes_nothing)
{
    enum { FIRST = HEADER_SIZE, SECOND = FIRST + RECORD_SIZE, THIRD = SECOND + RECORD_SIZE };
    char long_name[PXI_BUNDLED_NAME_SIZE];
    const struct {
        const char *what, *bytes;
        size_t at, size;
    } rows[] = {
        {"its kind", "Q", 0, 1},
        {"its version", "\2", 8, 1},
        {"no files", "\0", 12, 1},
        {"a file more than there is", "\4", 12, 1},
        {"too many files", "\0\0\0\1", 12, 4},
        {"no program", "\0", FIRST + 8, 1},
        {"a flag", "\4", SECOND + 8, 1},
        {"a reserved field", "\1", SECOND + 12, 1},
        {"a size", "\12", SECOND, 1},
        {"a huge size", "\377\377\377\377\377\377\377\377", SECOND, 8},
        {"another folder", "../x", SECOND + NAME_AT, 5},
        {"a folder within", "a/b", SECOND + NAME_AT, 4},
        {"the root", "/etc", SECOND + NAME_AT, 5},
        {"the folder itself", ".", SECOND + NAME_AT, 2},
        {"the folder above", "..", SECOND + NAME_AT, 3},
        {"no name", "", SECOND + NAME_AT, 1},
        {"a name without an end", long_name, SECOND + NAME_AT, sizeof long_name},
        {"two of one name", "data", THIRD + NAME_AT, 5},
        {"the name of the program", "good.so", SECOND + NAME_AT, 8},
        {"a second program of another name", "\1", SECOND + 8, 1},
    };
    char why[PX_WHY_SIZE] = "";
    pxi_files *files = NULL;
    memset (long_name, 'a', sizeof long_name);
    write_file ("data", "some data");
    write_file ("more", "more data");
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_assert_eq (make (NULL, (const char *[]){"data", "more", NULL}, why), PX_OK, "%s", why);
        int fd = open (bundle_path, O_WRONLY);
        cr_assert_eq (pwrite (fd, rows[i].bytes, rows[i].size, (off_t)rows[i].at),
                      (ssize_t)rows[i].size);
        close (fd);
        cr_expect_eq (pxi_files_unpack (bundle_path, &files, why), PX_EMALFORMED, "%s",
                      rows[i].what);
        cr_expect_neq (access ("bundle.files", F_OK), 0, "%s", rows[i].what);
    }
    cr_assert_eq (make (NULL, (const char *[]){"data", "more", NULL}, why), PX_OK, "%s", why);
    struct stat status;
    cr_assert (stat (bundle_path, &status) == 0 && truncate (bundle_path, status.st_size - 1) == 0);
    cr_expect_eq (pxi_files_unpack (bundle_path, &files, why), PX_EMALFORMED, "its end is missing");
    cr_expect_eq (truncate (bundle_path, status.st_size + 1), 0);
    cr_expect_eq (pxi_files_unpack (bundle_path, &files, why), PX_EMALFORMED, "something follows");
    TEST_NO_LEAKS ();
}

Test (bundle, may_have_a_file_of_more_than_4_gib)
{
    char why[PX_WHY_SIZE] = "";
    pxi_bundle bundle;
    const uint64_t size = (UINT64_C (5) << 30) + 1;
    struct stat status;
    write_file ("data", "x");
    cr_assert_eq (make (NULL, (const char *[]){"data", NULL}, why), PX_OK, "%s", why);
    int fd = open (bundle_path, O_WRONLY);
    cr_assert_eq (pwrite (fd, &size, sizeof size, HEADER_SIZE + RECORD_SIZE), sizeof size);
    cr_assert (fstat (fd, &status) == 0 && ftruncate (fd, status.st_size - 1 + (off_t)size) == 0);
    close (fd);
    cr_assert_eq (pxi_bundle_open (bundle_path, &bundle), PX_OK);
    cr_expect_eq (bundle.files[1].size, size);
    pxi_bundle_close (&bundle);
}
