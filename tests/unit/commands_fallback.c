/* Which kinds of commands stay local after aborts, in virtual time. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "commands/policy/fallback.h"

#define MS UINT64_C (1000000)
#define SECOND (1000 * MS)
#define KIND(...) fallback_key_of ((const char *const[]){__VA_ARGS__, NULL}).program
#define ID(n) (&(fallback_key){.program = (n)})

static void abort_often (fallback *in, uint64_t kind, uint32_t n, uint64_t now_ns)
{
    while (n--)
        fallback_note_abort (in, ID (kind), 10 * MS, now_ns);
}

/* Start a command every 100 ms for an hour. Each remote one aborts after `run_ns`. Return how many did. */
static uint32_t count_aborts (uint64_t run_ns)
{
    fallback by = {0};
    uint32_t n = 0;
    for (uint64_t now_ns = 0; now_ns < 3600 * SECOND; now_ns += 100 * MS) {
        if (fallback_choose (&by, ID (1), now_ns) != FALLBACK_LOCAL) {
            fallback_note_abort (&by, ID (1), run_ns, now_ns += run_ns);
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
        cr_assert_eq (KIND ("sh", "-c", all[i].a) == KIND ("sh", "-c", all[i].b), all[i].is_same,
                      "%s, %s", all[i].a, all[i].b);
    cr_assert_eq (KIND ("/bin/sh", "-c", "gzip a"), KIND ("gzip", "b"));
    cr_assert_neq (KIND ("python3", "plot.py"), KIND ("python3", "fit.py"));
    cr_assert_eq (KIND (NULL), KIND ("sh", "-c", ""));
}

Test (commands_fallback, only_the_kind_that_aborts_in_a_row_stays_local)
{
    fallback by = {0};
    abort_often (&by, 1, FALLBACK_ABORTS - 1, 0);
    fallback_note_success (&by, ID (1));
    abort_often (&by, 1, FALLBACK_ABORTS - 1, 0);
    cr_assert_eq (fallback_choose (&by, ID (1), 0), FALLBACK_ANYWHERE);
    fallback_note_success (&by, ID (2));
    abort_often (&by, 1, 1, 0);
    cr_assert_eq (fallback_choose (&by, ID (1), 0), FALLBACK_LOCAL);
    cr_assert_eq (fallback_choose (&by, ID (2), 0), FALLBACK_ANYWHERE);
}

Test (commands_fallback, one_probe_follows_the_pause_and_its_success_ends_it)
{
    fallback by = {0};
    abort_often (&by, 1, 100, 0);
    cr_assert_eq (fallback_choose (&by, ID (1), SECOND - 1), FALLBACK_LOCAL);
    cr_assert_eq (fallback_choose (&by, ID (1), SECOND), FALLBACK_PROBE);
    cr_assert_eq (fallback_choose (&by, ID (1), SECOND), FALLBACK_LOCAL);
    fallback_note_missed_probe (&by, ID (1));
    cr_assert_eq (fallback_choose (&by, ID (1), SECOND), FALLBACK_PROBE);
    abort_often (&by, 1, 1, SECOND);
    cr_assert_eq (fallback_choose (&by, ID (1), 3 * SECOND - 1), FALLBACK_LOCAL);
    cr_assert_eq (fallback_choose (&by, ID (1), 3 * SECOND), FALLBACK_PROBE);
    cr_assert_eq (fallback_choose (&by, ID (1), 4 * SECOND), FALLBACK_PROBE,
                  "the first one is slow");
    fallback_note_success (&by, ID (1));
    cr_assert_eq (fallback_choose (&by, ID (1), 4 * SECOND), FALLBACK_ANYWHERE);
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
        cr_assert_eq (fallback_choose (&by, ID (kind), MS),
                      kind ? FALLBACK_LOCAL : FALLBACK_ANYWHERE);
}

/* Run a command at time 0, and return true if it was sent to a remote host. It aborts there if it contains "bad". */
static bool try (fallback *by, const char *prefix, const char *name, int input)
{
    char line[100];
    snprintf (line, sizeof line, "%s%s in%c%c.txt", prefix, name, 'a' + input / 26,
              'a' + input % 26);
    const fallback_key key = fallback_key_of ((const char *const[]){"sh", "-c", line, NULL});
    if (fallback_choose (by, &key, 0) == FALLBACK_LOCAL)
        return false;
    if (strstr (line, "bad"))
        fallback_note_abort (by, &key, MS, 0);
    else
        fallback_note_success (by, &key);
    return true;
}

Test (commands_fallback, a_wrapper_does_not_join_the_commands_behind_it)
{
    const char *const wrappers[] = {"./", "timeout 9 ./", "make -s ", "conda run -n x sh -c "};
    for (size_t i = 0; i < sizeof wrappers / sizeof *wrappers; i++) {
        fallback by = {0};
        int n_bad = 0, n_other = 0, n_good = 0;
        for (int input = 0; input < 20; input++)
            n_bad += try (&by, wrappers[i], "bad", input);
        for (int input = 0; input < 100; input++) {
            n_bad += try (&by, wrappers[i], "bad", input);
            n_other += try (&by, wrappers[i], "badly", input);
            n_good += try (&by, wrappers[i], "good", input);
        }
        cr_assert (n_bad == FALLBACK_ABORTS && n_other == FALLBACK_ABORTS && n_good == 100,
                   "%s: %d %d %d", wrappers[i], n_bad, n_other, n_good);
    }
}

Test (commands_fallback, no_kind_grows_to_include_a_recent_success)
{
    fallback by = {0};
    int n_bad = 0;
    for (int input = 0; input < 100; input++) {
        cr_assert (try (&by, "make ", "good", input));
        n_bad += try (&by, "make ", "bad", input) + try (&by, "make ", "badly", input);
    }
    cr_assert_eq (n_bad, 2 * FALLBACK_ABORTS);
}

Test (commands_fallback, a_program_that_aborts_for_all_groups_of_inputs_stays_local)
{
    fallback by = {0};
    int n = 0;
    cr_assert (try (&by, "make ", "good", 0));
    for (int i = 0; i < 1000; i++)
        n += try (&by, "make ", "bad", i / 5);
    cr_assert_leq (n, 4 * FALLBACK_ABORTS);
}
