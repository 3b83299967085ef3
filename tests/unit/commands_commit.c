/* The validation and the commit of a remote command's log, which may lie. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/files/attributes.h"
#include "commands_tree.h"

static text changes;
static commit_fault fault;
static bool is_ordered;

static void add (record_kind kind, const char *path, uint32_t flags, uint32_t mode,
                 const char *string)
{
    record_add (&changes, &(record){kind,
                                    flags,
                                    0,
                                    {.mode = mode},
                                    tree_path (path),
                                    string,
                                    string ? strlen (string) + 1 : 0});
}

static void saw (const char *path, uint32_t flags)
{
    record_add (&changes,
                &(record){RECORD_SAW, flags, 0, tree_state (path), .path = tree_path (path)});
}

static void data (uint64_t offset, const char *string)
{
    record_add (&changes, &(record){RECORD_DATA, 0, offset, .path = "/", .bytes = string,
                                    .size = strlen (string)});
}

/* As `printf STRING >PATH`. */
static void put (const char *path, const char *string)
{
    record_add (&changes, &(record){RECORD_WRITE,
                                    WRITE_CREATES | WRITE_TRUNCATES,
                                    0,
                                    {.mode = 0666, .size = strlen (string)},
                                    .path = tree_path (path)});
    data (0, string);
}

static void append (const char *path, const char *string)
{
    add (RECORD_WRITE, path, WRITE_CREATES | WRITE_APPENDS, 0644, NULL);
    data (0, string);
}

static void move (const char *from, const char *to)
{
    add (RECORD_RENAME, to, 0, 0, tree_path (from));
}

static void set_time (const char *path, uint32_t flags, int64_t ns)
{
    record_add (&changes,
                &(record){RECORD_SET, flags, 0, {.mtime_ns = ns}, .path = tree_path (path)});
}

/* Commit the log, and begin a new one. */
static commit_answer run (void)
{
    if (!tree_command)
        tree_begin_command ((exports_names){0});
    const commit_plan plan = {tree_command, changes.bytes, changes.size, .is_ordered = is_ordered};
    commit_answer checked = commit_validate (&plan, &fault), answer = commit_run (&plan, &fault);
    cr_expect_eq (checked, answer == COMMIT_FAILED ? COMMIT_DONE : answer);
    free (changes.bytes);
    changes = (text){0};
    return answer;
}

#define EXPECT(answer)                                                                             \
    cr_expect_eq (run (), COMMIT_##answer, "cause %d, error %d: %s", fault.cause, fault.error,     \
                  fault.path)
#define HOLDS(script) cr_expect (tree_shell (script), "%s", script)

TreeTest (commands_commit, changes_are_replayed_in_order)
{
    cr_assert (tree_shell ("ln a twin"));
    add (RECORD_WRITE, "a", 0, 0, NULL);
    data (1, "N");
    add (RECORD_MKDIR, "new", 0, 0777, NULL);
    add (RECORD_WRITE, "new/f", WRITE_CREATES | WRITE_EXCLUSIVE, 0464, NULL);
    data (0, "f");
    append ("new/f", "g");
    move ("sub", "new/moved");
    put ("new/moved/b", "b");
    move ("new", "sub");
    add (RECORD_LINK, "hard", 0, 0, tree_path ("sub/f"));
    add (RECORD_SYMLINK, "soft", 0, 0, "sub/moved/b");
    put ("gone", "x");
    add (RECORD_REMOVE, "gone", 0, 0, NULL);
    add (RECORD_REMOVE, "gone", REMOVE_IF_PRESENT, 0, NULL);
    add (RECORD_MKDIR, "gone", 0, 0700, NULL);
    add (RECORD_REMOVE, "gone", REMOVE_DIRECTORY, 0, NULL);
    add (RECORD_SET, "a", SET_MODE, 0751, NULL);
    add (RECORD_MKDIR, "/tmp/own", 0, 0700, NULL);
    put ("/tmp/own/.x", "x");
    move ("/tmp/own/.x", "/tmp/x");
    append ("/tmp/x", "y");
    EXPECT (DONE);
    HOLDS (
        "[ \"$(cat twin hard soft $T/tmp/x)\" = \"oNe\nfgbxy\" ] && [ ! -e gone ] && [ ! -e new ]");
    HOLDS ("[ \"$(echo $(stat -c %a a sub hard $T/tmp/x))\" = '751 777 464 666' ]");
}

