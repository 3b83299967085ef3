/* The cost of a virtual root in questions and in bytes. The tests call its file system without a mount, and the real
 * code of the submitter answers. */
#include <criterion/criterion.h>
#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/files/stamps.h"
#include "commands/files/serve.h"
#include "commands/worker/root/state.h"

enum { N_FILES = 9000 }; /* more than a command gets after a few misses, even as a listing */

static char top[PATH_MAX], project[PATH_MAX];
static command_place place = {.home = project, .user_home = ""};
static exports *job, *command;
static vroot *root;
static node *directory;
static text reply;
static size_t n_questions, n_replied;
static uint32_t turn = TURN_IS_STRICT;
static input_history inputs;

static bool ask (void *context, const text *requests, record_reader *told)
{
    reply.size = 0;
    record_add (&reply, &(record){.kind = RECORD_TURN, .flags = turn, .path = "/"});
    cr_assert (serve_requests (command, requests->bytes, requests->size, &reply));
    *told = records_of (reply.bytes, reply.size);
    n_questions++;
    n_replied += reply.size;
    return true;
}

static node *look_up (node *parent, const char *leaf)
{
    node *found = NULL;
    bool is_final;
    cr_assert_eq (tree_lookup (&root->model, parent, leaf, &found, &is_final), 0, "%s", leaf);
    return found;
}

static void begin_command (void)
{
    char path[PATH_MAX];
    vroot_free (&root);
    cr_assert ((root = vroot_new (&(vroot_plan){.place = &place, .ask = ask, .inputs = &inputs})));
    directory = root->model.top;
    for (char *rest = strcpy (path, project + 1), *leaf; (leaf = strsep (&rest, "/"));)
        cr_assert ((directory = look_up (directory, leaf)));
    n_questions = n_replied = 0;
}

static void await_settled (const char *path)
{
    for (const file_state last = file_state_at (path);
         file_state_is_too_new (&last, (int64_t)pxi_clock_unix_ns ());)
        usleep (1000);
}

/* Make a project with numbered files, of which the first `n_filled` contain their names, and a root for it. Its view is
 * strict by default, so no fact expires however slowly the test runs. */
static void begin (int n_files, int n_filled)
{
    static const char *const none[] = {NULL};
    char path[PATH_MAX], made[] = "/tmp/px-root-XXXXXX";
    cr_assert (mkdtemp (made) && realpath (made, top));
    pxi_format (project, sizeof project, "%s/project", top);
    cr_assert (!mkdir (project, 0700) && !chdir (project));
    cr_assert (!setenv ("TMPDIR", top, 1) && !setenv ("XDG_CACHE_HOME", top, 1) &&
               !setenv ("XDG_CONFIG_HOME", top, 1) && !unsetenv ("CACHE_DIRECTORY"));
    for (int i = 0; i < n_files; i++) {
        pxi_format (path, sizeof path, "%d", i);
        FILE *file = fopen (path, "we");
        cr_assert (file && (i >= n_filled || fputs (path, file) >= 0) && !fclose (file));
    }
    await_settled (".");
    place.software = none;
    place.from.host.user = getuid ();
    job = exports_new (&(exports_plan){
        .directory = project, .environment = (char *[]){NULL}, .words = none, .secrets = none});
    cr_assert (job && (command = exports_for_command (job, &(exports_names){.words = none})));
    begin_command ();
}

static int remove_one (const char *path, const struct stat *status, int kind, struct FTW *where)
{
    return remove (path);
}

