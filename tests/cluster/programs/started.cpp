/* A C++ application of px_start (), without PX_MODULE () and without a px::scope. */
#include <algorithm>
#include <cstdio>
#include <unistd.h>
#include <vector>

#include <peerexec/peerexec.hpp>

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    const std::vector<int> processes =
        px::map (std::vector<int> (24), [] (int) { return int (getpid ()); });
    std::printf ("%d remote\n",
                 24 - int (std::count (processes.begin (), processes.end (), getpid ())));
    return px::spawn ([] (int x) { return x - 1; }, argc).get ();
}
