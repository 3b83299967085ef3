/* Finds the serialization of a type that is declared outside of it, for archive.hpp: a specialization of
 * px::serializer, or a free function serialize ().
 *
 * The function is used only for types that cannot be shipped without it. A program may have written it for cereal or
 * Boost.Serialization, with parts of those that our archives do not have. */
#ifndef PEEREXEC_EXTERNAL_HPP
#define PEEREXEC_EXTERNAL_HPP

#include <peerexec/detail/kinds.hpp>

namespace px
{
/** Serializes a type whose namespace you cannot extend. Specialize it before the first call that uses the type:
 *
 *      template <> struct px::serializer<theirs> {
 *          template <class Archive> static void serialize (Archive &archive, theirs &value) { archive (value.text); }
 *      };
 *  Since:     0.5 */
template <class T, class = void> struct serializer {
};

namespace detail
{
/* Call `use` with the members of an aggregate, and return its result. */
template <class T, class Use> auto use_members (T &value, Use &&use)
{
#define PX_MEMBERS(n, ...)                                                                         \
    if constexpr (n_members<T> == n) {                                                             \
        auto &[__VA_ARGS__] = value;                                                               \
        return use (__VA_ARGS__);                                                                  \
    }
#define PX_FOUR_MORE(n, ...)                                                                       \
    PX_MEMBERS (n + 1, __VA_ARGS__ w)                                                              \
    PX_MEMBERS (n + 2, __VA_ARGS__ w, x)                                                           \
    PX_MEMBERS (n + 3, __VA_ARGS__ w, x, y) PX_MEMBERS (n + 4, __VA_ARGS__ w, x, y, z)
    PX_FOUR_MORE (0, )
    PX_FOUR_MORE (4, a, b, c, d, )
    PX_FOUR_MORE (8, a, b, c, d, e, f, g, h, )
    PX_FOUR_MORE (12, a, b, c, d, e, f, g, h, i, j, k, l, )
#undef PX_FOUR_MORE
#undef PX_MEMBERS
}

template <class... T> struct types {
};

struct list_types {
    template <class... T> types<T...> operator() (const T &...) const
    {
        return {};
    }
};

/* Converts to the base classes of T, and to nothing else. */
template <class T> struct base_of {
    template <class Base, class = std::enable_if_t<std::is_base_of_v<Base, T> &&
                                                   !std::is_same_v<std::remove_cv_t<Base>, T>>>
    operator Base & () const;
};
template <class T> using with_base = decltype (T{std::declval<base_of<T>> ()});

template <bool may_be_external, class T, class... Outer> constexpr bool is_shipped ();

template <bool may_be_external, class... Outer, class... T>
constexpr bool are_shipped (types<Outer...>, types<T...>)
{
    return (is_shipped<may_be_external, std::remove_cv_t<T>, Outer...> () && ...);
}

template <class T, size_t... index>
types<std::tuple_element_t<index, T>...> elements_of (std::index_sequence<index...>);
template <class... T> types<T...> alternatives_of (const std::variant<T...> *);

/* Return the types that a T of this kind contains, as far as they are known. */
template <kind of, class T> auto contents_of (T &value)
{
    if constexpr (std::is_array_v<T> || of == kind::array)
        return types<std::remove_reference_t<decltype (*std::begin (value))>> ();
    else if constexpr (of == kind::optional || of == kind::adaptor || of == kind::container)
        return types<typename T::value_type> ();
    else if constexpr (of == kind::unique)
        return types<typename T::element_type> ();
    else if constexpr (of == kind::tuple)
        return decltype (detail::elements_of<T> (
            std::make_index_sequence<std::tuple_size_v<T>> ())) ();
    else if constexpr (of == kind::variant)
        return decltype (alternatives_of (std::addressof (value))) ();
    else if constexpr (of == kind::aggregate)
        return detail::use_members (value, list_types ());
    else
        return types<> ();
}

/* Return whether T can be shipped at any depth, with or without outside help. `Outer` are the types that contain it. */
template <bool may_be_external, class T, class... Outer> constexpr bool is_shipped ()
{
    constexpr kind of = [] {
        if constexpr (may_be_external)
            return kind_of<T> ();
        else
            return built_in_kind_of<T> ();
    }();
    if constexpr ((std::is_same_v<T, Outer> || ...))
        return true;
    else if constexpr (of >= kind::pointer)
        return false;
    else if constexpr (std::conjunction_v<std::bool_constant<of == kind::aggregate>,
                                          detects<void, with_base, T>>)
        return false;
    else
        return are_shipped<may_be_external> (
            types<T, Outer...> (), decltype (detail::contents_of<of> (std::declval<T &> ())) ());
}

template <class T>
using by_trait =
    decltype (serializer<T>::serialize (std::declval<reader &> (), std::declval<T &> ()));

namespace adl
{
void serialize (); /* hides those of enclosing namespaces */
template <class T, class... Version>
auto call (T &value, reader &archive, Version... version)
    -> decltype (serialize (archive, value, version...));

template <class Archive, class T, class... Version>
void transfer (Archive &archive, T &value, Version... version)
{
    serialize (archive, value, version...);
}
} // namespace adl

/* The same lookup, with a rival that wins if the function takes only a base class. */
namespace exact
{
struct lost;
template <class Archive, class T> lost *serialize (Archive &, T &);
template <class Archive, class T> lost *serialize (Archive &, T &, unsigned);
template <class T, class... Version>
using loses = std::enable_if_t<std::is_same_v<
    decltype (serialize (std::declval<reader &> (), std::declval<T &> (), Version ()...)), lost *>>;
} // namespace exact

template <class T, class... Version>
using by_function =
    decltype (adl::call (std::declval<T &> (), std::declval<reader &> (), Version ()...));

/* The function of a base class would slice a T. A template that deduces the base class, as for Eigen, is accepted. */
template <class T, class... Version> constexpr bool has_function ()
{
    if constexpr (has<by_function, T, Version...>)
        return !(has<exact::loses, T, Version...> && has<by_function, base_of<T>, Version...>);
    else
        return false;
}

template <class T> constexpr bool is_external ()
{
    if constexpr (has<by_trait, T>)
        return true;
    else if constexpr (!std::is_class_v<T> && !std::is_union_v<T>)
        return false;
    else if constexpr (is_shipped<false, T> ())
        return false;
    else
        return has_function<T> () || has_function<T, unsigned> ();
}

template <class Archive, class T> void transfer_external (Archive &archive, T &value)
{
    if constexpr (has<by_trait, T>)
        serializer<T>::serialize (archive, value);
    else if constexpr (has_function<T> ())
        adl::transfer (archive, value);
    else
        adl::transfer (archive, value, 0u);
}
} // namespace detail
} // namespace px

#endif
