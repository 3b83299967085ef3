/* Serialization for the outputs of loop.hpp, which is read over the objects that the program already has. Buffers and
 * nodes that a remote item has kept are reused, so pointers to them hold, and so do members that serialize () omits.
 * The library checks that with a survey of all parts (px_loop.survey). */
#ifndef PEEREXEC_OBJECTS_HPP
#define PEEREXEC_OBJECTS_HPP

#include <deque>
#include <forward_list>
#include <list>
#include <peerexec/detail/archive.hpp>
#include <peerexec/detail/moves.hpp>
#include <peerexec/loop.h>
#include <unordered_map>
#include <utility>

namespace px::detail
{
template <class T>
using with_nodes = decltype (std::declval<T &> ().extract (std::declval<T &> ().begin ()),
                             std::declval<typename T::node_type> ());
template <class T> using contiguous = decltype (std::data (std::declval<T &> ()));
template <class T> using with_allocator = typename T::allocator_type;
template <class T> using serialized_as = std::remove_pointer_t<decltype (serialized_class<T> ())>;

/* How the storage of a container is reused. */
enum class storage { flat, buffer, bits, blocks, nodes, unknown };

template <class T> constexpr storage storage_of ()
{
    if constexpr (is_flat<T> ())
        return storage::flat;
    else if constexpr (is_a<T, std::vector>)
        return std::is_same_v<typename T::value_type, bool> ? storage::bits : storage::buffer;
    else if constexpr (is_a<T, std::deque>)
        return storage::blocks;
    else if constexpr (is_a<T, std::list> || is_a<T, std::forward_list>)
        return storage::nodes;
    else
        return has<with_nodes, T> ? storage::nodes : storage::unknown;
}

template <class T> constexpr bool is_leaf ()
{
    constexpr kind of = kind_of<T> ();
    return of == kind::raw || of == kind::closure || of == kind::table || of == kind::function ||
           has<loader, T>;
}

/* Return whether the bytes of a T can include members that are not serialized. */
template <class T> constexpr bool may_omit ()
{
    constexpr kind of = kind_of<T> ();
    if constexpr (of == kind::container || of == kind::adaptor)
        return !std::is_same_v<serialized_as<T>, T> ||
               (of == kind::container && !has<with_allocator, T>);
    else
        return !is_leaf<T> () && (of == kind::member || of == kind::external);
}

template <class T> uintptr_t address_of_object (const T &value)
{
    return reinterpret_cast<uintptr_t> (std::addressof (value));
}

/* Whether a class that serializes itself may own memory, and can hand it over without a copy. */
template <class T>
constexpr bool is_movable =
    std::conjunction_v<std::bool_constant<may_omit<T> () && !std::is_trivially_destructible_v<T>>,
                       std::is_default_constructible<T>, std::is_nothrow_swappable<T>>;

/* A deque or a vector<bool> does not tell where its memory is, but has pointers to it among its words. */
template <class T> auto words_of (const T &all)
{
    std::array<uintptr_t, sizeof all / sizeof (uintptr_t)> words;
    std::memcpy (words.data (), static_cast<const void *> (std::addressof (all)), sizeof words);
    return words;
}

template <class T> const void *buffer_of (const T &all)
{
    if constexpr (storage_of<T> () == storage::bits)
        return reinterpret_cast<const void *> (words_of (all)[0]);
    else
        return all.data ();
}

/* Return the contents of an owner, and leave it as the arguments construct it. */
template <class T, class... Args> std::shared_ptr<T> take_all (T &owner, const Args &...arguments)
{
    using std::swap;
    const auto old = std::make_shared<T> (arguments...);
    swap (owner, *old);
    return old;
}

template <class T> auto before_first (T &all)
{
    if constexpr (has<singly_linked, T>)
        return all.before_begin ();
    else
        return all.begin ();
}

/* Remove a node, and return a handle or a list that has only this node. `before` matters only for a forward_list. */
template <class T, class At>
auto take_node (T &all, [[maybe_unused]] At before, [[maybe_unused]] At at)
{
    if constexpr (has<with_nodes, T>) {
        return all.extract (at);
    } else {
        T one (all.get_allocator ());
        if constexpr (has<singly_linked, T>)
            one.splice_after (one.before_begin (), all, before);
        else
            one.splice (one.end (), all, at);
        return one;
    }
}

class object_writer : public archive<object_writer, false>
{
  public:
    writer to;
    px_part_fn *see = nullptr; /* nullptr = this is no survey */
    moves *moved = nullptr;    /* visits the places of the objects; nullptr = none does */
    derived_parts derived;

