/* Whether a function and its arguments are unchanged after a call, for frame.hpp. The call gets them as rvalues. */
#ifndef PEEREXEC_INTACT_HPP
#define PEEREXEC_INTACT_HPP

#include <peerexec/detail/kinds.hpp>

namespace px::detail
{
template <class T>
constexpr bool is_plain =
    std::is_trivially_copy_constructible_v<T> &&std::is_trivially_move_constructible_v<T>;

/* A copy of this size takes at most six instructions, and none if the function takes its arguments in registers. */
template <class... T>
constexpr bool is_cheap_to_copy = (is_plain<T> && ...) && (sizeof (T) + ...) <= 40;

template <class Parameter, class Arg>
constexpr bool only_reads = std::is_same_v<Parameter, const Arg &> ||
                            (is_plain<Arg> && !std::is_rvalue_reference_v<Parameter>);

template <class... Parameters> struct parameters {
    template <class... Args> static constexpr bool only_read ()
    {
        if constexpr (sizeof...(Args) == sizeof...(Parameters))
            return (only_reads<Parameters, Args> && ...);
        else
            return false;
    }
};

template <class R, class... P> parameters<P...> parameters_of (R (*) (P...));
template <class R, class F, class... P> parameters<P...> parameters_of (R (F::*) (P...) const);
template <class F> using of_function = decltype (detail::parameters_of (std::declval<F> ()));
template <class F> using of_operator = decltype (detail::parameters_of (&F::operator()));

/* Return whether the signature of F proves it. A generic or mutable lambda has no such signature. */
template <class F, class... Args> constexpr bool leaves_intact ()
{
    if constexpr (has<of_function, F>)
        return of_function<F>::template only_read<Args...> ();
    else if constexpr (has<of_operator, F>)
        return of_operator<F>::template only_read<Args...> ();
    else
        return false;
}
} // namespace px::detail

#endif
