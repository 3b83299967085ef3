/* Broadcast data for frame.hpp: how tables are written into a call, and cached by the process that receives them. */
#ifndef PEEREXEC_TABLES_HPP
#define PEEREXEC_TABLES_HPP

#include <atomic>
#include <mutex>
#include <peerexec/detail/archive.hpp>

namespace px::detail
{
/* A table that this process has received. */
struct received_table {
    uint64_t size, sums[2];
    const table_type *type;
    std::shared_ptr<const void> value;
};

/* The state of a program or module. No result depends on it. */
struct module_state {
    std::atomic<px_peer *> peer{nullptr}; /* for calls from outside of all tasks */
    std::mutex lock;
    std::vector<received_table> tables; /* under lock; the most recently used is last */
};

[[gnu::visibility ("hidden")]] inline module_state &module ()
{
    static module_state *const state = new module_state;
    PX_SCRATCH (state);
    return *state;
}

/* Makes the state before main (). Otherwise its guard would differ between the processes of a stripped program. */
template <class>
[[gnu::visibility ("hidden")]] inline const bool is_module_made = (module (), true);

/* The checksum tells a table from its earlier contents. */
inline void checksum (std::string_view bytes, uint64_t sums[2])
{
    sums[0] = sums[1] = bytes.size ();
    for (size_t at = 0; at < bytes.size (); at += sizeof (uint64_t)) {
        uint64_t word = 0;
        std::memcpy (&word, bytes.data () + at, std::min (sizeof word, bytes.size () - at));
        sums[0] = (sums[0] ^ sums[0] >> 29 ^ word) * 0x9e3779b97f4a7c15;
        sums[1] = ((sums[1] << 23 | sums[1] >> 41) + word) * 0xc2b2ae3d27d4eb4f;
    }
}

/* Return the key of broadcast data, which is made of the tables' addresses; 0 = there are none. */
inline uint64_t key_of (const std::vector<table_ref> &tables)
{
    uint64_t key = 0;
    for (const table_ref &one : tables)
        key = (key * 0x9e3779b97f4a7c15 + one.value) * 31 + one.type;
    return key == PX_BROADCAST_KNOWN ? 1 : key;
}

/* Write each table after its size and checksum. */
inline void write_tables (writer &to, const std::vector<table_ref> &tables)
{
    for (const table_ref &one : tables) {
        uint64_t head[3] = {};
        const size_t begin = to.size + sizeof head;
        to (head);
        one.get_type ()->write (to, one.get_value ());
        if (!to.to)
            continue;
        head[0] = to.size - begin;
        checksum ({to.to + begin, head[0]}, head + 1);
        std::memcpy (to.to + begin - sizeof head, head, sizeof head);
    }
}

/* Return a reader for one of the tables in these bytes, and set `head` to its size and checksum. */
inline reader seek_table (std::string_view all, size_t index, uint64_t (&head)[3])
{
    reader from (all.data (), all.size ());
    for (size_t i = 0; i <= index; i++) {
        from.take (i ? head[0] : 0);
        from (head);
    }
    from.rest = from.take (head[0]);
    return from;
}

/* Return a table of these bytes. A process deserializes it only once for all of its calls. */
inline std::shared_ptr<const void> read_table (std::string_view all, const table_type *type,
                                               size_t index)
{
    constexpr size_t cached_max = 8;
    uint64_t head[3] = {};
    reader from = seek_table (all, index, head);
    const std::lock_guard<std::mutex> locked (module ().lock);
    std::vector<received_table> &cache = module ().tables;
    const auto found = std::find_if (cache.begin (), cache.end (), [&] (const received_table &one) {
        return one.type == type && one.sums[0] == head[1] && one.sums[1] == head[2];
    });
    if (found != cache.end ())
        std::rotate (found, found + 1, cache.end ());
    else
        cache.push_back ({head[0], {head[1], head[2]}, type, type->read (from)});
    if (cache.size () > cached_max)
        cache.erase (cache.begin ());
    return cache.back ().value;
}

} // namespace px::detail

#endif
