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
class error : public std::runtime_error
{
  public:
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
inline void check (px_err err)
{
    if (err != PX_OK)
        throw error (err, px_err_text (err), true);
}
struct none {
};
}
#endif
