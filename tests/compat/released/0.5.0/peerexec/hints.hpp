#ifndef PEEREXEC_HINTS_HPP
#define PEEREXEC_HINTS_HPP
#include <peerexec/detail/memo.hpp>
namespace px
{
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
template <class F, class Estimate>
costed_function<F, Estimate> with_cost (F function, Estimate estimate)
{
    return {function, estimate};
}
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
template <class F> memoized_function<F, false> memoized (F function)
{
    return {function, {}};
}
template <class F>
memoized_function<F, true> memoized (F function, std::string_view name, std::string_view version)
{
    return {function, std::to_string (name.size ()).append (":").append (name).append (version)};
}
template <class F, bool has_version, class Estimate>
memoized_function<costed_function<F, Estimate>, has_version>
with_cost (memoized_function<F, has_version> function, Estimate estimate)
{
    return {{function.px_wrapped (), estimate}, function};
}
}
#endif
