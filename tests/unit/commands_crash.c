/* A commit is all or nothing, whatever happens at any of its system calls: an error, the death of the process, or the
 * step of a local command. PX_TEST_SEEDS=N tries N generated logs, from PX_TEST_SEED on. */
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/files/commit/redo.h"
#include "commands_logs.h"
#include "commands_tree.h"
#include "intercept.h"

#ifdef __clang__
enum { SEEDS = 1 }; /* the sanitizers' build, in which a fork takes long */
#else
enum { SEEDS = 3 };
#endif
enum {
    NEVER = INT32_MAX,
    EXTENT = 4 /* times the commit_extent, plus the answer, is a child's result */
};

typedef struct fault_plan {
    const char *name;
    int fate;
    bool lasts;         /* all further calls fail, too */
    bool hits_recovery; /* a first recovery meets a fault as well */
    bool is_edited;     /* the user changes a file before the recovery */
} fault_plan;

static text changes;
static fault_plan fault;
static int fault_at, n_calls;
static bool is_like_nfs, is_staged_early;
static void (*observe) (const intercepted *call); /* NULL = nothing */

/* ---- running ---------------------------------------------------------------------------------- */

static int decide (const intercepted *call)
{
    n_calls = call->index + 1;
    /* Opening a file would wait for the end of its lease, and so for this call. */
    bool ends_lease = call->number == SYS_fcntl && call->arguments[1] == F_SETLEASE &&
                      call->arguments[2] == F_UNLCK;
    if (observe && !ends_lease)
        observe (call);
    if (fault.fate && (call->index == fault_at || (fault.lasts && call->index > fault_at)))
        return fault.fate;
    if (is_like_nfs && call->number == SYS_openat && (call->arguments[2] & O_TMPFILE) == O_TMPFILE)
        return EOPNOTSUPP;
    if (is_like_nfs && ((call->number == SYS_renameat2 && call->arguments[4]) ||
                        (call->number == SYS_fcntl && call->arguments[1] == F_SETLEASE)))
        return EINVAL;
    return call->number == SYS_fsync || call->number == SYS_fdatasync ? FATE_SKIP : FATE_RUN;
}

static int commit (void)
{
    commit_fault why;
    commit_early *early =
        is_staged_early ? commit_stage_early (&(commit_plan){tree_command, .log = changes.bytes,
                                                             .size = changes.size})
                        : NULL;
    commit_answer answer = commit_run (
        &(commit_plan){tree_command, .log = changes.bytes, .size = changes.size, .early = &early},
        &why);
    return (int)answer + EXTENT * (int)why.extent;
}

static void ignore (const char *message)
{
}

static int recover (void)
{
    return !commit_recover (ignore);
}

static int run (int (*function) (void), int at)
{
    fault_at = at;
    int result = intercept (function, decide);
    if (result == INTERCEPT_UNAVAILABLE)
        cr_skip_test ("seccomp user notification is not available");
    return result;
}

/* Work in an empty directory. The child and its supervisor take turns, so one CPU is fastest. */
static void begin (void)
{
    cpu_set_t one;
    CPU_ZERO (&one);
    CPU_SET (sched_getcpu (), &one);
    sched_setaffinity (0, sizeof one, &one);
    redo_identify (&(redo_head){0});
    tree_begin_command ((exports_names){0});
    cr_assert (mkdir (tree_path ("work"), 0755) == 0 && chdir (tree_path ("work")) == 0);
    changes.size = 0;
    fault = (fault_plan){0};
    observe = NULL;
    is_like_nfs = is_staged_early = false;
}

static char stored[4096]; /* the sample of a redo record */
static size_t stored_size;

/* Recovery also reads records in /tmp and /var/tmp, where it would meet those of other tests. The source tree may be in
 * one of them, so the sample is read first. */
