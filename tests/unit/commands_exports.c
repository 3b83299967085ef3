/* The export policy, and the submitter's replies to a worker, which may lie. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/print.h"
#include "commands/files/facts.h"
#include "commands/files/lending.h"
#include "commands_tree.h"

static text requests, reply;

static void clear (text *of)
{
    free (of->bytes);
    *of = (text){0};
}

static void end (void)
{
    clear (&requests);
    clear (&reply);
}

TestSuite (commands_exports, .fini = end);

static void want (record_kind kind, const char *path, uint32_t flags, uint64_t offset)
{
    record_add (&requests,
                &(record){kind, flags, offset, tree_state (path), .path = tree_path (path)});
}

static void ask (void)
{
    clear (&reply);
    cr_assert (serve_requests (tree_command, requests.bytes, requests.size, &reply));
    clear (&requests);
}

/* Return the first such record of the reply; its path is NULL if there is none. */
static record find (record_kind kind, const char *path)
{
    record read;
    record_reader from = records_of (reply.bytes, reply.size);
    while (record_next (&from, &read)) {
        if (read.kind == kind && !strcmp (read.path, tree_path (path)))
            return read;
    }
    cr_assert (from.at == from.end);
    return (record){.path = NULL};
}

/* `wanted` has r for FILE_READS, w for FILE_WRITES, n for FILE_TAKES_NEW and c for FILE_IS_CACHE, or is "hidden". */
static void expect (const char *wanted, const char *const *paths)
{
    for (; *paths; paths++) {
        char got[16];
        want (RECORD_WANT_FILE, *paths, 0, 0);
        ask ();
        record file = find (RECORD_FILE, *paths);
        cr_assert (file.path, "%s", *paths);
        pxi_format (got, sizeof got, "%s%s%s%s%s", file.flags & FILE_IS_HIDDEN ? "hidden" : "",
                    file.flags & FILE_READS ? "r" : "", file.flags & FILE_WRITES ? "w" : "",
                    file.flags & FILE_TAKES_NEW ? "n" : "", file.flags & FILE_IS_CACHE ? "c" : "");
        cr_expect_str_eq (got, wanted, "%s is \"%s\", not \"%s\"", *paths, got, wanted);
        file_state state = {0};
        if (!(file.flags & FILE_IS_HIDDEN))
            state = tree_state (*paths);
        cr_expect (!memcmp (&state, &file.state, sizeof state), "%s", *paths);
    }
}

#define EXPECT(wanted, ...) expect (wanted, LIST (__VA_ARGS__))
#define SHELL(script) tree_begin_command ((exports_names){.words = LIST ("/bin/sh", "-c", script)})

TreeTest (commands_exports, the_project_is_the_enclosing_repository)
{
    cr_assert (tree_shell ("echo 'gitdir: ../.git/modules/sub' >sub/.git; mkdir sub/__pycache__"));
    tree_begin_job ("sub", NULL, LIST ("true"));
    EXPECT ("rw", "a", "sub/b", "missing", "missing/below", "a/below");
    EXPECT ("rwn", "", "sub");
    EXPECT ("rwnc", "sub/__pycache__");
    EXPECT ("r", ".git", ".git/config", ".git/hooks/new", "sub/.git");
    EXPECT ("rc", "/spool");
    EXPECT ("", "/home", "/home/other", "/home/missing", "/home/.gitconfig", "/home/.aws",
            "sub/.env");
    EXPECT ("n", "/tmp");
    EXPECT ("w", "/tmp/new", "/tmp/.new");
    EXPECT ("hidden", ".env", "/home/.bashrc", "/home/other/diary", "/tmp/old");
}

TreeTest (commands_exports, home_is_no_project)
{
    cr_assert (tree_shell ("mkdir ../.git; touch ../in.txt ../in.gz ../inner"));
    tree_begin_job ("/home", NULL,
                    LIST ("wc", "in.txt", ".", "..", "/", "%/tmp", ".bashrc", ".aws"));
    EXPECT ("rn", "/home");
    EXPECT ("rw", "/home/in.txt", "/home/in.gz");
    EXPECT ("w", "/home/new");
    EXPECT ("", "/home/.new", "/home/other", "/data");
    EXPECT ("hidden", "/home/inner", "/home/.bashrc", "/home/.aws/credentials", "/tmp/old", "a");
}

