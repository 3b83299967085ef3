/* px::spawn () and its future. Include peerexec.hpp, which includes this. */
#ifndef PEEREXEC_FUTURE_HPP
#define PEEREXEC_FUTURE_HPP

#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <peerexec/detail/roots.hpp>

namespace px
{
/** The result of px::spawn (). It belongs to the task or thread that has spawned the call. If it is destroyed before
 *  get (), the call is cancelled. */
template <class Result> class future
{
    using value = std::conditional_t<std::is_void_v<Result>, none, Result>;
    using frame = detail::frame_of<value>;

  public:
    /* The operations that depend on the types of the function and its arguments. */
    struct operations {
        px_typed_fn *rerun;
        void (*destroy) (frame *);
    };

    future () = default;
    future (frame *spawned, const operations *with) : frame_ (spawned), with_ (with)
    {
    }
    future (future &&other) noexcept
        : frame_ (std::exchange (other.frame_, nullptr)), with_ (other.with_)
    {
    }
    future &operator= (future other) noexcept
    {
        std::swap (frame_, other.frame_);
        std::swap (with_, other.with_);
        return *this;
    }
    __attribute__ ((always_inline)) ~future ()
    {
        if (frame_)
            abandon (frame_, with_);
    }

    /** Return whether get () may be called. */
    bool valid () const
    {
        return frame_ != nullptr;
    }

    /** Wait for the call, and for those spawned after it. Return its result, or rethrow its exception. A crash or a
     *  cancellation throws px::error. */
    __attribute__ ((always_inline)) Result get ()
    {
        frame *const call = frame_;
        const operations *const with = with_;
        if (__builtin_expect (call && call->subtask.item, 1))
            call->code = px_sync_inline (call->task, &call->subtask, nullptr);
        if (__builtin_expect (!call || call->subtask.item || !call->result, 0))
            finish (call, with);
        frame_ = nullptr;
        const std::unique_ptr<frame, void (*) (frame *)> done (call, with->destroy);
        return static_cast<Result> (std::move (*done->result));
    }

  private:
    /* Until a call from outside of all tasks has run, its code is PX_EAGAIN. */
    __attribute__ ((noinline)) static void finish (frame *call, const operations *with)
    {
        if (!call)
            throw std::logic_error ("px::future::get () was called twice, or without px::spawn ()");
        const bool is_open = call->subtask.item || call->code == PX_EAGAIN;
        if (is_open && !detail::wait_slowly (*call))
            throw std::logic_error (
                "px::future::get () must be called by the task or thread that created the future, "
                "and only after PX_SYNC () for all subtasks spawned since then");
        detail::call *const input = call;
        if (call->code == PX_OK && !call->result)
            call->code = with->rerun (detail::current_task (), &input, nullptr);
        if (call->thrown)
            detail::rethrow (call->thrown);
        check (call->code);
    }

    /* A frame that may still be used is not freed. */
    __attribute__ ((noinline)) static void abandon (frame *call, const operations *with) noexcept
    {
        if (call->subtask.item) {
            px_spawn_cancel (call->task, &call->subtask);
            if (!detail::wait_slowly (*call))
                return;
        } else if (call->code == PX_EAGAIN) {
            auto &all = detail::deferred_calls ();
            const auto found = std::find_if (all.begin (), all.end (),
                                             [&] (auto &one) { return one.frame == call; });
            if (found == all.end ())
                return;
            all.erase (found);
        }
        with->destroy (call);
    }

    frame *frame_ = nullptr;
    const operations *with_ = nullptr;
};

namespace detail
{
template <class Frame>
constexpr bool fits_block = sizeof (Frame) <= PX_CALL_BLOCK &&
                            alignof (Frame) <= alignof (std::max_align_t);

/* Noting the place would slow down the fast paths, so only the rare ones of this function and of start () do it. */
template <class Frame>
__attribute__ ((always_inline)) inline void *allocate (px_call_stack *stack, place at)
{
    if (fits_block<Frame> && __builtin_expect (stack && stack->spare, 1))
        return std::exchange (stack->spare, *static_cast<void **> (stack->spare));
    if (fits_block<Frame> && stack && stack->task)
        px_call_place (stack->task, &Frame::typed, at.file, at.line);
    void *memory = fits_block<Frame> ? std::malloc (PX_CALL_BLOCK)
                                     : aligned_alloc (alignof (Frame), sizeof (Frame));
    return memory ? memory : throw std::bad_alloc ();
}

template <bool is_block> inline void release (void *memory)
{
    px_call_stack *const stack = is_block ? px_call_stack_inline () : nullptr;
    if (__builtin_expect (stack != nullptr, 1))
        *static_cast<void **> (memory) = std::exchange (stack->spare, memory);
    else
        std::free (memory);
}

template <class Frame> void destroy (frame_of<typename Frame::Result> *base)
{
    Frame *const made = static_cast<Frame *> (base);
    made->~Frame ();
    release<fits_block<Frame>> (made);
}

template <class Frame> __attribute__ ((noinline)) void defer (Frame *made, place at)
{
    peer_of_program ();
    made->code = PX_EAGAIN;
    deferred_calls ().push_back ({made, &Frame::typed, required_outside (), at});
}

template <class Result, class Frame, class... Given>
__attribute__ ((always_inline)) inline future<Result> start (place at, Given &&...given)
{
    static constexpr typename future<Result>::operations with = {Frame::rerun, destroy<Frame>};
    (void)Frame::is_linked;
    px_call_stack *const stack = px_call_stack_inline ();
    px_task *const task = stack ? stack->task : nullptr;
    const auto frees = [] (void *memory) { std::free (memory); };
    const auto destroys = [] (Frame *made) { destroy<Frame> (made); };
    std::unique_ptr<void, decltype (frees)> memory (allocate<Frame> (stack, at), frees);
    Frame *const made = ::new (memory.get ()) Frame (std::in_place, std::forward<Given> (given)...);
    std::unique_ptr<Frame, decltype (destroys)> owner (made, destroys);
    memory.release ();
    made->task = task;
    made->parts.use ([] (const auto &...parts) { (admit (parts), ...); });
    call *const input = made;
    px_entry_v1 *const entry = task ? px_entry_next (task, sizeof input) : nullptr;
    if (__builtin_expect (entry != nullptr, 1)) {
        std::memcpy (entry->input, &input, sizeof input);
        if (PX_RARELY (!px_row_push (px_row_of (task), entry, task, &Frame::typed))) {
            px_call_place (task, &Frame::typed, at.file, at.line);
            check (px_spawned_v1 (task));
        }
        made->subtask.item = entry;
    } else if (task) {
        px_call_place (task, &Frame::typed, at.file, at.line);
        check (px_spawn (task, &Frame::typed, &input, &made->subtask));
    } else {
        defer (made, at);
    }
    return future<Result> (owner.release (), &with);
}

/* Stands for any result after a failed assertion, so that the compiler reports nothing more. */
struct no_result {
    template <class T> operator T () const;
    no_result get () const;
};

template <class F, bool is_callable = false> no_result not_callable ()
{
    static_assert (is_callable, "peerexec cannot call this function with these arguments. The "
                                "function receives copies of the arguments, so it must take them "
                                "by value or by const reference, and return its result");
    return {};
}

template <class F, class... Args>
__attribute__ ((always_inline)) inline auto spawn_at (place at, F &&function, Args &&...arguments)
{
    if constexpr (std::is_invocable_v<std::decay_t<F>, std::decay_t<Args>...>) {
        using Result = std::decay_t<std::invoke_result_t<std::decay_t<F>, std::decay_t<Args>...>>;
        return detail::start<Result, detail::frame<std::decay_t<F>, std::decay_t<Args>...>> (
            at, std::forward<F> (function), std::forward<Args> (arguments)...);
    } else {
        return detail::not_callable<F> ();
    }
}
} // namespace detail

/** Start function (arguments...) on any host, and return its future. The arguments are copied or moved, as by
 *  std::async (). Calls from outside of all tasks start together, at the first get (). */
template <class F, class... Args, detail::if_unplaced<Args...> = true>
__attribute__ ((always_inline)) inline auto spawn (F &&function, Args &&...arguments)
{
    return detail::spawn_at ({}, std::forward<F> (function), std::forward<Args> (arguments)...);
}

PX_PLACED_OVERLOADS (__attribute__ ((always_inline)) inline, spawn)

/** Sets the resources of each call that this task or thread starts while the object exists, as px_task_require () does:
 *
 *      px::require each ({4, 0, 8 * PX_GIB});    // CPUs, GPUs, bytes of memory
 *
 *  These calls are always serialized. If one throws, its caller gets a px::error.
 *  Since:     0.5 */
class require
{
  public:
    explicit require (const px_resources &each)
    {
        if (task_) {
            before_.each = px_task_required (task_);
            check (px_task_require (task_, &each));
        } else {
            before_ = std::exchange (detail::required_outside (), {each, px_task_require});
        }
    }
    ~require ()
    {
        if (task_)
            px_task_require (task_, &before_.each);
        else
            detail::required_outside () = before_;
    }
    require (const require &) = delete;
    require &operator= (const require &) = delete;

  private:
    px_task *const task_ = detail::current_task ();
    detail::requirement before_ = {};
};

/** A lambda that gets itself as its first argument: px::recursive ([] (auto self, long n) -> long { ... }). */
template <class F> struct recursion {
    F function;
    template <class... Args>
    auto operator() (Args &&...arguments) const
        -> std::invoke_result_t<const F &, const recursion &, Args...>
    {
        return function (*this, std::forward<Args> (arguments)...);
    }
};

template <class F> recursion<F> recursive (F function)
{
    detail::check_addresses (function);
    return {function};
}

} // namespace px

#endif
