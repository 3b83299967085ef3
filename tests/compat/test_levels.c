/* The protocol levels of peers: told in their own records, kept by the core, and without a trace in what they do. */
#include <criterion/criterion.h>

#include "../unit/core_rig.h"
#include "core/members/view.h"
#include "sim/world.h"

/* ---- one peer --------------------------------------------------------------------------------- */

static void hear_record (struct rig *rig, uint64_t from_id, const pxi_peer_record *records,
                         uint32_t n)
{
    pxi_message gossip = from (from_id, PXI_GOSSIP);
    gossip.from_incarnation = records[0].incarnation;
    gossip.records = records;
    gossip.n_records = n;
    hear (rig, gossip);
}

static uint32_t level_of (const struct rig *rig, uint64_t id)
{
    uint32_t level = 0;
    while (pxi_view_understands (pxi_view_find (rig->core, id), level + 1))
        level++;
    return level;
}

Test (levels, are_those_of_a_peers_own_record)
{
    struct rig rig = rig_new (1);
    pxi_peer_record records[] = {record_of (11), record_of (12)};
    hear_record (&rig, 11, records, 2);
    cr_expect_eq (level_of (&rig, 11), PXI_LEVEL_0_1_0, "a released peer says nothing");
    records[1].level = 3;
    hear_record (&rig, 12, &records[1], 1);
    cr_expect_eq (level_of (&rig, 12), 3, "a later peer may understand more than we do");
    records[1].level = 0;
    hear_record (&rig, 11, records, 2);
    cr_expect_eq (level_of (&rig, 12), 3, "a released peer that tells of it takes nothing away");
    records[1].incarnation++;
    hear_record (&rig, 12, &records[1], 1);
    cr_expect_eq (level_of (&rig, 12), PXI_LEVEL_0_1_0, "it was started again as an older version");
    rig_free (&rig);
}

/* A peer's record may come later than its work. */
Test (levels, are_told_with_work_too)
{
    struct rig rig = rig_new (1);
    pxi_message probe = probe_from (11, 1, NULL, 1);
    hear (&rig, probe);
    cr_expect_not (pxi_core_understands (rig.core, 11, PXI_LEVEL_SAID));
    probe.level = PXI_LEVEL_OUTPUT;
    hear (&rig, probe);
    cr_expect (pxi_core_understands (rig.core, 11, PXI_LEVEL_OUTPUT));
    cr_expect_not (pxi_core_understands (rig.core, 12, PXI_LEVEL_0_1_0), "nobody knows it");
    rig_free (&rig);
}

Test (levels, of_every_kind_that_release_0_1_0_has_are_the_first)
{
    for (pxi_message_kind kind = PXI_HELLO; kind <= PXI_SHARED; kind++)
        cr_expect_eq (pxi_message_level (kind), PXI_LEVEL_0_1_0, "%s", pxi_message_name (kind));
    cr_expect_eq (PXI_SHARED, 18, "released kinds keep their numbers");
}

Test (levels, of_every_kind_that_release_0_2_0_added_stay)
{
    for (int kind = 19; kind <= 26; kind++)
        cr_expect_eq (pxi_message_level ((pxi_message_kind)kind), kind <= 20 ? 7 : 4, "%s",
                      pxi_message_name ((pxi_message_kind)kind));
    cr_expect_eq (PXI_PROGRAM, 20);
    cr_expect_eq (PXI_HEIR, 26);
    cr_expect_geq (PXI_LEVEL, 8, "it takes large files");
}

/* Release 0.2.0 has one flag for it, and crashes when it sends as much to a peer with that. */
Test (levels, a_peer_says_that_it_takes_more_in_a_probe_by_a_flag_that_release_0_2_0_does_not_know)
{
    pxi_core_config config = pxi_core_config_default ();
    config.self = record_of (11);
    config.self.slots = 1;
    for (uint32_t level = PXI_LEVEL_0_1_0; level <= PXI_LEVEL; level++) {
        config.self.level = level;
        pxi_core *core = pxi_core_new (&config);
        cr_assert_eq (core->self.flags, level > PXI_LEVEL_0_1_0 ? PXI_PEER_RIDERS | PXI_PEER_EARLY |
                                                                      PXI_PEER_NEWS | PXI_PEER_DATA
                                                                : 0);
        pxi_core_free (&core);
    }
}

/* ---- a cluster of both ------------------------------------------------------------------------ */

enum { PEERS = 6 };

/* With a sink there is a hash of the trace. */
static void ignore_line (void *context, uint64_t now_ns, const char *who, const char *line)
{
    (void)context, (void)now_ns, (void)who, (void)line;
}

static void look_at_levels (const pxi_world *world, const pxi_world_peer *peers)
{
    pxi_peer_look looks[PEERS];
    for (uint32_t i = 0; i < PEERS; i++) {
        uint32_t n = pxi_core_peers (pxi_world_core (world, i), 0, looks, PEERS);
        cr_expect_eq (n, PEERS - 1);
        for (uint32_t j = 0; j < n; j++) {
            bool older = peers[looks[j].record.id - 1].older; /* ids count from 1 */
            cr_expect_eq (looks[j].record.level, older ? PXI_LEVEL_0_1_0 : PXI_LEVEL);
        }
    }
}

/* Play a tree on peers of which some are of release 0.1.0; return how many tasks have run. */
static uint64_t play (bool mixed)
{
    pxi_world_peer peers[PEERS] = {0};
    for (uint32_t i = 0; i < PEERS; i++)
        peers[i] =
            (pxi_world_peer){.slots = 2, .speed_permille = 1000, .older = mixed && i % 2 == 0};
    pxi_world_job job = {.peer = 1,
                         .at_ns = 2 * PXI_SECOND,
                         .tree = {.kind = PXI_TREE_RANDOM,
                                  .seed = 1,
                                  .depth_max = 4,
                                  .fan_min = 4,
                                  .fan_max = 4,
                                  .leaf = {PXI_LAW_CONSTANT, 10 * PXI_MS}}};
    pxi_world_report report;
    pxi_world_config config = pxi_world_config_one_job (3, peers, PEERS, &job);
    config.sink = ignore_line;
    pxi_world *world = pxi_world_new (&config);
    cr_assert_not_null (world);
    cr_expect (pxi_world_run_jobs (world, 60 * PXI_SECOND) && pxi_world_jobs_over (world));
    look_at_levels (world, peers);
    pxi_world_read (world, &report);
    pxi_world_free (&world);
    cr_expect_gt (report.stats.results_received, PEERS);
    return report.n_tasks_run;
}

Test (levels, are_known_to_all_and_a_mixed_cluster_does_the_same_work)
{
    cr_expect_eq (play (true), play (false));
}
