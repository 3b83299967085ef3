/* Serialization for the outputs of loop.hpp, which is read over the objects that the program already has. Buffers and
 * nodes that a remote item has kept are reused, so pointers to them hold, and so do members that serialize () omits.
 * The library checks that with a survey of all parts (px_loop.survey). */
#ifndef PEEREXEC_OBJECTS_HPP
#define PEEREXEC_OBJECTS_HPP

#include <deque>
#include <list>
#include <peerexec/detail/archive.hpp>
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
enum class storage { flat, buffer, blocks, list, nodes, unknown };

template <class T> constexpr storage storage_of ()
{
    if constexpr (is_flat<T> ())
        return storage::flat;
    else if constexpr (is_a<T, std::vector>)
        return std::is_same_v<typename T::value_type, bool> ? storage::unknown : storage::buffer;
    else if constexpr (is_a<T, std::deque>)
        return storage::blocks;
    else if constexpr (is_a<T, std::list>)
        return storage::list;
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

/* Return whether a sequence tells where its items are, so that those that have moved can be recognised. */
template <class T> constexpr bool has_places ()
{
    using item = typename T::value_type;
    if constexpr (storage_of<T> () == storage::blocks)
        return std::is_default_constructible_v<item>;
    else
        return storage_of<T> () == storage::buffer &&
               (is_a<item, std::basic_string> ||
                (is_a<item, std::vector> && has<contiguous, item>));
}

/* Return the address of an item in a deque, or that of the buffer of an item in a vector. */
template <class T> uintptr_t place_of (const typename T::value_type &item)
{
    if constexpr (has_places<T> () && storage_of<T> () == storage::buffer)
        return reinterpret_cast<uintptr_t> (item.data ());
    else
        return address_of_object (item);
}

class object_writer : public archive<object_writer, false>
{
  public:
    writer to;
    px_part_fn *see = nullptr; /* nullptr = this is no survey */
    derived_parts derived;

    template <class T> void each (T &value)
    {
        const uintptr_t begin = address_of_object (value);
        const extent parent = std::exchange (object, extent ());
        size_t size = sizeof value;
        if constexpr (std::is_class_v<T>)
            size = std::is_empty_v<T> ? 0 : data_size<T> ();
        if (begin >= parent.first && begin < parent.second)
            members.emplace_back (begin, begin + size);
        else if (parent.first && see)
            add_pointee (begin, sizeof value);
        if constexpr (is_leaf<T> ()) {
            to (value);
            report<T> (std::addressof (value), size);
        } else if constexpr (may_omit<T> ()) {
            const size_t first = members.size ();
            object = {begin, begin + size};
            write_members (value);
            add_pointee (0, 0);
            write_gaps (first, std::is_polymorphic_v<T>);
        } else {
            write_members (value);
        }
        object = parent;
    }

  private:
    using extent = std::pair<uintptr_t, uintptr_t>;
    extent object;               /* whose members are being written, if it may omit some */
    std::vector<extent> members; /* of that object and those around it */
    extent pointees;             /* adjacent ones that have not been reported */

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

    template <class T> void write_members (T &value)
    {
        if constexpr (kind_of<T> () != kind::container && kind_of<T> () != kind::adaptor)
            detail::transfer (*this, value);
        else if constexpr (!std::is_same_v<serialized_as<T>, T>)
            each (static_cast<serialized_as<T> &> (value));
        else if constexpr (kind_of<T> () == kind::adaptor)
            detail::transfer (*this, value);
        else
            write_container (value);
    }

    template <class T> void write_container (const T &all)
    {
        using item = typename T::value_type;
        constexpr storage of = storage_of<T> ();
        to (uint64_t (std::distance (all.begin (), all.end ())));
        if constexpr (of == storage::flat || of == storage::buffer) {
            to (uint64_t (all.capacity ()));
            report<item> (all.data (), of == storage::flat ? all.size () * sizeof (item) : 0);
        } else if (see && has<with_allocator, T>) {
            see (PX_PART_LINKS, std::addressof (all), sizeof all);
        }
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
            for (auto at = all.begin (); has_places<T> () && at != all.end (); ++at)
                to (place_of<T> (*at));
            for (auto at = all.begin (); at != all.end (); ++at)
                write_item<T> (*at);
        }
    }

    template <class T> void write_item (const typename T::value_type &item)
    {
        if constexpr (storage_of<T> () == storage::list || storage_of<T> () == storage::nodes)
            to (address_of_object (item));
        if constexpr (has<keyed, T>)
            (*this) (item.first, item.second);
        else
            (*this) (item);
    }

    /* Padding cannot be told from small members, so both are sent. If a gap is large enough for a pointer, the object
     * may own memory that its bytes describe. Its gaps are then only compared. */
    void write_gaps (size_t first, bool is_polymorphic)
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
        }
        to (uint8_t (0));
        members.resize (first);
    }
};

