/* Snapshot loops with unusual outputs, for test_loop_outputs.py. The argument names a case, which prints its answer.
 * With a second argument, plain loops compute that answer instead. Standard error gets the number of remote items. */
#include <peerexec/peerexec.hpp>

#include <array>
#include <atomic>
#include <deque>
#include <forward_list>
#include <future>
#include <iostream>
#include <list>
#include <map>
#include <memory_resource>
#include <numeric>
#include <set>
#include <thread>
#include <unistd.h>
#include <unordered_map>
#include <unordered_set>

namespace
{
constexpr size_t n = 40;
bool is_serial;
const pid_t own_pid = getpid ();
std::vector<int> was_remote (n);

template <class F, class... Outputs> void loop (F item, Outputs... outputs)
{
    const auto body = [&] (size_t i) {
        item (i);
        was_remote[i] = getpid () != own_pid;
    };
    for (size_t i = 0; is_serial && i < n; i++)
        body (i);
    if (!is_serial)
        px::parallel_for (0, n, px::writes (was_remote), outputs..., body);
}

template <class All> void print (const All &all)
{
    uint64_t sum = 0;
    for (const auto &one : all)
        sum = sum * 31 + uint64_t (one);
    std::cout << sum << '\n';
}

/* ---- elements in any pattern ------------------------------------------------------------------ */

void symmetric ()
{
    static double matrix[n][n];
    loop (
        [] (size_t i) {
            for (size_t j = 0; j <= i; j++)
                matrix[i][j] = matrix[j][i] = double (i * j + 1);
        },
        px::writes_anywhere (matrix));
    for (const auto &row : matrix)
        print (row);
}

/* One item writes to more separate pages than a process may have mappings. */
void scattered ()
{
    constexpr size_t stride = 2 * 4096, n_pages = 40000;
    char *const bytes = static_cast<char *> (std::calloc (n_pages, stride));
    loop (
        [=] (size_t i) {
            for (size_t page = 0; page < (i == 7 ? n_pages : 10); page++)
                bytes[page * 7919 % n_pages * stride + i] = char (1 + page % 9);
        },
        px::writes_anywhere (bytes, n_pages * stride));
    long sum = 0;
    for (size_t page = 0; page < n_pages; page++)
        sum = std::accumulate (bytes + page * stride, bytes + page * stride + n, sum);
    std::cout << sum << '\n';
    std::free (bytes);
}

void also_scratch ()
{
    std::vector<long> numbers (10000);
    loop ([&] (size_t i) { numbers[i * 241] = long (i); }, px::scratch (numbers),
          px::writes_anywhere (numbers));
    print (numbers);
}

/* The declared row is the one to which the pointer points before the item runs. */
void swapped_pointers ()
{
    std::vector<long> storage (2 * n * 2000);
    std::vector<long *> next, spare;
    for (size_t i = 0; i < n; i++) {
        next.push_back (&storage[i * 2000]);
        spare.push_back (&storage[(n + i) * 2000]);
    }
    loop (
        [&] (size_t i) {
            next[i][1000] = long (i);
            std::swap (next[i], spare[i]);
        },
        px::writes_indirect (next.data (), 2000), px::writes (next), px::writes (spare));
    print (storage);
}

/* ---- conflicts -------------------------------------------------------------------------------- */

std::atomic<long> counters[4];

void same_value ()
{
    loop ([] (size_t i) { counters[i % 3]++; }, px::writes_anywhere (counters));
    print (counters);
}

/* The two sums change different bytes of the double. */
void other_bytes ()
{
    static double sum[1] = {1024};
    loop ([] (size_t i) { sum[0] += i == 0       ? 32
                                    : i == n - 1 ? 1.0 / 4096
                                                 : 0; },
          px::writes_anywhere (sum));
    std::cout << std::hexfloat << sum[0] << '\n';
}

void shared_rows ()
{
    std::vector<std::atomic<long> *> rows;
    for (size_t i = 0; i < n; i++)
        rows.push_back (counters + i % 2 * 2);
    loop ([&] (size_t i) { rows[i][i / 2 % 2]++; }, px::writes_indirect (rows.data (), 2));
    print (counters);
}

/* Each item marks its own node unless its partner's is marked, so only one of the two may do that. */
void read_rows ()
{
    static char marks[n];
    std::vector<char *> partners;
    for (size_t i = 0; i < n; i++)
        partners.push_back (&marks[n - 1 - i]);
    loop ([&] (size_t i) { marks[i] = char (!*partners[i]); }, px::writes (marks),
          px::writes_indirect (partners.data (), 1));
    std::cout << std::accumulate (marks, marks + n, 0) << '\n';
}

bool is_first_local_item ()
{
    static std::atomic<bool> has_started;
    return getpid () == own_pid && !has_started.exchange (true);
}

/* Remote results arrive while a local item is between reading and writing their counter. The thread that applies them
 * runs the first items, so that item is one of the last. */
void during_local_item ()
{
    loop (
        [] (size_t i) {
            const bool is_first = i >= n / 2 && is_first_local_item ();
            const long before = counters[0];
            usleep (is_serial ? 0 : is_first ? 2000000 : 100000);
            if (is_first)
                counters[0] = before + 1;
            else
                counters[getpid () == own_pid]++;
        },
        px::writes_anywhere (counters));
    std::cout << counters[0] + counters[1] << '\n';
}

/* Another thread's loop declares the same array. It starts during this loop, and so runs in its caller. */
void during_other_loop ()
{
    static long numbers[n];
    std::promise<void> has_started, has_entered, has_ended;
    std::thread other ([&] {
        has_started.get_future ().wait ();
        px::parallel_for (0, 1, px::writes_anywhere (numbers), [&] (int) {
            has_entered.set_value ();
            has_ended.get_future ().wait ();
        });
    });
    loop (
        [&] (size_t i) {
            if (is_first_local_item ()) {
                has_started.set_value ();
                has_entered.get_future ().wait ();
            }
            usleep (is_serial ? 0 : 100000);
            numbers[i] = long (i) + 1;
        },
        px::writes_anywhere (numbers));
    has_ended.set_value ();
    other.join ();
    print (numbers);
}

/* ---- objects that own memory ------------------------------------------------------------------ */

using Rows = std::vector<std::vector<long>>;

void pointer_table ()
{
    Rows matrix (n, std::vector<long> (50));
    std::vector<long *> table;
    std::vector<long> sums (n);
    for (auto &row : matrix)
        table.push_back (row.data ());
    loop (
        [&] (size_t i) {
            std::fill (matrix[i].begin (), matrix[i].end (), i + 1);
            sums[i] = std::accumulate (table[i], table[i] + 50, 0L);
            table[i][3] = 7;
        },
        px::writes (matrix), px::writes (sums));
    print (sums);
    print (matrix[9]);
}

void iterate (size_t size_before)
{
    Rows scores (n, std::vector<long> (size_before));
    std::vector<std::vector<long>::iterator> best (n);
    loop (
        [&] (size_t i) {
            scores[i].resize (n);
            scores[i][i] = 1;
            best[i] = std::max_element (scores[i].begin (), scores[i].end ());
        },
        px::writes (scores), px::writes (best));
    for (size_t i = 0; i < n; i++)
        std::cout << best[i] - scores[i].begin () << ' ';
}

void iterators ()
{
    iterate (n);
}

void iterators_into_new_memory ()
{
    iterate (1);
}

void integer_pointers ()
{
    std::vector<std::vector<uintptr_t>> rows (n);
    loop ([&] (size_t i) { rows[i].resize (2), rows[i][0] = uintptr_t (&rows[i][1]); },
          px::writes (rows));
    for (const auto &row : rows)
        std::cout << (row[0] == uintptr_t (&row[1]));
}

struct Track {
    std::vector<long> points, cache = std::vector<long> (2, 5);
    double weight = 0;
    template <class Archive> void serialize (Archive &archive)
    {
        archive (points);
    }
};

template <class F> void change_tracks (F change)
{
    std::vector<Track> tracks (n);
    for (Track &track : tracks)
        track.weight = 3, track.cache[0] = 4;
    loop ([&] (size_t i) { change (tracks[i]); }, px::writes (tracks));
    for (const Track &track : tracks)
        std::cout << track.points.size () << track.cache[0] << track.weight;
}

void omitted_and_unchanged ()
{
    change_tracks ([] (Track &track) { track.points.push_back (1); });
}

void omitted_in_place ()
{
    change_tracks ([] (Track &track) { track.weight++, track.cache[0]++; });
}

void omitted_number ()
{
    change_tracks ([] (Track &track) { track.weight++, track.points.push_back (1); });
}

void omitted_buffer ()
{
    change_tracks ([] (Track &track) { track.cache[0]++, track.points.push_back (1); });
}

void omitted_in_total ()
{
    const auto add = [] (size_t i, Track &total) {
        total.weight += double (i);
        was_remote[i] = getpid () != own_pid;
    };
    const auto combine = [] (Track a, const Track &b) { return a.weight += b.weight, a; };
    std::cout << px::parallel_reduce (0, n, Track (), px::writes (was_remote), add, combine).weight;
}

void kept_nodes ()
{
    std::vector<std::map<long, long>> maps (n, {{5, 1}, {9, 2}});
    std::vector<long *> fives;
    for (auto &map : maps)
        fives.push_back (&map[5]);
    loop ([&] (size_t i) { maps[i][long (i % 12)] += 10; }, px::writes (maps));
    for (size_t i = 0; i < n; i++)
        std::cout << (fives[i] == &maps[i][5]) << maps[i][5] << maps[i].size ();
}

void moved_rows ()
{
    std::vector<Rows> stacks (n, {{1, 2}, {4}});
    const long *const bottom = stacks[n - 1][0].data ();
    loop ([&] (size_t i) { stacks[i].insert (stacks[i].begin (), {3}), stacks[i].pop_back (); },
          px::writes (stacks));
    std::cout << (bottom == stacks[n - 1][1].data ()) << stacks[n - 1].size ();
}

void moved_members ()
{
    std::vector<std::array<std::vector<long>, 2>> pairs (n, {{{1}, {}}});
    const long *const first = pairs[n - 1][0].data ();
    loop (
        [&] (size_t i) {
            pairs[i][1] = std::exchange (pairs[i][0], {2, 3});
        },
        px::writes (pairs));
    std::cout << (first == pairs[n - 1][1].data ());
}

void escaped_buffer ()
{
    Rows rows (n, {1});
    loop (
        [&] (size_t i) {
            thread_local std::vector<long> buffer;
            buffer = std::move (rows[i]);
            rows[i] = {buffer[0] + long (i)};
        },
        px::writes (rows));
    print (rows[n - 1]);
}

void arena ()
{
    std::pmr::monotonic_buffer_resource memory;
    std::pmr::vector<std::pmr::vector<long>> rows (n, std::pmr::vector<long> (9), &memory);
    loop ([&] (size_t i) { rows[i][i % 9] += long (i); }, px::writes (rows));
    for (const auto &row : rows)
        print (row);
}

/* Only one member of each body is serialized. */
struct Bodies {
    struct Body {
        long x = 0, force = 0;
    };
    std::shared_ptr<Body[]> all;
    std::string name;
    template <class Archive> void serialize (Archive &archive)
    {
        if (!all)
            all.reset (new Body[2]);
        archive (name, all[0].x, all[1].x);
    }
};

void change_bodies (bool exist)
{
    std::vector<Bodies> groups (n);
    for (size_t i = 0; exist && i < n; i++)
        groups[i].all.reset (new Bodies::Body[2]);
    loop (
        [&] (size_t i) {
            if (!exist)
                groups[i].all.reset (new Bodies::Body[2]);
            groups[i].name.assign (30, 'a');
            groups[i].all[1] = {1, 2};
        },
        px::writes (groups));
    std::cout << groups[n - 1].all[1].force;
}

void omitted_in_old_pointee ()
{
    change_bodies (true);
}

void omitted_in_new_pointee ()
{
    change_bodies (false);
}

void total_with_nodes ()
{
    using Counts = std::map<size_t, long>;
    Rows rows (n);
    const auto add = [&] (size_t i, Counts &total) {
        rows[i].push_back (total[i % 3] += 2);
        was_remote[i] = getpid () != own_pid;
    };
    const auto combine = [] (Counts a, const Counts &b) {
        for (const auto &[key, count] : b)
            a[key] += count;
        return a;
    };
    std::cout << px::parallel_reduce (0, n, Counts (), px::writes (was_remote), px::writes (rows),
                                      add, combine)[1];
}

void short_last_row ()
{
    Rows rows (3 * n - 1);
    std::vector<long> numbers (rows.size ());
    loop (
        [&] (size_t i) {
            for (size_t k = 3 * i; k < std::min (3 * i + 3, rows.size ()); k++)
                rows[k].push_back (numbers[k] = long (k));
        },
        px::writes (rows, 3), px::writes (numbers, 3));
    print (numbers);
    print (rows.back ());
}

void other_row ()
{
    Rows rows (n, {1});
    loop ([&] (size_t i) { rows[0][0] += long (i); }, px::writes (rows));
    print (rows[0]);
}

void declared_twice ()
{
    Rows rows (n);
    loop ([&] (size_t i) { rows[i].push_back (2); }, px::writes (rows), px::writes (rows));
    print (rows[n - 1]);
}

/* The loops of release 0.5.0, which stored jobs may contain, declare their objects in this way. */
void stored_objects ()
{
    Rows rows (n);
    const px_memory objects = {PX_MEMORY_OBJECTS, rows.data (), sizeof rows[0], 0, int64_t (n)};
    loop ([&] (size_t i) { rows[i].push_back (2); }, px::detail::declared<void>{objects});
    print (rows[n - 1]);
}

/* ---- memory that changes its owner ------------------------------------------------------------ */

using Row = std::vector<long>;

/* The history grows, so the objects are serialized. */
template <class T> struct Stepped {
    T now, next;
    Row history;
};

/* Run three steps. `find` returns the address of some old memory of a T, and the output shows who has it afterwards. */
template <class T, class Step, class Find, class Show>
void steps (const T &now, const T &next, Step step, Find find, Show show)
{
    std::vector<Stepped<T>> all (n, {now, next, {}});
    for (int number = 0; number < 3; number++) {
        std::vector<std::array<const void *, 2>> before;
        for (Stepped<T> &one : all)
            before.push_back ({find (one.now), find (one.next)});
        loop (
            [&] (size_t i) {
                step (all[i].now, all[i].next, long (i) + 100 * number);
                all[i].history.resize (size_t (1) << 2 * number);
            },
            px::writes (all));
        for (size_t i = 0; i < n; i++) {
            std::cout << (before[i][0] == find (all[i].next))
                      << (before[i][1] == find (all[i].now));
            show (all[i].now), show (all[i].next);
        }
    }
}

const auto first = [] (auto &all) -> const void * { return &*all.begin (); };
const auto show = [] (const auto &all) { print (all); };

void swapped_members ()
{
    const auto step = [] (Row &now, Row &next, long x) { next[1] = now[1] + x, now.swap (next); };
    steps (Row{1, 2}, Row (900, 3), step, first, show);
}

/* One buffer is replaced by a smaller one, and the other two swap or grow. */
void rotated_buffers ()
{
    std::vector<std::array<Row, 3>> all (n, {{{1, 2, 3}, {4}, {5, 6}}});
    const long *const kept = all[n - 1][0].data ();
    loop (
        [&] (size_t i) {
            std::rotate (all[i].begin (), all[i].begin () + 1, all[i].end ());
            all[i][0].push_back (long (i));
            Row (1, all[i][1][0]).swap (all[i][1]);
        },
        px::writes (all));
    std::cout << (kept == all[n - 1][2].data ());
    for (const Row &row : all[n - 1])
        print (row);
}

void moved_between_outputs ()
{
    Rows rows (n, {1, 2});
    std::vector<std::optional<Row>> last (n, Row{3});
    std::vector<std::map<int, Rows>> archives (n);
    std::vector<long *> pointers (n);
    const long *const kept = last[n - 1]->data ();
    loop (
        [&] (size_t i) {
            pointers[i] = &rows[i][1];
            archives[i][7].push_back (std::move (*last[i]));
            last[i] = std::exchange (rows[i], {long (i)});
        },
        px::writes (rows), px::writes (last), px::writes (archives), px::writes (pointers));
    for (size_t i = 0; i < n; i++)
        std::cout << (pointers[i] == &last[i]->back ()) << rows[i][0] << archives[i][7][0][0];
    std::cout << (kept == archives[n - 1][7][0].data ());
}

/* The outer buffers swap, and so do the inner ones. */
void sorted_structs ()
{
    using Named = std::vector<std::pair<std::string, Row>>;
    const Named named = {{std::string (20, 'a'), {1}}, {"b", {2, 3}}, {std::string (30, 'c'), {}}};
    steps (
        named, named,
        [] (Named &now, Named &next, long x) {
            std::sort (now.rbegin (), now.rend ());
            std::reverse (next.begin (), next.end ());
            now.insert (now.begin (), {"d", {x}});
            std::swap (now, next);
        },
        [] (Named &all) { return std::min_element (all.begin (), all.end ())->first.data (); },
        [] (const Named &all) {
            for (const auto &[name, row] : all)
                std::cout << name, print (row);
        });
}

void swapped_strings ()
{
    const auto step = [] (std::string &now, std::string &next, long x) {
        now[1] = char ('a' + x % 26), std::swap (now, next);
    };
    steps (std::string (40, 'a'), std::string ("short"), step, first, show);
}

void swapped_nodes ()
{
    const auto step = [] (auto &now, auto &next, long x) { now[x + 2] = {x}, now.swap (next); };
    const auto find = [] (auto &all) { return &all.at (1); };
    const auto show_rows = [] (const auto &all) {
        for (const auto &[key, row] : all)
            std::cout << key, print (row);
    };
    steps<std::map<long, Row>> ({{1, {2}}}, {{0, {}}, {1, {3}}}, step, find, show_rows);
    steps<std::unordered_map<long, Row>> ({{1, {2}}}, {{0, {}}, {1, {3}}}, step, find, show_rows);
}

void spliced_nodes ()
{
    steps<std::list<long>> (
        {1, 2}, {3, 4, 5},
        [] (auto &now, auto &next, long x) {
            now.splice (std::next (now.begin ()), next, next.begin ());
            next.splice (next.begin (), now, now.begin ());
            now.push_back (x);
        },
        first, show);
    steps<std::forward_list<long>> (
        {1, 2}, {3, 4, 5},
        [] (auto &now, auto &next, long x) { now.insert_after (now.begin (), x), now.swap (next); },
        first, show);
}

/* The second deque grows so much that it replaces its table of blocks. */
void swapped_queues ()
{
    steps<std::deque<long>> (
        {1, 2}, {3, 4, 5},
        [] (auto &now, auto &next, long x) {
            next.resize (next.size () + 900, x), now.swap (next);
        },
        first, show);
}

/* The levels of a search, of which the next one is empty before each step. */
void swapped_levels ()
{
    std::vector<Stepped<std::deque<long>>> all (n, {{1, 2}, {}, {}});
    for (long step = 0; step < 3; step++) {
        loop (
            [&] (size_t i) {
                for (; !all[i].now.empty (); all[i].now.pop_front ())
                    all[i].next.insert (all[i].next.end (), 30, all[i].now.front () + step);
                all[i].next.push_front (long (i));
                all[i].now.swap (all[i].next);
            },
            px::writes (all));
    }
    print (all[n - 1].now);
}

/* No value lies in these nodes, and a small hash table keeps its order only with its buckets. */
void inserted_nodes ()
{
    using Tables = std::pair<std::set<std::string>, std::unordered_multiset<long>>;
    std::vector<Tables> all (n, {{std::string (30, 'a')}, {1, 2, 3, 4, 5}});
    loop (
        [&] (size_t i) {
            all[i].first.insert (std::string (30, 'b'));
            all[i].second.erase (2), all[i].second.insert (14);
        },
        px::writes (all));
    std::cout << all[n - 1].first.size () << all[n - 1].second.bucket_count ();
    print (all[n - 1].second);
}

void swapped_bits ()
{
    std::vector<Stepped<std::vector<bool>>> all (n, {{true, false}, {false, false}, {}});
    const auto kept = all[n - 1].now.begin ();
    loop ([&] (size_t i) { all[i].now.swap (all[i].next), all[i].history.push_back (1); },
          px::writes (all));
    std::cout << (kept == all[n - 1].next.begin ()) << *kept;
}

/* The archive sees only its elements. */
struct Grid {
    Row cells;
    template <class Archive> void serialize (Archive &archive)
    {
        size_t size = cells.size ();
        archive (size);
        cells.resize (size);
        for (long &cell : cells)
            archive (cell);
    }
};

void swapped_classes ()
{
    steps (
        Grid{{1, 2}}, Grid{{3, 4, 5}},
        [] (Grid &now, Grid &next, long x) { now.cells[1] += x, std::swap (now, next); },
        [] (Grid &grid) { return grid.cells.data (); }, [] (Grid &grid) { print (grid.cells); });
}

/* A class whose serialize () uses a container after the archive has had it. */
struct Checked {
    size_t size = 0;
    Row cells;
    template <class Archive> void serialize (Archive &archive)
    {
        archive (size, cells);
        if (cells.size () != size)
            throw std::runtime_error ("the size is wrong");
    }
};

void swapped_and_checked ()
{
    steps (
        Checked{2, {1, 2}}, Checked{3, {3, 4, 5}},
        [] (Checked &now, Checked &next, long x) { now.cells[1] += x, std::swap (now, next); },
        [] (Checked &one) { return one.cells.data (); }, [] (Checked &one) { print (one.cells); });
}

struct Handle {
    std::shared_ptr<Stepped<Row>> state;
    template <class Archive> void serialize (Archive &archive)
    {
        archive (*state);
    }
};

void swapped_behind_pointer ()
{
    std::vector<Handle> all (n);
    for (Handle &one : all)
        one.state.reset (new Stepped<Row>{{1}, {2, 3}, {}});
    const long *const kept = all[n - 1].state->now.data ();
    loop (
        [&] (size_t i) {
            all[i].state->now.swap (all[i].state->next);
            all[i].state->history.push_back (1);
        },
        px::writes (all));
    std::cout << (kept == all[n - 1].state->next.data ());
}

void swapped_in_inner_loop ()
{
    px_nest_loops ();
    steps (
        Rows (5, {1, 2}), Rows (5, {3}),
        [] (Rows &now, Rows &next, long x) {
            Rows logs (5);
            px::parallel_for (0, 5, px::writes (now), px::writes (next), px::writes (logs),
                              [&] (int k) { now[k].swap (next[k]), logs[k].push_back (x); });
            now[0][0] += logs[4][0];
        },
        [] (Rows &rows) { return rows[4].data (); }, [] (Rows &rows) { print (rows[0]); });
}

/* ---- objects that cannot be copied ------------------------------------------------------------ */

struct Model {
    std::vector<long> weights;
    virtual ~Model () = default;
    template <class Archive> void serialize (Archive &archive)
    {
        archive (weights);
    }
};

struct Biased : Model {
    long bias = 0;
};

struct Guarded {
    std::mutex lock;
    std::vector<long> values;
    template <class Archive> void serialize (Archive &archive)
    {
        archive (values);
    }
};

struct Node {
    long value = 0;
    std::unique_ptr<Node> next;
    template <class Archive> void serialize (Archive &archive)
    {
        archive (value, next);
    }
};

struct Foreign {
    explicit Foreign (size_t size) : values (size, long (size))
    {
    }
    std::vector<long> values;
};
} // namespace