static void end (void)
{
    vroot_free (&root);
    exports_free (&command);
    exports_free (&job);
    free (reply.bytes);
    nftw (top, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

TestSuite (commands_root, .fini = end);

static node *look_up_number (int number)
{
    char leaf[16];
    pxi_format (leaf, sizeof leaf, "%d", number);
    return look_up (directory, leaf);
}

static node *create (const char *leaf)
{
    node *made = NULL;
    cr_assert_eq (
        tree_make (&root->model, directory, leaf, S_IFREG | 0600, NULL, O_RDWR | O_TRUNC, &made),
        0);
    return made;
}

Test (commands_root, the_cost_of_a_large_directory_follows_its_use)
{
    int i = 0;
    begin (N_FILES, 0);
    for (; i < 12; i++)
        cr_assert (look_up_number (i));
    cr_expect_lt (n_replied, 12 * 1024, "a few names cost %zu bytes", n_replied);
    for (; i < N_FILES; i++)
        cr_assert (look_up_number (i));
    for (; i < 2 * N_FILES; i++)
        cr_assert_null (look_up_number (i));
    cr_expect_lt (n_questions, N_FILES / 30, "%zu questions", n_questions);
    cr_expect_lt (n_replied, N_FILES * (strlen (project) + 256), "%zu bytes", n_replied);
}

Test (commands_root, small_files_are_fetched_in_batches)
{
    enum { N = 600 };
    text names = {0};
    begin (N, N);
    cr_assert_eq (tree_list (&root->model, directory, &names), 0);
    free (names.bytes);
    for (int i = 0; i < N; i++) {
        char bytes[16] = "";
        size_t size = sizeof bytes - 1;
        node *file = look_up_number (i * 7 % N);
        cr_assert (file && !content_open (&root->model, file, O_RDONLY) &&
                   !content_read (&root->model, file, bytes, &size, 0));
        cr_assert_str_eq (bytes, file->leaf);
        if (file->flags & FILE_IS_RACY)
            cr_skip_test ("files on this file system are not read ahead");
    }
    cr_expect_lt (n_questions, N / 6, "%zu questions", n_questions);
}

/* Let a minute pass for everything that the root has learned. */
static void age_facts (void)
{
    TABLE_EACH (fact, at, &root->model.facts) {
        at->view.known.checked_ns -= 60 * PXI_SECOND;
        at->view.listed.checked_ns -= 60 * PXI_SECOND;
        at->view.siblings.checked_ns -= 60 * PXI_SECOND;
    }
}

static void expect_content (int number, const char *wanted)
{
    char bytes[16] = "";
    size_t size = sizeof bytes - 1;
    node *file = look_up_number (number);
    cr_assert (file && !content_open (&root->model, file, O_RDONLY) &&
               !content_read (&root->model, file, bytes, &size, 0));
    cr_assert_str_eq (bytes, wanted ? wanted : file->leaf);
    if (file->flags & FILE_IS_RACY)
        cr_skip_test ("files on this file system are not read ahead");
}

Test (commands_root, a_slow_reader_costs_little_more_than_a_fast_one)
{
    enum { N = 600, EACH = 50 };
    turn = 0;
    begin (N, N);
    for (int i = 0; i < N; i++) {
        if (i && i % EACH == 0)
            age_facts ();
        expect_content (i, NULL);
    }
    cr_expect_lt (n_questions, N / 6, "%zu questions", n_questions);
    cr_expect_lt (n_replied, N * (4 * strlen (project) + 512), "%zu bytes", n_replied);
}

Test (commands_root, a_slow_reader_sees_what_has_changed_since_it_was_prefetched)
{
    enum { N = 600 };
    turn = 0;
    begin (N, N);
    for (int i = 0; i < N - 100; i++) {
        if (i == N / 2)
            age_facts ();
        expect_content (i, NULL);
    }
    FILE *changed = fopen ("598", "we");
    cr_assert (changed && fputs ("new", changed) >= 0 && !fclose (changed) && !unlink ("599"));
    await_settled (".");
    age_facts ();
    for (int i = N - 100; i < 598; i++)
        expect_content (i, NULL);
    expect_content (598, "new");
    cr_expect_null (look_up_number (599));
}

Test (commands_root, names_that_were_removed_meanwhile_do_not_each_renew_their_directory)
{
    enum { N = 1000, USED = 100 };
    char leaf[16];
    turn = 0;
    begin (N, 0);
    for (int i = 0; i < USED; i++)
        cr_assert (look_up_number (i));
    for (int i = USED; i < N; i += 2) {
        pxi_format (leaf, sizeof leaf, "%d", i);
        cr_assert (!unlink (leaf));
    }
    await_settled (".");
    age_facts ();
    n_replied = 0;
    for (int i = USED; i < N; i++)
        cr_assert_eq (look_up_number (i) != NULL, i % 2);
    cr_expect_lt (n_replied, N * (2 * strlen (project) + 256), "%zu bytes", n_replied);
}

enum { INPUT_BYTES = 3 * BLOCK_BYTES + 5, READ_BYTES = 100000 };

static char byte_at (uint64_t offset)
{
    return (char)pxi_mix64 (offset / 512);
}

static void begin_with_inputs (void)
{
    static const char *const none[] = {NULL}, *const names[] = {"0", "1", NULL};
    begin (2, 0);
    for (const char *const *leaf = names; *leaf; leaf++) {
        FILE *file = fopen (*leaf, "we");
        for (uint64_t at = 0; file && at < INPUT_BYTES; at++)
            putc (byte_at (at), file);
        cr_assert (file && !fclose (file));
    }
    await_settled ("1");
    vroot_free (&root);
    exports_free (&command);
    cr_assert (
        (command = exports_for_command (job, &(exports_names){.words = none, .inputs = names})));
}

/* Read an input in a new command, and return whether its bytes had to be sent. */
static bool is_fetched (int number)
{
    static char bytes[READ_BYTES];
    begin_command ();
    node *file = look_up_number (number);
    cr_assert (file && (file->flags & FILE_IS_INPUT) &&
               !content_open (&root->model, file, O_RDONLY));
    if (file->flags & FILE_IS_RACY)
        cr_skip_test ("files on this file system are always cached");
    for (uint64_t at = 0; at < INPUT_BYTES; at += READ_BYTES) {
        size_t size = READ_BYTES, i = 0;
        cr_assert (!content_read (&root->model, file, bytes, &size, at));
        while (i < size && bytes[i] == byte_at (at + i))
            i++;
        cr_assert_eq (i, pxi_min (READ_BYTES, INPUT_BYTES - at));
    }
    const record saw = refresh_describe (file->fact);
    const int fd = open (saw.path, O_RDONLY | O_CLOEXEC);
    cr_expect (saw.size == 4 * sizeof (uint64_t) && stamps_verify (fd, &saw), "its checksums");
    close (fd);
    return n_replied > INPUT_BYTES;
}

Test (commands_root, the_first_inputs_of_a_job_and_those_behind_a_slow_link_are_cached)
{
    begin_with_inputs ();
    inputs.is_fast = true;
    cr_expect (is_fetched (0) && !is_fetched (0));
    inputs = (input_history){.fetched_bytes = UINT32_MAX};
    cr_expect_not (bypass_applies (root, look_up_number (1)));
}

Test (commands_root, later_inputs_bypass_the_cache_until_one_is_fetched_twice)
{
    begin_with_inputs ();
    inputs = (input_history){.fetched_bytes = UINT32_MAX, .is_fast = true};
    cr_expect (is_fetched (0) && is_fetched (0) && !is_fetched (0));
    cr_expect (is_fetched (1) && !is_fetched (1));
}

Test (commands_root, a_job_that_finds_an_input_in_the_cache_caches_all_others)
{
    begin_with_inputs ();
    cr_expect (is_fetched (0));
    inputs = (input_history){.fetched_bytes = UINT32_MAX, .is_fast = true};
    cr_expect (!is_fetched (0) && is_fetched (1) && !is_fetched (1));
}

Test (commands_root, small_writes_reach_the_log_without_a_scratch_file)
{
    enum { N = 20000, SIZE = 100 };
    char line[SIZE] = "";
    struct stat status;
    begin (0, 0);
    node *file = create ("out");
    for (uint64_t i = 0; i < N; i++)
        cr_assert_eq (content_write (&root->model, file, line, SIZE, i * SIZE, WRITING_BYTES), 0);
    FILE *log = tmpfile ();
    cr_assert (log && vroot_write_log (root, NULL, fileno (log)) && !vroot_is_aborted (root));
    cr_expect (!fstat (fileno (log), &status) && status.st_size > (off_t)N * SIZE);
    cr_expect (rmdir (root->scratch) == 0 || errno == ENOENT);
    fclose (log);
}

/* Two files compete for the buffer, around the offset at which it changes its size. */
Test (commands_root, buffered_writes_read_back_like_a_file)
{
    enum { SPAN = 9 << 20, SIZE_MOST = 200000, STEPS = 1500 };
    begin (0, 0);
    node *files[2] = {create ("a"), create ("b")};
    char *models[2] = {calloc (2, SPAN), calloc (2, SPAN)}, *bytes = malloc (SPAN);
    cr_assert (models[0] && models[1] && bytes);
    uint64_t offset = 0, which = 0;
    for (uint64_t step = 1; step <= STEPS; step++) {
        const uint64_t drawn = pxi_mix64 (step), action = drawn % 16;
        size_t size = 1 + (drawn >> 8) % (drawn & 0x70 ? 300 : SIZE_MOST);
        which ^= action == 0;
        offset = action == 1 || offset > SPAN ? (drawn >> 32) % SPAN
                 : action < 7 && offset > 400 ? offset - (drawn >> 32) % 400
                                              : offset;
        if (action == 2 && offset <= files[which]->state.size) {
            memset (models[which] + offset, 0, files[which]->state.size - offset);
            cr_assert_eq (content_resize (&root->model, files[which], offset), 0);
        } else if (action == 3 || action == 4) {
            cr_assert_eq (content_read (&root->model, files[which], bytes, &size, offset), 0);
            cr_assert (!memcmp (bytes, models[which] + offset, size), "step %d", (int)step);
        } else {
            const char *written = memset (models[which] + offset, (int)(step % 255 + 1), size);
            cr_assert_eq (
                content_write (&root->model, files[which], written, size, offset, WRITING_BYTES),
                0);
            offset += size;
        }
    }
    for (int i = 0; i < 2; i++) {
        size_t size = SPAN;
        cr_assert_eq (content_read (&root->model, files[i], bytes, &size, 0), 0);
        cr_expect (size && !memcmp (bytes, models[i], size));
        free (models[i]);
    }
    free (bytes);
}
