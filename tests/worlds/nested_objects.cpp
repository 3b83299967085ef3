/* Generated nests of loops in C++, with containers as outputs and totals, and with exceptions that any level catches.
 * nests.h has the command line. */
#include <map>
#include <stdexcept>
#include <string>
#include <vector>

#include <peerexec/peerexec.hpp>

#include "nests.h"

namespace
{
using words = std::vector<uint64_t>;
using table = std::vector<words>;

/* An item whose inner loop may write a part of the item's own output. */
struct object_frame : frame {
    table *output;
};

void run_loop (frame *caller);

outcome run_item (frame *caller, size_t i, words &row, table &inner_rows)
{
    object_frame own;
    own.output = &inner_rows;
    row.resize (plan.levels[caller->level + 1].n_words);
    begin_item (&own, caller, i, row.data ());
    try {
        call_inner_loop (&own, run_loop);
        if (has_flaw (&own, THROWS))
            throw std::runtime_error ("thrown by item " + std::to_string (own.id));
    } catch (...) {
        end_item (&own);
        throw;
    }
    const outcome result = end_item (&own);
    for (uint64_t &word : row)
        word = mix (word, result.hash);
    return result;
}

template <class Values> void add_values (frame *to, const Values &values)
{
    for (const auto value : values)
        to->result.hash = mix (to->result.hash, uint64_t (value));
}

template <class Body, class... Outputs>
void call_loop (frame *caller, const Body &body, Outputs... outputs)
{
    const level_plan &level = plan.levels[caller->level + 1];
    const px::detail::located first (0, level.name, 1);
    const size_t n = count_inner_items (caller);
    if (!level.reduces) {
        px::parallel_for (first, n, outputs..., body);
    } else if (level.output % 2) {
        const double sum = px::parallel_reduce (first, n, 0.0, outputs...,
                                                [&] (size_t i) { return term_of (body (i)); });
        caller->result.hash = mix_real (caller->result.hash, sum);
    } else {
        add_values (caller,
                    px::parallel_reduce (first, n, std::string (), outputs...,
                                         [&] (size_t i) { return std::to_string (body (i)); }));
    }
}

/* Rows start empty, too short, or with their final size. */
void run_loop_over (frame *caller, table &rows)
{
    const level_plan &level = plan.levels[caller->level + 1];
    const size_t n = count_inner_items (caller);
    std::vector<table> inner_rows (n);
    std::vector<std::map<int, std::string>> notes (n);
    std::vector<outcome> outcomes (n);
    rows.assign (n, words (level.output % 3 * level.n_words / 2, caller->id));
    const auto body = [&] (size_t i) {
        outcomes[i] = run_item (caller, i, rows[i], inner_rows[i]);
        notes[i][0].assign (outcomes[i].hash % 40, char ('a' + i));
        return outcomes[i].hash;
    };
    call_loop (caller, body, px::writes (rows), px::writes (inner_rows), px::writes (notes),
               px::writes (outcomes), px::scratch (scratch));
    for (size_t i = 0; i < n; i++) {
        add_outcome (caller, &outcomes[i]);
        add_values (caller, rows[i]);
        add_values (caller, notes[i].at (0));
        for (const words &row : inner_rows[i])
            add_values (caller, row);
    }
}

void run_loop (frame *caller)
{
    const level_plan &level = plan.levels[caller->level + 1];
    const bool is_inner = caller->level >= 0;
    table own;
    table &rows = is_inner && level.place % 2 ? *static_cast<object_frame *> (caller)->output : own;
    try {
        run_loop_over (caller, rows);
    } catch (const std::runtime_error &error) {
        if (is_inner && !level.catches)
            throw;
        rows.clear (); /* some items after the exception may have run */
        add_values (caller, std::string (error.what ()));
    }
}
} // namespace

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    run_nests (argc, argv, run_loop, true);
}
