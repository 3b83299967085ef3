/* The exception of the C++ interfaces, and their type for no value. Include peerexec.hpp, which includes this. */
#ifndef PEEREXEC_ERROR_HPP
#define PEEREXEC_ERROR_HPP

#if defined(__GNUC__) && !defined(__EXCEPTIONS)
static_assert (false,
               "peerexec.hpp needs exceptions: compile with -fexceptions, or use peerexec.h");
#endif

#include <peerexec/peerexec.h>
#include <stdexcept>
#include <string>

namespace px
{

/** The exception for a failed library call or a failed task. For a task, what () returns the chain of failures. */
class error : public std::runtime_error
{
  public:
    /** Create an error. `in_chain` means that the library has already recorded the reason, so the reason appears in the
     *  chain of failures of a task that ends with this error. */
    error (px_err code, const std::string &text, bool in_chain = false)
        : std::runtime_error (text), code_ (code), in_chain_ (in_chain)
    {
    }
    px_err code () const
    {
        return code_;
    }
    bool in_chain () const
    {
        return in_chain_;
    }

  private:
    px_err code_;
    bool in_chain_;
};

/** Throw px::error unless `err` is PX_OK. */
inline void check (px_err err)
{
    if (err != PX_OK)
        throw error (err, px_err_text (err), true);
}

/** An empty type. It is the input of a task that takes no input, and the result of a task that returns void. */
struct none {
};

} // namespace px

#endif
