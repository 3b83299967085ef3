/* Parallel spawn, map and reduce for C++17, on all CPUs of all hosts. Include peerexec.hpp, which includes this header.
 *
 *     static int run (px_peer *, int, char **)
 *     {
 *         std::vector<std::string> words = {"one", "two", "three"};
 *         auto lengths = px::map (words, [] (const std::string &word) { return word.size (); });
 *         auto total = px::reduce (lengths, size_t (0));
 *         auto twice = px::spawn ([] (size_t n) { return 2 * n; }, total);
 *         std::printf ("%zu\n", twice.get ());    // get () waits for the result, or rethrows an exception
 *         return 0;
 *     }
 *     PX_PROGRAM ("lengths", run)
 *
 * You can use these functions in any task, and in the `run` function of PX_PROGRAM (). The functions that you pass must
 * be pure, because a call may run on any host and more than once. Arguments and results are serialized only for calls
 * that run on another host. docs/guides/cpp.md lists the types that can be serialized. */
#ifndef PEEREXEC_PARALLEL_HPP
#define PEEREXEC_PARALLEL_HPP

#include <peerexec/async.hpp>
#include <peerexec/detail/steps.hpp>
#include <peerexec/exception.hpp>
#include <peerexec/future.hpp>
#include <peerexec/hints.hpp>

