/* Classifies C++ types for archive.hpp. A type that cannot be shipped fails one static assertion of `refusal`. */
#ifndef PEEREXEC_KINDS_HPP
#define PEEREXEC_KINDS_HPP

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

namespace px
{
template <class T> class table;

namespace detail
{
class reader;

template <class Void, template <class...> class Test, class... T> struct detects : std::false_type {
};
template <template <class...> class Test, class... T>
struct detects<std::void_t<Test<T...>>, Test, T...> : std::true_type {
};
template <template <class...> class Test, class... T>
constexpr bool has = detects<void, Test, T...>::value;

template <class T, template <class...> class Template> constexpr bool is_a = false;
template <template <class...> class Template, class... T>
constexpr bool is_a<Template<T...>, Template> = true;

template <class T, class A>
using cereal_member = decltype (std::declval<T &> ().serialize (std::declval<A &> ()));
template <class T, class A>
using boost_member = decltype (std::declval<T &> ().serialize (std::declval<A &> (), 0u));
template <class T> using tuple_like = decltype (std::tuple_size<T>::value);
template <class T>
using insertable = decltype (std::declval<T &> ().insert (std::declval<T &> ().end (),
                                                          std::declval<typename T::value_type> ()));
template <class T> using singly_linked = decltype (std::declval<T &> ().before_begin ());
template <class T>
using adaptor = std::void_t<typename T::container_type, decltype (std::declval<T &> ().pop ())>;
template <class T>
using complex_number =
    decltype (std::declval<T &> ().imag (std::declval<typename T::value_type> ()));
template <class T> using hashed = typename T::hasher;
template <class T> using keyed = typename T::mapped_type;
template <class T>
using owning =
    decltype (std::declval<T &> ().reset (), std::declval<typename T::element_type *> ());
template <class T> using ordered = typename T::key_compare;
template <class T> using prioritized = typename T::value_compare;

/* A constant expression cannot make a pointer, a reference or a union from bytes. So a type that it can make has none.
 * Only a closure or a literal type can be tested; beyond some size the test would slow down the compiler. */
#if defined(__has_builtin)
#if __has_builtin(__builtin_bit_cast)
#define PX_HAS_BIT_CAST
#endif
#endif
#ifdef PX_HAS_BIT_CAST
template <class T>
constexpr bool is_testable = std::is_trivially_copyable_v<T> &&__is_literal_type(T) &&
                             sizeof (T) <= 4096;
template <class T> struct zeros {
    unsigned char at[sizeof (T)];
};
template <class T>
using from_zeros = std::bool_constant<((void)__builtin_bit_cast(T, zeros<T>{}), true)>;
#else
template <class T> constexpr bool is_testable = false;
template <class T> using from_zeros = void;
#endif
template <class T> constexpr bool is_pointer_free ()
{
    if constexpr (is_testable<T>)
        return has<from_zeros, T>;
    else
        return false;
}

template <size_t n> struct rank : rank<n - 1> {
};
template <> struct rank<0> {
};
template <class T> std::integral_constant<size_t, 0> count_members (rank<0>);

/* Each `{}` initialises one member, also if that is an array or a struct. */
#define PX_MEMBERS(n, ...)                                                                         \
    template <class T, class = decltype (T{__VA_ARGS__})>                                          \
    std::integral_constant<size_t, n> count_members (rank<n>);
#define PX_FOUR                                                                                    \
    {}, {}, {},                                                                                    \
    {                                                                                              \
    }
#define PX_FOUR_MORE(n, ...)                                                                       \
    PX_MEMBERS (n + 1, __VA_ARGS__{})                                                              \
    PX_MEMBERS (n + 2, __VA_ARGS__{}, {})                                                          \
    PX_MEMBERS (n + 3, __VA_ARGS__{}, {}, {}) PX_MEMBERS (n + 4, __VA_ARGS__ PX_FOUR)
PX_FOUR_MORE (0, )
PX_FOUR_MORE (4, PX_FOUR, )
PX_FOUR_MORE (8, PX_FOUR, PX_FOUR, )
PX_FOUR_MORE (12, PX_FOUR, PX_FOUR, PX_FOUR, )
PX_MEMBERS (17, PX_FOUR, PX_FOUR, PX_FOUR, PX_FOUR, {})
#undef PX_FOUR_MORE
#undef PX_FOUR
#undef PX_MEMBERS
template <class T> constexpr size_t n_members = decltype (count_members<T> (rank<17> ()))::value;

constexpr size_t table_size = 24;

/* A `raw` value is copied as bytes. So is a `closure`, which is searched for tables, and for addresses unless it is
 * known to have none. */
enum class kind {
    raw,
    closure,
    function,
    table,
    member,
    external,
    array,
    tuple,
    optional,
    variant,
    adaptor,
    container,
    aggregate,
    unique, /* a std::unique_ptr, which stands for its object */
    /* those that cannot be shipped */
    pointer,
    view,
    reference,
    capture,
    state,
    unknown
};

template <class T> constexpr bool has_stateful_order ()
{
    if constexpr (has<hashed, T>)
        return !std::is_empty_v<typename T::hasher> || !std::is_empty_v<typename T::key_equal>;
    else if constexpr (has<ordered, T>)
        return !std::is_empty_v<typename T::key_compare>;
    else if constexpr (has<prioritized, T>)
        return !std::is_empty_v<typename T::value_compare>;
    else
        return false;
}

/* A closure with a reference has no standard layout. Assignment is tested only of types that are refused, because GCC
 * afterwards no longer takes a closure for trivially copyable. */
template <class T> constexpr kind kind_of_opaque ()
{
    if constexpr (!std::is_trivially_copy_constructible_v<T> ||
                  !std::is_trivially_destructible_v<T>)
        return std::is_copy_assignable_v<T> || std::is_default_constructible_v<T> ? kind::unknown
                                                                                  : kind::capture;
    else if constexpr (!is_testable<T>)
        return kind::closure;
    else if constexpr (std::is_default_constructible_v<T>)
        return kind::unknown;
    else
        return std::is_standard_layout_v<T> ? kind::closure : kind::reference;
}

/* A type with a px::table in it has no trivial default constructor. */
template <class T>
constexpr bool may_have_table = sizeof (T) >= table_size &&
                                !std::is_trivially_default_constructible_v<T>;

template <class T> constexpr kind kind_of ();
template <class T> constexpr bool is_external (); /* external.hpp */

template <class T> constexpr kind built_in_kind_of ()
{
    if constexpr (std::is_arithmetic_v<T> || std::is_enum_v<T>)
        return kind::raw;
    else if constexpr (std::is_pointer_v<T> && std::is_function_v<std::remove_pointer_t<T>>)
        return kind::function;
    else if constexpr (std::is_array_v<T>)
        return kind_of<std::remove_cv_t<std::remove_extent_t<T>>> () == kind::raw ? kind::raw
                                                                                  : kind::array;
    else if constexpr (std::is_union_v<T>)
        return std::is_trivially_copyable_v<T> ? kind::raw : kind::unknown;
    else if constexpr (!std::is_class_v<T>)
        return std::is_reference_v<T> ? kind::reference : kind::pointer;
    else if constexpr (is_a<T, px::table>)
        return kind::table;
    else if constexpr (has<cereal_member, T, reader> || has<boost_member, T, reader>)
        return kind::member;
    else if constexpr (is_a<T, std::basic_string_view>)
        return kind::view;
    else if constexpr (is_a<T, std::reference_wrapper>)
        return kind::reference;
    else if constexpr (has<owning, T>)
        return kind::pointer;
    else if constexpr (is_pointer_free<T> () ||
                       (std::is_empty_v<T> && std::is_trivially_copy_constructible_v<T>))
        return may_have_table<T> ? kind::closure : kind::raw;
    else if constexpr (has<complex_number, T> && std::is_trivially_copyable_v<T>)
        return kind::raw;
    else if constexpr (has_stateful_order<T> ())
        return kind::state;
    else if constexpr (is_a<T, std::optional>)
        return kind::optional;
    else if constexpr (is_a<T, std::variant>)
        return kind::variant;
    else if constexpr (has<tuple_like, T>)
        return std::is_aggregate_v<T> ? kind::array : kind::tuple;
    else if constexpr (has<adaptor, T>)
        return kind::adaptor;
    else if constexpr (has<insertable, T> || has<singly_linked, T>)
        return kind::container;
    else if constexpr (std::is_aggregate_v<T> && std::is_default_constructible_v<T>)
        return n_members<T> >= 1 && n_members<T> <= 16 ? kind::aggregate : kind::unknown;
    else
        return kind_of_opaque<T> ();
}

template <class T> using complete = decltype (sizeof (T));

/* Return whether T is a std::unique_ptr to one object that the receiver can construct and read. */
template <class T> constexpr bool is_unique (const T *)
{
    return false;
}
template <class T> constexpr bool is_unique (const std::unique_ptr<T> *)
{
    if constexpr (std::conjunction_v<detects<void, complete, T>, std::is_default_constructible<T>>)
        return kind_of<std::remove_cv_t<T>> () < kind::pointer;
    else
        return false;
}

template <class T> constexpr kind kind_of ()
{
    if constexpr (is_external<T> ())
        return kind::external;
    else if constexpr (is_a<T, std::unique_ptr>)
        return is_unique (static_cast<T *> (nullptr)) ? kind::unique : kind::pointer;
    else
        return built_in_kind_of<T> ();
}

template <class T, kind of = kind_of<T> ()> struct refusal {
    static_assert (of != kind::pointer,
                   "peerexec cannot ship a pointer: pass the value, or use px::broadcast ()");
    static_assert (of != kind::view, "peerexec cannot ship a std::string_view: pass a std::string");
    static_assert (
        of != kind::reference,
        "peerexec cannot ship a reference: capture or pass by value, or use px::broadcast ()");
    static_assert (of != kind::capture, "peerexec ships only trivially copyable captures: pass "
                                        "others as arguments, or use px::broadcast ()");
    static_assert (of != kind::state, "peerexec cannot ship a container whose comparator or hash "
                                      "function has a state: use a stateless one");
    static_assert (of != kind::unknown, "peerexec cannot ship this type: add a member 'template "
                                        "<class A> void serialize (A &archive)', or a free "
                                        "function 'serialize (A &archive, T &value)'");
};

} // namespace detail
} // namespace px

#endif