static void isolate (void)
{
    char path[PATH_MAX];
    pxi_format (path, sizeof path, "%s/redo-1",
                getenv ("TESTS_STORED") ? getenv ("TESTS_STORED") : "tests/compat/stored");
    FILE *file = fopen (path, "r");
    if (file) {
        stored_size = fread (stored, 1, sizeof stored, file);
        fclose (file);
    }
    if (unshare (CLONE_NEWNS) == 0 && mount (NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0)
        cr_assert (mount ("none", "/tmp", "tmpfs", 0, NULL) == 0 &&
                   mount ("none", "/var/tmp", "tmpfs", 0, NULL) == 0);
}

TestSuite (commands_crash, .init = isolate);

static bool is_tree (const char *directory, const char *expected)
{
    char *now = logs_describe (directory);
    bool is_equal = !strcmp (now, expected);
    free (now);
    return is_equal;
}

static uint64_t setting (const char *name, uint64_t usual)
{
    const char *value = getenv (name);
    return value ? strtoull (value, NULL, 10) : usual;
}

/* ---- generated logs --------------------------------------------------------------------------- */

static char *old_tree, *new_tree;

static void generate (uint64_t seed)
{
    free (old_tree);
    free (new_tree);
    logs_reset ();
    old_tree = logs_describe (".");
    changes.size = 0;
    logs_generate (seed, &changes);
    new_tree = logs_describe (".");
    is_like_nfs = seed % 3 == 2;
    is_staged_early = seed % 2;
    logs_reset ();
}

#define DEMAND(condition)                                                                          \
    cr_assert (condition, "seed %d, %s at call %d, result %d: %s\nold:\n%snew:\n%snow:\n%s",       \
               (int)seed, fault.name ? fault.name : "no fault", at, result, #condition, old_tree,  \
               new_tree, logs_describe ("."))

/* Return false if the commit has fewer calls. */
static bool try_fault (uint64_t seed, int at)
{
    static const int fates[] = {FATE_KILL, FATE_KILL, ENOSPC, EIO};
    const fault_plan planned = fault;
    uint64_t choice = pxi_mix64 (seed << 32 | (uint64_t)at);
    logs_reset ();
    int result = run (commit, at);
    if (n_calls <= at)
        return false;
    bool is_edited = fault.is_edited && logs_edit (choice);
    if (fault.hits_recovery) {
        fault.fate = fates[choice % 4];
        run (recover, (int)(choice / 4 % 120));
        fault = planned;
    }
    DEMAND (commit_recover (ignore));
    if (is_edited)
        DEMAND (logs_has_edit ());
    else if (result == COMMIT_DONE)
        DEMAND (is_tree (".", new_tree));
    else if (result != INTERCEPT_KILLED && result / EXTENT == COMMIT_UNCHANGED)
        DEMAND (is_tree (".", old_tree));
    else
        DEMAND (is_tree (".", old_tree) || is_tree (".", new_tree));
    DEMAND (is_tree (tree_path ("/state/peerexec-redo"), ""));
    return true;
}

TreeTest (commands_crash, a_commit_equals_a_local_run)
{
    const int at = NEVER;
    begin ();
    for (uint64_t seed = setting ("PX_TEST_SEED", 1), n = 100 * setting ("PX_TEST_SEEDS", SEEDS);
         n--; seed++) {
        generate (seed);
        int result = is_like_nfs ? run (commit, at) : commit ();
        DEMAND (result == COMMIT_DONE && is_tree (".", new_tree));
        DEMAND (is_tree (tree_path ("/state/peerexec-redo"), ""));
    }
}

/* Root and the ordinary user get different logs. */
TreeTest (commands_crash, after_a_fault_at_any_call_the_tree_is_old_or_new)
{
    static const fault_plan plans[] = {
        {"ENOSPC", .fate = ENOSPC},
        {"EIO", .fate = EIO},
        {"lasting EIO", EIO, .lasts = true},
        {"kill", .fate = FATE_KILL},
        {"kill, and a fault in recovery", FATE_KILL, .hits_recovery = true},
        {"kill, and an edit", FATE_KILL, .is_edited = true}};
    uint64_t n_seeds = setting ("PX_TEST_SEEDS", SEEDS),
             first = setting ("PX_TEST_SEED", geteuid () ? 1 + n_seeds : 1);
    int n_faults = 0;
    begin ();
    for (uint64_t seed = first; seed < first + n_seeds; seed++) {
        generate (seed);
        for (size_t i = 0; i < sizeof plans / sizeof *plans; i++) {
            fault = plans[i];
            for (int at = 0; try_fault (seed, at); at++)
                n_faults++;
        }
    }
    cr_assert (n_faults > 100);
    cr_log_info ("%d faults in %d logs", n_faults, (int)n_seeds);
}

/* ---- local commands --------------------------------------------------------------------------- */

static void add (record_kind kind, const char *name, uint32_t flags, const char *content)
{
    char path[PATH_MAX];
    size_t size = content ? strlen (content) : 0;
    pxi_format (path, sizeof path, "work/%s", name);
    record_add (&changes,
                &(record){kind, flags, 0,
                          kind == RECORD_SAW ? tree_state (path) : (file_state){0755, .size = size},
                          .path = tree_path (path)});
    if (content)
        record_add (&changes, &(record){RECORD_DATA, .path = "/", .bytes = content, .size = size});
}

static void append (const char *name, const char *line)
{
    FILE *file = fopen (name, "a");
    cr_assert (file && fputs (line, file) >= 0 && fclose (file) == 0);
}

static off_t size_of (const char *name)
{
    struct stat status;
    return lstat (name, &status) == 0 ? status.st_size : -1;
}

static bool has_counted; /* the local command got its lock or its claim */

static void start_over (void)
{
    has_counted = false;
    logs_remove_all (".");
    changes.size = 0;
}

static uint32_t lock_kind; /* SAW_TAKEN flags */

/* The counter is the size of a file. */
static void count_under_lock (const intercepted *call)
{
    if (call->index != fault_at)
        return;
    bool is_flock = lock_kind & SAW_TAKEN_LOCKED;
    int fd = open ("lock", O_RDWR | O_CREAT | (is_flock ? 0 : O_EXCL), 0644);
    if ((has_counted = fd >= 0 && pxi_file_lock (fd, LOCK_EX | LOCK_NB) == PXI_LOCK_DONE))
        append ("count", "+");
    cr_assert (fd < 0 || (close (fd) == 0 && (is_flock || unlink ("lock") == 0)));
}

TreeTest (commands_crash, a_counter_under_a_lock_stays_exact)
{
    static const uint32_t kinds[] = {0, SAW_TAKEN_DIRECTORY, SAW_TAKEN_LOCKED, SAW_TAKEN_LOCKED};
    begin ();
    observe = count_under_lock;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        int n_done = 0;
        for (int at = 0; !at || at < n_calls; at++) {
            start_over ();
            append ("count", "");
            add (RECORD_SAW, "count", SAW_CONTENT, NULL);
            add (RECORD_SAW, "lock", SAW_TAKEN | (lock_kind = kinds[i]), NULL);
            add (RECORD_WRITE, "part", WRITE_CREATES | WRITE_TRUNCATES, "x");
            if (i == 3) /* the lock file stays */
                add (RECORD_WRITE, "lock", WRITE_CREATES, NULL);
            add (RECORD_WRITE, "count", WRITE_TRUNCATES, "+");
            int result = run (commit, at);
            n_done += result == COMMIT_DONE;
            cr_assert (result == COMMIT_DONE || (result == COMMIT_CONFLICT && has_counted));
            cr_assert_eq (size_of ("count"), has_counted + !result, "lock %zu, call %d", i, at);
            cr_assert_eq (size_of ("part"), result ? -1 : 1);
        }
        cr_assert (n_done);
    }
}

