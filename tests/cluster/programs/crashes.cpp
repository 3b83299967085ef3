/* A px::map () or px::reduce () of more items than it has parts, in which item 7777 crashes. */
#include <cstdlib>
#include <numeric>
#include <string>
#include <vector>

#include <peerexec/peerexec.hpp>

namespace scene
{
template <class Number> static long trace (Number item)
{
    if (item == 7777 + 100)
        std::abort ();
    return item;
}
} // namespace scene

int main (int argc, char **argv)
try {
    px_start (&argc, &argv);
    const auto compute = [] (int item) { return scene::trace (item); };
    std::vector<int> items (10000);
    std::iota (items.begin (), items.end (), 100);
    if (std::string (argv[1]) == "map")
        px::map (items, compute);
    else
        px::reduce (px::indices (100, 10100), 0L, std::plus<> (), compute);
} catch (const std::exception &) {
    return 1;
}
