/* Snapshot loops over objects that own memory, with changes that a seed draws.
 *
 *     objects SEED [serial]
 *
 * The program keeps pointers into each object, which no change invalidates. Items read through them, and the program
 * writes through them between loops. Standard output has a digest of the objects after each loop, and must equal that
 * of `serial`. Standard error says whether a loop may stop, and how many items ran in other processes. */
#include <peerexec/peerexec.hpp>

#include <array>
#include <cstdio>
#include <deque>
#include <forward_list>
#include <list>
#include <map>
#include <numeric>
#include <optional>
#include <queue>
#include <set>
#include <unistd.h>
#include <unordered_map>
#include <variant>

namespace
{
uint64_t mix (uint64_t a, uint64_t b)
{
    uint64_t x = (a ^ a >> 29) * 0xbf58476d1ce4e5b9 + b + 1;
    x = (x ^ x >> 32) * 0x94d049bb133111eb;
    return x ^ x >> 31;
}

uint64_t generator;

size_t draw (size_t n)
{
    return (generator = mix (generator, 0)) % n;
}

/* The omitted member fits into padding. */
struct Particle {
    int id = 0, n_hits = 0;
    std::vector<long> path;
    template <class Archive> void serialize (Archive &archive)
    {
        archive (id, path);
    }
};

/* It serializes its elements, and none of its members. */
struct Matrix {
    std::unique_ptr<long[]> cells;
    size_t size = 0;
    Matrix () = default;
    Matrix (Matrix &&) = default;
    Matrix (const Matrix &other)
    {
        *this = other;
    }
    Matrix &operator= (const Matrix &other)
    {
        if (this != &other) {
            resize (other.size);
            std::copy_n (other.cells.get (), size, cells.get ());
        }
        return *this;
    }
    void resize (size_t n)
    {
        if (n != size)
            cells = std::make_unique<long[]> (size = n);
    }
    template <class Archive> void serialize (Archive &archive)
    {
        size_t n = size;
        archive (n);
        resize (n);
        for (size_t i = 0; i < n; i++)
            archive (cells[i]);
    }
};

struct Cell {
    std::vector<long> fixed = std::vector<long> (700, 1), growing, old_values{1, 2},
                      new_values{3, 4};
    std::vector<std::vector<long>> nested{{5, 6}};
    std::vector<bool> flags;
    std::vector<Particle> particles{{1, 2, {3}}};
    std::string text;
    std::map<long, long> ordered{{0, 7}}, other_ordered{{0, 1}};
    std::multiset<long> bag{4};
    std::unordered_map<long, std::string> hashed{{0, std::string (40, 'h')}};
    std::list<long> list{8}, other_list{2};
    std::deque<long> deque;
    std::vector<std::string> words{std::string (25, 'w')};
    std::forward_list<long> chain;
    std::queue<long> queue{std::deque<long> (100, 9)};
    std::optional<std::vector<long>> optional;
    std::variant<long, std::string> variant;
    Matrix matrix;
    std::unique_ptr<Particle> owned{new Particle{4, 5, {6}}}, other_owned;
    std::vector<std::unique_ptr<Particle>> owners;
    /* Omitted. */
    double weight = 0;
    std::vector<long> cache = std::vector<long> (3);
    const long *chosen = nullptr;

