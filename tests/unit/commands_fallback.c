/* Which kinds of commands stay local after aborts, in virtual time. */
#include <criterion/criterion.h>

#include "commands/protocol/fallback.h"

#define MS UINT64_C (1000000)
#define SECOND (1000 * MS)
#define KIND(...) fallback_kind_of_words ((const char *const[]){__VA_ARGS__, NULL})

static void abort_often (fallback *in, uint64_t kind, uint32_t n, uint64_t now_ns)
{
    while (n--)
        fallback_note_abort (in, kind, 10 * MS, now_ns);
}

/* Start a command every 100 ms for an hour. Each remote one aborts after `run_ns`. Return how many did. */
static uint32_t count_aborts (uint64_t run_ns)
{
    fallback by = {0};
    uint32_t n = 0;
    for (uint64_t now_ns = 0; now_ns < 3600 * SECOND; now_ns += 100 * MS) {
        if (fallback_choose (&by, 1, now_ns) != FALLBACK_LOCAL) {
            fallback_note_abort (&by, 1, run_ns, now_ns += run_ns);
            n++;
        }
    }
    return n;
}

Test (commands_fallback, a_kind_is_its_programs_and_scripts)
{
    const struct {
        const char *a, *b;
        bool is_same;
    } all[] = {{"gzip a.txt", "/bin/gzip -9 b.txt >log", true},
               {"sleep 1 # 1", "N=2 sleep 2 # 2", true},
               {"sh job1.sh", "sh -e job22.sh x", true},
               {"python3 -c 'f(\"a\")'", "python3 -c 'f(\"b\")'", true},
               {"cat <<E\na\nE", "cat <<E\nb\nE", true},
               {"gzip a", "xz a", false},
               {"echo 1 1<>pipe; sleep 1", "sleep 1", false},
               {"cd a && make", "cd a && ctest", false},
               {"python3 -u plot.py", "python3 -u fit.py", false},
               {"nice -n 5 env A=1 gzip", "nice -n 5 env A=1 xz", false}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        cr_assert_eq (fallback_kind_of_script (all[i].a) == fallback_kind_of_script (all[i].b),
                      all[i].is_same, "%s, %s", all[i].a, all[i].b);
    cr_assert_eq (KIND ("/bin/sh", "-c", "gzip a"), KIND ("gzip", "b"));
    cr_assert_neq (KIND ("python3", "plot.py"), KIND ("python3", "fit.py"));
    cr_assert_eq (KIND (NULL), fallback_kind_of_script (""));
}

Test (commands_fallback, only_the_kind_that_aborts_in_a_row_stays_local)
{
    fallback by = {0};
    abort_often (&by, 1, FALLBACK_ABORTS - 1, 0);
    fallback_note_success (&by, 1);
    abort_often (&by, 1, FALLBACK_ABORTS - 1, 0);
    cr_assert_eq (fallback_choose (&by, 1, 0), FALLBACK_ANYWHERE);
    fallback_note_success (&by, 2);
    abort_often (&by, 1, 1, 0);
    cr_assert_eq (fallback_choose (&by, 1, 0), FALLBACK_LOCAL);
    cr_assert_eq (fallback_choose (&by, 2, 0), FALLBACK_ANYWHERE);
}

Test (commands_fallback, one_probe_follows_the_pause_and_its_success_ends_it)
{
    fallback by = {0};
    abort_often (&by, 1, 100, 0);
    cr_assert_eq (fallback_choose (&by, 1, SECOND - 1), FALLBACK_LOCAL);
    cr_assert_eq (fallback_choose (&by, 1, SECOND), FALLBACK_PROBE);
    cr_assert_eq (fallback_choose (&by, 1, SECOND), FALLBACK_LOCAL);
    fallback_note_missed_probe (&by, 1);
    cr_assert_eq (fallback_choose (&by, 1, SECOND), FALLBACK_PROBE);
    abort_often (&by, 1, 1, SECOND);
    cr_assert_eq (fallback_choose (&by, 1, 3 * SECOND - 1), FALLBACK_LOCAL);
    cr_assert_eq (fallback_choose (&by, 1, 3 * SECOND), FALLBACK_PROBE);
    cr_assert_eq (fallback_choose (&by, 1, 4 * SECOND), FALLBACK_PROBE, "the first one is slow");
    fallback_note_success (&by, 1);
    cr_assert_eq (fallback_choose (&by, 1, 4 * SECOND), FALLBACK_ANYWHERE);
    cr_assert_eq (by.n, 0);
}

Test (commands_fallback, probes_never_stop_and_waste_little)
{
    const uint32_t n_short = count_aborts (10 * MS), n_long = count_aborts (60 * SECOND);
    cr_assert (n_short > 3600 / 33 && n_short < 3600 / 29, "%u", n_short);
    cr_assert (n_long > FALLBACK_ABORTS && n_long <= FALLBACK_ABORTS + 60 / 5, "%u", n_long);
}

Test (commands_fallback, a_full_table_forgets_the_oldest_kind)
{
    fallback by = {0};
    for (uint64_t kind = 0; kind <= FALLBACK_KINDS_MAX; kind++)
        abort_often (&by, kind, FALLBACK_ABORTS, kind);
    for (uint64_t kind = 0; kind <= FALLBACK_KINDS_MAX; kind++)
        cr_assert_eq (fallback_choose (&by, kind, MS), kind ? FALLBACK_LOCAL : FALLBACK_ANYWHERE);
}