static void claim_and_write (const intercepted *call)
{
    if (call->index != fault_at)
        return;
    has_counted = lock_kind && mkdir ("claim", 0755) == 0;
    append ("list", "local\n");
    append ("out", "");
}

TreeTest (commands_crash, a_claim_has_one_winner_and_blind_writes_never_conflict)
{
    begin ();
    observe = claim_and_write;
    for (lock_kind = 0; lock_kind < 2; lock_kind++) {
        for (int at = 0; !at || at < n_calls; at++) {
            start_over ();
            add (RECORD_WRITE, "out", WRITE_CREATES | WRITE_TRUNCATES, "x");
            add (RECORD_WRITE, "list", WRITE_CREATES | WRITE_APPENDS, "far\n");
            add (RECORD_MKDIR, "claim", 0, NULL);
            cr_assert_eq (run (commit, at), has_counted ? COMMIT_CONFLICT : COMMIT_DONE, "call %d",
                          at);
            cr_assert_eq (size_of ("list"), has_counted ? 6 : 10, "call %d", at);
            cr_assert (has_counted || size_of ("out") == 1, "call %d", at);
        }
    }
}

static void list_all (const intercepted *call)
{
    char *names = logs_describe (tree_path ("/home"));
    cr_assert (!strstr (names, "redo"), "%s", names);
    cr_assert (size_of ("done") < 0 || (size_of ("old") == 3 && size_of ("new") == 3));
    cr_assert (size_of ("new") == -1 || size_of ("new") == 3);
    free (names);
}

