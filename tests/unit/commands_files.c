/* Files of commands: their paths, the words that name them, and what may come back. */
#include <criterion/criterion.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "commands/files/manifest.h"
#include "commands/files/packing.h"
#include "commands/protocol/archive.h"
#include "commands/protocol/paths.h"
#include "commands/protocol/shell.h"
#include "commands/files/writeback.h"
#include "leak.h"

Test (commands_files, paths_are_told_from_home)
{
    static const char *const rows[][3] = {
        {"/a/b", "x", "x"},
        {"/a/b", "./x//y/", "x/y"},
        {"/a/b", "../x", "../x"},
        {"/a/b", "/a/b/x", "x"},
        {"/a/b", "/a/bc/x", "../bc/x"},
        {"/a/b", "/x/y", "../../x/y"},
        {"/a/b", "..", ".."},
        {"/a/b", "/", "../.."},
        {"/a/b", "../b", "."},
        {"/a/b", "x/../../../q", "../../q"},
        {"/a/b", "../../../../x", "../../x"},
        {"/", "x", "x"},
        {"/", "/x/y", "x/y"},
        {"/", "..", "."},
        {"/a/b", "../b/x", "x"},
    };
    char path[PATH_MAX];
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_assert (path_shorten (rows[i][0], rows[i][1], path));
        cr_expect_str_eq (path, rows[i][2], "row %zu: %s", i, path);
        cr_expect (path_is_short (path), "%s", path);
    }
    static const char *const wrong[] = {"",       "/",    "/a",  "a/",    "a//b", "./a",
                                        "a/../b", "a/..", "../", "..//a", "../."};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        cr_expect_not (path_is_short (wrong[i]), "%s", wrong[i]);
    cr_expect (path_rises ("../../a") == 2 && path_rises ("..") == 1 && path_rises ("..a/b") == 0);
    cr_expect (path_is_above ("../..") && path_is_above (".") && !path_is_above ("../a") &&
               !path_is_above ("..."));
    cr_expect_str_eq (path_last ("/a/b/c", 2), "b/c");
    cr_expect_str_eq (path_last ("/a/b/c", 0), "");
    cr_expect_str_eq (path_last ("/a/b/c", 9), "a/b/c");
    cr_expect_str_eq (path_last ("/", 1), "");
}

