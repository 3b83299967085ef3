/* Buffers and nodes that remote items have moved to another owner, as by a swap, for objects.hpp. Before the submitter
 * reads the objects, it takes this memory from its old owners. The new owners then receive it, so all pointers into it
 * hold as after a local run. */
#ifndef PEEREXEC_MOVES_HPP
#define PEEREXEC_MOVES_HPP

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <unordered_set>
#include <vector>

namespace px::detail
{
/* A variable whose address identifies a type. */
template <class T> inline char type_tag;

struct moves {
    /* The address of some memory, and that of its owner. */
    using place = std::array<uintptr_t, 2>;
    static constexpr uintptr_t address_min = 1 << 16; /* a lower one stands for no memory */

    std::unordered_set<uintptr_t> old; /* the addresses of the old places: only these can move */
    std::vector<place> places;         /* on the remote host, in the order of serialization */
    std::map<place, size_t> wanted;    /* the indices of those whose memory has not been found */
    std::set<place> kept;              /* the old places that the remote host has, too */
    std::map<std::pair<size_t, uintptr_t>, std::shared_ptr<void>> taken; /* by index and type */
    std::vector<std::function<void ()>> takes; /* that wait until no serialize () is running */
    enum { listing, finding, keeping, taking } step = listing;

    /* Handle a place of the objects. Return whether its memory has moved, so that `take` removes it. That waits,
     * because serialize () may still use the owner, unless the owner can be a temporary. */
    template <class Take> bool visit (place at, bool may_be_temporary, Take take)
    {
        using T = typename decltype (take ())::element_type;
        if (step == listing)
            places.push_back (at);
        else if (step == finding)
            old.insert (at[0]);
        else if (step == keeping && wanted.erase (at))
            kept.insert (at);
        if (step != taking || at[0] < address_min)
            return false;
        const auto to = wanted.lower_bound ({at[0], 0});
        if (to == wanted.end () || to->first[0] != at[0] || kept.count (at))
            return false;
        auto &slot = taken[{to->second, uintptr_t (&type_tag<T>)}];
        if (may_be_temporary)
            slot = take ();
        else
            takes.push_back ([&slot, take] { slot = take (); });
        wanted.erase (to);
        return true;
    }

    /* Return what was taken for a place; nullptr = nothing. */
    template <class T> T *find (size_t index) const
    {
        const auto found = taken.find ({index, uintptr_t (&type_tag<T>)});
        return found == taken.end () ? nullptr : static_cast<T *> (found->second.get ());
    }
};
} // namespace px::detail

#endif
