/* Passing the recipe of an exception from the place that rethrows it to the frame that catches it, for thrown.hpp.
 *
 * A handler of the program in between may change the exception in any way, and rethrow it. The recipe would then
 * produce the unchanged exception. So the recipe is valid only for the first handler that the exception reaches. The
 * C++ runtime finds that handler before it runs any destructor, and stores it in the header of the exception (Itanium
 * C++ ABI, 2.2.1). A destructor notes it, and the frame's handler compares the note with itself. With another runtime,
 * no recipe is passed on. */
#ifndef PEEREXEC_UNWINDING_HPP
#define PEEREXEC_UNWINDING_HPP

#include <cstring>
#include <cxxabi.h>
#include <exception>
#include <peerexec/call.h>
#include <string>

namespace px::detail
{
inline px_task *current_task ()
{
    const px_call_stack *const stack = px_call_stack_now ();
    return stack ? stack->task : nullptr;
}

#if defined(__GLIBCXX__) && !defined(__arm__) && !defined(__USING_SJLJ_EXCEPTIONS__)

/* The first fields of __cxa_exception and of __cxa_dependent_exception. */
struct __attribute__ ((may_alias)) exception_header {
    void *unused[5];
    int n_handlers, switch_value;
    const void *action, *language_data, *landing_pad;
};

/* An exception in flight, and the code that catches it. */
struct catch_site {
    const exception_header *header;
    intptr_t switch_value;
    const void *language_data, *landing_pad;

    static catch_site of (const exception_header *header)
    {
        return {header, header->switch_value, header->language_data, header->landing_pad};
    }
};

/* A task may go on in another thread, so compilers must not reuse an earlier result of __cxa_get_globals (). */
__attribute__ ((noinline)) inline const exception_header *current_header ()
{
    const void *header;
    std::memcpy (&header, abi::__cxa_get_globals (), sizeof header);
    return static_cast<const exception_header *> (header);
}

/* Throw the exception, and leave its recipe for take_recipe (). */
[[noreturn]] __attribute__ ((noinline)) inline void throw_with_recipe (std::exception_ptr thrown,
                                                                       const std::string &recipe)
{
    struct guard {
        const exception_header *header;
        std::string &note;
        ~guard ()
        {
            const catch_site first = catch_site::of (header);
            std::memcpy (note.data (), &first, sizeof first);
            if (px_task *const task = current_task ())
                px_call_set_note (task, note.data (), note.size ());
        }
    };
    std::string note = std::string (sizeof (catch_site), 0) + recipe;
    try {
        std::rethrow_exception (thrown);
    } catch (...) {
        const guard notes = {current_header (), note};
        throw;
    }
}

/* Return the recipe of the current exception; empty = it has none, or another handler has seen it. Call this first in
 * a handler, because `throw;` changes the header. */
inline std::string take_recipe () noexcept
try {
    px_task *const task = current_task ();
    size_t size = 0;
    const char *const note = task ? static_cast<const char *> (px_call_note (task, &size)) : "";
    catch_site first;
    std::string recipe;
    if (size < sizeof first)
        return recipe;
    std::memcpy (&first, note, sizeof first);
    if (first.header == current_header ()) {
        const catch_site own = catch_site::of (first.header);
        if (std::memcmp (&own, &first, sizeof own) == 0)
            recipe.assign (note + sizeof first, size - sizeof first);
    }
    px_call_set_note (task, nullptr, 0);
    return recipe;
} catch (...) {
    px_call_set_note (current_task (), nullptr, 0);
    return {};
}

#else

[[noreturn]] inline void throw_with_recipe (std::exception_ptr thrown, const std::string &)
{
    std::rethrow_exception (thrown);
}

inline std::string take_recipe () noexcept
{
    return {};
}

#endif
} // namespace px::detail

#endif