Test (commands_files, words_are_found_as_a_shell_has_them)
{
    static const struct {
        const char *command, *words; /* each with a | behind it */
    } rows[] = {
        {"sort 'a b' | uniq -c>c.d", "sort|a b|uniq|-c|c.d|"},
        {"x \"a\\\"b$\" c\\ d''e '' f", "x|a\"b$|c de||f|"},
        {" (a;b&c)\n<d", "a|b|c|d|"},
        {"a 'b", "a|b|"},
        {"seq $((2 * 3))x $HOME/$(cat y)", "seq|x|$HOME/$|cat|y|"},
        {"a \\", "a|\\|"},
        {"", ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        text word = {0}, all = {0};
        split_word where;
        text_add (&all, "", 0);
        for (size_t at = 0; split_next (rows[i].command, &at, &word, &where);) {
            text_add (&all, word.bytes, word.size);
            text_add (&all, "|", 1);
        }
        cr_expect_str_eq (all.bytes, rows[i].words, "row %zu: %s", i, all.bytes);
        free (word.bytes);
        free (all.bytes);
    }
    TEST_NO_LEAKS ();
}

Test (commands_files, quotes_take_their_meaning_from_patterns)
{
    static const char *const rows[][2] = {
        {"a*.[ch]", "a*.[ch]"}, {"'a*'.*", "a\\*.*"},     {"./\"[x]?\"*", "./\\[x]\\?*"},
        {"\\**", "\\**"},       {"'it'\\''s'?", "it's?"}, {"'a*'", NULL},
        {"a.c", NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        text word = {0}, pattern = {0};
        split_word where;
        size_t at = 0;
        cr_assert (split_next (rows[i][0], &at, &word, &where));
        cr_expect_eq (split_pattern (rows[i][0], &where, &pattern), rows[i][1] != NULL, "row %zu",
                      i);
        if (rows[i][1])
            cr_expect_str_eq (pattern.bytes, rows[i][1], "row %zu: %s", i, pattern.bytes);
        free (word.bytes);
        free (pattern.bytes);
    }
    TEST_NO_LEAKS ();
}

Test (commands_files, names_are_shown_on_one_line)
{
    static const char *const rows[][2] = {{"a b", "'a b'"},
                                          {"\303\274", "\303\274"},
                                          {"it's\nnew\\", "$'it\\'s\\nnew\\\\'"},
                                          {"\033[2J\377", "$'\\033[2J\\377'"}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        text shown = {0};
        shell_show (&shown, rows[i][0]);
        cr_expect_str_eq (shown.bytes, rows[i][1], "row %zu: %s", i, shown.bytes);
        free (shown.bytes);
    }
}

/* ---- what comes back -------------------------------------------------------------------------- */

static char home[] = "/tmp/test-commands-XXXXXX";

static void make (const char *name, const char *bytes)
{
    int fd = open (name, O_WRONLY | O_CREAT | O_TRUNC, 0644);
    cr_assert (fd >= 0 && write (fd, bytes, strlen (bytes)) == (ssize_t)strlen (bytes), "%s", name);
    close (fd);
}

static bool has (const char *name, const char *bytes)
{
    char found[100] = "";
    int fd = open (name, O_RDONLY);
    ssize_t size = fd >= 0 ? read (fd, found, sizeof found - 1) : -1;
    if (fd >= 0)
        close (fd);
    return size >= 0 && !strcmp (found, bytes);
}

/* A directory with files beside it that a command has not named. */
static void begin (void)
{
    cr_assert (mkdtemp (home) && chdir (home) == 0);
    cr_assert (mkdir ("start", 0700) == 0 && mkdir ("secret", 0700) == 0 &&
               mkdir ("beside", 0700) == 0);
    cr_assert (chdir ("start") == 0 && symlink ("../secret", "link") == 0 &&
               symlink ("../beside/f", "named") == 0);
    make ("../secret/f", "secret");
    make ("../beside/f", "old");
    make ("a", "old");
}

static void end (void)
{
    char command[100];
    snprintf (command, sizeof command, "rm -r %s", home);
    cr_expect_eq (system (command), 0);
}

static bool offers; /* all files that are here to other hosts */

static bool is_offered (const void *context, const struct stat *here)
{
    return offers;
}

static writeback_answer put_all (const manifest *own, const archive_entry *entries, size_t n)
{
    char start[sizeof home + 10];
    text files = {0};
    writeback_fault fault;
    snprintf (start, sizeof start, "%s/start", home);
    const writeback by = {
        .scope = {.home = start, .own = own}, .start_ns = 1, .is_offered = is_offered};
    for (size_t i = 0; i < n; i++)
        archive_add (&files, &entries[i]);
    writeback_answer answer = writeback_run (&by, files.bytes, files.size, &fault);
    free (files.bytes);
    return answer;
}

static bool put (const manifest *own, archive_kind kind, const char *path, const char *bytes)
{
    const archive_entry entry = {
        .kind = kind, .mode = 0644, .path = path, .bytes = bytes, .size = strlen (bytes)};
    return put_all (own, &entry, 1) == WRITEBACK_DONE;
}

static manifest take (const char *const *names)
{
    static char start[sizeof home + 10];
    char why[PX_WHY_SIZE];
    snprintf (start, sizeof start, "%s/start", home);
    manifest taken = {.home = start};
    for (; *names; names++)
        cr_assert_eq (manifest_add (&taken, NULL, *names, why), MANIFEST_ADDED, "%s", *names);
    return taken;
}

Test (commands_files, files_come_back_to_places_that_are_allowed, .init = begin, .fini = end)
{
    const manifest none = {0};
    cr_expect (put (&none, ARCHIVE_FILE, "new/b", "b") && has ("new/b", "b"));
    cr_expect (!put (&none, ARCHIVE_FILE, "a", "new") && has ("a", "old"));
    static const char *const refused[] = {
        "../secret/f", "../new", "../../new",        "link/f",   "link/new/f",
        "..",          ".",      "a/../../secret/f", "/tmp/new", "../start/../secret/f",
        "a/b"};
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++)
        cr_expect_not (put (&none, ARCHIVE_FILE, refused[i], "x"), "%s", refused[i]);
    cr_expect (has ("../secret/f", "secret") && access ("../new", F_OK) != 0 &&
               access ("../secret/new", F_OK) != 0);
    static const char *const links[] = {"/etc", "..", "../secret", "new/../..", ""};
    for (size_t i = 0; i < sizeof links / sizeof *links; i++)
        cr_expect_not (put (&none, ARCHIVE_LINK, "out", links[i]), "%s", links[i]);
    cr_expect (put (&none, ARCHIVE_LINK, "in", "new/b") && has ("in", "b"));
}

Test (commands_files, files_of_all_commands_come_first, .init = begin, .fini = end)
{
    static const char *const named[] = {"named", NULL}, *const folder[] = {".", NULL};
    manifest shared = take (named), own = take (folder); /* which has the link itself */
    const archive_entry changed = {.mode = 0644, .path = "named", .bytes = "new", .size = 3};
    text files = {0};
    writeback_fault fault;
    const writeback by = {.scope = {.home = shared.home, .own = &own, .shared = &shared}};
    archive_add (&files, &changed);
    cr_expect_eq (writeback_run (&by, files.bytes, files.size, &fault), WRITEBACK_DONE);
    cr_expect (has ("../beside/f", "new"), "the command had the file behind the link");
    free (files.bytes);
    manifest_free (&own);
    manifest_free (&shared);
}

Test (commands_files, folders_of_named_files_are_allowed, .init = begin, .fini = end)
{
    static const char *const names[] = {"../beside/f", "named", "link/f", NULL};
    manifest own = take (names);
    cr_expect (put (&own, ARCHIVE_FILE, "../beside/g", "g") && has ("../beside/g", "g"));
    cr_expect (put (&own, ARCHIVE_FILE, "link/g", "g") && has ("../secret/g", "g"));
    cr_expect (put (&own, ARCHIVE_FILE, "named", "new") && has ("../beside/f", "new"));
    struct stat status;
    cr_expect (lstat ("named", &status) == 0 && S_ISLNK (status.st_mode),
               "a link that was named stays one");
    cr_expect_not (put (&own, ARCHIVE_FILE, "../f", "x"));
    manifest_free (&own);
}

Test (commands_files, only_what_has_not_changed_is_removed, .init = begin, .fini = end)
{
    static const char *const names[] = {"a", "../beside/f", NULL};
    manifest own = take (names);
    make ("../beside/f", "changed");
    cr_expect (put (&own, ARCHIVE_REMOVED, "a", "") && access ("a", F_OK) != 0);
    cr_expect (!put (&own, ARCHIVE_REMOVED, "../beside/f", "") && has ("../beside/f", "changed"));
    put (&own, ARCHIVE_REMOVED, "../secret/f", "");
    cr_expect (has ("../secret/f", "secret"));
    manifest_free (&own);
}

Test (commands_files, a_link_that_leads_nowhere_travels_itself, .init = begin, .fini = end)
{
    static const char *const names[] = {"broken", NULL};
    struct stat status;
    cr_assert (symlink ("none", "broken") == 0);
    manifest own = take (names);
    cr_expect (own.n == 1 && own.items[0].is_link);
    cr_expect (put (&own, ARCHIVE_REMOVED, "broken", "") && lstat ("broken", &status) != 0);
    manifest_free (&own);
    TEST_NO_LEAKS ();
}

Test (commands_files, what_stands_behind_two_arrows_is_added_to, .init = begin, .fini = end)
{
    static const char *const none[] = {NULL};
    char why[PX_WHY_SIZE];
    manifest own = take (none);
    cr_assert (manifest_note (&own, NULL, "a", MANIFEST_APPENDS, why) == MANIFEST_ADDED &&
               own.archive.size == 0);
    cr_assert_eq (manifest_note (&own, NULL, "new", MANIFEST_APPENDS, why), MANIFEST_ADDED);
    cr_expect (put (&own, ARCHIVE_FILE, "a", "+1") && put (&own, ARCHIVE_FILE, "a", "+2") &&
               has ("a", "old+1+2"));
    cr_expect (put (&own, ARCHIVE_FILE, "new", "1") && put (&own, ARCHIVE_FILE, "new", "+2") &&
               has ("new", "1+2"));
    int offered = open ("new", O_RDONLY);
    offers = true;
    cr_expect (put (&own, ARCHIVE_FILE, "new", "+3") && has ("new", "1+2+3"));
    offers = false;
    cr_expect (lseek (offered, 0, SEEK_END) == 3, "other hosts get the file as it was");
    close (offered);
    cr_assert_eq (manifest_add_name (&own, NULL, "a", why), MANIFEST_ADDED);
    cr_expect (put (&own, ARCHIVE_FILE, "a", "changed") && has ("a", "changed"),
               "it was also read");
    manifest_free (&own);
}

/* ---- rules ------------------------------------------------------------------------------------ */

static archive_entry file (const char *path, const char *bytes)
{
    return (archive_entry){
        .kind = ARCHIVE_FILE, .mode = 0644, .path = path, .bytes = bytes, .size = strlen (bytes)};
}

/* Return how many files and folders are in a folder, with hidden ones. */
static size_t count (const char *folder)
{
    size_t n = 0;
    DIR *all = opendir (folder);
    while (all && readdir (all))
        n++;
    if (all)
        closedir (all);
    return n > 2 ? n - 2 : 0;
}

Test (commands_files, a_command_that_has_only_added_adds_here, .init = begin, .fini = end)
{
    static const struct {
        const char *got, *here, *back, *then; /* NULL = a conflict */
    } rows[] = {
        {"1\n", "1\n2\n", "1\n3\n", "1\n2\n3\n"},
        {"1\n", "1\n", "1\n3\n", "1\n3\n"},
        {"1\n", "1\n", "4\n", "4\n"},
        {"1\n", "1\n2\n", "4\n", NULL},
        {"1\n", "1\n2\n", "1\n", "1\n2\n"},
        {"1", "1\n2", "1\n3", "1\n2\n3"}, /* no newline at the end */
        {"1", "12", "13", NULL},          /* a number that has grown */
        {"", "2\n", "3\n", NULL},         /* the first command writes a header */
        {"1\n", "5\n", "1\n3\n", "5\n3\n"},
    };
    static const char *const names[] = {"table", NULL};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        make ("table", rows[i].got);
        manifest own = take (names);
        if (strcmp (rows[i].got, rows[i].here))
            make ("table", rows[i].here);
        bool is_put = put (&own, ARCHIVE_FILE, "table", rows[i].back);
        cr_expect_eq (is_put, rows[i].then != NULL, "row %zu", i);
        cr_expect (has ("table", rows[i].then ? rows[i].then : rows[i].here), "row %zu", i);
        manifest_free (&own);
    }
}

