/* An undone removal keeps its entry, or a peer with an older list would remove the host again. */
#include "core/members/removals.h"

#include "base/assert.h"

bool pxi_removal_matches (const pxi_removal *removal, const char *name, const pxi_address *address)
{
    pxi_address removed = removal->address;
    if (!removed.port)
        removed.port = address->port;
    return (name[0] && strcmp (removal->name, name) == 0) ||
           (address->kind && pxi_address_same (&removed, address));
}

bool pxi_removals_bar (const pxi_removals *removals, const char *name, const pxi_address *address)
{
    for (uint32_t i = 0; removals && i < removals->n; i++) {
        if (!removals->all[i].is_undone && pxi_removal_matches (&removals->all[i], name, address))
            return true;
    }
    return false;
}

/* With equal stamps, the host stays in the cluster. */
static bool is_later (const pxi_removal *one, const pxi_removal *other)
{
    return one->stamp != other->stamp ? one->stamp > other->stamp
                                      : one->is_undone && !other->is_undone;
}

/* Return the entry that `removal` competes with: that of the same host, or the oldest of a full list. NULL = none. */
static pxi_removal *find_rival (pxi_removals *removals, const pxi_removal *removal)
{
    pxi_removal *oldest = removals->all;
    for (pxi_removal *known = removals->all; known < removals->all + removals->n; known++) {
        if (strcmp (known->name, removal->name) == 0 &&
            pxi_address_same (&known->address, &removal->address))
            return known;
        if (known->stamp < oldest->stamp)
            oldest = known;
    }
    return removals->n == PXI_REMOVALS_MAX ? oldest : NULL;
}

bool pxi_removals_add (pxi_removals *removals, const pxi_removal *removal)
{
    PXI_ASSERT (removals->n <= PXI_REMOVALS_MAX);
    PXI_ASSERT (removal->name[0] || removal->address.kind);
    pxi_removal *rival = find_rival (removals, removal);
    if (rival && !is_later (removal, rival))
        return false;
    *(rival ? rival : &removals->all[removals->n++]) = *removal;
    return true;
}
