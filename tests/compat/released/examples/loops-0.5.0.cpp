/* What release 0.5.0 added for C++17: parallel loops, px::async (), hints, and loops that end early. */
#include <cstdio>
#include <peerexec/peerexec.hpp>
#include <string>
#include <vector>

PX_MODULE ("loops", "1.0")

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    const std::vector<std::string> words = {"one", "two", "three"};
    std::vector<std::string> names (24);
    std::vector<int> rows (48);
    px::parallel_for (0, 24, px::writes (names), px::writes (rows, 2), [&] (int i) {
        names[i] = words[i % 3] + std::string (i, '!');
        rows[2 * i + 1] = i;
    });
    const long letters = px::parallel_reduce (
        0, 24, 0L, [&] (int i) { return long (names[i].size ()) + rows[2 * i + 1]; });
    std::printf ("%s %ld\n", names[2].c_str (), letters);

    auto later = px::async ([] (int x) { return x * x; }, 12);
    const auto first = px::for_each (0, 100, [] (int i) { return px::stop_if (i * i > 50); });
    const auto cubes =
        px::for_each (0, 4,
                      px::with_cost (px::memoized ([] (int i) { return i * i * i; }, "cube", "1"),
                                     [] (int) { return 1.0; }));
    std::printf ("%d %d %d\n", later.get (), int (*first), cubes[3]);
}
