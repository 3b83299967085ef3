/* Two clusters with one key, hosts that move between them, and removed hosts (core/members/borders.c). */
#include <criterion/criterion.h>

#include "core/members/removals.h"
#include "leak.h"
#include "sim/world.h"

enum { SEEDS = 10, FIRST = 0, MEMBER, MOVED, SECOND, GUEST, PEERS };
#define BOTH(a, b) (1U << (a) | 1U << (b))

static pxi_world_peer peers[PEERS];
static pxi_world_config config;
static pxi_world *world;
static uint64_t now_ns;

static void pass (uint64_t s)
{
    now_ns += s * PXI_SECOND;
    cr_assert (pxi_world_run_until (world, now_ns));
}

static void fault (pxi_fault_kind kind, uint32_t peer, uint64_t for_s)
{
    pxi_world_fault (
        world, &(pxi_fault){
                   .kind = kind, .peer = peer, .at_ns = now_ns, .duration_ns = for_s * PXI_SECOND});
}

/* Return the peers in the view of one, with itself, as a bit each. */
static uint32_t known_to (uint32_t peer)
{
    pxi_peer_look looks[PEERS];
    uint32_t known = 1U << peer;
    for (uint32_t n = pxi_core_peers (pxi_world_core (world, peer), 0, looks, PEERS); n--;)
        known |= 1U << (looks[n].record.id - 1);
    return known;
}

static void expect_cluster (uint32_t members)
{
    for (uint32_t peer = 0; peer < PEERS; peer++) {
        if (members & 1U << peer)
            cr_assert_eq (known_to (peer) & ~(1U << GUEST), members, "w%u knows %#x with seed %u",
                          peer + 1, known_to (peer), (unsigned)config.seed);
    }
}

static void begin (uint64_t seed)
{
    for (uint32_t i = 0; i < PEERS; i++)
        peers[i] = (pxi_world_peer){.slots = 1, .speed_permille = 1000, .anchor = FIRST + 1};
    peers[FIRST].anchor = peers[SECOND].anchor = PXI_ANCHOR_NONE;
    peers[GUEST].guest = peers[GUEST].absent = true;
    config = pxi_world_config_default ();
    config.seed = seed;
    config.n_peers = PEERS;
    config.peers = peers;
    config.unchecked = true;
    config.calm_ns = 10000 * PXI_SECOND;
    world = pxi_world_new (&config);
    now_ns = 0;
    pass (5);
    expect_cluster (BOTH (FIRST, MEMBER) | 1U << MOVED);
}

static void end (void)
{
    pxi_world_free (&world);
    TEST_NO_LEAKS ();
}

static void restart (uint32_t peer, uint32_t anchor)
{
    fault (PXI_FAULT_CRASH, peer, 0);
    pass (config.seed % 5);
    peers[peer].anchor = anchor;
    fault (PXI_FAULT_START, peer, 0);
}

static void join (uint32_t peer, uint32_t other, uint32_t anchor)
{
    const pxi_event event = {
        .kind = PXI_EV_JOIN, .address = pxi_world_address (world, other), .anchor = anchor};
    pxi_world_operate (world, peer, &event);
}

Test (borders, a_cluster_that_looks_for_a_moved_host_does_not_draw_it_back)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin (seed);
        restart (MOVED, SECOND + 1);
        pass (120);
        expect_cluster (BOTH (FIRST, MEMBER));
        expect_cluster (BOTH (SECOND, MOVED));
        end ();
    }
}

Test (borders, a_host_that_joins_nobody_any_more_stays_alone)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin (seed);
        restart (MOVED, PXI_ANCHOR_NONE);
        pass (120);
        expect_cluster (BOTH (FIRST, MEMBER));
        expect_cluster (1U << MOVED);
        end ();
    }
}

Test (borders, a_host_with_the_same_anchor_is_found_again)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin (seed);
        restart (FIRST, PXI_ANCHOR_NONE);
        pass (30);
        expect_cluster (BOTH (FIRST, MEMBER) | 1U << MOVED);
        end ();
    }
}

