#ifndef PEEREXEC_ROOTS_HPP
#define PEEREXEC_ROOTS_HPP
#include <peerexec/detail/frame.hpp>
namespace px::detail
{
inline px_peer *peer_of_program ()
{
    px_peer *peer = module ().peer;
    if (!peer)
        throw std::logic_error ("px::spawn () and px::map () need a peer: call them below "
                                "PX_PROGRAM (), or within a px::scope");
    return peer;
}
template <class T> inline void admit (const px_task *task, const T &value)
{
    check_addresses (value);
    if constexpr (kind_of<T> () == kind::function) {
        if (!task)
            px_call_reaches (peer_of_program (), reinterpret_cast<const void *> (value));
    }
}
template <class Body> void run_as_root (const px_typed_task &typed, Body &&body)
{
    struct root {
        Body &body;
        std::exception_ptr thrown;
    } job = {body, nullptr};
    char why[PX_WHY_SIZE] = "";
    const px_err code = px_call_root (
        peer_of_program (), px_module_v1.name, &typed,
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
struct deferred {
    call *frame;
    const px_typed_task *typed;
};
[[gnu::visibility ("hidden")]] inline std::vector<deferred> &deferred_calls ()
{
    static thread_local std::vector<deferred> all;
    return all;
}
inline void run_deferred ()
{
    const std::vector<deferred> all = std::exchange (deferred_calls (), {});
    try {
        run_as_root (*all.front ().typed, [&] (px_task *task) {
            px_err failed = PX_OK;
            for (const deferred &one : all)
                one.frame->code = px_spawn (task, one.typed, &one.frame, &one.frame->subtask);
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
}
#endif
