/* A peer in a program that does what programs do: it forks, closes its standard descriptors, speaks Turkish. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cluster.h"
#include "german.h"

TestSuite (hosts, .timeout = 120);

static const work_tree tree = {5, 4, 0};

static void expect_work (px_peer *peer)
{
    cr_assert_eq (cluster_number (peer, "work.tree", &tree, sizeof tree), cluster_tree_size (5, 4));
}

/* ---- fork ------------------------------------------------------------------------------------ */

typedef int child_fn (px_peer *peer, px_job *job);

/* Return the exit code of a child that does this; -1 = it was ended. */
static int in_child (child_fn *what, px_peer *peer, px_job *job)
{
    int status;
    pid_t child = fork ();
    if (child == 0) {
        alarm (20); /* it may hang */
        exit (what (peer, job));
    }
    cr_assert_eq (waitpid (child, &status, 0), child);
    return WIFEXITED (status) ? WEXITSTATUS (status) : -1;
}

static int only_end (px_peer *peer, px_job *job)
{
    (void)peer, (void)job;
    return 0;
}

static int close_all (px_peer *peer, px_job *job)
{
    px_job_cancel (job);
    px_job_free (&job);
    px_peer_close (&peer, PX_FOREVER);
    return peer || job;
}

/* Return the number of the first call that does something else than to refuse. */
static int call_all (px_peer *peer, px_job *job)
{
    px_job *other;
    px_outcome outcome;
    px_stats stats = {.size = sizeof stats};
    px_peer_other others[4];
    px_job_progress progress = {.size = sizeof progress};
    const bool refused[] = {
        px_job_submit (peer, "work.echo", "x", 1, NULL, &other) == PX_ESTATE,
        px_job_wait (job, PX_FOREVER, &outcome) == PX_ESTATE,
        px_job_progress_read (job, &progress) == PX_ESTATE,
        px_job_shares (job, NULL, 0) == 0,
        px_job_points (job, NULL, 0) == 0,
        px_job_trace (job, "/dev/null") == PX_ESTATE,
        px_peer_stats (peer, &stats) == PX_ESTATE,
        px_peer_wait (peer, 1, PX_FOREVER) == PX_ESTATE,
        px_peer_join (peer, "tcp://127.0.0.1:1") == PX_ESTATE,
        px_peer_others (peer, others, 4) == 0,
        strncmp (px_peer_address (peer), "tcp://", 6) == 0,
    };
    for (int i = 0; i < (int)(sizeof refused / sizeof *refused); i++) {
        if (!refused[i])
            return i + 1;
    }
    return 0;
}

static int open_own (px_peer *peer, px_job *job)
{
    test_cluster cluster = {0};
    px_peer_options options = cluster_options (IN_PROCESS);
    (void)job;
    px_peer_close (&peer, 0);
    cluster_add (&cluster, &options);
    expect_work (cluster.peers[0]);
    cluster_end (&cluster);
    return 0;
}

Test (hosts, may_fork_while_their_peer_is_open)
{
    static child_fn *const children[] = {only_end, close_all, call_all, open_own};
    for (int kind = IN_PROCESS; kind <= APART; kind++) {
        test_cluster cluster;
        px_job *job;
        cluster_begin (&cluster, 2, (cluster_kind)kind);
        cr_assert_eq (px_job_submit (cluster.peers[0], "work.wait", NULL, 0, NULL, &job), PX_OK);
        for (size_t i = 0; i < sizeof children / sizeof *children; i++) {
            cr_assert_eq (in_child (children[i], cluster.peers[0], job), 0, "child %zu", i);
            expect_work (cluster.peers[0]);
        }
        px_job_free (&job);
        cluster_end (&cluster);
    }
}

static int wait_for_end (int until)
{
    char byte;
    return (int)read (until, &byte, 1);
}

Test (hosts, may_take_the_port_again_while_a_child_lives_that_has_closed_the_peer)
{
    int ends[2], told[2];
    char why[PX_WHY_SIZE], address[64];
    px_peer *peer;
    px_peer_options options = cluster_options (IN_PROCESS);
    cr_assert_eq (px_peer_open (&options, &peer, why), PX_OK, "%s", why);
    strcpy (address, px_peer_address (peer));
    cr_assert (pipe (ends) == 0 && pipe (told) == 0);
    pid_t child = fork ();
    if (child == 0) {
        close (ends[1]);
        px_peer_close (&peer, 0);
        _exit (write (told[1], "x", 1) == 1 ? wait_for_end (ends[0]) : 1);
    }
    cr_assert_eq (wait_for_end (told[0]), 1);
    px_peer_close (&peer, 0);
    options.listen = address;
    cr_assert_eq (px_peer_open (&options, &peer, why), PX_OK, "%s", why);
    expect_work (peer);
    px_peer_close (&peer, 0);
    close (ends[1]);
    cr_assert_eq (waitpid (child, NULL, 0), child);
}

/* ---- standard descriptors -------------------------------------------------------------------- */

static void print_everywhere (void)
{
    static const char text[] = "what a program says to nobody\n";
    for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++) {
        ssize_t n = write (fd, text, sizeof text - 1);
        (void)n;
    }
}

/* Nothing but what the kernel throws away. */
static bool is_nowhere (int fd)
{
    struct stat file, null;
    return fstat (fd, &file) != 0 ||
           (stat ("/dev/null", &null) == 0 && file.st_rdev == null.st_rdev);
}

/* They are Criterion's, which reads them again after the test. */
static void close_standard (int kept[3])
{
    for (int fd = 0; fd < 3; fd++) {
        kept[fd] = fcntl (fd, F_DUPFD_CLOEXEC, 100);
        close (fd);
    }
}

static void open_standard (const int kept[3])
{
    for (int fd = 0; fd < 3; fd++) {
        dup2 (kept[fd], fd);
        close (kept[fd]);
    }
}

/* Before the first peer opens, and again while it is open. */
Test (hosts, may_print_to_descriptors_that_they_have_closed)
{
    for (int kind = IN_PROCESS; kind <= APART; kind++) {
        int kept[3], again[3];
        bool nowhere = true;
        test_cluster cluster;
        px_peer_options options = cluster_options ((cluster_kind)kind);
        close_standard (kept);
        cluster_begin (&cluster, 1, (cluster_kind)kind);
        close_standard (again);
        for (int i = 0; i < 3; i++) {
            cluster_stats (cluster.peers[0]);
            cluster_add (&cluster, &options);
            print_everywhere ();
            expect_work (cluster.peers[0]);
            print_everywhere ();
        }
        for (int fd = 0; fd < 3; fd++)
            nowhere = nowhere && is_nowhere (fd);
        cluster_end (&cluster);
        open_standard (kept);
        cr_assert (nowhere);
    }
}

/* ---- locale ---------------------------------------------------------------------------------- */

static void expect_work_in_this_locale (void)
{
    test_cluster cluster;
    cluster_begin (&cluster, 2, APART);
    expect_work (cluster.peers[0]);
    cluster_end (&cluster);
}

Test (hosts, may_have_a_decimal_comma)
{
    german_enter ();
    expect_work_in_this_locale ();
}

Test (hosts, may_tell_i_from_I)
{
    turkish_enter ();
    expect_work_in_this_locale ();
}
