/* How an exception gets from a remote call to its caller, for frame.hpp.
 *
 * To run the call again would repeat its subtree, and at every host on the way up. So the remote host sends a
 * description: a checksum of the exception's type and text, and a recipe (recipe.hpp) that throws it. For the standard
 * types that hold only a text, and for those of exception.hpp, the recipe builds the object. For all others it repeats
 * the origin, which is the innermost call that has thrown and whose input is still known. That includes
 * std::bad_alloc and std::system_error, which may not recur on another host. If the recipe does not throw the same type
 * and text, the caller runs its own call again. px_call_repeat () bounds the cost of both.
 *
 * A process keeps an exception whose origin it has sent. If the exception comes back on its way up, the process takes
 * the object instead of repeating the origin. */
#ifndef PEEREXEC_THROWN_HPP
#define PEEREXEC_THROWN_HPP

#include <peerexec/detail/unwinding.hpp>
#include <peerexec/exception.hpp>

namespace px::detail
{
/* ---- wrappers, which let one std::exception_ptr hold all states of a frame --------------------- */

/* An exception that has not been reproduced on this host yet. */
struct remote_exception {
    std::string description;
};

struct traced_exception {
    std::exception_ptr thrown;
    std::string recipe;
};

/* Return the wrapper; nullptr = `thrown` is none of this type. */
template <class Wrapper> Wrapper *unwrap (const std::exception_ptr &thrown) noexcept
{
    try {
        if (thrown)
            std::rethrow_exception (thrown);
    } catch (Wrapper &wrapper) {
        return &wrapper;
    } catch (...) {
    }
    return nullptr;
}

inline std::exception_ptr wrap_description (const void *bytes, size_t size) noexcept
try {
    return std::make_exception_ptr (remote_exception{{static_cast<const char *> (bytes), size}});
} catch (...) {
    return nullptr;
}

inline void attach_recipe (std::exception_ptr &thrown, std::string recipe) noexcept
{
    if (!thrown || recipe.empty ())
        return;
    const std::exception_ptr wrapped = std::make_exception_ptr (traced_exception ());
    if (traced_exception *const wrapper = unwrap<traced_exception> (wrapped))
        *wrapper = {std::exchange (thrown, wrapped), std::move (recipe)};
}

inline std::exception_ptr plain_exception (const std::exception_ptr &thrown) noexcept
{
    const traced_exception *const wrapper = unwrap<traced_exception> (thrown);
    return wrapper ? wrapper->thrown : thrown;
}

/* Throw the exception of a frame. The recipe serves only once, since a handler may change the object. */
[[noreturn]] __attribute__ ((noinline, cold)) inline void rethrow (std::exception_ptr &thrown)
{
    traced_exception traced;
    try {
        std::rethrow_exception (thrown);
    } catch (traced_exception &wrapper) {
        traced = {wrapper.thrown, std::move (wrapper.recipe)};
    }
    thrown = traced.thrown;
    throw_with_recipe (thrown, traced.recipe);
}

/* ---- the current exception --------------------------------------------------------------------- */

/* Return the error with which a task ends in place of this exception; PX_OK = the exception is for its caller. */
inline px_err code_of_current (std::exception_ptr &thrown) noexcept
{
    try {
        throw;
    } catch (const error &failed) {
        if (failed.in_chain () && failed.code () != PX_OK)
            return failed.code ();
    } catch (...) {
    }
    thrown = std::current_exception ();
    return PX_OK;
}

constexpr size_t fingerprint_size = 4 * sizeof (uint64_t);

/* Return the checksums of the exception's type name and text. */
inline std::string fingerprint_of_current ()
{
    const std::type_info *const type = abi::__cxa_current_exception_type ();
    uint64_t sums[fingerprint_size / sizeof (uint64_t)] = {};
    checksum (type ? type->name () : "", sums);
    try {
        throw;
    } catch (const std::exception &thrown) {
        const char *const text = thrown.what ();
        checksum (text ? text : "", sums + 2);
    } catch (...) {
    }
    return {reinterpret_cast<const char *> (sums), sizeof sums};
}

/* A description is a fingerprint, one of these bytes, and a recipe. */
constexpr char by_value = 'v', by_origin = 'o';
constexpr size_t recipe_offset = fingerprint_size + 1;

/* ---- exceptions that have left this process ---------------------------------------------------- */

using held_tables = std::vector<std::shared_ptr<const void>>;

/* The latest ones of a job. No handler has seen them, or they would have no recipe. Each is taken at most once, so no
 * two handlers share an object. */
class departed_exceptions
{
  public:
    /* Return nullptr outside of tasks, or without memory. */
    static departed_exceptions *of (px_task *task) noexcept
    {
        const auto make = [] () -> void * { return new (std::nothrow) departed_exceptions; };
        const auto release = [] (void *all) { delete static_cast<departed_exceptions *> (all); };
        return task ? static_cast<departed_exceptions *> (px_call_state (task, make, release))
                    : nullptr;
    }

    /* The exception may point into the tables. The oldest entry is destroyed without the lock. */
    void keep_current (const std::string &description, const held_tables &tables)
    {
        entry added = {tables, description, std::current_exception ()};
        const std::lock_guard<std::mutex> locked (lock_);
        std::swap (added, entries_[n_added_++ % std::size (entries_)]);
    }