Test (borders, a_saved_address_is_joined_only_with_its_anchor)
{
    begin (1);
    join (MEMBER, SECOND, FIRST + 1);
    pass (30);
    expect_cluster (1U << SECOND);
    join (MOVED, SECOND, PXI_ANCHOR_NONE);
    pass (10);
    expect_cluster (BOTH (FIRST, MEMBER) | BOTH (MOVED, SECOND));
    end ();
}

Test (borders, a_running_peer_moves_and_comes_back)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin (seed);
        for (uint32_t to = SECOND, turn = 0; turn < 2; turn++, to = FIRST) {
            cr_assert (pxi_core_may_move (pxi_world_core (world, MOVED)));
            pxi_world_operate (world, MOVED,
                               &(pxi_event){.kind = PXI_EV_ANCHOR, .anchor = to + 1, .flag = true});
            join (MOVED, to, 0);
            pass (120);
            expect_cluster (BOTH (FIRST, MEMBER) | (to == FIRST ? 1U << MOVED : 0));
            expect_cluster (1U << SECOND | (to == SECOND ? 1U << MOVED : 0));
        }
        end ();
    }
}

Test (borders, a_guest_uses_two_clusters_and_leaves_them_apart)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin (seed);
        fault (PXI_FAULT_START, GUEST, 0);
        pass (seed % 3);
        join (GUEST, SECOND, 0);
        pass (60);
        cr_assert_eq (known_to (GUEST), (1U << PEERS) - 1);
        expect_cluster (BOTH (FIRST, MEMBER) | 1U << MOVED);
        expect_cluster (1U << SECOND);
        end ();
    }
}

static void tell_removals (const pxi_removals *removals, uint32_t peer)
{
    pxi_world_operate (world, peer, &(pxi_event){.kind = PXI_EV_REMOVALS, .removals = removals});
}

/* The second peer hears of the removal late, and tells the first one of the removed peer meanwhile. */
Test (borders, a_removed_host_is_forgotten_until_it_is_added_again)
{
    static pxi_removals removed = {.n = 1};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin (seed);
        removed.all[0] = seed % 2 ? (pxi_removal){.name = "w3"}
                                  : (pxi_removal){.address = pxi_world_address (world, MOVED)};
        tell_removals (&removed, FIRST);
        cr_assert_eq (known_to (FIRST), BOTH (FIRST, MEMBER));
        pass (20);
        cr_assert_eq (known_to (FIRST), BOTH (FIRST, MEMBER));
        tell_removals (&removed, MEMBER);
        restart (MOVED, FIRST + 1);
        pass (60);
        expect_cluster (BOTH (FIRST, MEMBER));
        expect_cluster (1U << MOVED);
        tell_removals (NULL, FIRST);
        tell_removals (NULL, MEMBER);
        pass (10);
        expect_cluster (BOTH (FIRST, MEMBER) | 1U << MOVED);
        end ();
    }
}

Test (borders, the_later_entry_of_a_host_counts_in_any_order)
{
    const pxi_removal entries[] = {{.name = "a", .stamp = 1},
                                   {.name = "a", .stamp = 2, .is_undone = true},
                                   {.name = "a", .stamp = 2}};
    for (uint32_t first = 0; first < 3; first++) {
        pxi_removals list = {0};
        for (uint32_t i = 0; i < 3; i++)
            pxi_removals_add (&list, &entries[(first + i) % 3]);
        cr_expect_eq (list.n, 1);
        cr_expect_not (pxi_removals_bar (&list, "a", &(pxi_address){0}));
    }
}

Test (borders, a_full_list_drops_its_oldest_entry)
{
    pxi_removals list = {0};
    pxi_removal entry = {.address.kind = 4};
    for (int port = 1; port <= PXI_REMOVALS_MAX + 1; port++) {
        entry.stamp = entry.address.port = (uint16_t)port;
        cr_assert (pxi_removals_add (&list, &entry));
    }
    cr_expect_not (pxi_removals_bar (&list, "", &(pxi_address){.kind = 4, .port = 1}));
    cr_expect (pxi_removals_bar (&list, "", &(pxi_address){.kind = 4, .port = 2}));
}
