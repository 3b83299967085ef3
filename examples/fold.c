/* A dynamic program: how many pairs of bases can a strand of RNA form if no two pairs cross? It is written as its
 * recurrence (Nussinov and others, 1978). Each part of the strand is computed once, so this takes a moment. Without
 * shared results, the number of subtasks would grow exponentially. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <string.h>

enum { LOOP = 3 }; /* bases between those of a pair, at least */

static int fit (char a, char b)
{
    static const char pairs[][3] = {"AU", "UA", "CG", "GC", "GU", "UG"};
    for (int i = 0; i < 6; i++) {
        if (pairs[i][0] == a && pairs[i][1] == b)
            return 1;
    }
    return 0;
}

static px_err fold (px_task *task, const void *input, size_t input_size);

static px_err ask (px_branch branch, uint64_t begin, uint64_t end)
{
    px_range part = {begin, end};
    return px_branch_add (branch, fold, &part, sizeof part);
}

static uint64_t answer (px_branch branch, uint64_t index)
{
    px_outcome outcome;
    return px_branch_result (branch, index, &outcome) == PX_OK ? *(const uint64_t *)outcome.bytes
                                                               : 0;
}

/* The first base of the part is free, or it forms a pair with base i. That leaves the bases between them, and those
 * after i. */
static px_err fold (px_task *task, const void *input, size_t input_size)
{
    const px_range *part = input;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    const char *strand = options.shared = px_task_shared (task, &options.shared_size);
    uint64_t most = 0, n = 1, first = part->begin + LOOP + 1;
    px_branch branch;
    if (first >= part->end)
        return px_task_return (task, &most, sizeof most);
    PX_TRY (px_branch_open (task, "fold.parts", &options, &branch));
    PX_TRY (ask (branch, part->begin + 1, part->end));
    for (uint64_t i = first; i < part->end; i++) {
        if (!fit (strand[part->begin], strand[i]))
            continue;
        PX_TRY (ask (branch, part->begin + 1, i));
        PX_TRY (ask (branch, i + 1, part->end));
        n += 2;
    }
    PX_TRY (px_branch_join (branch));
    most = answer (branch, 0);
    for (uint64_t i = 1; i < n; i += 2) {
        uint64_t pairs = 1 + answer (branch, i) + answer (branch, i + 1);
        most = pairs > most ? pairs : most;
    }
    return px_task_return (task, &most, sizeof most);
}
PX_TASK_MEMOIZED (fold)

static px_err strand (px_task *task, const void *input, size_t input_size)
{
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    options.shared = input;
    options.shared_size = input_size;
    PX_TRY (px_branch_open (task, "fold.strand", &options, &branch));
    PX_TRY (ask (branch, 0, input_size));
    PX_TRY (px_branch_join (branch));
    uint64_t most = answer (branch, 0);
    return px_task_return (task, &most, sizeof most);
}
PX_TASK (strand)

static int run (px_peer *peer, int argc, char **argv)
{
    const char *bases =
        argc > 1 ? argv[1] /* else a transfer RNA of yeast */
                 : "GCGGAUUUAGCUCAGUUGGGAGAGCGCCAGACUGAAGAUCUGGAGGUCCUGUGUUCGAUCCACAGAAUUCGCACCA";
    uint64_t pairs;
    PX_TRY (px_job_run (peer, "fold.strand", bases, strlen (bases), &pairs, sizeof pairs, NULL));
    printf ("%llu pairs\n", (unsigned long long)pairs);
    return 0;
}
PX_PROGRAM ("fold", run)
