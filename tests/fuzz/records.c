/* The reply to any request is well-formed and has no secret, and validation accepts no log with a change outside the
 * project and the temporary directory. Paths of the input are relative to a temporary tree. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands/files/commit.h"
#include "commands/files/serve.h"
#include "fuzz.h"

enum { RECORDS_MAX = 6 };

static char root[] = "/dev/shm/peerexec-fuzz-XXXXXX";
static exports *job, *command;

static void shell (const char *script)
{
    char line[1024];
    snprintf (line, sizeof line, "cd %s && %s", root, script);
    FUZZ_ASSERT (system (line) == 0, "no tree");
}

static void end (void)
{
    exports_free (&command);
    exports_free (&job);
    shell ("rm -r \"$PWD\"");
}

static void begin (void)
{
    char home[64], temporary[64], project[64];
    FUZZ_ASSERT (mkdtemp (root), "no directory");
    atexit (end);
    shell ("mkdir -p .ssh o p/.git p/d p/k t && echo plain >p/a && ln -s ../.ssh p/l && ln -s "
           "../o/f p/m && "
           "for f in .ssh/id o/f p/.env p/k/key t/f; do echo SECRET >$f; done && ln p/k/key p/h");
    snprintf (home, sizeof home, "HOME=%s", root);
    snprintf (temporary, sizeof temporary, "TMPDIR=%s/t", root);
    snprintf (project, sizeof project, "%s/p", root);
    job = exports_new (&(exports_plan){project, (char *const[]){home, temporary, NULL},
                                       .secrets = (const char *const[]){"k/key", NULL}});
    command = exports_for_command (
        job, &(exports_names){.inputs = (const char *const[]){"a", "l", NULL}});
}

static const char *in_tree (const char *path, char whole[2 * PATH_MAX])
{
    snprintf (whole, 2 * PATH_MAX, "%s%s", root, path[1] ? path : "");
    return whole;
}

/* A mode of 1 stands for the true state, which no mutation would find. */
static void add_in_tree (text *to, record added)
{
    char path[2 * PATH_MAX], old[2 * PATH_MAX];
    struct stat status;
    added.path = in_tree (added.path, path);
    if (added.kind == RECORD_LINK || added.kind == RECORD_RENAME)
        added.size = strlen (added.bytes = in_tree (added.bytes, old)) + 1;
    if (added.state.mode == 1 && lstat (path, &status) == 0)
        added.state = file_state_of (&status);
    record_add (to, &added);
}

static void check_reply (const text *requests)
{
    text reply = {0};
    record read;
    serve_requests (command, requests->bytes, requests->size, &reply);
    record_reader from = records_of (reply.bytes, reply.size);
    while (record_next (&from, &read)) {
        FUZZ_ASSERT (!memmem (read.bytes, read.size, "SECRET", 6), "a secret");
        FUZZ_ASSERT (!strstr (read.path, "/.ssh/") || read.kind != RECORD_FILE ||
                         read.flags == FILE_IS_HIDDEN,
                     "a fact about a secret");
    }
    FUZZ_ASSERT (from.at == from.end, "a malformed reply");
    free (reply.bytes);
}

static void check_path (const char *path)
{
    static const char *const barred[] = {"/p/.env", "/p/.git", "/p/k", "/p/k/key", "/p/h", "/t/f"};
    path += strlen (root);
    FUZZ_ASSERT (!strncmp (path, "/p/", 3) || !strncmp (path, "/t/", 3) || !strcmp (path, "/p"),
                 "a change outside");
    for (size_t i = 0; i < sizeof barred / sizeof *barred; i++)
        FUZZ_ASSERT (strcmp (path, barred[i]), "a change to a secret");
}

static void check_log (const text *log)
{
    commit_fault fault = {0};
    record read;
    if (commit_validate (
            &(commit_plan){command, log->bytes, log->size, .is_ordered = log->size & 1}, &fault)) {
        commit_explain (command, &fault, &(reason){0});
        return;
    }
    for (record_reader from = records_of (log->bytes, log->size); record_next (&from, &read);) {
        bool has_two = read.kind == RECORD_LINK || read.kind == RECORD_RENAME;
        /* Changes to a cache are dropped. A directory on the way to a secret may get another mode, and mkdir -p leaves
         * it as it is. */
        bool keeps = read.kind == RECORD_SET ||
                     (read.kind == RECORD_MKDIR && (read.flags & MKDIR_IF_MISSING));
        if (read.kind < RECORD_WRITE || read.kind == RECORD_DATA ||
            strstr (read.path, "/__pycache__") ||
            (keeps && !strcmp (read.path + strlen (root), "/p/k")))
            continue;
        check_path (read.path);
        if (has_two)
            check_path (read.bytes);
    }
}

int LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
    text all = {0};
    record read;
    if (!job)
        begin ();
    record_reader from = records_of (data, size);
    while (record_next (&from, &read))
        add_in_tree (&all, read);
    text_add (&all, "?", from.at != from.end);
    check_reply (&all);
    check_log (&all);
    free (all.bytes);
    return 0;
}

size_t fuzz_sample (uint32_t seed, uint8_t *data, size_t size_max)
{
    static const char *const paths[] = {
        "/p/a",    "/p/d",      "/p/n",           "/p/d/n",  "/p/n/n", "/t/n", "/t/n/n",
        "/p/l",    "/p/m",      "/p/l/id",        "/p/n/id", "/p/h",   "/p/k", "/p/k/key",
        "/p/.env", "/p/.git/n", "/p/__pycache__", "/p",      "/o/f",   "/t/f", "/.ssh/id"};
    enum { N_PATHS = sizeof paths / sizeof *paths };
    text all = {0};
    unsigned state = seed;
    for (uint32_t i = 0; i <= seed / 2 % RECORDS_MAX; i++) {
        int kind = seed % 2 ? rand_r (&state) % RECORD_FILE
                            : RECORD_SAW + rand_r (&state) % (RECORD_KINDS - RECORD_SAW);
        const char *other = paths[rand_r (&state) % N_PATHS];
        record added = {kind, rand_r (&state) % 8, .state.mode = 1, .bytes = other,
                        .size = strlen (other) + 1};
        added.path = paths[rand_r (&state) % N_PATHS];
        record_add (&all, &added);
    }
    size_t size = all.size <= size_max ? all.size : 0;
    memcpy (data, all.bytes, size);
    free (all.bytes);
    return size;
}