    std::exception_ptr take (const std::string &description)
    {
        const std::lock_guard<std::mutex> locked (lock_);
        for (entry &one : entries_) {
            if (one.thrown && one.description == description)
                return std::exchange (one.thrown, nullptr);
        }
        return nullptr;
    }

  private:
    struct entry {
        held_tables tables;
        std::string description;
        std::exception_ptr thrown;
    };
    std::mutex lock_;
    entry entries_[64];
    size_t n_added_ = 0;
};

/* ---- the remote host --------------------------------------------------------------------------- */

template <class Standard> [[gnu::visibility ("hidden")]] void throw_standard (reader &from)
{
    throw Standard (load<std::string> (from));
}

/* Return the recipe that `save` writes, if it builds an exception with this fingerprint; else nothing. So a derived
 * class is never sliced, also in a program without RTTI. */
[[gnu::visibility ("hidden")]] inline std::string
checked_recipe (const std::string &fingerprint, const std::function<thrower *(writer &)> &save)
{
    std::string recipe = write_recipe (save);
    try {
        if (!recipe.empty ())
            run_recipe (recipe, {});
    } catch (...) {
        if (fingerprint_of_current () == fingerprint)
            return recipe;
    }
    return {};
}

/* Return a recipe that builds the current exception; empty = its type has none. */
[[gnu::visibility ("hidden")]] inline std::string value_of_current (const std::string &fingerprint)
{
    std::string recipe;
    try {
        throw;
    } catch (const any_serializable_exception &thrown) {
        recipe = checked_recipe (fingerprint, [&] (writer &to) { return thrown.px_save (to); });
    } catch (const std::exception &thrown) {
        const char *const what = thrown.what ();
        const std::string text = what ? what : "";
        thrower *const functions[] = {
            throw_standard<std::runtime_error>,  throw_standard<std::invalid_argument>,
            throw_standard<std::logic_error>,    throw_standard<std::domain_error>,
            throw_standard<std::out_of_range>,   throw_standard<std::length_error>,
            throw_standard<std::range_error>,    throw_standard<std::overflow_error>,
            throw_standard<std::underflow_error>};
        for (thrower *const function : functions) {
            if (recipe.empty ())
                recipe =
                    checked_recipe (fingerprint, [&] (writer &to) { return to (text), function; });
        }
    } catch (...) {
    }
    return recipe;
}

/* Send the description of the current exception with the result of a shipped call. `origin` may be empty. */
[[gnu::visibility ("hidden")]] inline void
describe_current (px_task *task, const std::string &origin, const held_tables &tables) noexcept
try {
    std::string description = fingerprint_of_current ();
    const std::string value = value_of_current (description);
    description += value.empty () ? by_origin + origin : by_value + value;
    if (description.size () == recipe_offset)
        return;
    px_call_threw (task, description.data (), description.size ());
    if (departed_exceptions *const all = value.empty () ? departed_exceptions::of (task) : nullptr)
        all->keep_current (description, tables);
} catch (...) {
}

/* ---- the caller's host ------------------------------------------------------------------------- */

/* Replace a remote_exception by the object that has left this process earlier, if there is one. */
inline void recall (px_task *task, std::exception_ptr &thrown) noexcept
try {
    const remote_exception *const remote = unwrap<remote_exception> (thrown);
    departed_exceptions *const all = remote ? departed_exceptions::of (task) : nullptr;
    if (std::exception_ptr kept = all ? all->take (remote->description) : nullptr) {
        attach_recipe (kept, remote->description.substr (recipe_offset));
        thrown = kept;
    }
} catch (...) {
}

/* Return whether reproduce () would repeat a call. */
inline bool needs_origin (const std::exception_ptr &thrown) noexcept
{
    const remote_exception *const remote = unwrap<remote_exception> (thrown);
    return remote && remote->description.size () > recipe_offset &&
           remote->description[fingerprint_size] == by_origin;
}

/* Replace a remote_exception by the exception itself, and return what the call returns. Return nothing, with `thrown`
 * empty, if the call has to run again. `save` writes the call's arguments, whose tables the recipe may use. */
[[gnu::visibility ("hidden")]] inline std::optional<px_err>
reproduce (std::exception_ptr &thrown, const std::function<void (writer &)> &save) noexcept
try {
    remote_exception *const remote = unwrap<remote_exception> (thrown);
    if (!remote)
        return PX_OK;
    const std::string description = std::move (remote->description);
    const std::string recipe = description.substr (recipe_offset);
    std::vector<table_ref> tables;
    writer counter;
    counter.is_input = false;
    counter.tables = &tables;
    save (counter);
    thrown = nullptr;
    try {
        run_recipe (recipe, tables);
    } catch (...) {
        const std::string deeper = take_recipe ();
        if (const px_err code = code_of_current (thrown); code != PX_OK)
            return code;
        if (description.compare (0, fingerprint_size, fingerprint_of_current ()) == 0)
            return attach_recipe (thrown, deeper.empty () ? recipe : deeper), PX_OK;
    }
    thrown = nullptr;
    return std::nullopt;
} catch (...) {
    thrown = nullptr;
    return std::nullopt;
}
} // namespace px::detail

#endif
