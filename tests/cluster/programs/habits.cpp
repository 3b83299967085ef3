/* The cases of habits.c that are particular to C++, with the same arguments and output. */
#include <algorithm>
#include <cstdio>
#include <functional>
#include <memory>
#include <mutex>
#include <numeric>
#include <random>
#include <set>
#include <string>
#include <thread>
#include <unistd.h>
#include <vector>

#include <peerexec/peerexec.hpp>

#define APART __attribute__ ((noinline))

extern "C" int omp_get_thread_num (); /* the linter has no <omp.h> */

namespace
{

constexpr int n = 16;
std::vector<long> results (n), hosts (n);

/* A body returns the item's result, or -1 if it has stored that itself. */
template <class Body> void run (Body body)
{
    px::parallel_for (0, n, px::writes (results), px::writes (hosts), [&] (int i) {
        usleep (2000);
        hosts[i] = getpid ();
        const long result = body (i);
        if (result != -1)
            results[i] = result;
    });
}

long sum_of_results ()
{
    return std::accumulate (results.begin (), results.end (), 0L);
}

thread_local std::vector<int> found;

APART bool collected ()
{
    size_t size = 0;
    run ([] (int i) { return found.emplace_back (i); });
#pragma omp parallel reduction(+ : size)
    size += found.size ();
    return size == n;
}

APART std::mt19937 &generator ()
{
    thread_local std::mt19937 own;
    return own;
}

APART bool seeded_by_region ()
{
#pragma omp parallel
    generator ().seed (1 + omp_get_thread_num ());
    run ([] (int) { return generator () (); });
    return !std::count (results.begin (), results.end (), std::mt19937 () ()) &&
           std::set<long> (results.begin (), results.end ()).size () == n;
}

struct counter {
    virtual ~counter () = default;
    virtual void add () = 0;
    virtual long count () const = 0;
};

struct own_counter : counter {
    static inline thread_local long value;
    void add () override
    {
        value++;
    }
    long count () const override
    {
        return value;
    }
};

APART bool virtual_total ()
{
    long sum = 0;
    own_counter own;
    counter *volatile any = &own;
    run ([&] (int) { return any->add (), 0; });
#pragma omp parallel reduction(+ : sum)
    sum += any->count ();
    return sum == n;
}

APART long median (int i)
{
    thread_local std::vector<int> buffer;
    buffer.clear ();
    for (int k = 0; k <= 2 * i; k++)
        buffer.push_back (2 * i - k);
    std::sort (buffer.begin (), buffer.end ());
    return buffer[i];
}

APART bool scratch_vector ()
{
    const std::function<long (int)> body = median;
    run ([&] (int i) { return body (i); });
    run ([] (int i) { return median (i); });
    return sum_of_results () == median (n * (n - 1) / 2);
}

APART bool seeded_by_item ()
{
    run ([] (int i) {
        thread_local std::mt19937 own;
        own.seed (i);
        return own ();
    });
    return results[n - 1] == long (std::mt19937 (n - 1) ());
}

APART bool seeded_by_thread ()
{
    std::set<long> all;
    for (int step = 0; step < 3; step++) {
        run ([] (int) {
            thread_local std::mt19937_64 own (
                std::hash<std::thread::id> () (std::this_thread::get_id ()));
            return own ();
        });
        all.insert (results.begin (), results.end ());
    }
    return all.size () == 3 * size_t (n);
}

std::mutex mutex;

APART bool reads_under_mutex ()
{
    run ([] (int i) {
        const std::lock_guard<std::mutex> lock (mutex);
        results[i] = *std::max_element (results.begin (), results.end ()) + 1;
        return -1;
    });
    return sum_of_results () == n * (n + 1) / 2;
}

APART bool locks_own_output ()
{
    const auto shared = std::make_shared<long> (1);
    run ([&] (int i) {
        const std::lock_guard<std::mutex> lock (mutex);
        return results[i] = *std::weak_ptr<long> (shared).lock ();
    });
    return sum_of_results () == n;
}

} // namespace

#define CASE(function) (name == #function && function ())

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    for (const std::string &name : std::vector<std::string> (argv + 1, argv + argc)) {
        std::fill (results.begin (), results.end (), 0);
        const bool is_right = CASE (collected) || CASE (seeded_by_region) || CASE (virtual_total) ||
                              CASE (scratch_vector) || CASE (seeded_by_item) ||
                              CASE (seeded_by_thread) || CASE (reads_under_mutex) ||
                              CASE (locks_own_output);
        std::printf ("%s: %s %d\n", name.c_str (), is_right ? "right" : "wrong",
                     int (n - std::count (hosts.begin (), hosts.end (), getpid ())));
    }
}
