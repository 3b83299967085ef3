/* Maps a lambda over some numbers. Prints each square, and the host that computed it. */
#include <iostream>
#include <peerexec/peerexec.hpp>
#include <sys/utsname.h>

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    const auto describe = [] (int number) {
        utsname host{};
        uname (&host);
        return std::to_string (number * number) + " " + host.nodename;
    };
    for (const std::string &line : px::map (std::vector<int>{2, 3, 4}, describe))
        std::cout << line << '\n';
}
