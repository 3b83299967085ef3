#ifndef PEEREXEC_STOP_HPP
#define PEEREXEC_STOP_HPP
#include <peerexec/detail/roots.hpp>
namespace px
{
template <class T> struct stopping {
    bool stops;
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
template <class T> stopping<std::decay_t<T>> stop_if (bool condition, T &&value)
{
    return {condition, std::forward<T> (value)};
}
inline stopping<none> stop_if (bool condition)
{
    return {condition, {}};
}
inline bool stop_requested ()
{
    const px_task *const task = detail::current_task ();
    return task && px_task_cancelled (task);
}
namespace detail
{
class stop_watch;
}
class stop_source
{
  public:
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
    watched *loops_ = nullptr;
};
class detail::stop_watch
{
  public:
    explicit stop_watch (stop_source *source) : source_ (source)
    {
    }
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
}
#endif