    template <class T> void each (T &value)
    {
        const uintptr_t begin = address_of_object (value);
        const extent parent = std::exchange (object, extent ());
        size_t size = sizeof value;
        if constexpr (std::is_class_v<T>)
            size = std::is_empty_v<T> ? 0 : data_size<T> ();
        const bool is_member = begin >= parent.first && begin < parent.second;
        const bool was_indirect =
            std::exchange (is_indirect, is_indirect || (parent.first && !is_member));
        if (is_member)
            members.emplace_back (begin, begin + size);
        else if (parent.first && see)
            add_pointee (begin, sizeof value);
        if constexpr (is_leaf<T> ()) {
            if (!moved || is_listing ())
                to (value);
            report<T> (std::addressof (value), size);
        } else if constexpr (may_omit<T> ()) {
            write_object (value, {begin, begin + size});
        } else {
            write_members (value);
        }
        is_indirect = was_indirect;
        object = parent;
    }

  private:
    using extent = std::pair<uintptr_t, uintptr_t>;
    extent object;               /* whose members are being written, if it may omit some */
    std::vector<extent> members; /* of that object and those around it */
    extent pointees;             /* adjacent ones that have not been reported */
    bool is_indirect = false;    /* the value is reached through a pointer, or is a temporary */

    bool is_listing () const
    {
        return moved && moved->step == moves::listing;
    }

    void add_pointee (uintptr_t begin, size_t size)
    {
        if (begin != pointees.second && pointees.first)
            see (PX_PART_POINTEE, reinterpret_cast<const void *> (pointees.first),
                 pointees.second - pointees.first);
        pointees = {begin == pointees.second ? pointees.first : begin, begin + size};
    }

    template <class T> void report (const void *address, size_t size) const
    {
        if (see)
            see (std::has_unique_object_representations_v<T> ? PX_PART_INTEGERS : PX_PART_VALUES,
                 address, size);
    }

    /* The members that an object omits, such as its pointers, stand for the address of its memory. */
    template <class T> void write_object (T &value, extent bytes)
    {
        const size_t first = members.size ();
        [[maybe_unused]] const size_t index = moved ? moved->places.size () : 0;
        if (is_movable<T> && is_listing ())
            moved->places.emplace_back ();
        object = bytes;
        write_members (value);
        add_pointee (0, 0);
        [[maybe_unused]] const uintptr_t hash =
            write_gaps (first, std::is_polymorphic_v<T>, uintptr_t (&type_tag<T>));
        if constexpr (is_movable<T>) {
            const moves::place at = {is_indirect ? 0 : hash, bytes.first};
            if (is_listing ())
                moved->places[index] = at;
            else if (moved)
                moved->visit (at, is_indirect, [&] { return detail::take_all (value); });
        }
    }

    template <class T> void write_members (T &value)
    {
        if constexpr (kind_of<T> () == kind::unique)
            write_unique (value);
        else if constexpr (kind_of<T> () != kind::container && kind_of<T> () != kind::adaptor)
            detail::transfer (*this, value);
        else if constexpr (!std::is_same_v<serialized_as<T>, T>)
            each (static_cast<serialized_as<T> &> (value));
        else if constexpr (kind_of<T> () == kind::adaptor)
            detail::transfer (*this, value);
        else
            write_container (value);
    }

    /* The object is a place, like the buffer of a vector. */
    template <class T> void write_unique (T &owner)
    {
        const moves::place at = {uintptr_t (owner.get ()), address_of_object (owner)};
        const auto take = [&owner] { return detail::take_all (owner); };
        if (is_listing ())
            moved->visit (at, is_indirect, take);
        if (see)
            see (PX_PART_LINKS, std::addressof (owner), sizeof owner);
        detail::transfer (*this, owner);
        if (moved && !is_listing ())
            moved->visit (at, is_indirect, take);
    }