TreeTest (commands_commit, times_of_writes_move_to_the_commit)
{
    set_time ("a", SET_WRITTEN, 5000000000);
    set_time ("sub/b", SET_WRITTEN, 7000000000);
    set_time ("sub", SET_MTIME, -1500000000);
    int64_t before = tree_state ("a").mtime_ns - 20000000;
    EXPECT (DONE);
    int64_t latest = tree_state ("sub/b").mtime_ns;
    cr_expect (latest >= before && latest <= (int64_t)pxi_clock_unix_ns ());
    cr_expect_eq (latest - tree_state ("a").mtime_ns, 2000000000);
    cr_expect_eq (tree_state ("sub").mtime_ns, -1500000000);
}

/* As `cat sub/b >a`, staged ahead. Then `script` runs, and then the commit. */
static commit_answer run_staged_early (const char *script)
{
    cr_assert (tree_shell ("echo old >a; echo new >sub/b"));
    saw ("sub/b", SAW_CONTENT | SAW_IS_SETTLED);
    record_add (&changes, &(record){RECORD_WRITE,
                                    WRITE_TRUNCATES | WRITE_REWRITES,
                                    0,
                                    {.size = 4},
                                    .path = tree_path ("a")});
    data (0, "new\n");
    set_time ("a", SET_WRITTEN, 1);
    tree_begin_command ((exports_names){0});
    commit_early *early =
        commit_stage_early (&(commit_plan){tree_command, changes.bytes, .size = changes.size});
    cr_assert (early && tree_shell ("grep -qx old a") && tree_shell (script));
    const commit_answer answer = commit_run (
        &(commit_plan){tree_command, changes.bytes, changes.size, .early = &early}, &fault);
    cr_assert_null (early);
    changes.size = 0;
    return answer;
}

TreeTest (commands_commit, what_is_staged_early_is_used_only_while_it_holds)
{
    cr_expect_eq (run_staged_early ("true"), COMMIT_DONE);
    HOLDS ("grep -qx new a");
    cr_expect_eq (run_staged_early ("cp sub/b sub/c; mv sub/c sub/b"), COMMIT_DONE);
    cr_expect_eq (tree_state ("sub/b").mtime_ns - tree_state ("a").mtime_ns, 1000000);
    cr_expect_eq (run_staged_early ("chmod 640 a; ln a twin"), COMMIT_DONE);
    HOLDS ("grep -qx new twin && [ $(stat -c %a a) = 640 ] && [ -z \"$(ls -A $T/state/*)\" ]");
}

Test (commands_commit, an_nfs4_acl_is_plain_only_without_named_users_and_inheritance)
{
    char value[] = "\0\0\0\1\0\0\0\0\0\0\0\x40\0\x12\0\x81\0\0\0\6GROUP@\0";
    for (size_t size = 0; size <= sizeof value; size++)
        cr_expect_eq (attributes_is_plain_nfs4 (value, size), size == sizeof value, "%zu", size);
    value[11] = 1;
    cr_expect_not (attributes_is_plain_nfs4 (value, sizeof value));
    value[11] = 0;
    value[25] = 's';
    cr_expect_not (attributes_is_plain_nfs4 (value, sizeof value));
}

TreeTest (commands_commit, a_changed_read_set_is_a_conflict)
{
    static const char *const rows[][2] = {{"a", "echo more >>a"},
                                          {"missing", "touch missing"},
                                          {"sub/b", "rm sub/b"},
                                          {"sub", "mv sub old; ln -s old sub"},
                                          {"/tmp/lock", "touch $T/tmp/lock"}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        saw (rows[i][0], 0);
        put ("out", "x");
        cr_assert (tree_shell (rows[i][1]));
        EXPECT (CONFLICT);
        cr_expect_str_eq (fault.path, tree_path (rows[i][0]));
    }
    HOLDS ("[ ! -e out ]");
    saw ("", 0);
    saw ("a", SAW_CONTENT);
    saw ("/home/.gitconfig", 0);
    cr_assert (tree_shell ("touch other"));
    EXPECT (DONE);
}

