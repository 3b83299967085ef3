/* px::require, in and outside of tasks. Prints the CPUs that calls were granted. */
#include <iostream>
#include <peerexec/peerexec.hpp>

static int cpus (int number)
{
    return number < 0 ? throw std::range_error ("negative") : static_cast<int> (px_granted ().cpus);
}

static std::string calls ()
{
    px::future<int> before = px::spawn (cpus, 0), wide;
    int sum;
    {
        const px::require two ({2, 0, 0});
        {
            const px::require three ({3, 0, PX_MIB});
            wide = px::spawn (cpus, 0);
            px::spawn (cpus, 1); /* cancelling this call leaves the other one alone */
        }
        sum = px::reduce (px::indices (0, 5), 0, std::plus<> (), cpus);
        px::for_each (0, 3, [] (int) { cpus (cpus (0) - 2); });
    }
    std::string text = std::to_string (sum);
    for (int n : {px::spawn (cpus, 0).get (), wide.get (), before.get ()})
        text += " " + std::to_string (n);
    return text;
}

static int run (px_peer *, int, char **)
{
    std::cout << calls () << "\n" << px::spawn (calls).get () << "\n";
    const px::require two ({2, 0, 0});
    return px::spawn (cpus, -1).get ();
}
PX_PROGRAM ("reserves", run)
