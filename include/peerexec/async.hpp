/* px::async () and its future. Include peerexec.hpp, which includes this. */
#ifndef PEEREXEC_ASYNC_HPP
#define PEEREXEC_ASYNC_HPP

#include <chrono>
#include <future>
#include <peerexec/future.hpp>

namespace px
{
/** The result of px::async (). Any thread may use it. If it is destroyed before get (), it cancels the call and waits
 *  until no local thread runs it.
 *  Since:     0.5 */
template <class Result> class async_future
{
    using frame = detail::frame_of<std::conditional_t<std::is_void_v<Result>, none, Result>>;

  public:
    async_future () = default;
    /* Start the call of a new frame. */
    template <class Frame>
    explicit async_future (std::unique_ptr<Frame> made, detail::place at = {})
        : frame_ (made.release (), [] (frame *own) { delete static_cast<Frame *> (own); }),
          typed_ (&Frame::typed)
    {
        call_ = detail::start_async (static_cast<Frame &> (*frame_), at);
    }
    async_future (async_future &&other) noexcept
        : frame_ (std::move (other.frame_)), typed_ (other.typed_),
          call_ (std::exchange (other.call_, nullptr))
    {
    }
    async_future &operator= (async_future other) noexcept
    {
        std::swap (frame_, other.frame_);
        std::swap (typed_, other.typed_);
        std::swap (call_, other.call_);
        return *this;
    }
    ~async_future ()
    {
        cancel ();
        if (call_)
            px_async_finish (&call_, nullptr);
    }

    /** Return whether get () may be called. */
    bool valid () const
    {
        return frame_ != nullptr;
    }

    /** Wait for the call. Return its result, or rethrow its exception. A crash or a cancellation throws px::error. */
    Result get ()
    {
        check_valid ();
        async_future own = std::move (*this);
        frame &done = *own.frame_;
        detail::call *const input = &done;
        char why[PX_WHY_SIZE] = "";
        px_task *const task = detail::current_task ();
        px_err code = own.call_ ? px_async_finish (&own.call_, why) : done.code;
        if (code == PX_OK && !done.result && !done.thrown) /* its result could not be read */
            code = own.typed_->typed (task, &input, nullptr);
        if (code != PX_OK)
            throw error (code,
                         code == PX_ECANCELLED ? "the call of px::async () was cancelled"
                         : *why                ? why
                                               : px_err_text (code),
                         task && (code != PX_ECANCELLED || px_task_cancelled (task)));
        if (done.thrown)
            detail::rethrow (done.thrown);
        return static_cast<Result> (std::move (*done.result));
    }

    /** Wait until get () would not block. */
    void wait () const
    {
        wait_until_ns (PX_FOREVER);
    }

    /** Wait for at most this long. Return std::future_status::ready or std::future_status::timeout. */
    template <class Rep, class Period>
    std::future_status wait_for (const std::chrono::duration<Rep, Period> &timeout) const
    {
        const double ns = std::chrono::duration<double, std::nano> (timeout).count ();
        return wait_until_ns (ns >= 0x1p62 ? PX_FOREVER
                                           : px_now_ns () + (ns > 0 ? uint64_t (ns) + 1 : 0));
    }

    /** Wait until this time at the latest. Return as wait_for () does. */
    template <class Clock, class Duration>
    std::future_status wait_until (const std::chrono::time_point<Clock, Duration> &deadline) const
    {
        using seconds = std::chrono::duration<long double>;
        const auto left = [&] {
            return seconds (deadline.time_since_epoch ()) -
                   seconds (Clock::now ().time_since_epoch ());
        };
        std::future_status status;
        do
            status = wait_for (left ());
        while (status != std::future_status::ready && left ().count () > 0);
        return status;
    }

    /** Cancel the call with all its loops and calls, and return at once. get () then throws a px::error with the code
     *  PX_ECANCELLED, unless the call had ended. */
    void cancel () const noexcept
    {
        if (call_)
            px_async_cancel (call_);
    }

  private:
    void check_valid () const
    {
        if (!frame_)
            throw std::future_error (std::future_errc::no_state);
    }

    std::future_status wait_until_ns (uint64_t deadline_ns) const
    {
        check_valid ();
        const px_err err = call_ ? px_async_wait (call_, deadline_ns) : PX_OK;
        if (err == PX_ETIMEOUT)
            return std::future_status::timeout;
        check (err);
        return std::future_status::ready;
    }

    std::unique_ptr<frame, void (*) (frame *)> frame_{nullptr, nullptr};
    const px_typed_task *typed_ = nullptr;
    px_async *call_ = nullptr; /* nullptr = it has run as a plain call */
};

namespace detail
{
template <class F, class... Args> auto async_at (place at, F &&function, Args &&...arguments)
{
    if constexpr (std::is_invocable_v<std::decay_t<F>, std::decay_t<Args>...>) {
        using Result = std::decay_t<std::invoke_result_t<std::decay_t<F>, std::decay_t<Args>...>>;
        return async_future<Result> (
            std::make_unique<detail::frame<std::decay_t<F>, std::decay_t<Args>...>> (
                std::in_place, std::forward<F> (function), std::forward<Args> (arguments)...),
            at);
    } else {
        return detail::not_callable<F> ();
    }
}
} // namespace detail

/** Start function (arguments...) on any host at once, and return its px::async_future. The arguments are copied or
 *  moved, as by std::async ().
 *  Since:     0.5 */
template <class F, class... Args, detail::if_unplaced<Args...> = true>
[[nodiscard]] auto async (F &&function, Args &&...arguments)
{
    return detail::async_at ({}, std::forward<F> (function), std::forward<Args> (arguments)...);
}

PX_PLACED_OVERLOADS ([[nodiscard]], async)

} // namespace px

#endif
