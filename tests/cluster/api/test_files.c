/* Large files between applications and tasks: peerexec/file.h. All peers are of one host, so they share what they
 * get. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/file.h>

#include "cluster.h"
#include "leak.h"

TestSuite (files, .timeout = 120);

enum { PART = 1 << 20, PATH_SIZE = 64 };

static char folder[] = "/tmp/files-XXXXXX";

static void path_of (const char *name, char path[PATH_SIZE])
{
    snprintf (path, PATH_SIZE, "%s/%s", folder, name);
}

static unsigned char byte_at (uint64_t seed, uint64_t i)
{
    return (unsigned char)((i * 31 + (i >> 12) + seed) & 0xff);
}

static void write_file (const char *path, uint64_t seed, uint64_t size)
{
    FILE *file = fopen (path, "w");
    cr_assert_not_null (file);
    for (uint64_t i = 0; i < size; i++)
        putc (byte_at (seed, i), file);
    cr_assert_eq (fclose (file), 0);
}

/* The file has the bytes of write_file (), with all bits changed. */
static void expect_mirrored (const char *path, uint64_t seed, uint64_t size)
{
    struct stat status;
    FILE *file = fopen (path, "r");
    cr_assert_not_null (file);
    cr_assert_eq (fstat (fileno (file), &status), 0);
    cr_assert_eq ((uint64_t)status.st_size, size);
    cr_assert (status.st_mode & S_IWUSR, "it is the application's");
    for (uint64_t i = 0; i < size; i++)
        cr_assert_eq (getc (file), byte_at (seed, i) ^ 0xff, "byte %llu", (unsigned long long)i);
    fclose (file);
}

/* Peers keep their files in the folder of the test. */
static void begin (test_cluster *cluster, int n, cluster_kind kind)
{
    cr_assert_not_null (mkdtemp (folder));
    setenv ("XDG_CACHE_HOME", folder, 1);
    cluster_begin (cluster, n, kind);
}

static void end (test_cluster *cluster)
{
    char command[2 * PATH_SIZE];
    cluster_end (cluster);
    snprintf (command, sizeof command, "test -z \"$(ls %s/peerexec/files)\" && rm -r %s", folder,
              folder);
    cr_assert_eq (system (command), 0, "files are left");
    TEST_NO_LEAKS ();
}

static void offer (px_peer *peer, const char *name, uint64_t seed, uint64_t size, px_file *file)
{
    char path[PATH_SIZE], why[PX_WHY_SIZE] = "";
    path_of (name, path);
    write_file (path, seed, size);
    cr_assert_eq (px_peer_offer (peer, path, file, why), PX_OK, "%s", why);
    cr_assert_eq (file->size, size);
}

static void take (px_job *job, const px_file *file, uint64_t seed, uint64_t size)
{
    char path[PATH_SIZE], why[PX_WHY_SIZE] = "";
    path_of ("none/taken", path);
    cr_assert_neq (px_job_take_file (job, file, path, why), PX_OK, "there is no such folder");
    path_of ("taken", path);
    cr_assert_eq (px_job_take_file (job, file, path, why), PX_OK, "%s", why);
    expect_mirrored (path, seed, size);
}

/* Subtasks run at another peer than the root. */
static px_job *run_elsewhere (px_peer *peer, const char *task, const px_file *files, size_t n,
                              px_outcome *outcome)
{
    char need[PATH_SIZE], text[2000];
    px_job_options options = PX_JOB_OPTIONS_INIT;
    snprintf (need, sizeof need, "name!=%s", px_peer_name (peer));
    options.need = need;
    px_job *job = cluster_run_with (peer, task, files, n * sizeof *files, &options, outcome);
    px_outcome_print (outcome, text, sizeof text);
    cr_log_info ("%s", text);
    return job;
}

static px_job *mirror (px_peer *peer, const px_file *files, size_t n, px_outcome *outcome)
{
    return run_elsewhere (peer, "work.mirror_all", files, n, outcome);
}

static const uint64_t sizes[] = {0, 1, PART - 1, PART, 9 * PART + 12345};
enum { SIZES = sizeof sizes / sizeof *sizes };

static void carry (cluster_kind kind)
{
    test_cluster cluster;
    px_file files[SIZES], mirrored[SIZES];
    px_outcome outcome;
    char name[8];
    begin (&cluster, 2, kind);
    for (int i = 0; i < SIZES; i++) {
        snprintf (name, sizeof name, "%d", i);
        offer (cluster.peers[0], name, (uint64_t)i, sizes[i], &files[i]);
    }
    px_job *job = mirror (cluster.peers[0], files, SIZES, &outcome);
    cr_assert_eq (outcome.code, PX_OK);
    cr_assert_eq (outcome.bytes_size, sizeof mirrored);
    memcpy (mirrored, outcome.bytes, sizeof mirrored);
    for (int i = 0; i < SIZES; i++)
        take (job, &mirrored[i], (uint64_t)i, sizes[i]);
    px_job_free (&job);
    end (&cluster);
}

Test (files, travel_to_tasks_and_back_in_this_process)
{
    carry (IN_PROCESS);
}