Test (commands_files, all_files_of_a_command_come_or_none, .init = begin, .fini = end)
{
    static const char *const names[] = {"../beside/f", "named", NULL};
    manifest own = take (names);
    const size_t n = count (".");
    const archive_entry files[] = {file ("b", "new"),
                                   file ("new/deep/c", "c"),
                                   file ("../beside/f", "new"),
                                   {.kind = ARCHIVE_LINK, .path = "to", .bytes = "b", .size = 1},
                                   file ("a", "x")};
    const size_t n_files = sizeof files / sizeof *files;
    cr_expect_eq (put_all (&own, files, n_files), WRITEBACK_CONFLICT, "a did not travel");
    cr_expect (count (".") == n && has ("a", "old") && has ("../beside/f", "old"));
    cr_expect (put_all (&own, files, n_files - 1) == WRITEBACK_DONE && has ("new/deep/c", "c") &&
               has ("to", "new"));
    cr_expect (count (".") == n + 3 && has ("../beside/f", "new") && count ("../beside") == 1);
    manifest_free (&own);
}

Test (commands_files, a_full_disk_leaves_all_as_it_was, .init = begin, .fini = end)
{
    static const char *const none[] = {NULL};
    char why[PX_WHY_SIZE];
    struct rlimit limit, small;
    manifest own = take (none);
    make ("log", "old line\n");
    make ("short", "1\n");
    cr_assert_eq (manifest_note (&own, NULL, "short", MANIFEST_APPENDS, why), MANIFEST_ADDED);
    cr_assert_eq (manifest_note (&own, NULL, "log", MANIFEST_APPENDS, why), MANIFEST_ADDED);
    cr_assert_eq (manifest_note (&own, NULL, "a", MANIFEST_REPLACES, why), MANIFEST_ADDED);
    /* the last file does not fit, when all others have their places */
    const archive_entry files[] = {file ("short", "2\n"), file ("a", "new"), file ("new/b", "new"),
                                   file ("log", "new line\n")};
    const size_t n = count (".");
    signal (SIGXFSZ, SIG_IGN);
    cr_assert (getrlimit (RLIMIT_FSIZE, &limit) == 0);
    small = (struct rlimit){12, limit.rlim_max}; /* half a line more */
    cr_assert (setrlimit (RLIMIT_FSIZE, &small) == 0);
    writeback_answer answer = put_all (&own, files, 4);
    cr_assert (setrlimit (RLIMIT_FSIZE, &limit) == 0);
    cr_expect_eq (answer, WRITEBACK_FAILED);
    cr_expect (has ("log", "old line\n") && has ("a", "old") && count (".") == n);
    cr_expect (has ("short", "1\n"), "an addition is taken back, and the file stays");
    cr_expect (put_all (&own, files, 4) == WRITEBACK_DONE && has ("log", "old line\nnew line\n") &&
               has ("short", "1\n2\n") && has ("a", "new"));
    manifest_free (&own);
}

