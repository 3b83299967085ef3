/* What release 0.6.0 added to loops in C++: scattered writes, slot numbers, and objects that change in place. */
#include <cstdio>
#include <peerexec/peerexec.hpp>
#include <vector>

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    std::vector<int> reversed (24), buffers (px::loop_slots ());
    px::parallel_for (0, 24, px::writes_anywhere (reversed), px::scratch (buffers), [&] (int i) {
        int &own = buffers[px::loop_slot ()];
        own = i;
        reversed[23 - i] = own;
    });

    std::vector<std::vector<int>> rows (24, std::vector<int> (8));
    std::vector<int *> last (24);
    px::parallel_for (0, 24, px::writes (rows), px::writes (last), [&] (int i) {
        rows[i].back () = i;
        last[i] = &rows[i].back ();
    });
    int sum = 0;
    for (const int *at : last)
        sum += *at;
    std::printf ("%d %d %d %d\n", reversed[0], sum, rows[7][7], last[23] == &rows[23][7]);
}