    /* Each node is a place. A deque may keep any of its blocks, so its pointers and items all are. */
    template <class T> void visit_places (T &all)
    {
        constexpr storage of = storage_of<T> ();
        [[maybe_unused]] const uintptr_t owner = address_of_object (all);
        if constexpr (of == storage::nodes) {
            for (auto before = before_first (all), next = all.begin (); next != all.end ();) {
                const auto at = next++;
                const auto take = [&all, before, at] {
                    return std::make_shared<decltype (detail::take_node (all, at, at))> (
                        detail::take_node (all, before, at));
                };
                if (!moved->visit ({address_of_object (*at), owner}, is_indirect, take))
                    before = at;
            }
        } else if constexpr (of != storage::unknown) {
            const auto visit = [&] (uintptr_t memory) {
                return moved->visit ({memory, owner}, is_indirect,
                                     [&] { return detail::take_all (all, all.get_allocator ()); });
            };
            if constexpr (of == storage::blocks) {
                const auto words = words_of (all);
                bool has_moved = std::any_of (words.begin (), words.end (), visit);
                for (size_t i = 0; !has_moved && i < all.size (); i++)
                    has_moved = visit (address_of_object (all[i]));
            } else {
                visit (uintptr_t (buffer_of (all)));
            }
        }
    }

    /* The reader needs the places before the items. Memory is taken from the items first. */
    template <class T> void write_container (const T &all)
    {
        using item = typename T::value_type;
        constexpr storage of = storage_of<T> ();
        if (is_listing ())
            visit_places (const_cast<T &> (all));
        to (uint64_t (std::distance (all.begin (), all.end ())));
        if (see && has<with_allocator, T>)
            see (PX_PART_LINKS, std::addressof (all), of > storage::buffer ? sizeof all : 0);
        if constexpr (of <= storage::buffer)
            to (uint64_t (all.capacity ()));
        if constexpr (of <= storage::bits)
            report<item> (buffer_of (all), of == storage::flat ? all.size () * sizeof (item) : 0);
        if constexpr (of == storage::flat) {
            to.raw (all.data (), all.size ());
        } else if constexpr (has<hashed, T>) {
            /* With the same buckets and its items in reverse, a table iterates in the order of the original. */
            std::vector<const item *> items;
            for (const item &one : all)
                items.push_back (std::addressof (one));
            to (uint64_t (all.bucket_count ()), all.max_load_factor ());
            for (auto at = items.rbegin (); at != items.rend (); ++at)
                write_item<T> (**at);
        } else {
            for (auto at = all.begin (); at != all.end (); ++at)
                write_item<T> (*at);
        }
        if (moved && !is_listing ())
            visit_places (const_cast<T &> (all));
    }

    template <class T> void write_item (const typename T::value_type &item)
    {
        if constexpr (has<keyed, T>)
            (*this) (item.first, item.second);
        else
            (*this) (item);
    }

    /* Padding cannot be told from small members, so both are sent. If a gap is large enough for a pointer, the object
     * may own memory that its bytes describe. Its gaps are then only compared, and their words are added to the hash
     * that is returned; 0 = the gaps were sent. */
    uintptr_t write_gaps (size_t first, bool is_polymorphic, uintptr_t hash)
    {
        constexpr size_t word = sizeof (void *);
        uintptr_t at = object.first + (is_polymorphic ? word : 0);
        size_t end = first;
        bool is_plain = true;
        members.emplace_back (object.second, object.second);
        std::sort (members.begin () + ptrdiff_t (first), members.end ());
        for (size_t i = first; i < members.size (); i++) {
            const extent member = members[i];
            if (at < member.first) {
                members[end++] = {at, member.first};
                is_plain &= (at + word - 1) / word * word + word > member.first;
            }
            at = std::max (at, member.second);
        }
        for (size_t i = first; i < end; i++) {
            const char *const gap = reinterpret_cast<const char *> (members[i].first);
            const size_t size = members[i].second - members[i].first;
            if (is_plain)
                to (uint8_t (size), uint32_t (members[i].first - object.first)).raw (gap, size);
            else if (see)
                see (PX_PART_OMITTED, gap, size);
            for (size_t k = -members[i].first % word; k + word <= size; k += word)
                hash = hash * 31 + std::hash<std::string_view> () ({gap + k, word});
        }
        to (uint8_t (0));
        members.resize (first);
        return is_plain ? 0 : hash;
    }
};

class object_reader : public archive<object_reader, true>
{
  public:
    reader from;
    moves moved;
    derived_parts derived;

