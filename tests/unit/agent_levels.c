/* The tree of parallel loops: its lines in --px-report, and its part of a job's description. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "agent/description.h"
#include "agent/monitor/levels.h"
#include "agent/monitor/state.h"
#include "agent/state.h"
#include "base/print.h"

static pxi_levels *levels;

static void make_levels (void)
{
    levels = pxi_levels_new ();
    cr_assert (levels);
}

TestSuite (levels, .init = make_levels);

static void take_line (void *printer, px_log_level level, const char *scope, const char *text)
{
    pxi_print (printer, "%s\n", text);
}

static void expect_report (const char *expected)
{
    char text[4096] = "";
    pxi_printer printer = {text, sizeof text, 0};
    pxi_log_sink log;
    pxi_log_init (&log, take_line, &printer, PX_LOG_NOTICE);
    pxi_levels_report (levels, &log);
    pxi_log_end (&log, 10 * PXI_LOG_DELIVER_NS);
    pxi_log_fini (&log);
    cr_expect_str_eq (text, expected);
}

/* Return the description as another peer reads it. */
static const pxi_description *describe (void)
{
    static pxi_description made, parsed;
    pxi_levels_describe (levels, "home", &made);
    char *text = pxi_description_print (&made, false);
    cr_assert (pxi_description_parse (text, &parsed));
    free (text);
    cr_expect_arr_eq (parsed.loops, made.loops, sizeof made.loops);
    return &parsed;
}

static const char *numbered (uint32_t number)
{
    static char name[16];
    pxi_format (name, sizeof name, "n%u", number);
    return name;
}

Test (levels, inner_loops_follow_their_parent_even_if_it_comes_later)
{
    pxi_level_count (pxi_levels_find (levels, "step", "sweep", 1), "bert", 0, 30);
    expect_report ("step: 30 of 30 items (100.0 %) ran remotely, in 0 calls\n"
                   "  by host: bert (30)\n");
    pxi_level_count (pxi_levels_find (levels, "sweep", "", 0), NULL, 1, 1);
    pxi_level_count (pxi_levels_find (levels, "step", "", 0), NULL, 3, 6);
    pxi_level_count (pxi_levels_find (levels, "empty", "", 0), NULL, 1, 0);
    pxi_level_count (pxi_levels_find (levels, "sweep", "", 0), "anna", 0, 3);
    pxi_level_count (pxi_levels_find (levels, "sum", "sweep", 1), NULL, 1, 7);
    pxi_level_count (pxi_levels_find (levels, "cell", "step", 2), NULL, 2, 9);
    pxi_level_count (pxi_levels_find (levels, "step", "sweep", 1), "anna", 3, 10);
    expect_report ("sweep: 3 of 4 items (75.0 %) ran remotely, in 1 call\n"
                   "  by host: this host (1, master of 1 call), anna (3)\n"
                   "  step: 40 of 40 items (100.0 %) ran remotely, in 3 calls\n"
                   "    by host: anna (10, master of 3 calls), bert (30)\n"
                   "    cell: 0 of 9 items (0.0 %) ran remotely, in 2 calls\n"
                   "  sum: 0 of 7 items (0.0 %) ran remotely, in 1 call\n"
                   "step: 0 of 6 items (0.0 %) ran remotely, in 3 calls\n");
    cr_expect_str_eq (describe ()->loops[0].hosts[0].peer, "home");
}

Test (levels, a_hundred_hosts_take_one_line)
{
    pxi_level *level = pxi_levels_find (levels, "wide", "", 0);
    for (uint32_t i = 1; i <= 100; i++)
        pxi_level_count (level, numbered (i), i == 2, i);
    expect_report ("wide: 5050 of 5050 items (100.0 %) ran remotely, in 1 call\n"
                   "  by host: n2 (2, master of 1 call), n100 (100), n99 (99), n98 (98), n97 (97), "
                   "n96 (96), n95 (95), n94 (94), 92 more hosts (4369)\n");
    cr_expect_eq (describe ()->loops[0].n_hosts, 100);
}

