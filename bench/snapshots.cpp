/* Workloads of bench/scripts/snapshots.py. Each prints its time in seconds, and a result for comparison:
 *
 *     snapshots px|static|dynamic WORKLOAD SIZE REPEATS
 *
 * "static" and "dynamic" are the schedules of OpenMP. */
#include <peerexec/peerexec.hpp>

#include <chrono>
#include <cmath>
#include <fstream>
#include <iostream>
#include <map>
#include <numeric>

namespace
{
std::string runtime;

template <class Output, class Body> void loop (size_t n, Output output, Body body)
{
    if (runtime == "px") {
        px::parallel_for (0, n, output, body);
    } else if (runtime == "static") {
#pragma omp parallel for schedule(static)
        for (size_t i = 0; i < n; i++)
            body (i);
    } else {
#pragma omp parallel for schedule(dynamic, n / 1024 + 1)
        for (size_t i = 0; i < n; i++)
            body (i);
    }
}

/* Print the time of `repeats` calls, after one that is not timed. */
template <class Step> void time (int repeats, Step step)
{
    step ();
    const auto began = std::chrono::steady_clock::now ();
    for (int i = 0; i < repeats; i++)
        step ();
    std::cout << std::chrono::duration<double> (std::chrono::steady_clock::now () - began).count ()
              << ' ';
}

__attribute__ ((noinline)) int escape_time (double x, double y)
{
    int n = 0;
    for (double a = 0, b = 0; n < 1000 && a * a + b * b < 4; n++)
        b = 2 * std::exchange (a, a * a - b * b + x) * b + y;
    return n;
}

/* Uneven items of 1 to 1,000 iterations. */
double mandelbrot (size_t width, int repeats)
{
    std::vector<int> image (width * width);
    time (repeats, [&] {
        loop (image.size (), px::writes (image), [&] (size_t i) {
            const size_t x = i % width, y = i / width;
            image[i] = escape_time (3.0 * double (x) / double (width) - 2,
                                    2.0 * double (y) / double (width) - 1.2);
        });
    });
    return std::accumulate (image.begin (), image.end (), 0.0);
}

__attribute__ ((noinline)) void relax_row (double *to, const double *from, size_t width)
{
    for (size_t x = 1; x + 1 < width; x++)
        to[x] = (from[x - 1] + from[x + 1] + from[x - width] + from[x + width]) / 4;
}

/* Short loops that follow each other. */
double stencil (size_t width, int repeats)
{
    std::vector<double> grid (width * width), next (grid.size ());
    for (size_t i = 0; i < grid.size (); i++)
        grid[i] = next[i] = double (1 + i % 7);
    time (repeats, [&] {
        loop (width - 2, px::writes (&next[width], width), [&] (size_t y) {
            relax_row (&next[(y + 1) * width], &grid[(y + 1) * width], width);
        });
        grid.swap (next);
    });
    return std::accumulate (grid.begin (), grid.end (), 0.0);
}

double reduction (size_t n, int repeats)
{
    const auto term = [] (size_t i) { return long (std::sqrt (double (i))); };
    long sum = 0;
    time (repeats, [&] {
        if (runtime == "px") {
            sum = px::parallel_reduce (0, n, sum, term);
            return;
        }
#pragma omp parallel for schedule(static) reduction(+ : sum)
        for (size_t i = 0; i < n; i++)
            sum += term (i);
    });
    return double (sum);
}

long sent_bytes ()
{
    std::ifstream file ("/proc/self/net/dev");
    long counts[9] = {};
    for (std::string name; file >> name && name != "eth0:";)
        continue;
    for (long &count : counts)
        file >> count;
    return counts[8];
}

/* Random reads of a table of SIZE MB, of which 1 MB changes before each loop, in 250 places. Standard error gets the
 * bytes that the last loop has sent. */
double table (size_t size_mb, int repeats)
{
    std::vector<uint64_t> state (size_mb * 125000), sums (1000);
    uint64_t n_loops = 0;
    long sent = 0;
    std::iota (state.begin (), state.end (), 1);
    time (repeats, [&] {
        for (size_t i = 0; i < 125000; i++)
            state[i / 500 * (state.size () / 250) + i % 500] += ++n_loops;
        sent = sent_bytes ();
        loop (sums.size (), px::writes (sums), [&] (size_t i) {
            uint64_t at = i;
            for (int k = 0; k < 10000; k++) {
                at = at * 6364136223846793005 + state[(at >> 20) % state.size ()];
                sums[i] += at + uint64_t (k % 16 ? 0 : escape_time (-0.1, double (at % 8) / 100));
            }
        });
        sent = sent_bytes () - sent;
    });
    std::cerr << "sent " << sent << '\n';
    return double (std::accumulate (sums.begin (), sums.end (), uint64_t (0)) % 1000003);
}
} // namespace

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    const std::map<std::string, double (*) (size_t, int)> workloads = {{"mandelbrot", mandelbrot},
                                                                       {"stencil", stencil},
                                                                       {"reduction", reduction},
                                                                       {"table", table}};
    if (argc != 5 || !workloads.count (argv[2]))
        return std::cerr << "usage: snapshots px|static|dynamic WORKLOAD SIZE REPEATS\n", 2;
    runtime = argv[1];
    const double result = workloads.at (argv[2]) (std::stoul (argv[3]), std::stoi (argv[4]));
    std::cout << std::hexfloat << result << '\n';
}
