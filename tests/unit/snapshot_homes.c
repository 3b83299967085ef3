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
        cr_assert (pxi_homes_pick (homes, (uint64_t)(turn - '0'), is_waiting, &index) &&
                   is_waiting[index]);
        is_waiting[index] = false;
        owners[index] = turn;
        pxi_homes_count (homes, (uint64_t)(turn - '0'));
    }
    pxi_homes_learn (homes);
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
        while (pxi_homes_pick (&homes, (chance = pxi_mix64 (chance + 1)) % 5, is_waiting, &index)) {
            cr_assert (index < n && is_waiting[index]);
            is_waiting[index] = false;
            pxi_homes_count (&homes, chance % 5);
            n_done++;
            if (chance % 3 == 0 && !is_waiting[index = chance / 15 % n]) {
                is_waiting[index] = true;
                pxi_homes_give_back (&homes, index);
                n_done--;
            }
        }
        cr_assert_eq (n_done, n);
        pxi_homes_learn (&homes);
    }
}
