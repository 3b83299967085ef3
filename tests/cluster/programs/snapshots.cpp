/* Snapshot loops for test_snapshots.py. The argument names a case, which prints its answer. With a second argument,
 * plain loops compute that answer instead. Standard error gets the number of items that ran in other processes. */
#include <peerexec/peerexec.hpp>

#include <atomic>
#include <cfenv>
#include <chrono>
#include <cmath>
#include <fstream>
#include <iostream>
#include <map>
#include <numeric>
#include <random>
#include <sstream>
#include <sys/mman.h>
#include <thread>
#include <unistd.h>

namespace
{
constexpr size_t n = 40;
bool is_serial;
const pid_t own_pid = getpid ();
std::vector<long> values (n);
std::vector<int> was_remote (n);

/* Run a loop whose item i returns values[i]. */
template <class F, class... Outputs> void loop (F item, Outputs... outputs)
{
    const auto body = [&] (size_t i) {
        values[i] = long (item (i));
        was_remote[i] = getpid () != own_pid;
    };
    for (size_t i = 0; is_serial && i < n; i++)
        body (i);
    if (!is_serial)
        px::parallel_for (0, n, px::writes (values), px::writes (was_remote), outputs..., body);
}

template <class All> void print (const All &all)
{
    for (const auto &one : all)
        std::cout << one << ' ';
    std::cout << '\n';
}

struct Shape {
    virtual long sides () const = 0;
    virtual ~Shape () = default;
};
struct Square : Shape {
    long sides () const override
    {
        return 4;
    }
};

/* ---- loops that run remotely ------------------------------------------------------------------ */

void objects ()
{
    const std::shared_ptr<Shape> shape = std::make_shared<Square> ();
    const std::map<size_t, std::string> names = {{0, "even"}, {1, "odd"}};
    std::mutex lock;
    setenv ("FACTOR", "7", 1);
    loop ([&] (size_t i) {
        const std::shared_ptr<Shape> copy = shape;
        const std::lock_guard<std::mutex> locked (lock);
        return copy->sides () * long (names.at (i % 2).size ()) + std::stol (getenv ("FACTOR"));
    });
}

void allocations ()
{
    std::ostringstream () << 1.5 << std::endl; /* fills the caches of the locale */
    loop ([] (size_t i) {
        thread_local std::vector<double> buffer;
        std::ostringstream text;
        std::map<size_t, std::vector<char>> blocks;
        buffer.assign (i * 1000 + 1, std::sqrt (double (i)));
        for (size_t k = 0; k < 50; k++)
            blocks[k % 7].resize (k * k * i);
        text << buffer.back () << std::endl;
        try {
            throw std::runtime_error (text.str ());
        } catch (const std::exception &caught) {
            return std::hash<std::string> () (caught.what ()) % 1000 + blocks[3].size ();
        }
    });
}

void rows ()
{
    constexpr size_t width = 3001;
    std::vector<short> image (n * width, 5);
    char grid[n][3] = {};
    loop (
        [&] (size_t i) {
            for (size_t x = i % 2; x < width; x += 2)
                image[i * width + x] += short (x * i);
            return grid[i][1] = char (i);
        },
        px::writes (image, width), px::writes (grid));
    std::cout << std::hash<std::string_view> () ({&grid[0][0], sizeof grid}) << ' ';
    print (image);
}

void containers ()
{
    std::vector<std::string> words (n, std::string (30, 'a'));
    std::vector<std::vector<int>> lists (n, {1, 2});
    const int *const first = lists[0].data ();
    loop (
        [&] (size_t i) {
            words[i] += std::to_string (i);
            lists[i].resize (2 + i, int (i));
            return ++lists[i][0];
        },
        px::writes (words), px::writes (lists));
    print (words);
    for (const auto &list : lists)
        print (list);
    std::cout << (first == lists[0].data ()) << '\n';
}

/* Pointers into the middle of arrays, with rows for negative indices. */
void pointers ()
{
    constexpr int half = n / 2;
    std::vector<std::string> words (2 * n);
    std::vector<std::vector<long>> storage (n, std::vector<long> (3));
    std::vector<long *> table (n);
    std::transform (storage.begin (), storage.end (), table.begin (),
                    [] (auto &row) { return row.data (); });
    std::string *const word = &words[n];
    long **const row = &table[half];
    int *const remote = &was_remote[half];
    const auto body = [&] (int i, double &total) {
        word[2 * i + 1] = std::string (40, 'b') + std::to_string (i);
        row[i][2] = i;
        remote[i] = getpid () != own_pid;
        total += i;
    };
    double total = 1000;
    for (int i = -half; is_serial && i < half; i++)
        body (i, total);
    if (!is_serial)
        total = px::parallel_reduce (-half, half, total, px::writes (word, 2),
                                     px::writes_indirect (row, 3), px::writes (remote), body);
    print (words);
    for (const auto &one : storage)
        print (one);
    std::cout << total << '\n';
}

void scratch ()
{
    std::atomic<long> nodes = 0;
    std::vector<std::atomic<char>> cache (100000);
    loop ([&] (size_t i) { return nodes++, cache[i * 2499] = 1, i; }, px::scratch (nodes),
          px::scratch (cache));
}

long evaluations;
PX_SCRATCH (evaluations);

void declared ()
{
    loop ([] (size_t i) { return __atomic_add_fetch (&evaluations, 1, __ATOMIC_RELAXED), i; });
}

void held_secret ()
{
    const char *const token = getenv ("API_TOKEN");
    for (int step = 0; step < 2; step++)
        loop ([&] (size_t) { return std::stol (token); });
}

/* Remote items look for a secret that the program has not read, and find none. */
void unread_secret ()
{
    char *const *variable = environ;
    while (std::strncmp (*variable, "API_TOKEN=", 10) != 0)
        variable++;
    const char *const entry = *variable;
    loop ([&] (size_t) { return getpid () != own_pid && entry[10] + entry[13] != 0; });
}

void text ()
{
    std::printf ("before ");
    std::cout << n << std::endl << "buffered ";
    loop ([] (size_t i) {
        std::cout << "item " << i << std::endl;
        return std::printf ("%zu\n", i * i);
    });
}

void nested ()
{
    loop (
        [] (size_t i) { return px::parallel_reduce (0, 1000, 3L, [=] (int k) { return k * i; }); });
}

void modes ()
{
    const auto began = std::chrono::steady_clock::now ();
    std::fesetround (FE_UPWARD);
    loop ([&] (size_t i) {
        const auto passed = std::chrono::steady_clock::now () - began;
        return std::lrint (double (i) + 0.25) + 100 * (passed < std::chrono::minutes (10)) +
               1000 * (std::time (nullptr) > 1000000000);
    });
}

/* The answer is that of px::parallel_reduce () on one slot, so all runs of this case use it. */
void reductions ()
{
    using histogram = std::vector<int>;
    std::printf ("%a\n", px::parallel_reduce (1, 3000000, 0.5, [] (int i) { return 1.0 / i; }));
    std::cout << px::parallel_reduce (-3, 700, std::string (">"),
                                      [] (int i) { return std::to_string (i); })
              << px::parallel_reduce (5, 5, 9, [] (int) { return 1; }) << '\n';
    print (px::parallel_reduce (
        0, n, histogram (7), px::writes (was_remote),
        [] (size_t i, histogram &bins) {
            bins[i * i % 7]++;
            was_remote[i] = getpid () != own_pid;
        },
        [] (histogram a, const histogram &b) {
            std::transform (a.begin (), a.end (), b.begin (), a.begin (), std::plus<> ());
            return a;
        }));
}

void steps ()
{
    std::vector<long> state (n, 1);
    for (int step = 0; step < 5; step++) {
        loop ([&] (size_t i) { return state[i] + state[(i + 1) % n] * long (i); });
        state = values;
        state[size_t (step)] = 0;
    }
}

void lazy ()
{
    loop ([] (size_t i) {
        static const std::vector<long> table (n, 11);
        return table[i];
    });
}

void exception ()
{
    try {
        loop ([] (size_t i) {
            return i % 16 == 15 ? throw std::out_of_range (std::to_string (i)) : i;
        });
    } catch (const std::out_of_range &caught) {
        std::cout << "caught " << caught.what () << '\n';
    }
    values.resize (15);
}

/* A worker begins with the last item. */
void text_and_exception ()
{
    try {
        loop ([] (size_t i) {
            std::printf ("%zu\n", i);
            return i % 20 == 19 ? throw std::out_of_range (std::to_string (i)) : i;
        });
    } catch (const std::out_of_range &caught) {
        std::cout << "caught " << caught.what () << '\n';
    }
    values.resize (19);
}

void slow ()
{
    loop ([] (size_t i) { return usleep (50000), i; });
}

/* ---- loops that stop -------------------------------------------------------------------------- */

long hits;
std::vector<long> extra (n);

void counter ()
{
    loop ([] (size_t) { return hits++; });
}

void slow_counter ()
{
    loop ([] (size_t i) {
        return usleep (50000), __atomic_add_fetch (&hits, 1, __ATOMIC_RELAXED), i;
    });
}

void local ()
{
    long sum = 0;
    loop ([&] (size_t i) { return sum += long (i); });
}

void undeclared ()
{
    loop ([] (size_t i) { return extra[i] = long (i) + 1; });
    print (extra);
}

void neighbour ()
{
    loop ([] (size_t i) { return i ? values[i - 1] += 100 : 0; });
}

void push ()
{
    std::vector<size_t> found;
    loop ([&] (size_t i) { return found.push_back (i), i; });
    print (found);
}

void random_numbers ()
{
    loop ([] (size_t) { return std::rand (); });
}

void file ()
{
    std::ofstream ("factor.txt") << 3;
    loop ([] (size_t i) { return std::ifstream ("factor.txt") >> i, i; });
}

void log_file ()
{
    FILE *log = std::fopen ("items.log", "w");
    loop ([&] (size_t i) { return std::fprintf (log, "%zu\n", i), std::fflush (log); });
    std::fclose (log);
    std::cout << std::ifstream ("items.log").rdbuf ();
}

long *new_page (int flags)
{
    void *page = mmap (nullptr, 4096, PROT_READ | PROT_WRITE, flags | MAP_ANONYMOUS, -1, 0);
    return &(*static_cast<long *> (page) = 12);
}

void shared ()
{
    loop ([number = new_page (MAP_SHARED)] (size_t) { return *number; });
}

void excluded ()
{
    const long *number = new_page (MAP_PRIVATE);
    px::check (px_snapshot_exclude (number, sizeof *number));
    loop ([&] (size_t) { return *number; });
}

void secret ()
{
    loop ([] (size_t) { return std::stol (getenv ("API_TOKEN")); });
}

void thread ()
{
    loop ([] (size_t i) { return std::thread ([&] { i *= 2; }).join (), i; });
}

void pointer ()
{
    std::vector<std::shared_ptr<size_t>> boxes (n);
    loop ([&] (size_t i) { return *(boxes[i] = std::make_shared<size_t> (i)); },
          px::writes (boxes));
    for (const auto &box : boxes)
        std::cout << *box << ' ';
}

void frees ()
{
    std::vector<std::shared_ptr<size_t>> boxes;
    while (boxes.size () < n)
        boxes.push_back (std::make_shared<size_t> ());
    loop ([&] (size_t i) { return boxes[i].reset (), i; }, px::writes (boxes));
}

void exits ()
{
    loop ([] (size_t i) { return i == 7 && getpid () != own_pid ? std::exit (3), i : i; });
}

__attribute__ ((noinline)) long read_through (const volatile long *address)
{
    return *address + 1;
}

void crash ()
{
    loop ([] (size_t i) {
        return 2 * read_through (i == 7 && getpid () != own_pid ? nullptr : &hits);
    });
}
} // namespace

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
#define CASE(name) std::pair<const std::string, void (*) ()> (#name, name)
    const std::map<std::string, void (*) ()> cases = {CASE (objects),
                                                      CASE (allocations),
                                                      CASE (rows),
                                                      CASE (containers),
                                                      CASE (scratch),
                                                      CASE (text),
                                                      CASE (nested),
                                                      CASE (modes),
                                                      CASE (reductions),
                                                      CASE (steps),
                                                      CASE (lazy),
                                                      CASE (exception),
                                                      CASE (counter),
                                                      CASE (local),
                                                      CASE (undeclared),
                                                      CASE (neighbour),
                                                      CASE (push),
                                                      CASE (random_numbers),
                                                      CASE (file),
                                                      CASE (log_file),
                                                      CASE (shared),
                                                      CASE (excluded),
                                                      CASE (thread),
                                                      CASE (pointer),
                                                      CASE (frees),
                                                      CASE (crash),
                                                      CASE (slow),
                                                      CASE (slow_counter),
                                                      CASE (declared),
                                                      CASE (held_secret),
                                                      CASE (unread_secret),
                                                      CASE (secret),
                                                      CASE (pointers),
                                                      CASE (exits),
                                                      CASE (text_and_exception)};
    is_serial = argc > 2;
    cases.at (argv[1]) ();
    print (values);
    std::cerr << "remote " << std::accumulate (was_remote.begin (), was_remote.end (), 0) << '\n';
}
