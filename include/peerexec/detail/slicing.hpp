/* Finds objects that serialization would slice, for archive.hpp.
 *
 * An object that is serialized as its base class may lose its dynamic type, and the members that the derived class
 * adds. The types alone do not decide this: a serialize () member may restore both. So a value with such an object is
 * serialized and read back on the sending host, and the parts that are at risk are compared. */
#ifndef PEEREXEC_SLICING_HPP
#define PEEREXEC_SLICING_HPP

#include <algorithm>
#include <cstddef>
#include <memory>
#include <peerexec/detail/external.hpp>
#include <string>
#include <typeinfo>

namespace px::detail
{
/* The exception for a value that another host would receive incompletely. */
struct sliced {
};

template <class R, class Class, class... Args> Class *class_of (R (Class::*) (Args...));
template <class R, class Class> Class *class_of (R (Class::*) () const);
template <class T>
using serializing_class =
    std::remove_pointer_t<decltype (detail::class_of (&T::template serialize<reader>))>;
template <class T>
using container_class = std::remove_pointer_t<decltype (detail::class_of (&T::empty))>;
template <class T>
using standard_allocator = std::enable_if_t<is_a<typename T::allocator_type, std::allocator>>;

/* A base class that is a template of its derived class can serialize all of it. */
template <class Base, class T> constexpr bool knows_derived = std::is_empty_v<Base>;
template <template <class...> class Base, class... Args, class T>
constexpr bool knows_derived<Base<Args...>, T> = std::is_empty_v<Base<Args...>> ||
                                                 (std::is_same_v<Args, T> || ...);

/* Return a null pointer to the class whose members are serialized for a T: T itself, or a base class. */
template <class T> constexpr auto serialized_class ()
{
    constexpr kind of = kind_of<T> ();
    if constexpr (of == kind::member && has<serializing_class, T>)
        return std::conditional_t<knows_derived<serializing_class<T>, T>, T *,
                                  serializing_class<T> *> ();
    else if constexpr (of != kind::member && of != kind::external && has<container_class, T> &&
                       (of == kind::adaptor || has<standard_allocator, T>))
        return std::conditional_t<kind_of<container_class<T>> () == of, container_class<T> *,
                                  T *> ();
    else
        return static_cast<T *> (nullptr);
}

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wattributes"
#pragma GCC diagnostic ignored "-Winvalid-offsetof"
/* GCC 8 ignores the attribute, and uses only the tail padding of a base class. */
template <class T, bool = std::is_abstract_v<T> || (!__has_cpp_attribute (no_unique_address) &&
                                                    std::is_class_v<T> && !std::is_final_v<T>)>
struct followed {
    [[no_unique_address]] T value;
    char px_end;
};
template <class T> struct followed<T, true> : T {
    char px_end;
};
/* Return the size of a T without its tail padding, in which a derived class may have members. */
template <class T> constexpr size_t data_size ()
{
    return offsetof (followed<T>, px_end);
}
#pragma GCC diagnostic pop

/* Return whether the dynamic type of `value` differs from T, or `unknown` if the program has no RTTI. */
template <class T> bool is_derived ([[maybe_unused]] const T &value, [[maybe_unused]] bool unknown)
{
    if constexpr (std::is_polymorphic_v<T> && !std::is_final_v<T>) {
#ifdef __cpp_rtti
        return typeid (value) != typeid (T);
#else
        return unknown;
#endif
    } else {
        return false;
    }
}

/* The parts at risk of all objects that an archive has transferred. */
struct derived_parts {
    bool is_at_risk = false;
    std::string *bytes = nullptr; /* receives the parts; nullptr = only set is_at_risk */

    template <class T> void note (const T &value)
    {
        using Base = std::remove_pointer_t<decltype (serialized_class<T> ())>;
        const char *const begin = reinterpret_cast<const char *> (std::addressof (value));
        is_at_risk |= detail::is_derived (value, true);
        if (std::is_polymorphic_v<T> && bytes)
            bytes->append (begin, sizeof (void *)); /* the vtable pointer, by the Itanium C++ ABI */
        if constexpr (!std::is_same_v<Base, T> && std::is_convertible_v<T *, Base *>) {
            const Base *const base = std::addressof (value);
            const char *const from = reinterpret_cast<const char *> (base);
            const char *const end = begin + data_size<T> ();
            is_at_risk |= data_size<T> () > data_size<Base> ();
            if (bytes)
                bytes->append (begin, from).append (std::min (from + data_size<Base> (), end), end);
        }
    }
};
} // namespace px::detail

#endif