TreeTest (commands_crash, a_listing_shows_no_staged_file_and_no_early_marker)
{
    begin ();
    append ("old", "x");
    add (RECORD_WRITE, "new", WRITE_CREATES | WRITE_TRUNCATES, "new");
    add (RECORD_WRITE, "old", WRITE_TRUNCATES, "new");
    add (RECORD_WRITE, "done", WRITE_CREATES, NULL);
    observe = list_all;
    cr_assert (run (commit, NEVER) == COMMIT_DONE && size_of ("done") == 0);
}

/* ---- syncs and recovery ----------------------------------------------------------------------- */

static int n_syncs[3]; /* before the output appears, before the input changes, and afterwards */

static void count_syncs (const intercepted *call)
{
    if (call->number == SYS_fsync || call->number == SYS_fdatasync || call->number == SYS_syncfs)
        n_syncs[(size_of ("out") > 0) + (size_of ("in") != 5)]++;
}

TreeTest (commands_crash, it_syncs_content_before_it_destroys_any_and_all_if_the_command_did)
{
    begin ();
    observe = count_syncs;
    for (int i = 0; i < 4; i++) {
        start_over ();
        append ("in", "input");
        int reader = i == 3 ? open ("in", O_RDONLY) : -1;
        uint64_t inode = tree_state ("work/in").inode;
        add (RECORD_WRITE, "out", WRITE_CREATES | (i == 1 ? CHANGE_IS_SYNCED : 0), "x");
        add (i < 2 ? RECORD_REMOVE : RECORD_WRITE, "in", i < 2 ? 0 : WRITE_TRUNCATES, NULL);
        memset (n_syncs, 0, sizeof n_syncs);
        cr_assert_eq (run (commit, NEVER), COMMIT_DONE);
        for (int k = 0; k < 3; k++)
            cr_assert_eq (n_syncs[k] > 0, i % 2 || !k, "case %d, phase %d", i, k);
        cr_assert (reader < 0 || (tree_state ("work/in").inode == inode && close (reader) == 0));
    }
}

