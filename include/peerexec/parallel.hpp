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

#include <peerexec/future.hpp>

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
/* An argument that all parts of a loop borrow. */
template <class T> struct borrowed {
    using px_shipped = T;
    const T *value;
    const T &local () const
    {
        return *value;
    }
    template <class Archive> void serialize (Archive &archive)
    {
        archive (*value);
    }
};

/* A run of consecutive items in the caller's container. A remote host receives them as a vector. */
template <class Iterator> struct slice {
    using item = typename std::iterator_traits<Iterator>::value_type;
    using px_shipped = std::vector<item>;
    Iterator first, last;
    Iterator begin () const
    {
        return first;
    }
    Iterator end () const
    {
        return last;
    }
    const slice &local () const
    {
        return *this;
    }
    template <class Archive> void serialize (Archive &archive)
    {
        archive (static_cast<uint64_t> (std::distance (first, last)));
        for (Iterator at = first; at != last; ++at)
            archive (static_cast<const item &> (*at));
    }
};

template <class Range>
using item_in = typename std::iterator_traits<decltype (std::begin (
    std::declval<const Range &> ()))>::value_type;

template <class Range> size_t size_of (const Range &range)
{
    if constexpr (is_a<Range, indices>)
        return static_cast<size_t> (range.last) - static_cast<size_t> (range.first);
    else
        return static_cast<size_t> (std::distance (std::begin (range), std::end (range)));
}

/* Return the next `n` items, and advance `at` past them. */
template <class Range, class Iterator> auto take_part (Iterator &at, size_t n)
{
    const Iterator first = at;
    if constexpr (is_a<Range, indices>) {
        at.at = static_cast<decltype (at.at)> (static_cast<size_t> (at.at) + n);
        return Range (first.at, at.at);
    } else {
        std::advance (at, n);
        return slice<Iterator>{first, at};
    }
}

/* Split the range into at most `parts_max` parts, run `Step` on each, and pass the results to `collect` in order. The
 * split depends only on the size of the range, so that the result is the same on every cluster. */
template <class Step, class Range, class Collect, class... Args>
void in_parts (const Range &range, size_t parts_max, Collect collect, const Args &...arguments)
{
    auto at = std::begin (range);
    using Frame = frame<Step, decltype (take_part<Range> (at, 0)), borrowed<Args>...>;
    const size_t n = size_of (range), n_parts = std::min (n, parts_max);
    const auto body = [&] (px_task *) {
        std::vector<future<typename Frame::Result>> parts;
        parts.reserve (n_parts);
        try {
            for (size_t i = 0; i < n_parts; i++)
                parts.push_back (start<typename Frame::Result, Frame> (
                    Step (), take_part<Range> (at, n / n_parts + (i < n % n_parts)),
                    borrowed<Args>{&arguments}...));
            for (auto &part : parts)
                collect (part.get ());
        } catch (...) {
            while (!parts.empty ())
                parts.pop_back (); /* newest first, so that none has to run */
            throw;
        }
    };
    px_call_stack *const stack = px_call_stack_now ();
    px_task *const task = stack ? stack->task : nullptr;
    (admit (task, arguments), ...);
    if (task)
        body (task);
    else if (n)
        run_as_root (Frame::typed, [&body, required = required_outside ()] (px_task *root) {
            check (required.apply (root));
            body (root);
        });
}

struct map_step {
    static constexpr const char *px_verb = "map";
    template <class Part, class F, class... Args>
    auto operator() (const Part &part, const F &function, const Args &...arguments) const
    {
        using Result =
            std::decay_t<std::invoke_result_t<const F &, const item_in<Part> &, const Args &...>>;
        if constexpr (std::is_void_v<Result>) {
            for (const item_in<Part> &item : part)
                function (item, arguments...);
        } else {
            std::vector<Result> results;
            results.reserve (size_of (part));
            for (const item_in<Part> &item : part)
                results.push_back (function (item, arguments...));
            return results;
        }
    }
};

template <class Total> struct reduce_step {
    static constexpr const char *px_verb = "reduce";
    template <class Part, class Combine, class F, class... Args>
    Total operator() (const Part &part, const Combine &combine, const F &function,
                      const Args &...arguments) const
    {
        auto at = part.begin ();
        Total total = function (static_cast<const item_in<Part> &> (*at), arguments...);
        while (++at != part.end ())
            total =
                combine (std::move (total),
                         Total (function (static_cast<const item_in<Part> &> (*at), arguments...)));
        return total;
    }
};

struct identity {
    template <class T> const T &operator() (const T &value) const
    {
        return value;
    }
};
} // namespace detail

/** Call `function (item, arguments...)` in parallel for each item of `range`, and return the results as a vector in the
 *  order of the items. `range` is a container or a px::indices. If calls throw, px::map () rethrows the exception of
 *  the earliest item that threw. */
template <class Range, class F, class... Args>
auto map (const Range &range, F function, const Args &...arguments)
{
    constexpr size_t parts_max = 4096;
    if constexpr (std::is_invocable_v<const F &, const detail::item_in<Range> &, const Args &...>) {
        using Result = std::decay_t<
            std::invoke_result_t<const F &, const detail::item_in<Range> &, const Args &...>>;
        if constexpr (std::is_void_v<Result>) {
            detail::in_parts<detail::map_step> (
                range, parts_max, [] (none) {}, function, arguments...);
        } else {
            std::vector<Result> all;
            all.reserve (detail::size_of (range));
            detail::in_parts<detail::map_step> (
                range, parts_max,
                [&] (std::vector<Result> part) {
                    std::move (part.begin (), part.end (), std::back_inserter (all));
                },
                function, arguments...);
            return all;
        }
    } else {
        return detail::not_callable<F> ();
    }
}

/** Call `function (index, arguments...)` in parallel for each index from `first` up to, but not including, `last`.
 *  Results and exceptions are handled as in px::map (). */
template <class First, class Last, class F, class... Args>
auto for_each (First first, Last last, F function, const Args &...arguments)
{
    return px::map (indices (first, last), function, arguments...);
}

/** Compute `function (item, arguments...)` in parallel for each item of `range`, and combine `initial` and the results
 *  into one value, in the order of the items. `combine` takes two totals and returns one, and must be associative. It
 *  defaults to addition. If you omit `function`, the items themselves are combined. */
template <class Range, class Total, class Combine = std::plus<>, class F = detail::identity,
          class... Args>
Total reduce (const Range &range, Total initial, Combine combine = {}, F function = {},
              const Args &...arguments)
{
    constexpr size_t parts_max = 256;
    if constexpr (std::is_invocable_r_v<Total, const F &, const detail::item_in<Range> &,
                                        const Args &...> &&
                  std::is_invocable_r_v<Total, const Combine &, Total, Total>)
        detail::in_parts<detail::reduce_step<Total>> (
            range, parts_max,
            [&] (Total part) { initial = combine (std::move (initial), std::move (part)); },
            combine, function, arguments...);
    else
        detail::not_callable<F> ();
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