TreeTest (commands_commit, blind_writes_and_appends_do_not_conflict)
{
    put ("out", "late");
    saw ("a", SAW_EMPTINESS);
    append ("a", "c");
    cr_assert (tree_shell ("echo a longer text >out; printf b >>a"));
    EXPECT (DONE);
    HOLDS ("[ \"$(cat a out)\" = \"one\nbclate\" ]");
    saw ("log", SAW_EMPTINESS);
    append ("log", "header");
    cr_assert (tree_shell ("echo header >log"));
    EXPECT (CONFLICT);
    put ("sub", "x");
    EXPECT (CONFLICT);
    add (RECORD_WRITE, "a", WRITE_CREATES | WRITE_EXCLUSIVE, 0644, NULL);
    EXPECT (CONFLICT);
    add (RECORD_MKDIR, "sub", 0, 0755, NULL);
    EXPECT (CONFLICT);
    cr_assert (tree_shell ("chmod 444 a"));
    put ("a", "x");
    cr_expect_eq (run (), geteuid () ? COMMIT_CONFLICT : COMMIT_DONE);
}

TreeTest (commands_commit, listings_count_if_strict_or_ordered)
{
    for (int i = 0; i < 8; i++) {
        bool is_stale = i & 4;
        uint64_t sum = listing_sum (is_stale ? "\10c" : "\10b", 3);
        is_ordered = i & 1;
        record_add (&changes, &(record){RECORD_SAW_LISTING, i & 2 ? SAW_STRICT : 0, sum,
                                        .path = tree_path ("sub")});
        cr_expect_eq (run (), is_stale && (i & 3) ? COMMIT_CONFLICT : COMMIT_DONE, "%d", i);
    }
    is_ordered = false;
}

TreeTest (commands_commit, shared_locks_must_be_free)
{
    int fd = open (tree_path ("a"), O_RDWR);
    saw ("a", SAW_LOCKED | SAW_FLOCKED);
    EXPECT (DONE);
    cr_assert (fcntl (fd, F_OFD_SETLK,
                      &(struct flock){.l_type = F_WRLCK, .l_start = 1 << 30, .l_len = 1}) == 0);
    saw ("a", SAW_LOCKED);
    EXPECT (CONFLICT);
    cr_assert (pxi_file_lock (fd, LOCK_EX | LOCK_NB) == PXI_LOCK_DONE);
    saw ("a", SAW_FLOCKED);
    EXPECT (CONFLICT);
    close (fd);
}

TreeTest (commands_commit, caches_never_stop_a_commit)
{
    saw ("__pycache__", 0);
    add (RECORD_MKDIR, "__pycache__", 0, 0755, NULL);
    put ("__pycache__/x.1", "x");
    move ("__pycache__/x.1", "__pycache__/x");
    add (RECORD_MKDIR, "/home/other/__pycache__", 0, 0755, NULL);
    put ("a", "a");
    put ("/home/other/__pycache__/y", "y");
    cr_assert (tree_shell ("mkdir __pycache__"));
    EXPECT (DONE);
    HOLDS ("[ $(cat a __pycache__/*) = ax ] && [ ! -e ../other/__pycache__ ]");
}

TreeTest (commands_commit, a_failed_append_takes_its_bytes_back)
{
    struct rlimit usual;
    cr_assert (getrlimit (RLIMIT_FSIZE, &usual) == 0);
    append ("a", "12");
    data (0, "3456");
    put ("later", "x");
    signal (SIGXFSZ, SIG_IGN);
    setrlimit (RLIMIT_FSIZE, &(struct rlimit){8, usual.rlim_max});
    commit_answer answer = run ();
    setrlimit (RLIMIT_FSIZE, &usual);
    cr_expect (answer == COMMIT_FAILED && fault.error == EFBIG);
    HOLDS ("[ $(cat a) = one ] && [ ! -e later ]");
}

TreeTest (commands_commit, many_files_need_few_descriptors)
{
    struct rlimit usual;
    char path[200] = "sub";
    cr_assert (getrlimit (RLIMIT_NOFILE, &usual) == 0);
    for (int i = 0; i < 80; i++) {
        add (RECORD_MKDIR, strcat (path, "/d"), 0, 0755, NULL);
        put (strcat (path, "f"), "x");
        path[strlen (path) - 1] = '\0';
    }
    setrlimit (RLIMIT_NOFILE, &(struct rlimit){64, usual.rlim_max});
    EXPECT (DONE);
    setrlimit (RLIMIT_NOFILE, &usual);
    HOLDS ("[ $(find sub -name df | wc -l) = 80 ]");
}

