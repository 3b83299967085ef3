/* The side effects of effects.c that only C++ has. */
#include <peerexec/peerexec.hpp>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <map>
#include <mutex>
#include <numeric>
#include <string>
#include <vector>

namespace scene
{
static std::vector<int> pixels (24);
static std::vector<int> hits;
static std::mutex lock;
static const std::map<int, std::string> names = {{0, "zero"}, {1, "one"}};
} // namespace scene

static size_t work (const std::string &what, int index)
{
    static const std::vector<int> table (100, 7);
    const std::lock_guard<std::mutex> locked (scene::lock);
    if (what == "elements")
        scene::pixels[static_cast<size_t> (index)] = 2;
    if (what == "append")
        scene::hits.push_back (index);
    if (what == "ifstream")
        return std::ifstream ("data.txt").good ();
    if (what == "exists")
        return std::filesystem::exists ("data.txt");
    return table.size () + scene::names.at (index % 2).size ();
}

static int run (px_peer *, int, char **argv)
{
    std::vector<int> items (scene::pixels.size ());
    std::iota (items.begin (), items.end (), 0);
    px::map (
        items, [] (int index, const std::string &what) { return work (what, index); },
        std::string (argv[1]));
    std::printf ("%d %zu\n", scene::pixels[0], scene::hits.size ());
    return 0;
}
PX_PROGRAM ("effects", run)