Test (levels, the_submitter_is_listed_once_if_it_works_for_a_worker)
{
    static struct pxi_look look;
    static pxi_agent agent = {.name = "home", .look = &look};
    pxi_levels_show (&agent, levels);
    pxi_level *level = pxi_levels_find (pxi_levels_shown (&agent), "step", "sweep", 1);
    pxi_level_count (level, NULL, 1, 4);
    pxi_level_count (level, "anna", 1, 1);
    pxi_level_count (level, "home", 0, 3);
    expect_report ("step: 1 of 8 items (12.5 %) ran remotely, in 2 calls\n"
                   "  by host: this host (7, master of 1 call), anna (1, master of 1 call)\n");
}

Test (levels, names_stay_text)
{
    for (int i = 0; i < 2; i++)
        pxi_level_count (pxi_levels_find (levels, "\033[2J\n%s\"", "", 0), "a\xff\v", 0, 1);
    expect_report ("?[2J?%s\": 2 of 2 items (100.0 %) ran remotely, in 0 calls\n"
                   "  by host: a?? (2)\n");
    cr_expect_eq (describe ()->n_loops, 1);
}

Test (levels, a_full_tree_describes_its_remote_loops_and_keeps_their_totals)
{
    for (uint32_t i = 0; i < PXI_LEVELS_MAX - 1; i++)
        pxi_level_count (pxi_levels_find (levels, numbered (i), "", 0), NULL, 1, 10000 + i);
    for (uint32_t i = 0; i < PXI_LEVEL_HOSTS_MAX + 5; i++)
        pxi_level_count (pxi_levels_find (levels, "inner", "n7", 1), numbered (i), 0, 1);
    cr_expect_null (pxi_levels_find (levels, "further", "", 0));
    const pxi_description *got = describe ();
    cr_expect_eq (got->n_loops_cut, PXI_LEVELS_MAX - PXI_LOOP_LEVELS_MAX);
    cr_expect_str_eq (got->loops[0].point, "n7");
    cr_expect_eq (got->loops[1].n_items, PXI_LEVEL_HOSTS_MAX + 5);
    cr_expect_str_eq (got->loops[PXI_LOOP_LEVELS_MAX - 1].point, numbered (PXI_LEVELS_MAX - 2));
}

Test (levels, a_deep_recursion_is_described_from_its_top)
{
    for (uint32_t depth = 32; depth--;)
        pxi_level_count (pxi_levels_find (levels, "sort", depth ? "sort" : "", depth), "anna", 1,
                         depth);
    const pxi_description *got = describe ();
    for (uint32_t i = 0; i < PXI_LOOP_LEVELS_MAX; i++)
        cr_expect (got->loops[i].depth == i && got->loops[i].n_items == i);
}

Test (levels, malformed_loops_of_another_peer_are_bounded)
{
    static pxi_description got;
    cr_assert (pxi_description_parse (
        "{\"version\":1,\"loops_cut\":-4,\"loops\":[{\"depth\":9999999999,"
        "\"hosts\":[1,2,3,4,5,6,7,8,9]},2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17]}",
        &got));
    cr_expect (got.n_loops == PXI_LOOP_LEVELS_MAX && got.n_loops_cut == 1);
    cr_expect_lt (got.loops[0].depth, PXI_LOOP_LEVELS_MAX);
    cr_expect_eq (pxi_loop_level_n_listed (&got.loops[0]), PXI_LOOP_HOSTS_MAX);
}

Test (levels, a_missing_tree_adds_no_key_to_a_description)
{
    static pxi_description made;
    pxi_level_count (pxi_levels_find (NULL, "step", "", 0), "anna", 1, 1);
    pxi_levels_report (NULL, NULL);
    pxi_levels_describe (NULL, "home", &made);
    char *text = pxi_description_print (&made, false);
    cr_expect_null (strstr (text, "loops"));
    free (text);
}

Test (levels, the_deepest_level_of_a_recursion_is_listed_once)
{
    const pxi_level *deepest = pxi_levels_find (levels, "child/32", "child/31", 31);
    cr_expect_eq (pxi_levels_find (levels, "child/32", "child/32", 31), deepest);
}