TreeTest (commands_crash, a_commit_that_only_adds_does_not_sync)
{
    begin ();
    append ("in", "input");
    append ("list", "old\n");
    add (RECORD_WRITE, "out", WRITE_CREATES | WRITE_TRUNCATES, "x");
    add (RECORD_WRITE, "list", WRITE_APPENDS, "new\n");
    memset (n_syncs, 0, sizeof n_syncs);
    observe = count_syncs;
    cr_assert_eq (run (commit, NEVER), COMMIT_DONE);
    cr_assert_eq (n_syncs[0] + n_syncs[1] + n_syncs[2], 0);
}

static void create_output (const intercepted *call)
{
    count_syncs (call);
    if (call->number == SYS_linkat && size_of ("out") < 0)
        append ("out", "local");
}

TreeTest (commands_crash, it_syncs_before_it_replaces_a_file_that_has_just_appeared)
{
    begin ();
    append ("in", "input");
    add (RECORD_WRITE, "out", WRITE_CREATES | WRITE_TRUNCATES, "x");
    memset (n_syncs, 0, sizeof n_syncs);
    observe = create_output;
    cr_assert_eq (run (commit, NEVER), COMMIT_DONE);
    cr_assert (size_of ("out") == 1 && n_syncs[1] == 1);
}

TreeTest (commands_crash, many_files_share_one_sync)
{
    char name[16];
    begin ();
    append ("in", "input");
    for (int i = 0; i < 100; i++) {
        pxi_format (name, sizeof name, "part%d", i);
        add (RECORD_WRITE, name, WRITE_CREATES, "x");
    }
    add (RECORD_REMOVE, "in", 0, NULL);
    memset (n_syncs, 0, sizeof n_syncs);
    observe = count_syncs;
    cr_assert_eq (run (commit, NEVER), COMMIT_DONE);
    cr_assert (n_syncs[0] == 1 && !n_syncs[1] && !n_syncs[2], "%d", n_syncs[0]);
}

static int late_reader;

static void open_during_sync (const intercepted *call)
{
    if (call->number == SYS_fdatasync && late_reader < 0)
        late_reader = open ("log", O_RDONLY);
}

TreeTest (commands_crash, a_file_that_is_opened_during_the_sync_keeps_its_inode)
{
    static const char *const contents[] = {"new", "new and longer"};
    begin ();
    observe = open_during_sync;
    for (size_t i = 0; i < sizeof contents / sizeof *contents; i++) {
        char seen[32] = "";
        start_over ();
        late_reader = -1;
        append ("log", "old text");
        add (RECORD_WRITE, "log", WRITE_TRUNCATES, contents[i]);
        cr_assert_eq (run (commit, NEVER), COMMIT_DONE);
        cr_assert (pxi_file_read (late_reader, seen, sizeof seen - 1) > 0 &&
                   close (late_reader) == 0);
        cr_assert_str_eq (seen, contents[i]);
    }
}

static void kill_after_first (const intercepted *call)
{
    fault_at = size_of ("first") < 0 ? call->index : NEVER;
}

static text messages;

static void collect (const char *message)
{
    text_put (&messages, message);
}