    object_reader (const void *bytes, size_t size) : from (bytes, size)
    {
    }

    template <class T> void each (T &value)
    {
        constexpr kind of = kind_of<T> ();
        if constexpr (is_movable<T>)
            receive (value);
        if constexpr (of == kind::unique) {
            if (const uintptr_t remote = receive (value); remote != uintptr_t (value.get ()))
                value.reset ();
        }
        if constexpr (has<loader, T>)
            value = load<T> (from);
        else if constexpr (is_leaf<T> ())
            from (value);
        else if constexpr (of == kind::optional)
            read_optional (value);
        else if constexpr (of == kind::variant)
            read_variant (value, std::make_index_sequence<std::variant_size_v<T>> ());
        else if constexpr (of != kind::container && of != kind::adaptor)
            detail::transfer (*this, value);
        else if constexpr (!std::is_same_v<serialized_as<T>, T>)
            each (static_cast<serialized_as<T> &> (value));
        else if constexpr (of == kind::adaptor)
            detail::transfer (*this, value);
        else
            read_container (value, size_t (load<uint64_t> (from)));
        if constexpr (may_omit<T> ()) {
            while (const size_t size = load<uint8_t> (from))
                from.raw (
                    reinterpret_cast<char *> (address_of_object (value) + load<uint32_t> (from)),
                    size);
        }
    }

    template <class T> T make ()
    {
        if constexpr (is_leaf<T> () || !std::is_default_constructible_v<T>) {
            return load<T> (from);
        } else {
            T value = T ();
            each (value);
            return value;
        }
    }

  private:
    size_t n_read = 0; /* of the places */

    /* Give an owner the memory that has moved to the next place, if any has. Return the address of that memory. */
    template <class T> uintptr_t receive (T &owner)
    {
        using std::swap;
        if (T *const old = moved.find<T> (n_read))
            swap (owner, *old);
        return moved.places.at (n_read++)[0];
    }

    template <class T> auto make_item ()
    {
        if constexpr (has<keyed, T>)
            return typename item_of<T>::type{make<typename T::key_type> (),
                                             make<typename T::mapped_type> ()};
        else
            return make<typename T::value_type> ();
    }

    template <class T> void read_optional (T &value)
    {
        if (!load<char> (from))
            value.reset ();
        else if (value)
            (*this) (*value);
        else
            value.emplace (make<std::remove_const_t<typename T::value_type>> ());
    }

    template <class T, size_t... index> void read_variant (T &value, std::index_sequence<index...>)
    {
        const uint64_t held = load<uint64_t> (from);
        if (held == value.index ())
            std::visit ([&] (auto &one) { (*this) (one); }, value);
        else
            ((held == index ? void (value.template emplace<index> (
                                  make<std::variant_alternative_t<index, T>> ()))
                            : void ()),
             ...);
    }

    template <class T> void read_container (T &all, size_t n)
    {
        constexpr storage of = storage_of<T> ();
        if constexpr (of <= storage::bits)
            receive (all);
        if constexpr (of == storage::flat) {
            if (const size_t capacity = size_t (load<uint64_t> (from));
                capacity != all.capacity ()) {
                T (all.get_allocator ()).swap (all);
                all.reserve (capacity);
            }
            all.resize (n);
            from.raw (all.data (), n);
        } else if constexpr (of == storage::buffer || of == storage::blocks) {
            read_sequence (all, n);
        } else if constexpr (of == storage::nodes) {
            read_nodes (all, n);
        } else if constexpr (has<singly_linked, T>) {
            auto last = all.before_begin ();
            for (; n && std::next (last) != all.end (); n--)
                (*this) (*++last);
            all.erase_after (last, all.end ());
            for (; n; n--)
                last = all.insert_after (last, make_item<T> ());
        } else {
            clear (all);
            for (; n; n--)
                all.insert (all.end (), make_item<T> ());
        }
    }

    template <class T> void clear (T &all)
    {
        all.clear ();
        if constexpr (has<hashed, T>) {
            const size_t n_buckets = size_t (load<uint64_t> (from));
            const auto load_factor = load<decltype (all.max_load_factor ())> (from);
            if (n_buckets != all.bucket_count ())
                all = T ();
            if (load_factor != all.max_load_factor ()) /* setting it makes a small table grow */
                all.max_load_factor (load_factor);
            if (n_buckets != all.bucket_count ())
                all.rehash (n_buckets);
        }
    }