Test (commands_files, a_folder_that_only_a_word_names_is_empty, .init = begin, .fini = end)
{
    static const char *const none[] = {NULL};
    char why[PX_WHY_SIZE];
    manifest shared = take (none), own = take (none);
    cr_expect_null (manifest_find_emptied (&own, &shared));
    cr_assert_eq (manifest_add_name (&shared, NULL, "./", why), MANIFEST_ADDED);
    cr_expect_null (manifest_find_emptied (&shared, NULL), "inputs may name files");
    cr_expect_str_eq (manifest_find_emptied (&own, &shared), ".");
    cr_assert_eq (manifest_add (&own, &shared, "a", why), MANIFEST_ADDED);
    cr_expect_null (manifest_find_emptied (&own, &shared));
    manifest_free (&own);
    manifest_free (&shared);
}

static bool find_no_room (const void *from, const px_file *file, const char *path, char *why)
{
    snprintf (why, PX_WHY_SIZE, "%s: %s", path, strerror (ENOSPC));
    return false;
}

Test (commands_files, a_large_file_without_room_is_told, .init = begin, .fini = end)
{
    const px_file large = {.size = 1};
    text files = {0};
    writeback_fault fault;
    const writeback by = {.scope = {.home = "."}, .take_file = find_no_room};
    archive_add_large (&files, &(archive_entry){.mode = 0644, .path = "new"}, &large);
    cr_expect_eq (writeback_run (&by, files.bytes, files.size, &fault), WRITEBACK_FAILED);
    cr_expect_str_eq (fault.why, "new: No space left on device");
    free (files.bytes);
}