class object_reader : public archive<object_reader, true>
{
  public:
    reader from;
    derived_parts derived;

    object_reader (const void *bytes, size_t size) : from (bytes, size)
    {
    }

    template <class T> void each (T &value)
    {
        constexpr kind of = kind_of<T> ();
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
        } else if constexpr (of == storage::list) {
            read_list (all, n);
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
            if (n_buckets != all.bucket_count ())
                all = T ();
            all.max_load_factor (load<decltype (all.max_load_factor ())> (from));
            if (n_buckets != all.bucket_count ())
                all.rehash (n_buckets);
        }
    }

    /* Give each item of a vector the buffer that it has on the remote host. */
    template <class T>
    static void arrange_buffers (T &all, const std::vector<uintptr_t> &places,
                                 const std::unordered_map<uintptr_t, size_t> &old)
    {
        std::vector<typename T::value_type> items (std::make_move_iterator (all.begin ()),
                                                   std::make_move_iterator (all.end ()));
        all.resize (places.size ());
        for (size_t i = 0; i < places.size (); i++) {
            if (const auto kept = old.find (places[i]); kept != old.end ())
                all[i].swap (items[kept->second]);
        }
    }

    /* Move the front of a deque to where it is on the remote host, which may be the unused end of its last block. */
    template <class T>
    static void arrange_front (T &all, const std::vector<uintptr_t> &places,
                               const std::unordered_map<uintptr_t, size_t> &old)
    {
        constexpr size_t block_size = 512;
        size_t n_new = 0;
        while (n_new < places.size () && !old.count (places[n_new]))
            n_new++;
        const bool keeps_some = n_new < places.size ();
        for (size_t n = keeps_some ? old.at (places[n_new]) : all.size (); n; n--)
            all.pop_front ();
        for (; keeps_some && n_new; n_new--)
            all.emplace_front ();
        for (size_t at = 0; all.empty () && !places.empty () && at < block_size;
             at += sizeof all[0]) {
            if (address_of_object (all.emplace_back ()) != places[0])
                all.pop_front ();
        }
    }

    template <class T> void read_sequence (T &all, size_t n)
    {
        constexpr bool is_vector = storage_of<T> () == storage::buffer;
        [[maybe_unused]] const size_t capacity = is_vector ? size_t (load<uint64_t> (from)) : 0;
        if constexpr (is_vector)
            all.reserve (capacity);
        if constexpr (has_places<T> ()) {
            std::vector<uintptr_t> places (n);
            std::unordered_map<uintptr_t, size_t> old;
            from.raw (places.data (), n);
            for (size_t i = 0; i < all.size (); i++)
                old.emplace (place_of<T> (all[i]), i);
            if constexpr (is_vector)
                arrange_buffers (all, places, old);
            else
                arrange_front (all, places, old);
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
            else
                all.push_back (make_item<T> ());
        }
    }

    template <class T> void read_list (T &all, size_t n)
    {
        T rest (all.get_allocator ());
        std::unordered_map<uintptr_t, typename T::iterator> old;
        rest.swap (all);
        for (auto at = rest.begin (); at != rest.end (); ++at)
            old.emplace (address_of_object (*at), at);
        for (; n; n--) {
            const auto kept = old.find (load<uintptr_t> (from));
            if (kept == old.end ()) {
                all.push_back (make_item<T> ());
            } else {
                all.splice (all.end (), rest, kept->second);
                (*this) (all.back ());
            }
        }
    }

    template <class T> void read_nodes (T &all, size_t n)
    {
        std::unordered_map<uintptr_t, typename T::node_type> old;
        while (!all.empty ()) {
            const uintptr_t address = address_of_object (*all.begin ());
            old.emplace (address, all.extract (all.begin ()));
        }
        for (clear (all); n; n--) {
            const auto kept = old.find (load<uintptr_t> (from));
            if (kept == old.end ()) {
                all.insert (all.end (), make_item<T> ());
                continue;
            }
            if constexpr (has<keyed, T>)
                (*this) (kept->second.key (), kept->second.mapped ());
            else
                (*this) (kept->second.value ());
            all.insert (all.end (), std::move (kept->second));
        }
    }
};
} // namespace px::detail

#endif
