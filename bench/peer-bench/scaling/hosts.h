/* Which hosts a run with a given number of hosts gets. Pure functions. */
#ifndef BENCH_PEER_BENCH_SCALING_HOSTS_H
#define BENCH_PEER_BENCH_SCALING_HOSTS_H

#include "core/need.h"
#include "peer-bench/scaling/records.h"

enum { STEPS_MAX = 32 };

/* The hosts in the order in which they are added: this host, if the program runs tasks on it, and then `usable`. */
typedef struct host_order {
    uint32_t own_slots; /* 0 = this host stays free */
    /* The usable members, then those that cannot run the program, then the other peers of this host. */
    const member *usable;
    uint32_t n_usable, n_unable, n_beside;
    bool has_stand_ins; /* there is no other host, so peers of this host count as hosts */
} host_order;

/* Return true if a member was unused for a reason that may pass: it was busy, slow to answer, or gave none. */
bool hosts_were_busy (const records *all);
/* Make the members usable that a second run has used, or has not missed. */
void hosts_reconsider (records *all, const records *again);
/* Leave out the members that have neither worked nor answered peer-bench, and keep those that were only slow to answer
 * the program. If no member has an address, the program has a cluster of its own, and nothing changes. */
void hosts_drop_silent (records *all);
/* Sort the members of a run on all hosts, to which the result then points. */
host_order hosts_order (records *all);
static inline uint32_t hosts_count (const host_order *of)
{
    return of->n_usable + (of->own_slots > 0);
}
/* Return a member that was left out because it does not respond; NULL = there is none. */
const member *hosts_find_silent (const host_order *in);
/* Write 1, 2, 4, ... and `n_hosts` itself. Return how many numbers these are. */
uint32_t hosts_double (uint32_t n_hosts, uint32_t counts[STEPS_MAX]);
/* Put 1 before a single larger number, since a diagnosis compares two rows. Return how many numbers there are then. */
uint32_t hosts_add_baseline (uint32_t counts[STEPS_MAX], uint32_t n);

/* The first hosts of the order. */
typedef struct host_choice {
    uint32_t n_hosts, n_members, slots;
    char need[PXI_NEED_SIZE]; /* that only they match; "" = all hosts do */
} host_choice;

host_choice hosts_choose (const host_order *from, uint32_t n_hosts);
/* Return how many of the chosen hosts have worked in a run. *other becomes a further host that has worked,
 * or NULL. */
uint32_t hosts_used (const host_order *from, const host_choice *chosen, const records *run,
                     const member **other);

#endif
