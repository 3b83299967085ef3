/* The file model, driven from seeds. A seed draws the operations of a command. They run on a real directory, which is
 * the oracle, and through one of the three feeders of the model. The real commit then applies the model's log to a
 * second directory, and the two must be equal. */
#include <criterion/criterion.h>
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/files/commit.h"
#include "commands/files/serve.h"
#include "commands/worker/copy/request.h"
#include "commands_logs.h"

enum { N_SEEDS = 250, OPERATIONS_MAX = 24, FILE_BYTES_MAX = 1024, NOBODY = 65534 };

static char top[PATH_MAX], project[PATH_MAX], oracle[PATH_MAX];
static command_place place = {.home = project, .user_home = "", .spool = ""};
static exports *job, *command;
static uint64_t seed, n_drawn;
static text reply, story;
static bool has_differed; /* an operation from the oracle's, which only an abort excuses */

#define CHECK(condition)                                                                           \
    cr_assert (condition, "seed %d: " #condition "\n%s", (int)seed, story.bytes)

static uint64_t draw (uint64_t n)
{
    return pxi_mix64 (pxi_mix64 (seed) + n_drawn++) % n;
}

static const char *join (const char *directory, const char *path, char full[PATH_MAX])
{
    pxi_format (full, PATH_MAX, "%s/%s", directory, path);
    return full;
}

/* ---- operations, and what the kernel makes of them -------------------------------------------- */

typedef enum verb {
    READ,
    OVERWRITE,
    APPEND,
    PATCH,
    CREATE,
    RESIZE,
    MKDIR,
    SYMLINK,
    LINK,
    RENAME,
    REMOVE,
    CHMOD,
    DATE,
    LIST,
    VERBS
} verb;

static const struct {
    const char *name;
    int flags;     /* of its open (); -1 = it has none */
    uint32_t uses; /* as the observer reports them */
} ALL_VERBS[VERBS] = {
    {"read", O_RDONLY, USE_READ},
    {"overwrite", O_WRONLY | O_CREAT | O_TRUNC, USE_OVERWRITE | USE_CREATE},
    {"append", O_WRONLY | O_CREAT | O_APPEND, USE_APPEND | USE_CREATE},
    {"patch", O_RDWR, USE_WRITE},
    {"create", O_WRONLY | O_CREAT | O_EXCL, USE_LOOK | USE_CREATE},
    {"resize", O_WRONLY, USE_WRITE},
    {"mkdir", -1, USE_LOOK | USE_CREATE},
    {"symlink", -1, USE_LOOK | USE_CREATE},
    {"link", -1, USE_WRITE},
    {"rename", -1, USE_READ | USE_MOVE},
    {"remove", -1, USE_REMOVE},
    {"chmod", -1, USE_SET},
    {"date", -1, USE_SET},
    {"list", -1, USE_LIST},
};

typedef struct operation {
    verb verb;
    const char *path, *new_path;
    uint64_t number; /* an offset, a size or a time */
    mode_t mode;
    char bytes[8];
} operation;

typedef struct result {
    int error;
    size_t size; /* of what was read; the number of names in a listing */
    char bytes[FILE_BYTES_MAX];
} result;

static operation draw_operation (void)
{
    static const char *const paths[] = {"a",   "b",   "c",   "d",   "e",
                                        "d/a", "d/b", "d/e", "e/a", "d/e/a"};
    static const mode_t modes[] = {0700, 0750, 0755, 0555};
    enum { N_PATHS = sizeof paths / sizeof *paths };
    operation made = {.verb = (verb)draw (VERBS)};
    made.path = paths[draw (N_PATHS)];
    made.new_path = paths[draw (N_PATHS)];
    made.number = draw (24);
    made.mode = modes[draw (sizeof modes / sizeof *modes)];
    pxi_format (made.bytes, sizeof made.bytes, "%d\n", (int)draw (100000));
    return made;
}

/* Return false for an operation that the kernel answers by itself, as for a file of the wrong type. */
static bool is_applicable (const operation *of)
{
    char full[PATH_MAX];
    const mode_t mode = copy_state_of (join (oracle, of->path, full)).mode;
    if (of->verb == LIST || of->verb == CHMOD)
        return S_ISDIR (mode) || (of->verb == CHMOD && S_ISREG (mode));
    if (of->verb == RENAME)
        return strcmp (of->path, of->new_path) != 0;
    if (of->verb == DATE || of->verb == LINK)
        return S_ISREG (mode);
    return ALL_VERBS[of->verb].flags < 0 || !mode || S_ISREG (mode);
}

static bool use_file (const operation *of, const char *path, result *got)
{
    const int fd = open (path, ALL_VERBS[of->verb].flags | O_CLOEXEC, 0644);
    if (fd < 0)
        return false;
    const size_t size = strlen (of->bytes);
    if (of->verb == READ)
        got->size = (size_t)pxi_file_read (fd, got->bytes, sizeof got->bytes);
    else if (of->verb == RESIZE)
        CHECK (ftruncate (fd, (off_t)of->number) == 0);
    else
        CHECK (of->verb == PATCH ? pxi_file_write_at (fd, of->bytes, size, (off_t)of->number)
                                 : pxi_file_write (fd, of->bytes, size));
    return close (fd) == 0;
}

static bool count_names (const char *path, result *got)
{
    DIR *all = opendir (path);
    for (const struct dirent *at; all && (at = readdir (all));)
        got->size += *at->d_name != '.';
    return all && closedir (all) == 0;
}

static bool call_kernel (const operation *of, const char *path, const char *new_path, result *got)
{
    switch (of->verb) {
    case MKDIR:
        return mkdir (path, 0755) == 0;
    case SYMLINK:
        return symlink ("nowhere", path) == 0;
    case LINK:
        return link (path, new_path) == 0;
    case RENAME:
        return rename (path, new_path) == 0;
    case REMOVE:
        return remove (path) == 0;
    case CHMOD:
        return chmod (path, of->mode) == 0;
    case DATE:
        return copy_set_time (path, (int64_t)(1 + of->number) * 1000000000);
    case LIST:
        return count_names (path, got);
    default:
        return use_file (of, path, got);
    }
}

static result run_in (const char *directory, const operation *of)
{
    char path[PATH_MAX], new_path[PATH_MAX];
    result got = {0};
    if (!call_kernel (of, join (directory, of->path, path),
                      join (directory, of->new_path ? of->new_path : "", new_path), &got))
        got.error = errno;
    return got;
}

/* ---- a feeder of operations, with its files in memory ----------------------------------------- */

typedef struct memory_file {
    node node;
    char bytes[FILE_BYTES_MAX];
} memory_file;

static file_model model;

static uint64_t tick (void)
{
    static uint64_t now_ns;
    return now_ns += 1000;
}

static uint64_t tick_unix (void)
{
    return UINT64_C (1700000000000000000) + tick ();
}

static void stop (file_model *in)
{
}

static int read_bytes (file_model *in, node *file, char *to, size_t size, uint64_t offset)
{
    const size_t n_kept = pxi_min (size, pxi_above (file->kept, offset));
    memcpy (to, ((memory_file *)file)->bytes + offset, size);
    const int fd = n_kept ? open (file->origin, O_RDONLY | O_CLOEXEC) : -1;
    CHECK (!n_kept || pxi_file_read_at (fd, to, n_kept, (off_t)offset) == (ssize_t)n_kept);
    pxi_descriptor_close (fd);
    return 0;
}

static int write_bytes (file_model *in, node *file, const char *bytes, size_t size, uint64_t offset)
{
    CHECK (offset >= file->kept && offset + size <= FILE_BYTES_MAX);
    memcpy (((memory_file *)file)->bytes + offset, bytes, size);
    return 0;
}

static void cut_bytes (file_model *in, node *file, uint64_t size)
{
    memset (((memory_file *)file)->bytes + size, 0, FILE_BYTES_MAX - size);
}

static int copy_bytes (file_model *in, node *file, uint64_t offset)
{
    char bytes[FILE_BYTES_MAX];
    read_bytes (in, file, bytes, file->kept - offset, offset);
    memcpy (((memory_file *)file)->bytes + offset, bytes, file->kept - offset);
    return 0;
}

/* A read after the model has released the content gets garbage. */
static void release (file_model *in, node *of, node_event event)
{
    if (event == NODE_IS_UNUSED)
        memset (((memory_file *)of)->bytes, '?', FILE_BYTES_MAX);
}

static bool caller_is (const file_model *in, const char *pattern)
{
    return false;
}

static bool caller_does (const file_model *in, caller_action action)
{
    return false;
}

static const char *find_patterns (pid_t caller, text *room)
{
    return LISTING_ALL;
}

static host_part find_host_part (const file_model *in, const char *path)
{
    return HOST_NONE;
}

static void note_absence (file_model *in, fact *of, bool is_listing)
{
}

static bool follow_packs (file_model *in)
{
    return false;
}

/* The view is strict, so that every read must hold at the commit. */
static bool ask (void *context, const text *requests, record_reader *told)
{
    reply.size = 0;
    record_add (&reply, &(record){.kind = RECORD_TURN, .flags = TURN_IS_STRICT, .path = "/"});
    CHECK (serve_requests (command, requests->bytes, requests->size, &reply));
    *told = records_of (reply.bytes, reply.size);
    return true;
}

static void begin_operations (bool is_persistent)
{
    static const model_feeder feeder = {.node_size = sizeof (memory_file),
                                        .now_ns = tick,
                                        .unix_ns = tick_unix,
                                        .stop = stop,
                                        .find_patterns = find_patterns,
                                        .read = read_bytes,
                                        .write = write_bytes,
                                        .truncate = cut_bytes,
                                        .copy_up = copy_bytes,
                                        .release = release,
                                        .caller_is = caller_is,
                                        .caller_does = caller_does,
                                        .host_part = find_host_part,
                                        .note_absence = note_absence,
                                        .follow_packs = follow_packs};
    model_init (&model, &feeder);
    model.plan = (model_plan){.place = &place, .ask = ask, .is_persistent = is_persistent};
    CHECK (tree_open (&model));
}

typedef struct found_name {
    node *parent, *file;
    const char *leaf;
} found_name;

/* Look up each name of a path, as the kernel does. */
static int walk (const char *path, found_name *found)
{
    char full[PATH_MAX];
    bool is_final;
    *found = (found_name){.file = model.top,
                          .leaf = strrchr (path, '/') ? strrchr (path, '/') + 1 : path};
    join (project, path, full);
    for (char *rest = full + 1, *leaf; (leaf = strsep (&rest, "/"));) {
        if (!(found->parent = found->file) || !S_ISDIR (found->parent->state.mode))
            return !found->parent || found->parent->target ? ENOENT : ENOTDIR;
        const int error = tree_lookup (&model, found->parent, leaf, &found->file, &is_final);
        if (error)
            return error;
    }
    return 0;
}

static int feed_file (const operation *of, found_name *at, result *got)
{
    const int flags = ALL_VERBS[of->verb].flags;
    if (at->file ? flags & O_EXCL : !(flags & O_CREAT))
        return at->file ? EEXIST : ENOENT;
    int error =
        at->file ? content_open (&model, at->file, flags)
                 : content_create (&model, at->parent, at->leaf, S_IFREG | 0644, flags, &at->file);
    if (error)
        return error;
    const bool is_mappable = content_note_opened (at->file, flags);
    got->size = of->verb == READ ? sizeof got->bytes : 0;
    if (of->verb == READ)
        error = content_read (&model, at->file, got->bytes, &got->size, 0);
    else if (of->verb == RESIZE)
        error = content_resize (&model, at->file, of->number);
    else
        error = content_write (&model, at->file, of->bytes, strlen (of->bytes),
                               of->verb == PATCH ? of->number : at->file->state.size,
                               of->verb == APPEND ? WRITING_AT_END : WRITING_BYTES);
    content_close (&model, at->file, is_mappable);
    return error;
}

static int feed_listing (node *directory, result *got)
{
    text names = {0};
    const int error = listings_read (&model, directory, false, &names);
    for (size_t at = 0; at < names.size; at += strlen (names.bytes + at + 1) + 2)
        got->size++;
    free (names.bytes);
    return error;
}

static int feed (const operation *of, result *got)
{
    found_name at, to;
    int error = walk (of->path, &at);
    if (!error && (of->verb == LINK || of->verb == RENAME))
        error = walk (of->new_path, &to);
    if (error || ALL_VERBS[of->verb].flags >= 0)
        return error ? error : feed_file (of, &at, got);
    if (of->verb == MKDIR || of->verb == SYMLINK)
        return at.file ? EEXIST
                       : tree_make (&model, at.parent, at.leaf,
                                    of->verb == MKDIR ? S_IFDIR | 0755 : S_IFLNK | 0777,
                                    of->verb == MKDIR ? NULL : "nowhere", O_EXCL, &at.file);
    if (!at.file)
        return ENOENT;
    switch (of->verb) {
    case LINK:
        return to.file ? EEXIST : tree_link (&model, at.file, to.parent, to.leaf);
    case RENAME:
        return at.file == to.file
                   ? 0
                   : tree_rename (&model, at.parent, at.leaf, to.parent, to.leaf, true);
    case REMOVE:
        return tree_remove (&model, at.parent, at.leaf);
    case CHMOD:
        return tree_set_mode (&model, at.file, of->mode);
    case DATE:
        return tree_set_time (&model, at.file, &(int64_t){(int64_t)(1 + of->number) * 1000000000});
    default:
        return feed_listing (at.file, got);
    }
}

static result run_operation (const operation *of)
{
    result got = {0};
    got.error = feed (of, &got);
    model_check (&model);
    return got;
}

static void add_content (log_sink *to, node *file)
{
    const size_t n = content_merge_extents (file);
    const extent *all = (const void *)file->extents.bytes;
    for (size_t i = 0; i < n; i++)
        record_add (&to->records, &(record){RECORD_DATA, .offset = all[i].begin, .path = "/",
                                            .bytes = ((memory_file *)file)->bytes + all[i].begin,
                                            .size = all[i].end - all[i].begin});
}

static text log_operations (void)
{
    log_sink sink = {.add_content = add_content};
    log_conclude (&model);
    CHECK (!model.is_aborted);
    log_add_all (&model, NULL, &sink);
    CHECK (!model.is_aborted);
    return sink.records;
}

static void rebase_operations (record_reader written)
{
    tree_rebase (&model, written);
}

static void end_operations (void)
{
    model_fini (&model);
}

/* ---- the feeders of copy mode ----------------------------------------------------------------- */

static copy_tree *copies;
static text snapshot;

static void add_to_snapshot (const char *path)
{
    char bytes[FILE_BYTES_MAX], below[PATH_MAX];
    text requests = {0};
    const file_state state = copy_state_of (path);
    const bool is_listed = S_ISDIR (state.mode) && is_within (path, project);
    record_add (&requests, &(record){RECORD_WANT_FILE, .path = path});
    if (is_listed)
        record_add (&requests, &(record){RECORD_WANT_LISTING, .path = path});
    CHECK (serve_requests (command, requests.bytes, requests.size, &snapshot));
    free (requests.bytes);
    const int fd = S_ISREG (state.mode) ? open (path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd >= 0)
        record_add (&snapshot,
                    &(record){RECORD_CONTENT, .state = state, .path = path, .bytes = bytes,
                              .size = (size_t)pxi_file_read (fd, bytes, sizeof bytes)});
    pxi_descriptor_close (fd);
    DIR *all = is_listed ? opendir (path) : NULL;
    for (const struct dirent *at; (at = pxi_folder_next (&all));) {
        if (*at->d_name != '.')
            add_to_snapshot (join (path, at->d_name, below));
    }
}

static void unpack (void)
{
    char path[PATH_MAX];
    snapshot.size = 0;
    for (const char *end = project; *end;) {
        end = strchrnul (end + 1, '/');
        pxi_format (path, sizeof path, "%.*s", (int)(end - project), project);
        add_to_snapshot (path);
    }
    CHECK (copy_unpack (copies, NULL, snapshot.bytes, snapshot.size) == PX_OK);
}

static void begin_scanned (bool is_persistent)
{
    CHECK ((copies = copy_new (is_persistent)));
    unpack ();
}

static void begin_observed (bool is_persistent)
{
    CHECK ((copies = copy_new (is_persistent)));
    copy_observe (copies, &(copy_plan){.place = &place, .home = "", .may_retry = true});
    unpack ();
}

static result run_scanned (const operation *of)
{
    char full[FULL_SIZE];
    return run_in (copy_full_path (copies, project, full), of);
}

/* Report a use as a paused system call does. Return the errno with which the observer answers that call, or 0. */
static int observe (const char *path, uint32_t uses, int access)
{
    char joined[PATH_MAX];
    request call = {.in = copies, .asked.pid = (uint32_t)getpid (), .access = access};
    copy_full_path (copies, join (project, path, joined), call.rest);
    request_use_rest (&call, AT_FDCWD, uses | NO_FOLLOW);
    return call.error;
}

static result run_observed (const operation *of)
{
    const int access = ALL_VERBS[of->verb].flags < 0 || of->verb == CREATE ? 0
                       : of->verb == READ                                  ? R_OK
                                                                           : W_OK;
    int error = observe (of->path, ALL_VERBS[of->verb].uses, access);
    if (!error && (of->verb == LINK || of->verb == RENAME))
        error = observe (of->new_path, USE_CREATE | (of->verb == LINK ? USE_LOOK : USE_REMOVE), 0);
    return error ? (result){.error = error} : run_scanned (of);
}

static text log_copies (void)
{
    text log = {0};
    const int fd = pxi_descriptor_memory ("log");
    CHECK (copy_collect (copies, NULL, fd));
    const off_t size = lseek (fd, 0, SEEK_END);
    CHECK (pxi_file_read_at (fd, text_grow (&log, (size_t)size), (size_t)size, 0) == size);
    pxi_descriptor_close (fd);
    return log;
}

static void rebase_observed (record_reader written)
{
    copy_rebase (copies, written);
    unpack ();
}

static void end_copies (void)
{
    copy_free (&copies);
}

/* ---- seeds ------------------------------------------------------------------------------------ */

typedef struct feeding {
    void (*begin) (bool is_persistent);
    result (*run) (const operation *of);
    text (*log) (void);
    void (*rebase) (record_reader written); /* NULL = there is only one transaction */
    void (*end) (void);
    bool has_links; /* the files may have hard links before the command */
} feeding;

static void fill (const char *directory, bool has_links)
{
    static const operation first[] = {{MKDIR, .path = "d"},
                                      {CREATE, "a", .bytes = "first\n"},
                                      {CREATE, "d/a", .bytes = "second"},
                                      {CREATE, "d/b", .bytes = ""},
                                      {CREATE, "input", .bytes = "input\n"},
                                      {SYMLINK, .path = "c"},
                                      {LINK, "a", .new_path = "b"}};
    scratch old;
    strcpy (old.path, directory);
    scratch_empty (&old);
    for (size_t i = 0; i < sizeof first / sizeof *first - !has_links; i++)
        CHECK (!run_in (directory, &first[i]).error);
}

/* The kernel refuses some renames before a file system sees them. Its order of two errors is its own, too. */
static void run_both (const feeding *mode, const operation *of)
{
    char line[128];
    const result wanted = run_in (oracle, of);
    pxi_format (line, sizeof line, "%s %s %s %d %o: %d\n", ALL_VERBS[of->verb].name, of->path,
                of->new_path, (int)of->number, of->mode, wanted.error);
    text_put (&story, line);
    if (of->verb == RENAME && wanted.error && wanted.error != EACCES && wanted.error != ENOENT)
        return;
    const result got = mode->run (of);
    if ((of->verb == RENAME ? !got.error != !wanted.error : got.error != wanted.error) ||
        got.size != wanted.size ||
        (of->verb == READ && memcmp (got.bytes, wanted.bytes, got.size))) {
        text_put (&story, "    has another result\n");
        has_differed = true;
    }
}

static char *describe (const char *directory)
{
    CHECK (chdir (directory) == 0);
    return logs_describe (".");
}

static void expect_files (char *wanted)
{
    char *got = describe (project);
    cr_assert_str_eq (got, wanted, "seed %d\n%s\ngot:\n%s\nwanted:\n%s", (int)seed, story.bytes,
                      got, wanted);
    free (got);
    free (wanted);
}

/* A command may close a directory at its end, after it has changed the files in it. */
static void reopen_directory (void)
{
    char path[PATH_MAX];
    const mode_t mode = copy_state_of (join (oracle, "d", path)).mode;
    if (mode != (S_IFDIR | 0600))
        return;
    CHECK (chmod (path, 0700) == 0);
    CHECK (copy_state_of (join (project, "d", path)).mode == mode && chmod (path, 0700) == 0);
}

/* Return the commit's answer. After any but COMMIT_DONE, the files must be as they were. */
static commit_answer run_transaction (const feeding *mode, bool is_last)
{
    static const operation read_input = {READ, "input", .new_path = ""},
                           edit_input = {APPEND, "input", .bytes = "edit"},
                           close_directory = {CHMOD, "d", "", .mode = 0600};
    const bool has_conflict = draw (8) == 0;
    run_both (mode, &read_input);
    for (uint64_t n = draw (OPERATIONS_MAX); n-- && !copy_is_aborted (copies);) {
        const operation drawn = draw_operation ();
        if (is_applicable (&drawn))
            run_both (mode, &drawn);
    }
    if (is_last && draw (4) == 0 && is_applicable (&close_directory))
        run_both (mode, &close_directory);
    text log = mode->log (), written = {0};
    CHECK (!has_differed || copy_is_aborted (copies));
    CHECK (!has_conflict || !run_in (project, &edit_input).error);
    char *before = describe (project);
    commit_fault fault = {0};
    const commit_answer answer =
        commit_run (&(commit_plan){command, log.bytes, log.size, .written = &written}, &fault);
    char line[PATH_MAX + 64];
    pxi_format (line, sizeof line, "commit: %d, cause %d, error %d, %s\n", answer, fault.cause,
                fault.error, fault.path);
    text_put (&story, line);
    CHECK (copy_is_aborted (copies) ? answer == COMMIT_ABORT
                                    : answer == (has_conflict ? COMMIT_CONFLICT : COMMIT_DONE));
    if (answer == COMMIT_DONE) {
        reopen_directory ();
        free (before);
    }
    expect_files (answer == COMMIT_DONE ? describe (oracle) : before);
    if (answer == COMMIT_DONE && !is_last)
        mode->rebase (records_of (written.bytes, written.size));
    free (log.bytes);
    free (written.bytes);
    return answer;
}

static void begin (void)
{
    static const char *const none[] = {NULL};
    char made[] = "/tmp/px-model-XXXXXX";
    cr_assert (mkdtemp (made) && realpath (made, top));
    umask (022);
    cr_assert (!mkdir (join (top, "project", project), 0755) &&
               !mkdir (join (top, "oracle", oracle), 0755));
    cr_assert (!setenv ("TMPDIR", top, 1) && !setenv ("XDG_CACHE_HOME", top, 1) &&
               !setenv ("XDG_STATE_HOME", top, 1) && !setenv ("XDG_CONFIG_HOME", top, 1));
    place.software = none;
    place.from.host.user = geteuid ();
    job = exports_new (&(exports_plan){
        .directory = project, .environment = (char *[]){NULL}, .words = none, .secrets = none});
    cr_assert (job && (command = exports_for_command (job, &(exports_names){.words = none})));
}

static void end (void)
{
    exports_free (&command);
    exports_free (&job);
    scratch all;
    strcpy (all.path, top);
    scratch_remove (&all);
}

/* Permissions matter only to an ordinary user, so root becomes one. Copy mode may abort, but not often. */
static void run_seeds (const feeding *mode)
{
    const bool is_root = geteuid () == 0;
    size_t n_aborts = 0;
    cr_assert (!is_root ||
               (!chdir ("/") && !setresgid (NOBODY, NOBODY, 0) && !setresuid (NOBODY, NOBODY, 0)));
    prctl (PR_SET_DUMPABLE, 1);
    begin ();
    for (seed = 1; seed <= N_SEEDS; seed++) {
        n_drawn = story.size = 0;
        has_differed = false;
        text_put (&story, "");
        fill (project, mode->has_links);
        fill (oracle, mode->has_links);
        uint64_t n_left = mode->rebase ? 1 + draw (3) : 1;
        mode->begin (n_left > 1);
        commit_answer answer = COMMIT_DONE;
        while (n_left-- && answer == COMMIT_DONE)
            answer = run_transaction (mode, !n_left);
        n_aborts += answer == COMMIT_ABORT;
        mode->end ();
    }
    end ();
    cr_expect_leq (n_aborts, N_SEEDS / 10, "%zu aborts", n_aborts);
    cr_assert (!is_root || !setresuid (0, 0, 0));
}

Test (commands_model, operations_give_the_files_of_a_local_run)
{
    run_seeds (&(feeding){begin_operations, run_operation, log_operations, rebase_operations,
                          end_operations, true});
}

Test (commands_model, observed_copies_give_the_files_of_a_local_run)
{
    run_seeds (
        &(feeding){begin_observed, run_observed, log_copies, rebase_observed, end_copies, false});
}

Test (commands_model, scanned_copies_give_the_files_of_a_local_run)
{
    run_seeds (&(feeding){begin_scanned, run_scanned, log_copies, NULL, end_copies, false});
}