namespace px
{
/** A reference to broadcast data, which is large read-only data that many calls need. px::broadcast () creates it.
 *  Capture the table in a lambda or pass it as an argument, and use it like a pointer. */
template <class T> class table
{
  public:
    table () = default;
    explicit table (const T &value)
        : ref_ (detail::table_ref::of (reinterpret_cast<uintptr_t> (&type_),
                                       reinterpret_cast<uintptr_t> (std::addressof (value))))
    {
    }
    const T &operator* () const
    {
        return *static_cast<const T *> (ref_.get_value ());
    }
    const T *operator->() const
    {
        return static_cast<const T *> (ref_.get_value ());
    }
    operator const T & () const
    {
        return **this;
    }
    template <class Index> decltype (auto) operator[] (const Index &index) const
    {
        return (**this)[index];
    }

  private:
    static void write (detail::writer &to, const void *value)
    {
        auto *const tables = std::exchange (to.tables, nullptr);
        detail::save_whole<T> (to, *static_cast<const T *> (value));
        to.tables = tables;
    }
    static std::shared_ptr<const void> read (detail::reader &from)
    {
        return std::shared_ptr<const T> (new T (detail::load<T> (from)));
    }
    static constexpr detail::table_type type_ = {detail::table_mark, write, read};
    detail::table_ref ref_ = {};
};

/** Return a px::table through which parallel calls can read `value`. Each remote host receives the value once, and
 *  local calls use it without a copy. `value` must stay alive and unchanged until all those calls have ended. */
template <class T> auto broadcast (T &&value)
{
    static_assert (std::is_lvalue_reference_v<T>,
                   "px::broadcast () does not copy: give it a variable, not a temporary");
    return table<std::remove_const_t<std::remove_reference_t<T>>> (value);
}

/** The range of the integers from `first` up to, but not including, `last`. Pass it to px::map () or px::reduce () in
 *  place of a container. */
template <class Index = size_t> struct indices {
    struct iterator {
        using iterator_category = std::input_iterator_tag;
        using value_type = Index;
        using difference_type = std::ptrdiff_t;
        using pointer = void;
        using reference = Index;
        Index at;
        Index operator* () const
        {
            return at;
        }
        iterator &operator++ ()
        {
            return ++at, *this;
        }
        bool operator!= (const iterator &other) const
        {
            return at != other.at;
        }
    };
    Index first = 0, last = 0;
    indices () = default;
    indices (Index from, Index to) : first (from), last (std::max (from, to))
    {
    }
    iterator begin () const
    {
        return {first};
    }
    iterator end () const
    {
        return {last};
    }
};
template <class A, class B> indices (A, B) -> indices<std::common_type_t<A, B>>;

namespace detail
{
template <class Range, class F, class... Args>
auto map (stop_source *stop, const Range &range, const F &function, const Args &...arguments)
{
    using Item = item_in<Range>;
    const auto run = [&] (auto collect) {
        detail::in_parts<map_step> (stop, range, collect, function, arguments...);
    };
    if constexpr (std::is_invocable_v<const F &, const Item &, const Args &...>) {
        using Returned =
            std::decay_t<std::invoke_result_t<const F &, const Item &, const Args &...>>;
        if constexpr (std::is_void_v<Returned>) {
            run ([] (none) {});
        } else if constexpr (std::is_same_v<Returned, stopping<none>>) {
            std::optional<Item> found;
            run ([&] (std::optional<Item> &&part) {
                if (part)
                    found.emplace (std::move (*part));
            });
            return found;
        } else {
            std::vector<std::decay_t<value_in<Returned>>> all;
            if constexpr (!is_a<Returned, stopping>)
                all.reserve (size_of (range));
            run ([&] (decltype (all) &&part) {
                std::move (part.begin (), part.end (), std::back_inserter (all));
            });
            return all;
        }
    } else {
        return not_callable<F> ();
    }
}

template <class Total, class F, class... Args>
using total_from =
    std::enable_if_t<std::is_convertible_v<value_in<std::invoke_result_t<F, Args...>>, Total>>;

template <class Range, class Total, class Combine, class F, class... Args>
void reduce (stop_source *stop, const Range &range, Total &total, const Combine &combine,
             const F &function, const Args &...arguments)
{
    using Step = reduce_step<Total>;
    if constexpr (has<total_from, Total, const F &, const item_in<Range> &, const Args &...> &&
                  std::is_invocable_r_v<Total, const Combine &, Total, Total>)
        detail::in_parts<Step> (
            stop, range,
            [&] (typename Step::Held &&part) {
                total = combine (std::move (total), Step::unbox (part));
            },
            combine, function, arguments...);
    else
        not_callable<F> ();
}
} // namespace detail

/** Call `function (item, arguments...)` in parallel for each item of `range`, and return the results as a vector in the
 *  order of the items. `range` is a container or a px::indices. If calls throw, px::map () rethrows the exception of
 *  the earliest item that threw, and cancels later items. `function` can also end the loop with px::stop_if (). */
template <class Range, class F, class... Args>
auto map (const Range &range, F function, const Args &...arguments)
{
    return detail::map (nullptr, range, function, arguments...);
}

/** Call `function (index, arguments...)` in parallel for each index from `first` up to, but not including, `last`.
 *  Results and exceptions are handled as in px::map (). */
template <class First, class Last, class F, class... Args>
auto for_each (First first, Last last, F function, const Args &...arguments)
{
    return detail::map (nullptr, indices (first, last), function, arguments...);
}

/** Compute `function (item, arguments...)` in parallel for each item of `range`, and combine `initial` and the results
 *  into one value, in the order of the items. `combine` takes two totals and returns one, and must be associative. It
 *  defaults to addition. If you omit `function`, the items themselves are combined. */
template <class Range, class Total, class Combine = std::plus<>, class F = detail::identity,
          class... Args>
Total reduce (const Range &range, Total initial, Combine combine = {}, F function = {},
              const Args &...arguments)
{
    detail::reduce (nullptr, range, initial, combine, function, arguments...);
    return initial;
}

/** The same loops, which another thread can cancel through `stop`.
 *  Since:     0.5 */
template <class Range, class F, class... Args>
auto map (stop_source &stop, const Range &range, F function, const Args &...arguments)
{
    return detail::map (&stop, range, function, arguments...);
}

template <class First, class Last, class F, class... Args>
auto for_each (stop_source &stop, First first, Last last, F function, const Args &...arguments)
{
    return detail::map (&stop, indices (first, last), function, arguments...);
}

template <class Range, class Total, class Combine = std::plus<>, class F = detail::identity,
          class... Args>
Total reduce (stop_source &stop, const Range &range, Total initial, Combine combine = {},
              F function = {}, const Args &...arguments)
{
    detail::reduce (&stop, range, initial, combine, function, arguments...);
    return initial;
}

/** Selects the peer that px::spawn (), px::map () and px::reduce () use when they are called outside a task. The choice
 *  applies to all threads for as long as the scope object exists. PX_PROGRAM () creates a scope for you. */
class scope
{
  public:
    explicit scope (px_peer *peer) : before_ (detail::module ().peer.exchange (peer))
    {
    }
    ~scope ()
    {
        detail::module ().peer = before_;
    }
    scope (const scope &) = delete;
    scope &operator= (const scope &) = delete;

  private:
    px_peer *before_;
};

namespace detail
{
/* Call the program's `run` function, and print any exception that escapes. The failure of a job is not printed again,
 * because the log has already shown it. */
template <class Run> int run_program (Run &&run, px_peer *peer, int argc, char **argv)
{
    try {
        const scope with_peer (peer);
        return run (peer, argc, argv);
    } catch (const error &failure) {
        if (!failure.in_chain ())
            std::fprintf (stderr, "%s: %s\n", argv[0], failure.what ());
    } catch (const std::exception &failure) {
        std::fprintf (stderr, "%s: %s\n", argv[0], failure.what ());
    }
    return 1;
}
} // namespace detail
} // namespace px

#undef PX_RUN_FUNCTION
#define PX_RUN_FUNCTION(run)                                                                       \
    (px::detail::module (), [] (px_peer *px_own, int px_argc, char **px_argv) {                    \
        return px::detail::run_program (run, px_own, px_argc, px_argv);                            \
    })

#endif