TreeTest (commands_exports, words_and_inputs_name_paths)
{
    cr_assert (tree_shell ("cd $T/data; mkdir ref refs g l d1 d2 d3 d4 d5 d6 d7; touch ref/h.fa "
                           "ref/h.fa.fai ref/h.dict "
                           "ref/human g/1.c g/2.c g/x l/target; mkdir ref/h.d; ln -s "
                           "$T/data/l/target $T/home/project/link"));
    tree_begin_job ("", LIST ("D=%/data"), NULL);
    SHELL ("x ../../data/ref/h.fa --in=$D/d1 -I${D}/d2 @%/data/d3 ~/other \"$D\"/g/*.c '$D/d4' "
           "$UNSET/..$D/d5 "
           "-cp x:$D/d6 >$D/new/deep/out; bash -ec 'ls $D/d7'");
    EXPECT ("rw", "/data/ref/h.fa", "/data/ref/h.fa.fai", "/data/ref/h.dict", "/data/ref/h.fa-wal",
            "/home/other/diary", "/data/g/1.c", "/data/g/2.c", "/data/new/deep/out");
    EXPECT ("rwn", "/data/d1", "/data/d2", "/data/d3", "/data/d6", "/data/d7");
    EXPECT ("rn", "/data/g");
    EXPECT ("w", "/data/ref/sed123", "/data/new");
    EXPECT ("", "/data/d4", "/data/d5", "/data/refs", "/data/ref/h.d", "/data/ref/.new");
    EXPECT ("hidden", "/data/ref/human", "/data/g/x", "/data/l/target");
    tree_begin_command (
        (exports_names){.inputs = LIST ("link"), .returns = LIST ("%/data/d4/out")});
    EXPECT ("rw", "/data/l/target", "/data/d4/out");
    EXPECT ("hidden", "/data/ref/h.fa");
}

TreeTest (commands_exports, private_files_need_with)
{
    cr_assert (tree_shell ("chmod +x .env ../.aws/credentials; echo '#!/bin/sh' >.env;"
                           "echo 'url = https://me:word@example.org/x' >>.git/config"));
    SHELL (". ./.env; cat ~/.aws/credentials .git/config ~/.bashrc .");
    EXPECT ("", "/home", "/home/new");
    EXPECT ("hidden", ".env", "/home/.aws/credentials", ".git/config", "/home/.bashrc");
    tree_begin_command (
        (exports_names){.with = LIST (".env", "%/home/.aws", ".git/config", "%/home")});
    EXPECT ("rw", ".env", "/home/.aws/credentials", "/home/other/diary");
    EXPECT ("r", ".git/config");
    EXPECT ("hidden", "/home/.bashrc");
    cr_assert (tree_shell ("echo 'url = ssh://git@example.org/x' >.git/config"));
    SHELL ("git status");
    EXPECT ("r", ".git/config");
}

TreeTest (commands_exports, software_is_read_only)
{
    cr_assert (tree_shell ("mkdir -p .venv/bin .venv/lib/python3.9/site-packages lib; cd ..;"
                           "mkdir -p .local/bin .local/lib .local/share .cargo/bin .pyenv/shims "
                           ".tool/bin .tool/lib python/bin python/lib "
                           "  python/private model edited conda/conda-meta conda/bin modules;"
                           "touch .cargo/credentials; echo \"#!$T/home/conda/bin/python\" "
                           ">.tool/bin/tool; echo '#!' >conda/bin/python;"
                           "chmod +x .tool/bin/tool conda/bin/python; ln -s ../../.tool/bin/tool "
                           ".local/bin; cd project/.venv;"
                           "echo \"home = $T/home/python/bin\" >pyvenv.cfg; cd lib/*/site-packages;"
                           "(echo $T/home/model; echo $T/home) >a.pth; echo \"M = {'e': "
                           "'$T/home/edited'}\" >__editable___e_finder.py"));
    tree_begin_job ("",
                    LIST ("PATH=%/home/project/.venv/bin:%/home/.local/bin:%/home/.cargo/bin:%/"
                          "home/.pyenv/shims:%/home",
                          "PYTHONPATH=%/home/modules:lib", "LD_LIBRARY_PATH=.:%/tmp"),
                    LIST ("timeout", "5", "tool", "%/home/conda/bin/python", ".venv/x"));
    EXPECT ("r", ".venv", ".venv/x", "/home/.local/bin", "/home/.local/lib", "/home/.cargo/bin",
            "/home/.pyenv", "/home/.tool/lib", "/home/python/lib", "/home/model", "/home/edited",
            "/home/conda", "/home/conda/bin/python", "/home/modules");
    EXPECT ("rwn", "lib", "");
    EXPECT ("", "/home/.local/share", "/home/python/private", "/home/other");
    EXPECT ("hidden", "/home/.cargo/credentials", "/tmp/old");
    clear (&reply);
    exports_list_software (tree_job, &reply);
    const char *conda = tree_path ("/home/conda");
    cr_expect (memmem (reply.bytes, reply.size, conda, strlen (conda) + 1));
    cr_expect_not (memmem (reply.bytes, reply.size, "conda/bin", 9));
    cr_expect_not (memmem (reply.bytes, reply.size, "/project", 8));
}

