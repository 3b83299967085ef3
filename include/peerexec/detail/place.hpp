/* The file and line at which the program starts a call, for --px-report. */
#ifndef PEEREXEC_PLACE_HPP
#define PEEREXEC_PLACE_HPP

#include <type_traits>

namespace px::detail
{
struct place {
    const char *file; /* nullptr = unknown */
    int line;
};

/* As a default argument, return the place of the call. */
__attribute__ ((always_inline)) inline place place_of_call (const char *file = __builtin_FILE(),
                                                            int line = __builtin_LINE())
{
    return {file, line};
}

/* A default argument cannot follow a parameter pack. So a function that wants its place has one overload for each
 * number of arguments up to six, and a variadic one for more. */
template <class... Args> using if_unplaced = std::enable_if_t<(sizeof...(Args) > 6), bool>;
} // namespace px::detail

// clang-format off
#define PX_PLACED_0(each) each (F)
#define PX_PLACED_1(each) PX_PLACED_0 (each), each (A1)
#define PX_PLACED_2(each) PX_PLACED_1 (each), each (A2)
#define PX_PLACED_3(each) PX_PLACED_2 (each), each (A3)
#define PX_PLACED_4(each) PX_PLACED_3 (each), each (A4)
#define PX_PLACED_5(each) PX_PLACED_4 (each), each (A5)
#define PX_PLACED_6(each) PX_PLACED_5 (each), each (A6)
#define PX_PLACED_TYPE(T) class T
#define PX_PLACED_PARAMETER(T) T &&given_##T
#define PX_PLACED_ARGUMENT(T) static_cast<T &&> (given_##T)

#define PX_PLACED_OVERLOAD(specifiers, name, list)                                                 \
    template <list (PX_PLACED_TYPE)>                                                               \
    specifiers auto name (list (PX_PLACED_PARAMETER), detail::place at = detail::place_of_call ()) \
    {                                                                                              \
        return detail::name##_at (at, list (PX_PLACED_ARGUMENT));                                  \
    }

/* Define the overloads of `name`, which call detail::name_at (). */
#define PX_PLACED_OVERLOADS(specifiers, name)                                                      \
    PX_PLACED_OVERLOAD (specifiers, name, PX_PLACED_0)                                             \
    PX_PLACED_OVERLOAD (specifiers, name, PX_PLACED_1)                                             \
    PX_PLACED_OVERLOAD (specifiers, name, PX_PLACED_2)                                             \
    PX_PLACED_OVERLOAD (specifiers, name, PX_PLACED_3)                                             \
    PX_PLACED_OVERLOAD (specifiers, name, PX_PLACED_4)                                             \
    PX_PLACED_OVERLOAD (specifiers, name, PX_PLACED_5)                                             \
    PX_PLACED_OVERLOAD (specifiers, name, PX_PLACED_6)
// clang-format on

#endif
