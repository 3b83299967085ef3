#ifndef PEEREXEC_LOOP_HPP
#define PEEREXEC_LOOP_HPP
#include <peerexec/detail/looping.hpp>
namespace px
{
template <class Output> auto writes (Output &&output, size_t row_length = 1)
{
    if constexpr (std::is_pointer_v<std::remove_reference_t<Output>>)
        return detail::rows (+output, row_length, INT64_MAX);
    else
        return detail::rows (std::data (output), row_length,
                             row_length ? size_t (std::size (output)) / row_length : 0);
}
template <class T> detail::declared<void> writes_indirect (T *const *pointers, size_t length)
{
    static_assert (
        std::is_trivially_destructible_v<T> && !std::is_const_v<T>,
        "px::writes_indirect () needs elements that are trivially destructible and not const");
    return {px_memory_of (PX_MEMORY_INDIRECT, const_cast<T **> (pointers), length * sizeof (T))};
}
inline detail::declared<void> scratch (const volatile void *address, size_t size)
{
    return {px_memory_of (PX_MEMORY_SCRATCH, const_cast<void *> (address), size)};
}
template <class T> detail::declared<void> scratch (T &variable)
{
    static_assert (!std::is_pointer_v<T>,
                   "px::scratch () of a pointer needs a size: write px::scratch (address, size)");
    if constexpr (detail::has<detail::contiguous, T>)
        return scratch (std::data (variable), std::size (variable) * sizeof *std::data (variable));
    else
        return scratch (std::addressof (variable), sizeof variable);
}
template <class Index, class... Rest>
void parallel_for (detail::located first, Index last, Rest &&...rest)
{
    detail::split_arguments<1> (
        [&] (auto outputs, auto &body) {
            const auto run = [&body] (int64_t begin, int64_t end, none *) {
                for (Index i = Index (begin), stop = Index (end); i < stop; ++i)
                    body (i);
            };
            detail::run_loop<none> (first, int64_t (last), outputs, run, nullptr, nullptr);
        },
        rest...);
}
template <class Index, class Total, class... Rest>
Total parallel_reduce (detail::located first, Index last, Total initial, Rest &&...rest)
{
    const auto reduce = [&] (auto outputs, auto &body, auto &&combine) {
        constexpr bool accumulates = std::is_invocable_v<decltype (body), Index, Total &>;
        constexpr bool is_sum = std::is_arithmetic_v<Total> &&
                                std::is_same_v<std::decay_t<decltype (combine)>, std::plus<>>;
        const auto run = [&] (int64_t begin, int64_t end, std::optional<Total> *part) {
            Index i = Index (begin);
            if constexpr (accumulates) {
                Total total = *part ? std::move (**part) : Total (initial);
                if constexpr (is_sum)
                    total = *part ? total : Total ();
                for (const Index stop = Index (end); i < stop; ++i)
                    body (i, total);
                part->emplace (std::move (total));
            } else {
                static_assert (!std::is_integral_v<Total> ||
                                   !std::is_floating_point_v<std::decay_t<decltype (body (i))>>,
                               "`initial` is an integer, so the floating-point values would be "
                               "truncated: give it their type, for example 0.0 instead of 0");
                Total total = *part ? std::move (**part) : Total (body (i++));
                for (const Index stop = Index (end); i < stop; ++i)
                    total = combine (std::move (total), Total (body (i)));
                part->emplace (std::move (total));
            }
        };
        std::optional<Total> all;
        detail::run_loop<Total> (first, int64_t (last), outputs, run, &combine, &all);
        if (all)
            initial = accumulates && !is_sum
                          ? std::move (*all)
                          : Total (combine (std::move (initial), std::move (*all)));
    };
    if constexpr (sizeof...(Rest) - detail::n_declared<Rest...> == 1)
        detail::split_arguments<2> (reduce, rest..., std::plus<> ());
    else
        detail::split_arguments<2> (reduce, rest...);
    return initial;
}
}
#endif