Test (files, travel_to_executors_and_back)
{
    carry (APART);
}

/* The task's failure says why. */
static void expect_refused (px_peer *peer, const px_file *file, const char *words)
{
    char text[2000];
    px_outcome outcome;
    px_job *job = mirror (peer, file, 1, &outcome);
    cr_assert_neq (outcome.code, PX_OK);
    px_outcome_print (&outcome, text, sizeof text);
    cr_assert_not_null (strstr (text, words), "%s", text);
    px_job_free (&job);
}

Test (files, that_have_changed_or_are_not_offered_do_not_come)
{
    test_cluster cluster;
    px_file changed, withdrawn;
    char path[PATH_SIZE], why[PX_WHY_SIZE] = "";
    begin (&cluster, 2, APART);
    offer (cluster.peers[0], "changed", 1, 3 * PART, &changed);
    path_of ("changed", path);
    write_file (path, 2, 3 * PART);
    expect_refused (cluster.peers[0], &changed,
                    "no longer offers the file, or the file has changed");
    offer (cluster.peers[0], "withdrawn", 3, PART, &withdrawn);
    cr_assert_eq (px_peer_withdraw (cluster.peers[0], &withdrawn), PX_OK);
    cr_assert_eq (px_peer_withdraw (cluster.peers[0], &withdrawn), PX_ESTALE);
    expect_refused (cluster.peers[0], &withdrawn, "no longer offers the file");
    withdrawn.peer = 1;
    expect_refused (cluster.peers[0], &withdrawn, "does not answer");
    cr_assert_eq (px_peer_offer (cluster.peers[0], "/dev/null/file", &changed, why), PX_ESYSTEM);
    cr_assert_str_eq (why, "/dev/null/file: Not a directory");
    cr_assert_eq (px_peer_offer (cluster.peers[0], folder, &changed, why), PX_ESYSTEM);
    end (&cluster);
}

/* All subtasks want the same file, and deliver the same bytes. */
Test (files, are_taken_as_often_as_they_were_delivered)
{
    enum { N = 12 };
    test_cluster cluster;
    px_file files[N], mirrored[N];
    px_outcome outcome;
    char path[PATH_SIZE], why[PX_WHY_SIZE];
    begin (&cluster, 4, APART);
    offer (cluster.peers[0], "one", 1, 2 * PART + 1, &files[0]);
    offer (cluster.peers[0], "same", 1, 2 * PART + 1, &files[0]);
    cr_assert_eq (px_peer_withdraw (cluster.peers[0], &files[0]), PX_OK, "the other offer stays");
    for (int i = 1; i < N; i++)
        files[i] = files[0];
    px_job *job = mirror (cluster.peers[0], files, N, &outcome);
    cr_assert_eq (outcome.code, PX_OK);
    memcpy (mirrored, outcome.bytes, sizeof mirrored);
    for (int i = 0; i < N; i++)
        take (job, &mirrored[i], 1, 2 * PART + 1);
    mirrored[0].digest[0] ^= 1;
    path_of ("other", path);
    cr_assert_eq (px_job_take_file (job, &mirrored[0], path, why), PX_ESTALE);
    cr_assert_neq (access (path, F_OK), 0);
    px_job_free (&job);
    end (&cluster);
}

/* The root fetches what its own peer offers, and delivers to it. */
Test (files, need_no_other_peer)
{
    char path[PATH_SIZE];
    px_file file, mirrored;
    px_outcome outcome;
    for (int kind = 0; kind < 4; kind++) {
        test_cluster cluster;
        strcpy (folder, "/tmp/files-XXXXXX");
        begin (&cluster, 1, kind % 2 ? APART : IN_PROCESS);
        offer (cluster.peers[0], "own", 5, 3 * PART + 7, &file);
        path_of ("own", path);
        if (kind > 1) /* it is offered all the same */
            cr_assert_eq (unlink (path), 0);
        px_job *job = cluster_run (cluster.peers[0], "work.mirror", &file, sizeof file, &outcome);
        cr_assert_eq (outcome.code, PX_OK);
        memcpy (&mirrored, outcome.bytes, sizeof mirrored);
        take (job, &mirrored, 5, 3 * PART + 7);
        px_job_free (&job);
        end (&cluster);
    }
}

/* Another job may not find a result that names a file which was delivered to the first one. */
Test (files, of_shared_tasks_are_delivered_to_each_job)
{
    test_cluster cluster;
    px_file file, mirrored;
    px_outcome outcome;
    begin (&cluster, 2, APART);
    offer (cluster.peers[0], "own", 5, PART, &file);
    for (int i = 0; i < 4; i++) {
        px_job *job =
            i < 2 ? run_elsewhere (cluster.peers[0], "work.mirror_one", &file, 1, &outcome)
                  : cluster_run (cluster.peers[0], "work.mirror_one", &file, sizeof file, &outcome);
        cr_assert_eq (outcome.code, PX_OK);
        memcpy (&mirrored, outcome.bytes, sizeof mirrored);
        take (job, &mirrored, 5, PART);
        px_job_free (&job);
    }
    end (&cluster);
}
