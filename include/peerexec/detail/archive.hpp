/* Serialization for parallel.hpp: which C++ values can be shipped to another host, and how.
 *
 * Both hosts run the same build of the program, so numbers and plain structs are copied as bytes, and a function is its
 * offset in the program. */
#ifndef PEEREXEC_ARCHIVE_HPP
#define PEEREXEC_ARCHIVE_HPP

#include <iterator>
#include <new>
#include <peerexec/call.h>
#include <peerexec/detail/addresses.hpp>
#include <peerexec/detail/slicing.hpp>
#include <string>
#include <vector>

namespace px
{
/* As a base class of the archives, it lets them find a serialize () in this namespace. */
struct archive_base {
};

namespace detail
{
template <class Archive, class T> void transfer (Archive &archive, T &value);

/* ---- archives --------------------------------------------------------------------------------- */

/* The operators of cereal and Boost.Serialization. */
template <class Self, bool loads> class archive : public archive_base
{
  public:
    using is_loading = std::bool_constant<loads>;
    using is_saving = std::bool_constant<!loads>;
    size_t n_pointers = 0;   /* that lead to the current value */
    bool may_change = false; /* some value so far could, although it is constant */
    template <class... T> Self &operator() (T &&...values)
    {
        Self &self = static_cast<Self &> (*this);
        (self.each (const_cast<std::remove_const_t<std::remove_reference_t<T>> &> (values)), ...);
        return self;
    }
    template <class T> void each (T &value)
    {
        detail::transfer (static_cast<Self &> (*this), value);
    }
    template <class T> Self &operator& (T &&value)
    {
        return (*this) (value);
    }
    template <class T> Self &operator<< (T &&value)
    {
        return (*this) (value);
    }
    template <class T> Self &operator>> (T &&value)
    {
        return (*this) (value);
    }
};

/* Counts the bytes of values, or writes them. */
class writer : public archive<writer, false>
{
  public:
    size_t size = 0;
    char *to = nullptr; /* nullptr = only count */
    size_t room = 0;
    std::vector<table_ref> *tables =
        nullptr; /* receives those that the values refer to; nullptr = none may */
    derived_parts derived;
    bool is_for_all_builds = false; /* the bytes are a key, which must contain no offset */
    bool is_input = true; /* of a task, whose variables then include those of the functions */

    template <class T> void raw (const T *values, size_t n)
    {
        if (to && n > (room - size) / sizeof (T))
            throw std::logic_error (
                "data changed while peerexec was serializing it for another host: do not modify "
                "arguments or results of a call from another thread");
        if (to && n &&
            (std::has_unique_object_representations_v<T> || std::is_same_v<T, double> ||
             std::is_same_v<T, float>))
            std::memcpy (to + size, static_cast<const void *> (values), n * sizeof (T));
        else if (to)
            for (size_t i = 0; i < n; i++)
                copy_cleared (to + size + i * sizeof (T), values[i]);
        size += n * sizeof (T);
    }

    /* Replace the addresses by the offset of the type and the index of the table. */
    void relocate (table_ref &ref)
    {
        if (!tables)
            throw std::invalid_argument (
                "a px::table (broadcast data) cannot be part of a result or of another px::table");
        size_t at = 0;
        while (at < tables->size () &&
               ((*tables)[at].value != ref.value || (*tables)[at].type != ref.type))
            at++;
        if (at == tables->size ())
            tables->push_back (ref);
        ref = table_ref::of (is_for_all_builds ? 0 : offset_of (ref.type), at);
    }
};

class reader : public archive<reader, true>
{
  public:
    std::string_view rest;
    /* Returns the table of this index; empty = there are none. */
    std::function<const void *(const table_type *, size_t)> find_table;
    derived_parts derived;

    reader (const void *bytes, size_t size) : rest (static_cast<const char *> (bytes), size)
    {
    }

    std::string_view take (size_t n, size_t item_size = 1)
    {
        if (n > rest.size () / item_size)
            throw std::runtime_error ("the serialized input is malformed: check that serialize () "
                                      "reads and writes the same members");
        const std::string_view taken = rest.substr (0, n * item_size);
        rest.remove_prefix (taken.size ());
        return taken;
    }

    template <class T> void raw (T *values, size_t n)
    {
        if (n)
            std::memcpy (static_cast<void *> (values), take (n, sizeof (T)).data (),
                         n * sizeof (T));
    }