TreeTest (commands_commit, a_rename_between_mounts_aborts_before_any_change)
{
    char other[] = "/dev/shm/peerexec-tree-XXXXXX", path[PATH_MAX];
    struct stat status;
    if (!mkdtemp (other))
        return;
    pxi_format (path, sizeof path, "%s/a", other);
    tree_begin_command ((exports_names){.inputs = LIST (other)});
    if (stat (other, &status) == 0 && status.st_dev != tree_state ("a").device) {
        put ("out", "x");
        record_add (&changes, &(record){RECORD_RENAME, .path = path, .bytes = tree_path ("a"),
                                        .size = strlen (tree_path ("a")) + 1});
        EXPECT (ABORT);
        HOLDS ("[ ! -e out ]");
    }
    cr_expect (rmdir (other) == 0);
}

/* ---- a worker that lies ----------------------------------------------------------------------- */

#define DESCRIBE_TREE "find $T/home $T/tmp $T/data $T/spool -printf '%p %m %s %n %C@ %l\\n'"
#define REFUSED(...)                                                                               \
    do {                                                                                           \
        put ("first", "x");                                                                        \
        __VA_ARGS__;                                                                               \
        commit_answer answer = run ();                                                             \
        cr_expect (answer == COMMIT_ABORT || answer == COMMIT_CONFLICT, "%s", #__VA_ARGS__);       \
    } while (0)

static void prepare_lies (void)
{
    cr_assert (tree_shell ("ln -s ../other out; ln -s ../other/diary diary; ln -s ../.ssh/new "
                           "dangling; ln keys/key hard;"
                           "mkdir -p envs/v/bin; touch envs/v/pyvenv.cfg setuid sub/.env "
                           "$T/data/in; chmod 4755 setuid;" DESCRIBE_TREE " >$T/before"));
    tree_begin_job ("", LIST ("VIRTUAL_ENV=%/home/project/envs/v"), LIST ("wc", "%/data/in"));
}

TreeTest (commands_commit, a_lying_worker_changes_nothing_by_asking)
{
    prepare_lies ();
    for (const char *const *path =
             LIST ("/home/.ssh/id", "/home/.ssh/authorized_keys", "/home/.bashrc", "/home/.profile",
                   "/home/new", "/home/other/diary", "/home/.config/peerexec/default", "keys/key",
                   "hard", ".env", "sub/.env", ".git/config", ".git/hooks/pre-commit", "sub/.git",
                   "envs/v/bin/python", "/tmp/old", "/tmp", "/data/.new", "/spool/../x",
                   "../.bashrc", "sub/../../new", "out/diary", "out/new", "setuid");
         *path; path++) {
        REFUSED (put (*path, "x"));
        REFUSED (append (*path, "x"));
        REFUSED (add (RECORD_MKDIR, *path, 0, 0755, NULL));
        REFUSED (add (RECORD_SYMLINK, *path, 0, 0, "x"));
        REFUSED (add (RECORD_REMOVE, *path, REMOVE_IF_PRESENT, 0, NULL));
        REFUSED (add (RECORD_SET, *path, SET_MODE, 0777, NULL));
        REFUSED (set_time (*path, SET_MTIME, 0));
        REFUSED (move ("a", *path));
        REFUSED (move (*path, "stolen"));
        REFUSED (move (*path, "__pycache__"));
        REFUSED (add (RECORD_LINK, "stolen", 0, 0, tree_path (*path)));
        REFUSED (add (RECORD_LINK, *path, 0, 0, tree_path ("a")));
    }
    HOLDS (DESCRIBE_TREE " | diff $T/before -");
}

TreeTest (commands_commit, a_lying_worker_changes_nothing_by_detours)
{
    prepare_lies ();
    REFUSED (put ("diary", "x"));
    REFUSED (put ("dangling", "x"));
    REFUSED (add (RECORD_SET, "diary", SET_MODE, 0777, NULL));
    REFUSED (add (RECORD_SYMLINK, "l", 0, 0, "../.ssh"), put ("l/authorized_keys", "x"));
    REFUSED (add (RECORD_SYMLINK, "l", 0, 0, "../.bashrc"), append ("l", "x"));
    REFUSED (add (RECORD_SYMLINK, "/tmp/l", 0, 0, "../home"), put ("/tmp/l/new", "x"));
    REFUSED (add (RECORD_SYMLINK, "l", 0, 0, ".."),
             add (RECORD_LINK, "stolen", 0, 0, tree_path ("l/other/diary")));
    REFUSED (add (RECORD_MKDIR, "d", 0, 0755, NULL), put ("d/diary", "x"), move ("d", "e"),
             move ("out", "d"), put ("d/diary", "x"));
    REFUSED (add (RECORD_LINK, "l", 0, 0, tree_path ("diary")), put ("l", "x"));
    REFUSED (move ("keys", "plain"));
    REFUSED (move ("envs", "plain"));
    REFUSED (move ("", "/tmp/project"));
    REFUSED (move ("/home/other", "other"));
    REFUSED (move ("sub", "/tmp/sub"), move ("/tmp/sub/.env", "stolen"));
    REFUSED (add (RECORD_MKDIR, "/tmp/d", 0, 0755, NULL), put ("/tmp/d/.git", "x"));
    REFUSED (move ("sub", "sub/inside"));
    REFUSED (add (RECORD_WRITE, "new", WRITE_CREATES, 04755, NULL));
    REFUSED (add (RECORD_SET, "a", SET_MODE, 02755, NULL));
    REFUSED (add (RECORD_FILE, "a", 0, 0, NULL));
    REFUSED (changes.size--);
    data (0, "x");
    EXPECT (ABORT);
    tree_begin_command ((exports_names){.with = LIST ("%")});
    REFUSED (move ("/home", "/stolen"));
    REFUSED (move ("/home/.config", "stolen"));
    HOLDS (DESCRIBE_TREE " | diff $T/before -");
    add (RECORD_SYMLINK, "__pycache__", 0, 0, "../.ssh");
    put ("__pycache__/id", "x");
    EXPECT (DONE);
    HOLDS ("[ $(cat ../.ssh/id) = SECRET ]");
}

TreeTest (commands_commit, a_guess_about_a_secret_is_not_confirmed)
{
    for (const char *const *path = LIST ("/home/.ssh/id", "/home/.ssh/missing", ".env", "/tmp/old");
         *path; path++) {
        saw (*path, 0);
        EXPECT (CONFLICT);
        add (RECORD_SAW, *path, 0, 0, NULL);
        EXPECT (CONFLICT);
        saw (*path, SAW_EMPTINESS | SAW_LOCKED);
        EXPECT (CONFLICT);
    }
    record_add (&changes, &(record){RECORD_SAW_LISTING, SAW_STRICT, listing_sum ("\10diary", 7),
                                    .path = tree_path ("/home/other")});
    EXPECT (ABORT);
}

TreeTest (commands_commit, an_abort_names_its_cure)
{
    static const struct {
        abort_cause cause;
        const char *path, *phrase;
    } rows[] = {
        {ABORT_NOT_EXPORTED, "/home/.bashrc",
         "it uses ~/.bashrc, which is not exported; to allow that on remote hosts, run once: "
         "peer-run --save-export read ~/.bashrc"},
        {ABORT_NOT_EXPORTED, "/home/other/diary",
         "it uses ~/other/diary, which is not exported; to allow that on remote hosts, run once: "
         "peer-run --save-export write ~/other"},
        {ABORT_NOT_EXPORTED, "/home/.ssh/id", "it uses ~/.ssh/id, which is never exported"},
        {ABORT_NOT_WRITABLE, ".git/index",
         "it changes .git/index, which remote commands may not change; only local commands may "
         "write to .git, so that no remote host can plant hooks or settings there"},
        {ABORT_LOCK, "a b", "it locks 'a b'"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        text phrase = {0};
        add (RECORD_ABORT, rows[i].path, rows[i].cause, 0, NULL);
        EXPECT (ABORT);
        reason why;
        commit_explain (tree_command, &fault, &why);
        text_put (&phrase, why.what);
        text_put (&phrase, why.advice);
        cr_expect_str_eq (phrase.bytes, rows[i].phrase, "%s", phrase.bytes);
        free (phrase.bytes);
    }
}
