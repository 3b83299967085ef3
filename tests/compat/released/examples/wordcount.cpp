/* Count the words of standard input, and print each with its count.
 *
 *     wordcount < FILE */
#include <iostream>
#include <map>
#include <peerexec/peerexec.hpp>
#include <sstream>

using counts = std::map<std::string, long>;

static int run (px_peer *, int, char **)
{
    std::vector<std::string> lines;
    for (std::string line; std::getline (std::cin, line);)
        lines.push_back (line);
    const auto count = [] (const std::string &line) {
        counts found;
        std::istringstream words (line);
        for (std::string word; words >> word;)
            found[word]++;
        return found;
    };
    const auto add = [] (counts total, const counts &more) {
        for (const auto &[word, n] : more)
            total[word] += n;
        return total;
    };
    for (const auto &[word, n] : px::reduce (lines, counts (), add, count))
        std::cout << n << ' ' << word << '\n';
    return 0;
}
PX_PROGRAM ("wordcount", run)
