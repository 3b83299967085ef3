/* Ending a parallel loop early. Include peerexec.hpp, which includes this. */
#ifndef PEEREXEC_STOP_HPP
#define PEEREXEC_STOP_HPP

#include <peerexec/detail/roots.hpp>

namespace px
{
/** The result of px::stop_if (). */
template <class T> struct stopping {
    bool stops; /* first, so that it is the first byte of a packed result */
    T value;

    template <class Archive> void serialize (Archive &archive)
    {
        archive (stops, value);
    }
    static stopping px_load (detail::reader &from)
    {
        return {detail::load<bool> (from), detail::load<T> (from)};
    }
};

/** Return this from the function of a loop. If `condition` is true, the loop ends after this item, as with `break`:
 *  px::map () and px::reduce () use the values of the items up to the first one that stops, on any cluster.
 *  Since:     0.5 */
template <class T> stopping<std::decay_t<T>> stop_if (bool condition, T &&value)
{
    return {condition, std::forward<T> (value)};
}

/** The same without a value. px::map () and px::for_each () then return the first item that stops, as a std::optional.
 *  Since:     0.5 */
inline stopping<none> stop_if (bool condition)
{
    return {condition, {}};
}

/** Return whether the result of the running call or item is no longer needed. A long one should then return any value.
 *  Since:     0.5 */
inline bool stop_requested ()
{
    const px_task *const task = detail::current_task ();
    return task && px_task_cancelled (task);
}

namespace detail
{
class stop_watch;
}

/** Lets another thread cancel loops. Pass it as the first argument of px::map (), px::for_each () or px::reduce (). A
 *  stopped loop throws a px::error with the code PX_ECANCELLED, since its progress depends on the cluster.
 *  Since:     0.5 */
class stop_source
{
  public:
    /** Cancel the running and all later loops of this source. Any thread may call this, but no signal handler. */
    void request_stop ()
    {
        const std::lock_guard<std::mutex> locked (lock_);
        is_requested_ = true;
        for (const watched *loop = loops_; loop; loop = loop->next)
            px_call_loop_cancel (loop->branch);
    }
    bool stop_requested () const
    {
        return is_requested_;
    }

  private:
    friend class detail::stop_watch;
    struct watched {
        px_branch branch;
        watched *next;
    };
    std::mutex lock_;
    std::atomic<bool> is_requested_{false};
    watched *loops_ = nullptr; /* under lock_ */
};

/* Connects a loop with its stop_source, if it has one. */
class detail::stop_watch
{
  public:
    explicit stop_watch (stop_source *source) : source_ (source)
    {
    }

    /* As px_call_loop.watch. */
    void set (const px_branch *branch)
    {
        if (!source_)
            return;
        const std::lock_guard<std::mutex> locked (source_->lock_);
        stop_source::watched **link = &source_->loops_;
        while (*link && *link != &own_)
            link = &(*link)->next;
        *link = branch ? &(own_ = {*branch, nullptr}) : own_.next;
        if (branch && source_->is_requested_)
            px_call_loop_cancel (*branch);
    }

    void throw_if_stopped () const
    {
        if (source_ && source_->is_requested_)
            throw error (PX_ECANCELLED, "the loop was stopped by px::stop_source::request_stop ()");
    }

  private:
    stop_source *source_;
    stop_source::watched own_ = {};
};
} // namespace px

#endif
