/* The loops of parallel.hpp: how a range is split into parts, and how their results are collected. */
#ifndef PEEREXEC_PARTS_HPP
#define PEEREXEC_PARTS_HPP

#include <peerexec/stop.hpp>

namespace px
{
template <class Index> struct indices;
}

namespace px::detail
{
/* An argument that all parts of a loop borrow. */
template <class T> struct borrowed {
    using px_shipped = T;
    const T *value;
    const T &local () const
    {
        return *value;
    }
    template <class Archive> void serialize (Archive &archive)
    {
        archive (*value);
    }
};

/* A run of consecutive items in the caller's container. A remote host receives them as a vector. */
template <class Iterator> struct slice {
    using item = typename std::iterator_traits<Iterator>::value_type;
    using px_shipped = std::vector<item>;
    Iterator first, last;
    Iterator begin () const
    {
        return first;
    }
    Iterator end () const
    {
        return last;
    }
    const slice &local () const
    {
        return *this;
    }
    template <class Archive> void serialize (Archive &archive)
    {
        archive (static_cast<uint64_t> (std::distance (first, last)));
        for (Iterator at = first; at != last; ++at)
            archive (static_cast<const item &> (*at));
    }
};

template <class Range>
using item_in = typename std::iterator_traits<decltype (std::begin (
    std::declval<const Range &> ()))>::value_type;

template <class Range> size_t size_of (const Range &range)
{
    if constexpr (is_a<Range, indices>)
        return static_cast<size_t> (range.last) - static_cast<size_t> (range.first);
    else
        return static_cast<size_t> (std::distance (std::begin (range), std::end (range)));
}

/* Return the next `n` items, and advance `at` past them. */
template <class Range, class Iterator> auto take_part (Iterator &at, size_t n)
{
    const Iterator first = at;
    if constexpr (is_a<Range, indices>) {
        at.at = static_cast<decltype (at.at)> (static_cast<size_t> (at.at) + n);
        return Range (first.at, at.at);
    } else {
        std::advance (at, n);
        return slice<Iterator>{first, at};
    }
}

/* The parts of a running loop. Each part returns a `stopping`, whose value is passed to `collect` in order. */
template <class Frame, class Collect> struct loop_parts {
    Collect &collect;
    stop_watch &watch;
    std::vector<Frame> parts = {};
    std::exception_ptr thrown = {};

    static int is_last (const void *input, const void *packed) noexcept
    {
        const Frame &part = Frame::of (input);
        return packed ? *static_cast<const char *> (packed) : !part.result || part.result->stops;
    }

    static size_t weigh (const void *input) noexcept
    try {
        writer counter;
        return counter (Frame::of (input).result).size;
    } catch (...) {
        return 0;
    }

    static px_err take (void *context, size_t index) noexcept
    {
        loop_parts &self = *static_cast<loop_parts *> (context);
        Frame &part = self.parts[index];
        call *const input = &part;
        try {
            if (part.code == PX_OK && !part.result && !part.thrown) /* no result could be read */
                part.code = Frame::run_here (nullptr, &input, nullptr);
            if (part.code != PX_OK)
                return part.code;
            if ((self.thrown = part.thrown))
                return PX_EEND;
            const bool stops = part.result->stops;
            self.collect (std::move (part.result->value));
            part.result.reset ();
            return stops ? PX_EEND : PX_OK;
        } catch (...) {
            self.thrown = std::current_exception ();
            return PX_EEND;
        }
    }

    /* For code outside of the module. All parts run, and keep their results. */
    __attribute__ ((noinline, cold)) px_err run_spawned (px_task *task)
    {
        px_err err = PX_OK;
        for (Frame &part : parts) {
            call *const input = &part;
            part.code = px_spawn (task, &Frame::typed, &input, &part.subtask);
        }
        for (auto part = parts.rbegin (); part != parts.rend (); ++part) {
            if (part->code == PX_OK)
                part->code = px_sync (task, &part->subtask, nullptr);
        }
        for (size_t i = 0; i < parts.size () && err == PX_OK; i++)
            err = take (this, i);
        return err;
    }

    void run (px_task *task, bool frees_results)
    {
        std::vector<call *> inputs (parts.size ());
        for (size_t i = 0; i < parts.size (); i++)
            inputs[i] = &parts[i];
        const auto set_watch = [] (void *self, const px_branch *branch) {
            static_cast<loop_parts *> (self)->watch.set (branch);
        };
        const px_call_loop all = {sizeof all,     &Frame::typed, inputs.data (),
                                  inputs.size (), is_last,       frees_results ? weigh : nullptr,
                                  take,           set_watch,     this};
        px_err err = px_call_loop_run (task, &all);
        if (err == PX_ENOTASK)
            err = run_spawned (task);
        if (thrown)
            detail::rethrow (thrown);
        if (err == PX_ECANCELLED)
            watch.throw_if_stopped ();
        if (err != PX_EEND)
            check (err);
    }
};

/* Split the range into at most Step::parts_max parts, run `Step` on each, and pass the results to `collect` in order.
 * The split depends only on the size of the range, so that the result is the same on every cluster. */
template <class Step, class Range, class Collect, class... Args>
void in_parts (stop_source *stop, const Range &range, Collect collect, const Args &...arguments)
{
    auto at = std::begin (range);
    using Frame = frame<Step, decltype (take_part<Range> (at, 0)), borrowed<Args>...>;
    (void)Frame::is_linked;
    const size_t n = size_of (range), n_parts = std::min (n, Step::parts_max);
    px_task *const task = current_task ();
    stop_watch watch (stop);
    loop_parts<Frame, Collect> all = {collect, watch};
    (admit (arguments), ...);
    watch.throw_if_stopped ();
    all.parts.reserve (n_parts);
    for (size_t i = 0; i < n_parts; i++)
        all.parts.emplace_back (
            std::in_place, Step{{i * (n / n_parts) + std::min (i, n % n_parts)}},
            take_part<Range> (at, n / n_parts + (i < n % n_parts)), borrowed<Args>{&arguments}...);
    if (n && task)
        all.run (task, Step::frees_results);
    else if (n)
        run_as_root (Frame::typed, [&all, required = required_outside ()] (px_task *root) {
            check (required.apply (root));
            all.run (root, Step::frees_results);
        });
}
} // namespace px::detail

#endif
