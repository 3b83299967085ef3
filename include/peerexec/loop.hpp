/* Parallel loops over the program's own memory, for C++17. Include peerexec.hpp, which includes this header.
 *
 *     int main (int argc, char **argv)
 *     {
 *         px_start (&argc, &argv);
 *         Scene scene = load (argv[1]);
 *         std::vector<Pixel> image (n);
 *         px::parallel_for (0, n, px::writes (image), [&] (size_t i) { image[i] = trace (scene, i); });
 *
 * Remote hosts run items in a snapshot of this process. loop.h and docs/guides/loops.md have the rules. */
#ifndef PEEREXEC_LOOP_HPP
#define PEEREXEC_LOOP_HPP

#if __cplusplus < 201703L
namespace px
{
#define PX_NEEDS_CXX17(name)                                                                       \
    template <class... T> int name (T &&...)                                                       \
    {                                                                                              \
        static_assert (sizeof...(T) + 1 == 0,                                                      \
                       "px::" #name                                                                \
                       " () needs C++17: compile with -std=c++17, or use the C loops of loop.h");  \
        return 0;                                                                                  \
    }
PX_NEEDS_CXX17 (parallel_for)
PX_NEEDS_CXX17 (parallel_reduce)
PX_NEEDS_CXX17 (writes)
PX_NEEDS_CXX17 (writes_indirect)
PX_NEEDS_CXX17 (writes_anywhere)
PX_NEEDS_CXX17 (scratch)
#undef PX_NEEDS_CXX17
} // namespace px
#else
#include <peerexec/detail/looping.hpp>

namespace px
{
/** Declare that item i of a loop writes `output[i]`, or the row of `row_length` elements from `output[i * row_length]`
 *  on. `output` is an array, a pointer, or a contiguous container such as std::vector. Elements may own memory if they
 *  are serializable, as strings, vectors and a std::unique_ptr to such a type are. */
template <class Output> auto writes (Output &&output, size_t row_length = 1)
{
    if constexpr (std::is_pointer_v<std::remove_reference_t<Output>>)
        return detail::rows (+output, row_length, INT64_MAX);
    else
        return detail::rows (std::data (output), row_length,
                             row_length ? size_t (std::size (output)) / row_length : 0,
                             row_length ? size_t (std::size (output)) % row_length : 0);
}

/** Declare that item i of a loop writes the `length` elements to which `pointers[i]` points, as in a `double **`. */
template <class T> detail::declared<void> writes_indirect (T *const *pointers, size_t length)
{
    static_assert (
        std::is_trivially_destructible_v<T> && !std::is_const_v<T>,
        "px::writes_indirect () needs elements that are trivially destructible and not const");
    return {px_memory_of (PX_MEMORY_INDIRECT, const_cast<T **> (pointers), length * sizeof (T))};
}

/** Declare that the items of a loop write different elements among the `count` from `array` on, in any pattern. An item
 *  may read only the elements that it changes, and those that no item writes.
 *  Since:     0.6 */
template <class T> detail::declared<void> writes_anywhere (T *array, size_t count)
{
    using Element = std::remove_all_extents_t<T>;
    static_assert (std::is_trivially_destructible_v<T> && !std::is_const_v<T>,
                   "px::writes_anywhere () needs elements that own no memory and are not const: "
                   "store a matrix in one vector, not in a vector of vectors");
    return {px_memory_anywhere (array, sizeof (Element), count * (sizeof (T) / sizeof (Element)))};
}

/** Declare the same of all elements of an array, or of a contiguous container such as std::vector.
 *  Since:     0.6 */
template <class Output> detail::declared<void> writes_anywhere (Output &&output)
{
    static_assert (!std::is_pointer_v<std::remove_reference_t<Output>>,
                   "px::writes_anywhere () of a pointer needs the number of elements: write "
                   "px::writes_anywhere (pointer, count)");
    return writes_anywhere (std::data (output), size_t (std::size (output)));
}

/** Declare `size` bytes that any item of a loop may change, such as statistics or a cache. Remote changes are
 *  discarded, so no result may depend on them. */
inline detail::declared<void> scratch (const volatile void *address, size_t size)
{
    return {px_memory_of (PX_MEMORY_SCRATCH, const_cast<void *> (address), size)};
}

/** Declare a variable as scratch memory, or the elements of a contiguous container. */
template <class T> detail::declared<void> scratch (T &variable)
{
    static_assert (!std::is_pointer_v<T>,
                   "px::scratch () of a pointer needs a size: write px::scratch (address, size)");
    if constexpr (detail::has<detail::contiguous, T>)
        return scratch (std::data (variable), std::size (variable) * sizeof *std::data (variable));
    else
        return scratch (std::addressof (variable), sizeof variable);
}

/** Return the slot number of the calling item, which is below px::loop_slots (). Items that run at the same time in one
 *  process have different numbers, so the number can select a temporary buffer. After px_nest_loops (), inner items
 *  borrow the number of their outer item one at a time, if that item has asked for one. See px_loop_slot (). */
inline size_t loop_slot ()
{
    return size_t (px_loop_slot ());
}

/** Return how many slot numbers there are. The count never changes, so read it after px_start (). */
inline size_t loop_slots ()
{
    return size_t (px_loop_slots ());
}

/** Call `body (i)` in parallel for each i from `first` up to, but not including, `last`:
 *  px::parallel_for (first, last, outputs..., body). The outputs are any number of the declarations above.
 *  If items throw, the loop ends soon, and rethrows the exception of the lowest one.
 *  A loop within an item or a task, or beside that of another thread, is serial unless you call px_nest_loops (). */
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

/** Run a loop like px::parallel_for (), and combine the values of its items:
 *  px::parallel_reduce (first, last, initial, outputs..., body, combine).
 *
 *  `body (i)` returns the value of item i, and the result combines `initial` with all values. For large totals, write
 *  `body (i, total)`, which adds item i to a partial total. Except in a sum of numbers, each partial total then starts
 *  as a copy of `initial`, which must therefore be empty or neutral.
 *  `combine (a, b)` returns the combination of two totals, and must be associative. It defaults to addition. The order
 *  of combination depends only on the number of items, so the result has the same bits on every cluster. */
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
        detail::run_loop<Total> (first, int64_t (last), outputs, run, &combine, &all,
                                 detail::size_of_total (initial));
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
} // namespace px
#endif

#endif
