/* The functions through which px_loop_run () calls the loops of loop.hpp. */
#ifndef PEEREXEC_LOOPING_HPP
#define PEEREXEC_LOOPING_HPP

#include <algorithm>
#include <exception>
#include <forward_list>
#include <mutex>
#include <optional>
#include <peerexec/detail/objects.hpp>
#include <tuple>

namespace px::detail
{
/* The first index of a loop, and the place of the call, which names the branch point. */
struct located {
    template <class Index, class = std::enable_if_t<std::is_integral_v<Index>>>
    located (Index first, const char *in_file = __builtin_FILE(), int in_line = __builtin_LINE())
        : index (int64_t (first)), file (in_file), line (in_line)
    {
    }
    int64_t index;
    const char *file;
    int line;
};

/* ---- outputs ---------------------------------------------------------------------------------- */

/* An output whose elements are serialized as T; void = its bytes are sent. */
template <class T> struct declared {
    px_memory memory;
    size_t rest_size = 0; /* of a shorter row after the others */

    /* A pointer also has rows for negative indices. */
    declared from (int64_t first) const
    {
        if (first >= 0 || memory.last != INT64_MAX || memory.kind == PX_MEMORY_SCRATCH ||
            memory.kind == PX_MEMORY_ANYWHERE)
            return *this;
        const size_t step = memory.kind == PX_MEMORY_INDIRECT ? sizeof (void *) : memory.size;
        return {{memory.kind, static_cast<char *> (memory.address) + first * int64_t (step),
                 memory.size, first, memory.last}};
    }

    px_memory *list (px_memory *to) const
    {
        *to++ = memory;
        if (rest_size)
            *to++ = {memory.kind,
                     static_cast<char *> (memory.address) + size_t (memory.last) * memory.size,
                     rest_size, memory.last, memory.last + 1};
        return to;
    }

    template <class F> void for_each (int64_t begin, int64_t end, [[maybe_unused]] F function) const
    {
        if constexpr (!std::is_void_v<T>) {
            const int64_t length = int64_t (memory.size / sizeof (T));
            const int64_t n_left =
                begin <= memory.last && end > memory.last ? int64_t (rest_size / sizeof (T)) : 0;
            for (int64_t i = (std::max (begin, memory.first) - memory.first) * length;
                 i < (std::min (end, memory.last) - memory.first) * length + n_left; i++)
                function (static_cast<T *> (memory.address)[i]);
        }
    }
};

template <class T> constexpr bool is_plain_unique = false;
template <class T> constexpr bool is_plain_unique<std::unique_ptr<T>> = true;

template <class T> constexpr bool owns_opaque ()
{
    if constexpr (is_plain_unique<T>)
        return !is_shipped<true, T> ();
    else
        return false;
}

/* All hosts have the same addresses, so the bytes of any element are valid unless the item has allocated memory for
 * it, which the remote host notices. Listing the members of a struct can fail to compile, so one that cannot be copied
 * is serialized only by its own function. The object of a std::unique_ptr can always change in place. */
template <class T> constexpr bool is_serialized ()
{
    if constexpr (std::is_trivially_destructible_v<T>)
        return false;
    else if constexpr (std::is_copy_constructible_v<T> && std::is_copy_assignable_v<T>)
        return kind_of<T> () < kind::pointer;
    else
        return is_plain_unique<T> || has<cereal_member, T, reader> ||
               has<boost_member, T, reader> || has<by_trait, T> || has_function<T> () ||
               has_function<T, unsigned> ();
}

template <class T> auto rows (T *first, size_t length, size_t n_rows, size_t n_left = 0)
{
    static_assert (!std::is_const_v<T>, "px::writes () needs an output that is not const");
    constexpr bool are_objects = is_serialized<T> ();
    return declared<std::conditional_t<are_objects, T, void>>{
        {are_objects ? PX_MEMORY_OWNERS : PX_MEMORY_ROWS, first, length * sizeof (T), 0,
         int64_t (n_rows)},
        n_left * sizeof (T)};
}

template <class... T>
constexpr size_t n_declared = (size_t (is_a<std::decay_t<T>, declared>) + ... + 0);

template <class F, class All, size_t... output, size_t... function>
void split_tuple (const F &call, const All &all, std::index_sequence<output...>,
                  std::index_sequence<function...>)
{
    call (std::make_tuple (std::get<output> (all)...),
          std::get<sizeof...(output) + function> (all)...);
}

/* Pass the outputs among the arguments as one tuple, followed by the functions. */
template <size_t n_functions, class F, class... Rest>
void split_arguments (const F &call, Rest &&...rest)
{
    constexpr bool is_right = n_declared<Rest...> + n_functions == sizeof...(Rest);
    static_assert (is_right, "pass the arguments of a loop in this order: the range, any "
                             "px::writes () and px::scratch (), then the body");
    if constexpr (is_right)
        split_tuple (call, std::tie (rest...), std::make_index_sequence<n_declared<Rest...>> (),
                     std::make_index_sequence<n_functions> ());
}

/* ---- loops ------------------------------------------------------------------------------------ */

/* Combine is a pointer to a function object, or nullptr_t if the loop is no reduction. */
template <class Total, class Outputs, class Run, class Combine> struct looping {
    static constexpr bool reduces = !std::is_null_pointer_v<Combine>;
    static constexpr bool is_raw = std::is_trivially_destructible_v<Total>;
    using Part = std::conditional_t<reduces, std::optional<Total>, none>;

    const Outputs &outputs;
    const Run &items;
    Combine combination;
    std::mutex lock = {};
    /* By the first item of their range. No entry is replaced, since a remote host may not free the submitter's. */
    std::forward_list<std::pair<int64_t, std::exception_ptr>> thrown = {};

    /* Call a function with the loop. Ranges do not overlap, so the lowest range has the lowest item that threw. */
    template <class F> static int guard (void *context, int64_t begin, F function)
    {
        looping &self = *static_cast<looping *> (context);
        try {
            function (self);
            return 0;
        } catch (...) {
            const std::lock_guard<std::mutex> locked (self.lock);
            self.thrown.emplace_front (begin, std::current_exception ());
            return 1;
        }
    }

    template <class F> void for_owners (int64_t begin, int64_t end, F function) const
    {
        std::apply ([&] (const auto &...all) { (all.for_each (begin, end, function), ...); },
                    outputs);
    }

    /* Only a survey may leave out objects that cannot be serialized. */
    template <bool is_survey = false, class F>
    void for_objects (int64_t begin, int64_t end, F function) const
    {
        for_owners (begin, end, [&] (auto &object) {
            if constexpr (!owns_opaque<std::remove_reference_t<decltype (object)>> ())
                function (object);
            else if constexpr (!is_survey)
                throw sliced ();
        });
    }

    static int run (void *context, int64_t begin, int64_t end, void *part)
    {
        return guard (context, begin,
                      [=] (looping &self) { self.items (begin, end, static_cast<Part *> (part)); });
    }

    static void *make_total (void *)
    {
        return new (std::nothrow) Part ();
    }

    static void free_total (void *, void *part)
    {
        delete static_cast<Part *> (part);
    }

    static int combine ([[maybe_unused]] void *context, void *total, void *part)
    {
        [[maybe_unused]] Part &left = *static_cast<Part *> (total),
                              &right = *static_cast<Part *> (part);
        if constexpr (reduces)
            return guard (context, INT64_MAX, [&] (looping &self) {
                left.emplace (Total ((*self.combination) (std::move (*left), std::move (*right))));
            });
        else
            return 0;
    }

    /* Call a function with the total if there is one, and else with each object of the items. */
    template <bool is_survey = false, class F>
    void for_packed (int64_t begin, int64_t end, void *part, F function) const
    {
        if (!part)
            for_objects<is_survey> (begin, end, function);
        else if constexpr (reduces && !is_raw)
            function (**static_cast<Part *> (part));
    }

    static int pack (void *context, int64_t begin, int64_t end, void *part, px_packing *packing)
    {
        return guard (context, begin, [=] (looping &self) {
            if constexpr (reduces && is_raw) {
                if (part) {
                    const void *total = std::addressof (**static_cast<Part *> (part));
                    std::memcpy (packing->reserve (packing, 0, sizeof (Total)), total,
                                 sizeof (Total));
                    return;
                }
            }
            moves moved;
            object_writer counter, all;
            counter.moved = &moved;
            self.for_packed (begin, end, part, [&] (auto &object) {
                writer check;
                save_whole<std::remove_reference_t<decltype (object)>> (check, object);
                counter (object);
            });
            all.to.room = counter.to (moved.places).size;
            all.to.to = static_cast<char *> (packing->reserve (packing, 0, all.to.room));
            all.to (moved.places);
            self.for_packed (begin, end, part, [&] (auto &object) { all (object); });
        });
    }

    /* Take the memory that has moved from its old owners. That in its old place must be known first. */
    void take_moved (int64_t begin, int64_t end, moves &moved) const
    {
        object_writer old;
        old.moved = &moved;
        const auto visit_all = [&] (decltype (moves::step) step) {
            moved.step = step;
            for_objects (begin, end, [&] (auto &object) { old (object); });
        };
        visit_all (moves::finding);
        for (size_t i = 0; i < moved.places.size (); i++) {
            if (moved.old.count (moved.places[i][0]))
                moved.wanted.emplace (moved.places[i], i);
        }
        visit_all (moves::keeping);
        visit_all (moves::taking);
        for (const auto &take : moved.takes)
            take ();
    }

    template <bool has_moves>
    static int unpack (void *context, int64_t begin, int64_t end, void *part, const void *bytes,
                       size_t size)
    {
        return guard (context, begin, [=] (looping &self) {
            object_reader all (bytes, size);
            if (!part || !is_raw)
                all.from (all.moved.places);
            if (has_moves)
                self.take_moved (begin, end, all.moved);
            if (!part) {
                self.for_objects (begin, end, [&] (auto &object) { all (object); });
            } else if constexpr (reduces && is_raw) {
                alignas (Total) char raw[sizeof (Total)];
                all.from.raw (raw, sizeof raw);
                static_cast<Part *> (part)->emplace (
                    *std::launder (reinterpret_cast<Total *> (raw)));
            } else if constexpr (reduces) {
                static_cast<Part *> (part)->emplace (all.make<Total> ());
            }
        });
    }

    static int survey (void *context, int64_t begin, int64_t end, void *part, px_part_fn *see)
    {
        return guard (context, begin, [=] (looping &self) {
            object_writer all;
            all.see = see;
            self.template for_packed<true> (begin, end, part, [&] (auto &object) { all (object); });
        });
    }

    static void destroy (void *context, int64_t begin, int64_t end)
    {
        static_cast<looping *> (context)->for_owners (
            begin, end, [] (auto &object) { std::destroy_at (std::addressof (object)); });
    }
};

/* A total that owns memory may grow to any size, but a vector that starts with elements rarely does. */
template <class Total> size_t size_of_total ([[maybe_unused]] const Total &initial)
{
    if constexpr (is_a<Total, std::vector>) {
        if (std::is_trivially_destructible_v<typename Total::value_type> && !initial.empty ())
            return initial.size () * sizeof (typename Total::value_type);
    }
    return std::max<size_t> (sizeof initial,
                             std::is_trivially_destructible_v<Total> ? 0 : PX_TOTAL_SIZE_LARGE);
}

template <class Total, class Outputs, class Run, class Combine>
void run_loop (const located &first, int64_t last, Outputs outputs, const Run &run, Combine combine,
               [[maybe_unused]] std::optional<Total> *result, size_t total_size = 0)
{
    using Loop = looping<Total, Outputs, Run, Combine>;
    std::apply ([&] (auto &...all) { ((all = all.from (first.index)), ...); }, outputs);
    Loop self = {outputs, run, combine};
    px_memory memory[2 * std::tuple_size_v<Outputs> + 1] = {}, *next = memory;
    std::apply ([&] (const auto &...all) { ((next = all.list (next)), ...); }, outputs);
    const auto unpack = Loop::template unpack<false>, unpack_moved = Loop::template unpack<true>;
    const px_loop loop = {sizeof loop,   first.file,
                          first.line,    reinterpret_cast<void (*) ()> (Loop::run),
                          first.index,   last,
                          memory,        &self,
                          Loop::run,     Loop::reduces ? Loop::make_total : nullptr,
                          Loop::combine, Loop::free_total,
                          nullptr,       Loop::pack,
                          unpack,        Loop::survey,
                          Loop::destroy, unpack_moved,
                          total_size,    nullptr};
    void *total = nullptr;
    const px_err code = px_loop_run (&loop, &total);
    const std::unique_ptr<typename Loop::Part> owned (static_cast<typename Loop::Part *> (total));
    const auto lowest = std::min_element (self.thrown.begin (), self.thrown.end (),
                                          [] (auto &a, auto &b) { return a.first < b.first; });
    if (lowest != self.thrown.end ())
        std::rethrow_exception (lowest->second);
    if (code != PX_OK)
        throw error (code, px_err_text (code));
    if constexpr (Loop::reduces) {
        if (owned)
            result->emplace (std::move (**owned));
    }
}
} // namespace px::detail

#endif
