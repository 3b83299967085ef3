/* A need goes with every subtask, so it also keeps the subtasks of remote tasks on the chosen hosts. It names the
 * excluded hosts. If their names are too long, it limits the rank instead. The order is
 * always that of the ranks, so both ways choose the same hosts. */
#include "peer-bench/scaling/hosts.h"

#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "base/print.h"

enum { NAMES_SIZE_MAX = PXI_NEED_SIZE / 2 /* the rest is for the program's own need */ };

typedef enum group { USABLE, UNABLE, BESIDE } group;

static group group_of (const member *of, bool has_stand_ins)
{
    const px_bystander_cause cause = of->unused.cause;
    if (of->is_local && !has_stand_ins)
        return BESIDE;
    return of->has_worked || !cause || cause == PX_BYSTANDER_LATE || cause == PX_BYSTANDER_UNMET
               ? USABLE
               : UNABLE;
}

bool hosts_were_busy (const records *all)
{
    for (size_t i = 0; i < all->n_members; i++) {
        const member *at = &all->members[i];
        const px_bystander_cause cause = at->unused.cause;
        if (!at->has_worked && (cause == PX_BYSTANDER_BUSY || cause == PX_BYSTANDER_SILENT ||
                                (cause == PX_BYSTANDER_UNFIT && !*at->unused.why)))
            return true;
    }
    return false;
}

void hosts_reconsider (records *all, const records *again)
{
    for (size_t i = 0; i < again->n_members; i++) {
        member *before = records_find (all, again->members[i].unused.peer_name);
        if (before && group_of (&again->members[i], true) == USABLE)
            before->unused.cause = 0;
    }
}

void hosts_drop_silent (records *all)
{
    bool is_known = false;
    for (size_t i = 0; i < all->n_members; i++)
        is_known |= *all->members[i].address != '\0';
    for (size_t i = 0; i < all->n_members && is_known; i++) {
        member *at = &all->members[i];
        if (*at->address && at->unused.cause == PX_BYSTANDER_SILENT)
            at->unused.cause = 0;
        else if (!*at->address && !at->has_worked && group_of (at, true) == USABLE)
            at->unused.cause = PX_BYSTANDER_SILENT;
    }
}

static uint64_t rank_of (const member *of)
{
    return pxi_need_rank (of->unused.peer_name, false);
}

static int by_group_and_rank (const void *one, const void *other, void *has_stand_ins)
{
    const group a = group_of (one, *(bool *)has_stand_ins),
                b = group_of (other, *(bool *)has_stand_ins);
    return a != b ? (int)a - (int)b
                  : (rank_of (one) > rank_of (other)) - (rank_of (one) < rank_of (other));
}

host_order hosts_order (records *all)
{
    host_order order = {.own_slots = all->own_slots, .usable = all->members, .has_stand_ins = true};
    for (size_t i = 0; i < all->n_members; i++)
        order.has_stand_ins &= all->members[i].is_local;
    if (all->n_members)
        qsort_r (all->members, all->n_members, sizeof *all->members, by_group_and_rank,
                 &order.has_stand_ins);
    for (size_t i = 0; i < all->n_members; i++) {
        const member *at = &all->members[i];
        const group in = group_of (at, order.has_stand_ins);
        order.n_usable += in == USABLE;
        order.n_unable += in == UNABLE;
        order.n_beside += in == BESIDE;
        if (in == BESIDE && at->has_worked) /* the peers of a host share its CPUs */
            order.own_slots = (uint32_t)pxi_max (order.own_slots, at->slots);
    }
    return order;
}

const member *hosts_find_silent (const host_order *in)
{
    for (uint32_t i = in->n_usable; i < in->n_usable + in->n_unable; i++) {
        if (in->usable[i].unused.cause == PX_BYSTANDER_SILENT)
            return &in->usable[i];
    }
    return NULL;
}

uint32_t hosts_double (uint32_t n_hosts, uint32_t counts[STEPS_MAX])
{
    uint32_t n = 0;
    for (uint32_t count = 1; count < n_hosts && n < STEPS_MAX - 1; count *= 2)
        counts[n++] = count;
    counts[n] = n_hosts;
    return n + 1;
}

uint32_t hosts_add_baseline (uint32_t counts[STEPS_MAX], uint32_t n)
{
    if (n != 1 || counts[0] == 1)
        return n;
    counts[1] = counts[0];
    counts[0] = 1;
    return 2;
}

host_choice hosts_choose (const host_order *from, uint32_t n_hosts)
{
    host_choice chosen = {
        .n_hosts = n_hosts, .n_members = n_hosts - (from->own_slots > 0), .slots = from->own_slots};
    pxi_printer names = {chosen.need, sizeof chosen.need, 0};
    for (uint32_t i = 0; i < from->n_usable + from->n_unable; i++) {
        if (i < chosen.n_members)
            chosen.slots += from->usable[i].slots;
        else
            pxi_print (&names, "%sname!=%s", names.needed ? " " : "",
                       from->usable[i].unused.peer_name);
    }
    if (names.needed > NAMES_SIZE_MAX)
        pxi_format (chosen.need, sizeof chosen.need, PXI_NEED_RANK "<=%llu",
                    chosen.n_members
                        ? (unsigned long long)rank_of (&from->usable[chosen.n_members - 1])
                        : 0);
    return chosen;
}

uint32_t hosts_used (const host_order *from, const host_choice *chosen, const records *run,
                     const member **other)
{
    uint32_t n = 0;
    bool has_worked_here = run->has_worked_here;
    *other = NULL;
    for (size_t i = 0; i < run->n_members; i++) {
        const member *at = &run->members[i];
        const bool is_beside = group_of (at, from->has_stand_ins) == BESIDE;
        has_worked_here |= at->has_worked && is_beside;
        if (!at->has_worked || is_beside)
            continue;
        uint32_t place = 0;
        while (place < chosen->n_members &&
               strcmp (from->usable[place].unused.peer_name, at->unused.peer_name) != 0)
            place++;
        if (place < chosen->n_members)
            n++;
        else
            *other = at;
    }
    /* A parallel loop that stays on this host submits no job. */
    return n + (from->own_slots && (has_worked_here || !n));
}
