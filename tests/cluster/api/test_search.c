/* px_best () between peers: the news travels, and whoever has it and dies changes no answer. */
#include <stddef.h>
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cluster.h"
#include "leak.h"

TestSuite (search, .timeout = 120);

enum { LEAST = 10 };

static void expect_news (cluster_kind kind)
{
    test_cluster cluster;
    const work_search nobody_dies = {""};
    cluster_begin (&cluster, 2, kind);
    cr_expect_eq (
        cluster_number (cluster.peers[0], "work.search", &nobody_dies, sizeof nobody_dies), LEAST);
    cluster_end (&cluster);
    TEST_NO_LEAKS ();
}

Test (search, hears_of_what_another_peer_has_found)
{
    expect_news (IN_PROCESS);
}

Test (search, hears_of_it_in_executors)
{
    expect_news (APART);
}

Test (search, has_the_right_answer_if_the_finder_dies_after_its_announcement)
{
    char folder[] = "/tmp/px-search-XXXXXX";
    test_cluster cluster;
    work_search search;
    cr_assert_not_null (mkdtemp (folder));
    snprintf (search.path, sizeof search.path, "%s/finder", folder);
    cluster_begin (&cluster, 2, APART);
    cr_expect_eq (cluster_number (cluster.peers[0], "work.search", &search, sizeof search), LEAST);
    cr_expect_geq (CLUSTER_SUM (&cluster, attempts_crashed), 1, "the finder was not killed");
    cluster_end (&cluster);
    unlink (search.path);
    rmdir (folder);
}