TreeTest (commands_exports, a_lying_worker_reads_no_secret)
{
    const char *const *secrets = LIST (
        "/home/.ssh/id", "/home/.ssh", "/home/.ssh/missing", "/home/.gnupg", "keys/key", "hard",
        "hard-key", "linked-id", "/home/.config/peerexec/default", ".env", "to-ssh/id",
        "to-home/.ssh/id", "to-home/other/diary", "to-home/missing", "/home/other/diary");
    cr_assert (tree_shell (
        "ln ../.ssh/id hard; ln keys/key hard-key; ln -s ../.ssh to-ssh; ln -s .. to-home;"
        "ln -s ../.ssh/id to-id; echo SECRET >linked-id; ln -s ../project/linked-id ../.ssh/id2"));
    tree_begin_command ((exports_names){
        LIST ("cat", "%/home/.ssh/id", "to-ssh", "to-home"), LIST ("to-id", "keys/key"),
        LIST ("%/home/.ssh", "%/home/.config", "keys", "hard"), NULL, NULL});
    tree_settle ();
    expect ("hidden", secrets);
    for (const char *const *path = secrets; *path; path++) {
        want (RECORD_WANT_BLOCK, *path, 0, 0);
        want (RECORD_WANT_LISTING, *path, 0, 0);
        want (RECORD_WANT_FILE, *path, WANT_ALL_SIBLINGS, 0);
        ask ();
        cr_expect_eq (find (RECORD_BLOCK, *path).flags, BLOCK_REFUSED, "%s", *path);
        cr_expect_not (find (RECORD_LISTING, *path).path, "%s", *path);
        cr_expect_not (memmem (reply.bytes, reply.size, "SECRET", 6), "%s", *path);
    }
    want (RECORD_WANT_BLOCK, "to-id", 0, 0);
    want (RECORD_WANT_LISTING, "to-ssh", 0, 0);
    ask ();
    serve_start (tree_command, NULL, 0, &reply);
    cr_expect_not (find (RECORD_LISTING, "to-ssh").path);
    cr_expect_not (memmem (reply.bytes, reply.size, "SECRET", 6));
}

TreeTest (commands_exports, files_planted_during_a_job_export_nothing)
{
    tree_begin_job ("", NULL, NULL);
    tree_settle ();
    cr_assert (tree_shell (
        "ln -s ../other input; mkdir -p env/bin; echo \"home = $T/home/other\" >env/pyvenv.cfg;"
        "ln -s ../../other env/lib; echo '#!/bin/sh' >env/bin/x; chmod +x env/bin/x"));
    tree_begin_command ((exports_names){.words = LIST ("/bin/sh", "-c", "env/bin/x inpu*/*"),
                                        .inputs = LIST ("input")});
    EXPECT ("hidden", "/home/other/diary");
    EXPECT ("", "/home/other");
}

TreeTest (commands_exports, malformed_requests_are_refused)
{
    const record wrong[] = {{RECORD_WANT_FILE, .path = tree_path ("../.ssh/id")},
                            {RECORD_WANT_FILE, .path = "a"},
                            {RECORD_WANT_FILE, .path = tree_path ("sub//b")},
                            {RECORD_WANT_BLOCK, .offset = 1, .path = tree_path ("a")},
                            {RECORD_REMOVE, .path = tree_path ("a")}};
    SHELL ("true");
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        clear (&requests);
        want (RECORD_WANT_FILE, "a", 0, 0);
        cr_expect_not (serve_requests (tree_command, requests.bytes, requests.size - 1, &reply));
        record_add (&requests, &wrong[i]);
        cr_expect_not (serve_requests (tree_command, requests.bytes, requests.size, &reply), "%zu",
                       i);
        cr_expect_eq (reply.size, 0);
    }
    clear (&requests);
}

