#ifndef PEEREXEC_PARALLEL_HPP
#define PEEREXEC_PARALLEL_HPP
#include <peerexec/future.hpp>
namespace px
{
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
        to (*static_cast<const T *> (value));
        to.tables = tables;
    }
    static std::shared_ptr<const void> read (detail::reader &from)
    {
        return std::shared_ptr<const T> (new T (detail::load<T> (from)));
    }
    static constexpr detail::table_type type_ = {detail::table_mark, write, read};
    detail::table_ref ref_ = {};
};
template <class T> auto broadcast (T &&value)
{
    static_assert (std::is_lvalue_reference_v<T>,
                   "px::broadcast () does not copy: give it a variable, not a temporary");
    return table<std::remove_const_t<std::remove_reference_t<T>>> (value);
}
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
                parts.pop_back ();
            throw;
        }
    };
    px_call_stack *const stack = px_call_stack_now ();
    px_task *const task = stack ? stack->task : nullptr;
    (admit (task, arguments), ...);
    if (task)
        body (task);
    else if (n)
        run_as_root (Frame::typed, body);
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
}
template <class Range, class F, class... Args>
auto map (const Range &range, F function, const Args &...arguments)
{
    constexpr size_t parts_max = 4096;
    if constexpr (detail::callable<std::is_invocable_v<const F &, const detail::item_in<Range> &,
                                                       const Args &...>>::value) {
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
        return detail::no_result ();
    }
}
template <class First, class Last, class F, class... Args>
auto for_each (First first, Last last, F function, const Args &...arguments)
{
    return px::map (indices (first, last), function, arguments...);
}
template <class Range, class Total, class Combine = std::plus<>, class F = detail::identity,
          class... Args>
Total reduce (const Range &range, Total initial, Combine combine = {}, F function = {},
              const Args &...arguments)
{
    constexpr size_t parts_max = 256;
    if constexpr (detail::callable <
                          std::is_invocable_r_v<Total, const F &, const detail::item_in<Range> &,
                                                const Args &...> &&
                      std::is_invocable_r_v < Total,
                  const Combine &, Total, Total >> ::value)
        detail::in_parts<detail::reduce_step<Total>> (
            range, parts_max,
            [&] (Total part) { initial = combine (std::move (initial), std::move (part)); },
            combine, function, arguments...);
    return initial;
}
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
}
}
#undef PX_RUN_FUNCTION
#define PX_RUN_FUNCTION(run)                                                                       \
    (px::detail::module (), [] (px_peer *px_own, int px_argc, char **px_argv) {                    \
        return px::detail::run_program (run, px_own, px_argc, px_argv);                            \
    })
#endif
