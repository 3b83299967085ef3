/* The matrix's C++ program: map serial|parallel COUNT CPUS MIB [TABLE]
 *
 * Like branch.c, with px::map (), containers and results of up to 200 kB. */
#include "../../../lib/attend.h"
#include <numeric>
#include <peerexec/peerexec.hpp>
#include <sys/stat.h>

static int run (px_peer *, int argc, char **argv)
{
    if (argc < 5)
        return 2;
    const auto compute = [] (int number, const std::string &path) {
        struct stat table;
        attend (number);
        const long value = number + (stat (path.c_str (), &table) == 0 ? table.st_size : 0);
        return std::vector<long> (number == 10 ? 25000 : 3, value);
    };
    const std::string path = argc > 5 ? argv[5] : "";
    const px::require each (
        {static_cast<uint32_t> (std::stoul (argv[3])), 0, std::stoul (argv[4]) * PX_MIB});
    std::vector<int> numbers (std::stoul (argv[2]));
    std::iota (numbers.begin (), numbers.end (), 1);
    std::vector<std::vector<long>> results;
    if (argv[1] == std::string ("serial"))
        for (int number : numbers)
            results.push_back (compute (number, path));
    else
        results = px::map (numbers, compute, path);
    for (size_t i = 0; i < results.size (); i++)
        printf ("%zu %ld\n", i + 1, std::accumulate (results[i].begin (), results[i].end (), 0L));
    return 0;
}
PX_PROGRAM ("map", run)
