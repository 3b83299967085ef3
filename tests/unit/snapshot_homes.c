/* snapshot/homes: every chunk is picked once, and hosts keep their ranges. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "snapshot/homes.h"

enum { CHUNKS = 120 };
static const px_peer_other hosts[] = {
    {.id = 1, .slots = 2}, {.id = 2, .slots = 2}, {.id = 3, .slots = 1}};

/* Hosts take chunks in the order of the digits in `turns`. */
static void run_call (pxi_homes *homes, const char *turns, char owners[CHUNKS])
{
    bool is_waiting[CHUNKS];
    memset (is_waiting, true, sizeof is_waiting);
    pxi_homes_update (homes, 1, hosts, 3);
    pxi_homes_divide (homes, CHUNKS, 0, true);
    for (size_t i = 0, index; i < CHUNKS; i++) {
        const char turn = turns[i % strlen (turns)];
        cr_assert (pxi_homes_pick (homes, (uint64_t)(turn - '0'), is_waiting, false, &index) &&
                   is_waiting[index]);
        is_waiting[index] = false;
        owners[index] = turn;
        pxi_homes_count (homes, (uint64_t)(turn - '0'), i);
    }
    pxi_homes_learn (homes, 1, 1);
}

Test (homes, a_host_gets_the_same_chunks_in_any_order_of_requests)
{
    pxi_homes homes = {0};
    char first[CHUNKS], second[CHUNKS];
    run_call (&homes, "011223", first);
    run_call (&homes, "321021", second);
    cr_assert_arr_eq (first, second, CHUNKS);
}

Test (homes, ranges_follow_the_speeds_of_hosts)
{
    pxi_homes homes = {0};
    char owners[CHUNKS];
    for (int i = 0; i < 12; i++)
        run_call (&homes, "013333", owners);
    const int shares[] = {20, 20, 0, 80};
    for (int i = 0, begin = 0; i < 4; begin = (int)homes.all[i++].end)
        cr_assert_leq (abs ((int)homes.all[i].end - begin - shares[i]), 2 * (int)homes.all[i].slots,
                       "host %d", i);
}

Test (homes, a_small_difference_moves_no_range)
{
    pxi_homes homes = {0};
    char first[CHUNKS], last[CHUNKS], turns[CHUNKS + 1] = "";
    run_call (&homes, "011223", first);
    memcpy (turns, first, CHUNKS);
    turns[CHUNKS - 1] = turns[CHUNKS - 2] = '0';
    for (int i = 0; i < 12; i++)
        run_call (&homes, turns, last);
    run_call (&homes, "011223", last);
    cr_assert_arr_eq (first, last, CHUNKS);
}

Test (homes, no_chunk_is_lost_if_hosts_change_and_give_chunks_back)
{
    pxi_homes homes = {0};
    uint64_t chance = 1;
    for (size_t n = 0; n <= CHUNKS; n++) {
        bool is_waiting[CHUNKS];
        size_t index, n_done = 0;
        memset (is_waiting, true, sizeof is_waiting);
        pxi_homes_update (&homes, 2, hosts + n % 2, n % 3);
        pxi_homes_divide (&homes, n, n % 4, n % 5 != 0);
        while (pxi_homes_pick (&homes, (chance = pxi_mix64 (chance + 1)) % 5, is_waiting, false,
                               &index)) {
            cr_assert (index < n && is_waiting[index]);
            is_waiting[index] = false;
            pxi_homes_count (&homes, chance % 5, 1);
            n_done++;
            if (chance % 3 == 0 && !is_waiting[index = chance / 15 % n]) {
                is_waiting[index] = true;
                pxi_homes_give_back (&homes, index);
                n_done--;
            }
        }
        cr_assert_eq (n_done, n);
        pxi_homes_learn (&homes, 1, 1);
    }
}

/* Each slot runs a chunk in one step, from the host's `starts` on. Return how many chunks workers have run of other
 * ranges. Each first one of these would have to wait for 10 steps. */
static size_t run_timed_call (pxi_homes *homes, const uint64_t starts[4], uint64_t *n_steps)
{
    bool is_waiting[CHUNKS];
    size_t n_done = 0, n_foreign = 0, index;
    memset (is_waiting, true, sizeof is_waiting);
    pxi_homes_update (homes, 1, hosts, 3);
    pxi_homes_divide (homes, CHUNKS, 0, true);
    for (*n_steps = 1; n_done < CHUNKS; ++*n_steps) {
        for (const pxi_home *home = homes->all; home < homes->all + homes->n; home++) {
            for (uint32_t i = 0;
                 i<home->slots && * n_steps> starts[home->peer] &&
                 pxi_homes_pick (homes, home->peer, is_waiting,
                                 home->peer && pxi_homes_is_late (homes, *n_steps), &index);
                 i++) {
                is_waiting[index] = false;
                n_done++;
                n_foreign += home->peer && (index < home[-1].end || index >= home->end);
                pxi_homes_note_wait (homes, home->peer, index, 10);
                pxi_homes_count (homes, home->peer, *n_steps);
            }
        }
    }
    pxi_homes_learn (homes, 1, 1);
    return n_foreign;
}

Test (homes, workers_keep_to_their_ranges_if_moving_is_slow_and_ranges_follow_the_times)
{
    const uint64_t starts[] = {12, 0, 0, 6};
    pxi_homes homes = {0};
    uint64_t n_steps;
    cr_assert_gt (run_timed_call (&homes, starts, &n_steps), 10, "until the cost is known");
    for (int i = 0; i < 10; i++)
        cr_assert_eq (run_timed_call (&homes, starts, &n_steps), 0, "call %d", i);
    cr_assert_leq (n_steps, 26, "23 would be perfect");
}

Test (homes, workers_help_if_a_call_takes_much_longer_than_the_last)
{
    pxi_homes homes = {0};
    uint64_t n_steps;
    run_timed_call (&homes, (const uint64_t[]){12, 0, 0, 6}, &n_steps);
    cr_assert_gt (run_timed_call (&homes, (const uint64_t[]){0, 1000, 0, 0}, &n_steps), 0);
    cr_assert_lt (n_steps, 45, "30 would be perfect, and the local host alone would need 60");
}

Test (homes, a_worker_has_kept_up_after_half_of_its_range)
{
    pxi_homes homes = {0};
    pxi_homes_update (&homes, 1, (const px_peer_other[]){{.id = 7, .slots = 1}}, 1);
    pxi_homes_divide (&homes, 8, 0, true);
    for (int i = 0; i < 3; i++) {
        cr_assert (!pxi_homes_has_kept_up (&homes, 7), "after %d chunks", i);
        pxi_homes_count (&homes, 7, 1);
    }
    cr_assert (pxi_homes_has_kept_up (&homes, 7));
    cr_assert (!pxi_homes_has_kept_up (&homes, 8), "an unknown host");
}