    void relocate (table_ref &ref)
    {
        ref.type = address_of (ref.type);
        if (!find_table || ref.get_type ()->mark != table_mark)
            throw std::runtime_error ("the serialized input is malformed: check that serialize () "
                                      "reads and writes the same members");
        ref = table_ref::of (ref.type,
                             reinterpret_cast<uintptr_t> (find_table (ref.get_type (), ref.value)));
    }
};

template <class T> struct construction {
    static_assert (std::is_default_constructible_v<T>,
                   "peerexec needs a default constructor to receive this type");
};

template <class T> using loader = decltype (&T::px_load);

/* Read a value. One that is copied as bytes, or that has px_load (), needs no default constructor. */
template <class T> T load (reader &from)
{
    if constexpr (has<loader, T>) {
        return T::px_load (from);
    } else if constexpr (kind_of<T> () == kind::raw || kind_of<T> () == kind::closure) {
        alignas (T) char bytes[sizeof (T)] = {};
        detail::transfer (from, *reinterpret_cast<T *> (bytes));
        return *std::launder (reinterpret_cast<T *> (bytes));
    } else if constexpr (std::is_default_constructible_v<T>) {
        T value = T ();
        detail::transfer (from, value);
        return value;
    } else {
        (void)sizeof (
            std::conditional_t<kind_of<T> () < kind::pointer, construction<T>, refusal<T>>);
        std::terminate ();
    }
}

/* ---- values ----------------------------------------------------------------------------------- */

template <class T, class = void> struct item_of {
    using type = typename T::value_type;
};
template <class T> struct item_of<T, std::void_t<keyed<T>>> {
    using type = std::pair<typename T::key_type, typename T::mapped_type>;
};

template <class T> constexpr bool is_flat ()
{
    using item = typename T::value_type;
    if constexpr (is_a<T, std::vector> || is_a<T, std::basic_string>)
        return kind_of<item> () == kind::raw && !std::is_same_v<item, bool> &&
               std::is_default_constructible_v<item>;
    else
        return false;
}

template <class T> void transfer_container (writer &to, const T &all)
{
    to (static_cast<uint64_t> (std::distance (all.begin (), all.end ())));
    if constexpr (has<hashed, T>)
        to (static_cast<uint64_t> (all.bucket_count ()));
    if constexpr (is_flat<T> ())
        to.raw (all.data (), all.size ());
    else
        for (auto at = all.begin (); at != all.end (); ++at)
            to (static_cast<const typename T::value_type &> (*at));
}

/* A hash table gets the same buckets, and its items in reverse. It then iterates in the order of the original, so
 * that a task computes the same result on every host. */
template <class T> void transfer_container (reader &from, T &all)
{
    using item = typename item_of<T>::type;
    const uint64_t n = load<uint64_t> (from);
    if (n > from.rest.size ())
        throw std::runtime_error ("the serialized input is malformed: check that serialize () "
                                  "reads and writes the same members");
    all.clear ();
    if constexpr (is_flat<T> ()) {
        all.resize (n);
        from.raw (all.data (), n);
    } else if constexpr (has<hashed, T> || has<singly_linked, T>) {
        if constexpr (has<hashed, T>) {
            if (const uint64_t n_buckets = load<uint64_t> (from); n_buckets != all.bucket_count ())
                all.rehash (n_buckets);
        }
        std::vector<item> items;
        for (uint64_t i = 0; i < n; i++)
            items.push_back (load<item> (from));
        for (auto at = items.rbegin (); at != items.rend (); ++at) {
            if constexpr (has<hashed, T>)
                all.insert (std::move (*at));
            else
                all.push_front (std::move (*at));
        }
    } else {
        for (uint64_t i = 0; i < n; i++)
            all.insert (all.end (), load<item> (from));
    }
}

template <class T, size_t... index>
void load_variant (reader &from, T &value, std::index_sequence<index...>)
{
    const uint64_t held = load<uint64_t> (from);
    if (held >= sizeof...(index))
        throw std::runtime_error ("the serialized input is malformed: check that serialize () "
                                  "reads and writes the same members");
    ((held == index
          ? void (value.template emplace<index> (load<std::variant_alternative_t<index, T>> (from)))
          : void ()),
     ...);
}

/* A table is handled as a closure that has captured only that table. */
template <class Archive, class T> void transfer_closure (Archive &archive, T &value)
{
    char bytes[sizeof (T)];
    copy_cleared (bytes, value);
    if constexpr (Archive::is_loading::value)
        archive.raw (bytes, sizeof bytes);
    scan_captures<T, Archive::is_saving::value> (bytes,
                                                 [&] (table_ref &ref) { archive.relocate (ref); });
    if constexpr (Archive::is_loading::value)
        std::memcpy (static_cast<void *> (&value), bytes, sizeof bytes);
    else
        archive.raw (bytes, sizeof bytes);
}

/* An object that the receiver already has is read in place. The receiver's stack must hold the recursion. */
template <class Archive, class T> void transfer_unique (Archive &archive, std::unique_ptr<T> &owner)
{
    char has_object = owner != nullptr;
    archive (has_object);
    if constexpr (Archive::is_loading::value) {
        if (has_object != (owner != nullptr))
            owner = has_object ? std::make_unique<T> () : nullptr;
    } else if (owner && detail::is_derived (*owner, true)) {
        throw sliced ();
    }
    if (++archive.n_pointers > 1000)
        throw std::length_error ("peerexec cannot ship a chain of more than 1000 std::unique_ptr");
    if (owner)
        archive (*owner);
    archive.n_pointers--;
}

/* Return whether T could have a mutable member, or own what a pointer leads to. Its serialized parts tell for
 * themselves. */
template <class T> constexpr bool may_change ()
{
    constexpr kind of = kind_of<T> ();
    if constexpr (std::is_array_v<T>)
        return may_change<std::remove_cv_t<std::remove_extent_t<T>>> ();
    else if constexpr (of == kind::container || of == kind::array)
        return may_change<std::remove_cv_t<typename T::value_type>> ();
    else
        return !std::is_scalar_v<T> && !std::is_empty_v<T> && !has<complex_number, T> &&
               of != kind::table && of != kind::tuple && of != kind::optional &&
               of != kind::variant && of != kind::adaptor;
}

template <class Archive, class T>
void transfer ([[maybe_unused]] Archive &archive, [[maybe_unused]] T &value)
{
    constexpr kind of = kind_of<T> ();
    constexpr bool loads = Archive::is_loading::value;
    archive.may_change |= may_change<T> ();
    if constexpr (of == kind::raw && std::is_empty_v<T>) {
        archive (char ()); /* its own byte may belong to a neighbour; each value has at least one */
    } else if constexpr (of == kind::raw) {
        archive.raw (&value, 1);
    } else if constexpr (of == kind::closure || of == kind::table) {
        transfer_closure (archive, value);
    } else if constexpr (of == kind::function && loads) {
        value = reinterpret_cast<T> (address_of (load<uint64_t> (archive)));
    } else if constexpr (of == kind::function) {
        if (archive.is_for_all_builds)
            throw std::invalid_argument (
                "a memoized function with a version cannot take a function pointer as an argument, "
                "because the pointer differs between builds: pass a value that selects the "
                "function");
        if (archive.is_input)
            px_call_reaches (nullptr, reinterpret_cast<const void *> (value));
        archive (offset_of (reinterpret_cast<uintptr_t> (value)));
    } else if constexpr (of == kind::member && has<cereal_member, T, reader>) {
        value.serialize (archive);
    } else if constexpr (of == kind::member) {
        value.serialize (archive, 0u);
    } else if constexpr (of == kind::external) {
        detail::transfer_external (archive, value);
    } else if constexpr (of == kind::array) {
        for (auto &item : value)
            archive (item);
    } else if constexpr (of == kind::tuple) {
        std::apply ([&] (auto &...items) { archive (items...); }, value);
    } else if constexpr (of == kind::optional && loads) {
        value.reset ();
        if (load<char> (archive))
            value.emplace (load<typename T::value_type> (archive));
    } else if constexpr (of == kind::optional) {
        archive (static_cast<char> (value.has_value ()));
        if (value)
            archive (*value);
    } else if constexpr (of == kind::variant && loads) {
        load_variant (archive, value, std::make_index_sequence<std::variant_size_v<T>> ());
    } else if constexpr (of == kind::variant) {
        archive (static_cast<uint64_t> (value.index ()));
        std::visit ([&] (auto &held) { archive (held); }, value);
    } else if constexpr (of == kind::adaptor) {
        struct access : T {
            static auto &container (T &adapted)
            {
                return adapted.*&access::c;
            }
        };
        archive (access::container (value));
    } else if constexpr (of == kind::container) {
        transfer_container (archive, value);
    } else if constexpr (of == kind::aggregate) {
        detail::use_members (value, [&] (auto &&...members) { archive (members...); });
    } else if constexpr (of == kind::unique) {
        detail::transfer_unique (archive, value);
    } else {
        (void)sizeof (refusal<T>);
    }
    if constexpr (of == kind::member || of == kind::external || of == kind::adaptor ||
                  of == kind::container)
        archive.derived.note (value);
}

/* Return whether a value of `size` bytes is complete after it has been written, and read as a `Received`. */
template <class Received, class T>
__attribute__ ((noinline)) bool survives (const T &value, size_t size)
{
    std::string bytes (size, 0), sent, received;
    std::vector<table_ref> tables;
    writer to;
    to.to = bytes.data ();
    to.room = size;
    to.tables = &tables;
    to.derived.bytes = &sent;
    to (value);
    reader from (bytes.data (), size);
    from.find_table = [&] (const table_type *, size_t at) { return tables.at (at).get_value (); };
    from.derived.bytes = &received;
    (void)detail::load<Received> (from);
    return sent == received;
}

/* Count or write a value that another host reads as a `Received`. Counting throws `sliced` if a part would be lost. */
template <class Received, class T> void save_whole (writer &to, const T &value)
{
    [[maybe_unused]] const size_t begin = to.size;
    if (detail::is_derived (value, false))
        throw sliced ();
    to.derived.is_at_risk = false;
    to (value);
    if constexpr (kind_of<Received> () >= kind::member && kind_of<Received> () < kind::pointer &&
                  std::is_default_constructible_v<Received> &&
                  std::is_move_constructible_v<Received>) {
        if (!to.to && to.derived.is_at_risk && !detail::survives<Received> (value, to.size - begin))
            throw sliced ();
    }
}
} // namespace detail
} // namespace px

#endif
