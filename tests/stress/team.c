/* Short calls of a team, which members join late or miss. Plain memory passes between the caller and the members, and
 * the totals of a reduction between the members. */
#include <stdio.h>
#include <stdlib.h>

#include "snapshot/loop.h"
#include "snapshot/team.h"

enum { CALLS = 3000, ITEMS = 50, MEMBERS_MAX = 4 };

static int64_t input, outputs[ITEMS];

static int run (void *context, int64_t begin, int64_t end, void *total)
{
    *(int64_t *)total = outputs[begin] = input + begin;
    return 0;
}

static void *make_total (void *context)
{
    return malloc (sizeof (int64_t));
}

static int combine (void *context, void *total, void *part)
{
    *(int64_t *)total += *(int64_t *)part;
    return 0;
}

static void free_total (void *context, void *total)
{
    free (total);
}

static void work (void *context, uint32_t member, const void *waiter)
{
    pxi_loop *loop = context;
    for (uint64_t unit; (unit = loop->work->next++) < ITEMS;)
        pxi_loop_run (loop, unit, unit + 1);
}

int main (void)
{
    static const px_loop def = {.size = sizeof def,
                                .end = ITEMS,
                                .run = run,
                                .make_total = make_total,
                                .combine = combine,
                                .free_total = free_total};
    pxi_team *team = pxi_team_new (0);
    int n_wrong = 0;
    for (input = 0; input < CALLS; input++) {
        pxi_loop loop;
        void *total;
        if (!team || !pxi_loop_begin (&loop, &def, 1))
            return 1;
        /* The first calls have few enough threads to spin. */
        pxi_team_offer *offer = pxi_team_open (
            team, NULL, input < CALLS / 2 ? 2 : 1 + (uint32_t)input % MEMBERS_MAX, work, &loop);
        work (&loop, 0, NULL);
        pxi_team_close (team, offer, NULL);
        n_wrong += pxi_loop_end (&loop, &total) != PX_OK || !total ||
                   *(int64_t *)total != ITEMS * input + ITEMS * (ITEMS - 1) / 2;
        for (int64_t i = 0; i < ITEMS; i++)
            n_wrong += outputs[i] != input + i;
        free (total);
    }
    printf ("%d wrong\n", n_wrong);
    return n_wrong != 0;
}
