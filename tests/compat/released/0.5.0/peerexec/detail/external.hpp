#ifndef PEEREXEC_EXTERNAL_HPP
#define PEEREXEC_EXTERNAL_HPP
#include <peerexec/detail/kinds.hpp>
namespace px
{
template <class T, class = void> struct serializer {
};
namespace detail
{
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
template <class T> struct base_of {
    template <class Base, class = std::enable_if_t<std::is_base_of_v<Base, T> &&
                                                   !std::is_same_v<std::remove_cv_t<Base>, T>>>
    operator Base & () const;
};
template <class T> using with_base = decltype (T{std::declval<base_of<T>> ()});
template <class T, class... Outer> constexpr bool is_built_in ();
template <class... Outer, class... T> constexpr bool are_built_in (types<Outer...>, types<T...>)
{
    return (is_built_in<std::remove_cv_t<T>, Outer...> () && ...);
}
template <class T, size_t... index>
types<std::tuple_element_t<index, T>...> elements_of (std::index_sequence<index...>);
template <class... T> types<T...> alternatives_of (const std::variant<T...> *);
template <class T, class... Outer> constexpr bool is_built_in ()
{
    constexpr kind of = built_in_kind_of<T> ();
    [[maybe_unused]] constexpr types<T, Outer...> outer;
    if constexpr ((std::is_same_v<T, Outer> || ...))
        return true;
    else if constexpr (std::is_array_v<T>)
        return are_built_in (outer, types<std::remove_extent_t<T>> ());
    else if constexpr (of == kind::array)
        return are_built_in (
            outer,
            types<std::remove_reference_t<decltype (*std::begin (std::declval<T &> ()))>> ());
    else if constexpr (of == kind::optional || of == kind::adaptor || of == kind::container)
        return are_built_in (outer, types<typename T::value_type> ());
    else if constexpr (of == kind::tuple)
        return are_built_in (outer, decltype (detail::elements_of<T> (
                                        std::make_index_sequence<std::tuple_size_v<T>> ())) ());
    else if constexpr (of == kind::variant)
        return are_built_in (outer, decltype (alternatives_of (std::declval<T *> ())) ());
    else if constexpr (of != kind::aggregate)
        return of < kind::pointer;
    else if constexpr (has<with_base, T>)
        return false;
    else
        return are_built_in (
            outer, decltype (detail::use_members (std::declval<T &> (), list_types ())) ());
}
template <class T>
using by_trait =
    decltype (serializer<T>::serialize (std::declval<reader &> (), std::declval<T &> ()));
namespace adl
{
void serialize ();
template <class T, class... Version>
auto call (T &value, reader &archive, Version... version)
    -> decltype (serialize (archive, value, version...));
template <class Archive, class T, class... Version>
void transfer (Archive &archive, T &value, Version... version)
{
    serialize (archive, value, version...);
}
}
namespace exact
{
struct lost;
template <class Archive, class T> lost *serialize (Archive &, T &);
template <class Archive, class T> lost *serialize (Archive &, T &, unsigned);
template <class T, class... Version>
using loses = std::enable_if_t<std::is_same_v<
    decltype (serialize (std::declval<reader &> (), std::declval<T &> (), Version ()...)), lost *>>;
}
template <class T, class... Version>
using by_function =
    decltype (adl::call (std::declval<T &> (), std::declval<reader &> (), Version ()...));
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
    else if constexpr (is_built_in<T> ())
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
}
}
#endif