Test (commands_files, cached_files_stay, .init = begin, .fini = end)
{
    const manifest none = {0};
    cr_assert (mkdir ("__pycache__", 0700) == 0 && mkdir ("cache", 0700) == 0 &&
               mkdir ("cache/sub", 0700) == 0);
    make ("__pycache__/a", "old");
    make ("cache/sub/a", "old");
    cr_expect_not (put (&none, ARCHIVE_FILE, "cache/sub/a", "new"));
    make ("cache/CACHEDIR.TAG", "Signature: 8a477f597d28d172789f06886806bc55");
    cr_expect (put (&none, ARCHIVE_FILE, "cache/sub/a", "new") && has ("cache/sub/a", "old"));
    cr_expect (put (&none, ARCHIVE_FILE, "__pycache__/a", "new") && has ("__pycache__/a", "old"));
    cr_expect (put (&none, ARCHIVE_FILE, "__pycache__/b", "new") && has ("__pycache__/b", "new"));
}

Test (commands_files, removed_folders_are_removed, .init = begin, .fini = end)
{
    static const char *const names[] = {"d", NULL};
    const archive_entry gone[] = {{.kind = ARCHIVE_REMOVED, .path = "d"},
                                  {.kind = ARCHIVE_REMOVED, .path = "d/e"},
                                  {.kind = ARCHIVE_REMOVED, .path = "d/e/f"}};
    cr_assert (mkdir ("d", 0700) == 0 && mkdir ("d/e", 0700) == 0);
    make ("d/e/f", "old");
    manifest own = take (names);
    make ("d/new", "new");
    cr_expect (put_all (&own, gone, 3) == WRITEBACK_CONFLICT && has ("d/e/f", "old"));
    unlink ("d/new");
    cr_expect (put_all (&own, gone, 3) == WRITEBACK_DONE && access ("d", F_OK) != 0);
    manifest_free (&own);
}