TreeTest (commands_crash, recovery_keeps_what_the_user_has_changed)
{
    static const char *const rows[][3] = {
        {"true", "[ \"$(cat report twin)\" = NEWNEW ] && [ ! -e in ]", "have now been applied"},
        {"printf mine >report", "[ \"$(cat report report.peerexec-new twin)\" = mineNEWNEW ]",
         "report.peerexec-new"},
        {"printf mine >twin", "[ \"$(cat linked linked.peerexec-new)\" = mineNEW ]",
         "linked.peerexec-new"},
        {"printf mine >in", "[ \"$(cat in report)\" = mineNEW ]", "in was modified"},
        {"until [ -n \"$(find report -cnewer .)\" ]; do chmod 600 report; done",
         "[ $(stat -c %a report) = 600 ]", "report.peerexec-new"},
        {"rmdir d", "[ \"$(cat d/new)\" = x ]", "d no longer exists"},
        {"rm out", "[ \"$(cat in)\" = old ]", "out is missing"},
        {"for r in $T/state/*/*; do truncate -s -1 $r; done", "[ \"$(cat in report)\" = oldold ]",
         "is damaged"}};
    char line[200];
    begin ();
    observe = kill_after_first;
    fault.fate = FATE_KILL;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        start_over ();
        cr_assert (tree_shell (
            "cd work; printf old | tee first report linked >in; ln linked twin; mkdir d"));
        add (RECORD_WRITE, "out", WRITE_CREATES, "x");
        add (RECORD_REMOVE, "first", 0, NULL);
        add (RECORD_WRITE, "report", WRITE_TRUNCATES, "NEW");
        add (RECORD_WRITE, "linked", WRITE_TRUNCATES, "NEW");
        add (RECORD_WRITE, "d/new", WRITE_CREATES, "x");
        add (RECORD_REMOVE, "in", 0, NULL);
        cr_assert_eq (run (commit, NEVER), INTERCEPT_KILLED);
        messages.size = 0;
        for (int k = 0; k < 2; k++) {
            pxi_format (line, sizeof line, "cd work; %s", rows[i][k]);
            cr_assert (tree_shell (line) && commit_recover (collect), "%s", line);
        }
        cr_assert (messages.size && strstr (messages.bytes, rows[i][2]), "%s", messages.bytes);
    }
}

static void kill_after_output (const intercepted *call)
{
    fault_at = size_of ("out") < 0 ? NEVER : call->index;
}

TreeTest (commands_crash, an_output_is_undone_only_while_its_input_exists)
{
    begin ();
    observe = kill_after_output;
    fault.fate = FATE_KILL;
    for (int is_removed = 0; is_removed < 2; is_removed++) {
        start_over ();
        append ("in", "data");
        add (RECORD_SAW, "in", SAW_CONTENT, NULL);
        add (RECORD_WRITE, "out", WRITE_CREATES, "x");
        add (RECORD_REMOVE, "in", 0, NULL);
        cr_assert_eq (run (commit, NEVER), INTERCEPT_KILLED);
        cr_assert ((!is_removed || unlink ("in") == 0) && commit_recover (ignore));
        cr_assert_eq (size_of ("out"), is_removed ? 1 : -1);
    }
}

/* The sample was written by a commit that was killed at its second step. */
TreeTest (commands_crash, a_record_of_version_1_is_read)
{
    char line[PATH_MAX];
    redo sample = {0};
    redo_step entry;
    text all = {0};
    const char *path, *bytes;
    cr_assert (pxi_file_put (tree_path ("record"), stored, stored_size, PXI_FILE_USUAL));
    cr_assert (redo_load (&sample, tree_path ("record")) && redo_is_intact (&sample));
    cr_assert (!memcmp (sample.head.magic, REDO_MAGIC, sizeof sample.head.magic));
    cr_assert (sample.head.flags == REDO_IS_COMMITTED && sample.head.n_done == 1);
    static const step_kind kinds[] = {ENTRY_DIRECTORY, STEP_PLACE, STEP_REMOVE,
                                      STEP_APPEND,     STEP_PLACE, ENTRY_AREA};
    for (size_t at = 0, i = 0; redo_next (&sample, &at, &entry, &path, &bytes); i++) {
        cr_assert (i < sizeof kinds / sizeof *kinds && entry.kind == kinds[i]);
        pxi_format (line, sizeof line, "%.6s %d>%d%s%.*s;", strrchr (path, '/') + 1,
                    (int)entry.before.size, (int)entry.size,
                    entry.flags & STEP_IS_EARLY ? " early" : "", (int)entry.n_bytes, bytes);
        text_put (&all, line);
    }
    cr_assert_str_eq (all.bytes,
                      "work 0>0;new 0>4 early;in 4>0;list 4>5line\n;report 4>2;.peere 0>0;");
    redo_close (&sample);
    free (all.bytes);
}
