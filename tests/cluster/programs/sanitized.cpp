/* The calls of C++17, for ThreadSanitizer. Arguments and results own memory, which changes threads with them. */
#include <cstdio>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include <peerexec/peerexec.hpp>

static std::string tree (std::string text, int depth)
{
    std::this_thread::yield ();
    if (!depth)
        return text;
    auto first = px::spawn (tree, text, depth - 1);
    return tree (text, depth - 1) + first.get ();
}

static size_t compute ()
{
    const std::vector<std::string> words (200, std::string (40, 'x'));
    const auto table = px::broadcast (words);
    const auto longer = px::map (words, [table] (const std::string &word) {
        std::this_thread::yield ();
        return word + table[0];
    });
    size_t total = px::reduce (longer, std::string ()).size ();
    try {
        px::for_each (0, 50, [] (int i) { return i == 30 ? throw std::runtime_error ("30") : i; });
    } catch (const std::runtime_error &thrown) {
        total += std::stoul (thrown.what ());
    }
    auto early = px::async (tree, words[0], 3), late = px::async (tree, words[1], 2);
    std::thread ([&] { total += late.get ().size (); }).join ();
    total += early.get ().size ();
    return total + px::spawn (tree, words[0], 8).get ().size ();
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    size_t other = 0;
    std::thread second ([&] { other = compute (); });
    const size_t own = compute ();
    second.join ();
    std::printf ("%zu %zu\n", own, other);
}
