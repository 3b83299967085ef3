/* The number below a million with the longest Collatz sequence.
 *
 *     collatz [--px-local 3] [END] */
#include <iostream>
#include <peerexec/peerexec.hpp>

struct sequence {
    uint64_t start, steps;
};

static sequence follow (uint64_t start)
{
    sequence one = {start, 1};
    for (uint64_t n = start; n != 1; one.steps++)
        n = n % 2 ? 3 * n + 1 : n / 2;
    return one;
}

static int run (px_peer *, int argc, char **argv)
{
    const uint64_t end = argc > 1 ? std::stoull (argv[1]) : 1000000;
    if (end < 2)
        throw std::invalid_argument ("END must be at least 2");
    const auto longer = [] (sequence a, sequence b) { return b.steps > a.steps ? b : a; };
    const sequence found =
        px::reduce (px::indices<uint64_t> (1, end), sequence{0, 0}, longer, follow);
    std::cout << found.start << ": " << found.steps << " steps\n";
    return 0;
}
PX_PROGRAM ("collatz", run)
