/* The calls of parallel.hpp, as tasks of the library (call.h).
 *
 * A frame holds a function, its arguments and its result. Each type of frame registers itself as a task before main ().
 * A local thread calls the function in the frame. Only a frame that goes to another host is serialized.
 *
 * If a remote call throws, or its result cannot be shipped, the host returns no value. The frame then reproduces the
 * exception from its description (thrown.hpp), or else runs locally. So the caller gets the exception itself, with its
 * type, wherever the call has run first. A call with resources must not run outside its reservation, so the library
 * makes it fail instead. */
#ifndef PEEREXEC_FRAME_HPP
#define PEEREXEC_FRAME_HPP

#include <algorithm>
#include <cctype>
#include <cstdio>
#include <exception>
#include <peerexec/detail/intact.hpp>
#include <peerexec/detail/thrown.hpp>

namespace px
{
/** The cost of a call, for px::with_cost (). The fields are those of PX_COST (); 0 = no hint. */
struct cost {
    double work = 0;         /* in seconds on an average host, or in any proportional unit */
    double result_bytes = 0; /* size of the result */
    double limit_s = 0;      /* time limit */
};
} // namespace px

namespace px::detail
{
/* Serialize the result of a task. */
template <class Result> px_err set_result (px_task *task, const Result &value)
{
    writer to;
    void *room;
    detail::save_whole<Result> (to, value);
    to.room = std::exchange (to.size, 0);
    if (const px_err err = px_task_result (task, to.room, &room); err != PX_OK)
        return err;
    to.to = static_cast<char *> (room);
    to (value);
    return PX_OK;
}

struct call {
    px_subtask subtask = {nullptr};
    px_task *task; /* that has spawned it; nullptr = it comes from outside of all tasks */
    px_err code = PX_OK;
    std::exception_ptr thrown; /* may be a wrapper of thrown.hpp, so only rethrow () may throw it */
};

/* An argument that stands for another value: `local ()` is what a local call gets, and a remote call gets a
 * `shipped`. */
template <class T> using proxy = typename T::px_shipped;
template <class T, class = void> struct shipped_as {
    using type = T;
};
template <class T> struct shipped_as<T, std::void_t<proxy<T>>> {
    using type = proxy<T>;
};

template <class T> decltype (auto) pass (T &argument)
{
    if constexpr (has<proxy, T>)
        return argument.local ();
    else
        return std::move (argument);
}

template <class F, class... Args> auto invoke_value (F &&function, Args &&...arguments)
{
    if constexpr (std::is_void_v<std::invoke_result_t<F, Args...>>)
        return std::forward<F> (function) (std::forward<Args> (arguments)...), none ();
    else
        return std::forward<F> (function) (std::forward<Args> (arguments)...);
}

/* Write a name such as "run-map-2": the function around the lambda if the compiler names it, the verb, and a number. */
inline void name_task (char (&name)[PX_NAME_SIZE_MAX + 1], std::string_view type, const char *verb)
{
    size_t end = type.find (")::<lambda");
    for (int depth = end == type.npos ? 0 : 1; depth && end;
         depth += (type[end] == ')') - (type[end] == '('))
        end--;
    size_t begin = end == type.npos ? end = 0 : end;
    while (begin &&
           (type[begin - 1] == '_' || (type[begin - 1] > 0 && std::isalnum (type[begin - 1]))))
        begin--;
    const int size = static_cast<int> (std::min<size_t> (end - begin, 16));
    for (unsigned short number = 1, is_taken = 1; is_taken; number++) {
        std::snprintf (name, sizeof name, "%.*s%s%.6s-%hu", size, type.data () + begin,
                       size ? "-" : "", verb, number);
        is_taken = 0;
        for (const px_call_def *other = px_linked_calls; other; other = other->next)
            is_taken |= std::strcmp (other->typed->name, name) == 0;
    }
}

template <class Body> void run_as_root (const px_typed_task &typed, Body &&body); /* roots.hpp */

template <class F> using verb_of = decltype (F::px_verb);
template <class F> using version_of = decltype (F::px_version);

template <class Result> struct frame_of : call {
    std::optional<Result> result;
};

template <class F, class... Args>
using result_of =
    decltype (detail::invoke_value (std::declval<F> (), detail::pass (std::declval<Args &> ())...));

/* A tuple that never tests whether its members can be assigned (see kind_of_opaque ()). */
template <size_t index, class T> struct part {
    T value;
};
template <class Indices, class... T> struct parts_at;
template <size_t... index, class... T>
struct parts_at<std::index_sequence<index...>, T...> : part<index, T>... {
    template <class Use> decltype (auto) use (Use &&with)
    {
        return with (part<index, T>::value...);
    }
};
template <class... T> using parts_of = parts_at<std::index_sequence_for<T...>, T...>;

template <class F, class... Args>
using cost_of =
    decltype (std::declval<const F &> ().px_cost (detail::pass (std::declval<Args &> ())...));
struct no_cost {
};

/* The cost is computed at once, because the call may move its arguments away. */
template <class F, class... Args>
struct frame : frame_of<result_of<F, Args...>>,
               std::conditional_t<has<cost_of, F, Args...>, cost, no_cost> {
    using Result = result_of<F, Args...>;
    static constexpr bool is_costed = has<cost_of, F, Args...>;
    /* To be the origin of an exception, the parts must survive the call. The library's own steps only read them. */
    static constexpr bool is_read_only = has<verb_of, F> || leaves_intact<F, Args...> ();
    static constexpr bool runs_on_copy = !has<verb_of, F> && is_cheap_to_copy<F, Args...> &&
                                         (!is_read_only || may_change<F> () ||
                                          (may_change<typename shipped_as<Args>::type> () || ...));
    using shipped_parts = parts_of<F, typename shipped_as<Args>::type...>;
    parts_of<F, Args...> parts;

    template <class Function, class... Given>
    frame (std::in_place_t, Function &&function, Given &&...given)
        : parts{{static_cast<F> (std::forward<Function> (function))},
                {static_cast<Args> (std::forward<Given> (given))}...}
    {
        if constexpr (is_costed)
            static_cast<cost &> (*this) = parts.use ([] (const F &own, Args &...arguments) {
                return own.px_cost (detail::pass (arguments)...);
            });
    }

    template <class Parts> static Result apply (Parts &all)
    {
        return all.use ([] (F &function, auto &...arguments) {
            return detail::invoke_value (std::move (function), detail::pass (arguments)...);
        });
    }

    static frame &of (const void *input)
    {
        return static_cast<frame &> (**static_cast<call *const *> (input));
    }

    static px_err run_here (px_task *, const void *input, void *) noexcept
    {
        frame &self = of (input);
        try {
            if constexpr (runs_on_copy) {
                parts_of<F, Args...> copy = self.parts;
                self.result.emplace (apply (copy));
            } else {
                self.result.emplace (apply (self.parts));
            }
            return PX_OK;
        } catch (...) {
            return self.keep_caught ();
        }
    }

    void save_parts (writer &to)
    {
        parts.use ([&] (const F &function, const Args &...arguments) {
            detail::save_whole<F> (to, function);
            to.may_change &= !has<verb_of, F>; /* all items of a loop get the same function */
            (detail::save_whole<typename shipped_as<Args>::type> (to, arguments), ...);
        });
    }

    static shipped_parts load_parts (reader &from)
    {
        return {{load<F> (from)}, {load<typename shipped_as<Args>::type> (from)}...};
    }

    static void replay (reader &from)
    {
        shipped_parts all = load_parts (from);
        (void)apply (all);
    }

    /* Return the recipe that repeats this call; empty = there is none, or no other host can need it. A function can
     * change the mutable members of a constant argument, and what it points to. */
    std::string as_origin (bool has_run) noexcept
    {
        const px_task *const running = current_task ();
        if (!running || !px_call_is_remote (running, &typed))
            return {};
        return write_recipe ([&] (writer &to) {
            save_parts (to);
            return has_run && !runs_on_copy && to.may_change ? nullptr : replay;
        });
    }

    __attribute__ ((noinline, cold)) px_err keep_caught () noexcept
    {
        std::string recipe = take_recipe ();
        const px_err ending = code_of_current (this->thrown);
        if (ending == PX_OK && recipe.empty () && (is_read_only || runs_on_copy))
            recipe = as_origin (true);
        attach_recipe (this->thrown, std::move (recipe));
        return ending;
    }

    static void unpack_thrown (const void *input, const void *bytes, size_t size) noexcept
    {
        of (input).thrown = wrap_description (bytes, size);
    }

    std::optional<px_err> reproduce_thrown () noexcept
    {
        if (!this->thrown)
            return std::nullopt;
        return reproduce (this->thrown, [this] (writer &to) { save_parts (to); });
    }

    /* Repeat the origin of the exception, or else the call itself. */
    __attribute__ ((cold)) static px_err repeat (px_task *task, void *input) noexcept
    {
        frame &self = of (input);
        if (const std::optional<px_err> ending = self.reproduce_thrown ())
            return *ending;
        std::string origin = self.as_origin (false);
        const px_err ending = run_here (task, input, nullptr);
        if (!unwrap<traced_exception> (self.thrown))
            attach_recipe (self.thrown, std::move (origin));
        return ending;
    }

    /* Get the exception or the result of a call that has no result, unless it has thrown on this host. Outside of
     * tasks, a repeat is a job, because otherwise each of its subtasks would be one, and could leave. */
    __attribute__ ((cold)) static px_err rerun (px_task *task, const void *input, void *) noexcept
    try {
        frame &self = of (input);
        call *own = &self;
        recall (task, self.thrown);
        if (!needs_origin (self.thrown)) {
            if (const std::optional<px_err> ending = self.reproduce_thrown ())
                return *ending;
        }
        if (!task) {
            detail::run_as_root (
                typed, [&] (px_task *root) { check (px_call_repeat (root, repeat, &own)); });
            return PX_OK;
        }
        const px_err ending = px_call_repeat (task, repeat, &own);
        if (ending != PX_OK)
            self.thrown = nullptr; /* it may still be a description */
        return ending;
    } catch (...) {
        of (input).thrown = std::current_exception ();
        return PX_OK;
    }

    /* The input has the size of the program, which tells other builds apart, the tables that are not broadcast, the
     * parts, and the cost. */
    static const char *pack (const void *input, px_packing *packing) noexcept
    try {
        std::vector<table_ref> tables;
        writer parts, inlined, broadcast;
        parts.tables = &tables;
        of (input).save_parts (parts);
        if constexpr (is_costed)
            parts (static_cast<cost &> (of (input)));
        const uint64_t key = key_of (tables);
        if (key && key != packing->broadcast_key && packing->broadcast_key != PX_BROADCAST_KNOWN)
            write_tables (packing->broadcast_key ? inlined : broadcast, tables);
        if (broadcast.size) {
            broadcast.room = std::exchange (broadcast.size, 0);
            if (!(broadcast.to =
                      static_cast<char *> (packing->reserve (packing, 1, broadcast.room))))
                return "its broadcast data is too large";
            write_tables (broadcast, tables);
            packing->broadcast_key = key;
        }
        parts.room = 2 * sizeof (uint64_t) + inlined.size + std::exchange (parts.size, 0);
        if (!(parts.to = static_cast<char *> (packing->reserve (packing, 0, parts.room))))
            return "its arguments are too large";
        parts (image_size (), static_cast<uint64_t> (inlined.size));
        if (inlined.size)
            write_tables (parts, tables);
        of (input).parts.use (parts);
        if constexpr (is_costed)
            parts (static_cast<cost &> (of (input)));
        return parts.size == parts.room
                   ? nullptr
                   : "data changed while peerexec was serializing it for another host: do not "
                     "modify arguments or results of a call from another thread";
    } catch (const sliced &) {
        return "an object of a derived class would be sliced to its base class: pass it as the "
               "derived class, and give that class its own serialize ()";
    } catch (const std::invalid_argument &) {
        return "its function or arguments seem to contain a pointer: capture or pass values";
    } catch (...) {
        return "its arguments cannot be serialized";
    }

    static px_err run_shipped (px_task *task, reader &from)
    {
        size_t size;
        const char *broadcast = static_cast<const char *> (px_task_shared (task, &size));
        const std::string_view inlined = from.take (load<uint64_t> (from));
        held_tables tables;
        from.find_table = [&] (const table_type *type, size_t index) {
            tables.push_back (read_table (
                inlined.empty () ? std::string_view (broadcast, size) : inlined, type, index));
            return tables.back ().get ();
        };
        shipped_parts all = load_parts (from);
        bool has_returned = false; /* an exception of the serialization is not the call's */
        try {
            const Result value = apply (all);
            has_returned = true;
            detail::set_result<Result> (task, value);
            return PX_OK;
        } catch (...) {
            const std::string recipe = take_recipe ();
            std::exception_ptr thrown;
            const px_err code = code_of_current (thrown);
            if (code == PX_OK && !has_returned && !has<version_of, F>)
                describe_current (task, recipe, tables);
            if (code == PX_OK)
                px_task_fail_caught (task); /* the message, if the call has resources */
            return code != PX_OK ? code : px_task_return (task, nullptr, 0);
        }
    }

    static px_err run (px_task *task, const void *input, size_t input_size) noexcept
    try {
        px_err code;
        if (px_call_is_root (task, input, input_size, &code))
            return code;
        reader from (input, input_size);
        if (load<uint64_t> (from) != image_size ())
            return px_task_cannot (task, "calls of px::spawn () and px::map () need the same build "
                                         "of the program on all hosts");
        return run_shipped (task, from);
    } catch (...) {
        return px_task_fail_caught (task);
    }

    /* A result that cannot be read is none, so the frame runs locally. */
    static void unpack (const void *input, const void *bytes, size_t size) noexcept
    try {
        reader from (bytes, size);
        of (input).result.emplace (load<Result> (from));
    } catch (...) {
    }

    /* A packed input ends with its cost. That of a root is too short to have one. */
    template <double cost::*field> static double declared (const void *input, size_t size)
    {
        cost all;
        if (size == PX_CALL_UNPACKED)
            all = of (input);
        else if (size > sizeof all)
            std::memcpy (static_cast<void *> (&all),
                         static_cast<const char *> (input) + size - sizeof all, sizeof all);
        return all.*field;
    }

    static void *exceptions ()
    {
        return abi::__cxa_get_globals ();
    }

    static bool link ()
    {
        static px_call_def def = {sizeof def, &typed,  pack,    unpack,        exceptions,
                                  nullptr,    nullptr, nullptr, unpack_thrown, rerun};
        if constexpr (is_costed) {
            static const px_cost_def costs = {sizeof costs,
                                              name,
                                              run,
                                              declared<&cost::work>,
                                              declared<&cost::result_bytes>,
                                              declared<&cost::limit_s>};
            def.cost = &costs;
        }
        if constexpr (has<version_of, F>) {
            /* The name of a task differs between builds, so a version needs a name in its key. */
            static const px_reuse_def reuse = {sizeof reuse, *F::px_version ? "px::memoized" : name,
                                               run, F::px_version};
            def.reuse = &reuse;
        }
        if constexpr (has<verb_of, F>)
            name_task (name, __PRETTY_FUNCTION__, F::px_verb);
        else
            name_task (name, __PRETTY_FUNCTION__, "spawn");
        px_call_link (&def);
        return true;
    }

    [[gnu::visibility ("hidden")]] static inline char name[PX_NAME_SIZE_MAX + 1];
    [[gnu::visibility ("hidden")]] static constexpr px_typed_task typed = {run_here, run, name,
                                                                           sizeof (call *), 0};
    [[gnu::visibility ("hidden")]] static inline const bool is_linked = link ();
};

} // namespace px::detail

#endif
