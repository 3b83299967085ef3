#ifndef PEEREXEC_ADDRESSES_HPP
#define PEEREXEC_ADDRESSES_HPP
#include <algorithm>
#include <cstring>
#include <memory>
#include <peerexec/detail/external.hpp>
#include <peerexec/error.hpp>
extern "C" __attribute__ ((visibility ("hidden"))) const char __ehdr_start[], _end[];
namespace px::detail
{
class writer;
inline uint64_t image_size ()
{
    return reinterpret_cast<uintptr_t> (_end) - reinterpret_cast<uintptr_t> (__ehdr_start);
}
inline uint64_t offset_of (uintptr_t address)
{
    const uint64_t offset = address - reinterpret_cast<uintptr_t> (__ehdr_start);
    if (offset >= image_size ())
        throw std::invalid_argument (
            "peerexec cannot ship a function of a shared library: call it from a lambda");
    return offset;
}
inline uintptr_t address_of (uint64_t offset)
{
    if (offset >= image_size ())
        throw std::runtime_error ("the serialized input is malformed: check that all hosts run the "
                                  "same build of the program");
    return reinterpret_cast<uintptr_t> (__ehdr_start) + offset;
}
constexpr uint64_t table_mark = 0xc59f1e2b7d04a368;
struct table_type {
    uint64_t mark;
    void (*write) (writer &, const void *);
    std::shared_ptr<const void> (*read) (reader &);
};
struct table_ref {
    uint64_t mark, type, value;
    static table_ref of (uint64_t its_type, uint64_t its_value)
    {
        return {table_mark ^ its_type ^ its_value << 1, its_type, its_value};
    }
    bool is_marked () const
    {
        return mark == of (type, value).mark;
    }
    const table_type *get_type () const
    {
        return reinterpret_cast<const table_type *> (type);
    }
    const void *get_value () const
    {
        return reinterpret_cast<const void *> (value);
    }
};
static_assert (sizeof (table_ref) == table_size);
template <class T, bool checks, class Visit> void scan_captures (char *bytes, Visit on_table)
{
    for (size_t at = 0; at + sizeof (uint64_t) <= sizeof (T); at += sizeof (uint64_t)) {
        table_ref ref = {};
        std::memcpy (&ref, bytes + at, std::min (sizeof ref, sizeof (T) - at));
        if (at + sizeof ref <= sizeof (T) && ref.is_marked ()) {
            on_table (ref);
            std::memcpy (bytes + at, &ref, sizeof ref);
            at += sizeof ref - sizeof (uint64_t);
        } else if (checks && !is_pointer_free<T> () && ref.mark >> (is_testable<T> ? 16 : 32) &&
                   px_is_address (ref.mark)) {
            throw std::invalid_argument (
                "peerexec cannot ship a lambda that captures a pointer, a reference or "
                "'this': capture the value, or use px::broadcast ()");
        }
    }
}
template <class T> constexpr bool clears_padding ()
{
#ifdef PX_CLEARS_PADDING
    return __is_trivially_copyable(T) && sizeof (T) <= 65536;
#else
    return false;
#endif
}
template <class T> void copy_cleared (char *to, const T &value)
{
#ifdef PX_CLEARS_PADDING
    if constexpr (clears_padding<T> () && !std::has_unique_object_representations_v<T>) {
        alignas (T) char copy[sizeof (T)];
        std::memcpy (copy, static_cast<const void *> (&value), sizeof (T));
        __builtin_clear_padding (reinterpret_cast<T *> (copy));
        std::memcpy (to, copy, sizeof (T));
        return;
    }
#endif
    std::memcpy (to, static_cast<const void *> (&value), sizeof (T));
}
template <class T> bool may_be_stale ()
{
    if constexpr (std::has_unique_object_representations_v<T> || !clears_padding<T> ()) {
        return !std::has_unique_object_representations_v<T>;
    } else {
        alignas (T) char ones[sizeof (T)];
        uint64_t words[sizeof (T) / sizeof (uint64_t) + 1] = {};
        std::memset (ones, -1, sizeof ones);
        copy_cleared (reinterpret_cast<char *> (words), *reinterpret_cast<T *> (ones));
        return std::any_of (words + 1, std::end (words),
                            [] (uint64_t word) { return word == 0xff; });
    }
}
template <class T> void check_addresses ([[maybe_unused]] const T &value)
{
    if constexpr (kind_of<T> () == kind::function) {
        offset_of (reinterpret_cast<uintptr_t> (value));
    } else if constexpr (kind_of<T> () == kind::closure && !is_pointer_free<T> ()) {
        char bytes[sizeof (T)];
        copy_cleared (bytes, value);
        if (!may_be_stale<T> ())
            scan_captures<T, true> (bytes, [] (table_ref &) {});
    }
}
}
#endif