TreeTest (commands_exports, permissions_are_those_of_the_user)
{
    cr_assert (tree_shell (
        "chmod 400 a; chmod 0 sub; mkdir -p $(seq -s / 30); touch $(seq -s / 30)/deep"));
    const char *deep =
        "1/2/3/4/5/6/7/8/9/10/11/12/13/14/15/16/17/18/19/20/21/22/23/24/25/26/27/28/29/30/deep";
    SHELL ("true");
    want (RECORD_WANT_FILE, deep, 0, 0);
    want (RECORD_WANT_FILE, "a", 0, 0);
    want (RECORD_WANT_FILE, "sub/b", 0, 0);
    ask ();
    cr_expect (S_ISREG (find (RECORD_FILE, deep).state.mode));
    cr_expect_eq (find (RECORD_FILE, "a").flags, FILE_READS | FILE_WRITES | FILE_IS_OWNED |
                                                     FILE_MAY_READ |
                                                     (geteuid () ? 0 : FILE_MAY_WRITE));
    cr_expect_eq (find (RECORD_FILE, "sub/b").flags == FILE_IS_HIDDEN, geteuid () != 0);
}

TreeTest (commands_exports, siblings_come_along_in_small_directories)
{
    cr_assert (tree_shell ("mkdir many; cd many; touch $(seq 257)"));
    SHELL ("true");
    want (RECORD_WANT_FILE, "missing", WANT_SIBLINGS, 0);
    want (RECORD_WANT_FILE, "many/1", WANT_SIBLINGS, 0);
    want (RECORD_WANT_FILE, "/home/other/x", WANT_SIBLINGS, 0);
    ask ();
    cr_expect (find (RECORD_LISTING, "").path && find (RECORD_FILE, "a").path);
    cr_expect (find (RECORD_LISTING, "many").path && !find (RECORD_FILE, "many/2").path);
    cr_expect_not (memmem (reply.bytes, reply.size, "diary", 5));
    want (RECORD_WANT_FILE, "many/1", WANT_SIBLINGS, 0);
    want (RECORD_WANT_FILE, "many/3", WANT_ALL_SIBLINGS, 0);
    ask ();
    cr_expect (find (RECORD_FILE, "many/257").path);
}

TreeTest (commands_exports, blocks_belong_to_one_state_of_a_file)
{
    uint8_t digest[BLOCK_DIGEST_SIZE];
    record read;
    cr_assert (tree_shell ("truncate -s 9M big; printf end >>big"));
    SHELL ("true");
    tree_settle ();
    want (RECORD_WANT_BLOCK, "a", WANT_DIGEST, 0);
    ask ();
    read = find (RECORD_BLOCK, "a");
    cr_expect (read.size == 4 && !memcmp (read.bytes, "one\n", 4));
    for (uint64_t i = 0; i < 9; i++)
        want (RECORD_WANT_BLOCK, "big", 0, i * BLOCK_BYTES);
    want (RECORD_WANT_BLOCK, "big", WANT_DIGEST, 9 * BLOCK_BYTES);
    ask ();
    record_reader from = records_of (reply.bytes, reply.size);
    for (uint64_t i = 0; i < 9; i++) {
        cr_assert (record_next (&from, &read) && read.offset == i * BLOCK_BYTES);
        cr_expect (i < 8 ? read.size == BLOCK_BYTES : read.flags == BLOCK_POSTPONED && !read.size);
    }
    block_digest ("end", 3, digest);
    cr_assert (record_next (&from, &read) && read.kind == RECORD_DIGEST);
    cr_expect (!memcmp (read.bytes, digest, sizeof digest));
    want (RECORD_WANT_BLOCK, "a", 0, 0);
    cr_assert (tree_shell ("echo new >a; touch sub/b"));
    want (RECORD_WANT_BLOCK, "sub/b", 0, 0);
    ask ();
    cr_expect_eq (find (RECORD_BLOCK, "a").flags, BLOCK_CHANGED);
    if ((int64_t)pxi_clock_unix_ns () - tree_state ("sub/b").ctime_ns < 20000000)
        cr_expect_eq (find (RECORD_BLOCK, "sub/b").flags, BLOCK_TOO_NEW);
}

