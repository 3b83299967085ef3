/* Memoization and cost hints for C++17. Both wrap a function, and the result is a function for px::spawn (),
 * px::async () and the loops. Include peerexec.hpp, which includes this. */
#ifndef PEEREXEC_HINTS_HPP
#define PEEREXEC_HINTS_HPP

#include <peerexec/detail/memo.hpp>

namespace px
{
/** A function with cost hints. px::with_cost () creates it. */
template <class F, class Estimate> class costed_function
{
  public:
    costed_function (F function, Estimate estimate) : function_ (function), estimate_ (estimate)
    {
    }

    template <class... Args>
    auto operator() (Args &&...arguments) const
        -> std::decay_t<std::invoke_result_t<const F &, Args...>>
    {
        const auto call = [&] {
            return detail::invoke_value (function_.get (), std::forward<Args> (arguments)...);
        };
        using Result = std::decay_t<std::invoke_result_t<const F &, Args...>>;
        if constexpr (std::is_same_v<decltype (estimate_.get () (std::as_const (arguments)...)),
                                     cost>)
            return static_cast<Result> (
                detail::call_limited (px_cost (arguments...).limit_s, call));
        else
            return static_cast<Result> (call ());
    }

    template <class... Args> cost px_cost (const Args &...arguments) const
    {
        if constexpr (std::is_same_v<decltype (estimate_.get () (arguments...)), cost>)
            return estimate_.get () (arguments...);
        else
            return {static_cast<double> (estimate_.get () (arguments...))};
    }
    decltype (auto) px_wrapped () const
    {
        return function_.get ();
    }

  private:
    detail::portable<F> function_;
    detail::portable<Estimate> estimate_;
};

/** Declare what calls of `function` cost, as PX_COST () does. `estimate` takes the same arguments, must be quick and
 *  pure, and returns a px::cost, or only the amount of work as a number.
 *  Since:     0.5 */
template <class F, class Estimate>
costed_function<F, Estimate> with_cost (F function, Estimate estimate)
{
    return {function, estimate};
}

/** A function whose results are memoized. px::memoized () creates it. */
template <class F, bool has_version> class memoized_function
{
  public:
    memoized_function (F function, const std::string &name) : function_ (function)
    {
        detail::checksum (name, name_);
    }
    template <class Other>
    memoized_function (F function, const memoized_function<Other, has_version> &named)
        : name_{named.name_[0], named.name_[1]}, function_ (function)
    {
    }

    template <class... Args>
    auto operator() (const Args &...arguments) const
        -> std::decay_t<std::invoke_result_t<const F &, const Args &...>>
    {
        return static_cast<std::decay_t<std::invoke_result_t<const F &, const Args &...>>> (
            detail::memo<has_version, F, Args...>::get (name_, function_.get (), arguments...));
    }

    decltype (auto) px_wrapped () const
    {
        return function_.get ();
    }

  private:
    template <class, bool> friend class memoized_function;
    uint64_t name_[2];
    detail::portable<F> function_;
};

/** Memoize the results of `function`, as PX_TASK_MEMOIZED () does. Calls with equal arguments, captures and broadcast
 *  data are computed once in the cluster, also by later runs of the same program file. Exceptions are not memoized.
 *  Since:     0.5 */
template <class F> memoized_function<F, false> memoized (F function)
{
    return {function, {}};
}

/** The same for all builds of the program. You promise that they compute the same results for this name and version.
 *  Since:     0.5 */
template <class F>
memoized_function<F, true> memoized (F function, std::string_view name, std::string_view version)
{
    return {function, std::to_string (name.size ()).append (":").append (name).append (version)};
}

/** The costs of a memoized function apply to the calls that are computed.
 *  Since:     0.5 */
template <class F, bool has_version, class Estimate>
memoized_function<costed_function<F, Estimate>, has_version>
with_cost (memoized_function<F, has_version> function, Estimate estimate)
{
    return {{function.px_wrapped (), estimate}, function};
}
} // namespace px

#endif
