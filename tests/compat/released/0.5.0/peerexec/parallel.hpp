#ifndef PEEREXEC_PARALLEL_HPP
#define PEEREXEC_PARALLEL_HPP
#include <peerexec/async.hpp>
#include <peerexec/detail/steps.hpp>
#include <peerexec/future.hpp>
#include <peerexec/hints.hpp>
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
}
template <class Range, class F, class... Args>
auto map (const Range &range, F function, const Args &...arguments)
{
    return detail::map (nullptr, range, function, arguments...);
}
template <class First, class Last, class F, class... Args>
auto for_each (First first, Last last, F function, const Args &...arguments)
{
    return detail::map (nullptr, indices (first, last), function, arguments...);
}
template <class Range, class Total, class Combine = std::plus<>, class F = detail::identity,
          class... Args>
Total reduce (const Range &range, Total initial, Combine combine = {}, F function = {},
              const Args &...arguments)
{
    detail::reduce (nullptr, range, initial, combine, function, arguments...);
    return initial;
}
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
