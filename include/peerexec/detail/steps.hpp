/* The work of one part of px::map () or px::reduce (). */
#ifndef PEEREXEC_STEPS_HPP
#define PEEREXEC_STEPS_HPP

#include <peerexec/detail/parts.hpp>

namespace px::detail
{
/* A part of a loop. If it is retried in an executor, it notes each item for the report of a crash. */
struct step {
    size_t first; /* the position of its first item in the loop */

    template <class Archive> void serialize (Archive &archive)
    {
        archive (first);
    }

    /* Note that the part computes its item `done`. Return whether that is wanted. */
    bool note (px_task *task, size_t done) const
    {
        uint64_t *const word = task ? px_call_item (task) : nullptr;
        if (word)
            __atomic_store_n (word, first + done + 1, __ATOMIC_RELAXED);
        return word != nullptr;
    }
};

/* Call `visit` for the items from `at` on, which is item `done` of `n`, until it returns true. Return whether it has.
 * Checks for a cancellation become rarer as the part goes on, so they cost little even if items take nanoseconds. */
template <class Iterator, class Visit>
bool visit_items (const step &part, Iterator at, size_t done, size_t n, Visit visit)
{
    using item = typename std::iterator_traits<Iterator>::value_type;
    px_task *const task = current_task ();
    bool notes = true;
    while (done < n) {
        if (done && task && px_task_cancelled (task))
            check (PX_ECANCELLED);
        notes = notes && part.note (task, done);
        for (const size_t end =
                 done + std::min ({n - done, 1 + done / 16, size_t (notes ? 1 : 256)});
             done < end; ++done, ++at) {
            if (visit (static_cast<const item &> (*at)))
                return true;
        }
    }
    return false;
}

/* Return the value of what the function of a loop has returned. Set `stops` if the loop ends with it. */
template <class T> decltype (auto) value_of (T &&returned, [[maybe_unused]] bool &stops)
{
    if constexpr (is_a<std::decay_t<T>, stopping>)
        return stops = returned.stops, (std::forward<T> (returned).value);
    else
        return std::forward<T> (returned);
}

template <class Returned>
using value_in = decltype (detail::value_of (std::declval<Returned> (), std::declval<bool &> ()));

template <class Part, class F, class... Args>
cost cost_of_part (bool adds_results, const Part &part, const F &function, const Args &...arguments)
{
    cost all;
    bool has_limit = true;
    for (const item_in<Part> &item : part) {
        const cost one = function.px_cost (item, arguments...);
        all.work += one.work;
        all.result_bytes = adds_results ? all.result_bytes + one.result_bytes
                                        : std::max (all.result_bytes, one.result_bytes);
        has_limit &= one.limit_s > 0;
        all.limit_s = has_limit ? all.limit_s + one.limit_s : 0;
    }
    return all;
}

template <class Part, class F, class... Args>
using item_cost = decltype (std::declval<const F &> ().px_cost (
    std::declval<const item_in<Part> &> (), std::declval<const Args &> ()...));

struct map_step : step {
    static constexpr const char *px_verb = "map";
    static constexpr size_t parts_max = 4096;
    static constexpr bool frees_results = false;

    /* The value is none, the item that stops, or a vector. */
    template <class Part, class F, class... Args>
    auto operator() (const Part &part, const F &function, const Args &...arguments) const
    {
        using Item = item_in<Part>;
        using Returned =
            std::decay_t<std::invoke_result_t<const F &, const Item &, const Args &...>>;
        const size_t n = size_of (part);
        if constexpr (std::is_void_v<Returned>) {
            return stop_if (visit_items (*this, part.begin (), 0, n, [&] (const Item &item) {
                return function (item, arguments...), false;
            }));
        } else if constexpr (std::is_same_v<Returned, stopping<none>>) {
            stopping<std::optional<Item>> found = {};
            found.stops = visit_items (*this, part.begin (), 0, n, [&] (const Item &item) {
                return function (item, arguments...).stops && (found.value.emplace (item), true);
            });
            return found;
        } else {
            stopping<std::vector<std::decay_t<value_in<Returned>>>> all = {};
            if constexpr (!is_a<Returned, stopping>)
                all.value.reserve (n);
            all.stops = visit_items (*this, part.begin (), 0, n, [&] (const Item &item) {
                bool stops = false;
                all.value.push_back (detail::value_of (function (item, arguments...), stops));
                return stops;
            });
            return all;
        }
    }

    template <class Part, class F, class... Args>
    auto px_cost (const Part &part, const F &function, const Args &...arguments) const
        -> item_cost<Part, F, Args...>
    {
        return detail::cost_of_part (true, part, function, arguments...);
    }
};

template <class Total> struct reduce_step : step {
    static constexpr const char *px_verb = "reduce";
    static constexpr size_t parts_max = 256;
    static constexpr bool frees_results = true;
    /* The frames of all parts exist from the start, so a large total must not lie in them. */
    static constexpr bool is_boxed = sizeof (Total) > 1024;
    using Held = std::conditional_t<is_boxed, std::vector<Total>, Total>;

    static Total &&unbox (Held &held)
    {
        if constexpr (is_boxed)
            return std::move (held.front ());
        else
            return std::move (held);
    }

    template <class Part, class Combine, class F, class... Args>
    stopping<Held> operator() (const Part &part, const Combine &combine, const F &function,
                               const Args &...arguments) const
    {
        using Item = item_in<Part>;
        auto at = part.begin ();
        bool stops = false;
        const auto compute = [&] (const Item &item) -> Total {
            if constexpr (is_a<std::decay_t<decltype (function (item, arguments...))>, stopping>)
                return detail::value_of (function (item, arguments...), stops);
            else
                return function (item, arguments...); /* not even moved */
        };
        note (current_task (), 0);
        Total total = compute (*at);
        if (!stops)
            visit_items (*this, ++at, 1, size_of (part), [&] (const Item &item) {
                total = combine (std::move (total), compute (item));
                return stops;
            });
        if constexpr (is_boxed) {
            Held box;
            box.push_back (std::move (total));
            return {stops, std::move (box)};
        } else {
            return {stops, std::move (total)};
        }
    }

    template <class Part, class Combine, class F, class... Args>
    auto px_cost (const Part &part, const Combine &, const F &function,
                  const Args &...arguments) const -> item_cost<Part, F, Args...>
    {
        return detail::cost_of_part (false, part, function, arguments...);
    }
};

struct identity {
    template <class T> const T &operator() (const T &value) const
    {
        return value;
    }
};
} // namespace px::detail

#endif
