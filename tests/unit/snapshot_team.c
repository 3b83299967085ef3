/* snapshot/team: who takes part in a call. stress/team.c has the races. */
#include <criterion/criterion.h>
#include <pthread.h>
#include <stdatomic.h>

#include "snapshot/team.h"

enum { MEMBERS_MAX = 5 };

typedef struct meeting {
    pthread_barrier_t all_are_here;
    pthread_t caller;
    atomic_int n_calls[MEMBERS_MAX];
} meeting;

static void meet (void *context, uint32_t member, const void *waiter)
{
    meeting *of = context;
    if (member >= MEMBERS_MAX || (member == 0) != !!pthread_equal (pthread_self (), of->caller))
        __builtin_trap ();
    if (of->n_calls[member]) /* it may look twice */
        return;
    pthread_barrier_wait (&of->all_are_here);
    of->n_calls[member]++;
}

Test (team, each_member_takes_part_and_is_waited_for_as_the_size_changes)
{
    static const uint32_t sizes[] = {1, 3, 2, MEMBERS_MAX, 1, 4, 4};
    static pxi_team *volatile team; /* is never freed */
    cr_assert ((team = pxi_team_new (0)) && pxi_team_processors (team) >= 1);
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        meeting of = {.caller = pthread_self ()};
        pthread_barrier_init (&of.all_are_here, NULL, sizes[i]);
        pxi_team_offer *offer = pxi_team_open (team, NULL, sizes[i], meet, &of);
        meet (&of, 0, NULL);
        pxi_team_close (team, offer, NULL);
        for (uint32_t member = 0; member < MEMBERS_MAX; member++)
            cr_assert (of.n_calls[member] == (member < sizes[i]), "call %zu", i);
        pthread_barrier_destroy (&of.all_are_here);
    }
}
