/* The tests by the C++17 interface of peerexec. */
#include <peerexec/peerexec.hpp>

extern "C" {
#include "peer-bench/contest/contest.h"
}

PX_MODULE ("contest", "1")

/* The peer lasts until the process exits. */
void contest_begin (uint32_t n_threads)
{
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    px_peer *peer;
    options.module = &px_module_v1;
    options.slots = n_threads;
    px::check (px_peer_open (&options, &peer, nullptr));
    static const px::scope with_peer (peer);
}

static uint64_t fib (uint64_t n)
{
    if (n < 2)
        return n;
    auto first = px::spawn (fib, n - 1);
    const uint64_t second = fib (n - 2);
    return first.get () + second;
}

uint64_t contest_fib (uint64_t n)
{
    return px::spawn (fib, n).get ();
}

static uint64_t count_below (px::table<uts_tree> tree, const uts_node &parent)
{
    if (parent.n_children - parent.first > CONTEST_LITTER) {
        uts_node less = parent, rest = parent;
        less.n_children = rest.first = parent.n_children - (parent.n_children - parent.first) / 2;
        auto first = px::spawn (count_below, tree, rest);
        const uint64_t second = count_below (tree, less);
        return first.get () + second;
    }
    uts_node inner[CONTEST_LITTER];
    px::future<uint64_t> below[CONTEST_LITTER];
    uts_count count = {};
    uint32_t n = uts_expand (&*tree, &parent, inner, &count);
    for (uint32_t i = 0; i < n; i++)
        below[i] = px::spawn (count_below, tree, inner[i]);
    while (n > 0)
        count.nodes += below[--n].get ();
    return count.nodes;
}

uint64_t contest_uts (const uts_tree *tree, const uts_node *root)
{
    return px::spawn (count_below, px::broadcast (*tree), *root).get ();
}

uint64_t contest_sum (uint64_t n)
{
    return px::reduce (px::indices<uint64_t> (0, n), uint64_t (0), std::plus<> (),
                       [] (uint64_t i) { return contest_mix (i); });
}

static uint64_t queens (const queens_board &board)
{
    px::future<uint64_t> parts[QUEENS_SIZE_MAX];
    uint64_t total = 0;
    uint32_t n = 0;
    if (board.row >= board.rows || board.row == board.n)
        return queens_count (&board);
    for (uint32_t open = queens_free (&board); open; open &= open - 1) {
        queens_board next;
        queens_place (&board, open & -open, &next);
        parts[n++] = px::spawn (queens, next);
    }
    while (n > 0)
        total += parts[--n].get ();
    return total;
}

uint64_t contest_queens (const queens_board *board)
{
    return px::spawn (queens, *board).get ();
}
