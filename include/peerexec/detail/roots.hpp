/* Calls from outside of all tasks. They wait until one is needed, and then run together as one job. */
#ifndef PEEREXEC_ROOTS_HPP
#define PEEREXEC_ROOTS_HPP

#include <peerexec/detail/frame.hpp>
#include <peerexec/detail/place.hpp>

namespace px::detail
{
inline px_peer *peer_of_program ()
{
    px_peer *peer = module ().peer;
    if (!peer)
        peer = px_default_peer ();
    if (!peer)
        throw std::logic_error (
            "px::spawn () and px::map () need a peer: call them after px_start (), within the "
            "function given to PX_PROGRAM (), or within a px::scope");
    return peer;
}

template <class T> using wrapper = decltype (&T::px_wrapped);

/* Check a function or argument. */
template <class T> inline void admit (const T &value)
{
    check_addresses (value);
    if constexpr (has<wrapper, T>)
        detail::admit (value.px_wrapped ());
}

/* In a task: have the variables of a function count for the key of a memoized call. */
template <class T> inline void reach ([[maybe_unused]] const T &value)
{
    if constexpr (has<wrapper, T>)
        detail::reach (value.px_wrapped ());
    if constexpr (kind_of<T> () == kind::function)
        px_call_reaches (nullptr, reinterpret_cast<const void *> (value));
}

/* Run `body` as the root task of a job. */
template <class Body> void run_as_root (const px_typed_task &typed, Body &&body)
{
    struct root {
        Body &body;
        std::exception_ptr thrown;
    } job = {body, nullptr};
    char why[PX_WHY_SIZE] = "";
    (void)is_module_made<std::void_t<Body>>;
    const px_err code = px_call_root (
        peer_of_program (), px_module_name (), &typed,
        [] (px_task *task, void *context) {
            try {
                static_cast<root *> (context)->body (task);
                return PX_OK;
            } catch (...) {
                return code_of_current (static_cast<root *> (context)->thrown);
            }
        },
        &job, why);
    if (code != PX_OK)
        throw error (code, why, true);
    if (job.thrown)
        std::rethrow_exception (job.thrown);
}

/* The setting of a px::require outside of all tasks. Only programs that use it refer to px_task_require (). */
struct requirement {
    px_resources each;
    decltype (&px_task_require) require;
    px_err apply (px_task *task, bool is_on = true) const
    {
        return require ? require (task, is_on ? &each : nullptr) : PX_OK;
    }
};

[[gnu::visibility ("hidden")]] inline requirement &required_outside ()
{
    static thread_local requirement current;
    return current;
}

/* Start the call of px::async (). Return nullptr if it had to run at once, as code outside of the module does. */
template <class Frame> px_async *start_async (Frame &made, place at)
{
    (void)Frame::is_linked;
    (void)is_module_made<std::void_t<Frame>>;
    px_task *const task = current_task ();
    call *const input = &made;
    std::vector<table_ref> tables;
    made.parts.use ([] (const auto &...parts) { (admit (parts), ...); });
    try {
        writer counter;
        counter.tables = &tables;
        made.parts.use (counter);
    } catch (...) { /* it cannot be packed either */
    }
    const px_async_options options = {sizeof options,
                                      task,
                                      task ? nullptr : peer_of_program (),
                                      task ? nullptr : px_module_name (),
                                      task ? nullptr : &required_outside ().each,
                                      &Frame::typed,
                                      &input,
                                      key_of (tables),
                                      at.file,
                                      at.line};
    px_async *started = nullptr;
    char why[PX_WHY_SIZE] = "";
    const px_err err = px_async_start (&options, &started, why);
    if (err == PX_ENOTASK)
        made.code = Frame::run_here (task, &input, nullptr);
    else if (err != PX_OK)
        throw error (err, *why ? why : px_err_text (err));
    return started;
}

struct deferred {
    call *frame;
    const px_typed_task *typed;
    requirement required;
    place at;
};

/* Return the calls that this thread has spawned outside of all tasks, and that have not run. */
[[gnu::visibility ("hidden")]] inline std::vector<deferred> &deferred_calls ()
{
    static thread_local std::vector<deferred> all;
    return all;
}

/* Run them all as one job. If the job fails, so does each call without a result. */
inline void run_deferred ()
{
    const std::vector<deferred> all = std::exchange (deferred_calls (), {});
    try {
        run_as_root (*all.front ().typed, [&] (px_task *task) {
            px_err failed = PX_OK;
            for (const deferred &one : all) {
                px_call_place (task, one.typed, one.at.file, one.at.line);
                one.frame->code = one.required.apply (task);
                if (one.frame->code == PX_OK)
                    one.frame->code = px_spawn (task, one.typed, &one.frame, &one.frame->subtask);
                one.required.apply (task, false);
            }
            for (auto at = all.rbegin (); at != all.rend (); ++at) {
                if (at->frame->code == PX_OK)
                    at->frame->code = px_sync (task, &at->frame->subtask, nullptr);
                failed = at->frame->code != PX_OK ? at->frame->code : failed;
            }
            check (failed);
        });
    } catch (...) {
        for (const deferred &one : all) {
            if (one.frame->code != PX_OK)
                one.frame->thrown = std::current_exception ();
        }
    }
}

/* Wait for a call that px_sync () has refused, or that no task has spawned. Subtasks end in the order of a stack, so
 * newer calls are waited for first. False: that is not possible, and the call is still running or waiting. */
__attribute__ ((noinline)) inline bool wait_slowly (call &frame)
{
    if (!frame.task) {
        const std::vector<deferred> &all = deferred_calls ();
        if (std::none_of (all.begin (), all.end (),
                          [&] (const deferred &one) { return one.frame == &frame; }))
            return false;
        run_deferred ();
        return true;
    }
    for (const void *input; frame.subtask.item && (input = px_call_newest (frame.task));) {
        call &newest = **static_cast<call *const *> (input);
        newest.code = px_sync (frame.task, &newest.subtask, nullptr);
    }
    return !frame.subtask.item;
}
} // namespace px::detail

#endif