template <> struct px::serializer<std::unique_ptr<Foreign>> {
    template <class Archive>
    static void serialize (Archive &archive, std::unique_ptr<Foreign> &owner)
    {
        if (!owner)
            owner = std::make_unique<Foreign> (0);
        archive (owner->values);
    }
};

namespace
{
/* Items keep, replace, create and free the objects. */
void unique_pointers ()
{
    std::vector<std::unique_ptr<Model>> models (n);
    for (size_t i = 0; i < n; i += 2)
        models[i] = std::make_unique<Model> ();
    const Model *const kept = models[2].get ();
    loop (
        [&] (size_t i) {
            if (i % 4 != 2)
                models[i] = i % 8 ? std::make_unique<Model> () : nullptr;
            if (i % 8 == 4 || !models[i])
                return;
            models[i]->weights.assign (i, long (i));
        },
        px::writes (models));
    print (kept->weights);
    for (const auto &model : models)
        print (model ? model->weights : std::vector<long>{-1});
}

void linked_nodes ()
{
    std::vector<Node> lists (n);
    for (Node &list : lists)
        list.next.reset (new Node{7, nullptr});
    const Node *const last = lists[5].next.get ();
    loop (
        [&] (size_t i) {
            lists[i].next.reset (new Node{long (i), std::move (lists[i].next)});
        },
        px::writes (lists));
    std::cout << (lists[5].next->next.get () == last) << '\n';
    for (const Node &list : lists)
        print (std::array<long, 2>{list.next->value, list.next->next->value});
}

void immovable_objects ()
{
    std::vector<Guarded> all (n);
    loop (
        [&] (size_t i) {
            const std::lock_guard<std::mutex> locked (all[i].lock);
            all[i].values.assign (i, 3);
        },
        px::writes (all));
    for (const Guarded &one : all)
        print (one.values);
}

void pointer_with_serializer ()
{
    std::vector<std::unique_ptr<Foreign>> all (n);
    loop ([&] (size_t i) { all[i] = std::make_unique<Foreign> (i); }, px::writes (all));
    for (const auto &one : all)
        print (one->values);
}

/* Such objects are sent as bytes. */
void unserializable_members ()
{
    struct Counter {
        std::mutex lock;
        std::shared_ptr<long> step = std::make_shared<long> (3);
        long count = 0;
        unsigned is_done : 1;
        union {
            int number;
            float fraction;
        };
    };
    std::vector<Counter> all (n);
    loop ([&] (size_t i) { all[i].count += long (i) * *all[i].step; }, px::writes (all));
    for (const Counter &one : all)
        std::cout << one.count << '\n';
}

/* An item changes objects in place, which needs no serialization. */
void opaque_objects ()
{
    struct Shape {
        virtual ~Shape () = default;
        virtual long grow () = 0;
    };
    struct Line : Shape {
        std::vector<long> points{1, 2};
        long grow () override
        {
            return points[1] *= 3;
        }
    };
    std::vector<std::unique_ptr<Shape>> shapes;
    std::vector<std::unique_ptr<long[]>> rows;
    while (rows.size () < n)
        shapes.emplace_back (new Line), rows.emplace_back (new long[2]());
    loop ([&] (size_t i) { rows[i][1] = shapes[i]->grow () + long (i); }, px::writes (shapes),
          px::writes (rows));
    for (size_t i = 0; i < n; i++)
        print (std::array<long, 2>{shapes[i]->grow (), rows[i][1]});
}

void new_opaque_objects ()
{
    std::vector<std::unique_ptr<long[]>> rows (n);
    loop ([&] (size_t i) { rows[i].reset (new long[1]{long (i)}); }, px::writes (rows));
    std::cout << rows[n - 1][0] << '\n';
}

void long_chain ()
{
    std::vector<Node> lists (n);
    loop (
        [&] (size_t i) {
            for (long k = 0; k < 1500; k++)
                lists[i].next.reset (new Node{k, std::move (lists[i].next)});
        },
        px::writes (lists));
    std::cout << lists[n - 1].next->value << '\n';
}

void derived_object ()
{
    std::vector<std::unique_ptr<Model>> models (n);
    for (auto &model : models)
        model = std::make_unique<Biased> ();
    loop (
        [&] (size_t i) {
            models[i]->weights.push_back (1);
            static_cast<Biased &> (*models[i]).bias = long (i);
        },
        px::writes (models));
    for (const auto &model : models)
        std::cout << static_cast<Biased &> (*model).bias << '\n';
}

void shared_pointers ()
{
    std::vector<std::shared_ptr<Model>> models (n);
    loop ([&] (size_t i) { models[i] = std::make_shared<Model> (); }, px::writes (models));
    print (models[3]->weights);
}
} // namespace

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
#define CASE(name) std::pair<const std::string, void (*) ()> (#name, name)
    const std::map<std::string, void (*) ()> cases = {CASE (symmetric),
                                                      CASE (scattered),
                                                      CASE (also_scratch),
                                                      CASE (swapped_pointers),
                                                      CASE (same_value),
                                                      CASE (other_bytes),
                                                      CASE (shared_rows),
                                                      CASE (read_rows),
                                                      CASE (during_local_item),
                                                      CASE (during_other_loop),
                                                      CASE (pointer_table),
                                                      CASE (iterators),
                                                      CASE (iterators_into_new_memory),
                                                      CASE (integer_pointers),
                                                      CASE (omitted_and_unchanged),
                                                      CASE (omitted_in_place),
                                                      CASE (omitted_number),
                                                      CASE (omitted_buffer),
                                                      CASE (omitted_in_total),
                                                      CASE (kept_nodes),
                                                      CASE (moved_rows),
                                                      CASE (moved_members),
                                                      CASE (escaped_buffer),
                                                      CASE (arena),
                                                      CASE (omitted_in_old_pointee),
                                                      CASE (omitted_in_new_pointee),
                                                      CASE (total_with_nodes),
                                                      CASE (other_row),
                                                      CASE (short_last_row),
                                                      CASE (declared_twice),
                                                      CASE (stored_objects),
                                                      CASE (swapped_members),
                                                      CASE (rotated_buffers),
                                                      CASE (moved_between_outputs),
                                                      CASE (sorted_structs),
                                                      CASE (swapped_strings),
                                                      CASE (swapped_nodes),
                                                      CASE (spliced_nodes),
                                                      CASE (swapped_queues),
                                                      CASE (swapped_levels),
                                                      CASE (inserted_nodes),
                                                      CASE (swapped_bits),
                                                      CASE (swapped_classes),
                                                      CASE (swapped_and_checked),
                                                      CASE (swapped_behind_pointer),
                                                      CASE (swapped_in_inner_loop),
                                                      CASE (unique_pointers),
                                                      CASE (linked_nodes),
                                                      CASE (immovable_objects),
                                                      CASE (pointer_with_serializer),
                                                      CASE (unserializable_members),
                                                      CASE (opaque_objects),
                                                      CASE (new_opaque_objects),
                                                      CASE (long_chain),
                                                      CASE (derived_object),
                                                      CASE (shared_pointers)};
    is_serial = argc > 2;
    cases.at (argv[1]) ();
    std::cerr << "remote " << std::accumulate (was_remote.begin (), was_remote.end (), 0) << '\n';
}
