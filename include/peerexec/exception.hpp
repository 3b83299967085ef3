/* Exception types that are sent between hosts by value. Include peerexec.hpp, which includes this. */
#ifndef PEEREXEC_EXCEPTION_HPP
#define PEEREXEC_EXCEPTION_HPP

#include <peerexec/detail/recipe.hpp>

namespace px
{
namespace detail
{
class any_serializable_exception
{
  public:
    /* Write the exception, and return the function that reads and throws it. */
    virtual thrower *px_save (writer &to) const = 0;

  protected:
    any_serializable_exception () = default;
    any_serializable_exception (const any_serializable_exception &) = default;
    any_serializable_exception &operator= (const any_serializable_exception &) = default;
    virtual ~any_serializable_exception () = default;
};

/* The base class that holds the text of an exception; void = it has none. */
template <class T>
using text_base = std::conditional_t<
    std::is_convertible_v<T *, std::runtime_error *>, std::runtime_error,
    std::conditional_t<std::is_convertible_v<T *, std::logic_error *>, std::logic_error, void>>;
} // namespace detail

/** Derive an exception type from this class to have it sent between hosts by value, so that no call is repeated to
 *  reproduce it. The type needs a default constructor, and a serialize () for all its members. The text of a
 *  std::runtime_error or std::logic_error base is sent for you.
 *
 *      struct singular : std::runtime_error, px::serializable_exception<singular> {
 *          int row;
 *          explicit singular (int at = 0) : std::runtime_error ("singular matrix"), row (at) {}
 *          template <class Archive> void serialize (Archive &archive) { archive (row); }
 *      };
 *
 *  Since:     0.8 */
template <class Self> class serializable_exception : public detail::any_serializable_exception
{
    static void px_throw (detail::reader &from)
    {
        using Base = detail::text_base<Self>;
        Self self = detail::load<Self> (from);
        if constexpr (!std::is_void_v<Base>)
            static_cast<Base &> (self) = Base (detail::load<std::string> (from));
        throw self;
    }

    detail::thrower *px_save (detail::writer &to) const override
    {
        using Base = detail::text_base<Self>;
        const Self &self = static_cast<const Self &> (*this);
        to (self);
        if constexpr (!std::is_void_v<Base>)
            to (std::string (self.Base::what ()));
        return px_throw;
    }
};
} // namespace px

#endif