    template <class Archive> void serialize (Archive &archive)
    {
        archive (fixed, growing, old_values, new_values, nested, flags, particles, text, ordered,
                 bag, hashed, list, deque, words, chain, queue, optional, variant, matrix,
                 other_ordered, other_list, owned, other_owned, owners);
    }
};

struct Item {
    Cell &cell;
    const long *&best;
    long x;
};

/* A loop may stop if it has a change that IS_BYTES and one that ALLOCATES, or one that STOPS. */
enum { IN_PLACE = 0, ALLOCATES = 1, IS_BYTES = 2, STOPS = 3 };

const struct {
    unsigned kind;
    void (*make) (Item);
} changes[] = {
    {IN_PLACE, [] (Item i) { i.cell.fixed[size_t (i.x) % 700] += i.x; }},
    {IN_PLACE, [] (Item i) { i.best = &i.cell.fixed[size_t (i.x) % 700]; }},
    {IN_PLACE, [] (Item i) { i.cell.particles[0].n_hits++; }},
    {IN_PLACE, [] (Item i) { i.cell.ordered[0] += i.x, i.cell.nested[0][1]++; }},
    {ALLOCATES, [] (Item i) { i.cell.growing.resize (size_t (i.x) % 3000, i.x); }},
    {ALLOCATES, [] (Item i) { i.cell.growing = std::vector<long> (size_t (i.x) % 3, i.x); }},
    {ALLOCATES, [] (Item i) { i.cell.growing.reserve (size_t (i.x) % 500); }},
    {ALLOCATES, [] (Item i) { i.cell.nested.emplace_back (size_t (i.x) % 9, i.x); }},
    {ALLOCATES, [] (Item i) { i.cell.flags.resize (size_t (i.x) % 200, i.x % 2); }},
    {ALLOCATES,
     [] (Item i) {
         i.cell.particles.push_back ({int (i.x), 5, {i.x, 1}});
     }},
    {ALLOCATES, [] (Item i) { i.cell.text.resize (size_t (i.x) % 70, char ('a' + i.x % 26)); }},
    {ALLOCATES, [] (Item i) { i.cell.ordered[i.x % 9 - 4]++, i.cell.ordered.erase (1 + i.x % 3); }},
    {ALLOCATES,
     [] (Item i) {
         i.cell.bag.insert ({i.x % 5, 4});
     }},
    {ALLOCATES,
     [] (Item i) {
         for (long k = 0; k < i.x % 20; k++)
             i.cell.hashed[1 + (i.x >> k) % 50] += "some text";
         i.cell.hashed.erase (1 + i.x % 50);
     }},
    {ALLOCATES,
     [] (Item i) {
         i.cell.list.push_front (i.x), i.cell.list.sort (), i.cell.deque.push_front (i.x);
     }},
    {ALLOCATES,
     [] (Item i) {
         i.cell.chain.resize (size_t (i.x) % 6, i.x);
         i.cell.words.emplace_back (size_t (i.x) % 4 * 10, 'w');
         std::sort (i.cell.words.begin (), i.cell.words.end ());
         i.cell.words.erase (std::unique (i.cell.words.begin (), i.cell.words.end ()),
                             i.cell.words.end ());
     }},
    {ALLOCATES,
     [] (Item i) {
         for (long k = 0; k < i.x % 90; k++)
             i.cell.queue.push (k), i.cell.queue.pop ();
     }},
    {ALLOCATES,
     [] (Item i) { i.x % 3 ? (void)i.cell.optional.emplace (4, i.x) : i.cell.optional.reset (); }},
    {ALLOCATES,
     [] (Item i) { i.x % 3 ? i.cell.variant = std::string (30, 'v') : i.cell.variant = i.x; }},
    {ALLOCATES,
     [] (Item i) { i.cell.matrix.resize (1 + size_t (i.x) % 3), i.cell.matrix.cells[0] = i.x; }},
    {IN_PLACE, [] (Item i) { i.cell.old_values.swap (i.cell.new_values); }},
    {IN_PLACE, [] (Item i) { i.cell.nested[0].swap (i.cell.old_values); }},
    {IN_PLACE, [] (Item i) { std::reverse (i.cell.particles.begin (), i.cell.particles.end ()); }},
    {IN_PLACE, [] (Item i) { i.cell.text.swap (i.cell.words.back ()); }},
    {IN_PLACE,
     [] (Item i) { i.cell.ordered.swap (i.cell.other_ordered), i.cell.chain.reverse (); }},
    {ALLOCATES, [] (Item i) { i.cell.optional = std::exchange (i.cell.growing, {i.x}); }},
    {ALLOCATES,
     [] (Item i) {
         i.cell.other_list.push_back (i.x);
         i.cell.other_list.splice (i.cell.other_list.end (), i.cell.list, i.cell.list.begin ());
         i.cell.list.splice (i.cell.list.end (), i.cell.other_list, i.cell.other_list.begin ());
     }},
    {IN_PLACE, [] (Item i) { i.cell.owned.swap (i.cell.other_owned); }},
    {ALLOCATES,
     [] (Item i) {
         i.cell.owners.resize (1 + size_t (i.x) % 4);
         i.cell.owners.back ().reset (new Particle{int (i.x), 7, {i.x}});
         std::reverse (i.cell.owners.begin (), i.cell.owners.end ());
     }},
    {IS_BYTES, [] (Item i) { i.cell.weight += double (i.x); }},
    {IS_BYTES, [] (Item i) { i.cell.cache[1] += i.x; }},
    {IS_BYTES, [] (Item i) { i.cell.chosen = &i.cell.fixed[size_t (i.x) % 700]; }},
    {STOPS, [] (Item i) { i.cell.cache.push_back (i.x); }},
    {STOPS, [] (Item i) { i.cell.list.push_back (i.x), i.best = &i.cell.list.back (); }},
    {STOPS, [] (Item i) { i.cell.list.push_back (i.x), i.cell.chosen = &i.cell.list.back (); }},
};

constexpr size_t n_pure = 29; /* the changes before the first one that IS_BYTES */
constexpr size_t in_place[] = {0, 1, 2, 3, 20, 21, 22, 23, 24, 27, n_pure, n_pure + 1, n_pure + 2};

template <class All> uint64_t digest (uint64_t sum, const All &all)
{
    for (const auto one : all)
        sum = mix (sum, uint64_t (one));
    return mix (sum, 0);
}

uint64_t digest (const Cell &of)
{
    uint64_t sum = mix (uint64_t (of.weight), of.chosen ? uint64_t (*of.chosen) : 0);
    for (const auto *all : {&of.fixed, &of.growing, &of.old_values, &of.new_values, &of.cache})
        sum = digest (sum, *all);
    for (const auto &row : of.nested)
        sum = digest (sum, row);
    for (const auto &word : of.words)
        sum = digest (sum, word);
    sum = digest (digest (sum, of.deque), of.other_list);
    for (const Particle &one : of.particles)
        sum = digest (mix (mix (sum, uint64_t (one.id)), uint64_t (one.n_hits)), one.path);
    for (const auto &one : of.owners)
        sum = one ? digest (mix (sum, uint64_t (one->id + one->n_hits)), one->path) : mix (sum, 0);
    sum = digest (mix (sum, !of.owned), (of.owned ? of.owned : of.other_owned)->path);
    for (const auto *all : {&of.ordered, &of.other_ordered}) {
        for (const auto &[key, value] : *all)
            sum = mix (mix (sum, uint64_t (key)), uint64_t (value));
    }
    for (const auto &[key, value] : of.hashed)
        sum = digest (mix (sum, uint64_t (key)), value);
    for (auto queue = of.queue; !queue.empty (); queue.pop ())
        sum = mix (sum, uint64_t (queue.front ()));
    sum = digest (digest (digest (digest (digest (sum, of.flags), of.text), of.bag), of.list),
                  of.chain);
    sum = of.optional ? digest (sum, *of.optional) : sum;
    sum = of.variant.index () ? digest (sum, std::get<1> (of.variant))
                              : mix (sum, uint64_t (std::get<0> (of.variant)));
    return digest (
        sum, std::vector<long> (of.matrix.cells.get (), of.matrix.cells.get () + of.matrix.size));
}
} // namespace

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    generator = std::stoull (argv[1]);
    const pid_t own_pid = getpid ();
    const size_t n = std::array<size_t, 4>{2, 9, 40, 600}[draw (4)];
    std::vector<Cell> cells (n);
    std::vector<std::array<long *, 7>> pointers;
    std::vector<const long *> best (n);
    std::vector<int> was_remote (n);
    for (Cell &cell : cells) {
        cell.weight = double (draw (9));
        pointers.push_back ({&cell.fixed[3], &cell.nested[0][1], cell.particles[0].path.data (),
                             &cell.ordered[0], &cell.list.front (), cell.old_values.data (),
                             cell.owned->path.data ()});
    }
    for (int number = 0; number < 8; number++) {
        std::vector<size_t> drawn (1 + draw (8));
        unsigned kinds = IN_PLACE;
        for (size_t &index : drawn) {
            index = number % 4 == 3 ? in_place[draw (std::size (in_place))]
                                    : draw (number % 2 ? std::size (changes) : n_pure);
            kinds |= changes[index].kind;
        }
        const uint64_t seed = draw (SIZE_MAX);
        const auto body = [&] (size_t i) {
            uint64_t x = mix (seed, i);
            for (const size_t index : drawn) {
                if ((x = mix (x, index)) % 4)
                    changes[index].make ({cells[i], best[i], long (x >> 40)});
                for (const long *pointer : pointers[i])
                    x = mix (x, uint64_t (*pointer));
            }
            *pointers[i][0] = long (x >> 40);
            was_remote[i] = getpid () != own_pid;
        };
        px::detail::located first (0, "objects", number + 1);
        for (size_t i = 0; argc > 2 && i < n; i++)
            body (i);
        if (argc == 2)
            px::parallel_for (first, n, px::writes (cells), px::writes (best),
                              px::writes (was_remote), body);
        uint64_t sum = 0;
        for (size_t i = 0; i < n; i++) {
            for (long *pointer : pointers[i])
                *pointer += 1000;
            sum = mix (mix (sum, digest (cells[i])), best[i] ? uint64_t (*best[i]) : 0);
        }
        std::printf ("%d %lx\n", number, static_cast<unsigned long> (sum));
        std::fprintf (stderr, "loop %d %s %d %zu\n", number, kinds == STOPS ? "may-stop" : "pure",
                      std::accumulate (was_remote.begin (), was_remote.end (), 0), n);
    }
}
