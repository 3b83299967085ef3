/* Memoized calls and time limits, for hints.hpp.
 *
 * A memoized call is a subtask of its own, which the library knows by a key instead of its input. With a version, the
 * key has no offset or name that differs between builds. */
#ifndef PEEREXEC_MEMO_HPP
#define PEEREXEC_MEMO_HPP

#include <peerexec/detail/parts.hpp>

namespace px::detail
{
/* A function object, or a function as its offset. So a wrapper has no pointer, and can be shipped as bytes. */
template <class F, bool = std::is_pointer_v<F>> class portable
{
  public:
    explicit portable (const F &function) : function_ (function)
    {
    }
    const F &get () const
    {
        return function_;
    }

  private:
    F function_;
};

template <class F> class portable<F, true>
{
  public:
    explicit portable (F function) : offset_ (offset_of (reinterpret_cast<uintptr_t> (function)))
    {
    }
    F get () const
    {
        return reinterpret_cast<F> (address_of (offset_));
    }

  private:
    uint64_t offset_;
};

/* Return a text that tells types apart, in every build. */
template <class... T> const char *signature ()
{
    return __PRETTY_FUNCTION__;
}

template <bool has_version> struct memo_step {
    static constexpr const char *px_verb = "memo";
    static constexpr const char *px_version = has_version ? "1" : "";
    template <class F, class... Args>
    auto operator() (const F &function, const Args &...arguments) const
    {
        return function (arguments...);
    }
    template <class F, class... Args>
    auto px_cost (const F &function, const Args &...arguments) const
        -> decltype (function.px_cost (arguments...))
    {
        return function.px_cost (arguments...);
    }
};

/* Write what tells functions apart. With a version, that is only their captures. */
template <class F> void write_identity (writer &to, const F &function)
{
    if constexpr (has<wrapper, F>)
        detail::write_identity (to, function.px_wrapped ());
    else if (!std::is_pointer_v<F> || !to.is_for_all_builds)
        detail::save_whole<F> (to, function);
}

template <bool has_version, class F, class... Args> struct memo {
    using Frame = frame<memo_step<has_version>, borrowed<F>, borrowed<Args>...>;
    using Result = typename Frame::Result;

    /* Return the key; empty = the call has none, because an object would be sliced. */
    static std::string key (const uint64_t (&version)[2], const F &function,
                            const Args &...arguments)
    try {
        std::string bytes;
        writer to;
        to.is_for_all_builds = has_version;
        for (const bool counts : {true, false}) {
            std::vector<table_ref> tables;
            to.tables = &tables;
            to (version);
            detail::write_identity (to, function);
            (detail::save_whole<Args> (to, arguments), ...);
            write_tables (to, tables);
            if (counts) {
                bytes.resize (to.room = std::exchange (to.size, 0));
                to.to = bytes.data ();
            }
        }
        return has_version ? std::move (bytes) + signature<Result, Args...> () : std::move (bytes);
    } catch (const sliced &) {
        return {};
    }

    /* The subtask fails if it has no result to store. Its caller still finds the value or the exception. */
    static px_err run_here (px_task *task, const void *input, void *) noexcept
    try {
        const px_err code = Frame::run_here (task, input, nullptr);
        if (Frame::of (input).thrown)
            std::rethrow_exception (plain_exception (Frame::of (input).thrown));
        return code != PX_OK ? code : set_result (task, *Frame::of (input).result);
    } catch (...) {
        return px_task_fail_caught (task);
    }

    static px_err receive (void *input, uint64_t, const px_outcome *outcome) noexcept
    {
        if (outcome->code == PX_OK && !Frame::of (input).result)
            Frame::unpack (input, outcome->bytes, outcome->bytes_size);
        return PX_OK;
    }

    static Result get (const uint64_t (&version)[2], const F &function, const Args &...arguments)
    {
        static constexpr px_typed_task typed = {run_here, Frame::run, Frame::name, sizeof (call *),
                                                0};
        (void)Frame::is_linked;
        Frame own (std::in_place, memo_step<has_version> (), borrowed<F>{&function},
                   borrowed<Args>{&arguments}...);
        call *input = &own;
        const std::string bytes = key (version, function, arguments...);
        const auto ask = [&] (px_task *task) {
            (reach (function), ..., reach (arguments));
            const px_err err = px_call_memoize (task, &typed, &input, bytes.data (), bytes.size (),
                                                receive, &input);
            if (!own.result && !own.thrown && err != PX_ENOTASK)
                check (err);
        };
        if (px_task *const task = current_task (); task && !bytes.empty ()) {
            ask (task);
        } else if (!bytes.empty ()) {
            admit (function);
            run_as_root (typed, [&ask, required = required_outside ()] (px_task *root) {
                check (required.apply (root));
                ask (root);
            });
        }
        if (own.thrown)
            detail::rethrow (own.thrown);
        return own.result ? std::move (*own.result) : Frame::apply (own.parts);
    }
};

/* Return call (), or throw px::error if that takes longer than the limit. Outside of tasks there is no limit. */
template <class Call> auto call_limited (double limit_s, const Call &call)
{
    struct limited {
        const Call &call;
        std::optional<decltype (call ())> result;
        std::exception_ptr thrown;
    } own = {call, {}, {}};
    px_task *const task = current_task ();
    if (!task || !(limit_s > 0))
        return call ();
    check (px_call_limited (
        task, limit_s,
        [] (px_task *, void *context) {
            limited &self = *static_cast<limited *> (context);
            try {
                self.result.emplace (self.call ());
            } catch (...) {
                std::string recipe = take_recipe ();
                self.thrown = std::current_exception ();
                attach_recipe (self.thrown, std::move (recipe));
            }
            return PX_OK;
        },
        &own));
    if (own.thrown)
        detail::rethrow (own.thrown);
    return std::move (*own.result);
}
} // namespace px::detail

#endif