TreeTest (commands_exports, the_start_has_named_files_and_their_ways)
{
    cr_assert (
        tree_shell ("echo far >$T/data/far; ln -s ../../data/far link; truncate -s 40K 1 2"));
    tree_begin_command (
        (exports_names){.words = LIST ("/bin/cat", "link", "1", "2", "out", "/dev/null"),
                        .inputs = LIST ("/usr/bin")});
    tree_settle ();
    clear (&reply);
    serve_start (tree_command, NULL, 0, &reply);
    for (const char *const *path =
             LIST ("/", "/home", "", "/tmp", "/data", "/data/far", "2", "out");
         *path; path++)
        cr_expect (find (RECORD_FILE, *path).path, "%s", *path);
    cr_expect (find (RECORD_DISK, "").path);
    cr_expect_eq (find (RECORD_FILE, "link").size, strlen ("../../data/far"));
    cr_expect_eq (find (RECORD_CONTENT, "/data/far").size, 4);
    cr_expect (find (RECORD_CONTENT, "1").path && !find (RECORD_CONTENT, "2").path);
    record read;
    size_t n_served = 0;
    for (record_reader from = records_of (reply.bytes, reply.size); record_next (&from, &read);)
        n_served += read.kind == RECORD_SERVED ? 1 + (strcmp (read.path, "/usr/bin") != 0) : 0;
    cr_expect_eq (n_served, 1);
    cr_expect_not (table_find (exports_named (tree_command), "/bin/cat"));
}

static void learn (recall *by, const char *input, const char *also)
{
    tree_begin_command ((exports_names){.inputs = LIST (input)});
    want (RECORD_SAW, input, SAW_CONTENT, 0);
    want (RECORD_SAW, also, 0, 0);
    want (RECORD_SAW, "sub/b", SAW_CONTENT, 0);
    want (RECORD_SAW, "/home/.ssh/id", SAW_CONTENT, 0);
    want (RECORD_SAW, "log", 0, 0);
    want (RECORD_SAW_LISTING, "sub", 0, 0);
    want (RECORD_WRITE, "log", WRITE_CREATES, 0);
    recall_learn (by, tree_command, requests.bytes, requests.size);
    clear (&requests);
}

static void start (recall **of, const char *word)
{
    recall_close (of);
    *of = recall_open (tree_path (""), LIST (word), true);
    SHELL ("true");
    clear (&reply);
    serve_start (tree_command, *of, 0, &reply);
}

TreeTest (commands_exports, common_reads_are_recalled_in_later_runs)
{
    recall *earlier = NULL;
    start (&earlier, "x");
    learn (earlier, "a", "first");
    start (&earlier, "x");
    cr_expect (find (RECORD_FILE, "first").path);
    cr_expect_not (find (RECORD_FILE, "a").path || find (RECORD_FILE, "log").path);
    cr_expect_not (find (RECORD_FILE, "/home/.ssh/id").state.mode);
    learn (earlier, "b", "second");
    start (&earlier, "x");
    cr_expect_not (find (RECORD_FILE, "first").path || find (RECORD_FILE, "second").path);
    cr_expect (find (RECORD_FILE, "sub/b").flags & FILE_IS_HOT);
    cr_expect (find (RECORD_LISTING, "sub").path);
    start (&earlier, "y");
    cr_expect_not (find (RECORD_FILE, "sub/b").path);
    cr_assert (tree_shell ("truncate -s 100 $T/cache/peerexec/*/*"));
    start (&earlier, "x");
    cr_expect_not (find (RECORD_FILE, "sub/b").path);
    recall_close (&earlier);
}

Test (commands_exports, only_a_job_that_may_lend_tells_which_settings_exist)
{
    text request = {0};
    record_add (&request, &(record){RECORD_WANT_SYSTEM, .path = "/etc/passwd"});
    for (int may_lend = 0; may_lend < 2; may_lend++) {
        exports *job = exports_new (&(exports_plan){.directory = "/tmp",
                                                    .environment = (char *[]){NULL},
                                                    .words = LIST ("true"),
                                                    .may_lend = may_lend});
        exports *command = exports_for_command (job, &(exports_names){.words = LIST ("true")});
        reply.size = 0;
        cr_expect (lending_answer (&(lender){.command = command},
                                   records_of (request.bytes, request.size), &reply));
        record told;
        record_reader from = records_of (reply.bytes, reply.size);
        cr_assert (record_next (&from, &told));
        cr_expect_eq (told.state.mode != 0, may_lend);
        exports_free (&command);
        exports_free (&job);
    }
    free (request.bytes);
}