    /* Fill the first and the last block of a deque. */
    template <class T> static void fill_blocks (T &all)
    {
        for (auto *last = std::addressof (all.emplace_back ());
             std::addressof (all.emplace_back ()) == ++last;)
            ;
        for (auto *first = std::addressof (all[0]);
             std::addressof (all.emplace_front ()) + 1 == first;)
            first--;
        all.pop_back (), all.pop_front ();
    }

    /* Move the front of a deque to where it is on the remote host, which may be an unused part of its blocks. */
    template <class T>
    static void arrange_front (T &all, const std::vector<uintptr_t> &places, bool is_filled = false)
    {
        std::unordered_map<uintptr_t, size_t> old;
        for (size_t i = 0; i < all.size (); i++)
            old.emplace (address_of_object (all[i]), i);
        size_t n_new = 0;
        while (n_new < places.size () && !old.count (places[n_new]))
            n_new++;
        const bool keeps_some = n_new < places.size ();
        if (!keeps_some && n_new && !is_filled)
            return fill_blocks (all), arrange_front (all, places, true);
        for (size_t n = keeps_some ? old.at (places[n_new]) : all.size (); n; n--)
            all.pop_front ();
        for (; keeps_some && n_new; n_new--)
            all.emplace_front ();
    }

    template <class T> void read_sequence (T &all, size_t n)
    {
        constexpr bool is_vector = storage_of<T> () == storage::buffer;
        [[maybe_unused]] const size_t capacity = is_vector ? size_t (load<uint64_t> (from)) : 0;
        if constexpr (is_vector) {
            all.reserve (capacity);
        } else {
            std::vector<uintptr_t> places (n);
            for (size_t i = 0; i < words_of (all).size (); i++)
                receive (all);
            for (uintptr_t &place : places)
                place = receive (all);
            if constexpr (std::is_default_constructible_v<typename T::value_type>)
                arrange_front (all, places);
        }
        while (all.size () > n)
            all.pop_back ();
        if constexpr (is_vector) {
            if (all.capacity () > capacity)
                all.shrink_to_fit (), all.reserve (capacity);
        }
        for (size_t i = 0; i < n; i++) {
            if (i < all.size ())
                (*this) (all[i]);
            else if constexpr (std::is_default_constructible_v<typename T::value_type>)
                (*this) (all.emplace_back ());
            else
                all.push_back (make_item<T> ());
        }
    }

    /* Read the item of an old node, and append the node. `last` matters only for a forward_list. */
    template <class T, class At, class Node>
    void read_node (T &all, [[maybe_unused]] const At &last, Node &node)
    {
        if constexpr (has<keyed, T>)
            (*this) (node.key (), node.mapped ());
        else if constexpr (has<with_nodes, T>)
            (*this) (node.value ());
        else
            (*this) (node.front ());
        if constexpr (has<with_nodes, T>)
            all.insert (all.end (), std::move (node));
        else if constexpr (has<singly_linked, T>)
            all.splice_after (last, node);
        else
            all.splice (all.end (), node);
    }

    template <class T> void read_nodes (T &all, size_t n)
    {
        using Node = decltype (detail::take_node (all, all.begin (), all.begin ()));
        std::unordered_map<uintptr_t, Node> old;
        while (!all.empty ()) {
            const uintptr_t address = address_of_object (*all.begin ());
            old.emplace (address, detail::take_node (all, before_first (all), all.begin ()));
        }
        clear (all);
        const size_t first = std::exchange (n_read, n_read + n);
        [[maybe_unused]] auto last = before_first (all);
        for (size_t i = 0; i < n; i++) {
            const size_t index = first + (has<hashed, T> ? n - 1 - i : i);
            const auto kept = old.find (moved.places.at (index)[0]);
            Node *const node = kept == old.end () ? moved.find<Node> (index) : &kept->second;
            if (node)
                read_node (all, last, *node);
            else if constexpr (has<singly_linked, T>)
                all.insert_after (last, make_item<T> ());
            else
                all.insert (all.end (), make_item<T> ());
            if constexpr (has<singly_linked, T>)
                ++last;
        }
    }
};
} // namespace px::detail

#endif
