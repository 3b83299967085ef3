/* Generated nests of loops in C, with each kind of output in each kind of memory. nests.h has the command line. */
#include "nests.h"

enum { ROWS, INDIRECT, ANYWHERE, OUTPUTS };
enum { IN_HEAP, IN_STACK, IN_OUTER_ROW, IN_SCRATCH, PLACES };
enum { BUFFER_WORDS = 2048 };

static uint64_t buffers[SLOTS_MAX][LEVELS][BUFFER_WORDS];

typedef struct call {
    frame *caller;
    uint64_t *rows[ITEMS_MAX];
    outcome outcomes[ITEMS_MAX];
} call;

/* A row has the item's own words, and then room for the rows of its inner loop. */
static size_t row_words (int level)
{
    const level_plan *of = &plan.levels[level];
    const bool has_inner_rows = level + 1 < plan.depth && of[1].place % PLACES == IN_OUTER_ROW;
    return of->n_words + (has_inner_rows ? of[1].n_items * row_words (level + 1) : 0);
}

static void run_loop (frame *caller);

static void item (size_t i, void *context)
{
    call *of = context;
    frame own;
    begin_item (&own, of->caller, i, of->rows[i]);
    call_inner_loop (&own, run_loop);
    of->outcomes[i] = end_item (&own);
    for (size_t at = 0; at < plan.levels[own.level].n_words; at++)
        own.row[at] = mix (own.row[at], own.result.hash);
}

static void add_item (size_t i, void *context, void *total)
{
    item (i, context);
    *(double *)total += term_of (((call *)context)->outcomes[i].hash);
}

static void add (void *total, const void *part)
{
    *(double *)total += *(const double *)part;
}

static void run_loop_over (frame *caller, uint64_t *words)
{
    const level_plan *level = &plan.levels[caller->level + 1];
    const size_t n = count_inner_items (caller), width = row_words (caller->level + 1);
    call of = {.caller = caller};
    const px_memory outputs[OUTPUTS] = {[ROWS] = PX_WRITES_ROWS (words, width),
                                        [INDIRECT] = PX_WRITES_INDIRECT (of.rows, width),
                                        [ANYWHERE] = PX_WRITES_ANYWHERE (words, n * width)};
    px_memory memory[3 + SLOTS_MAX + 1] = {outputs[level->output % OUTPUTS],
                                           PX_WRITES (of.outcomes),
                                           PX_SCRATCH_RANGE (scratch, sizeof scratch)};
    const int deeper = caller->level + 2; /* the buffers of other levels are outputs, not scratch */
    double sum = 0;
    for (int slot = 0; deeper < LEVELS && slot < px_loop_slots (); slot++)
        memory[3 + slot] =
            PX_SCRATCH_RANGE (buffers[slot][deeper], (size_t)(LEVELS - deeper) * sizeof **buffers);
    for (size_t i = 0; i < n; i++)
        of.rows[i] = words + width * (level->output % OUTPUTS == ROWS ? i : n - 1 - i);
    for (size_t at = 0; at < n * width; at++)
        words[at] = mix (caller->id, at);
    const px_err err = level->reduces ? px_loop_reduce (level->name, 0, n, add_item, add, &sum,
                                                        sizeof sum, NULL, &of, memory)
                                      : px_loop_for (level->name, 0, n, item, &of, memory);
    need (err == PX_OK, px_err_text (err));
    for (size_t i = 0; i < n; i++)
        add_outcome (caller, &of.outcomes[i]);
    for (size_t at = 0; at < n * width; at++)
        caller->result.hash = mix (caller->result.hash, words[at]);
    caller->result.hash = mix_real (caller->result.hash, sum);
}

static void run_loop (frame *caller)
{
    const int level = caller->level + 1;
    const unsigned place = plan.levels[level].place % PLACES;
    const size_t n_words = plan.levels[level].n_items * row_words (level);
    uint64_t on_stack[BUFFER_WORDS];
    if (place == IN_OUTER_ROW && level) {
        run_loop_over (caller, caller->row + plan.levels[caller->level].n_words);
    } else if (place != IN_HEAP && n_words <= BUFFER_WORDS) {
        run_loop_over (caller, place == IN_STACK ? on_stack : buffers[px_loop_slot ()][level]);
    } else {
        uint64_t *words = malloc (n_words * sizeof *words);
        need (words != NULL, "malloc");
        run_loop_over (caller, words);
        free (words);
    }
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    run_nests (argc, argv, run_loop, false);
    return 0;
}
