/* Recipes, for thrown.hpp. A recipe is a function of the program with a serialized input, which throws an exception on
 * whichever host runs it. Its bytes are the offset of the function, the input as a string, and the tables of the
 * input. */
#ifndef PEEREXEC_RECIPE_HPP
#define PEEREXEC_RECIPE_HPP

#include <peerexec/detail/tables.hpp>

namespace px::detail
{
using thrower = void (reader &);

/* Return what `write` writes. Throw std::length_error if that is more than `size_max` bytes. */
template <class Write> std::string to_bytes (size_t size_max, const Write &write)
{
    writer to;
    to.is_input = false;
    write (to);
    if (to.size > size_max)
        throw std::length_error ("peerexec cannot ship an exception of this size");
    std::string bytes (to.room = std::exchange (to.size, 0), 0);
    to.to = bytes.data ();
    write (to);
    return bytes;
}

/* Set `head` to the size and checksum of a table that this process has received. False: it has not. */
inline bool find_received (const table_ref &table, uint64_t (&head)[3])
{
    const std::lock_guard<std::mutex> locked (module ().lock);
    for (const received_table &one : module ().tables) {
        if (one.type == table.get_type () && one.value.get () == table.get_value ())
            return head[0] = one.size, head[1] = one.sums[0], head[2] = one.sums[1], true;
    }
    return false;
}

/* A large table that has come from the master is written as its checksum alone, with the size 0. */
inline void write_or_name (writer &to, const table_ref &table)
{
    uint64_t head[3] = {};
    if (find_received (table, head) && head[0] > PX_THROWN_SIZE_MAX / 8)
        to (uint64_t (0), head[1], head[2]);
    else
        write_tables (to, {table});
}

inline bool has_checksum (const table_ref &table, const uint64_t (&wanted)[3])
{
    uint64_t head[3] = {};
    if (!find_received (table, head))
        seek_table (to_bytes (SIZE_MAX, [&] (writer &to) { write_tables (to, {table}); }), 0, head);
    return head[1] == wanted[1] && head[2] == wanted[2];
}

/* Return a recipe; empty = it is too large, or cannot be serialized. `save` writes the input and returns the function,
 * or nullptr for no recipe. */
[[gnu::visibility ("hidden")]] inline std::string
write_recipe (const std::function<thrower *(writer &)> &save) noexcept
try {
    std::vector<table_ref> tables;
    thrower *function = nullptr;
    const std::string input = to_bytes (PX_THROWN_SIZE_MAX, [&] (writer &to) {
        to.tables = &tables;
        function = save (to);
    });
    if (!function)
        return {};
    return to_bytes (PX_THROWN_SIZE_MAX, [&] (writer &to) {
        to (offset_of (reinterpret_cast<uintptr_t> (function)), input);
        for (const table_ref &one : tables)
            write_or_name (to, one);
    });
} catch (...) {
    return {};
}

/* Call the function of a recipe. It gets the tables of `own` in place of equal ones. */
[[gnu::visibility ("hidden")]] inline void run_recipe (std::string_view recipe,
                                                       const std::vector<table_ref> &own)
{
    reader whole (recipe.data (), recipe.size ());
    thrower *const function = reinterpret_cast<thrower *> (address_of (load<uint64_t> (whole)));
    const std::string_view input = whole.take (load<uint64_t> (whole));
    std::vector<std::shared_ptr<const void>> tables;
    reader from (input.data (), input.size ());
    from.find_table = [&] (const table_type *type, size_t index) {
        uint64_t head[3] = {};
        seek_table (whole.rest, index, head);
        for (const table_ref &one : own) {
            if (one.get_type () == type && has_checksum (one, head))
                return one.get_value ();
        }
        tables.push_back (read_table (whole.rest, type, index));
        return tables.back ().get ();
    };
    function (from);
}
} // namespace px::detail

#endif
