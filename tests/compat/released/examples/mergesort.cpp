/* Merge sort by divide and conquer. A half is serialized only if another host takes it.
 *
 *     mergesort [COUNT] */
#include <algorithm>
#include <iostream>
#include <peerexec/peerexec.hpp>
#include <random>

static std::vector<double> merge_sort (std::vector<double> all)
{
    if (all.size () <= 20000) {
        std::sort (all.begin (), all.end ());
        return all;
    }
    const auto middle = all.begin () + all.size () / 2;
    auto left = px::spawn (merge_sort, std::vector<double> (all.begin (), middle));
    const auto right = merge_sort ({middle, all.end ()});
    const auto first = left.get ();
    std::merge (first.begin (), first.end (), right.begin (), right.end (), all.begin ());
    return all;
}

static int run (px_peer *, int argc, char **argv)
{
    std::vector<double> numbers (argc > 1 ? std::stoul (argv[1]) : 4000000);
    std::generate (numbers.begin (), numbers.end (), std::mt19937 ());
    numbers = px::spawn (merge_sort, std::move (numbers)).get ();
    const bool is_sorted = std::is_sorted (numbers.begin (), numbers.end ());
    std::cout << numbers.size ()
              << (is_sorted ? " numbers are sorted\n" : " numbers are NOT sorted\n");
    return !is_sorted;
}
PX_PROGRAM ("mergesort", run)