Test (commands_files, only_a_folder_that_was_taken_gets_other_permissions, .init = begin,
      .fini = end)
{
    static const char *const none[] = {NULL};
    char why[PX_WHY_SIZE];
    struct stat status;
    const archive_entry folder = {.kind = ARCHIVE_FOLDER, .mode = 0700, .path = "d"};
    manifest own = take (none);
    cr_assert (mkdir ("d", 0750) == 0);
    cr_assert_eq (manifest_note (&own, NULL, "d", MANIFEST_APPENDS, why), MANIFEST_ADDED);
    cr_expect (put_all (&own, &folder, 1) == WRITEBACK_DONE && stat ("d", &status) == 0 &&
               (status.st_mode & 0777) == 0750);
    manifest_free (&own);
}

Test (commands_files, new_files_keep_their_order, .init = begin, .fini = end)
{
    struct stat source, object;
    const manifest none = {0};
    archive_entry files[] = {file ("object", "o"), file ("source", "s")};
    files[0].mtime_ns = 9000000000;
    files[1].mtime_ns = 2000000000;
    cr_assert_eq (put_all (&none, files, 2), WRITEBACK_DONE);
    cr_assert (stat ("source", &source) == 0 && stat ("object", &object) == 0);
    cr_expect_eq (object.st_mtim.tv_sec - source.st_mtim.tv_sec, 7);
    cr_expect (object.st_mtim.tv_sec > 1000000000, "by the clock of this host");
}

Test (commands_files, files_without_a_place_are_kept, .init = begin, .fini = end)
{
    char start[sizeof home + 10], rejects[sizeof home + 50];
    writeback_fault fault;
    text files = {0};
    snprintf (start, sizeof start, "%s/start", home);
    snprintf (rejects, sizeof rejects, "%s/start/kept/1", home);
    const writeback by = {.scope = {.home = start}, .start_ns = 1, .rejects = rejects};
    const archive_entry back[] = {file ("a", "new"), file ("../b", "b")};
    archive_add (&files, &back[0]);
    archive_add (&files, &back[1]);
    cr_expect_eq (writeback_run (&by, files.bytes, files.size, &fault), WRITEBACK_CONFLICT);
    cr_expect (fault.cause == WRITEBACK_UNTAKEN && !strcmp (fault.path, "a"), "%s", fault.path);
    cr_expect (has ("a", "old") && has ("kept/1/a", "new") && has ("kept/1/b", "b"));
    free (files.bytes);
}

Test (commands_files, a_long_path_leaves_room_for_the_cause, .init = begin, .fini = end)
{
    char name[2 * PX_WHY_SIZE + 2], why[PX_WHY_SIZE], start[sizeof home + 10];
    struct rlimit limit, none = {0};
    snprintf (start, sizeof start, "%s/start", home);
    manifest taken = {.home = start};
    for (size_t i = 0; i < PX_WHY_SIZE; i++)
        memcpy (name + 2 * i, "./", 2);
    memcpy (name + 2 * PX_WHY_SIZE, "a", 2);
    cr_assert (getrlimit (RLIMIT_NOFILE, &limit) == 0);
    none.rlim_max = limit.rlim_max;
    cr_assert (setrlimit (RLIMIT_NOFILE, &none) == 0);
    manifest_answer answer = manifest_add (&taken, NULL, name, why);
    cr_assert (setrlimit (RLIMIT_NOFILE, &limit) == 0);
    cr_expect_eq (answer, MANIFEST_FAILED);
    cr_expect (!strncmp (why, "...", 3) && strstr (why, "./a: Too many open files"), "%s", why);
}

Test (commands_files, damaged_files_are_refused)
{
    text files = {0};
    writeback_fault fault;
    const writeback by = {.scope.home = "/proc/self/none"};
    archive_add (&files,
                 &(archive_entry){.kind = ARCHIVE_FILE, .path = "a", .bytes = "bytes", .size = 5});
    archive_entry read;
    const char *at = files.bytes;
    cr_assert (archive_next (&at, files.bytes + files.size, &read) &&
               at == files.bytes + files.size);
    cr_expect (read.size == 5 && !memcmp (read.bytes, "bytes", 5) && !strcmp (read.path, "a"));
    for (size_t size = 1; size < files.size; size++) {
        cr_expect_eq (writeback_run (&by, files.bytes, size, &fault), WRITEBACK_FAILED, "%zu bytes",
                      size);
        cr_expect (strstr (fault.why, "damaged"), "%s", fault.why);
    }
    free (files.bytes);
    TEST_NO_LEAKS ();
}
